#!/usr/bin/env bash
# Run strangers.py in a network of its own.
#
# usage: HOLDFAST_BUILD=build tests/doors/strangers.sh [TEST...]
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
need curl
can_use_tool client-suite || finish
exec tests/doors/sqs/isolate "$tools/client-suite/bin/python" tests/doors/strangers.py "$@"
