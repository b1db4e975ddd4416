/* ledger.c: see ledger.h. */
#include "tests/whole/ledger.h"
#include "tests/whole/clockwork.h"
#include "tests/whole/host.h"
#include "tests/whole/keepsakes.h"
#include "tests/whole/operator.h"
#include "tests/whole/truth.h"

#include "proto/check.h"
#include "tests/lib/probe.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#define SENDS_MAX 20000U
/* Clocks that are this near to the date are followed slowly, or at once by a new leader. */
#define NEAR_MS 2500
#define DATE_MS 3000
#define TTL_MS  (30 * MINUTE_MS)

enum kind { FOREVER, RETENTION, TTL, DELAY, DEDUP, KINDS };

static const struct {
    const char *queue;
    const char *attributes;
    int64_t lasts_ms;
} kinds[KINDS] = {
    [FOREVER] = {"forever", "", INT64_MAX},
    [RETENTION] = {"retention", "retention=1800000", 30 * MINUTE_MS},
    [TTL] = {"ttl", "", TTL_MS},
    [DELAY] = {"delay", "", 30 * DAY_MS},
    [DEDUP] = {"dedup", "dedup_window=86400000", DAY_MS},
};

struct entry {
    unsigned period; /* See truth_period. */
    bool is_confirmed;
    bool is_seen;
    int64_t asked_ms; /* On the clockwork. */
    int64_t begun_ms; /* The real time of its send, or its stamp if that is earlier. */
};

static struct {
    struct cluster *cluster;
    struct verdict *verdict;
    struct caller caller;
    struct entry entries[SENDS_MAX];
    unsigned count;
    uint64_t confirmed;
    struct message_id old_ids[LEDGER_OLD_MESSAGES];
    int pause_ms;
    unsigned restores;
    unsigned
        backup_count; /* The sends below this number had ended when the backup began. */
    unsigned oldest_open; /* The background send that is under way, or SENDS_MAX. */
} ledger;

static enum kind kind_of(unsigned number)
{
    return number < LEDGER_OLD_MESSAGES ? FOREVER : (enum kind)(number % KINDS);
}

static struct sent send_message(struct caller *caller, unsigned number)
{
    const enum kind kind = kind_of(number);
    struct op_send_entry fields = {0};
    char body[16];

    (void)snprintf(body, sizeof body, "%u", number);
    if (kind == TTL) {
        fields.ttl = (struct optional_ms){true, kinds[kind].lasts_ms};
    } else if (kind == DELAY) {
        fields.delay = (struct optional_ms){true, kinds[kind].lasts_ms};
    } else if (kind == DEDUP) {
        fields.dedup_id = slice_text(body);
    }
    return queue_send(caller, kinds[kind].queue, body, strlen(body), &fields);
}

/* An id begins with 48 bits of the cluster time of its send. */
static int64_t stamp_of(struct message_id id)
{
    return (int64_t)(id.high >> 16);
}

static void judge_stamp(int64_t stamp_ms, int64_t asked_ms)
{
    const int64_t ahead_ms = stamp_ms - host_real_ms();

    if (verdict_count(ledger.verdict) > 0) {
        return;
    }
    if (ahead_ms > truth_ahead_ms(0) + NEAR_MS) {
        violation(ledger.verdict,
                  "cluster time is %" PRId64
                  " ms ahead of the real time, so durations end early",
                  ahead_ms);
    } else if (asked_ms - stamp_ms > truth_behind_ms() + NEAR_MS) {
        violation(ledger.verdict, "cluster time is %" PRId64 " ms behind the real time",
                  asked_ms - stamp_ms);
    }
}

static void send_next(struct caller *caller)
{
    const unsigned number = ledger.count++;
    const unsigned restores = ledger.restores;
    const int64_t asked_ms = host_real_ms();
    struct sent sent;

    CHECK(number < SENDS_MAX);
    ledger.entries[number].period = truth_period();
    ledger.entries[number].asked_ms = clockwork_now();
    sent = send_message(caller, number);
    if (sent.status != HF_OK || restores != ledger.restores) {
        return;
    }
    ledger.entries[number].is_confirmed = true;
    ledger.entries[number].begun_ms = MIN(stamp_of(sent.id), asked_ms);
    ledger.confirmed++;
    if (number < LEDGER_OLD_MESSAGES) {
        ledger.old_ids[number] = sent.id;
    }
    judge_stamp(stamp_of(sent.id), asked_ms);
}

