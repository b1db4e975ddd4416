#!/usr/bin/env bash
# Run keys.py against a cluster that requires logins and a gateway that checks signatures.
#
# usage: HOLDFAST_BUILD=build tests/doors/keys.sh
# shellcheck disable=SC2154 # door_day.sh sets the variables
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh keys 1

PATH=$build:$PATH PYTHONPATH=tests/doors/mns:tests/doors/rocketmq:$PYTHONPATH URL=$url GRPC=$endpoints KEY_SECRET_FILE=$work/keys \
    python3 -B tests/doors/keys.py
