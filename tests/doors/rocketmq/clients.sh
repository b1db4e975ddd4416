#!/usr/bin/env bash
# An ordinary day of programs that were written for RocketMQ 5, with its own clients for Java and Python, on three nodes
# whose leader is killed and started again meanwhile: scheduled messages come at their time and never before it, a
# listener that fails gets its retry, what was not acked comes again, nothing is lost. They are told nothing but the
# endpoint and a key. The cluster wants logins, and the gateway checks their signatures.
#
# usage: HOLDFAST_BUILD=build tests/doors/rocketmq/clients.sh
#
# The clients come from tests/tools/install. If one is missing, the others run and the test ends as skipped.
# shellcheck disable=SC2154 # door_day.sh sets what is not set here
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh rocketmq

# The groups are there already, with retries that do not take long.
for topic in days tage; do
    "$build/holdfast" topic create $topic >/dev/null
    for group in pushed fetched; do
        "$build/holdfast" queue create $topic:$group --set retry=fixed --set retry_initial=1s >/dev/null
    done
done

for topic in sql-java sql-python timers-java payments-java payments-python; do
    "$build/holdfast" topic create $topic >/dev/null
done
"$build/holdfast" topic set payments-python --check-after 1s >/dev/null

if [[ $(curl --version) == *HTTP2* ]]; then
    PATH=$build:$PATH python3 tests/doors/rocketmq/keys.py "$endpoints" "$key_id" "$key_secret" "$work/keys"
else
    skip_part 'there is no curl with HTTP/2'
fi
# Both write their logs to the home folder.
if can_use javac && can_use_tool rocketmq-java; then
    javac -proc:none -d "$work/classes" -cp "$tools/rocketmq-java/jars/*" tests/doors/rocketmq/*.java
    program()
    {
        java -Duser.home="$work" -cp "$work/classes:$tools/rocketmq-java/jars/*" "$1" \
            "$endpoints" "$key_id" "$key_secret" "${@:2}"
    }
    day Java program Day
    left=$("$build/holdfast" schedule list days --topic --json)
    [ -z "$left" ] || fail "the recalled message is still scheduled: $left"
    program Filters
    program Afterwards produce
    day 'Java, after its producer has exited' program Afterwards consume
fi
if can_use_tool rocketmq-python; then
    day Python env HOME="$work" "$tools/rocketmq-python/bin/python" tests/doors/rocketmq/day.py \
        "$endpoints" "$key_id" "$key_secret"
    HOME=$work "$tools/rocketmq-python/bin/python" tests/doors/rocketmq/filters.py "$endpoints" "$key_id" "$key_secret"
    HOME=$work "$tools/rocketmq-python/bin/python" tests/doors/rocketmq/payments.py "$endpoints" "$key_id" "$key_secret"
fi
finish