static void send_in_background(void *ctx)
{
    struct caller caller;

    (void)ctx;
    cluster_caller(ledger.cluster, &caller, "ledger");
    for (;;) {
        if (ledger.pause_ms > 0 && ledger.count < SENDS_MAX - 1000) {
            ledger.oldest_open = ledger.count;
            send_next(&caller);
            ledger.oldest_open = SENDS_MAX;
        }
        probe_pause(ledger.pause_ms > 0 ? ledger.pause_ms : 500);
    }
}

void ledger_start(struct cluster *c, struct verdict *v)
{
    ledger.cluster = c;
    ledger.verdict = v;
    ledger.oldest_open = SENDS_MAX;
    cluster_caller(c, &ledger.caller, "ledger");
    for (int kind = 0; kind < KINDS; kind++) {
        CHECK(queue_create(&ledger.caller, kinds[kind].queue, kinds[kind].attributes) ==
              HF_OK);
    }
    CHECK(queue_create(&ledger.caller, "date", "") == HF_OK);
    while (ledger.count < LEDGER_OLD_MESSAGES) {
        send_next(&ledger.caller);
    }
    CHECK(ledger.confirmed == LEDGER_OLD_MESSAGES);
    CHECK(queue_create(&ledger.caller, "consumed", "") == HF_OK);
    keepsakes_store(&ledger.caller);
    ledger_send_each_kind();
    ledger_check_deliveries();
    (void)task_start(send_in_background, NULL);
}

/* The node at the other end may have been killed since the last call, which would fail a send. */
static void reconnect(void)
{
    caller_done(&ledger.caller);
    cluster_caller(ledger.cluster, &ledger.caller, "ledger");
}

void ledger_send_each_kind(void)
{
    reconnect();
    for (int kind = 0; kind < KINDS; kind++) {
        send_next(&ledger.caller);
    }
}

void ledger_pace(int pause_ms)
{
    ledger.pause_ms = pause_ms;
}

uint64_t ledger_old_message(unsigned number)
{
    return ledger.old_ids[number].low;
}

void ledger_read_old_messages(void)
{
    struct op_request request = {
        .op = OP_GET,
        .get = {.queue = slice_text(kinds[FOREVER].queue), .has_id = true, .limit = 1}};
    struct wire *wire = wire_open(ledger.cluster->ports[host_leader() - 1], "ledger");
    struct answer a = {0};

    CHECK(wire != NULL);
    for (unsigned number = 0; number < LEDGER_OLD_MESSAGES; number++) {
        request.get.id = ledger.old_ids[number];
        (void)wire_call(wire, &request, 1000, &a);
    }
    answer_done(&a);
    wire_close(wire);
}

uint64_t ledger_confirmed(void)
{
    return ledger.confirmed;
}

/* ---- backups ---- */

bool ledger_take_backup(void)
{
    const unsigned count = MIN(ledger.count, ledger.oldest_open);

    if (host_leader() == 0 || !operator_take_backup(host_leader())) {
        return false;
    }
    ledger.backup_count = count;
    return true;
}

void ledger_restore(void)
{
    operator_restore();
    truth_note_restore();
    ledger.restores++;
    for (unsigned number = ledger.backup_count; number < ledger.count; number++) {
        ledger.entries[number].is_confirmed = false;
    }
}

/* ---- the checks ---- */

static bool may_have_ended(unsigned number)
{
    const struct entry *entry = &ledger.entries[number];
    const enum kind kind = kind_of(number);

    if (kind != DELAY && kind != DEDUP) {
        return truth_has_run_for(entry->asked_ms, kinds[kind].lasts_ms);
    }
    return host_real_ms() - entry->begun_ms + truth_ahead_ms(entry->period) + NEAR_MS >=
           kinds[kind].lasts_ms;
}

static void note_message(const struct op_message *message)
{
    char body[16] = "";

    memcpy(body, message->body.data, MIN(message->body.len, sizeof body - 1));
    ledger.entries[strtoul(body, NULL, 10) % SENDS_MAX].is_seen = true;
}

