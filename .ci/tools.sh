# What the scripts of this folder share. Each of them reads it at the top of the repository.
# shellcheck shell=bash

# The scripts install nothing on a machine that has not asked for it.
may_install() { [ "${CI:-}" = true ]; }

# Names a check that is left out. `.ci/run` and `.ci/long` list the lines of the file MAINSPRING_SKIPPED.
skip() {
    printf 'SKIPPED: %s\n' "$1"
    printf '%s\n' "$1" >>"${MAINSPRING_SKIPPED:-/dev/null}"
}

# Prints the checks that such a file names, in one line.
list_skipped() {
    local skipped
    skipped=$(sort -u "$1")
    echo "${skipped//$'\n'/; }"
}

# conda_tool FOLDER PROGRAM PACKAGE...: succeeds if FOLDER/bin/PROGRAM runs. With CI=true, micromamba installs a missing
# one from conda-forge. The packages' dependencies are left out: these are a C compiler and libraries that Rust needs
# anyway.
conda_tool() {
    local folder=$1 program=$2
    shift 2
    if [ "$(cat "$folder/installed" 2>/dev/null)" != "$*" ]; then
        may_install && command -v micromamba >/dev/null || return 1
        rm -rf "$folder"
        timeout --foreground 600 \
            micromamba create --quiet --yes --no-deps --prefix "$folder" --channel conda-forge "$@" || return 1
        echo "$*" >"$folder/installed"
    fi
    "$folder/bin/$program" --version >/dev/null
}

has_sanitizers() { [ "$(rustc --print host-tuple)" = x86_64-unknown-linux-gnu ]; }
has_semver_checks() { cargo semver-checks --version >/dev/null 2>&1; }

# sanitized ALIAS ARGUMENT...: runs `tsan` or `asan`. The tests do less than usual, since a sanitized run is ten to
# fifty times slower. They hardly wait, so one runs on each core. The suppressions need the names of inlined calls.
sanitized() {
    MAINSPRING_SOAK=100000 MAINSPRING_EFFORT=10 MAINSPRING_CASES=40 RUST_TEST_THREADS=$(nproc) \
        CARGO_PROFILE_DEV_DEBUG=line-tables-only cargo "$@"
}

# The release that programs and nodes are upgraded from: 0.2.0.
# shellcheck disable=SC2034 # the scripts read it
release=2d60ea02

# Prints the whole name of a commit. A shallow clone lacks the release.
commit_of() {
    git rev-parse --quiet --verify "$1^{commit}" && return
    echo "error: this clone has no commit $1: \`git fetch --unshallow\` brings the history" >&2
    return 2
}

# Succeeds if `cargo deny` runs. It may extend PATH for that.
find_cargo_deny() {
    local folder=$PWD/target/tools/cargo-deny
    cargo deny --version >/dev/null 2>&1 && return
    conda_tool "$folder" cargo-deny cargo-deny=0.19 && PATH=$folder/bin:$PATH
}

# Tries to install packages. The caller checks the result.
apt_install() {
    local options=(-qq -o Acquire::Retries=3 -o DPkg::Lock::Timeout=300)
    apt-get "${options[@]}" update || true # the lists that are there may do
    DEBIAN_FRONTEND=noninteractive apt-get "${options[@]}" install -y "$@" || true
}

# apt_libraries "LIBRARY..." PACKAGE...: succeeds if pkg-config finds all these libraries. With CI=true, apt-get
# installs the packages if one is missing.
apt_libraries() {
    pkg-config --exists "$1" 2>/dev/null && return
    may_install && apt_install "${@:2}" && pkg-config --exists "$1"
}

# apt_tools "PROGRAM..." PACKAGE...: succeeds if all these programs are there. With CI=true, apt-get installs the
# packages for missing ones.
apt_tools() {
    local programs=$1
    shift
    # shellcheck disable=SC2086 # several names
    type $programs >/dev/null 2>&1 && return
    may_install || return 1
    apt_install "$@"
    # shellcheck disable=SC2086
    type $programs >/dev/null && return
    echo "error: CI=true needs $programs, and apt-get cannot install $*" >&2
    return 1
}

macos=aarch64-apple-darwin
windows=x86_64-pc-windows-msvc
wasm=wasm32-unknown-unknown

# Lets cargo build with a compiler from conda-forge, which is older than `rust-version`, also in the scripts it starts.
allow_older_compiler() {
    # shellcheck disable=SC2317,SC2329 # the callers use it
    cargo() { command cargo "$1" --ignore-rust-version "${@:2}"; }
    export -f cargo
}

# Prints the compiler that has the standard library of a target: rustup's, or for these three one from conda-forge.
compiler_for() {
    local version=1.96.0 name
    local folder=$PWD/target/tools/rust-$version packages=("rust=$version")
    [ -d "$(rustc --print target-libdir --target "$1")" ] && echo rustc && return
    [[ $1 == "$macos" || $1 == "$windows" || $1 == "$wasm" ]] || return 1
    for name in "$(rustc --print host-tuple)" $macos $windows $wasm; do
        packages+=("rust-std-$name=$version")
    done
    conda_tool "$folder" rustc "${packages[@]}" >&2 && echo "$folder/bin/rustc"
}
