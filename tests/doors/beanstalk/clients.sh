#!/usr/bin/env bash
# An ordinary day of programs that were written for beanstalkd, on three nodes whose leader is killed and started again
# meanwhile: each job is done, no program sees an error.
#
# usage: HOLDFAST_BUILD=build tests/doors/beanstalk/clients.sh
#
# The clients come from tests/tools/install. If one is missing, the others run and the test ends as skipped.
# shellcheck disable=SC2154 # door_day.sh sets what is not set here
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh beanstalk

if can_use_tool greenstalk; then
    day greenstalk "$tools/greenstalk/bin/python" tests/doors/beanstalk/day.py "$beanstalk"
    "$build/holdfast" queue create full max_messages=1 >/dev/null
    "$tools/greenstalk/bin/python" tests/doors/beanstalk/rejections.py "$beanstalk"
fi
if can_use node && can_use_tool jackd; then
    day jackd env NODE_PATH="$tools/jackd/node_modules" node tests/doors/beanstalk/day.js "$beanstalk"
fi
finish
