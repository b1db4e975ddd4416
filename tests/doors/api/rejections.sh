#!/usr/bin/env bash
# Run rejections.py, everyday.py and document.py against one node.
#
# usage: HOLDFAST_BUILD=build tests/doors/api/rejections.sh [rejections|everyday|document][.CLASS[.TEST]]...
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
need jq
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

start_cluster --dir "$work/cluster" --nodes 1 --build "${HOLDFAST_BUILD:-build}" \
    ${HOLDFAST_BASE_PORT:+--base-port "$HOLDFAST_BASE_PORT"}
URL=$(deploy/local-cluster gateway --dir "$work/cluster")
export URL
[ $# -gt 0 ] || set -- rejections everyday document
PYTHONPATH=tests/doors/api:$PYTHONPATH python3 -B -m unittest "$@"
