#!/usr/bin/env bash
# Say the same to Debian's beanstalkd and to the gateway of a cluster, and compare the answers.
#
# usage: HOLDFAST_BUILD=build tests/doors/beanstalk/compare.sh [NAME...]
#
# If there is no beanstalkd here, it is unpacked from Debian's package into the build folder.
set -euo pipefail
cd "$(dirname "$0")/../../.."
work=$(mktemp -d)
theirs=""
trap '[ -z "$theirs" ] || kill "$theirs" || true
    deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
build=$(realpath "${HOLDFAST_BUILD:-build}")
export PATH=$PATH:$build/beanstalkd/usr/bin
command -v beanstalkd >/dev/null || {
    mkdir -p "$build/beanstalkd"
    (cd "$build/beanstalkd" && apt-get download -qq beanstalkd && dpkg -x beanstalkd_*.deb .) >/dev/null 2>&1 || true
}
for program in python3 beanstalkd; do
    command -v $program >/dev/null || { echo "beanstalk: skipped: there is no $program here"; exit 0; }
done
deploy/local-cluster start --dir "$work/cluster" --build "$build" >/dev/null
gateway=$(deploy/local-cluster gateway --dir "$work/cluster")
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
"$build/holdfast" cluster upgrade >/dev/null
"$build/holdfast" policy set 'few-*' --max-queues 1 >/dev/null
port=$((${gateway##*:} + 2)) # of the gateway's door; the next one is free, as the harness leaves gaps
beanstalkd -z 1048576 -l 127.0.0.1 -p $((port + 1)) &
theirs=$!
until (exec 3<>"/dev/tcp/127.0.0.1/$((port + 1))") 2>/dev/null; do kill -0 $theirs; done
python3 tests/doors/beanstalk/compare.py "127.0.0.1:$((port + 1))" "127.0.0.1:$port" "$@"

# The commands of the page, typed.
said=$(sed -n '/^```sh$/,/^```$/{/^```/!p}' docs/beanstalk.md | sed "s/7405/$port/" |
    PATH=$build:$PATH bash -e)
[[ $said == *hello* ]] || { echo "beanstalk: the commands of the page say: $said" >&2; exit 1; }
tests/doors/console/visited.sh "$gateway" beanstalk
[ $# -gt 0 ] || python3 tests/doors/beanstalk/troubles.py "127.0.0.1:$port" "$build/holdfast" "$work/cluster"
