#!/usr/bin/env bash
# Count the instructions of a publish to 256 subscriptions, with tag filters and with filter expressions. Prints one
# JSON line per batch size, and exits with 1 if expressions cost more than twice as much. Needs valgrind.
#
# usage: tests/bench/filters.sh [BUILD]      after `cmake --build BUILD --target bench_filter`
set -euo pipefail
build=${1:-build}

instructions()
{
    valgrind --tool=cachegrind --cache-sim=no --cachegrind-out-file=/dev/null "$build/bench_filter" "$@" 2>&1 |
        sed -n 's/.*I *refs: *//p' | tr -d ,
}

# The difference of two runs leaves out the setup.
per_publish()
{
    local few many
    few=$(instructions "$1" "$2" 2) && many=$(instructions "$1" "$2" 22) && echo $(((many - few) / 20))
}

status=0
for batch in 1 64; do
    tags=$(per_publish tags $batch)
    where=$(per_publish where $batch)
    echo "{\"batch\": $batch, \"tags\": $tags, \"where\": $where, \"percent\": $((100 * where / tags))}"
    [ "$where" -le $((2 * tags)) ] || status=1
done
exit $status