static void list_messages(enum kind kind, enum message_state state)
{
    struct op_request request = {.op = OP_PEEK};
    uint8_t cursor[256];
    struct answer a = {0};
    const struct op_receive_reply *page = &a.reply.receive;

    request.peek.queue = slice_text(kinds[kind].queue);
    request.peek.state = state;
    request.peek.limit = 100;
    do {
        const int status = caller_call(&ledger.caller, &request, true, &a);

        if (status != HF_OK) {
            violation(ledger.verdict, "the queue %s cannot be listed: %s",
                      kinds[kind].queue, status_text(status));
            break;
        }
        for (uint32_t i = 0; i < page->count; i++) {
            note_message(&page->messages[i]);
        }
        CHECK(page->cursor.len <= sizeof cursor);
        if (page->cursor.len > 0) {
            memcpy(cursor, page->cursor.data, page->cursor.len);
        }
        request.peek.cursor = slice_of(cursor, page->cursor.len);
    } while (request.peek.cursor.len > 0);
    answer_done(&a);
}

/* A repeat that is rightly stored begins a new window, which only makes later checks lenient. */
static bool is_kept(unsigned number)
{
    if (kind_of(number) != DEDUP) {
        return ledger.entries[number].is_seen || may_have_ended(number);
    }
    return ledger.entries[number].is_seen &&
           (may_have_ended(number) || send_message(&ledger.caller, number).duplicate);
}

void ledger_check_messages(void)
{
    const unsigned count = MIN(ledger.count, ledger.oldest_open);

    reconnect();
    for (unsigned number = 0; number < count; number++) {
        ledger.entries[number].is_seen = false;
    }
    for (int kind = 0; kind < KINDS; kind++) {
        list_messages((enum kind)kind,
                      kind == DELAY ? MESSAGE_SCHEDULED : MESSAGE_READY);
    }
    list_messages(TTL, MESSAGE_PARKED);
    keepsakes_check(&ledger.caller, ledger.verdict);
    for (unsigned number = 0; number < count; number++) {
        if (ledger.entries[number].is_confirmed && !is_kept(number)) {
            violation(
                ledger.verdict,
                "message %u of the queue %s is lost, or its duration has ended after "
                "%" PRId64 " ms",
                number, kinds[kind_of(number)].queue,
                host_real_ms() - ledger.entries[number].begun_ms);
            return;
        }
    }
}

/* The body of a message is the real time of its send. */
static void judge_delivery(const struct taken *taken, int64_t earlier_stamp_ms)
{
    /* Wrong clocks can hide time from every node, so then only cluster time is a measure. */
    const int64_t age_ms =
        truth_a_clock_was_wrong()
            ? earlier_stamp_ms - stamp_of(taken->id)
            : host_real_ms() - strtoll(taken->body, NULL, 10) - NEAR_MS;

    if (age_ms >= TTL_MS) {
        violation(ledger.verdict, "a message is delivered %" PRId64 " ms after its ttl",
                  (int64_t)(age_ms - TTL_MS));
    }
}

void ledger_check_deliveries(void)
{
    const struct op_send_entry fields = {.ttl = {true, TTL_MS}};
    char body[24];

    (void)snprintf(body, sizeof body, "%" PRId64, host_real_ms());
    const struct sent sent =
        queue_send(&ledger.caller, "consumed", body, strlen(body), &fields);
    const struct taken oldest = queue_take(&ledger.caller, "consumed", 0, NO_LEASE);

    if (oldest.any) {
        judge_delivery(&oldest, stamp_of(sent.id));
        (void)queue_settle(&ledger.caller, "consumed", SETTLE_RELEASE, oldest.receipt,
                           NO_DELAY);
    }
}

void ledger_check_date(int64_t tolerance_ms)
{
    const struct op_send_entry date = {.deliver_at = {true, host_real_ms() + DATE_MS}};
    struct taken taken;
    int64_t late_ms;

    reconnect();
    if (queue_send(&ledger.caller, "date", "date", 4, &date).status != HF_OK) {
        violation(ledger.verdict,
                  "a send for a date has failed although nothing is wrong");
        return;
    }
    taken = queue_take(&ledger.caller, "date", 2 * DATE_MS + tolerance_ms, NO_LEASE);
    late_ms = host_real_ms() - date.deliver_at.value;
    if (!taken.any) {
        violation(ledger.verdict,
                  "a message does not come at its date, although the clocks have "
                  "been right for a minute");
    } else if (llabs(late_ms) > tolerance_ms) {
        violation(ledger.verdict, "a message came %" PRId64 " ms after its date",
                  late_ms);
    } else {
        (void)queue_ack(&ledger.caller, "date", taken.receipt);
    }
}
