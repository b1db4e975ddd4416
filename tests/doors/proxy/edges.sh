#!/usr/bin/env bash
# Run edges.py against one node.
#
# usage: HOLDFAST_BUILD=build tests/doors/proxy/edges.sh [TEST]...
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
need python3 curl
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
start_cluster --nodes 1 --dir "$work/cluster" --build "$build"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER PATH=$build:$PATH
holdfast cluster upgrade >/dev/null
PYTHONPATH=tests/doors/rocketmq:$PYTHONPATH python3 -B tests/doors/proxy/edges.py "$@"
