#!/usr/bin/env bash
# Who gets into the console of a cluster that wants logins: with a password or a token, with that user's rights; and no
# other page can act for who is signed in.
#
# usage: HOLDFAST_BUILD=build tests/doors/console/sign_in.sh
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
need curl
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
fail() { printf 'console: %s\n' "$*" >&2; exit 1; }

umask 077
HOLDFAST_TOKEN=a-token-of-the-root-of-this-test
export HOLDFAST_TOKEN
printf '%s\n' "$HOLDFAST_TOKEN" >"$work/root"
printf 'correct horse\n' >"$work/password"
start_cluster --dir "$work/cluster" --nodes 1 --build "$build" -- --auth yes --root-token-file "$work/root"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
url=$(deploy/local-cluster gateway --dir "$work/cluster")
"$build/holdfast" queue create mail >/dev/null
"$build/holdfast" user create ann --new-password-file "$work/password" >/dev/null
"$build/holdfast" user grant ann mail receive >/dev/null

# ask METHOD PATH BODY [CURL...]: the status, then the answer
ask() { curl -sS -X "$1" "$url$2" -H 'Content-Type: application/json' -d "$3" -w '\n%{http_code}\n' "${@:4}" | tac | tr '\n' ' '; }
# shellcheck disable=SC2053 # a pattern is meant
expect() { [[ $1 == $2 ]] || fail "$3: $1"; }

expect "$(ask GET /console/session '')" '200 *"open":false*' 'the cluster should want a login'
expect "$(ask POST /console/session '{"user": "ann", "password": "wrong"}')" '401 *' 'a wrong password'
expect "$(ask POST /console/session '{"token": "wrong"}')" '401 *' 'a wrong token'
expect "$(ask POST /console/session '{"user": "ann"}')" '400 *' 'no password'
form=$(curl -sS "$url/console/session" -H 'Content-Type: text/plain' -d "{\"token\": \"$HOLDFAST_TOKEN\"}")
expect "$form" '*enter a user*' 'a form of another page'

signed=$(ask POST /console/session '{"user": "ann", "password": "correct horse"}' -c "$work/cookies")
expect "$signed" '200 *"user":"ann"*' 'ann with her password'
code=$(sed 's/.*"code":"\([0-9a-f]*\)".*/\1/' <<<"$signed")
grep -q '#HttpOnly_127.0.0.1.*holdfast' "$work/cookies" || fail 'scripts can read the cookie'
as_ann=(-b "$work/cookies" -H "X-Holdfast-Code: $code")
expect "$(ask POST /v1/peek '{"queue": "mail"}' "${as_ann[@]}")" '200 *' 'ann may look'
expect "$(ask POST /v1/queue-delete '{"queue": "mail"}' "${as_ann[@]}")" '403 *' 'ann may not delete'
expect "$(ask POST /v1/peek '{"queue": "mail"}' -b "$work/cookies")" '401 *' 'the cookie alone, as another page would send it'
expect "$(ask POST /v1/queue-history '{"queue": "mail"}' "${as_ann[@]}")" '200 *' 'the history of her queue'
expect "$(ask POST /v1/queue-history '{"queue": "pay"}' "${as_ann[@]}")" '403 *' 'the history of another queue'
expect "$(ask POST /v1/queue-history '{}' "${as_ann[@]}")" '403 *' 'the history of all queues'
expect "$(ask POST /v1/queue-search '{"prefix": "pay"}' "${as_ann[@]}")" '403 *' 'a search among the queues of others'
expect "$(ask POST /console/nodes '{}' "${as_ann[@]}")" '200 *"node_state"*' 'ann sees the nodes'
expect "$(ask POST '/console/nodes?digest=1' '{}' "${as_ann[@]}")" '403 *' 'ann may not have them hash their states'
expect "$(ask POST /console/nodes '{}' -b "$work/cookies")" '401 *' 'the nodes for the cookie alone'
expect "$(ask POST /console/key '{"user": "ann", "name": "a"}' "${as_ann[@]}")" '400 *key-secret-file*' 'no key secret'
expect "$(curl -sS "$url/v1/stats" -H 'Sec-Fetch-Site: cross-site' -d '{}')" '*cross-site*' 'a form sent to the API'
expect "$(ask DELETE /console/session '' "${as_ann[@]}")" '200 *' 'ann signs out'
expect "$(ask POST /v1/peek '{"queue": "mail"}' "${as_ann[@]}")" '401 *' 'ann has signed out'
expect "$(ask POST /console/session "{\"token\": \"$HOLDFAST_TOKEN\"}")" '200 *"user":"@root"*' 'the root token'
echo 'console: only those get in who may, and do what they may'
