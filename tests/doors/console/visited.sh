#!/usr/bin/env bash
# After the test of a door: the console lists a program of that door, with what it sent and received.
#
# usage: tests/doors/console/visited.sh URL DOOR
set -euo pipefail
curl -fsS --noproxy '*' -H 'Content-Type: application/json' -d '{}' "$1/console/clients" | python3 -c '
import json, sys
listed = json.load(sys.stdin)["connections"]
own = [one for one in listed if (one["door"], one["client_address"]) == (sys.argv[1], "127.0.0.1")]
assert any(one["bytes_in"] and one["bytes_out"] for one in own), f"the console lists no bytes: {listed}"
for figure in "sent", "received":
    assert any(use[figure] for one in own for use in one["uses"]), f"the console lists nothing as {figure}: {listed}"
' "$2"
