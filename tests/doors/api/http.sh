#!/usr/bin/env bash
# Type every example of docs/http.md, in its order, against a cluster of three nodes whose leader is killed in between.
#
# usage: HOLDFAST_BUILD=build tests/doors/api/http.sh      (HOLDFAST_BASE_PORT chooses the ports of the cluster)
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
need curl
build=${HOLDFAST_BUILD:-build}
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

fail() { printf 'http: %s\n' "$*" >&2; exit 1; }

# Each fenced block becomes a file, NUMBER.LANGUAGE.
awk -v work="$work" '
    /^```[a-z]/ { name = sprintf("%s/%02d.%s", work, ++count, substr($0, 4)); next }
    /^```$/ { name = ""; next }
    name != "" { print > name }' docs/http.md

start_cluster --dir "$work/cluster" --build "$build" \
    ${HOLDFAST_BASE_PORT:+--base-port "$HOLDFAST_BASE_PORT"}
URL=$(deploy/local-cluster gateway --dir "$work/cluster")
export URL

typed=0
for block in "$work"/[0-9]*.*; do
    case "$block" in
        *.sh) run=(bash -euo pipefail) ;;
        *.python) run=(python3) ;;
        *.javascript) run=(node) ;;
        *) fail "docs/http.md has an example in an unknown language: ${block##*.}" ;;
    esac
    # The first block names the address of the page.
    if grep -q '^export URL=' "$block"; then continue; fi
    can_use "${run[0]}" || continue
    "${run[@]}" "$block" >"$work/out" 2>&1 || { cat "$work/out" >&2; fail "this example fails: $(cat "$block")"; }
    ! grep '"message":' "$work/out" || fail "this example is refused: $(cat "$block")"
    typed=$((typed + 1))
    # After the sends: what was confirmed is there under the next leader, and nobody sees an error.
    if [ $typed = 2 ]; then
        deploy/local-cluster kill "$(deploy/local-cluster leader --dir "$work/cluster")" --dir "$work/cluster"
    fi
    case "$(<"$work/out")" in *'"body":"to: ann@example.org"'*) received=yes ;; esac
done
[ "${received:-no}" = yes ] || fail "the message that was sent before the leader died was not received"
printf 'http: %s examples typed\n' $typed
finish
