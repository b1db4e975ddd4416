#!/usr/bin/env bash
# Run gateway_connections.py with a gateway in front of one node.
#
# usage: HOLDFAST_BUILD=build tests/cluster/gateway_connections.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
need python3
start_cluster --dir "$work/cluster" --nodes 1 --build "$(realpath "${HOLDFAST_BUILD:-build}")"
gateway=$work/cluster/gateway
fail() { cat "$gateway/log" >&2; exit 1; }
python3 tests/cluster/gateway_connections.py "$(deploy/local-cluster gateway --dir "$work/cluster")" \
    "$(cat "$gateway/pid")" || fail
deploy/local-cluster stop --dir "$work/cluster" >/dev/null
# A sanitizer's report would stand behind this line.
tail -n 1 "$gateway/log" | grep -q stopped || fail
