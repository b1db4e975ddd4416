#!/usr/bin/env bash
# One Holdfast node and its gateway beside one RocketMQ broker with synchronous flush, one after the other and with the
# same Java client: sends a second, then consumed messages a second.
#
# usage: HOLDFAST_BUILD=build tests/bench/remoting.sh ORIGINALS [MESSAGES] [SENDERS]
#
# ORIGINALS is the folder of tests/bench/originals.sh. RocketMQ listens on every address, so everything runs in a
# network namespace that has only loopback.
set -euo pipefail
originals=$(realpath "${1:?usage: tests/bench/remoting.sh ORIGINALS [MESSAGES] [SENDERS]}")
if [ -z "${IN_NAMESPACE:-}" ]; then
    IN_NAMESPACE=1 exec unshare --map-root-user --net "$0" "$@"
fi
ip link set lo up
build=$(realpath "${HOLDFAST_BUILD:-build}")
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
unset JAVA_TOOL_OPTIONS # those of the tests would slow RocketMQ down
work=$(mktemp -d)
servers=()
trap 'kill -9 "${servers[@]}" 2>/dev/null || true
    deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
java=(java -Xmx2g -Duser.home="$work" -Drocketmq.home.dir="$work" -cp "$originals/rocketmq/jars/*"
    "--add-opens=java.base/"{java.nio,sun.nio.ch,jdk.internal.ref}"=ALL-UNNAMED")
load=("${2:-200000}" "${3:-64}")

echo Holdfast
start_cluster --nodes 1 --dir "$work/cluster" --build "$build" --base-port 7400
"$build/holdfast" --cluster 127.0.0.1:7410 cluster upgrade >/dev/null
"${java[@]}" tests/bench/Remoting.java 127.0.0.1:7406 "${load[@]}"
deploy/local-cluster stop --dir "$work/cluster" >/dev/null

echo RocketMQ
printf '%s\n' brokerName=only brokerIP1=127.0.0.1 brokerIP2=127.0.0.1 namesrvAddr=127.0.0.1:9876 \
    flushDiskType=SYNC_FLUSH diskMaxUsedSpaceRatio=95 >"$work/broker.conf"
"${java[@]}" org.apache.rocketmq.namesrv.NamesrvStartup >"$work/names.log" 2>&1 &
servers+=($!)
wait_started $! 'the name server' listening 9876
"${java[@]}" org.apache.rocketmq.broker.BrokerStartup -c "$work/broker.conf" >"$work/broker.log" 2>&1 &
servers+=($!)
wait_started $! 'the broker' grep -q 'boot success' "$work/broker.log"
"${java[@]}" tests/bench/Remoting.java 127.0.0.1:9876 "${load[@]}"
