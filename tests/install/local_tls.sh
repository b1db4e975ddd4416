#!/usr/bin/env bash
# deploy/local-cluster with TLS on the nodes: the commands that it prints work.
#
# usage: HOLDFAST_BUILD=build tests/install/local_tls.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
need openssl curl
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

umask 077
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=node \
    -addext subjectAltName=IP:127.0.0.1 -keyout "$work/node.key" -out "$work/node.crt" 2>/dev/null
start_cluster --nodes 1 --dir "$work/cluster" --build "$build" -- --tls-cert "$work/node.crt" --tls-key="$work/node.key"
printed=$(deploy/local-cluster start --dir "$work/cluster")
grep '^  curl' <<<"$printed" | sh -e | grep -F '"body":"hello"'
PATH=$build:$PATH sh -c "$(grep '^  holdfast' <<<"$printed") queue list" | grep -x mail
finish
