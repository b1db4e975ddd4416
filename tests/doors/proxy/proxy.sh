#!/usr/bin/env bash
# Run proxy.py against two gateways behind nginx and HAProxy. The proxies use the files of deploy/proxy, with other
# addresses and directories; the gateways use the certificate and the options of its README.
#
# usage: HOLDFAST_BUILD=build tests/doors/proxy/proxy.sh [TEST]...
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
. tests/lib/nginx.sh
. tests/lib/haproxy.sh
need python3 openssl ss
can_use_tool nginx && can_use_tool haproxy || finish
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'stop_nginx; stop_haproxy; deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

umask 077
export HOLDFAST_TOKEN=a-token-of-the-root-of-this-test
echo "$HOLDFAST_TOKEN" >"$work/root"
echo 'the secret that keys are made with' >"$work/keys"
grep -A1 '^    openssl req' deploy/proxy/README.md | env -C "$work" sh -e 2>/dev/null
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=proxy \
    -addext subjectAltName=IP:127.0.0.1 -keyout "$work/proxy.key" -out "$work/proxy.crt" 2>/dev/null
cat "$work"/proxy.{crt,key} >"$work/proxy.pem"

start_cluster --nodes 1 --dir "$work/cluster" --build "$build" -- --auth yes --root-token-file "$work/root"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER PATH=$build:$PATH
holdfast cluster upgrade >/dev/null
holdfast user create worker --no-password >/dev/null
holdfast user grant worker '*' send receive manage >/dev/null
eval "$(holdfast user key worker proxy --key-secret-file "$work/keys")"

url=$(deploy/local-cluster gateway --dir "$work/cluster")
port=$((${url##*:} + 40)) # the two gateways, then nginx and HAProxy
localize()
{
    sed -e "s|10.0.0.1:7480|127.0.0.1:$port|; s|10.0.0.2:7480|127.0.0.1:$((port + 1))|; s|/etc/holdfast|$work|" \
        -e "s|listen 443|listen 127.0.0.1:$((port + 2))|; s|bind :443|bind 127.0.0.1:$((port + 3))|" \
        "deploy/proxy/$1" >"$work/$1"
}
localize nginx.conf
localize haproxy.cfg
start_nginx_with "$work/nginx" $((port + 2)) "include $work/nginx.conf;"
start_haproxy "$work/haproxy" $((port + 3)) "$work/haproxy.cfg"
OPTIONS=$(sed -n '/^    --/ {s|--http-listen [^ ]*||; s|10.0.0.9|127.0.0.1|; s|/etc/holdfast|'"$work"'|g; p}' deploy/proxy/README.md)
OPTIONS=$OPTIONS PORT=$port WORK=$work python3 -B tests/doors/proxy/proxy.py "$@" ||
    { tail -n 20 "$work/nginx/error.log" "$work/haproxy/output" >&2; exit 1; }
