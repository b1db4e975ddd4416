/* test_many_queues.c: what a message costs LMDB does not grow with the number of queues in use. */
#include "tests/lib/rig.h"

#include "proto/bytes.h"
#include "raftlog/level.h"
#include "raftlog/machine/lease/attempt.h"
#include "tests/lib/test.h"

#define IN_FLIGHT     64U
#define MESSAGES      (500 * IN_FLIGHT)
#define BACKLOG_EVERY 100U /* queues; such a queue is idle */
#define MOST_PER_STEP 2048U

static uint64_t draw(uint64_t *state)
{
    *state = machine_mix(*state, 1);
    return *state;
}

static const char *name_of(uint32_t queue)
{
    static char name[16];

    (void)snprintf(name, sizeof name, "q%u", queue);
    return name;
}

/* Between the queues stand others whose ready and scheduled messages are in LMDB. */
static void create_queues(struct rig *r, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(rig_create(r, name_of(i)), HF_OK);
        if (i % BACKLOG_EVERY == 0) {
            assert_int_equal(rig_create(r, name_of(count + i)), HF_OK);
            (void)rig_send(r, name_of(count + i), "ready");
            (void)rig_send_delayed(r, name_of(count + i), "scheduled", 3600000);
        }
        rig_fresh(r);
    }
    rig_checkpoint(r);
}

/* It asks for more messages than there are, under a random attempt id. */
static struct op_receive_reply *receive(struct rig *r, uint32_t queue, uint64_t *random)
{
    struct slice name = slice_text(name_of(queue));
    uint8_t attempt[ATTEMPT_ID_BYTES];
    struct op_request request = {
        .op = OP_RECEIVE,
        .receive = {.queues = &name,
                    .queue_count = 1,
                    .max = IN_FLIGHT,
                    .attempt = slice_of(attempt, sizeof attempt)}};

    bytes_put_u64(attempt, draw(random));
    bytes_put_u64(attempt + 8, draw(random));
    return &rig_apply(r, &request)->receive;
}

static void send_receive_and_ack(struct rig *r, const uint32_t queues[IN_FLIGHT],
                                 uint64_t *random)
{
    const struct op_receive_reply *got[IN_FLIGHT];
    uint32_t acked = 0;

    for (uint32_t i = 0; i < IN_FLIGHT; i++) {
        (void)rig_send(r, name_of(queues[i]), "x");
    }
    for (uint32_t i = 0; i < IN_FLIGHT; i++) {
        got[i] = receive(r, queues[i], random);
    }
    for (uint32_t i = 0; i < IN_FLIGHT; i++) {
        for (uint32_t k = 0; k < got[i]->count; k++) {
            acked += rig_settle(r, name_of(queues[i]), SETTLE_ACK,
                                got[i]->messages[k].receipt, -1)
                         ->error.status == HF_OK;
        }
    }
    assert_int_equal(acked, IN_FLIGHT);
    rig_fresh(r);
}

/* Returns the number of messages. They visit the queues in turn, but not in order. */
static uint32_t use_queues(struct rig *r, uint32_t count, uint32_t messages,
                           uint64_t *random)
{
    uint32_t queues[IN_FLIGHT];
    uint32_t done = 0;

    while (done < messages) {
        for (uint32_t i = 0; i < IN_FLIGHT; i++) {
            queues[i] = (uint32_t)((uint64_t)done++ * 7919 % count);
        }
        send_receive_and_ack(r, queues, random);
    }
    return done;
}

static uint64_t bytes_written(void)
{
    FILE *f = fopen("/proc/self/io", "r");
    char line[128];
    uint64_t bytes = 0;

    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, "wchar:", 6) == 0) {
            bytes = strtoull(line + 6, NULL, 10);
        }
    }
    assert_int_equal(fclose(f), 0);
    return bytes;
}

/* Between two checkpoints, LMDB only gets the record of each receive, in full pages. */
static void expect_costs(struct rig *r, uint32_t count)
{
    const struct store *store = r->machine->store;
    uint64_t random = 1;
    uint64_t seeks;
    uint64_t writes;
    uint64_t bytes;

    create_queues(r, count);
    (void)use_queues(r, count, count,
                     &random); /* the first use of a queue may search */
    seeks = store_filed_seeks_total(store);
    writes = store_filed_writes_total(store);
    bytes = bytes_written();
    assert_int_equal(use_queues(r, count, MESSAGES, &random), MESSAGES);
    assert_in_range(store_filed_seeks_total(store) - seeks, 0, MESSAGES / 20);
    assert_in_range(store_filed_writes_total(store) - writes, 0,
                    MESSAGES + MESSAGES / 20);
    assert_in_range(bytes_written() - bytes, 0, 100 * MESSAGES);
}

static void one_queue_needs_no_search(void **state)
{
    expect_costs(*state, 1);
}

static void a_thousand_queues_need_no_search(void **state)
{
    expect_costs(*state, 1000);
}

static void twenty_thousand_queues_need_no_search(void **state)
{
    expect_costs(*state, 20000);
}

/* Its messages were in LMDB once, and have been consumed. */
static void a_drained_queue_needs_no_search(void **state)
{
    struct rig *r = *state;
    uint64_t random = 1;
    uint64_t seeks;

    create_queues(r, 1000);
    for (uint32_t i = 0; i < 1000; i++) {
        (void)rig_send(r, name_of(i), "x");
    }
    rig_checkpoint(r);
    for (uint32_t i = 0; i < 1000; i++) {
        assert_int_equal(receive(r, i, &random)->count, 1);
    }
    (void)use_queues(r, 1000, 1000, &random);
    seeks = store_filed_seeks_total(r->machine->store);
    (void)use_queues(r, 1000, 2000, &random);
    assert_in_range(store_filed_seeks_total(r->machine->store) - seeks, 0, 100);
}

/* The counters of many queues are written in short steps before a commit. The steps end even if
 * clients change the queues just as fast, and no change is lost. */
static void counters_are_written_in_steps(void **state)
{
    const uint32_t count = 4 * MOST_PER_STEP;
    struct rig *r = *state;
    uint64_t random = 1;
    uint64_t sent = 0;
    uint64_t before;
    uint32_t steps = 0;

    create_queues(r, count);
    sent += use_queues(r, count, count, &random);
    do {
        assert_in_range(++steps, 1, 20);
        sent += use_queues(r, count, count, &random);
    } while (machine_prepare_commit(r->machine));
    rig_checkpoint(r);

    sent += use_queues(r, count, count, &random);
    before = machine_store_writes(r->machine);
    while (machine_prepare_commit(r->machine)) {
        assert_in_range(machine_store_writes(r->machine) - before, 0, MOST_PER_STEP);
        before = machine_store_writes(r->machine);
    }
    rig_checkpoint(r);
    assert_in_range(machine_store_writes(r->machine) - before, 0, MOST_PER_STEP / 2);

    rig_reopen(r);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(
            queue_find(&r->machine->queues, slice_text(name_of(i)))->acked_total,
            sent / count);
    }
}

#define T(f) cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown_sound)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(one_queue_needs_no_search),
        T(a_thousand_queues_need_no_search),
        T(twenty_thousand_queues_need_no_search),
        T(a_drained_queue_needs_no_search),
        T(counters_are_written_in_steps),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
