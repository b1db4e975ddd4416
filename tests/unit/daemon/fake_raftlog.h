/* fake_raftlog.h: a log and a state machine small enough to be seen through, for tests
 * of what stands in front of them. To be included by one source file: it defines the
 * functions of raftlog.h and machine.h that the broker calls, so that the real ones are
 * not linked.
 *
 * Commands wait in a list until fake_apply. A queue is a name and a number of ready
 * messages: a receive takes them, a send and a release add. */
#ifndef HF_TESTS_FAKE_RAFTLOG_H
#define HF_TESTS_FAKE_RAFTLOG_H

#include "proto/check.h"
#include "raftlog/machine/lease/consumer_access.h"
#include "raftlog/machine/admission/room.h"
#include "raftlog/machine/history/explain.h"
#include "raftlog/machine/frozen/activity.h"
#include "raftlog/machine/frozen/frozen.h"
#include "raftlog/machine/frozen/quarantine.h"
#include "raftlog/machine/merged.h"
#include "raftlog/raftlog.h"
#include "tests/lib/test.h"

#define FAKE_QUEUES   8u
#define FAKE_COMMANDS 4096u
#define FAKE_BYTES    (4u << 20)
#define FAKE_COPY_BYTES 1000u /* of a backup */

struct fake_queue {
    const char *name; /* NULL = none */
    uint64_t ready;
    int64_t next_due_ms;
    bool deleted;
    bool purged;
    bool touched;
    bool prompt;
    uint64_t behind_leases; /* Each ack makes one of these messages ready. */
    bool single; /* one consumer at a time */
    uint64_t leased;
    uint64_t active;
    int64_t unused_after_ms;
    uint64_t use_mark;
    uint64_t empty_receives;
};

struct fake_command {
    uint8_t type;
    char actor[LIMIT_ACTOR + 1];
    const uint8_t *body; /* in fake.bytes */
    uint32_t body_len;
    uint32_t records;
    raftlog_done_fn done;
    void *ctx;
};

static struct {
    bool serving;
    bool may_read;
    bool reads_are_cold;
    bool hands_over;
    bool disk_critical;
    bool disk_low;
    int64_t now_ms;
    int64_t date_offset_ms;
    int64_t clock_ms;
    uint32_t level; /* 0 = the highest */
    uint64_t term;
    uint64_t leader_id;
    const char *leader_address;
    int propose_status; /* what raftlog_propose answers */
    int check_status;
    uint32_t topic_subscriptions;
    int copy_status; /* what raftlog_copy_look says */
    int copies;      /* backups that were begun and not ended */
    uint64_t applied;
    uint64_t next_id;
    uint32_t attempts_known; /* of the receives to come: they get one message again */
    uint8_t last_attempt;    /* its last byte */
    bool attempt_took[256];  /* Which attempts took messages, by their last byte. */
    int settle_status;       /* The next settle fails as a whole with this status. */
    uint32_t idle_steps;     /* A selection has this many steps left, and all are idle. */
    bool has_recallable;     /* A recall finds a copy, and its message in the history. */
    int tx_status;           /* The outcome of each transaction. */
    bool filters_match_nothing;
    uint32_t take_max; /* messages that a receive finds together; 0 = all */
    uint32_t sweeps;   /* receives to come that only clear what was purged */
    struct fake_queue queues[FAKE_QUEUES]; /* number = place + 1 */
    struct fake_command commands[FAKE_COMMANDS];
    uint32_t count;
    uint32_t total;            /* proposed since the start */
    uint8_t bytes[FAKE_BYTES]; /* their bodies, without allocating */
    size_t used;
    /* The last ones applied, for a look. */
    struct op_settle last_settle;
    uint32_t last_settle_count;
    uint32_t fired[FAKE_QUEUES + 1]; /* times, by number */
    uint32_t first_fired[64];        /* first queue of each FIRE */
    uint32_t fire_limit;             /* of the last FIRE */
    uint32_t fires;
} fake;

static void fake_reset(void)
{
    memset(&fake, 0, sizeof fake);
    fake.serving = true;
    fake.may_read = true;
    fake.now_ms = 1767323045678;
    fake.clock_ms = 1;
    fake.term = 3;
    fake.leader_address = "";
    for (uint32_t i = 0; i < FAKE_QUEUES; i++) {
        fake.queues[i].next_due_ms = INT64_MAX;
    }
}

