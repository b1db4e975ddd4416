#!/usr/bin/env bash
# Ask the MNS door of a gateway for every rule in README.md, on one node.
#
# usage: HOLDFAST_BUILD=build tests/doors/mns/behaviour.sh [NAME...]
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
need python3 curl
start_cluster --dir "$work/cluster" --nodes 1 --build "$build"
# Queues know when they were made from level 2 of the cluster on, which a new one reaches a moment after its start.
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster") "$build/holdfast" cluster upgrade >/dev/null
url=$(deploy/local-cluster gateway --dir "$work/cluster")
python3 tests/doors/mns/behaviour.py "$url" "$@"
[ $# -gt 0 ] || tests/doors/console/visited.sh "$url" mns

# The commands of the page, typed.
said=$(sed -n '/^```sh$/,/^```$/{/^```/!p}' docs/mns.md | sed "s|http://127.0.0.1:7403|$url|" |
    HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster") PATH=$build:$PATH bash -e)
[[ $said == *hello* ]] || { echo "mns: the commands of the page say: $said" >&2; exit 1; }
