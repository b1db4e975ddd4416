#!/usr/bin/env bash
# A browser uses the console on three nodes that want logins, while the leader is killed: see drive.js. With
# HOLDFAST_LONG set it does every action, among 10,000 queues and a million messages. Ends with 77 where Chromium, npm
# or a package of npm is missing. BASE_PORT chooses the ports of the nodes.
#
# usage: HOLDFAST_BUILD=build tests/doors/console/console.sh [PICTURES]     with a folder: take the manual's pictures instead
set -euo pipefail
pictures=${1:+$(realpath "$1")}
cd "$(dirname "$0")/../../.."
skip() { echo "console: skipped: $*"; exit 77; }

CHROMIUM=$(command -v chromium || command -v chromium-browser) || skip 'there is no chromium here'
NODE_PATH=$(tests/lib/npm_packages.sh puppeteer-core@24.43.1 axe-core@4.14.1) || skip 'npm brings no packages here'
HOLDFAST_BUILD=$(realpath "${HOLDFAST_BUILD:-build}")
WORK=$(mktemp -d)
export CHROMIUM NODE_PATH HOLDFAST_BUILD WORK
trap 'deploy/local-cluster stop --dir "$WORK/cluster" >/dev/null 2>&1 || true; rm -rf "$WORK"' EXIT
if [ -n "$pictures" ]; then
    node tests/doors/console/pictures.js "$pictures"
else
    node tests/doors/console/drive.js
fi