static struct fake_queue *fake_find(struct slice name)
{
    for (uint32_t i = 0; i < FAKE_QUEUES; i++) {
        if (fake.queues[i].name != NULL && !fake.queues[i].deleted &&
            slice_equal(name, slice_text(fake.queues[i].name))) {
            return &fake.queues[i];
        }
    }
    return NULL;
}

static struct machine_queue fake_describe(uint32_t place)
{
    const struct fake_queue *q = &fake.queues[place];

    return (struct machine_queue){.number = place + 1,
                                  .ready = q->ready,
                                  .leased = q->leased,
                                  .next_due_ms = q->next_due_ms,
                                  .deleted = q->deleted,
                                  .purged = q->purged,
                                  .prompt = q->prompt,
                                  .awaits_acks = q->behind_leases > 0,
                                  .ends_unused = q->unused_after_ms != 0,
                                  .single = q->single,
                                  .held = q->single && q->leased > 0,
                                  .active = q->active};
}

/* ---- raftlog.h ---- */

int raftlog_propose(struct raftlog *r, const struct command *command,
                    raftlog_done_fn done, void *ctx)
{
    struct fake_command *c = &fake.commands[fake.count];

    (void)r;
    if (fake.propose_status != HF_OK) {
        return fake.propose_status;
    }
    CHECK(fake.count < FAKE_COMMANDS);
    c->type = command->type;
    snprintf(c->actor, sizeof c->actor, "%.*s", (int)command->actor.len,
             (const char *)command->actor.data);
    CHECK(command->body.len <= FAKE_BYTES - fake.used);
    memcpy(fake.bytes + fake.used, command->body.data, command->body.len);
    c->body = fake.bytes + fake.used;
    fake.used += command->body.len;
    c->body_len = command->body.len;
    c->records = command->records;
    c->done = done;
    c->ctx = ctx;
    fake.count++;
    fake.total++;
    return HF_OK;
}

bool raftlog_has_delayed(const struct raftlog *r, const void *ctx)
{
    (void)r;
    (void)ctx;
    return false;
}

struct machine *raftlog_machine(struct raftlog *r)
{
    (void)r;
    return (struct machine *)&fake;
}

bool raftlog_may_show(const struct raftlog *r)
{
    (void)r;
    return true;
}

bool raftlog_serving(const struct raftlog *r)
{
    (void)r;
    return fake.serving;
}

int64_t raftlog_clock_ms(const struct raftlog *r)
{
    (void)r;
    return fake.clock_ms;
}

bool raftlog_read_waits(struct raftlog *r, enum op_code op, struct slice fields,
                        struct raftlog_read_wait *wait)
{
    (void)r;
    (void)op;
    (void)fields;
    (void)wait;
    return fake.reads_are_cold;
}

bool raftlog_may_read(const struct raftlog *r, int64_t since_ms)
{
    (void)r;
    (void)since_ms;
    return fake.may_read;
}

bool raftlog_surely_leads(const struct raftlog *r)
{
    (void)r;
    return fake.may_read;
}

const char *raftlog_problem(const struct raftlog *r)
{
    (void)r;
    return "";
}

int64_t raftlog_date_offset_ms(const struct raftlog *r)
{
    (void)r;
    return fake.date_offset_ms;
}

int64_t raftlog_time_lag_ms(const struct raftlog *r)
{
    (void)r;
    return 0;
}

int64_t raftlog_now_ms(const struct raftlog *r)
{
    (void)r;
    return fake.now_ms;
}

bool raftlog_hands_over(const struct raftlog *r)
{
    (void)r;
    return fake.hands_over;
}

const char *raftlog_leader_address(const struct raftlog *r, uint64_t *node)
{
    (void)r;
    *node = fake.leader_id;
    return fake.leader_address;
}

void raftlog_note_removal(struct raftlog *r)
{
    (void)r;
}

uint64_t raftlog_excess_bytes(const struct raftlog *r)
{
    (void)r;
    return 0;
}

uint64_t raftlog_space_left_bytes(const struct raftlog *r)
{
    (void)r;
    return UINT64_MAX;
}

bool raftlog_lacks_space(const struct raftlog *r, enum space_use use)
{
    (void)r;
    return use == SPACE_FOR_SEND ? fake.disk_low
                                 : fake.disk_critical && use <= SPACE_FOR_ROUTING;
}

enum fire_scope raftlog_fire_scope(const struct raftlog *r, uint32_t queue)
{
    (void)r;
    (void)queue;
    return FIRE_ALL;
}

