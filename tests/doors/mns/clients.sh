#!/usr/bin/env bash
# An ordinary day of programs that were written for Alibaba MNS, with the maker's clients, on three nodes whose leader is
# killed and started again meanwhile: each task is done, no program sees an error. They are told nothing but the endpoint
# and a key. The cluster wants logins, and the gateway checks their signatures.
#
# usage: HOLDFAST_BUILD=build tests/doors/mns/clients.sh
#
# The clients come from tests/tools/install. If one is missing, the others run and the test ends as skipped.
# shellcheck disable=SC2154 # door_day.sh sets what is not set here
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh mns

eval "$("$build/holdfast" user key worker former --key-secret-file "$work/keys")"
"$build/holdfast" user revoke-token worker former >/dev/null
python3 tests/doors/mns/keys.py "$url" "$key_id" "$key_secret" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY"

if can_use_tool mns-python; then
    day 'Python client' "$tools/mns-python/bin/python" tests/doors/mns/day.py "$url" "$key_id" "$key_secret"
    "$build/holdfast" queue create full max_messages=1 >/dev/null
    "$tools/mns-python/bin/python" tests/doors/mns/rejections.py "$url" "$key_id" "$key_secret"
fi
if can_use node && can_use_tool mns-js; then
    "$build/holdfast" queue create three max_messages=3 >/dev/null
    NODE_PATH=$tools/mns-js/node_modules node tests/doors/mns/node.js "$url" "$key_id" "$key_secret"
fi
if can_use javac && can_use_tool mns-java; then
    day 'Java client' java -cp "$tools/mns-java/jars/*" tests/doors/mns/Day.java "$url" "$key_id" "$key_secret"
fi
finish
