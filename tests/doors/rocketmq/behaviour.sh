#!/usr/bin/env bash
# Ask the RocketMQ door of a gateway for every rule in README.md, on one node.
#
# usage: HOLDFAST_BUILD=build tests/doors/rocketmq/behaviour.sh [behaviour|transactions [NAME...]]
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
other=""
trap '[ -z "$other" ] || kill "$other" || true
    deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
need python3 curl
[[ $(curl --version) == *HTTP2* ]] || skip 'curl has no HTTP/2'
start_cluster --dir "$work/cluster" --nodes 1 --build "$build"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
url=$(deploy/local-cluster gateway --dir "$work/cluster")
export GATEWAY_LOG=$work/cluster/gateway/log OTHER_GATEWAY=127.0.0.1:$((${url##*:} + 4))
"$build/holdfast-gateway" --http-listen "127.0.0.1:$((${url##*:} + 40))" --grpc-listen "$OTHER_GATEWAY" \
    --reject-unknown-groups 2>"$work/other" &
other=$!
wait_started $other "the second gateway" listening "${OTHER_GATEWAY##*:}"
for rules in ${1:-behaviour transactions}; do
    python3 "tests/doors/rocketmq/$rules.py" "127.0.0.1:$((${url##*:} + 1))" "$build/holdfast" "${@:2}"
done
[ $# -gt 0 ] || tests/doors/console/visited.sh "$url" rocketmq
