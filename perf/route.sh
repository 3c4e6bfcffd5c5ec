#!/usr/bin/env bash
# The runs of `cargo perf route`, on made-up access logs in target/route-logs.
#
#   perf/route.sh BINARY make MEGABYTES                     writes 300 logs
#   perf/route.sh BINARY mainspring|mawk RECEIVERS FORMAT   prints the CPU seconds of one run
set -euo pipefail
export LC_ALL=C
program=$(realpath "$1")
folder=$(dirname "$0")/../target/route-logs
mkdir -p "$folder/in"
cd "$folder"
ulimit -n 2048

make_logs() {
    mawk -v size=$(($1 * 1000000 / 300)) 'BEGIN {
        srand(1)
        for (file = 0; file < 300; file++) {
            name = sprintf("in/%03d.log", file)
            for (bytes = 0; bytes < size; bytes += length(line) + 1) {
                line = sprintf("user-%d [01/Mar/2025:12:%02d:%02d +0000] \"GET /shop/items/%d?page=%d HTTP/1.1\" 200 %d %s",
                    rand() * 1e5, rand() * 60, rand() * 60, rand() * 1e6, rand() * 20, rand() * 1e5,
                    substr("Mozilla/5.0 (X11; Linux)", 1, 1 + rand() * 24))
                print line > name
            }
            close(name)
        }
    }'
}

cpu_seconds() {
    local TIMEFORMAT='%U %S'
    rm -rf out && mkdir out
    { time "$@" 2>&3; } 3>&2 2>&1 | mawk '{ print $1 + $2 }'
}
route() { "$program" route -q -k 1 -n "$1" --format "$2" -o out in/*.log; }
# mawk has no hash function: each new key gets the next file.
peer() {
    local columns='NR, FILENAME, FNR, $0'
    [ "$2" = tsv ] || columns='$0'
    mawk -v n="$1" -v OFS='\t' '{ f = to[$1]; if (!f) f = to[$1] = "out/" keys++ % n; print '"$columns"' > f }' in/*.log
}

case $2 in
    make) make_logs "$3" ;;
    mainspring) cpu_seconds route "$3" "$4" ;;
    mawk) cpu_seconds peer "$3" "$4" ;;
esac
