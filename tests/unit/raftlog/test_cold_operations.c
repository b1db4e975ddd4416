/* test_cold_operations.c: no operation of the specification waits for the disk for the messages or ids
 * that it names or lists.
 *
 * Requests are made from the table of fields, so a new operation is tried without a line here. Their
 * queue, topic, id and key are those of a cold state with messages in every state. test_preload.c has
 * the requests that need more, such as a receipt. The allowed faults are those of the small trees and
 * the ends of the large ones, which a running node has in memory. */
#include "raftlog/level.h"
#include "raftlog/machine/preload/plan.h"
#include "tests/lib/aged.h"
#include "tests/lib/cold.h"
#include "tests/lib/op_random.h"
#include "tests/lib/test.h"

#define BATCH      100U
#define PER_STATE  2000U
#define REQUESTS   80U
#define FAULTS_MAX 32
#define HOUR_MS    3600000LL
#define QUEUE      slice_text("q")
#define TOPIC      slice_text("t")

enum stage { ACKED, PARKED, RETRYING, LEASED, READY, SCHEDULED, HELD, STAGES };

static struct preload_plan plan;
static struct message_id ids[STAGES * PER_STATE];

static void preload(struct rig *r, struct slice entry)
{
    (void)rig_preload(r, &plan, entry, cold_run_preload);
}

static void add_batch(struct rig *r, uint32_t first)
{
    static const enum settle_kind kinds[] = {
        [ACKED] = SETTLE_ACK, [PARKED] = SETTLE_REJECT, [RETRYING] = SETTLE_FAIL};
    const enum stage stage = (enum stage)(first / PER_STATE);
    struct op_send_entry entries[BATCH];
    struct aged_id names[BATCH];
    const struct op_request send = {
        .op = OP_SEND, .send = {.queue = QUEUE, .entries = entries, .count = BATCH}};
    const struct op_request publish = {.op = OP_PUBLISH,
                                       .publish = {.topic = TOPIC,
                                                   .entries = entries,
                                                   .count = BATCH,
                                                   .route_when_due = true}};
    const struct op_receive_reply *got;
    const struct op_reply *reply;

    for (uint32_t i = 0; i < BATCH; i++) {
        entries[i] =
            aged_job(&names[i], first + i,
                     AGED_DEDUP | AGED_KEY | (stage >= SCHEDULED ? AGED_TIMEOUT : 0));
    }
    reply = rig_apply(r, stage == HELD ? &publish : &send);
    assert_int_equal(reply->error.status, HF_OK);
    for (uint32_t i = 0; i < BATCH; i++) {
        ids[first + i] = stage == HELD ? reply->publish.results[i].topic_message_id
                                       : reply->send.results[i].id;
    }
    got = stage <= LEASED ? rig_receive_for(r, "q", BATCH, HOUR_MS) : NULL;
    for (uint32_t i = 0; stage < LEASED && i < BATCH; i++) {
        assert_int_equal(rig_settle(r, "q", kinds[stage], got->messages[i].receipt,
                                    stage == RETRYING ? HOUR_MS : -1)
                             ->error.status,
                         HF_OK);
    }
    rig_fresh(r);
}

static void fill(struct rig *r)
{
    r->config.run_records = 0; /* As on a node. */
    rig_reopen(r);
    assert_int_equal(rig_create_with(r, "q", "retain_acked", HOUR_MS, NULL), HF_OK);
    assert_int_equal(rig_apply(r, &(struct op_request){.op = OP_TOPIC_CREATE,
                                                       .topic_create.topic = TOPIC})
                         ->error.status,
                     HF_OK);
    for (uint32_t first = 0; first < STAGES * PER_STATE; first += BATCH) {
        add_batch(r, first);
    }
    rig_checkpoint(r);
    r->now_ms += 60000; /* Pages that were written just now would still be cached. */
}

/* Point the request at one message of the state. */
static void aim(struct op_request *request, struct aged_id *room, uint32_t turn)
{
    const struct record *record = record_of_request(request->op);
    uint64_t number = aged_pick(turn, (uint64_t)HELD * PER_STATE);

    for (const struct field *f = record->fields; f < record->fields + record->count;
         f++) {
        void *member = (uint8_t *)&request->hello + f->offset;
        struct slice *text = member;

        if (f->number == FIELD_QUEUE && text->data != NULL) {
            *text = QUEUE;
        } else if (f->number == FIELD_TOPIC && text->data != NULL) {
            *text = TOPIC;
            number = (uint64_t)HELD * PER_STATE + aged_pick(turn, PER_STATE);
        } else if (f->number == FIELD_KEY && text->data != NULL) {
            *text = aged_id(room, number);
        } else if (f->number == FIELD_CURSOR) {
            *text = (struct slice){NULL, 0};
        } else if (f->kind == KIND_ID || f->kind == KIND_OPTIONAL_ID) {
            *(struct message_id *)member = ids[number];
        }
    }
}

static long count_faults(struct rig *r, unsigned op)
{
    struct dice dice = {0x9e3779b97f4a7c15ULL};
    long before;

    cold_go_back(r);
    plan = (struct preload_plan){.reads_disk = true};
    r->before_apply = preload;
    before = cold_faults();
    for (uint32_t turn = 0; turn < REQUESTS; turn++) {
        struct op_request request;
        struct aged_id key;

        op_random_request(&dice, op, turn % 2 == 0 ? OP_FILL_REQUIRED : OP_FILL_RANDOM,
                          &r->arena, &request);
        aim(&request, &key, turn);
        if (op_is_read(request.op)) {
            (void)cold_read(r, &plan, &request);
        } else {
            (void)rig_apply(r, &request);
        }
        rig_fresh(r);
    }
    requests_done(&plan.requests);
    return cold_faults() - before;
}

static void every_operation_is_preloaded(void **state)
{
    uint32_t failed = 0;

    fill(*state);
    for (uint32_t i = 0; i < op_all_count; i++) {
        const enum op_code op = (enum op_code)op_all[i];
        const long faults =
            op_is_logged(op) || op_is_read(op) ? count_faults(*state, op) : 0;

        if (faults > FAULTS_MAX / 2) {
            print_message("%s: %ld faults in %u requests\n", op_name(op), faults,
                          REQUESTS);
        }
        failed += faults > FAULTS_MAX;
    }
    assert_int_equal(failed, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(every_operation_is_preloaded, rig_setup,
                                        rig_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
