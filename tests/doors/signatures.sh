#!/usr/bin/env bash
# Run signatures.py, which signs with botocore, against a gateway that checks signatures and two that have no key secret.
#
# usage: HOLDFAST_BUILD=build tests/doors/signatures.sh
# shellcheck disable=SC2154 # door_day.sh sets the variables
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh signatures 1

if can_use_tool boto3; then
    PATH=$build:$PATH PYTHONPATH=tests/doors/mns:tests/doors/rocketmq:$PYTHONPATH URL=$url GRPC=$endpoints LOG=$work/gateway \
        KEYS=$work/keys "$tools/boto3/bin/python" -B tests/doors/signatures.py
fi
finish