void raftlog_status(const struct raftlog *r, struct raftlog_status *out)
{
    (void)r;
    *out = (struct raftlog_status){.state = "leader",
                                   .term = fake.term,
                                   .applied = fake.applied,
                                   .disk_free_bytes = 5 << 20,
                                   .disk_why = fake.disk_low ? "node 1 has no room" : ""};
}

int raftlog_digest(struct raftlog *r,
                   void (*done)(void *ctx, int status, uint64_t index, uint64_t digest),
                   void *ctx)
{
    (void)r;
    done(ctx, HF_OK, fake.applied, 0xd16e57);
    return HF_OK;
}

/* A copy is there from the beginning, unless fake.copy_status says otherwise; its bytes
 * are their own offsets. A read waits for fake_copy_read. */
struct raftlog_copy {
    struct raftlog_backup about;
    bool reading;
    uint64_t offset;
    uint32_t len;
    void (*done)(void *ctx, int status, struct slice data);
    void *ctx;
};

static struct raftlog_copy fake_copy;

int raftlog_copy_begin(struct raftlog *r, struct raftlog_copy **out)
{
    (void)r;
    if (fake.copies > 0) {
        return HF_E_CONFLICT;
    }
    fake.copies++;
    fake_copy = (struct raftlog_copy){
        .about = {.node = 1, .index = fake.applied, .term = 3, .digest = 0xd16e57}};
    *out = &fake_copy;
    return HF_OK;
}

bool raftlog_copy_await(struct raftlog_copy *c, void (*started)(void *ctx, int status),
                        void *ctx)
{
    (void)c, (void)started, (void)ctx;
    return false;
}

int raftlog_copy_look(struct raftlog_copy *c, uint64_t *bytes)
{
    (void)c;
    *bytes = FAKE_COPY_BYTES;
    return fake.copy_status;
}

const struct raftlog_backup *raftlog_copy_about(const struct raftlog_copy *c)
{
    return &c->about;
}

int raftlog_copy_read(struct raftlog_copy *c, uint64_t offset, uint32_t len,
                      void (*done)(void *ctx, int status, struct slice data), void *ctx)
{
    CHECK(!c->reading);
    CHECK(offset + len <= FAKE_COPY_BYTES);
    c->reading = true;
    c->offset = offset;
    c->len = len;
    c->done = done;
    c->ctx = ctx;
    return HF_OK;
}

void raftlog_copy_end(struct raftlog_copy *c)
{
    c->reading = false;
    fake.copies--;
}

__attribute__((unused)) static void fake_copy_read(int status)
{
    uint8_t bytes[FAKE_COPY_BYTES];
    struct raftlog_copy *c = &fake_copy;

    CHECK(c->reading);
    for (uint32_t i = 0; i < c->len; i++) {
        bytes[i] = (uint8_t)(c->offset + i);
    }
    c->reading = false;
    c->done(c->ctx, status, slice_of(bytes, c->len));
}

void raftlog_member_add(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                        void *ctx)
{
    (void)r;
    (void)node;
    done(ctx, HF_E_CONFLICT, "another change is under way: try again");
}

void raftlog_member_remove(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                           void *ctx)
{
    (void)r;
    (void)node;
    done(ctx, HF_OK, "");
}

void raftlog_member_promote(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                            void *ctx)
{
    raftlog_member_remove(r, node, done, ctx);
}

void raftlog_transfer(struct raftlog *r, uint64_t node, raftlog_member_fn done,
                      void *ctx)
{
    raftlog_member_remove(r, node, done, ctx);
}

void raftlog_raise_level(struct raftlog *r, raftlog_member_fn done, void *ctx)
{
    raftlog_member_remove(r, 0, done, ctx);
}

int raftlog_read(struct raftlog *r, uint64_t first, uint32_t max_bytes, raftlog_read_fn done,
                 void *ctx)
{
    (void)r;
    (void)first;
    (void)max_bytes;
    (void)done;
    (void)ctx;
    return HF_E_UNAVAILABLE;
}

bool raftlog_is_halted(const struct raftlog *r)
{
    (void)r;
    return false;
}

bool raftlog_failure(const struct raftlog *r, struct raftlog_failure *out)
{
    (void)out;
    return raftlog_is_halted(r);
}

