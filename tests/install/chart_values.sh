#!/usr/bin/env bash
# What Helm makes of the chart's values, without Kubernetes. tests/install/lab installs the chart.
#
# usage: tests/install/chart_values.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
can_use_tool kubernetes || finish
PATH=$PATH:$tools/kubernetes/usr/bin
chart=deploy/kubernetes/chart
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

render() { helm template "${release:-holdfast}" "$chart" -f - <<<"$1" >"$work/output" 2>&1; }

# has VALUES TEXT...: the output has all these texts.
has()
{
    local text
    for text in "${@:2}"; do
        grep -qF -- "$text" "$work/output" || { cat "$work/output"; echo "$1 does not give $text" >&2; exit 1; }
    done
}
gives() { render "$1" || { cat "$work/output"; exit 1; }; has "$@"; }
rejected() { ! render "$1" || { echo "$1 is accepted" >&2; exit 1; }; has "$@"; }

# Texts stay texts, although YAML reads them as numbers or booleans.
gives 'image: {tag: 20261231}' '"holdfast:20261231"'
gives 'monitoring: {namespace: "2026", podMonitor: true, labels: {year: 2026}}' 'name: "2026"' '{"year":"2026"}'
gives 'nodes: {args: [--max-connections, 1000000], size: 21474836480}' '- "1000000"' 'storage: "21474836480"'
gives '{tls: {secretName: "1"}, gateway: {secretName: "2"}, backup: {storageClass: "no"}}' \
    'name: "1"' 'secretName: "2"' 'storageClassName: "no"'
release=no gives '{}' 'serviceName: "no"'
[ "$(grep -cE ': no([,} ]|$)' "$work/output")" = 0 ]

rejected 'node: {replicas: 5}' "'node' not allowed"
rejected 'nodes: {replica: 5}' "'replica' not allowed"
rejected 'nodes: {replicas: }' replicas
gives 'nodes: {replicas: 0}' 'paused: "0"'
rejected 'nodes: {size: 20GB}' /nodes/size
rejected 'bootstrap: "false"' /bootstrap
rejected 'podLabels: {app: mine}' "'app'"

# The gateways serve HTTPS unless the values say otherwise, and Prometheus gets their CA and a token.
gives 'monitoring: {podMonitor: true}' 'scheme: HTTPS' --tls-cert=/etc/gateway-tls/tls.crt 'serverName: holdfast-gateway'
[ "$(grep -c -e '- --allow-insecure' "$work/output")" = 0 ]
[ "$(grep -c 'credentials: {name: holdfast-metrics, key: token}' "$work/output")" = 2 ]
for file in ca.crt tls.crt; do
    grep '^data: {ca.crt' "$work/output" | grep -oP "$file: \K[^,}]+" | base64 -d >"$work/$file"
done
openssl verify -x509_strict -CAfile "$work/ca.crt" -verify_hostname holdfast-gateway.default.svc "$work/tls.crt"
gives 'gateway: {args: [--tls-cert=/etc/gateway/tls.crt]}' 'scheme: HTTPS'
[ "$(grep -c gateway-tls "$work/output")" = 0 ]
gives 'gateway: {serviceType: LoadBalancer, args: [--allow-insecure], serviceAnnotations: {internal: true}}' \
    '{"internal":"true"}' 'scheme: HTTP}'
[ "$(grep -c gateway-tls "$work/output")" = 0 ]

# Every pod gets the values that are for all pods.
gives '{podLabels: {a: 1}, podAnnotations: {b: 2}, priorityClassName: high, definitions: {queues: [{name: q}]}}'
for text in '"a":"1"' '"b":"2"' 'priorityClassName: "high"'; do
    [ "$(grep -cF "$text" "$work/output")" = "$(grep -c 'serviceAccountName:' "$work/output")" ]
done

# A node's claim belongs to its pod alone. Only the admin pod and the backups, which follow that pod, name a claim.
gives '{}' 'name: holdfast-bootstrap-1'
[ "$(grep -o 'claimName: [a-z0-9-]*' "$work/output" | sort -u)" = 'claimName: holdfast-backups' ]
gives 'bootstrap: false'
[ "$(grep -c -e BOOTSTRAP_HOST, -e holdfast-bootstrap "$work/output")" = 0 ]

# What chart 0.5.0 accepted. After `helm upgrade --reuse-values`, the newer values are absent, as null makes them.
gives '{nodes: {replicas: "5", resources: null}, gateway: {replicas: 0, ports: {http: "7480"}}, global: {a: 1}}' \
    'replicas: 5'
gives '{podLabels: null, podAnnotations: null, priorityClassName: null, nodes: {serviceAnnotations: null},
    gateway: {serviceAnnotations: null}}'
