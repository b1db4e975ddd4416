#!/usr/bin/env bash
# Run messages.py against one node and its gateway.
#
# usage: HOLDFAST_BUILD=build tests/doors/messages/messages.sh [NAME...]
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
need python3

start_cluster --dir "$work/cluster" --build "$build" --nodes 1 ${HOLDFAST_BASE_PORT:+--base-port "$HOLDFAST_BASE_PORT"}
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster") PYTHONPATH=tests/doors/rocketmq:$PYTHONPATH \
    python3 -B tests/doors/messages/messages.py "$(deploy/local-cluster gateway --dir "$work/cluster")" \
    "$build/holdfast" "$@"
