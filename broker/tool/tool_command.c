/* tool_command.c: the command table. Help, man page, completion and docs/cli.md come
 * from it. */
#include "broker/tool/tool_command.h"

#include "broker/tool/tool_commands.h"
#include "broker/tool/tool_operations.gen.h"

const struct tool_flag tool_global_flags[] = {
    {"cluster", "HOST:PORT,...", false,
     "one or more nodes of the cluster (default: $HOLDFAST_CLUSTER, or " TOOL_DEFAULT_CLUSTER ")"},
    {"timeout", "DURATION", false, "how long to keep trying (default: 10s)"},
    {"user", "USER", false, "log in as this user (default: $HOLDFAST_USER)"},
    {"password-file", "FILE", false,
     "read the password from the first line of FILE (default: $HOLDFAST_PASSWORD, or "
     "a prompt)"},
    {"token-file", "FILE", false,
     "log in with the token in the first line of FILE, which is read at each login "
     "(default: $HOLDFAST_TOKEN)"},
    {"json", NULL, false, "print one JSON object per line"},
    {"tls", NULL, false, "connect with TLS; implied by the --tls-* flags and by "
                         "HOLDFAST_TLS=1 (0, no, false and off mean off)"},
    {"tls-ca", "FILE", false,
     "CA certificates in PEM format (default: $HOLDFAST_TLS_CA, or the system's CAs)"},
    {"tls-cert", "FILE", false, "client certificate in PEM format (default: "
                                "$HOLDFAST_TLS_CERT)"},
    {"tls-key", "FILE", false, "private key of the client certificate (default: "
                               "$HOLDFAST_TLS_KEY)"},
    {"tls-server-name", "NAME", false,
     "name to expect in the nodes' certificates (default: $HOLDFAST_TLS_SERVER_NAME, "
     "or the host of each address)"},
    {"tls-insecure", NULL, false,
     "skip certificate verification; an attacker on the network can then read and "
     "change all traffic"},
    {"help", NULL, false, "show help for the command"},
    {"version", NULL, false, "print the version"},
    {NULL, NULL, false, NULL},
};

/* Of commands that only look. */
#define STALE_FLAG                                                                     \
    {"stale", NULL, false,                                                             \
     "read from any node, even without a leader; the result may be out of date, " \
     "and its log index goes to stderr"}

