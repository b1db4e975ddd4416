#!/usr/bin/env bash
# Run the commands of docs/gateway.md, docs/semantics.md and docs/frozen.md, and those for keys in docs/sqs.md, with
# loopback addresses.
#
# usage: HOLDFAST_BUILD=build tests/install/pages.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
need curl openssl
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
gateway=""
trap 'kill $gateway 2>/dev/null || true; "$source_root/deploy/local-cluster" stop --dir "$work/cluster" >/dev/null 2>&1 || true
    rm -rf "$work"' EXIT

umask 077
export HOLDFAST_TOKEN=a-token-of-the-root-of-this-test PATH=$build:$PATH
echo "$HOLDFAST_TOKEN" >"$work/root"
start_cluster --nodes 1 --dir "$work/cluster" --build "$build" -- --auth yes --root-token-file "$work/root"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
url=$(deploy/local-cluster gateway --dir "$work/cluster")
port=$((${url##*:} + 40))
cd "$work"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=gateway \
    -addext subjectAltName=IP:127.0.0.1 -keyout gateway.key -out gateway.crt 2>/dev/null
holdfast cluster upgrade >/dev/null
holdfast user create shop --no-password >/dev/null

# run_gateway COMMAND: the gateway must become ready with these options.
run_gateway()
{
    local scheme=http
    [[ $1 != *--tls-cert* ]] || scheme=https
    eval "exec $(sed -E "s/ --(cluster|http-listen) [^ ]+//g; s/ &$//; s|/etc/holdfast/||g" <<<"$1") \
        --http-listen 127.0.0.1:$port --grpc-listen off" &
    gateway=$!
    wait_started $gateway "$1" curl -fsS --cacert gateway.crt -o /dev/null "$scheme://127.0.0.1:$port/readyz"
    kill -INT $gateway
    wait $gateway
    gateway=""
}

count=0
# shellcheck disable=SC2162 # a backslash continues a command
while read command <&3; do
    case $command in
        holdfast-gateway*) run_gateway "$command" ;;
        *) eval "$command" ;;
    esac
    count=$((count + 1))
done 3< <(
    cd "$source_root/docs"
    grep -hE '^ +(holdfast|--)' gateway.md semantics.md frozen.md
    grep -E '^(holdfast|openssl)' sqs.md
)
[ $count -ge 8 ] || { echo "pages: only $count commands were found" >&2; exit 1; }
holdfast policy list | grep -F 'mail/*'
holdfast user show shop | grep -F web-1