void raftlog_recover(struct raftlog *r, struct raftlog_recovery how, raftlog_recover_fn done,
                     void *ctx)
{
    (void)r;
    (void)how;
    done(ctx, HF_E_UNAVAILABLE, &(struct raftlog_failure){.advice = "this node is not halted"});
}

/* ---- frozen.h: nothing is frozen ---- */

int frozen_check(struct machine *m, const struct op_request *request, struct arena *arena,
                 struct op_error *error)
{
    (void)request;
    return frozen_check_number(m, 0, arena, error);
}

int quarantine_check(struct machine *m, const struct op_request *request,
                     struct arena *arena, struct op_error *error)
{
    (void)m;
    (void)request;
    (void)arena;
    (void)error;
    return HF_OK;
}

struct activity_scope activity_begin(struct machine *m, const struct op_request *request)
{
    (void)request;
    return (struct activity_scope){.watched = m};
}

struct activity_scope activity_begin_offer(struct machine *m, enum op_code op, uint32_t queue)
{
    (void)op;
    (void)queue;
    return (struct activity_scope){.watched = m};
}

void activity_end(struct machine *m, const struct activity_scope *scope)
{
    (void)m;
    (void)scope;
}

int frozen_check_number(struct machine *m, uint32_t queue, struct arena *arena,
                        struct op_error *error)
{
    (void)m;
    (void)queue;
    (void)arena;
    (void)error;
    return HF_OK;
}

/* ---- machine.h ---- */

uint64_t machine_applied(const struct machine *m)
{
    (void)m;
    return fake.applied;
}

struct op_stamp machine_stamp(const struct machine *m)
{
    (void)m;
    return (struct op_stamp){.term = 3, .index = fake.applied};
}

uint64_t machine_applied_term(const struct machine *m)
{
    (void)m;
    return 3;
}

void machine_queue_churn(const struct machine *m, uint64_t *made, uint64_t *deleted)
{
    (void)m;
    *made = 0;
    *deleted = 0;
}

bool machine_queue_use(struct machine *m, uint32_t queue, struct machine_use *out)
{
    const struct fake_queue *q = &fake.queues[queue - 1];

    (void)m;
    *out = (struct machine_use){
        .name = slice_text(q->name), .after_ms = q->unused_after_ms, .mark = q->use_mark};
    return !q->deleted && q->unused_after_ms != 0;
}

void machine_note_empty_receive(struct machine *m, uint32_t queue)
{
    (void)m;
    fake.queues[queue - 1].empty_receives++;
}

int machine_find_queue(struct machine *m, struct slice name, struct machine_queue *out)
{
    struct fake_queue *q = fake_find(name);

    (void)m;
    if (q == NULL) {
        return HF_E_QUEUE_NOT_FOUND;
    }
    *out = fake_describe((uint32_t)(q - fake.queues));
    return HF_OK;
}

size_t machine_take_touched(struct machine *m, struct machine_queue *out,
                            size_t capacity)
{
    size_t n = 0;

    (void)m;
    for (uint32_t i = 0; i < FAKE_QUEUES && n < capacity; i++) {
        if (fake.queues[i].touched) {
            fake.queues[i].touched = false;
            out[n++] = fake_describe(i);
        }
    }
    return n;
}

void machine_each_queue(struct machine *m,
                        void (*each)(void *ctx, const struct machine_queue *q),
                        void *ctx)
{
    (void)m;
    for (uint32_t i = 0; i < FAKE_QUEUES; i++) {
        if (fake.queues[i].name != NULL) {
            struct machine_queue q = fake_describe(i);

            each(ctx, &q);
        }
    }
}

int machine_check(struct machine *m, const struct op_request *request,
                  struct op_error *error)
{
    (void)m;
    (void)request;
    error->status = fake.check_status;
    return fake.check_status;
}

uint32_t machine_records(struct machine *m, const struct op_request *request)
{
    (void)m;
    return command_records(request) *
           (request->op == OP_PUBLISH ? 1 + fake.topic_subscriptions : 1);
}

uint32_t machine_search_records(struct machine *m, uint32_t queue, uint32_t max,
                                struct slice filter, const struct op_topic_check *check)
{
    (void)m;
    (void)max;
    (void)queue;
    (void)filter;
    (void)check;
    return 0;
}

/* No topic holds messages here: see tests/cluster/held.py. */
bool machine_find_checks(struct machine *m, struct slice topic, struct machine_queue *out)
{
    (void)m;
    (void)topic;
    (void)out;
    return false;
}

