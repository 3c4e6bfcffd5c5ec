#!/usr/bin/env bash
# Compares the CPU time of `mainspring route` with mawk's on made-up access logs, and checks route's outputs.
#
#   perf/route.sh make DIR [MEGABYTES]   writes 300 files to DIR/in; the default is 2000 MB
#   perf/route.sh time DIR [RECEIVERS]   user and system time of both; the default is "8 1000"
#   perf/route.sh once DIR route|peer RECEIVERS FORMAT   the CPU seconds of one run, for `cargo perf route`
#   perf/route.sh check DIR [RECEIVERS]  is every line there: numbered, whole, in order, and with its key's other lines?
#
# MAINSPRING is the program; the default is target/release/mainspring. FORMATS are timed; the default is "tsv plain".
set -euo pipefail
export LC_ALL=C
program=$(realpath "${MAINSPRING:-$(dirname "$0")/../target/release/mainspring}")
usage="usage: perf/route.sh make|time|once|check DIR"
mkdir -p "${2:?$usage}/in"
cd "$2"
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

fresh() { rm -rf out && mkdir out; }
cpu_seconds() {
    local TIMEFORMAT='%U %S'
    fresh
    { time "$@" 2>&3; } 3>&2 2>&1 | mawk '{ print $1 + $2 }'
}
route() { "$program" route -q -k 1 -n "$1" --format "$2" -o out in/*.log; }
# mawk has no hash function: each new key gets the next file.
peer() {
    local columns='NR, FILENAME, FNR, $0'
    [ "$2" = tsv ] || columns='$0'
    mawk -v n="$1" -v OFS='\t' '{ f = to[$1]; if (!f) f = to[$1] = "out/" keys++ % n; print '"$columns"' > f }' in/*.log
}

compare() {
    local ours theirs
    ours=$(cpu_seconds route "$@")
    theirs=$(cpu_seconds peer "$@")
    mawk -v n="$1" -v format="$2" -v a="$ours" -v b="$theirs" \
        'BEGIN { printf "%4d receivers, %-5s  route %6.2f s  mawk %6.2f s  ratio %.2f\n", n, format, a, b, a / b }'
}

check() {
    fresh
    route "$1" tsv
    mawk '{ if (!($4 in at)) at[$4] = FILENAME; else if (at[$4] != FILENAME) { print "split key: " $4; exit 1 } }' out/*
    # A merge yields 1, 2, 3 and so on only if each output is in order.
    sort -m -n --batch-size=1024 out/* | mawk -F '\t' -v lines="$(cat in/*.log | wc -l)" '
        $1 != NR || $3 != ++seen[$2] || (getline text < $2) != 1 || text != $4 { print "wrong: " $0; exit 1 }
        END { if (NR != lines) exit 1 }'
    echo "$1 receivers: every line is there"
}

case $1 in
    make) make_logs "${3:-2000}" ;;
    time) for n in ${3:-8 1000}; do for format in ${FORMATS:-tsv plain}; do compare "$n" "$format"; done; done ;;
    once) [[ ${3:-} =~ ^(route|peer)$ ]] || { echo "$usage" >&2 && exit 2; }
        cpu_seconds "$3" "${4:?$usage}" "${5:?$usage}" ;;
    check) for n in ${3:-8 1000}; do check "$n"; done ;;
    *) echo "$usage" >&2 && exit 2 ;;
esac
rm -rf out
