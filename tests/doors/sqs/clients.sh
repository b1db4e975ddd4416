#!/usr/bin/env bash
# An ordinary day of programs that were written for Amazon SQS, with the clients that people use, on three nodes whose
# leader is killed and started again meanwhile: each task is done, no program sees an error. They are told nothing but
# the endpoint and a key. The cluster wants logins, and the gateway checks their signatures.
#
# usage: HOLDFAST_BUILD=build tests/doors/sqs/clients.sh
#
# The clients come from tests/tools/install. If one is missing, the others run and the test ends as skipped.
# shellcheck disable=SC2154 # door_day.sh sets what is not set here
set -euo pipefail
cd "$(dirname "$0")/../../.."
[ -n "${HOLDFAST_ISOLATED:-}" ] || exec tests/doors/sqs/isolate tests/doors/sqs/clients.sh
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh sqs

export AWS_ENDPOINT_URL_SQS=$url AWS_REGION=eu-central-1 AWS_DEFAULT_REGION=eu-central-1
export AWS_EC2_METADATA_DISABLED=true

if can_use_tool boto3; then
    day 'boto3' "$tools/boto3/bin/python" tests/doors/sqs/day.py new
fi
# The last versions that speak the form-encoded protocol.
if can_use_tool boto3-forms; then
    day 'boto3 1.26, forms' "$tools/boto3-forms/bin/python" tests/doors/sqs/day.py old
    aws=("$tools/boto3-forms/bin/aws" --endpoint-url "$AWS_ENDPOINT_URL_SQS" --output text sqs)
    url=$("${aws[@]}" create-queue --queue-name by-hand)
    "${aws[@]}" send-message --queue-url "$url" --message-body 'by hand' >/dev/null
    [ "$("${aws[@]}" receive-message --queue-url "$url" --query 'Messages[0].Body')" = 'by hand' ] ||
        fail 'the AWS command line does not receive what it sent'
    # Neither another secret nor another key gets in, and a revoked one no longer.
    for key in "$AWS_ACCESS_KEY_ID another-secret SignatureDoesNotMatch" "nobody@day $AWS_SECRET_ACCESS_KEY Signature"; do
        read -r id secret words <<<"$key"
        ! AWS_ACCESS_KEY_ID=$id AWS_SECRET_ACCESS_KEY=$secret "${aws[@]}" list-queues 2>"$work/err" ||
            fail "a wrong key got in: $key"
        grep -q "$words" "$work/err" || fail "$(cat "$work/err")"
    done
fi
if can_use node && can_use_tool sqs-consumer; then
    day 'sqs-consumer' env NODE_PATH="$tools/sqs-consumer/node_modules" node tests/doors/sqs/day.js
    NODE_PATH="$tools/sqs-consumer/node_modules" node tests/doors/sqs/fifo.js
fi
if can_use_tool celery; then
    day 'Celery' "$tools/celery/bin/python" tests/doors/sqs/celery_day.py
fi
if [ -n "${aws:-}" ]; then
    "$build/holdfast" user revoke-token worker day >/dev/null
    ! "${aws[@]}" list-queues 2>"$work/err" || fail 'a revoked key got in'
    grep -q InvalidClientTokenId "$work/err" || fail "$(cat "$work/err")"
fi
finish
