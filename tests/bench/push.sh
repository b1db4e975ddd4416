#!/usr/bin/env bash
# Push delivery by one gateway of three nodes: its rate beside a native worker's, the time from due to request, and the
# rate of the other targets while a tenth of them hang. bench_push.c describes the lines of JSON that it prints.
#
# usage: tests/bench/push.sh [BUILD [MESSAGES [TARGETS]]]     defaults: build 50000 1000
#        after `cmake --build BUILD --target bench_push`; HOLDFAST_BASE_PORT chooses the ports
set -euo pipefail
build=${1:-build}
folder=$(mktemp -d)
cluster() { "$(dirname "$0")/../../deploy/local-cluster" "$@" --dir "$folder/cluster"; }
trap 'cluster stop >/dev/null; rm -rf "$folder"' EXIT

cluster start --build "$build" ${HOLDFAST_BASE_PORT:+--base-port "$HOLDFAST_BASE_PORT"} >/dev/null
"$build/bench_push" "$(cluster addresses)" "${2:-50000}" "${3:-1000}" "$(cat "$folder/cluster/gateway/pid")"
curl -sS "$(cluster gateway)/metrics" |
    sed -n 's/^holdfast_gateway_cluster_clients \(.*\)/{"connections_to_the_leader": \1}/p'
