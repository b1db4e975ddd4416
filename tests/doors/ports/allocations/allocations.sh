#!/usr/bin/env bash
# Fail each allocation of each kind of request in turn, in a sanitized gateway in front of one node. See sweep.py.
#
# usage: HOLDFAST_BUILD=build-sanitize tests/doors/ports/allocations/allocations.sh PROTOCOL [PATTERN]
#
# PROTOCOL is api, console, sqs, mns, beanstalk, grpc or remoting. PATTERN selects requests by their label.
# With FAILING_TRACE=1, a wrong response is printed with the stack of the allocation that failed.
set -euo pipefail
cd "$(dirname "$0")/../../../.."
# shellcheck source=tests/lib/harness.sh
. tests/lib/harness.sh
need python3
HOLDFAST_BUILD=$(realpath "${HOLDFAST_BUILD:-build-sanitize}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

umask 077
export HOLDFAST_BUILD PATH=$HOLDFAST_BUILD:$PATH HOLDFAST_TOKEN=the-root-token-of-this-test
echo "$HOLDFAST_TOKEN" >"$work/root"
echo 'the secret from which keys are derived' >"$work/secret"
start_cluster --nodes 1 --dir "$work/cluster" --build "$HOLDFAST_BUILD" -- --auth yes --root-token-file "$work/root"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
holdfast cluster upgrade >/dev/null
holdfast user create ann --new-password-file "$work/secret" >/dev/null
holdfast user grant ann '*' manage cluster >/dev/null
holdfast user key ann test --key-secret-file "$work/secret" --json >"$work/key"
WORK=$work PYTHONPATH=tests/doors/ports:tests/doors/rocketmq:$PYTHONPATH \
    python3 -B tests/doors/ports/allocations/allocations.py "$@"
