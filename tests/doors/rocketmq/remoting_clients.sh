#!/usr/bin/env bash
# Programs for RocketMQ's remoting protocol, with its own clients. Each runs without a key, and with a key on a gateway
# that requires one. There the Java programs also use TLS.
#
# usage: HOLDFAST_BUILD=build tests/doors/rocketmq/remoting_clients.sh [java4|java5|spring|go]...
#        HOLDFAST_BUILD=build tests/doors/rocketmq/remoting_clients.sh --short
#
# --short only sends, consumes and looks messages up, with the Java 4 client and a key.
# First run: tests/tools/install remoting-java4 remoting-java5 remoting-spring remoting-go
# shellcheck disable=SC2154 # door_day.sh sets what is not set here
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh remoting 1
programs=$PWD/tests/doors/rocketmq/remoting_clients
java=(java -Duser.home="$work")
server=127.0.0.1:$((port + 40))

# run CLIENT PREFIX [ACCESS_KEY SECRET_KEY]
run()
{
    local jars="$tools/remoting-$1/jars/*" tls=false settings
    [ $# -eq 2 ] || tls=true
    case $1 in
    java*) "${java[@]}" -Dtls.enable=$tls -Dshort=$short -cp "$jars" "$programs/Features.java" "$server" "${@:2}" ;;
    spring)
        settings=(--rocketmq.name-server="$server" --rocketmq.producer.group=shop --topic="$2-plain")
        [ $# -eq 2 ] || settings+=(--rocketmq.{producer,consumer}.{access-key="$3",secret-key="$4"})
        # The Spring of RocketMQ's starter cannot read the class files of Java 25.
        javac --release 17 -d "$work/classes" -proc:none -cp "$jars" "$programs/Shop.java"
        "${java[@]}" -cp "$work/classes:$jars" shop.Shop "${settings[@]}" >"$work/spring" 2>&1 ||
            { tail -n 60 "$work/spring"; return 1; } ;;
    go) (cd "$tools/remoting-go" && GOTOOLCHAIN=local GOWORK=off GOPROXY=off GOMODCACHE=$PWD/modules \
        go run "$programs/features.go" "$server" "${@:2}") ;;
    esac
}

short=false modes=(open signed)
if [ "${1:-}" = --short ]; then
    short=true modes=(signed)
    set -- java4
fi
[ $# -gt 0 ] || set -- java4 java5 spring go
for mode in "${modes[@]}"; do
    kill "$gateway" && wait "$gateway"
    key=() options=(--token-file "$work/token")
    [ $mode = open ] || key=("$key_id" "$key_secret") options=(--auth --key-secret-file "$work/keys")
    "$build/holdfast-gateway" --http-listen "127.0.0.1:$port" --grpc-listen off \
        --remoting-listen "$server" "${options[@]}" 2>"$work/gateway" &
    gateway=$!
    wait_started $gateway 'the gateway' listening "${server##*:}"
    for client in "$@"; do
        can_use_tool "remoting-$client" || continue
        for topic in plain sql retry ordered unmarked paid shop/orders shop/news; do
            "$build/holdfast" topic create "$client-$mode-$topic" >/dev/null
        done
        "$build/holdfast" topic label "$client-$mode-ordered" rocketmq.ordered=yes >/dev/null
        run "$client" "$client-$mode" "${key[@]}" || { tail -n 20 "$work/gateway" >&2; fail "$client, $mode"; }
        echo "remoting clients: $client, $mode: ok"
    done
done
finish
