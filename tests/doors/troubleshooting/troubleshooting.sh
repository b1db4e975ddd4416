#!/usr/bin/env bash
# Run explain.py and failed.py against the node and the gateway of the access tests, which require logins.
#
# usage: HOLDFAST_BUILD=build tests/doors/troubleshooting/troubleshooting.sh [UNITTEST ARGUMENT...]
set -euo pipefail
[ $# -gt 0 ] || set -- explain failed
exec "$(dirname "$0")/../access/access.sh" "$@"