void machine_observe_endings(struct machine *m, machine_ending_fn on_ending, void *ctx)
{
    (void)m, (void)on_ending, (void)ctx;
}

bool machine_was_cancelled(struct machine *m, uint64_t id)
{
    (void)m, (void)id;
    return false;
}

const char *machine_ensure_changes(struct machine *m, const struct op_queue_create *op)
{
    (void)m, (void)op;
    return NULL;
}

bool machine_knows_consumer(struct machine *m, struct slice session)
{
    (void)m, (void)session;
    return false;
}

bool consumer_is_open_to(struct machine *m, struct slice session, struct slice user,
                         bool (*allows)(const void *ctx, struct slice queue),
                         const void *ctx)
{
    (void)m, (void)session, (void)user, (void)allows, (void)ctx;
    return true;
}

bool machine_topic_is_restricted(struct machine *m, struct slice topic)
{
    (void)m, (void)topic;
    return false;
}

bool machine_may_continue(struct machine *m, const struct op_receive *op)
{
    (void)m, (void)op;
    return true;
}

bool machine_may_check(struct machine *m, uint32_t queue, const struct op_topic_check *check)
{
    (void)m, (void)queue, (void)check;
    return true;
}

bool machine_holds_timer(struct machine *m, struct slice topic, struct slice key, struct slice user)
{
    (void)user;
    (void)m;
    (void)topic;
    (void)key;
    return false;
}

int machine_recall_cancels(struct machine *m, const struct op_topic_recall *op, struct slice user,
                           struct arena *arena, struct op_tx *tx, struct op_error *error)
{
    static struct op_cancel cancel = {.has_id = true, .id = {.low = 1}};
    static struct op_tx_item item = {.kind = TX_CANCEL, .cancel = &cancel};

    (void)user;
    (void)m;
    (void)op;
    (void)arena;
    item.queue = slice_text("a");
    *tx = (struct op_tx){.items = &item, .count = 1};
    return error->status = fake.has_recallable ? HF_OK : HF_E_NOT_FOUND;
}

int machine_recall_kept(struct machine *m, const struct op_topic_recall *op, struct slice user,
                        struct arena *arena, struct slice *ids, struct op_error *error)
{
    *ids = slice_text("eight by");
    return machine_recall_cancels(m, op, user, arena, &(struct op_tx){0}, error);
}

/* There are no push targets, redrives or expendable messages either. */
bool machine_may_push(struct machine *m, uint32_t queue, uint64_t version)
{
    (void)m;
    (void)queue;
    (void)version;
    return true;
}

uint64_t machine_push_version(const struct machine *m, uint32_t queue)
{
    (void)m;
    (void)queue;
    return 0;
}

bool machine_find_push_target(struct machine *m, struct slice queue,
                              struct machine_push_target *out)
{
    (void)m;
    (void)queue;
    (void)out;
    return false;
}

void machine_each_push_target(struct machine *m,
                              void (*each)(void *ctx, struct slice queue,
                                           const struct machine_push_target *target),
                              void *ctx)
{
    (void)m;
    (void)each;
    (void)ctx;
}

void machine_push_list(struct machine *m, const struct op_push_list *op, int64_t now_ms,
                       struct arena *arena, struct op_reply *reply)
{
    (void)m;
    (void)op;
    (void)now_ms;
    (void)arena;
    (void)reply;
}

void machine_redrive_list(struct machine *m, const struct op_redrive_list *op,
                          struct arena *arena, struct op_reply *reply)
{
    (void)m;
    (void)op;
    (void)arena;
    (void)reply;
}

bool machine_redrive_origins(struct machine *m, struct slice source, struct slice filter,
                             bool (*allows)(const void *ctx, struct slice queue),
                             const void *ctx)
{
    (void)m;
    (void)source;
    (void)filter;
    (void)allows;
    (void)ctx;
    return true;
}

bool room_find_expendable(struct machine *m, const struct shortage *shortage, int64_t now_ms,
                          struct expendable *out)
{
    (void)m;
    (void)shortage;
    (void)now_ms;
    (void)out;
    return false;
}

bool room_find_shortage(struct machine *m, uint32_t place, struct shortage *out)
{
    (void)m;
    (void)place;
    (void)out;
    return false;
}

bool room_serves_drain(struct machine *m, const struct op_request *request)
{
    (void)m;
    (void)request;
    return false;
}

