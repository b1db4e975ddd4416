#!/usr/bin/env bash
# An ordinary day of programs that were written for RocketMQ 5, with its own clients for Java and Python, on three nodes
# whose leader is killed and started again meanwhile: scheduled messages come at their time and never before it, a
# listener that fails gets its retry, what was not acked comes again, nothing is lost. They are told nothing but the
# endpoint and a key. The cluster wants logins, and the gateway checks their signatures.
#
# usage: HOLDFAST_BUILD=build tests/doors/rocketmq/clients.sh
#
# The clients are installed from Maven Central and PyPI, into the build folder. One that cannot be had is skipped, and
# named.
# shellcheck disable=SC2154 # door_day.sh sets what is not set here
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck disable=SC2154 # it sets build, installed, work, endpoints and the key
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh rocketmq

client_of_java()
{
    [ -e "$installed/java/made" ] && return 0
    mvn -q -B dependency:copy -Dartifact=org.apache.rocketmq:rocketmq-client-java:5.2.2 \
        -DoutputDirectory="$installed/java" && touch "$installed/java/made"
}

# The groups are there already, with retries that do not take long.
for topic in days tage; do
    "$build/holdfast" topic create $topic >/dev/null
    for group in pushed fetched; do
        "$build/holdfast" queue create $topic:$group --set retry=fixed --set retry_initial=1s >/dev/null
    done
done

if curl --version 2>/dev/null | grep -q HTTP2; then
    PATH=$build:$PATH python3 tests/doors/rocketmq/keys.py "$endpoints" "$key_id" "$key_secret" "$work/keys"
else skip 'keys, for want of a curl with HTTP/2'; fi
# Both write their logs to the home folder.
if command -v java >/dev/null && command -v mvn >/dev/null && client_of_java >"$work/install" 2>&1; then
    # In so short a run the second compiler of Java only takes the processor from the consumers.
    day Java java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.home="$work" -cp "$installed/java/*" \
        tests/doors/rocketmq/Day.java "$endpoints" "$key_id" "$key_secret"
else skip Java; fi
if python python rocketmq-python-client==5.1.2 >"$work/install" 2>&1; then
    day Python env HOME="$work" "$installed/python/bin/python" tests/doors/rocketmq/day.py "$endpoints" "$key_id" "$key_secret"
else skip Python; fi
finish
