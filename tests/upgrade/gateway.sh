#!/usr/bin/env bash
# The gateway and the CLI of this tree work with a node of the previous release. Then that node stops at a message that
# it has stored wrongly, and delivers it after the upgrade. The released CLI can follow the advice of the new node.
#
# usage: HOLDFAST_RELEASE=VERSION HOLDFAST_RELEASE_LEVEL=N tests/upgrade/gateway.sh BUILD
#
# Needs released.sh to have run.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/lib/harness.sh
. "$root/tests/lib/harness.sh"
build=$(cd "$1" && pwd)
work=$(mktemp -d)
cluster() { "$root/deploy/local-cluster" "$@" --dir "$work/cluster"; }
trap 'cluster stop >/dev/null; rm -rf "$work"' EXIT

mkdir "$work/programs"
ln -s "$build/released/$HOLDFAST_RELEASE"/holdfast{,d} "$build/holdfast-gateway" "$work/programs"
cluster start --nodes 1 --build "$work/programs" >/dev/null
url=$(cluster gateway)

# expect CODE PATH BODY
expect()
{
    local code
    code=$(curl -sS --noproxy '*' -o "$work/response" -w '%{http_code}' "$url/v1/$2" -d "$3")
    [ "$code" = "$1" ] || { echo "gateway: $2 $3 gave $code, not $1: $(cat "$work/response")" >&2; exit 1; }
}

expect 200 topic-create '{"topic": "t"}'
expect 200 queue-create '{"queue": "q"}'
expect 200 queue-create '{"queue": "q", "ensure": true}'
expect 200 queue-create '{"queue": "q", "ensure": true, "attributes": {"fair": "none", "strict_receipts": false}}'
expect 409 queue-create '{"queue": "q", "ensure": true, "attributes": {"fair": "none", "lease": "77s"}}'
expect 200 topic-check '{"topic": "t", "filter": "a"}'
expect 200 topic-subscribe '{"topic": "t", "queue": "q", "where": null}'
expect 204 queues/q/receive ''
expect 201 'topics/t/messages?route_when_due=false' x
expect 200 queues/q/receive ''

# The gateway notes the ARN of a RedrivePolicy in a label.
policy='{"deadLetterTargetArn": "arn:aws:sqs:r:123456789012:q", "maxReceiveCount": 2}'
for request in "Action=CreateQueue&QueueName=sqs:$policy" "Action=SetQueueAttributes&QueueUrl=sqs:$policy" \
    'Action=SetQueueAttributes&QueueUrl=sqs:'; do
    curl -fsS --noproxy '*' -o /dev/null "$url/" -d "${request%%:*}&Attribute.1.Name=RedrivePolicy" \
        --data-urlencode "Attribute.1.Value=${request#*:}"
done

export HOLDFAST_CLUSTER
HOLDFAST_CLUSTER=$(cluster addresses)
"$build/holdfast" export >"$work/export.json"
! grep check_ "$work/export.json" || exit 1
"$build/holdfast" apply "$work/export.json" --check

# The node of level 10 ignores force, and judges no loss. So apply does, and the CLI keeps a policy's limit.
expect 200 queue-set '{"queue": "q", "attributes": {"lease": "1m"}, "force": true}'
if echo '{"queues": [{"name": "q", "attributes": {"retention": "1h"}}]}' | "$build/holdfast" apply -; then
    exit 1
fi
"$build/holdfast" policy set 'few-*' --max-queues 3
"$build/holdfast" policy set 'few-*' lease=1m
"$build/holdfast" policy list | grep -q -- '--max-queues 3'

old=$build/released/$HOLDFAST_RELEASE/holdfast new=$build/holdfast

# says PATTERN COMMAND...
says()
{
    local output
    output=$("${@:2}")
    grep -qE "$1" <<<"$output" || { echo "gateway: ${*:2} does not say '$1': $output" >&2; exit 1; }
}

# The node of level 10 accepts a filter that matches nothing, so the CLI warns.
"$new" topic create doubtful
says "warning: --filter" "$BASH" -c '"$@" 2>&1' - "$new" topic subscribe doubtful q --filter 'order.*'
says "warning: --where" "$BASH" -c '"$@" 2>&1' - "$new" topic subscribe doubtful q --where 'region = eu'
says "its filters are replaced" "$new" topic subscribe doubtful q

# A consumed message, in a history that takes a search more than one step.
"$new" topic create orders
"$new" group create orders mail
"$new" publish orders first --key order-1
"$new" receive orders:mail --ack
seq 1100 | "$new" publish orders --lines >/dev/null
says ' 1100 skipped' "$new" group reset orders mail --to "$(date -ud tomorrow +%FT%TZ)" --skip-older

# Both jobs log the same exception, go on, and fail for different reasons.
"$new" queue create chores max_failures=1
printf '%s\n' 'no such customer' 'mail server is down' | "$new" send chores --lines
"$old" worker chores --until-empty -- python3 -c 'import logging, sys
try: {}["cache"]
except KeyError: logging.exception("cache miss")
sys.exit(input())' 2>/dev/null

# Release 0.9.0 cannot read a message with a ttl that it has delivered again.
"$new" topic create receipts
"$new" group create receipts mail
"$new" publish receipts "once more" --key k --ttl 1h
"$new" receive receipts:mail --ack
"$old" group resend receipts mail --key k
! "$old" peek receipts:mail --timeout 2s || exit 1
grep -q 'the state is inconsistent' "$work"/cluster/n1/*log

cluster stop
ln -sf "$build/holdfastd" "$work/programs"
cluster start >/dev/null
says "level $HOLDFAST_RELEASE_LEVEL of" "$new" cluster status
says 'once more' "$old" receive receipts:mail
says 'not in the topic.s history' "$old" explain orders:mail --key absent

"$new" cluster upgrade
read -ra advice < <("$old" explain orders:mail --key order-1 | sed -n "s/.*run 'holdfast \(.*\)'.*/\1/p")
"$old" "${advice[@]}"
says first "$old" receive orders:mail
error=$("$old" failed list chores | awk '/no such customer/ {print $2}')
says '^1 deleted' "$old" failed delete chores --error "$error"
says '^1 retried' "$old" failed retry chores --error 'mail server is down'