bool room_may_overfill_topic(struct machine *m, struct slice topic,
                             bool (*may)(void *, struct machine *, struct slice), void *ctx)
{
    (void)m;
    (void)topic;
    (void)may;
    (void)ctx;
    return true;
}

void room_report(struct machine *m, uint32_t queue, bool cluster_is_full, struct room_report *out)
{
    (void)m;
    (void)queue;
    (void)cluster_is_full;
    *out = (struct room_report){0};
}

bool room_blame_group(const struct machine *m, const struct op_request *request,
                      uint64_t room_bytes, char text[ROOM_BLAME_BYTES])
{
    (void)m;
    (void)request;
    (void)room_bytes;
    (void)text;
    return false;
}

int64_t machine_oldest_lease_ms(struct machine *m, struct slice queue, int64_t now_ms)
{
    (void)m;
    (void)queue;
    (void)now_ms;
    return 0;
}

uint64_t machine_store_bytes(const struct machine *m)
{
    (void)m;
    return 0;
}

uint32_t machine_level(const struct machine *m)
{
    (void)m;
    return fake.level != 0 ? fake.level : LEVEL_HIGHEST;
}

bool machine_knows_attempt(struct machine *m, const struct op_receive *op)
{
    (void)m;
    return op->attempt.data != NULL && fake.attempts_known > 0;
}

/* The end of leases is tested with the real machine, in tests/doors/api/streams.py. */
void machine_observe_leases(struct machine *m, machine_lease_fn on_lease, void *ctx)
{
    (void)m;
    (void)on_lease;
    (void)ctx;
}

uint64_t machine_leased_message(struct machine *m, uint32_t queue, struct slice receipt)
{
    (void)m;
    (void)queue;
    (void)receipt;
    return 0;
}

uint64_t machine_receiver(const struct op_receive *op)
{
    return op->attempt.data != NULL ? op->attempt.data[0] : 0;
}

bool machine_may_receive(struct machine *m, uint32_t queue, struct slice filter,
                         bool whole)
{
    (void)m;
    (void)queue;
    (void)whole;
    return filter.data == NULL || !fake.filters_match_nothing;
}

/* A large answer: one message of the limit's size. */
static void fake_peek(const struct op_peek *op, struct op_reply *reply)
{
    static uint8_t body[1u << 20];
    static struct op_message message;

    message.id.low = 1;
    message.queue = op->queue;
    message.body = slice_of(body, op->limit * 1000);
    message.state = MESSAGE_READY;
    message.priority = 8;
    reply->receive.messages = &message;
    reply->receive.count = 1;
}

bool machine_count_dead_letters(struct machine *m, uint32_t budget)
{
    (void)m, (void)budget;
    return false;
}

void machine_topic_show(struct machine *m, const struct op_topic_show *op,
                        struct arena *arena, struct op_reply *reply)
{
    (void)m, (void)op, (void)arena;
    reply->error.status = HF_E_NOT_FOUND;
}

struct slice machine_queue_label(struct machine *m, struct slice queue, struct slice label)
{
    (void)m, (void)queue, (void)label;
    return (struct slice){0};
}

uint32_t machine_count_queues(struct machine *m, struct slice prefix, uint32_t most)
{
    (void)m, (void)prefix, (void)most;
    return 0;
}

struct slice machine_dead_letter_queue(struct machine *m, struct slice name)
{
    (void)m, (void)name;
    return (struct slice){0};
}

int machine_explain(struct machine *m, const struct op_explain *op, int64_t now_ms,
                    struct arena *arena, struct explanation *out, struct op_error *error)
{
    (void)m, (void)op, (void)now_ms, (void)arena, (void)out;
    return error->status = HF_E_UNSUPPORTED;
}

uint64_t machine_read_mark(const struct machine *m)
{
    (void)m;
    return 0;
}

bool machine_read_is_spent(const struct machine *m, uint64_t mark)
{
    (void)m, (void)mark;
    return false;
}

/* It takes three steps. */
bool machine_grant_dependents_step(struct machine *m, const struct op_grant_dependents *op,
                                   struct machine_dependents_search *search,
                                   struct arena *arena, struct op_reply *reply)
{
    (void)m, (void)op, (void)reply;
    assert_non_null(arena_get(arena, 100));
    return ++search->phase == 3;
}

