#!/usr/bin/env bash
# Ask the SQS door of a gateway for every rule in README.md, on one node.
#
# usage: HOLDFAST_BUILD=build tests/doors/sqs/behaviour.sh [NAME...]
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
need python3 curl
start_cluster --dir "$work/cluster" --nodes 1 --build "$(realpath "${HOLDFAST_BUILD:-build}")"
url=$(deploy/local-cluster gateway --dir "$work/cluster")
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster") PATH=$(realpath "${HOLDFAST_BUILD:-build}"):$PATH \
    python3 tests/doors/sqs/behaviour.py "$url" "$@"
[ $# -gt 0 ] || tests/doors/console/visited.sh "$url" sqs
[ $# -gt 0 ] || python3 tests/doors/sqs/refusals.py "$url"
[ $# -gt 0 ] || python3 tests/doors/sqs/fifo.py "$url"
[ $# -gt 0 ] || python3 tests/doors/sqs/late.py "$url"
[ $# -gt 0 ] || python3 tests/doors/sqs/edges.py "$url"
[ $# -gt 0 ] || grep -rq 'rejected a call of Amazon SNS' "$work/cluster" --include='*log'
