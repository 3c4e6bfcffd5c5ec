# What the scripts of this folder share. Each of them reads it at the top of the repository.
# shellcheck shell=bash

# The scripts install nothing on a machine that has not asked for it.
may_install() { [ "${CI:-}" = true ]; }

# Names a check that is left out. `.ci/run` lists the lines of the file MAINSPRING_SKIPPED at its end.
skip() {
    printf 'SKIPPED: %s\n' "$1"
    printf '%s\n' "$1" >>"${MAINSPRING_SKIPPED:-/dev/null}"
}

# conda_tool FOLDER PROGRAM PACKAGE...: succeeds if FOLDER/bin/PROGRAM runs. With CI=true, micromamba installs a missing
# one from conda-forge. The packages' dependencies are left out: these are a C compiler and libraries that Rust needs
# anyway.
conda_tool() {
    local folder=$1 program=$2
    shift 2
    if [ ! -e "$folder/installed" ]; then
        may_install && command -v micromamba >/dev/null || return 1
        rm -rf "$folder"
        timeout --foreground 600 \
            micromamba create --quiet --yes --no-deps --prefix "$folder" --channel conda-forge "$@" || return 1
        touch "$folder/installed"
    fi
    "$folder/bin/$program" --version >/dev/null
}

# Succeeds if `cargo deny` runs. It may extend PATH for that.
find_cargo_deny() {
    local folder=$PWD/target/tools/cargo-deny
    cargo deny --version >/dev/null 2>&1 && return
    conda_tool "$folder" cargo-deny cargo-deny=0.19 && PATH=$folder/bin:$PATH
}
