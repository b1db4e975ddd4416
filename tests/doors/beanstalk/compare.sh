#!/usr/bin/env bash
# Say the same to Debian's beanstalkd and to the gateway of a cluster, and compare the answers.
#
# usage: HOLDFAST_BUILD=build tests/doors/beanstalk/compare.sh [NAME... | troubles [NAME...]]
#
# Without beanstalkd (tests/tools/install beanstalkd) only the comparison is skipped. troubles.py does not need it.
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
work=$(mktemp -d)
theirs=""
trap '[ -z "$theirs" ] || kill "$theirs" || true
    deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
build=$(realpath "${HOLDFAST_BUILD:-build}")
export PATH=$PATH:$tools/beanstalkd/usr/bin
need python3 curl
start_cluster --dir "$work/cluster" --nodes 1 --build "$build"
gateway=$(deploy/local-cluster gateway --dir "$work/cluster")
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
"$build/holdfast" cluster upgrade >/dev/null
"$build/holdfast" policy set 'few-*' --max-queues 1 >/dev/null
port=$((${gateway##*:} + 2)) # of the gateway's door; the one after the next is free, as the harness leaves gaps
troubles() { python3 tests/doors/beanstalk/troubles.py "127.0.0.1:$port" "$build/holdfast" "$work/cluster" "$@"; }
if [ "${1:-}" = troubles ]; then
    troubles "${@:2}"
    finish
fi
if can_use beanstalkd; then
    beanstalkd -z 1048576 -l 127.0.0.1 -p $((port + 2)) &
    theirs=$!
    wait_started $theirs beanstalkd listening $((port + 2))
    python3 tests/doors/beanstalk/compare.py "127.0.0.1:$((port + 2))" "127.0.0.1:$port" "$@"
fi

# The commands of the page, typed.
said=$(sed -n '/^```sh$/,/^```$/{/^```/!p}' docs/beanstalk.md | sed "s/7405/$port/" |
    PATH=$build:$PATH bash -e)
[[ $said == *hello* ]] || { echo "beanstalk: the commands of the page say: $said" >&2; exit 1; }
[ -z "$theirs" ] || tests/doors/console/visited.sh "$gateway" beanstalk
[ $# -gt 0 ] || troubles
finish
