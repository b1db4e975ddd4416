#!/usr/bin/env bash
# Run sessions.py against a cluster that requires logins.
#
# usage: HOLDFAST_BUILD=build tests/doors/console/sessions.sh [TEST...]
# shellcheck disable=SC2154 # door_day.sh sets the variables
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh sessions

PATH=$build:$PATH CLUSTER_DIR=$work/cluster python3 -B tests/doors/console/sessions.py "$@"
