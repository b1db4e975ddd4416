#!/usr/bin/env bash
# Run ports.py against one node.
#
# usage: HOLDFAST_BUILD=build tests/doors/ports/ports.sh [CHECK or PROTOCOL]...
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
need python3 openssl prlimit
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
(umask 077 && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=localhost \
    -keyout "$work/key" -out "$work/cert" 2>/dev/null)
start_cluster --nodes 1 --dir "$work/cluster" --build "$build"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
"$build/holdfast" cluster upgrade >/dev/null
url=$(deploy/local-cluster gateway --dir "$work/cluster")
PYTHONPATH=tests/doors/rocketmq:$PYTHONPATH python3 -B tests/doors/ports/ports.py "$build" "${url##*:}" "$work" "$@"
