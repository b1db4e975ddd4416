#!/usr/bin/env bash
# Run headers.py and streams.py against a cluster of three nodes with two gateways. The first is also behind nginx, and
# the second allows two origins.
#
# usage: HOLDFAST_BUILD=build tests/doors/api/streams.sh
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
. tests/lib/nginx.sh
build=${HOLDFAST_BUILD:-build}
work=$(mktemp -d)
second=""
trap 'stop_nginx; [ -z "$second" ] || kill $second || true
      deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

export CLUSTER_DIR=$work/cluster HOLDFAST=$build/holdfast PROXY_URL="" HOLDFAST_CLUSTER URL SECOND_URL
start_cluster --dir "$CLUSTER_DIR" --build "$build" ${HOLDFAST_BASE_PORT:+--base-port "$HOLDFAST_BASE_PORT"}
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$CLUSTER_DIR")
URL=$(deploy/local-cluster gateway --dir "$CLUSTER_DIR")
port=$((${URL##*:} + 4)) # the cluster leaves this one and the next free

SECOND_URL=http://127.0.0.1:$port
"$build/holdfast-gateway" --http-listen "127.0.0.1:$port" --grpc-listen off \
    --allow-origin 'http://localhost:3000, HTTPS://App.example:443/' 2>"$work/second.log" &
second=$!
wait_started $second 'the second gateway' listening $port
if can_use_tool nginx; then
    start_nginx "$work/nginx" $((port + 1)) "$URL"
    PROXY_URL=http://127.0.0.1:$((port + 1))
fi

python3 -B tests/doors/api/headers.py
python3 -B tests/doors/api/streams.py
finish
