#!/usr/bin/env bash
# Run results.py against one node.
#
# usage: HOLDFAST_BUILD=build tests/doors/results/results.sh [TEST...]
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
need python3
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
start_cluster --nodes 1 --dir "$work/cluster" --build "$build" ${HOLDFAST_BASE_PORT:+--base-port "$HOLDFAST_BASE_PORT"}
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
"$build/holdfast" cluster upgrade >/dev/null
URL=$(deploy/local-cluster gateway --dir "$work/cluster") BUILD=$build WORK=$work \
    PYTHONPATH=tests/doors/rocketmq:tests/doors/ports:$PYTHONPATH python3 -B tests/doors/results/results.py "$@"
