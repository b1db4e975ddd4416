#!/usr/bin/env bash
# The scripts of the Helm chart, with one node and no Kubernetes. tests/install/lab runs them in pods.
#
# usage: HOLDFAST_BUILD=build tests/install/chart_scripts.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
own_addresses
PATH=$(realpath "${HOLDFAST_BUILD:-build}"):$PATH
scripts=$PWD/deploy/kubernetes/chart/scripts
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill -9; wait; rm -rf "$work"' EXIT
trap 'echo "failed in line $LINENO: $BASH_COMMAND" >&2' ERR
cd "$work"
umask 077
mkdir backups login bin
printf '#!/bin/sh\necho Monday\n' | install /dev/stdin bin/date
for file in root-token key-secret; do openssl rand -hex 32 >$file; done
HOLDFAST_TOKEN=$(<root-token)
export HOLDFAST_TOKEN HOLDFAST_CLUSTER=$net.1:$port POD=holdfast-0 NAME=holdfast NODES=1

# A node on a new volume waits until the operator lets it create a cluster.
new_cluster()
{
    rm -rf volume log && mkdir volume
    env -C volume sh -e "$scripts/prepare.sh"
    env -C volume sh -e "$scripts/node.sh" --listen "$HOLDFAST_CLUSTER" --peer-listen "$net.1:$((port + 1))" \
        --peers "1@$net.1:$((port + 1))" --http-listen "$net.1:$((port + 2))" \
        --auth yes --root-token-file "$work/root-token" 2>log &
    node=$!
    wait_started $node 'the node' grep -q 'will not bootstrap' log
    rm volume/data.member
    holdfast --timeout "${HOLDFAST_PATIENCE}s" queue create mail
}
back_up()
{
    PATH=$work/bin:$PATH env -C backups sh -e "$scripts/backup.sh"
    holdfast cluster backup backups/manual
}

new_cluster
back_up
back_up
[ "$(echo backups/*)" = 'backups/Monday backups/manual' ]
cp -r backups before
kill $node && wait $node
new_cluster
back_up
cmp before/Monday backups/Monday.*
cmp before/manual backups/manual.*

# The second gateway does not end the login of the first.
env -C login sh -e "$scripts/login.sh" "$work"
[ "$(readlink login/ca.crt)" = /etc/holdfast/tls.crt ]
mv login/token first
touch ca.crt
env -C login sh -e "$scripts/login.sh" "$work" >said
[ "$(readlink login/ca.crt)" = /etc/holdfast/ca.crt ]
[ "$(grep -cFf first said)" = 0 ]
holdfast --token-file first queue list
{ ! holdfast --token-file first peek mail 2>&1; } | grep 'no permission'
{ ! holdfast user token holdfast-gateway weak --new-token-file - <<<short 2>&1; } | grep '32 to 128'
sh -e "$scripts/test.sh" 1
{ ! sh -e "$scripts/test.sh" 3; } | grep 'the number of voters is 1'

# Prometheus's token reads the metrics and no message, also after the admin pod has restarted.
openssl rand -hex 32 >metrics-token
for _ in 1 2; do sh "$scripts/metrics.sh" metrics-token; done
curl -fsS -H "Authorization: Bearer $(<metrics-token)" "http://$net.1:$((port + 2))/metrics" | grep -c 'queue="mail"'
{ ! holdfast --token-file metrics-token peek mail 2>&1; } | grep 'no permission'

# No member may lose its pod. If no node answers, no pod may go.
current_nodes=3 sh -e "$scripts/members.sh" 1
{ ! sh -e "$scripts/members.sh" 0; } | grep 'node 1 is a member'
kill $node && wait $node
printf '#!/bin/sh\nexec %s --timeout 100ms "$@"\n' "$(command -v holdfast)" | install /dev/stdin bin/holdfast
PATH=$work/bin:$PATH
current_nodes=3 sh -e "$scripts/members.sh" 3
{ ! current_nodes=3 sh -e "$scripts/members.sh" 1; } | grep 'would fall from 3 to 1'
{ ! current_nodes=0 current_paused=5 sh -e "$scripts/members.sh" 3; } | grep 'would fall from 5 to 3'
