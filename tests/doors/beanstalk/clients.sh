#!/usr/bin/env bash
# An ordinary day of programs that were written for beanstalkd, on three nodes whose leader is killed and started again
# meanwhile: each job is done, no program sees an error.
#
# usage: HOLDFAST_BUILD=build tests/doors/beanstalk/clients.sh
#
# The clients are installed from PyPI and npm, into the build folder. One that cannot be had is skipped, and named.
# shellcheck disable=SC2154 # door_day.sh sets what is not set here
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh beanstalk

packages_of_node()
{
    [ -e "$installed/node/made" ] && return 0
    rm -rf "$installed/node"
    mkdir -p "$installed/node"
    (cd "$installed/node" && npm install --silent --no-fund --no-audit jackd) && touch "$installed/node/made"
}

if python python greenstalk >"$work/install" 2>&1; then
    day greenstalk "$installed/python/bin/python" tests/doors/beanstalk/day.py "$beanstalk"
else skip greenstalk; fi
if command -v npm >/dev/null && packages_of_node >"$work/install" 2>&1; then
    day jackd env NODE_PATH="$installed/node/node_modules" node tests/doors/beanstalk/day.js "$beanstalk"
else skip jackd; fi
finish
