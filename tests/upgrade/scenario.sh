#!/usr/bin/env bash
# What users do with the tool, on a cluster of three: everything there is, once.
#
# usage: [LEVEL=N] [WITHOUT_ROCKETMQ=1] tests/upgrade/scenario.sh DAEMON TOOL SOURCE DIRECTORY
#
# DAEMON and TOOL are a holdfastd and a holdfast of any two versions; libholdfast.so
# stands beside TOOL, and SOURCE is the source tree of both. What came with a level of the
# cluster is done up to LEVEL (1). DIRECTORY, which is made, holds in the end:
#
#   ended/      the data directory of a node that was ended in order: all in its state
#   killed/     the same of a node that was killed before its first checkpoint: all in
#               its log (a state from the beginning beside the log of the end)
#   backup      a backup file
#   shown       what TOOL shows of ended/: each command behind "$ ", then its output
#   receipts    QUEUE RECEIPT of the messages that are held, a line each
#   token       of the user `shop`, whose scope is all queues
#   password    of the user `ann`, who may do everything
#   digest      of the state, which is the same in all three
#   time        when all this was made, in seconds since 1970
set -euo pipefail
# shellcheck source=tests/lib/harness.sh
. "$(dirname "$0")/../lib/harness.sh"
[ $# = 4 ] || { sed -n '2,/^set -euo/p' "$0" | sed '$d; s/^# \{0,1\}//'; exit 2; }
daemon=$(realpath "$1") tool=$(realpath "$2") source=$(realpath "$3")
level=${LEVEL:-1} here=$(realpath "$(dirname "$0")")
mkdir -p "$4"
cd "$4"

declare -A node=()
trap '[ ${#node[@]} = 0 ] || kill -KILL "${node[@]}"' EXIT

own_addresses
address() { echo "$net.$1:$((port + $2))"; }
export HOLDFAST_CLUSTER
HOLDFAST_CLUSTER=$(address 1 0),$(address 2 0),$(address 3 0)

# start NODE DIRECTORY [FLAG...]
start()
{
    "$daemon" --node-id "$1" --data "$2" --listen "$(address "$1" 0)" \
        --peer-listen "$(address "$1" 1)" --http-listen off --bootstrap --election-ms 1000 --secret peers \
        --peers "1@$(address 1 1),2@$(address 2 1),3@$(address 3 1)" \
        "${@:3}" >>"node$1.log" 2>&1 &
    node[$1]=$!
}
hf() { "$tool" --timeout "${HOLDFAST_PATIENCE}s" "$@"; }
# await COMMAND...: until it succeeds.
await()
{
    local end=$((SECONDS + HOLDFAST_PATIENCE))
    until "$@"; do
        [ $SECONDS -lt $end ] || { echo "scenario: in vain: $*" >&2; tail node*.log >&2; exit 1; }
        sleep 0.05
    done
}
# field NAME: of the first line of JSON on stdin.
field() { sed -n "1s/.*\"$1\":\"\([^\"]*\)\".*/\1/p"; }
# take QUEUE [FLAG...]: the receipt of the next message.
take() { hf receive "$@" --json | field receipt; }

start 1 n1
start 2 n2
start 3 n3
well() { hf cluster status --json 2>/dev/null | grep -q '"well":true'; }
# end NODE SIGNAL: and wait until it has.
end()
{
    kill "$2" "${node[$1]}"
    wait "${node[$1]}" 2>/dev/null || true
    unset "node[$1]"
}

await well
end 3 -KILL
mkdir young
cp -r n3/CURRENT n3/state-* young/
start 3 n3
await well

[ "$level" = 1 ] || hf cluster upgrade

# ---- queues ----

hf queue create dead --set retention=365d
hf queue create all --set lease=20m --set delay=5s --set max_delay=3650d \
    --set on_delay_overflow=clamp --set max_message_bytes=100000 \
    --set max_messages=1000000 --set max_bytes=100000000 --set retention=365d \
    --set max_failures=7 --set max_failures_by=deliveries --set max_lease_total=11h \
    --set max_inflight=500 --set strict_receipts=true --set priority_default=5 \
    --set retry=steps --set retry_initial=2s --set retry_multiplier=3 \
    --set retry_max=2m --set retry_jitter=10 --set dead_letter=dead \
    --set 'retry_steps=1s 10s 5m' --set max_inflight_per_group=4 --set fair=group \
    --set on_group_dead=block --set priority_aging=1h --set retain_acked=30d \
    --set retain_acked_bytes=1000000 --set on_expire=dead_letter \
    --set dedup_window=1h --set dedup_scope=group --set dedup_mode=until_done \
    --set max_push_back=1d
hf queue create work --set lease=12h --set retention=365d --set dead_letter=dead \
    --set retain_acked=365d --set max_delay=3650d
hf queue create groups --set lease=12h --set retention=365d --set fair=group
hf queue create once --set dedup_window=30d --set retention=365d
hf queue create red --set retention=365d
hf queue create any --set retention=365d
hf queue create still --set lease=12h --set retention=365d
hf queue create emptied --set retention=365d
hf queue create gone
hf queue delete gone

# ---- messages in every state ----

for i in 1 2 3; do hf send work "dead $i"; done
for i in 1 2 3; do hf reject work "$(take work)"; done
hf redrive start dead --limit 1
redrives() { hf redrive list --json | grep -q "$1"; }
await redrives '"state":"done"'
hf reject work "$(take work)" # twice given up
hf redrive start dead --rate 1 --filter nothing-has-this-tag
hf redrive start dead --rate 1 --to any --limit 2
if [ "${HOLDFAST_TIMING:-}" = 1 ]; then # the pause must come within a second
    await redrives '"target":"any".*"moved":1'
    hf redrive pause 3
else
    await redrives '"target":"any".*"moved":2'
fi

hf send work "acked"
hf ack work "$(take work)"
hf send work "parked, and brought back"
hf park work "$(take work)"
hf peek work --state parked --json | field id | xargs "$tool" kick work
hf ack work "$(take work)"
hf send work "parked"
hf park work "$(take work)"
hf send work "failed"
hf fail work "$(take work)" --delay 300d --reason "try again next year"
hf send work "leased" --tag late --key order-7 --key customer-7 --attr size=3
echo "work $(take work)" >>receipts
hf send work "extended"
receipt=$(take work --lease 1h)
hf extend work "$receipt" 11h
echo "work $receipt" >>receipts
hf send work "on time" --delay 10ms --priority 1
hf reject work "$(take work --wait 60s)" --reason "not wanted"
hf send work "acked, and again"
receipt=$(take work)
hf tx <<END
{"do": "ack", "queue": "work", "receipt": "$receipt"}
{"do": "send", "queue": "work", "body": "by a transaction", "priority": 9}
END
hf replay work "$(hf peek work --state acked --json | tail -n 1 | field id)"
hf send work "released"
hf release work "$(take work)"
hf send work "scheduled" --delay 3000d --key order-8 --tag later
hf send work "cancelled" --delay 3000d --key order-9
hf schedule cancel work --key order-9
hf send work "moved" --delay 3000d --key order-10
hf schedule reschedule work --key order-10 --delay 2000d
seq -f 'line %g' 5 | hf send work --lines
hf send work "ready, and it has everything" --tag t --key k1 --key k2 --priority 2 \
    --ttl 300d --attr size=3 --attr big=true --attr 'name="7"' --attr colour=red
head -c 70000 /dev/zero | tr '\0' x | hf send work --file -

for i in 1 2 3; do
    for group in a b; do hf send groups "$group$i" --group $group --tag "$group"; done
done
echo "groups $(take groups)" >>receipts

hf send once "first" --dedup-id one
hf send once "second" --dedup-id one
hf send emptied "purged"
hf queue purge emptied --force 2>/dev/null || hf queue purge emptied

# A lease under a consumer session, which the tool does not use.
cat >hold.c <<'END'
#include "proto/holdfast.h"

int main(int argc, char **argv)
{
    const unsigned char session[HF_SESSION_BYTES] = {1, 2, 3};
    const char *const queues[] = {"still"};
    struct hf_receive receive = {.queues = queues, .queue_count = 1, .session = session};
    struct hf_heartbeat *kept;
    struct hf_messages *got;
    struct hf_client *client;

    return argc < 2 || hf_client_open(argv[1], NULL, &client, NULL) != HF_OK ||
           hf_receive(client, &receive, &got, NULL) != HF_OK || got->count != 1 ||
           hf_heartbeat(client, session, NULL, 0, 1, 39600000, &kept, NULL) != HF_OK;
}
END
cc -o hold hold.c -I "$source" -L "$(dirname "$tool")" -lholdfast \
    -Wl,-rpath,"$(dirname "$tool")"
hf send still "held under a session"
./hold "$HOLDFAST_CLUSTER"
hf queue pause still --mode send --reason "stands still"

# ---- topics, recurring messages, users ----

hf topic create news
hf topic subscribe news red --filter red
hf topic subscribe news any
hf publish news "to both" --tag red
hf publish news "to one" --tag blue
hf recur set work yearly "happy new year" --cron '0 0 0 1 1 *' --zone Europe/Berlin \
    --catch-up one --tag t
hf recur set work seldom "now and then" --every 300d --count 9 --overlap skip

openssl rand -hex 12 >password
hf user create ann --new-password-file password
hf user grant ann '*' all
hf user create shop --no-password
hf user grant shop '*' send receive
hf user grant shop 'orders/*' manage
hf user token shop web | tee token
hf user token shop old --expires-in 300d >/dev/null
hf user create bob --no-password
hf user disable bob

# ---- what later levels brought ----

if [ "$level" -ge 2 ]; then
    hf queue create solo --set lease=12h --set wait=5s --set single_active_consumer=true --set label.team=mail
    hf topic label news team=press
    hf queue create back --set lease=12h
    for body in "given back" reclaimed; do hf send back "$body"; done
    receipt=$(take back)
    take back >/dev/null
    hf release back "$receipt"
    hf reclaim back "$(hf peek back --state leased --json | field id)"
    hf queue create before
    hf queue create after
    hf send before "moved with its queue" --ttl 300d
    hf queue move before after --wait 60s
    hf policy set 'mail/*,!*-dead' max_failures=5 --max-queues 9 --priority 3
    hf policy set 'mail/out*' lease=1h --override
    hf queue create mail/out --set delete_unused_after=300d
    hf user limit shop --connections 50
    hf queue create newest --set max_messages=2 --set on_full=delete_oldest
    hf topic create alerts
    hf topic subscribe alerts red --filter red
    hf publish alerts "to nobody"
    hf topic subscribe alerts after --fallback
    hf publish alerts "to the fallback" --tag green --delay 300d
    remoting=()
    [ "$level" -lt 6 ] || remoting=(--remoting-listen "$(address 4 2)" --auto-create-topics)
    # A rank, and more sends than the window of a producer session has: both by a gateway.
    "$(dirname "$daemon")/holdfast-gateway" --http-listen "$(address 4 0)" --grpc-listen off \
        --beanstalk-listen "$(address 4 1)" "${remoting[@]}" >>node4.log 2>&1 &
    node[4]=$!
    listens() { (: <"/dev/tcp/$net.4/$((port + 1))") 2>/dev/null; }
    await listens
    exec 3<>"/dev/tcp/$net.4/$((port + 1))"
    {
        printf 'use ranked\r\nput 4000000000 0 60 4\r\nlast\r\nuse newest\r\n'
        for ((i = 0; i < 1040; i++)); do printf 'put 1 0 60 4\r\nmore\r\n'; done
        printf 'quit\r\n'
    } >&3
    [ "$(grep -c INSERTED <&3)" = 1041 ]
    exec 3<&-
    if [ "$level" -ge 4 ]; then
        # An independent group whose first message has returned, and a shortened delay. The ranked job above is in
        # the index by age.
        api() { curl -fsS "http://$(address 4 0)/v1/$1" -d "$2"; }
        hf queue create large-alerts --set retain_acked=1h --set retain_acked_low_disk=delete
        hf topic subscribe alerts large-alerts --where "region = 'eu' AND amount > 100"
        hf queue create fifo --set lease=12h
        for i in 1 2; do hf send fifo "a$i" --group a; done
        receipt=$(api receive '{"queues": ["fifo"], "max": 2, "independent": true}' |
            grep -o '"receipt":"[^"]*"' | field receipt)
        api settle "{\"queue\": \"fifo\", \"kind\": \"release\", \"entries\": [{\"receipt\": \"$receipt\"}]}"
        # A push target with a previous secret, a hold and an error. Its queue stays empty.
        hf queue create hooks
        hf push set hooks http://app.test/jobs timeout=1m --wait 0
        hf push rotate hooks --wait 0
        api push-control '{"queue": "hooks", "kind": "hold", "retry_after": "1h", "reason": "503"}'
        hf queue set fifo delay=300d
        hf send fifo b1 --group b
        hf queue set fifo delay=0
        api send '{"queue": "fifo", "in_order": true, "entries": [{"body": "b2", "group": "b"}]}'
        # A topic with a timer, an undecided message that is being checked, and two decided ones.
        hf topic create later
        hf topic set later --check-after 0 --check-interval 12h --max-held 9
        hf queue create reminded
        hf topic subscribe later reminded
        hf publish later "a timer" --delay 300d --route-when-due --key k1 --group g --dedup-id d
        hf topic commit later "$(hf publish later committed --prepare | cut -d' ' -f1)"
        hf topic rollback later "$(hf publish later "rolled back" --prepare | cut -d' ' -f1)"
        hf publish later undecided --prepare --priority 2
        hf topic check later
        # A queue and a group at their rate limits.
        hf queue create paced --set lease=12h --set lease_backoff=true --set rate=1 --set group_rate=1 \
            --set rate_period=1d
        for i in 1 2; do hf send paced "a$i" --group a; done
        api receive '{"queues": ["paced"]}'
        # Dead letters with long errors; one is retried and one deleted.
        hf queue create broken-dead
        hf queue create broken --set dead_letter=broken-dead
        for i in 1 2 3; do
            hf send broken "m$i"
            receipt=$(api receive '{"queues": ["broken"]}' | grep -o '"receipt":"[^"]*"' | field receipt)
            hf reject broken "$receipt" --reason "$(seq 1000; echo "error $i")"
        done
        hf failed retry broken --error 'error 1'
        hf failed delete broken --error 'error 2'
        "$here/credentials.py" "$HOLDFAST_CLUSTER" shop "$(cat token)"
        # receipt_of QUEUE [FIELDS]: of the next message.
        receipt_of() { api receive "{\"queues\": [\"$1\"]${2:+, $2}}" | grep -o '"receipt":"[^"]*"' | field receipt; }
        # settle QUEUE KIND RECEIPT [FIELDS]
        settle() { api settle "{\"queue\": \"$1\", \"kind\": \"$2\", \"entries\": [{\"receipt\": \"$3\"}]${4:+, $4}}"; }
        # Copies with the MNS notices of their subscriptions.
        hf topic create notices
        for format in XML SIMPLIFIED; do
            hf queue create "mns-$format"
            api topic-subscribe "{\"topic\": \"notices\", \"queue\": \"mns-$format\",
                \"labels\": {\"mns.format\": \"$format\", \"mns.name\": \"to-$format\", \"mns.pushed\": \"yes\"}}"
        done
        hf publish notices "with a notice"
        # The rules of SQS: an old receipt, a wait by the retry policy, and a size that the sender counts.
        hf queue create sqs lease=12h retry=fixed retry_initial=1d retry_max=1d retain_acked=365d
        curl -fsS "http://$(address 4 0)/" -H 'X-Amz-Target: AmazonSQS.SendMessage' \
            -H 'Content-Type: application/x-amz-json-1.0' -d '{"QueueUrl": "/0/sqs", "MessageBody": "acked late",
            "MessageAttributes": {"n": {"DataType": "Number.id", "StringValue": "7"}}}'
        receipt=$(receipt_of sqs)
        settle sqs release "$receipt"
        receipt_of sqs
        settle sqs ack "$receipt" '"any_delivery": true'
        api replay '{"queue": "sqs", "from": 0, "due_from": 0}'
        settle sqs fail "$(receipt_of sqs)" '"backoff": true'
        # A receive that is cancelled, and then its message; a lease of a redelivery; the next of a group, by id.
        hf queue create returned lease=12h
        hf send returned "cancelled after its return" --key k
        receipt_of returned '"attempt": "000102030405060708090a0b0c0d0e0f", "partial": true'
        api receive-cancel '{"queue": "returned", "attempt": "000102030405060708090a0b0c0d0e0f"}'
        settle returned release "$(receipt_of returned)"
        api modify '{"queue": "returned", "kind": "cancel", "key": "k", "include_returned": true}'
        hf send returned "delivered again"
        settle returned release "$(receipt_of returned)"
        echo "returned $(receipt_of returned '"attempt": "100102030405060708090a0b0c0d0e0f"')" >>receipts
        id=$(hf send returned "taken by id" --group g --json | field id)
        api modify "{\"queue\": \"returned\", \"kind\": \"take\", \"id\": \"$id\", \"lease\": \"12h\"}"
        # A dead letter that waits for its queue, and an expired message that has none.
        hf queue create missing
        hf queue create stranded dead_letter=missing on_expire=dead_letter retention=365d
        hf queue delete missing --force
        hf send stranded rejected
        settle stranded reject "$(receipt_of stranded)"
        hf send stranded expired --ttl 1ms
        parked() { hf stats "$1" --json | grep -q "\"parked\":$2,"; }
        await parked stranded 2
    fi
    if [ "$level" -ge 5 ]; then
        # shows COMMAND... PATTERN: a line of the command's JSON matches.
        shows() { hf "${@:1:$#-1}" --json | grep "${!#}"; }
        # A suspect that waits for its turn, and one that runs alone. The queue sqs has a listed retry.
        hf queue ensure crashes
        hf queue ensure crashes
        for group in g h; do hf send crashes suspect --group $group; done
        receipt_of crashes '"lease": 1, "max": 2'
        await shows stats crashes '"ready":2,'
        for _ in g h; do
            receipt=$(receipt_of crashes '"isolate": true, "max_run": 2, "lease": "12h"')
            echo "crashes $receipt" >>receipts
        done
        api settle "{\"queue\": \"crashes\", \"kind\": \"extend\", \"isolation\": \"begin\",
            \"entries\": [{\"receipt\": \"$receipt\", \"delay\": \"11h\"}]}"
        shows stats sqs '"retrying":1'
        hf user grant shop 'timers/*' send schedule
        hf topic subscribe alerts crashes --where 'code IN (1, 2)'
        # Deliveries that are refunded to the queue and the group, and a release with a reason.
        hf queue create refunded lease=12h rate=1 group_rate=1 rate_period=1d
        hf send refunded twice --group g
        settle refunded release "$(receipt_of refunded)" '"untouched": true'
        api settle "{\"queue\": \"refunded\", \"kind\": \"release\",
            \"entries\": [{\"receipt\": \"$(receipt_of refunded)\", \"reason\": \"busy\"}]}"
        shows peek refunded '"last_error":"busy"'
        # A push target that has had a probe. The hold that its endpoint asked for has no review, so nothing is due.
        hf queue create probed lease=12h
        hf send probed probe
        version=$(hf push set probed http://app.test/jobs --wait 0 --json | sed -n '1s/.*"version":\([0-9]*\).*/\1/p')
        api push-control '{"queue": "probed", "kind": "hold"}'
        id=$(api receive "{\"queues\": [\"probed\"], \"push_version\": $version, \"wait\": \"20s\"}" |
            grep -o '"id":"[^"]*"' | field id)
        api push-control "{\"queue\": \"probed\", \"kind\": \"hold\", \"id\": \"$id\", \"retry_after\": \"1h\"}"
        shows push show probed '"holds":2'
        # Dead letters of a group that are retried in the opposite order.
        hf queue create ordered dead_letter=broken-dead
        for i in 1 2; do
            ids[i]=$(hf send ordered "a$i" --group a --json | field id)
            settle ordered reject "$(receipt_of ordered)"
        done
        for i in 2 1; do hf failed retry ordered "${ids[i]}"; done
        [ "$(hf peek ordered --json | field id)" = "${ids[1]}" ]
        # A rule that fires again although its last message is parked.
        hf queue create again
        hf recur set again twice tick --every 1s --overlap skip
        settle again park "$(receipt_of again '"wait": "60s"')"
        receipt=$(receipt_of again '"wait": "60s"')
        hf recur remove again twice # while the lease keeps it from firing a third time
        settle again park "$receipt"
        # A schedule that is large enough for runs. They begin after the checkpoint of the next restart.
        hf queue create scattered max_delay=3650d
        for batch in $(seq 0 16); do
            entries=$(seq $((batch * 256)) $((batch * 256 + 255)) |
                awk '{printf "%s{\"body\": \"x\", \"delay\": \"%dm\", \"keys\": [\"%04d\"]}", (NR > 1 ? "," : ""), 4320000 + $1, $1}')
            api send "{\"queue\": \"scattered\", \"entries\": [$entries]}" >/dev/null
        done
        # Messages that store their publisher, which needs nodes that ask for logins: a timer, a check that is due,
        # and one that a filter has chosen.
        hf topic set later --access publisher
        restart() { for i in 1 2 3; do end $i -TERM; start $i n$i "$@"; done; }
        as_shop() { hf --token-file token "$@"; }
        restart --auth
        await as_shop topic show later
        as_shop publish later "of shop" --delay 300d --route-when-due
        for tag in a b; do as_shop publish later "of shop" --prepare --tag $tag; done
        as_shop topic check later --filter b --wait 20s | grep "of shop"
        restart
        await well
        for i in 0001 2000 4000; do hf send scattered "in a run" --delay $((4320000 + 10#$i))m --key $i; done
    fi
    if [ "$level" -ge 6 ]; then
        # The results of cancels, in a queue and in a topic.
        hf send scattered cancelled --delay 300d --key cancelled
        hf schedule cancel scattered --key cancelled
        hf publish later cancelled --delay 300d --route-when-due --key cancelled
        hf schedule cancel later --topic --key cancelled
        # The progress of an undo that has finished, and of one that has not.
        hf queue create recovered retention=365d
        for total in 1 2; do
            api recover "{\"queue\": \"recovered\", \"hash\": \"$(printf %064d $total)\", \"epoch\": 1,
                \"total\": $total, \"entries\": [{\"body\": \"back\"}], \"done\": true}" | grep '"offset":1'
        done
        # A large message that displaces more than 1,024 small ones.
        hf queue create short max_messages=2000 max_bytes=2000 on_full=delete_oldest
        printf 'x\n%.0s' {1..2000} | hf send short --lines >/dev/null
        hf send short "$(printf %01999d 0)"
    fi
    if [ "$level" -ge 6 ] && [ -z "${WITHOUT_ROCKETMQ:-}" ]; then
        # Partitions, the first messages of a new topic, and checks for a producer group.
        "$here/partitions.py" "$(address 4 2)"
        hf topic set shop --check-interval 12h
        if [ "$level" -ge 8 ]; then
            hf topic keep-history shop --keep 300d
        else
            hf queue set shop:.new delete_unused_after=300d
        fi
    fi
    if [ "$level" -ge 7 ]; then
        # A frozen queue with a message, a frozen topic and a frozen feature.
        hf queue create iced
        hf send iced kept
        hf topic create iced
        hf queue freeze iced --reason "stays frozen"
        hf topic freeze iced
        hf cluster freeze USER_LIMIT
        # Waiting retries that are changed by a part of their error, and a rule that is run at once.
        hf queue create bounced retry=fixed retry_initial=1h retry_max=1h
        for i in 1 2 3; do hf send bounced "$i" --key bounced; done
        for i in 1 2 3; do hf fail bounced "$(take bounced)" --reason "no mailbox $i"; done
        hf failed park bounced --error 'mailbox 1'
        hf failed retry bounced --retrying --error 'mailbox 2'
        hf recur set bounced report body --every 1d
        hf recur run bounced report
        # An idle worker checks for work with a receive and a release. Its queue's counts thus vary, so the queue is deleted.
        hf queue create worked retry=fixed retry_initial=1h retry_max=1h
        hf send worked job
        hf worker worked --until-empty -- sh -c 'echo "no mailbox" >&2; exit 1'
        hf failed park worked --error mailbox
        hf stats worked --json | grep '"parked":1,' >/dev/null
        hf queue delete worked --force
        # A budget, a history with a result and progress, and bundles that are closed, cancelled and finished.
        hf policy set 'imports*' --max-total-bytes 1GiB
        hf queue create imports keep_finished=300d
        for bundle in waiting cancelled empty; do hf bundle open imports $bundle; done
        for i in 1 2 3; do hf send imports "$i" --key "row-$i" --bundle waiting; done
        hf ack imports "$(take imports)" --result 'one row'
        hf extend imports "$(take imports)" 12h --progress half
        hf bundle close imports waiting last
        hf bundle cancel imports cancelled
        hf bundle close imports empty last
        # A body in fragments, and a subscriber that its topic skips.
        hf send imports "$(printf %03000d 0)"
        hf topic skip alerts large-alerts
        # A displacement that exceeds the allowance of its entry, and that stays unfinished.
        hf cluster freeze deferred-work
        hf queue create deferring max_messages=2000 max_bytes=2000 on_full=delete_oldest
        printf 'x\n%.0s' {1..2000} | hf send deferring --lines >/dev/null
        hf send deferring "$(printf %01999d 0)"
    fi
    if [ "$level" -ge 10 ]; then
        # A job that has crashed its worker: parked, and then with the history of a dead letter.
        hf queue create fatal-dead
        for target in '' fatal-dead; do
            hf queue ensure fatal max_crashes=1
            hf queue set fatal dead_letter=$target
            hf send fatal crash
            receipt_of fatal '"lease": 1'
            await shows stats fatal '"ready":1,'
            api settle "{\"queue\": \"fatal\", \"kind\": \"extend\", \"isolation\": \"begin\",
                \"entries\": [{\"receipt\": \"$(receipt_of fatal '"isolate": true')\", \"delay\": 1}]}"
            await shows stats fatal '"leased":0,'
        done
        # A queue without an order, and a group that was purged there.
        hf queue create unordered group_order=none
        for group in kept purged; do hf send unordered job --group $group; done
        hf queue purge unordered --group purged
        # A message with a ttl that is delivered again from its topic's history.
        hf topic create resent
        hf topic keep-history resent --keep 300d
        hf group create resent mail
        hf publish resent "once more" --key k --ttl 1h
        hf receive resent:mail --ack
        hf group resend resent mail --key k
    fi
    if [ "$level" -ge 11 ]; then
        # An ensure that has changed an attribute.
        for limit in 3 5; do hf queue ensure ensured max_failures=$limit; done
        # The times of two failures, and the index of the one whose retry is due.
        hf queue create recent
        for i in 1 2; do hf send recent "$i" --tag "t$i"; done
        for _ in 1 2; do hf fail recent "$(take recent)" --delay 300d; done
        hf failed retry recent --retrying --since 1h --tag t1
        # A paused group, whose job has a checkpoint.
        hf queue create resumed
        hf send resumed import --group customer
        receipt=$(take resumed)
        HOLDFAST_QUEUE=resumed HOLDFAST_RECEIPT=$receipt HOLDFAST_LEASE_MS=60000 hf job checkpoint 'row 7'
        hf release resumed "$receipt" --delay 300d --pause-group
    fi
    if [ "$level" -ge 9 ]; then
        # A topic that remembers the dedup id of a publish.
        hf topic set later --dedup-window 30d
        for _ in 1 2; do hf publish later once --dedup-id once; done
        hf user grant shop 'viewed/*' view
    fi
    if [ "$level" -ge 8 ]; then
        # Bundles that require success, with a repeated part whose ack is none. One is stuck, and one is released.
        hf queue create strict keep_finished=300d dedup_window=30d
        for bundle in stuck released; do
            hf bundle open strict $bundle --require-success
            for _ in 1 2; do hf send strict part --bundle $bundle --dedup-id $bundle; done
            api settle "{\"queue\": \"strict\", \"kind\": \"ack\", \"entries\": [{\"receipt\": \"$(receipt_of strict)\",
                \"means\": \"failed\", \"last_error\": \"no such row\"}]}"
            hf bundle close strict $bundle last
        done
        hf bundle release strict released
        # A bundle that is cancelled by its name.
        hf bundle open strict unwanted
        hf job cancel strict --key unwanted
        # Runs of dedup ids with their filters, and the tombstone of a key. Each restart files the new records.
        hf queue create ids dedup_window=30d
        for round in 1 2; do
            for batch in $(seq 0 $((round == 1 ? 16 : 1))); do
                entries=$(seq -s, -f "{\"body\": \"x\", \"dedup_id\": \"$round-$batch-%g\"}" 256)
                api send "{\"queue\": \"ids\", \"entries\": [$entries]}" >/dev/null
            done
            for i in $(seq -w $round 200 4000); do hf send scattered "in a run" --delay 300d --key "$i"; done
            restart
            await well
        done
        hf queue purge ids
        hf schedule cancel scattered --key 3000
    fi
    end 4 -TERM
fi

# ---- taken home ----

equal()
{
    [ "$(hf cluster status --json | sed -n 's/.*"applied":\([0-9]*\),.*/\1/p' | sort -u | wc -l)" = 1 ]
}
await equal
hf cluster backup backup | sed -n 's/.*digest \([0-9a-f]*\)$/\1/p' >digest
date +%s >"time"
# If node 3 leads, the others must not elect a successor, whose entries would change the state.
kill -STOP "${node[1]}"
end 3 -KILL
end 1 -KILL
cp -r n3 killed
rm -r killed/CURRENT killed/state-*
cp -r young/* killed/
end 2 -TERM
cp -r n2 ended

# What a node shows that stands alone: nobody leads, so nothing changes.
HOLDFAST_CLUSTER=$(address 2 0)
cp -r ended shown-by
start 2 shown-by
answers() { hf queue list --stale >/dev/null 2>&1; }
await answers
show() { echo "\$ $*"; hf "$@" --json --stale 2>/dev/null; }
{
    show queue list
    show stats
    for queue in $(hf queue list --stale 2>/dev/null); do
        show queue show "$queue"
        [ "$queue" != iced ] || continue # The messages of a frozen queue cannot be read.
        [ "$queue" != resent:mail ] || continue # Release 0.9.0 stops when it reads that message.
        for state in ready scheduled leased parked acked; do
            show peek "$queue" --state $state --limit 100
        done
        show schedule list "$queue"
        show recur list "$queue"
    done
    for key in order-7 order-8 order-10 k1; do show schedule get work --key $key; done
    show schedule count work
    show topic list
    show topic show news
    [ "$level" = 1 ] || show topic show alerts
    if [ "$level" -ge 4 ]; then
        show topic show later
        show schedule list later --topic
        show topic undecided later
    fi
    if [ "$level" -ge 7 ]; then
        show job list imports
        show job status imports --key row-2
        show bundle list imports
    fi
    if [ "$level" -ge 8 ]; then
        show job list strict
        show bundle list strict
    fi
    show redrive list
    show user list
    for user in ann bob shop; do show user show $user; done
} >shown
end 2 -TERM
