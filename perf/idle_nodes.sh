#!/usr/bin/env bash
# Measures what a node costs in an idle cluster of real processes: `perf/idle_nodes.sh BINARY NODES`.
# Each node subscribes to one topic, and one line has to reach all. Needs Linux: the nodes get a network namespace.
# Each line of the output has a number, and then what it measures.
set -euo pipefail

if [ -z "${MAINSPRING_IN_NAMESPACE:-}" ]; then
    MAINSPRING_IN_NAMESPACE=yes exec unshare --map-root-user --net "$0" "$@"
fi
binary=${1:?name the mainspring binary}
count=${2:?name the number of nodes}
idle_seconds=30

folder=$(mktemp -d)
pids=()
trap 'kill -9 "${pids[@]}" 2>/dev/null; wait 2>/dev/null; rm -rf "$folder"' EXIT
ip link set lo up
MAINSPRING_SECRET=$("$binary" secret)
export MAINSPRING_SECRET
seed=127.0.0.1:7001

began=$(date +%s%3N)
for number in $(seq "$count"); do
    "$binary" subscribe cost --listen "127.0.0.1:$((7000 + number))" --join $seed >"$folder/$number" &
    pids+=($!)
done
echo hello | timeout --foreground 600 "$binary" publish cost --join $seed --wait-for "$count"
start_ms=$(($(date +%s%3N) - began))
reached=$(cat "$folder"/* | grep -c hello)
if [ "$reached" != "$count" ]; then
    echo "error: the line has reached $reached of $count nodes" >&2
    exit 1
fi

# Prints the bytes and the packets on the loopback interface, and the nanoseconds for which the nodes have run.
totals() {
    awk '$1 == "lo:" { printf "%s %s ", $2, $3 }' /proc/net/dev
    for pid in "${pids[@]}"; do cat /proc/"$pid"/task/*/schedstat; done | awk '{ sum += $1 } END { printf "%.0f\n", sum }'
}
sleep "$idle_seconds" # the news of the start die down
read -r bytes packets nanoseconds < <(totals)
sleep "$idle_seconds"
read -r bytes_after packets_after nanoseconds_after < <(totals)

each=$((count * idle_seconds))
last=/proc/${pids[-1]}
awk '$1 == "RssAnon:" { print $2 / 1024, "memory of its own, MiB" }
    $1 == "RssFile:" { print $2 / 1024, "shared program text, MiB" }
    $1 == "Threads:" { print $2, "threads, of which the node has one" }' "$last/status"
echo "$(find "$last/fd" -mindepth 1 | wc -l) descriptors; all connections share one socket"
echo "$(((packets_after - packets) / each)) idle packets a second"
echo "$(((bytes_after - bytes) / each)) idle bytes a second"
echo "$(((nanoseconds_after - nanoseconds) / each / 1000)) idle µs of CPU a second"
echo "${start_ms}e-3 seconds from the start until all have the line"