bool machine_answer_step(struct machine *m, const struct op_request *request,
                         int64_t now_ms, struct arena *arena, struct op_reply *reply)
{
    const struct slice cursor = slice_text("next");

    (void)m, (void)now_ms, (void)arena;
    if (fake.idle_steps == 0) {
        return false;
    }
    const bool more = --fake.idle_steps > 0;

    if (request->op == OP_QUEUE_PURGE || request->op == OP_QUEUE_PURGE_GROUP) {
        reply->count.more = more;
    } else if (more) {
        reply->failed.cursor = cursor;
    }
    return true;
}

void machine_read(struct machine *m, const struct op_request *request, int64_t now_ms,
                  struct arena *arena, struct op_reply *reply)
{
    static struct op_queue_info info = {.ready = 7};

    (void)m, (void)now_ms, (void)arena;
    switch (request->op) {
    case OP_PEEK:
        fake_peek(&request->peek, reply);
        break;
    case OP_GET:
        reply->error.status =
            request->get.has_id ? HF_E_MESSAGE_NOT_FOUND : HF_E_UNSUPPORTED;
        break;
    case OP_SCHEDULE_COUNT:
        reply->schedule_count.total = 5;
        break;
    case OP_RECUR_LIST:
        reply->recur_list.more = true;
        break;
    default:
        info.name = slice_text("read");
        reply->queue_list.queues = &info;
        reply->queue_list.count = 1;
        break;
    }
}

/* ---- applying ---- */

/* A receipt that tells which one it is: all bytes are its number. */
static struct slice fake_receipt(uint8_t bytes[RECEIPT_BYTES], uint64_t number)
{
    memset(bytes, (int)number, RECEIPT_BYTES);
    return slice_of(bytes, RECEIPT_BYTES);
}

static void fake_apply_receive(const struct op_receive *op, struct op_reply *reply)
{
    static uint8_t receipts[LIMIT_BATCH][RECEIPT_BYTES];
    static struct op_message messages[LIMIT_BATCH];
    uint32_t n = 0;
    bool again = op->attempt.data != NULL && fake.attempts_known > 0;

    memset(messages, 0, sizeof messages);
    if (op->attempt.data != NULL) {
        fake.last_attempt = op->attempt.data[op->attempt.len - 1];
    }
    if (op->after_attempt.data != NULL && !fake.attempt_took[op->after_attempt.data[15]]) {
        return;
    }
    if (again) {
        fake.attempts_known--;
        messages[0] = (struct op_message){.id.low = 1,
                                          .queue = op->queues[0],
                                          .priority = 8,
                                          .state = MESSAGE_LEASED,
                                          .receipt = fake_receipt(receipts[0], 1)};
        n = 1;
    }
    for (uint32_t i = 0; i < op->queue_count && !again; i++) {
        struct fake_queue *q = fake_find(op->queues[i]);

        if (q == NULL) {
            reply->error.status = HF_E_QUEUE_NOT_FOUND;
            return;
        }
        if (fake.sweeps > 0 && q->ready > 0) {
            fake.sweeps--;
            q->touched = true;
            break;
        }
        if (q->single && q->leased > 0 &&
            (q->active == 0 || q->active != machine_receiver(op))) {
            continue;
        }
        while (q->ready > 0 && n < op->max && (fake.take_max == 0 || n < fake.take_max)) {
            q->ready--;
            q->leased++;
            q->active = machine_receiver(op);
            q->touched = true;
            messages[n].id.low = ++fake.next_id;
            messages[n].queue = op->queues[i];
            messages[n].priority = 8;
            messages[n].state = MESSAGE_LEASED;
            messages[n].body = slice_text("body");
            messages[n].receipt = fake_receipt(receipts[n], fake.next_id);
            n++;
        }
    }
    if (op->attempt.data != NULL && n > 0) {
        fake.attempt_took[fake.last_attempt] = true;
    }
    reply->receive.messages = messages;
    reply->receive.count = n;
}

static void fake_apply_send(const struct op_send *op, struct op_reply *reply)
{
    static struct op_send_result results[LIMIT_BATCH];
    struct fake_queue *q = fake_find(op->queue);

    if (q == NULL) {
        reply->error.status = HF_E_QUEUE_NOT_FOUND;
        return;
    }
    memset(results, 0, sizeof results);
    for (uint32_t i = 0; i < op->count; i++) {
        results[i].id.low = ++fake.next_id;
        results[i].state = MESSAGE_READY;
    }
    q->ready += op->count;
    q->touched = true;
    reply->send.results = results;
    reply->send.count = op->count;
}

