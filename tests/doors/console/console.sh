#!/usr/bin/env bash
# A browser uses the console on three nodes that want logins, while the leader is killed: see drive.js. With
# HOLDFAST_LONG set it does every action, among 10,000 queues and a million messages. Skipped without Chromium, Node.js
# or `tests/tools/install browser`. BASE_PORT chooses the ports of the nodes.
#
# usage: HOLDFAST_BUILD=build tests/doors/console/console.sh [PICTURES]     with a folder: take the manual's pictures instead
set -euo pipefail
pictures=${1:+$(realpath "$1")}
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh

CHROMIUM=$(command -v chromium || command -v chromium-browser) || skip 'chromium is not installed'
need node
can_use_tool browser || finish
NODE_PATH=$tools/browser/node_modules
HOLDFAST_BUILD=$(realpath "${HOLDFAST_BUILD:-build}")
WORK=$(mktemp -d)
export CHROMIUM NODE_PATH HOLDFAST_BUILD WORK
trap 'deploy/local-cluster stop --dir "$WORK/cluster" >/dev/null 2>&1 || true; rm -rf "$WORK"' EXIT
if [ -n "$pictures" ]; then
    node tests/doors/console/pictures.js "$pictures"
else
    node tests/doors/console/drive.js
fi
