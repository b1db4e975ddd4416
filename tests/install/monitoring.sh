#!/usr/bin/env bash
# The alarms and the dashboard in deploy/monitoring ask for metrics that a node has; each alarm has its line in
# docs/operations/monitoring.md; and what should raise them does. The last needs `tests/tools/install promtool`.
#
# usage: HOLDFAST_BUILD=build tests/install/monitoring.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
fail() { printf 'monitoring: %s\n' "$*" >&2; exit 1; }

names() { grep -oE 'holdfast_[a-z_]+' "$@" | sed -E 's/_(bucket|sum|count)$//' | sort -u; }

start_cluster --dir "$work/cluster" --build "$build"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
"$build/holdfast" queue create mail >/dev/null # metrics of queues need one
"$build/holdfast" send mail hello >/dev/null
"$build/holdfast" topic create news >/dev/null
"$build/holdfast" publish news hello --prepare >/dev/null
# Scrape all nodes, as Prometheus does. A follower may not have applied the last command yet.
for node in ${HOLDFAST_CLUSTER//,/ }; do
    curl -sS "http://${node%:*}:$((${node##*:} + 2))/metrics"
done >"$work/metrics"
names -h "$work/metrics" >"$work/there"
names -h deploy/monitoring/alerts.yml deploy/monitoring/dashboard.json >"$work/asked"
missing=$(comm -13 "$work/there" "$work/asked")
[ -z "$missing" ] || fail "no node has" $missing
while read -r alarm; do
    grep -q "^| \`$alarm\` |" docs/operations/monitoring.md || fail "docs/operations/monitoring.md does not say what to do about $alarm"
done < <(sed -n 's/.*- alert: //p' deploy/monitoring/alerts.yml)

export PATH=$PATH:$tools/promtool/usr/bin
if can_use promtool; then
    promtool test rules deploy/monitoring/alerts_test.yml >"$work/said" 2>&1 || fail "$(cat "$work/said")"
    { # The queries of the dashboard must be PromQL too.
        echo 'groups: [{name: dashboard, rules: ['
        sed -nE 's/\$__rate_interval/1m/g; s/^ *"expr": (".*"),?$/  {record: panel, expr: \1},/p' \
            deploy/monitoring/dashboard.json | grep . || fail 'the dashboard has no query'
        echo '  ]}]'
    } >"$work/panels.yml"
    promtool check rules --lint=none "$work/panels.yml" >"$work/said" 2>&1 || fail "$(cat "$work/said")"
    echo 'monitoring: the metrics are there, and what should raise an alarm does'
fi
finish
