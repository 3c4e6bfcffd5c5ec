name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  # The `rust-version` of Cargo.toml. A later clippy has further lints.
  RUST: "1.100"

jobs:
  everything:
    runs-on: ubuntu-24.04
    # The scripts install Debian's packages, as root. Ubuntu has Chromium only as a snap.
    container:
      image: rust:1.100-bookworm
      # An init process collects the processes that tests kill. Some tests make network namespaces, and the thread
      # sanitizer switches address randomization off.
      options: --init --cap-add NET_ADMIN --cap-add SYS_ADMIN --security-opt seccomp=unconfined --security-opt apparmor=unconfined
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - name: Install the toolchains
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update && apt-get install -y iproute2 python3-venv
          rustup component add clippy rustfmt
          rustup target add wasm32-unknown-unknown aarch64-unknown-linux-gnu x86_64-pc-windows-msvc
          rustup target add aarch64-apple-darwin x86_64-apple-darwin
          rustup toolchain install nightly --profile minimal --component miri,rust-src
          cargo install --locked cargo-deny --version '~0.19'
      - run: .ci/run
      - name: Run the long checks that take minutes
        run: .ci/long features targets package c browser benches perf large-cluster optimised asan tsan user-model
      - name: Suspend optimised calls, and race them
        run: MAINSPRING_SUSPENSIONS=40 cargo suspended && MAINSPRING_RACES=10 cargo races

  releases:
    strategy:
      fail-fast: false
      matrix:
        part: [api, compat]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          # The release is built from its commit.
          fetch-depth: 0
      - name: Install the toolchain
        run: rustup toolchain install "$RUST" --profile minimal && rustup default "$RUST"
      - name: Install cargo-semver-checks
        if: matrix.part == 'api'
        run: cargo install --locked cargo-semver-checks --version '~0.51'
      - name: Compare with the release
        run: .ci/long ${{ matrix.part }}
        env:
          # The release has a build folder of its own, and the runner's disk is small.
          CARGO_PROFILE_DEV_DEBUG: "0"

  engine:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04-arm, macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v6
      - name: Install the toolchain
        run: rustup toolchain install "$RUST" --profile minimal
      - name: Run the engine's tests
        run: cargo "+$RUST" test --locked --package mainspring --lib --test engine
      # An optimised build reorders more, so it shows more on a processor with weak ordering.
      - name: Run them optimised
        run: cargo "+$RUST" test --locked --package mainspring --profile user --test engine
