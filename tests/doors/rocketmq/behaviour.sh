#!/usr/bin/env bash
# Ask the RocketMQ door of a gateway for every rule in README.md, on three nodes.
#
# usage: HOLDFAST_BUILD=build tests/doors/rocketmq/behaviour.sh [NAME...]
set -euo pipefail
cd "$(dirname "$0")/../../.."
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
other=""
trap '[ -z "$other" ] || kill "$other" || true
    deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
command -v python3 >/dev/null || { echo 'rocketmq: skipped: there is no python3 here'; exit 0; }
curl --version 2>/dev/null | grep -q HTTP2 || { echo 'rocketmq: skipped: there is no curl with HTTP/2 here'; exit 0; }
deploy/local-cluster start --dir "$work/cluster" --build "$build" >/dev/null
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
url=$(deploy/local-cluster gateway --dir "$work/cluster")
export OTHER_GATEWAY=127.0.0.1:$((${url##*:} + 4))
"$build/holdfast-gateway" --http-listen "127.0.0.1:$((${url##*:} + 3))" --grpc-listen "$OTHER_GATEWAY" \
    --beanstalk-listen off 2>"$work/other" &
other=$!
until (exec 3<>"/dev/tcp/${OTHER_GATEWAY/://}") 2>/dev/null; do kill -0 $other; done
python3 tests/doors/rocketmq/behaviour.py "127.0.0.1:$((${url##*:} + 1))" "$build/holdfast" "$@"
[ $# -gt 0 ] || tests/doors/console/visited.sh "$url" rocketmq