static void fake_apply_settle(const struct op_settle *op, struct op_reply *reply)
{
    static struct op_settle_result results[LIMIT_BATCH];
    struct fake_queue *q = fake_find(op->queue);

    if (fake.settle_status != HF_OK) {
        reply->error.status = fake.settle_status;
        fake.settle_status = HF_OK;
        return;
    }
    if (q != NULL && op->kind == SETTLE_ACK && q->behind_leases >= op->count) {
        q->behind_leases -= op->count;
        q->ready += op->count;
        q->touched = true;
    }
    fake.last_settle =
        *op; /* its slices are dead after the call: look at numbers only */
    fake.last_settle_count += op->count;
    if (q != NULL && op->kind == SETTLE_RELEASE) {
        q->ready += op->count;
        q->touched = true;
    }
    if (q != NULL && op->kind != SETTLE_EXTEND) {
        q->leased -= op->count < q->leased ? op->count : q->leased;
        q->touched |= q->single;
    }
    memset(results, 0, sizeof results);
    reply->settle.results = results;
    reply->settle.count = op->count;
}

static void fake_apply_fire(struct slice body)
{
    uint32_t queues[LIMIT_FIRE];
    uint32_t count = 0;

    assert_int_equal(
        command_unpack_fire(body, &fake.fire_limit, queues, LIMIT_FIRE, &count), HF_OK);
    assert_true(count > 0);
    fake.first_fired[fake.fires++ % 64] = queues[0];
    for (uint32_t i = 0; i < count; i++) {
        fake.fired[queues[i]]++;
        fake.queues[queues[i] - 1].touched = true;
    }
}

static void fake_apply_request(const struct op_request *request, struct op_reply *reply)
{
    switch (request->op) {
    case OP_RECEIVE:
        fake_apply_receive(&request->receive, reply);
        break;
    case OP_SEND:
        fake_apply_send(&request->send, reply);
        break;
    case OP_SETTLE:
        fake_apply_settle(&request->settle, reply);
        break;
    case OP_TX:
        reply->error.status = fake.tx_status;
        reply->tx.count = request->tx.count;
        break;
    default:
        break;
    }
}

static void fake_outcome(const struct fake_command *c, struct op_reply *reply)
{
    struct slice body = slice_of(c->body, c->body_len);
    struct op_error error = {0};
    struct op_request request;
    struct arena arena;
    uint32_t left;

    memset(reply, 0, sizeof *reply);
    reply->stamp = (struct op_stamp){3, ++fake.applied, fake.now_ms};
    if (c->type == COMMAND_FIRE) {
        fake_apply_fire(body);
        c->done(c->ctx, HF_OK, reply);
        return;
    }
    if (c->type == COMMAND_GRACE) {
        c->done(c->ctx, HF_OK, reply);
        return;
    }
    arena_init(&arena, 8u << 20);
    reply->op = c->type;
    assert_int_equal(
        op_decode_fields(body, (enum op_code)c->type, &arena, &request, &error), HF_OK);
    left = merged_count(&request);
    merged_first(&request);
    while (left-- > 0) {
        struct op_reply own = *reply;

        fake_apply_request(&request, &own);
        own.has_next = left > 0;
        c->done(c->ctx, HF_OK, &own);
        if (own.has_next) {
            merged_next(&request);
        }
    }
    arena_done(&arena);
}

/* The requests in the commands that are proposed now. */
__attribute__((unused)) static uint32_t fake_requests(void)
{
    uint32_t requests = 0;
    struct arena arena;

    arena_init(&arena, 8u << 20);
    for (const struct fake_command *c = fake.commands; c < fake.commands + fake.count; c++) {
        struct op_error error = {0};
        struct op_request request;

        assert_int_equal(op_decode_fields(slice_of(c->body, c->body_len), (enum op_code)c->type,
                                          &arena, &request, &error),
                         HF_OK);
        requests += merged_count(&request);
    }
    arena_done(&arena);
    return requests;
}

/* Apply, or end with `status`, everything that is proposed now. */
static uint32_t fake_finish(int status)
{
    static struct fake_command batch[FAKE_COMMANDS];
    uint32_t count = fake.count;

    memcpy(batch, fake.commands, count * sizeof *batch);
    fake.count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct op_reply reply;

        if (status == HF_OK) {
            fake_outcome(&batch[i], &reply);
        } else {
            batch[i].done(batch[i].ctx, status, NULL);
        }
    }
    if (fake.count == 0) {
        fake.used = 0;
    }
    return count;
}

#endif
