#!/usr/bin/env bash
# Start a node that requires logins and logs only errors, and a gateway that it trusts. Run the tests beside this file.
#
# usage: HOLDFAST_BUILD=build tests/doors/access/access.sh [UNITTEST ARGUMENT...]
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/lib/harness.sh
. tests/lib/harness.sh
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
gateway=""
trap '[ -z "$gateway" ] || kill "$gateway" || true
    deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

umask 077
export PATH=$build:$PATH HOLDFAST_TOKEN=a-token-of-the-root-of-this-test
printf '%s\n' "$HOLDFAST_TOKEN" >"$work/root"
echo 'the secret that keys are made with' >"$work/keys"
nodes=1
[ "${1:-}" != teams ] || nodes=3 # That test kills the leader.
start_cluster --nodes $nodes --dir "$work/cluster" --build "$build" -- --auth yes --root-token-file "$work/root" \
    --log-level error --trusted-gateways 127.0.0.1
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
holdfast cluster upgrade >/dev/null
holdfast user create jack --no-password >/dev/null # the gateway's own login, which beanstalkd clients use
holdfast user token jack walk >"$work/token"
url=$(deploy/local-cluster gateway --dir "$work/cluster")
port=$((${url##*:} + 4))
holdfast-gateway --http-listen "127.0.0.1:$port" --beanstalk-listen "127.0.0.1:$((port + 1))" \
    --grpc-listen "127.0.0.1:$((port + 2))" --key-secret-file "$work/keys" --token-file "$work/token" \
    --remoting-listen "127.0.0.1:$((port + 6))" 2>"$work/gateway" &
gateway=$!
wait_started $gateway 'the gateway' grep -q 'ready http' "$work/gateway"

[ $# -gt 0 ] || set -- walk tenants dependents publishers readers viewers rejected
WORK=$work PORT=$port PYTHONPATH=tests/doors/access:tests/doors/rocketmq:tests/doors/troubleshooting:proto/spec:$PYTHONPATH \
    python3 -B -W ignore::ResourceWarning -m unittest "$@"
