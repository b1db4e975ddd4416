# shellcheck shell=bash
# door_day.sh NAME [NODES]: what the gateway's tests with real clients have in common; sourced. Starts nodes (3) that
# want logins, and a gateway that checks signatures: $url, $beanstalk, $endpoints (of RocketMQ), $key_id, $key_secret.
# Defines day and fail, and includes harness.sh.
. tests/lib/harness.sh
door=$1
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
gateway=""
trap '[ -z "$gateway" ] || kill "$gateway" || true
    deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

fail() { printf '%s clients: %s\n' "$door" "$*" >&2; exit 1; }

replace_leader()
{
    local leader
    leader=$(deploy/local-cluster leader --dir "$work/cluster")
    deploy/local-cluster kill "$leader" --dir "$work/cluster"
    deploy/local-cluster start-node "$leader" --dir "$work/cluster"
}

# day NAME COMMAND...: it prints "half" when half of its tasks are done; then the leader is killed.
day()
{
    local name=$1
    shift
    "$@" 2>"$work/err" | {
        half=no line=""
        while IFS= read -r line || [ -n "$line" ]; do
            if [ "$line" = half ]; then
                half=yes
                replace_leader >/dev/null
            else
                printf '%s clients: %s: %s\n' "$door" "$name" "$line"
            fi
        done
        [ $half = yes ]
    } || { tail -n 40 "$work/err" >&2; fail "the day of $name went wrong"; }
    printf '%s clients: the day of %s went well\n' "$door" "$name"
}

umask 077
HOLDFAST_TOKEN=a-token-of-the-root-of-this-test
export HOLDFAST_TOKEN
printf '%s\n' "$HOLDFAST_TOKEN" >"$work/root"
echo 'the secret that keys are made with' >"$work/keys"
start_cluster --dir "$work/cluster" --nodes "${2:-3}" --build "$build" -- --auth yes --root-token-file "$work/root"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
url=$(deploy/local-cluster gateway --dir "$work/cluster")
"$build/holdfast" cluster upgrade >/dev/null
"$build/holdfast" user create worker --no-password >/dev/null
"$build/holdfast" user grant worker '*' send receive manage >/dev/null
eval "$("$build/holdfast" user key worker day --key-secret-file "$work/keys")"
# shellcheck disable=SC2034 # for whoever sources this
key_id=$AWS_ACCESS_KEY_ID key_secret=$AWS_SECRET_ACCESS_KEY
printf '%s\n' "$key_secret" >"$work/token" # what does not log in acts with it
port=$((${url##*:} + 4)) # of the gateway that knows the keys
# shellcheck disable=SC2034
url=http://127.0.0.1:$port beanstalk=127.0.0.1:$((port + 1)) endpoints=127.0.0.1:$((port + 2))
"$build/holdfast-gateway" --http-listen "127.0.0.1:$port" --grpc-listen "$endpoints" --beanstalk-listen "$beanstalk" \
    --key-secret-file "$work/keys" --token-file "$work/token" 2>"$work/gateway" &
gateway=$!
wait_started $gateway 'the gateway' grep -q 'ready http' "$work/gateway" || fail "$(cat "$work/gateway")"
