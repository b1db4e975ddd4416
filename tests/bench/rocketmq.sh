#!/usr/bin/env bash
# Sends a second through an endpoint of RocketMQ 5: a gateway, or RocketMQ's own proxy, to compare. 100 bytes each, one
# at a time and with 128 under way on each connection. Needs h2load (Debian's nghttp2-client).
#
# usage: tests/bench/rocketmq.sh HOST:PORT TOPIC [SECONDS] [UNDER_WAY] [CONNECTIONS]
set -euo pipefail
cd "$(dirname "$0")/../.."
message=$(mktemp)
trap 'rm -f "$message"' EXIT
PYTHONPATH=tests/doors/rocketmq python3 - "$2" >"$message" <<'PYTHON'
import struct
import sys

from wire import encode

properties = {"message_id": "01" + "0" * 32, "encoding": 1, "type": 1, "born": {"seconds": 1700000000}, "born_host": "here"}
body = encode("SendRequest", {"messages": [{"topic": {"name": sys.argv[1]}, "body": b"x" * 100, "properties": properties}]})
sys.stdout.buffer.write(b"\0" + struct.pack(">I", len(body)) + body)
PYTHON
for under_way in ${4:-1 128}; do
    printf '%4d under way: ' $under_way
    h2load -D "${3:-10}" -c "${5:-1}" -m $under_way -d "$message" \
        -H 'content-type: application/grpc' -H 'te: trailers' \
        -H 'x-mq-client-id: bench' -H 'x-mq-language: JAVA' -H 'x-mq-client-version: 5.2.2' -H 'x-mq-protocol: v2' \
        "http://$1/apache.rocketmq.v2.MessagingService/SendMessage" |
        awk '/^finished in/ {rate = $4} /^time for request:/ {mean = $6} /^requests:/ {failed = $10 + $12}
            END {printf "%s sends a second, mean %s, %d failed\n", rate, mean, failed}'
done
