# What `.ci/musl` and `.ci/wine` share. They read it after `.ci/tools.sh`. All their tools are below target/tools.
# shellcheck shell=bash

# unpack_debian FOLDER SUITE ARCHITECTURE PACKAGE...: unpacks these packages without their dependencies. It uses the
# machine's own mirror and Debian's keys, and leaves apt's lists alone.
unpack_debian() (
    local keys=/usr/share/keyrings/debian-archive-keyring.gpg release mirror package
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    # shellcheck disable=SC2016 # a variable of apt
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' "Release: $release" 'Component: main' |
        awk '/debian\/?$/ && !seen++')

    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    cd "$work" || exit
    mkdir -p lists/partial cache "$1"
    # apt downloads as a user of its own.
    chown _apt . 2>/dev/null || true
    echo "deb [signed-by=$keys target=Packages] $mirror $2 main" >sources.list
    local apt=(apt-get -qq -o Acquire::Retries=3 -o "APT::Architecture=$3" -o "APT::Architectures=$3"
        -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=/dev/null
        -o "Dir::State::Lists=$work/lists" -o Dir::State::Status=/dev/null -o "Dir::Cache=$work/cache")
    "${apt[@]}" update
    "${apt[@]}" download "${@:4}"
    for package in *.deb; do dpkg-deb --extract "$package" "$1"; done
)

# unpack_once FOLDER FUNCTION: has the function fill the folder, again after each change of that function.
unpack_once() {
    local recipe
    recipe=$(echo "$1" && declare -f "$2")
    [ "$(cat "$1/installed" 2>/dev/null)" != "$recipe" ] || return 0
    may_install
    rm -rf "$1"
    "$2"
    echo "$recipe" >"$1/installed"
}

# Makes cargo build for a target. If rustup lacks its standard library, that is built from its source. If rustup lacks
# the source too, the older compiler takes over, and `is_older_compiler` says so: then only the engine can be built.
# shellcheck disable=SC2034,SC2154 # the callers read `is_older_compiler`, and tools.sh sets `older_rust`
use_rust_for() {
    export CARGO_BUILD_TARGET=$1
    is_older_compiler=false
    ! has_target "$1" || return 0

    if ! [ -d "$(rustc --print sysroot)/lib/rustlib/src" ] && ! rustup_adds component rust-src; then
        local rust=$PWD/target/tools/rust-src-$older_rust
        conda_tool "$rust" rustc {rust,rust-src,rust-std-x86_64-unknown-linux-gnu}="$older_rust"
        export PATH=$rust/bin:$PATH RUSTC=$rust/bin/rustc
        allow_older_compiler
        is_older_compiler=true
    fi

    local sysroot
    sysroot=$PWD/target/tools/std-$(rustc --version | cut -d ' ' -f 2)
    [ -d "$sysroot/lib/rustlib/$1/lib" ] || build_std "$1" "$sysroot"
    add_rustflags "$1" "--sysroot=$sysroot"
}

# build_std TARGET SYSROOT: builds the standard library, and moves it into the sysroot when it is complete.
build_std() {
    local work=$2/building
    rm -rf "$work"
    mkdir -p "$work/src" "$work/lib" "$2/lib/rustlib/$1"
    : >"$work/src/lib.rs"
    printf '%s\n' '[package]' 'name = "empty"' 'edition = "2024"' '[workspace]' >"$work/Cargo.toml"
    RUSTC_BOOTSTRAP=1 CARGO_PROFILE_RELEASE_OPT_LEVEL=1 cargo build --release --manifest-path "$work/Cargo.toml" \
        --target-dir "$work/target" -Zbuild-std=std,panic_unwind,panic_abort,test
    find "$work/target/$1" \( -name '*.rlib' -o -name '*.rmeta' \) ! -name 'libempty*' -exec cp {} "$work/lib" \;
    mv "$work/lib" "$2/lib/rustlib/$1/lib"
    rm -r "$work"
}

# add_rustflags TARGET FLAG
add_rustflags() {
    local name=CARGO_TARGET_${1//-/_}_RUSTFLAGS
    name=${name^^}
    export "$name=${!name:-} $2"
}

# Runs `cargo test`. The tests try few seeds: a fault of a platform shows with the first ones.
test_briefly() {
    MAINSPRING_EFFORT=5 MAINSPRING_SOAK=20000 MAINSPRING_CASES=20 \
        cargo test --package mainspring --target-dir target/cross --no-fail-fast "$@"
}