static const struct tool_flag look_flags[] = {
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

#define FORCE_FLAG {"force", NULL, false, "make the change even if it deletes stored data"}

static const struct tool_flag queue_set_flags[] = {
    {"set", "NAME=VALUE", true, "set an attribute, like a NAME=VALUE argument"},
    FORCE_FLAG,
    {"dry-run", NULL, false, "only check the change, and do not make it"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag queue_ensure_flags[] = {
    {"set", "NAME=VALUE", true, "set an attribute, like a NAME=VALUE argument"},
    FORCE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag queue_create_flags[] = {
    {"set", "NAME=VALUE", true,
     "set an attribute, like a NAME=VALUE argument"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag queue_delete_flags[] = {
    {"force", NULL, false, "delete the queue even if it has messages, retained "
                           "acked ones or recurring rules"},
    {NULL, NULL, false, NULL},
};

#define MESSAGE_FLAGS \
    {"key", "KEY", true, "a key for looking up or cancelling the message; at most 8"}, \
    {"tag", "TAG", false, "a tag that consumers can filter by"}, \
    {"group", "GROUP", false, "message group; the messages of a group are delivered in " \
                          "order, unless the queue has group_order=none"}, \
    {"priority", "N", false, "priority, from 1 (highest) to 16 (lowest)"}, \
    {"ttl", "DURATION", false, "expire the message this long after it becomes ready"}

#define ATTR_FLAG \
    {"attr", "NAME=VALUE", true, \
     "a message attribute: a number, true, false or a string; a value in \"double " \
     "quotes\" is always a string"}

#define SEND_FLAGS \
    {"file", "FILE", false, "read the body from FILE (- for stdin)"}, \
    {"lines", NULL, false, "send each line of stdin as a message"}, \
    {"raw", NULL, false, \
     "with --lines, keep carriage returns and a byte order mark in the messages"}, \
    {"delay", "DURATION", false, "deliver after this delay; overrides the queue's delay, " \
                          "even if 0"}, \
    {"at", "TIME", false, "deliver at this time"}, \
    MESSAGE_FLAGS, \
    {"dedup-id", "ID", false, \
     "deduplication ID; a queue's dedup_* attributes, or a topic's dedup window, decide how " \
     "a duplicate is handled. With --lines, each line's number and checksum are appended to ID"}, \
    ATTR_FLAG

static const struct tool_flag send_flags[] = {
    SEND_FLAGS,
    {"bundle", "NAME", false, "make the message a part of this bundle; see 'bundle open'"},
    {"bundle-queue", "QUEUE", false, "the queue of that bundle (default: the message's own queue)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag publish_flags[] = {
    SEND_FLAGS,
    {"route-when-due", NULL, false,
     "hold the message in the topic until --delay or --at, and deliver it to the queues "
     "that are subscribed then"},
    {"prepare", NULL, false, "hold the message until 'topic commit' or 'topic rollback'"},
    {"check-after", "DURATION", false, "with --prepare, the time until the first check"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag topic_check_flags[] = {
    {"max", "N", false, "return up to N messages, 1 to 256 (default: 1)"},
    {"wait", "DURATION", false, "how long to wait for the first message (default: 0)"},
    {"filter", "EXPR", false, "only messages with a matching tag, such as 'a' or 'a || b'"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag topic_search_flags[] = {
    {"key", "KEY", false, "only messages that have this key"},
    {"from", "TIME", false, "only messages that the topic routed at or after this time"},
    {"to", "TIME", false, "only messages that it routed before this time"},
    {"group", "GROUP", false, "use your permission to view this consumer group"},
    {"limit", "N", false, "show up to N messages (default: 10)"},
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag topic_undecided_flags[] = {
    {"key", "KEY", false, "only messages that have this key"},
    {"limit", "N", false, "show up to N messages (default: 100)"},
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag receive_flags[] = {
    {"max", "N", false, "receive up to N messages, 1 to 256 (default: 1)"},
    {"wait", "DURATION", false, "how long to wait for the first message (default: 0)"},
    {"lease", "DURATION", false, "lease duration, 0 to 12h (default: the queue's lease)"},
    {"tag", "EXPR", false, "receive only messages with a matching tag, such as 'a' "
                           "or 'a || b'"},
    {"ack", NULL, false, "ack the messages after printing them"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag cluster_status_flags[] = {
    {"check", NULL, false,
     "exit with 1 if there is a problem: a node is down, stuck, catching up or no voter yet, one more "
     "failure would stop the service, a disk is nearly full, the nodes' states differ, a node has "
     "a damaged message or a quarantine, or a second cluster responds"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag cluster_recover_flags[] = {
    {"all-queues", NULL, false, "turn the failing operation or timer off for all queues, instead of "
                                "freezing one queue"},
    {"accept-loss", NULL, false, "skip the command although a node applied it earlier, which can "
                                 "undo confirmed requests"},
    {"force", NULL, false, "do not wait for nodes that are down or have not reached the failure"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag backup_flags[] = {
    {"node", "ID", false, "the node to back up (default: a follower)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag restore_flags[] = {
    {"data", "DIR", false, "the data directory to create; it must be empty if it "
                           "exists"},
    {"until", "TIME", false, "restore an archive as it was at this time (default: its end)"},
    {"entry", "N", false, "restore an archive up to and including this entry"},
    {"paused", NULL, false, "pause deliveries and pushes in every queue"},
    {"force", NULL, false, "restore although the old cluster still has a leader"},
    {NULL, NULL, false, NULL},
};

#define WORK_FLAG {"work", "DIR", false, "where to put temporary files, which include a whole state (default: in the archive)"}

static const struct tool_flag archive_run_flags[] = {
    {"keep", "DURATION", false, "how far back it must be possible to restore (default: 3d)"},
    {"on-close", "COMMAND", false, "a shell command to run for each finished file, to copy it elsewhere"},
    {"close-after", "DURATION", false, "finish a log file this long after its first entry (default: 1m)"},
    {"base-every", "DURATION", false, "the longest time between two bases (default: 1d)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag archive_status_flags[] = {
    {"check", NULL, false, "exit with 1 if there is a problem"},
    {"max-lag", "DURATION", false, "how far the archive may be behind (default: 1m)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag archive_verify_flags[] = {
    {"all", NULL, false, "replay from the oldest base"},
    WORK_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag archive_events_flags[] = {
    {"since", "DURATION", false, "how far to look back (default: 1d)"},
    {"queue", "QUEUE", false, "only the events of this queue or topic"},
    {"all", NULL, false, "also list cancels by key"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag archive_recover_flags[] = {
    {"entry", "N", false, "the delete or purge to undo, as 'archive events' lists it"},
    {"until", "TIME", false, "instead of --entry: recover all that a queue held at this time"},
    {"queue", "QUEUE", false, "which queue, with --until or if the entry affects several"},
    {"into", "QUEUE", false, "send the messages to this queue instead"},
    {"dry-run", NULL, false, "only count what is left to recover; without a cluster, count everything"},
    {"again", NULL, false, "send everything once more if an earlier run has finished"},
    {"force", NULL, false, "send the messages although the cluster is not the archive's, as after a restore"},
    WORK_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag ack_flags[] = {
    {"result", "TEXT", false, "the job's result, up to 64KiB, which 'job status' shows; for one receipt"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag extend_flags[] = {
    {"progress", "TEXT", false, "the job's progress, up to 256 bytes, which 'job status' shows"},
    {NULL, NULL, false, NULL},
};

#define JOB_FLAGS                                                                      \
    {"key", "KEY", false, "select the job that was sent with this key"},               \
    {"result-only", NULL, false, "print only the job's result, as it is"}

static const struct tool_flag job_status_flags[] = {
    JOB_FLAGS,
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag job_wait_flags[] = {
    JOB_FLAGS,
    {"wait", "DURATION", false, "wait at most this long (default: no limit)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag job_list_flags[] = {
    {"key", "KEY", false, "only jobs that were sent with this key"},
    {"state", "STATE", false, "only jobs that ended in this state: dead, done, cancelled, expired or removed"},
    {"before", "TIME", false, "only jobs that ended before this time"},
    {"limit", "N", false, "show up to N jobs (default: 20)"},
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag job_change_flags[] = {
    {"key", "KEY", false, "select by a key that the job was sent with, or by a bundle's name"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag bundle_list_flags[] = {
    {"stuck", NULL, false,
     "only those that are abandoned, or held up by parts that did not succeed"},
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag bundle_open_flags[] = {
    {"require-success", NULL, false,
     "send the final job only if every part has succeeded, or after 'bundle release'"},
    {"on-dead", "WHAT", false,
     "wait: a dead part holds the final job back until it is retried or deleted; continue: it "
     "does not (default: wait)"},
    {"close-within", "DURATION", false,
     "abandon the bundle unless it is closed within this time (default: 1d)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag bundle_close_flags[] = {
    {"file", "FILE", false, "read the body of the final job from FILE (- for stdin)"},
    MESSAGE_FLAGS,
    ATTR_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag bundle_show_flags[] = {
    {"limit", "N", false, "show up to N parts, 1 to 1000 (default: 10)"},
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag release_flags[] = {
    {"delay", "DURATION", false, "deliver the message again after this delay (default: 0)"},
    {"pause-group", NULL, false, "let the message's whole group wait for --delay"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag fail_flags[] = {
    {"delay", "DURATION", false, "retry after this delay (default: the queue's retry policy)"},
    {"reason", "TEXT", false, "an error text to store with the message, up to 256 bytes"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag reason_flags[] = {
    {"reason", "TEXT", false, "an error text to store with the message, up to 256 bytes"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag kick_flags[] = {
    {"count", "N", false, "kick the N messages that were parked first, 1 to 1024"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag reclaim_flags[] = {
    {"consumer", "NAME", false, "reclaim all messages that this consumer holds"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag explain_flags[] = {
    {"key", "KEY", false, "explain the message that was sent with this key"},
    {NULL, NULL, false, NULL},
};

#define ERROR_FLAG                                                                     \
    {"error", "ERROR", false, "the messages with this error: its ID as listed, or any " \
                              "part of its text outside the stack trace"}

#define RETRYING_FLAG                                                                  \
    {"retrying", NULL, false, "the messages that wait for a retry, instead of the dead letters"}

#define TASK_FLAG                                                                      \
    {"task", "NAME", false, "only the Celery or Django tasks with this name; the "     \
                            "module can be left out, and * matches any text"}

#define NARROWING_FLAGS                                                                \
    {"tag", "TAG", false, "only the messages with this tag"},                          \
    {"key", "KEY", false, "only the messages that have this key"},                     \
    {"group", "GROUP", false, "only the messages of this group"},                      \
    {"since", "TIME", false, "only the messages whose last failure was at or after this time, " \
                             "or within this duration, such as 2h"}

#define FAILED_DRY_RUN_FLAG {"dry-run", NULL, false, "only count the messages, and change nothing"}

static const struct tool_flag failed_list_flags[] = {
    RETRYING_FLAG,
    ERROR_FLAG,
    TASK_FLAG,
    NARROWING_FLAGS,
    {"by-error", NULL, false, "count the selected messages by error, instead of listing them"},
    {"all", NULL, false, "list the messages, whatever their error"},
    {"limit", "N", false, "show up to N errors or messages (default: 20; with --json, all)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag failed_retry_flags[] = {
    RETRYING_FLAG,
    ERROR_FLAG,
    TASK_FLAG,
    NARROWING_FLAGS,
    {"all", NULL, false, "all of them, whatever their error"},
    {"rate", "N", false, "retry N messages per second (default: all at once)"},
    FAILED_DRY_RUN_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag failed_park_flags[] = {
    RETRYING_FLAG,
    ERROR_FLAG,
    TASK_FLAG,
    NARROWING_FLAGS,
    {"all", NULL, false, "all of them, whatever their error"},
    FAILED_DRY_RUN_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag failed_delete_flags[] = {
    RETRYING_FLAG,
    {"error", "ERROR", false, "the messages with this error: its ID, its line as listed, or its "
                              "whole text"},
    {"partial", NULL, false, "let --error match any part of the text, as in 'failed list'"},
    TASK_FLAG,
    NARROWING_FLAGS,
    {"all", NULL, false, "all of them, whatever their error"},
    FAILED_DRY_RUN_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag peek_flags[] = {
    {"state", "STATE", false,
     "ready, scheduled, leased, parked or acked; or retrying, the scheduled messages that "
     "wait for a retry (default: ready)"},
    {"group", "GROUP", false, "show only the messages of this group"},
    {"tag", "TAG", false, "show only the messages with this tag"},
    TASK_FLAG,
    {"limit", "N", false, "show up to N messages (default: 10)"},
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

#define KEY_FLAG                                                                       \
    {                                                                                  \
        "key", "KEY", false, "select the messages that have this key"                \
    }
#define VERSION_FLAG                                                                   \
    {                                                                                  \
        "if-version", "N", false, "act only if the message has version N, as shown " \
                                  "by 'schedule list' and 'schedule get'"   \
    }

#define TOPIC_FLAG {"topic", NULL, false, "QUEUE is a topic; select messages published with --route-when-due"}

static const struct tool_flag schedule_list_flags[] = {
    KEY_FLAG,
    TOPIC_FLAG,
    {"from", "TIME", false, "only messages due at or after this time"},
    {"to", "TIME", false, "only messages due before this time"},
    {"limit", "N", false, "show up to N messages (default: 100)"},
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag schedule_count_flags[] = {
    KEY_FLAG,
    {"from", "TIME", false, "only messages due at or after this time"},
    {"to", "TIME", false, "only messages due before this time"},
    {"bucket", "DURATION", false, "also show a count for each interval of this length"},
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag schedule_get_flags[] = {
    KEY_FLAG,
    TOPIC_FLAG,
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag schedule_cancel_flags[] = {
    KEY_FLAG,
    TOPIC_FLAG,
    {"include-ready", NULL, false,
     "also cancel parked and ready messages"},
    {"revoke", NULL, false,
     "also cancel leased messages, whose receipts become invalid, and those that are ready "
     "again after a delivery"},
    VERSION_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag schedule_reschedule_flags[] = {
    KEY_FLAG,
    TOPIC_FLAG,
    {"at", "TIME", false, "the new delivery time; a time in the past means now"},
    {"delay", "DURATION", false, "the new delay, counted from now"},
    VERSION_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag schedule_fire_flags[] = {
    KEY_FLAG,
    TOPIC_FLAG,
    VERSION_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag schedule_priority_flags[] = {
    KEY_FLAG,
    {"priority", "N", false, "the new priority, from 1 (highest) to 16 (lowest)"},
    VERSION_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag recur_set_flags[] = {
    {"every", "DURATION", false, "send at this interval (at least 1s), counted from now or "
                          "from --at"},
    {"at", "TIME", false, "do not start before this time"},
    {"cron", "EXPR", false,
     "send on a cron schedule: '[second] minute hour day month weekday', or a "
     "shortcut such as @daily. Each field is *, a number, a-b, */n or a "
     "comma-separated list. L means the last day of the month"},
    {"zone", "ZONE", false, "time zone for --cron, such as Europe/Berlin (default: that of the "
                            "rule which it replaces, or UTC)"},
    {"catch-up", "MODE", false,
     "how many of the runs that were missed during an outage to send: skip (none), "
     "one or all (default: one)"},
    {"overlap", "MODE", false,
     "whether to send while the previous message is still in the queue: allow or "
     "skip (default: allow)"},
    {"until", "TIME", false, "stop after this time"},
    {"count", "N", false, "stop after N runs"},
    {"file", "FILE", false, "read the body from FILE (- for stdin)"},
    {"key", "KEY", true, "an additional key for each message"},
    {"tag", "TAG", false, "a tag that consumers can filter by"},
    {"group", "GROUP", false, "message group; the messages of a group are delivered in "
                          "order"},
    {"priority", "N", false, "priority, from 1 (highest) to 16 (lowest)"},
    {"ttl", "DURATION", false, "expire each message this long after it becomes ready"},
    {"attr", "NAME=VALUE", true, "a message attribute, as for 'send'"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag worker_flags[] = {
    {"also", "QUEUE", true, "also process this queue; at most 8 queues in total"},
    {"until-empty", NULL, false,
     "exit when no message is ready and no command is running"},
    {"check", NULL, false, "exit with 1 if any command failed or rejected its message"},
    {"concurrency", "N", false,
     "how many commands run in parallel for each queue, 1 to 256 (default: 1)"},
    {"lease", "DURATION", false, "duration of each lease renewal (default: the queue's "
                          "lease)"},
    {"give-up", "DURATION", false,
     "time limit of a command: its message fails, and the command gets SIGTERM, then "
     "SIGKILL after 3s (default: 12h)"},
    {"no-isolate-suspects", NULL, false,
     "do not run a message alone after its last lease has expired"},
    {"grace", "DURATION", false,
     "on shutdown, wait this long for running commands, then stop them and release "
     "their messages (default: no limit)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag drill_flags[] = {
    {"watch", NULL, false, "inject nothing, and check the guarantees while you cause the faults"},
    {"local", NULL, false, "start three temporary nodes, and inject the faults there"},
    {"break", "COMMAND", false,
     "a shell command that breaks the leader; it gets DRILL_NODE, DRILL_HOST and DRILL_PORT"},
    {"repair", "COMMAND", false,
     "a shell command that undoes --break; it also runs if the drill is interrupted"},
    {"hold", "DURATION", false, "how long a fault lasts (default: 10s with --break, otherwise 1s)"},
    {"yes", NULL, false, "do not ask for confirmation"},
    {"duration", "DURATION", false, "keep sending for at least this long (default with --watch: 1m)"},
    {"max-pause", "DURATION", false, "fail if a send waits longer than this"},
    {"recover-within", "DURATION", false,
     "fail if a node takes longer to return, or a worker to ack a job (default: 2m)"},
    {"digest", NULL, false,
     "compare the nodes' states at the end, which reads each whole store; --local always does"},
    {"report", "FILE", false, "write the result as one HTML page"},
    {"history", "FILE", false, "write every event, as one JSON object per line"},
    {"fault", "NAME", true, "with --local, inject only this fault: crash, freeze, isolate, wipe, crash-all or slow"},
    {"seed", "N", false, "decides the messages and the order of the faults (default: random)"},
    {"queue", "QUEUE", false, "the queue that the worker receives from"},
    {"lines", "FILE", false, "the worker's jobs, one per line (- for stdin)"},
    {"set", "NAME=VALUE", true, "an attribute of the worker's queue (default: lease=10s)"},
    {"grace", "DURATION", false, "how long the worker may take to exit after SIGTERM (default: 30s)"},
    {"check", "COMMAND", false,
     "a shell command that checks side effects and must succeed; it runs at the end, "
     "and for a worker also before the jobs are replayed"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag bench_flags[] = {
    {"scenario", "NAME", false,
     "latency, send, lifecycle, delayed, ceiling, backlog, samedue, timers, schedule "
     "or roundtrip (default: lifecycle, or roundtrip with --queues or --connections)"},
    {"producers", "N", false, "number of producer connections (default: 2)"},
    {"consumers", "N", false, "number of consumer connections (default: 2)"},
    {"connections", "N", false,
     "number of connections for roundtrip, 1 to 1024 (default: 4)"},
    {"queues", "N", false,
     "number of queues for roundtrip, schedule or --drain; each send picks one at random "
     "(default: 1)"},
    {"drain", NULL, false,
     "for backlog: send --count messages, then measure how fast consumers empty the "
     "queues, and the latency of sends to another queue meanwhile"},
    {"pause", NULL, false,
     "with --drain: wait for Enter between the two, so that you can empty the nodes' "
     "page cache"},
    {"spread", "DURATION", false,
     "for schedule: each delay is one day plus a random part of this (default: 29d)"},
    {"keys", NULL, false, "for schedule: give each message a random key"},
    {"topic", NULL, false, "for schedule: let a topic hold the messages"},
    {"groups", "N", false,
     "put each message in one of N message groups, chosen at random, for "
     "lifecycle, roundtrip and --drain"},
    {"window", "N", false,
     "maximum number of messages in flight, from the send to the ack, for "
     "lifecycle and roundtrip"},
    {"receive", "N", false,
     "messages per receive request, for lifecycle; a consumer still holds at most "
     "--batch times --inflight (default: --batch)"},
    {"slots", "N", false,
     "for lifecycle, make each consumer a worker of the client library with this "
     "concurrency, 1 to 256, instead of sending receive requests"},
    {"size", "BYTES", false,
     "body size, such as 64KiB; bodies are random (default: 100)"},
    {"batch", "N", false,
     "messages per request, 1 to 256, with at most 1 MiB of bodies (default: 32 for "
     "lifecycle, 1 for roundtrip)"},
    {"inflight", "N", false,
     "pipelined requests per connection, 1 to 512 (default: 16 for lifecycle, 64 for "
     "roundtrip)"},
    {"gather", NULL, false, "with --batch 1, let the client library combine sends "
                            "into batches"},
    {"duration", "DURATION", false, "how long to measure (default: 10s)"},
    {"count", "N", false, "number of messages for the scenarios delayed (default: "
                          "10000), samedue and timers (default: 100000), schedule "
                          "(default: 1000000) and backlog"},
    {"rate", "N", false,
     "messages per second; latency is measured from each message's planned send time "
     "(default: no limit)"},
    {"http", "ADDR", true,
     "a node's http-listen address, to report its CPU time and bytes per message"},
    {NULL, NULL, false, NULL},
};

#define REDRIVE_FLAGS                                                                  \
    {"filter", "EXPR", false, "only messages with a matching tag, such as 'a' or " \
                              "'a || b' (default: all messages)"},    \
        {"rate", "N", false, "move at most N messages per second (default: no " \
                             "limit)"},      \
        {"limit", "N", false, "stop after N messages"},                            \
        {"wait", "DURATION", false,                                                           \
         "wait up to this long for the move to finish, then print its status " \
         "(default: 0; on a terminal without --json or --rate, the value of " \
         "--timeout)"},                                  \
        {"dry-run", NULL, false,                                                       \
         "only count the messages that would be moved"},           \
    {                                                                                  \
        NULL, NULL, false, NULL                                                        \
    }

static const struct tool_flag redrive_flags[] = {
    {"to", "QUEUE", false, "move all messages to this queue (default: the queue that "
                       "each came from)"},
    REDRIVE_FLAGS,
};

static const struct tool_flag queue_move_flags[] = {REDRIVE_FLAGS};

static const struct tool_flag queue_resume_flags[] = {
    {"group", "GROUP", false, "end only the pause of this group, which one of its jobs has asked for"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag queue_groups_flags[] = {
    {"limit", "N", false, "show up to N groups (default: 20, at most 1000)"},
    STALE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag queue_purge_flags[] = {
    {"group", "GROUP", false, "delete only the messages of this group, including leased ones"},
    {"tag", "TAG", false, "only ready, scheduled and parked messages with this tag"},
    {"state", "STATE", true, "only messages in this state: ready, scheduled, parked or "
                         "acked"},
    {"before", "TIME", false, "only messages that last became ready, are due, or were "
                           "acked before this time"},
    {"history", NULL, false, "delete no messages, but the history of finished jobs; with --before, "
                             "of those that ended before that time"},
    {"dry-run", NULL, false, "only count the messages that would be deleted"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag freeze_flags[] = {
    {"reason", "TEXT", false, "a note that callers get in their errors"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag queue_pause_flags[] = {
    {"mode", "MODE", false, "what to pause: receive, send or both (default: receive)"},
    {"until", "TIME", false, "resume automatically at this time"},
    {"reason", "TEXT", false, "a note that is shown with the queue"},
    {NULL, NULL, false, NULL},
};

#define KEY_SECRET_FLAG                                                                \
    {                                                                                  \
        "key-secret-file", "FILE", false,                                              \
            "the gateways' key secret, from which the signing secret is derived; not " \
            "needed with 'holdfastd --dev'"                                            \
    }

static const struct tool_flag push_change_flags[] = {
    KEY_SECRET_FLAG,
    {"wait", "DURATION", false, "wait at most this long for the gateways (default: 3s)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag push_secret_flags[] = {
    KEY_SECRET_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag replay_flags[] = {
    {"from", "TIME", false, "replay all messages acked at or after this time"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag user_create_flags[] = {
    {"new-password-file", "FILE", false,
     "read the new password from the first line of FILE, or from stdin if FILE is - "
     "(default: a prompt)"},
    {"no-password", NULL, false, "create a user who can log in only with tokens"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag user_password_flags[] = {
    {"new-password-file", "FILE", false,
     "read the new password from the first line of FILE, or from stdin if FILE is - "
     "(default: a prompt)"},
    {NULL, NULL, false, NULL},
};

#define DEPENDENTS_FLAGS                                                               \
    {"remove-dependents", NULL, false,                                                 \
     "remove the subscriptions, dead-letter targets, redrives and push targets "       \
     "through which the user would keep access"},                                      \
    {"keep-dependents", NULL, false,                                                   \
     "leave them active. Without either flag, the command lists them and fails"}

static const struct tool_flag grant_flags[] = {
    DEPENDENTS_FLAGS,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag token_create_flags[] = {
    {"new-token-file", "FILE", false,
     "register the random token in the first line of FILE, of 32 to 128 characters, and do not print it"},
    {"expires", "TIME", false, "expire at this time (default: never)"},
    {"expires-in", "DURATION", false, "expire after this long"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag key_create_flags[] = {
    {"key-secret-file", "FILE", false, "the file with the key secret that the "
                                       "gateways use"},
    {"expires", "TIME", false, "expire at this time (default: never)"},
    {"expires-in", "DURATION", false, "expire after this long"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag topic_delete_flags[] = {
    {"force", NULL, false, "delete the topic even if it has subscriptions or holds messages"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag group_create_flags[] = {
    {"fifo", NULL, false, "push consumers process each message group in order"},
    FORCE_FLAG,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag group_reset_flags[] = {
    {"to", "TIME", false, "the point in time, or 'now' (required)"},
    {"skip-older", NULL, false,
     "also delete the earlier messages that are ready or wait for their next attempt"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag group_resend_flags[] = {
    {"key", "KEY", false, "the message that has this key"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag group_absent_flags[] = {
    {"for", "DURATION", false, "how long a message must have waited (default 1d)"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag topic_subscribe_flags[] = {
    {"fallback", NULL, false, "receive only the messages that match no regular "
                              "subscription"},
    {"filter", "EXPR", false, "only messages with a matching tag, such as 'a' or 'a "
                              "|| b' (all messages at first)"},
    {"where", "EXPR", false,
     "only messages whose attributes match, such as \"region = 'eu' AND amount > 100\""},
    {"force", NULL, false, "accept a filter such as 'order.*', and read it as one tag"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag apply_flags[] = {
    {"dry-run", NULL, false, "show the difference and change nothing"},
    {"check", NULL, false, "like --dry-run, but exit with 1 if there is a difference"},
    {"prune", NULL, false, "delete objects that are missing from the sections in the "
                           "file"},
    {"force", NULL, false, "allow changes that delete stored data"},
    DEPENDENTS_FLAGS,
    {NULL, NULL, false, NULL},
};

static const struct tool_flag policy_flags[] = {
    {"max-queues", "N", false, "allow at most N queues that match the pattern; with "
                               "--max-total-bytes, topics count too; 0 = no limit"},
    {"max-total-bytes", "SIZE", false, "the budget for all that matching queues and "
                                       "topics store, such as 10GiB; 0 = none"},
    {"priority", "N", false, "0 to 255; the policy with the higher priority wins, "
                             "then the one with the longer pattern (0 at first)"},
    {"existing", NULL, false, "also apply the policy to existing queues"},
    FORCE_FLAG,
    {"override", NULL, false, "take precedence over 'queue create' and 'queue set'; "
                              "implies --existing"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag policy_remove_flags[] = {
    {"override", NULL, false, "remove the policy that was set with --override"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag user_limit_flags[] = {
    {"connections", "N", false, "maximum connections to each node; 0 uses the node's "
                                "max-connections-per-user"},
    {NULL, NULL, false, NULL},
};

static const struct tool_flag topic_label_flags[] = {
    {"queue", "QUEUE", false, "label this queue's subscription instead of the topic"},
    {NULL, NULL, false, NULL},
};

const struct tool_command tool_commands[] = {
    {"queue create", "QUEUE [NAME=VALUE...]", 1, 65, "create a queue",
     "Give attributes as NAME=VALUE. A value is a number, a duration (30s, 4d), a "
     "size (64KiB), true, false or a string. The command also succeeds if the queue "
     "already exists with the same attributes. A dead-letter queue must exist before "
     "you name it in dead_letter.",
     queue_create_flags, tool_queue_create},
    {"queue ensure", "QUEUE [NAME=VALUE...]", 1, 65, "create a queue, or set its attributes",
     "The attributes are the same as for 'queue create'. If the queue exists, those that you "
     "name are set, unless that would delete stored data. While nothing differs, the permission "
     "to send or receive is enough. Use this command in start-up scripts.",
     queue_ensure_flags, tool_queue_ensure},
    {"queue set", "QUEUE NAME=VALUE...", 1, 65, "change a queue's attributes",
     "The attributes are the same as for 'queue create', and changes take effect "
     "immediately. NAME= resets an attribute to its default. label.NAME=TEXT "
     "attaches a label to the queue. A change that would delete stored data, such as "
     "a shorter retention, needs --force.", queue_set_flags, tool_queue_set},
    {"queue show", "QUEUE", 1, 1, "show a queue's attributes and counters", NULL, look_flags,
     tool_queue_show},
    {"queue list", "[PREFIX]", 0, 1, "list queues", NULL, look_flags,
     tool_queue_list},
    {"queue groups", "QUEUE [GROUP]", 1, 2, "show the message groups with the largest backlogs",
     "The backlog of a group is its ready and retrying messages. Delayed messages are counted "
     "only when they are due. With GROUP, shows only that group. 'peek --group' lists its "
     "messages, and 'queue purge --group' deletes them.",
     queue_groups_flags, tool_queue_groups},
    {"queue delete", "QUEUE", 1, 1, "delete a queue", NULL, queue_delete_flags,
     tool_queue_delete},
    {"queue purge", "QUEUE", 1, 1, "delete a queue's messages",
     "Deletes all messages atomically. With --state, --before, --tag or --group, deletes only "
     "the matching messages, in batches.",
     queue_purge_flags, tool_queue_purge},
    {"queue move", "QUEUE TARGET", 2, 2, "move messages to another queue",
     "Moves ready and scheduled messages, and keeps their times, order and counters. "
     "Recurring rules move too, unless you give --filter. Leased and parked messages "
     "stay. Point your producers to TARGET first. The move runs in the cluster as a "
     "redrive, so it continues after this command exits. Follow it with 'redrive "
     "status'.",
     queue_move_flags, tool_queue_move},
    {"queue pause", "QUEUE", 1, 1, "pause a queue's deliveries, its sends or both",
     "By default, only the deliveries stop: receives behave as if the queue were empty, and "
     "producers can still send. Existing leases are not affected. With --mode send or both, "
     "sends fail with Paused, and so do publishes that the queue would get.",
     queue_pause_flags, tool_queue_pause},
    {"queue resume", "QUEUE", 1, 1, "resume a paused queue or group", NULL, queue_resume_flags,
     tool_queue_resume},
    {"queue freeze", "QUEUE", 1, 1, "stop all requests and timers of a queue",
     "A frozen queue keeps its messages, but nothing reads or changes them, and requests "
     "for it fail with Frozen. This protects the cluster from a queue whose data triggers "
     "a bug. To stop deliveries or sends for a while, use 'queue pause'.",
     freeze_flags, tool_freeze},
    {"queue thaw", "QUEUE", 1, 1, "put a frozen queue back into service",
     "If the queue was frozen because of a bug, first upgrade all nodes to a version that "
     "fixes it. Messages whose ttl or retention ended meanwhile expire at once.",
     NULL, tool_thaw},
    {"queue export", "QUEUE", 1, 1, "print all messages of a frozen queue",
     "Prints one line of JSON for each message, as 'peek --json' does, oldest first. It "
     "works even if the queue's indexes are damaged, and it changes nothing. The state is "
     "\"unknown\" where it cannot be found without them. Exits with 1 if a message was "
     "skipped because its own record is damaged.",
     NULL, tool_export_frozen},
    {"queue import", "QUEUE FILE", 2, 2, "send the export of a frozen queue to a queue",
     "FILE is the output of 'queue export'. The copies get new IDs, and have no ttl, dedup id, "
     "retry policy or bundle. Scheduled messages keep "
     "their time, parked ones stay parked, and acked ones are left out. If the command "
     "stops, run it again with the same file: it continues, and stores no message twice. "
     "It needs the permission manage on QUEUE.",
     NULL, tool_queue_import},
    GENERATED_QUEUE_COMMANDS
    {"send", "QUEUE [BODY]", 1, 2, "send a message, or one per line with --lines",
     "Prints the message ID once a majority of the nodes has the message on disk. If "
     "the body starts with -, put -- before it.\n"
     "With --lines, the command exits after all lines are confirmed. A lost response "
     "or a failover does not store a line twice. Unix and Windows line endings and a "
     "UTF-8 byte order mark are accepted; UTF-16 is not. A line that is too long is "
     "reported and skipped. Any other error stops the command, which reports how far "
     "it got.",
     send_flags, tool_send},
    {"receive", "QUEUE", 1, 1, "receive and lease messages",
     "Prints nothing to stdout if no message is ready. A message that you do not ack is "
     "delivered again when its lease expires. You may receive several messages of "
     "one group at once. Process them in order: start on a message marked "
     "\"follows\" only after you ack the one before it.",
     receive_flags, tool_receive},
    {"ack", "QUEUE RECEIPT...", 2, TOOL_WORDS_ANY, "acknowledge processed messages", NULL,
     ack_flags, tool_ack},
    {"extend", "QUEUE RECEIPT DURATION", 3, 3, "extend a lease to DURATION from now", NULL,
     extend_flags, tool_extend},
    {"release", "QUEUE RECEIPT", 2, 2, "return a message without counting a failure",
     NULL, release_flags, tool_release},
    {"fail", "QUEUE RECEIPT", 2, 2, "record a failure and retry later", NULL, fail_flags,
     tool_fail},
    {"reject", "QUEUE RECEIPT", 2, 2, "dead-letter or park a message immediately", NULL,
     reason_flags, tool_reject},
    {"park", "QUEUE RECEIPT", 2, 2, "set a message aside until 'failed retry'", NULL, reason_flags,
     tool_park},
    {"kick", "QUEUE [ID]", 1, 2, "make parked messages ready again",
     "Give a message ID or --count. The messages' counters are reset to 0. 'failed retry' "
     "is the usual choice, because it also covers the dead-letter queue. Use 'kick' to "
     "retry only parked messages, oldest first.", kick_flags, tool_kick},
    {"reclaim", "QUEUE [ID]", 1, 2, "take messages back from a stuck consumer",
     "The messages become ready immediately, and no failure is counted. The "
     "consumer's receipts become invalid. Use 'peek --state leased' to find message "
     "IDs and consumer names.",
     reclaim_flags, tool_reclaim},
    {"explain", "QUEUE [ID]", 1, 2, "explain why a message is not delivered",
     "Give a message ID or --key; with neither, it explains the queue. The ID can be the "
     "one that a producer of any protocol got. With --json, "
     "'reason' is a stable word for scripts.",
     explain_flags, tool_explain},
    {"job status", "QUEUE [ID]", 1, 2, "show what has become of a job",
     "Give a message ID or --key. If several jobs have the key, it shows the oldest one that has "
     "not ended, or else the one that ended last. A job that has ended is known for as long as the "
     "queue's keep_finished says. Exits with 1 if the job is unknown.",
     job_status_flags, tool_job_status},
    {"job wait", "QUEUE [ID]", 1, 2, "wait until a job has ended",
     "Selects and shows the job as 'job status' does. The wait goes on across failovers. Exits with "
     "0 if the job is done, with 1 if it has ended otherwise or is unknown, and with 3 if it has "
     "not ended when --wait is over.",
     job_wait_flags, tool_job_wait},
    {"job list", "QUEUE", 1, 1, "list finished jobs, newest first",
     "Requires the queue attribute keep_finished or retain_acked. Parked messages are still in the "
     "queue, so use 'failed list' for them.",
     job_list_flags, tool_job_list},
    {"job cancel", "QUEUE [ID]", 1, 2, "cancel a job, whether it waits or runs",
     "Give a message ID, or --key for all jobs with that key. The worker of a running job is told "
     "to stop it. If the key is the name of a bundle, that bundle is cancelled with its parts. A job "
     "that has moved to a dead-letter queue is deleted with 'failed delete'.",
     job_change_flags, tool_job_cancel},
    {"job retry", "QUEUE [ID]", 1, 2, "run a job again that has failed",
     "Selects the job as 'job status' does. A dead job becomes ready with its counters at 0, and one "
     "that waits for its next attempt gets it now. If the key is the name of a bundle whose final "
     "job was not sent, its dead parts are retried. For many jobs, use 'failed retry'.",
     job_change_flags, tool_job_retry},
    {"job checkpoint", "VALUE", 1, 1, "save where the running job is, for its next attempt",
     "Only for a command that 'holdfast worker' runs. A later attempt gets VALUE, up to 4096 bytes, "
     "in HOLDFAST_CHECKPOINT. Exits with 1 if the job has lost its lease. If the worker is stopping, "
     "it saves VALUE and exits with 75. End the command with that code too, and another worker "
     "resumes the job.",
     NULL, tool_job_checkpoint},
    {"bundle open", "QUEUE NAME", 2, 2, "open a bundle, whose final job runs after all its parts",
     "The bundle belongs to QUEUE, which gets its final job. Send its parts to any queues with "
     "'send --bundle NAME --bundle-queue QUEUE', and then use 'bundle close'. If QUEUE has a "
     "bundle of this name, in any state, nothing changes.",
     bundle_open_flags, tool_bundle_open},
    {"bundle close", "QUEUE NAME [BODY]", 2, 3, "close a bundle, and give it its final job",
     "The final job is sent to QUEUE once, when no part is left. It gets NAME as a key, and the "
     "attributes bundle, bundle_succeeded, bundle_dead and bundle_removed. Without BODY and "
     "--file, the bundle finishes without a final job. A second close changes nothing.",
     bundle_close_flags, tool_bundle_close},
    {"bundle retry", "QUEUE NAME", 2, 2, "retry all dead parts of a bundle",
     "Each part becomes ready in the queue in which it has failed, as by 'failed retry'. Exits with "
     "1 if a part was skipped, or if removed parts still hold the final job back.",
     NULL, tool_bundle_retry},
    {"bundle release", "QUEUE NAME", 2, 2, "let the final job run although parts did not succeed",
     "The bundle must be closed, and no part may be pending.",
     NULL, tool_bundle_release},
    {"bundle cancel", "QUEUE NAME", 2, 2, "cancel a bundle and its parts",
     "The final job is never sent. The parts, also the dead ones, are cancelled in steps, which go "
     "on after the command has returned.",
     NULL, tool_bundle_cancel},
    {"bundle show", "QUEUE NAME", 2, 2, "show a bundle's counts, and the parts that hold it up",
     "A dead part is shown with its last error, if you may receive from its queue.",
     bundle_show_flags, tool_bundle_show},
    {"bundle list", "QUEUE", 1, 1, "list a queue's bundles, by name",
     "A bundle that has ended is listed for a day, or for the queue's keep_finished if that is "
     "longer.",
     bundle_list_flags, tool_bundle_list},
    {"failed list", "QUEUE", 1, 1, "list a queue's dead letters or waiting retries, by error",
     "Dead letters are the queue's parked messages, and the messages in its dead-letter "
     "queue that came from it. Without a flag that selects messages, they are counted by error. "
     "Errors that differ only in numbers, ids and addresses are counted together, and shown "
     "with * in those places.",
     failed_list_flags, tool_failed_list},
    {"failed retry", "QUEUE [ID...]", 1, TOOL_WORDS_ANY, "retry dead letters, or waiting retries now",
     "Use this command to retry a queue's failed messages, whether they are parked or in "
     "its dead-letter queue. Use 'redrive start' to move a whole dead-letter queue in the "
     "background, and 'kick' to retry a number of parked messages.\n"
     "Give message IDs, --all, or any of --error, --task, --tag, --key, --group and --since, which "
     "must all match. The messages become ready in QUEUE, with their "
     "counters at 0; with --retrying, they keep their counters. Exits with 1 if these flags "
     "match nothing, or if a message was skipped, for example because the queue is full or "
     "another message has its dedup id.\n"
     "With --rate, the command runs until all are retried, also across failovers. If you interrupt "
     "it, it exits with 1, and the same command continues with the rest.",
     failed_retry_flags, tool_failed_retry},
    {"failed park", "QUEUE [ID...]", 1, TOOL_WORDS_ANY, "park messages that wait for a retry",
     "The messages stay in QUEUE as dead letters, until 'failed retry' or 'failed delete'. Select "
     "them as for 'failed retry'; --retrying is implied. An ordered group waits for its parked "
     "message.",
     failed_park_flags, tool_failed_park},
    {"failed delete", "QUEUE [ID...]", 1, TOOL_WORDS_ANY, "delete dead letters or waiting retries",
     "Select the messages as for 'failed retry'. Exits with 1 if the flags match "
     "nothing, or if a message was skipped, for example because a consumer holds it.",
     failed_delete_flags, tool_failed_delete},
    {"tx", "[FILE]", 0, 1, "run several operations in one transaction",
     "Reads up to 256 items from FILE or stdin, one JSON object per line, and "
     "applies them in order. If an item is rejected, nothing is applied and the "
     "error names the item.\n"
     "Each item has \"do\" and \"queue\". \"do\" is ack, extend, release, fail, "
     "reject, park, send or cancel. The first six need \"receipt\", and extend also "
     "needs \"lease\". release and fail accept \"delay\". fail, reject and park "
     "accept \"reason\".\n"
     "send needs \"body\" and accepts attributes, delay, deliver_at (or at), ttl, "
     "priority, tag, keys, group, dedup_id, retry_policy, bundle and bundle_queue. "
     "cancel needs \"id\" or "
     "\"key\" and accepts include_ready, revoke and if_version.\n"
     "A duration is a string such as \"10s\" or a number of milliseconds. Unknown "
     "fields are errors, except those that 'receive --json' prints. You can also "
     "pass the body of POST /v1/tx, {\"items\": [...]}, without session and rank.",
     NULL, tool_tx},
    {"peek", "QUEUE", 1, 1, "show messages without receiving them",
     "For a leased message, the output includes the name of the consumer that holds "
     "it. The CLI's own consumer name is HOST:PID.",
     peek_flags, tool_peek},
    {"schedule list", "QUEUE", 1, 1, "list scheduled messages by delivery time",
     "The list includes messages that are waiting for a retry, and marks them. With "
     "--key, messages are listed in the order in which they were sent.",
     schedule_list_flags, tool_schedule_list},
    {"schedule count", "QUEUE", 1, 1, "count scheduled messages", NULL,
     schedule_count_flags, tool_schedule_count},
    {"schedule get", "QUEUE [ID]", 1, 2, "show a message in any state",
     "Give a message ID, or use --key to show all messages with that key.", schedule_get_flags,
     tool_schedule_get},
    {"schedule cancel", "QUEUE [ID]", 1, 2, "cancel a message before its delivery",
     "Give a message ID, or use --key to cancel all messages with that key. A "
     "message that is leased, or that was delivered before and is ready again, is "
     "cancelled only with --revoke. If a message cannot be cancelled, the command "
     "fails and reports its state. With --key, it cancels what it can, says how many "
     "messages are left and why, and exits with 1 if there are any.",
     schedule_cancel_flags, tool_schedule_cancel},
    {"schedule reschedule", "QUEUE [ID]", 1, 2, "change a message's delivery time",
     NULL, schedule_reschedule_flags, tool_schedule_reschedule},
    {"schedule fire", "QUEUE [ID]", 1, 2, "deliver a scheduled message now", NULL,
     schedule_fire_flags, tool_schedule_fire},
    {"schedule priority", "QUEUE [ID]", 1, 2,
     "change a waiting message's priority", NULL,
     schedule_priority_flags, tool_schedule_priority},
    GENERATED_SCHEDULE_COMMANDS
    {"recur set", "QUEUE KEY [BODY]", 2, 3, "create or replace a recurring message",
     "KEY identifies the rule within the queue, and is also a key of every message "
     "that the rule sends. An existing rule with the same key is replaced. It keeps "
     "its next run time if the schedule is unchanged. A time that daylight saving "
     "skips or repeats runs exactly once.",
     recur_set_flags, tool_recur_set},
    {"recur run", "QUEUE KEY", 2, 2, "send a rule's message now",
     "The rule's schedule stays as it is. A rule with --overlap skip refuses while its previous "
     "message is not done.",
     NULL, tool_recur_run},
    {"recur remove", "QUEUE KEY", 2, 2, "remove a rule; sent messages are kept", NULL, NULL,
     tool_recur_remove},
    {"recur list", "QUEUE [KEY]", 1, 2, "list rules and their next run times",
     "With KEY, shows only the rule with that key, and fails if there is none.", look_flags, tool_recur_list},
    GENERATED_RECUR_COMMANDS
    {"stats", "[QUEUE]", 0, 1, "show the counters of one or all queues", NULL, look_flags,
     tool_stats},
    {"redrive start", "DLQ", 1, 1, "move a whole dead-letter queue back",
     "Moves the messages that are currently ready in the dead-letter queue DLQ, and "
     "resets their counters. The redrive runs in the cluster, so it continues after "
     "this command exits and after a failover. If a target queue is full or was "
     "deleted, the message stays in DLQ and is counted as failed.\n"
     "'failed retry' is the usual way to retry the dead letters of one queue. Use a "
     "redrive for a large backlog, to limit the rate, or to move messages to another queue.",
     redrive_flags, tool_redrive_start},
    {"redrive status", "ID", 1, 1, "show the progress of a redrive", NULL, look_flags,
     tool_redrive_status},
    {"redrive list", "[DLQ]", 0, 1, "list running and finished redrives",
     "The cluster keeps up to 256 redrives.", look_flags, tool_redrive_list},
    {"redrive pause", "ID", 1, 1, "pause a redrive", NULL, NULL,
     tool_redrive_pause},
    {"redrive resume", "ID", 1, 1, "resume a paused redrive", NULL, NULL,
     tool_redrive_resume},
    {"redrive cancel", "ID", 1, 1, "stop a redrive without undoing it", NULL,
     NULL, tool_redrive_cancel},
    GENERATED_REDRIVE_COMMANDS
    {"policy set", "PATTERN [NAME=VALUE...]", 1, 65, "set attributes for queues by name "
                                              "pattern",
     "Replaces the attributes of any policy with the same pattern. Its limits and its "
     "priority stay unless you name them. By default, a policy applies only "
     "to queues that are created later, and attributes given to 'queue create' take "
     "precedence. Use --existing and --override to change that.",
     policy_flags, tool_policy_set},
    {"policy remove", "PATTERN", 1, 1, "remove a policy", "Queues keep their attributes.",
     policy_remove_flags, tool_policy_remove},
    {"policy list", "[QUEUE]", 0, 1, "list policies, lowest precedence first", NULL,
     NULL, tool_policy_list},
    GENERATED_POLICY_COMMANDS
    {"apply", "FILE", 1, 1, "apply definitions from a JSON file",
     "Creates and updates the queues, topics, subscriptions, policies, recurring "
     "rules, push targets, users and grants in FILE (- for stdin). The format is the "
     "one that "
     "'export' prints. The whole file is validated before anything changes. "
     "Attributes that the file omits are reset to their defaults. Nothing is deleted "
     "without --prune.",
     apply_flags, tool_apply},
    {"export", "[PREFIX]", 0, 1, "print definitions in the format of 'apply'",
     "Exports everything that you have permission to manage, except messages, "
     "passwords and tokens. With PREFIX, exports only names that start with PREFIX, "
     "and no users.",
     NULL, tool_export},
    {"topic create", "TOPIC", 1, 1, "create a topic", "The command also succeeds if the "
                                                "topic already exists.", NULL,
     tool_topic_create},
    {"topic delete", "TOPIC", 1, 1, "delete a topic",
     "Also deletes the topic's subscriptions. Messages that are already in queues "
     "are kept.",
     topic_delete_flags, tool_topic_delete},
    {"topic freeze", "TOPIC", 1, 1, "stop all requests and timers of a topic",
     "As 'queue freeze', for a topic and the timers and prepared messages that it holds. "
     "The queues that subscribe to it keep working.",
     freeze_flags, tool_freeze},
    {"topic thaw", "TOPIC", 1, 1, "put a frozen topic back into service", NULL, NULL, tool_thaw},
    {"topic export", "TOPIC", 1, 1, "print the messages that a frozen topic holds",
     "As 'queue export', for its timers and prepared messages.", NULL, tool_export_frozen},
    {"topic label", "TOPIC NAME=TEXT...", 2, 65, "set labels on a topic",
     "Labels are for your own use and do not affect delivery. 'topic show' prints "
     "them. NAME= removes a label.",
     topic_label_flags, tool_topic_label},
    {"topic list", "[PREFIX]", 0, 1, "list topics", NULL, look_flags,
     tool_topic_list},
    {"topic show", "TOPIC", 1, 1, "show a topic and its subscriptions", NULL,
     look_flags, tool_topic_show},
    {"topic subscribe", "TOPIC QUEUE", 2, 2, "subscribe a queue to a topic",
     "The queue gets a copy of every matching message that is published to the "
     "topic. Subscribing again replaces the filters that you name, and '*' removes one.",
     topic_subscribe_flags,
     tool_topic_subscribe},
    {"topic commit", "TOPIC ID", 2, 2, "deliver a prepared message to the subscribers",
     "ID is what 'publish --prepare' printed. Repeating the command within five minutes "
     "also succeeds.", NULL,
     tool_topic_commit},
    {"topic rollback", "TOPIC ID", 2, 2, "discard a prepared message",
     "Repeating the command within five minutes also succeeds.", NULL, tool_topic_rollback},
    {"topic search", "TOPIC [ID]", 1, 2, "list or find messages in a topic's history",
     "Shows the newest first, whether or not they were consumed; a list with --from, but "
     "without ID or --key, goes forwards from that time. ID is the one that the "
     "producer got. With ID or --key, it also finds timers, prints whole bodies, and exits "
     "with 1 if there is no such message. You can interrupt a search at any time.",
     topic_search_flags, tool_topic_search},
    {"topic undecided", "TOPIC", 1, 1, "list undecided prepared messages",
     "Parked messages are listed first. They have had their last check, so you must "
     "commit them or roll them back.",
     topic_undecided_flags, tool_topic_undecided},
    {"topic check", "TOPIC", 1, 1, "get prepared messages that are due a check",
     "Commit or roll back each message whose outcome you know. The others are returned "
     "again after the topic's check interval. Each time counts as one check.",
     topic_check_flags, tool_topic_check},
    GENERATED_TOPIC_COMMANDS
    {"group create", "TOPIC GROUP [NAME=VALUE...]", 2, TOOL_WORDS_ANY,
     "create a RocketMQ consumer group",
     "Creates the queue TOPIC:GROUP and its dead-letter queue with the gateway's settings, "
     "and subscribes it. NAME=VALUE overrides a queue attribute, and changes it if the "
     "group exists. Such a group gets a copy of each message, also while it is absent.",
     group_create_flags, tool_group_create},
    {"group reset", "TOPIC GROUP", 2, 2, "reset a RocketMQ consumer group to a point in time",
     "Delivers the consumed messages again that were sent, or were due, at or after that "
     "time, as far as the topic or the group has kept them.",
     group_reset_flags, tool_group_reset},
    {"group resend", "TOPIC GROUP [ID]", 2, 3,
     "deliver one message to a RocketMQ consumer group again",
     "Give the ID that the producer got or that 'topic search' shows, or --key. The group "
     "gets a new copy from the topic's history, behind its backlog. If several messages "
     "match, the command lists their IDs and delivers none.",
     group_resend_flags, tool_group_resend},
    {"group absent", "TOPIC", 1, 1, "list the RocketMQ consumer groups that seem to have ended",
     "A group is listed if its oldest ready message has waited for the given time, and no "
     "consumer holds a message. Groups are left out if a pause, a freeze, a rate limit, a "
     "parked message, a retry or the label rocketmq.unmatched=keep may be the cause. A listed "
     "group can still have a consumer, such as a monthly job, so check before you delete it.",
     group_absent_flags, tool_group_absent},
    {"publish", "TOPIC [BODY]", 1, 2,
     "publish a message, or one per line with --lines",
     "Works like 'send', but every subscribed queue whose filter matches gets a "
     "copy. If one of these queues cannot accept the message, none of them gets it. "
     "Prints the ID that all copies share.",
     publish_flags, tool_send},
    {"push set", "QUEUE URL [NAME=VALUE...]", 2, 65, "deliver a queue to an HTTP endpoint",
     "Gateways post each message to URL. The command prints the signing secret, and "
     "which gateways deliver the target or which allow-list line they lack. A queue "
     "without max_inflight gets 16. To change only settings, leave out URL. Other "
     "settings keep their values, and NAME= restores a default.\n"
     "Settings: timeout (for a response; default 30s), format (raw, cloudevents, "
     "mns_xml, mns_json or mns_simplified), content_type (for messages without one; "
     "default application/json), reject_on (statuses that reject a message, such as "
     "400,422 or 400-404), breaker (false turns the circuit breaker off), unsigned "
     "(true sends no signature).",
     push_change_flags, tool_push_set},
    {"push list", "[PREFIX]", 0, 1, "list push targets", NULL, NULL, tool_push_list},
    {"push show", "QUEUE", 1, 1, "show a push target, its state and its gateways",
     "The URL's query may hold a secret, so only --json shows it.", NULL,
     tool_push_show},
    {"push remove", "QUEUE", 1, 1, "remove a push target",
     "Messages stay in the queue, and open requests may finish.", NULL,
     tool_push_remove},
    {"push stop", "QUEUE", 1, 1, "stop pushing until 'push resume'",
     "Senders and other consumers are not affected.", NULL, tool_push_stop},
    {"push resume", "QUEUE", 1, 1, "resume a stopped target, or try a held one now",
     NULL, NULL, tool_push_resume},
    {"push rotate", "QUEUE", 1, 1, "change the signing secret of a push target",
     "For a day, requests carry signatures of both the previous and the new secret.",
     push_change_flags, tool_push_rotate},
    {"push secret", "QUEUE", 1, 1, "print the signing secret of a push target", NULL,
     push_secret_flags, tool_push_secret},
    {"replay", "QUEUE [ID]", 1, 2, "deliver acked messages again",
     "Requires the queue attribute retain_acked. Give a message ID, or use --from to "
     "replay all messages acked since that time. A RocketMQ consumer group needs no such "
     "attribute, and takes an ID from 'topic search'.",
     replay_flags, tool_replay},
    GENERATED_OTHER_COMMANDS
    {"worker", "QUEUE -- COMMAND ARG...", 2, TOOL_WORDS_ANY,
     "run a command for each message",
     "The command gets the message body on stdin, and these environment variables: "
     "HOLDFAST_ID, HOLDFAST_QUEUE, HOLDFAST_RECEIPT, HOLDFAST_DELIVERIES, "
     "HOLDFAST_FAILURES, HOLDFAST_LAST_TRY (1 in the last attempt, otherwise 0), "
     "HOLDFAST_PRIORITY, HOLDFAST_TAG, HOLDFAST_GROUP, "
     "HOLDFAST_BUNDLE and HOLDFAST_BUNDLE_QUEUE (empty unless the message is a part of a bundle), "
     "HOLDFAST_CHECKPOINT (what 'job checkpoint' has saved, or empty), "
     "HOLDFAST_KEYS (one per line), HOLDFAST_SENT_AT and HOLDFAST_ATTR_name. The "
     "worker renews the lease while the command runs. Messages of one group are "
     "processed in order, and different groups can run in parallel.\n"
     "The command's exit code decides what happens to the message. 0 acks it, 65 "
     "rejects it, and 75 releases it without counting a failure. A released message "
     "returns within 100 ms; this delay doubles with each release, up to 10 s. Any "
     "other exit code fails the message, with stderr as the reason (2 KiB of its start and end). "
     "If a signal kills the command, the reason ends with the signal's name. "
     "The command can also settle the message itself, for example with 'holdfast "
     "fail QUEUE $HOLDFAST_RECEIPT --delay 10m'. Its exit code is then ignored. To give "
     "its job a result, it calls 'holdfast ack' with --result. To make the job's whole group "
     "wait, it calls 'holdfast release' with --delay and --pause-group. If the command fails "
     "after 'holdfast send', 'publish' or 'tx' has met an outage, overload, or a full, "
     "paused or frozen queue, the message is released without counting a failure.\n"
     "If the job is cancelled with --revoke, the command gets SIGTERM at once, and SIGKILL "
     "after 3 s.\n"
     "On SIGTERM, SIGINT or SIGHUP, the worker stops taking messages and waits for "
     "running commands. A second Ctrl-C stops them and releases their messages "
     "without counting a failure. If the cluster has no leader at startup, the "
     "worker exits with 3. If the leader is lost later, the worker waits for a new "
     "one.",
     worker_flags, tool_worker},
    {"user create", "USER", 1, 1, "create a user",
     "A new user has no permissions; add them with 'user grant'. The password never "
     "leaves this machine. Only a verifier derived from it is sent.",
     user_create_flags, tool_user_create},
    {"user password", "USER", 1, 1, "change a user's password",
     "All users can change their own password.", user_password_flags, tool_user_password},
    {"user disable", "USER", 1, 1, "block a user and close their connections",
     "The user is always blocked at once. If it has set push targets, the command "
     "succeeds only when you say what becomes of them.",
     grant_flags, tool_user_disable},
    {"user enable", "USER", 1, 1, "allow a disabled user to log in again", NULL, NULL, tool_user_enable},
    {"user limit", "USER", 1, 1, "limit a user's connections",
     "Logins above the limit are rejected. Open connections are not closed.", user_limit_flags,
     tool_user_limit},
    {"user delete", "USER", 1, 1, "delete a user and their tokens", NULL, grant_flags,
     tool_user_delete},
    {"user list", "", 0, 0, "list users", NULL, look_flags, tool_user_list},
    {"user show", "USER", 1, 1, "show a user's permissions and tokens", NULL, look_flags,
     tool_user_show},
    {"user grant", "USER SCOPE PERMISSION...", 3, 9, "grant permissions to a user",
     "PERMISSION is view, send, receive, schedule, manage, backup, cluster or all. view allows "
     "looking at messages and counts, and receive includes it. schedule allows "
     "cancelling and rescheduling messages. manage includes send, receive and "
     "schedule. SCOPE is a queue or topic name, a prefix followed by a star "
     "(orders/*), or * for everything. A grant replaces any earlier grant for the "
     "same scope. The cluster permission, which covers nodes and users, requires the "
     "scope *. So does backup, which allows only backups and archives.",
     grant_flags, tool_user_grant},
    {"user revoke", "USER SCOPE", 2, 2, "revoke a user's permissions for a scope", NULL,
     grant_flags, tool_user_revoke},
    {"user token", "USER NAME", 2, 2, "create a login token",
     "The token is printed once and cannot be retrieved later. It replaces any token "
     "with the same name.",
     token_create_flags, tool_token_create},
    {"user key", "USER NAME", 2, 2,
     "create an access key for signed requests",
     "Amazon SQS clients, among others, sign their requests with an access key. The "
     "command prints the key as environment variables. Its secret is derived from "
     "its ID and from the key secret, a one-line file that the gateways also read. "
     "The cluster stores the key as one of the user's tokens. A new key always has a "
     "new ID and secret, and replaces any key or token with the same name.",
     key_create_flags, tool_key_create},
    {"user proxy-login", "USER", 1, 1, "let a user sign in to the console through a proxy",
     "Gateways with --proxy-login-header can then act as this user. The cluster stores "
     "a token named proxy-login, which is derived from the gateways' key secret and is "
     "never shown. To lock the person out, use 'user disable'.",
     key_create_flags, tool_user_proxy_login},
    {"user revoke-token", "USER NAME", 2, 2, "revoke a token or access key", NULL, NULL,
     tool_token_revoke},
    GENERATED_USER_COMMANDS
    {"connection list", "[QUEUE]", 0, 1, "list client connections and their activity",
     "Lists the connections to all nodes, and exits with 1 if a node does not "
     "respond. With QUEUE, lists only the connections that use that queue or topic. "
     "A connection's name is the consumer name that 'peek --state leased' shows.",
     NULL, tool_connection_list},
    {"connection close", "ID", 1, 1, "close a client connection",
     "ID is the first column of 'connection list'. Most clients reconnect "
     "immediately. To keep a client out, disable its user, or pause its queue with "
     "--mode both.",
     NULL, tool_connection_close},
    GENERATED_CONNECTION_COMMANDS
    {"cluster status", "", 0, 0, "show the role and health of every node",
     "After the list of nodes, the output says whether they agree; if the state is "
     "larger than 16 MiB, it shows the last comparison and starts none. It then describes "
     "each problem or change in progress, its effect on the service, and what to do. "
     "The command exits with 0 if there is a leader; with --check, only if there is "
     "no problem. A node that rejects your login counts as healthy if the other "
     "nodes can reach it. So does a slow node, but not one that is stuck or catching up.\n"
     "With --json, the first line is a summary: `well` is true if there is no "
     "problem, `findings` has the descriptions, and `may_fail` is the number of "
     "voting nodes that can still fail without stopping the service. `compared_now` is "
     "false if `digests` is about the last comparison.",
     cluster_status_flags, tool_cluster_status},
    {"cluster digest", "", 0, 0, "check that all nodes have the same state",
     "Every node reads its whole state, which slows a busy cluster with a large backlog.",
     NULL, tool_cluster_digest},
    {"cluster add", "ID [ADDR]", 1, 2, "add a running node to the cluster",
     "Start the new node first, so that it contacts the cluster. ADDR is optional, "
     "because the node reports its own address. The node copies the cluster's data "
     "and becomes a voter when it has caught up.",
     NULL, tool_cluster_add},
    {"cluster promote", "ID", 1, 1, "wait until a new node becomes a voter", NULL,
     NULL, tool_cluster_promote},
    {"cluster remove", "ID", 1, 1, "remove a node from the cluster",
     "Use this command to shrink the cluster. To replace a machine, do not remove its node: "
     "start the new machine with the same node-id and an empty data directory.", NULL, tool_cluster_remove},
    {"cluster transfer", "[ID]", 0, 1, "transfer leadership to another node", NULL, NULL,
     tool_cluster_transfer},
    {"cluster upgrade", "", 0, 0, "enable the features of a new version",
     "Run this when all nodes run the new version and you are sure that you will not "
     "roll back. Afterwards, older versions cannot join the cluster. If you do not "
     "run it, the leader does so ten minutes after the last node is upgraded.",
     NULL, tool_cluster_upgrade},
    {"cluster recover", "", 0, 0, "bring back a cluster that a bug has halted",
     "Run this when 'holdfast cluster status' advises it. All nodes skip the one command "
     "at which they failed, and freeze its queue or topic. The "
     "frozen messages are kept, and all other queues work again. If no single queue is to "
     "blame, the failing operation or timer is turned off. The command does nothing to a "
     "cluster that serves. Without --timeout, it waits 30s for the nodes to restart.",
     cluster_recover_flags, tool_cluster_recover},
    {"cluster frozen", "", 0, 0, "list the frozen queues, topics and features", NULL, NULL,
     tool_cluster_frozen},
    {"cluster freeze", "FEATURE", 1, 1, "turn off an operation or a timer in all queues",
     "FEATURE is a logged operation, such as USER_SET, or one of these timers: deferred-work, "
     "tombstones, attempts, producer-sessions, consumer-sessions, recurring, redrive, sweep, "
     "or timers for all of them. This protects the cluster from a bug for which no single "
     "queue is to blame.",
     freeze_flags, tool_freeze},
    {"cluster thaw", "FEATURE", 1, 1, "turn a frozen operation or timer on again", NULL, NULL,
     tool_thaw},
    {"cluster backup", "FILE", 1, 1, "back up the cluster to a file",
     "Writes a consistent snapshot of all queues, messages, schedules and users, "
     "including every change confirmed before the backup started. The cluster stays "
     "available. The backup is written to FILE.partial and renamed to FILE when it "
     "is complete. If FILE is a backup of another cluster, it is kept as FILE.CLUSTER_ID.",
     backup_flags, tool_cluster_backup},
    {"cluster check-backup", "FILE", 1, 1, "verify a backup file",
     "Reads the whole file and writes nothing. Exits with 1 if the backup is "
     "damaged, truncated or from a newer version. This command runs 'holdfastd "
     "--check-backup' locally and does not contact a cluster.",
     NULL, tool_cluster_check_backup},
    {"cluster restore", "FILE", 1, 1, "create a data directory from a backup or an archive",
     "FILE is a backup, or the directory of an archive. Restore it on the first node of a new cluster, and start that node "
     "with its usual configuration and --bootstrap. Then add the other nodes with "
     "empty data directories. The command fails if the backup is damaged or "
     "incomplete, or if the directory is not empty. It runs 'holdfastd --restore' "
     "locally.\n"
     "It also fails if the old cluster still has a leader. An archive has that cluster's addresses. For a "
     "backup, the nodes of --cluster are asked.",
     restore_flags, tool_cluster_restore},
    GENERATED_CLUSTER_COMMANDS
    {"archive run", "DIR", 1, 1, "copy the cluster's log to a directory, continuously",
     "Keeps backups (bases) and the log between them, so that any moment can be restored. It needs the "
     "permission backup, and runs until SIGTERM. The cluster never waits for it: if it is away for too "
     "long, the archive gets a gap.\n"
     "The command of --on-close must copy the file ARCHIVE_FILE to the relative path ARCHIVE_NAME. It is "
     "repeated until it succeeds, and no file is removed before that. At a stop, the archiver copies the "
     "rest, or exits with 1.",
     archive_run_flags, tool_archive_run},
    {"archive status", "DIR", 1, 1, "show what an archive can restore",
     "The problems are a lag, a gap within the last day, a bad or missing file, a copy that is more than "
     "ten minutes behind, an overdue base, and a failed or overdue verification. "
     "This command does not contact a cluster.",
     archive_status_flags, tool_archive_status},
    {"archive verify", "DIR", 1, 1, "check an archive by replaying it",
     "Checks every file, replays the log from the second-to-last base, and compares the result with the last "
     "base. Exits with 1 and names the file if one is damaged, truncated, missing or foreign. This command "
     "needs holdfastd, and does not contact a cluster.",
     archive_verify_flags, tool_archive_verify},
    {"archive events", "DIR", 1, 1, "list the deletes and purges in an archive",
     "Shows the entry, the time, the user or else the client, and the command, even if it failed or removed "
     "nothing. This command needs holdfastd, and does not contact a cluster.",
     archive_events_flags, tool_archive_events},
    {"archive recover", "DIR", 1, 1, "undo a delete or purge while the cluster runs",
     "Creates the queue if it is missing, and sends the messages that the command removed, with their due "
     "times. After a delete, the recurring rules return too, and subscriptions and a push target are printed "
     "for 'holdfast apply'. The cluster remembers the progress, so another run continues without duplicates. It "
     "needs holdfastd, and the permission manage on the queue.",
     archive_recover_flags, tool_archive_recover},
    {"drill", "[-- COMMAND ARG...]", 0, TOOL_WORDS_ANY, "test failover, and check the guarantees",
     "Sends 100 messages per second to its own queues, injects faults, and checks that no message is lost, "
     "duplicated, early or out of order. The verdict is PASS (exit code 0), FAIL (1) or INCONCLUSIVE (3). With "
     "--json, it is one object on stdout, and the timeline goes to stderr.\n"
     "Without flags, the drill transfers leadership to another node and back. With --break, it runs your command "
     "against the leader. Both ask for confirmation. With --watch, it injects nothing. With --local, it needs no "
     "cluster: it starts three temporary nodes, and crashes, freezes, isolates and wipes them.\n"
     "With --local, --queue, --lines and a COMMAND, it tests that worker through failovers, SIGTERM, SIGKILL and "
     "redeliveries. The worker gets HOLDFAST_CLUSTER and AWS_ENDPOINT_URL_SQS, and really runs every job at least "
     "twice.",
     drill_flags, tool_drill},
    {"bench", "", 0, 0, "measure throughput and latency",
     "Creates its own queues and deletes them afterwards. Prints a summary on a "
     "terminal. Otherwise, or with --json, prints one JSON object with rates, counts "
     "and latencies in microseconds. In the lifecycle scenario, producers send to one "
     "queue while consumers receive and ack. In roundtrip, each connection sends a "
     "message to a random queue, receives it and acks it before it sends the next, "
     "with --inflight of these at a time; creating the queues and connecting are not "
     "measured. To measure TLS, pass the usual --tls-* flags. The ceiling scenario "
     "replicates commands that do nothing, which gives an upper bound for any "
     "operation.",
     bench_flags, tool_bench},
    {"completion", "SHELL", 1, 1, "print a bash, zsh or fish completion script",
     "Installed packages set up completion for all three shells automatically.",
     NULL, tool_completion},
    {NULL, NULL, 0, 0, NULL, NULL, NULL, NULL},
};
