/* test_topic.c: topics, subscriptions, filters, and publishes that reach every queue or
 * none. */
#include "raftlog/machine/counter.h"
#include "proto/pack.h"
#include "raftlog/rules/filter.h"
#include "raftlog/machine/state.h"
#include "tests/lib/rig.h"
#include "tests/lib/test.h"

static struct op_reply *ask(struct rig *r, enum op_code op, const char *topic,
                            const char *queue, const char *filter)
{
    struct op_request request = {.op = op};

    switch (op) {
    case OP_TOPIC_CREATE:
        request.topic_create.topic = slice_text(topic);
        break;
    case OP_TOPIC_DELETE:
        request.topic_delete.topic = slice_text(topic);
        request.topic_delete.force = queue != NULL;
        break;
    case OP_TOPIC_SUBSCRIBE:
        request.topic_subscribe.topic = slice_text(topic);
        request.topic_subscribe.queue = slice_text(queue);
        if (filter != NULL) {
            request.topic_subscribe.filter = slice_text(filter);
        }
        break;
    default:
        request.topic_unsubscribe.topic = slice_text(topic);
        request.topic_unsubscribe.queue = slice_text(queue);
        break;
    }
    return rig_apply(r, &request);
}

static struct op_publish_result *publish_entry(struct rig *r, const char *topic,
                                               const struct op_send_entry *entry)
{
    struct op_send_entry copy = *entry;
    struct op_request request = {.op = OP_PUBLISH};
    struct op_reply *reply;

    request.publish.topic = slice_text(topic);
    request.publish.entries = &copy;
    request.publish.count = 1;
    reply = rig_apply(r, &request);
    assert_int_equal(reply->error.status, HF_OK);
    assert_int_equal(reply->publish.count, 1);
    return &reply->publish.results[0];
}

static struct op_publish_result *publish(struct rig *r, const char *topic,
                                         const char *body, const char *tag)
{
    struct op_send_entry entry = {.body = slice_text(body)};

    if (tag != NULL) {
        entry.tag = slice_text(tag);
    }
    return publish_entry(r, topic, &entry);
}

static void topic_with(struct rig *r, const char *topic, const char *a, const char *b,
                       const char *c)
{
    const char *const queues[] = {a, b, c};

    assert_int_equal(ask(r, OP_TOPIC_CREATE, topic, NULL, NULL)->error.status, HF_OK);
    for (size_t i = 0; i < 3; i++) {
        if (queues[i] != NULL) {
            assert_int_equal(rig_create(r, queues[i]), HF_OK);
            assert_int_equal(
                ask(r, OP_TOPIC_SUBSCRIBE, topic, queues[i], NULL)->error.status,
                HF_OK);
        }
    }
}

static void a_filter_takes_its_tags(void **state)
{
    struct rig *r = *state;
    static const char *const good[] = {"*", " * ", "a", "a || b", "a||b", " a  ||  b "};
    static const char *const bad[] = {"||",      "a ||", "|| a",
                                      "a || * ", " ",    "a || || b"};
    struct op_error error;

    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        assert_int_equal(filter_check(&r->arena, slice_text(good[i]), &error), HF_OK);
        assert_true(filter_takes(slice_text(good[i]), slice_text("a")));
        assert_int_equal(filter_takes(slice_text(good[i]), slice_text("b")), i != 2);
        assert_int_equal(filter_takes(slice_text(good[i]), slice_of(NULL, 0)), i < 2);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(filter_check(&r->arena, slice_text(bad[i]), &error),
                         HF_E_INVALID_ARGUMENT);
    }
}

static void a_publish_reaches_every_subscriber_and_stores_its_body_once(void **state)
{
    struct rig *r = *state;
    struct op_publish_result *p;
    struct op_receive_reply *a;
    struct op_receive_reply *b;
    struct op_receive_reply *c;
    uint64_t writes;

    topic_with(r, "t", "a", "b", "c");
    writes = machine_store_writes(r->machine);
    p = publish(r, "t", "hello", NULL);
    assert_int_equal(p->queues, 3);
    /* An original, its count, and per copy its record and its place. */
    assert_true(machine_store_writes(r->machine) - writes <= 2 + 3 * 2 + 1);
    a = rig_receive(r, "a", 1);
    b = rig_receive(r, "b", 1);
    c = rig_receive(r, "c", 1);
    assert_int_equal(a->count + b->count + c->count, 3);
    assert_true(slice_equal(a->messages[0].body, slice_text("hello")));
    assert_true(slice_equal(c->messages[0].body, slice_text("hello")));
    assert_true(a->messages[0].id.low != b->messages[0].id.low);
    assert_int_equal(a->messages[0].topic_message_id.low, p->topic_message_id.low);
    assert_int_equal(b->messages[0].topic_message_id.low, p->topic_message_id.low);
    rig_verify(r);
    (void)rig_settle(r, "a", SETTLE_ACK, a->messages[0].receipt, -1);
    (void)rig_settle(r, "b", SETTLE_ACK, b->messages[0].receipt, -1);
    rig_verify(r);
    rig_checkpoint(r);
    rig_reopen(r);
    (void)rig_settle(r, "c", SETTLE_ACK, c->messages[0].receipt, -1);
    rig_verify(r);
    assert_int_equal(rig_stats(r, "c")->bytes, 0);
}

/* From level 3 on a publish that one queue takes costs what a send costs. Consumers see no
 * difference, also in a body of several parts and in messages of the level before. */
static void a_publish_for_one_queue_is_stored_like_a_send(void **state)
{
    static uint8_t body[200000] = "some parts";
    static const uint32_t sizes[] = {10, sizeof body};
    struct rig *r = *state;
    struct message_id published[4];
    struct op_receive_reply *got;
    uint32_t count = 0;

    topic_with(r, "t", "a", NULL, NULL);
    assert_int_equal(rig_create(r, "plain"), HF_OK);
    for (uint32_t level = 2; level <= 3; level++) {
        if (level == 3) {
            rig_cross(r, level);
        }
        for (int i = 0; i < 2; i++) {
            struct op_send_entry entry = {.body = slice_of(body, sizes[i])};
            const struct op_request send = {
                .op = OP_SEND,
                .send = {.queue = slice_text("plain"), .entries = &entry, .count = 1}};
            uint64_t before = machine_store_writes(r->machine);
            uint64_t of_send;

            assert_int_equal(rig_apply(r, &send)->error.status, HF_OK);
            of_send = machine_store_writes(r->machine) - before;
            published[count++] = publish_entry(r, "t", &entry)->topic_message_id;
            /* The topic counts it. Before: also an original, and its count. */
            assert_int_equal(machine_store_writes(r->machine) - before - 2 * of_send,
                             level < 3 ? 3 : 1);
        }
    }
    rig_verify(r);
    rig_checkpoint(r);
    rig_reopen(r);
    got = rig_receive(r, "a", count);
    assert_int_equal(got->count, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct op_message *m = &got->messages[i];

        assert_true(slice_equal(m->body, slice_of(body, sizes[i % 2])));
        assert_memory_equal(&m->topic_message_id, &published[i], sizeof published[i]);
        assert_int_equal(rig_settle(r, "a", SETTLE_ACK, m->receipt, -1)->error.status,
                         HF_OK);
    }
    rig_verify(r);
    assert_int_equal(rig_stats(r, "a")->bytes, 0);
}

static void filters_choose_among_queues(void **state)
{
    struct rig *r = *state;

    topic_with(r, "t", "all", NULL, NULL);
    assert_int_equal(rig_create(r, "red"), HF_OK);
    assert_int_equal(rig_create(r, "both"), HF_OK);
    assert_int_equal(ask(r, OP_TOPIC_SUBSCRIBE, "t", "red", "red")->error.status,
                     HF_OK);
    assert_int_equal(
        ask(r, OP_TOPIC_SUBSCRIBE, "t", "both", "red || blue")->error.status, HF_OK);
    assert_int_equal(publish(r, "t", "1", "red")->queues, 3);
    assert_int_equal(publish(r, "t", "2", "blue")->queues, 2);
    assert_int_equal(publish(r, "t", "3", NULL)->queues, 1);
    assert_int_equal(rig_stats(r, "all")->ready, 3);
    assert_int_equal(rig_stats(r, "red")->ready, 1);
    assert_int_equal(rig_stats(r, "both")->ready, 2);
    /* Subscribing again replaces the filter. */
    assert_true(ask(r, OP_TOPIC_SUBSCRIBE, "t", "red", "green")->existed.existed);
    assert_int_equal(publish(r, "t", "4", "red")->queues, 2);
}

static void nobody_wants_it(void **state)
{
    struct rig *r = *state;
    struct op_publish_result *p;

    topic_with(r, "t", NULL, NULL, NULL);
    assert_int_equal(publish(r, "t", "x", NULL)->error.status, HF_E_NO_SUBSCRIBER);
    assert_int_equal(rig_create(r, "red"), HF_OK);
    assert_int_equal(ask(r, OP_TOPIC_SUBSCRIBE, "t", "red", "red")->error.status, HF_OK);
    p = publish(r, "t", "x", NULL);
    assert_int_equal(p->error.status, HF_OK);
    assert_int_equal(p->queues, 0);
    assert_true(p->topic_message_id.low != 0);
}

/* One full queue: no queue gets it, and the answer names the queue. */
static void all_or_none(void **state)
{
    struct rig *r = *state;
    struct op_publish_result *p;

    topic_with(r, "t", "a", "b", NULL);
    assert_int_equal(rig_set(r, "b", "max_messages", 1), HF_OK);
    assert_int_equal(publish(r, "t", "1", NULL)->queues, 2);
    p = publish(r, "t", "2", NULL);
    assert_int_equal(p->error.status, HF_E_QUEUE_FULL);
    assert_true(says(p->error.message, "queue b"));
    assert_int_equal(rig_stats(r, "a")->ready, 1);
    assert_int_equal(rig_stats(r, "b")->ready, 1);
}

/* Each queue has its own delay and limits; keys, ttl and dead letters work on copies.
 */
static void copies_live_their_own_lives(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("x"), .ttl = {.set = true}};
    struct op_receive_reply *got;

    topic_with(r, "t", "now", "later", "dead");
    assert_int_equal(rig_set(r, "later", "delay", 60000), HF_OK);
    assert_int_equal(rig_set(r, "now", "max_failures", 1), HF_OK);
    assert_int_equal(rig_set_text(r, "now", "dead_letter", "dead"), HF_OK);
    entry.ttl.value = 300000;
    assert_int_equal(publish_entry(r, "t", &entry)->queues, 3);
    assert_int_equal(rig_stats(r, "later")->scheduled, 1);
    got = rig_receive(r, "now", 1);
    (void)rig_settle(r, "now", SETTLE_FAIL, got->messages[0].receipt, 0);
    assert_int_equal(rig_stats(r, "dead")->ready, 2);
    rig_verify(r);
    r->now_ms += 400000;
    (void)rig_fire_due(r);
    rig_verify(r);
    assert_int_equal(rig_stats(r, "later")->ready + rig_stats(r, "later")->scheduled,
                     0);
    assert_int_equal(rig_stats(r, "dead")->ready, 1); /* ttl does not follow */
}

static void a_body_in_parts_is_shared_too(void **state)
{
    struct rig *r = *state;
    uint8_t *body = malloc(200000);
    struct op_send_entry entry = {.body = slice_of(body, 200000)};
    struct op_receive_reply *got;

    assert_non_null(body);
    for (uint32_t i = 0; i < 200000; i++) {
        body[i] = (uint8_t)(i * 7);
    }
    topic_with(r, "t", "a", "b", NULL);
    assert_int_equal(publish_entry(r, "t", &entry)->queues, 2);
    got = rig_receive(r, "a", 1);
    assert_true(slice_equal(got->messages[0].body, entry.body));
    (void)rig_settle(r, "a", SETTLE_ACK, got->messages[0].receipt, -1);
    rig_verify(r);
    got = rig_receive(r, "b", 1);
    assert_true(slice_equal(got->messages[0].body, entry.body));
    (void)rig_settle(r, "b", SETTLE_ACK, got->messages[0].receipt, -1);
    free(body);
}

static void purge_and_deletion_take_the_last_copy(void **state)
{
    struct rig *r = *state;
    struct op_request purge = {.op = OP_QUEUE_PURGE};
    struct op_request gone = {.op = OP_QUEUE_DELETE};

    topic_with(r, "t", "a", "b", NULL);
    (void)publish(r, "t", "1", NULL);
    purge.queue_purge.queue = slice_text("a");
    assert_int_equal(rig_apply(r, &purge)->error.status, HF_OK);
    gone.queue_delete.queue = slice_text("b");
    gone.queue_delete.force = true;
    assert_int_equal(rig_apply(r, &gone)->error.status, HF_OK);
    (void)rig_fire_due(r);
    rig_verify(r);
    /* The deleted queue subscribes no more; a new one of its name does not either. */
    assert_int_equal(rig_create(r, "b"), HF_OK);
    assert_int_equal(publish(r, "t", "2", NULL)->queues, 1);
}

static void a_repeated_publish_is_stored_once(void **state)
{
    static const uint8_t session[16] = {7};
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("x")};
    struct op_request open = {.op = OP_SESSION_OPEN};
    struct op_request request = {.op = OP_PUBLISH};
    struct op_reply *first;
    struct op_reply *again;

    topic_with(r, "t", "a", "b", NULL);
    open.session_open.session = slice_of(session, 16);
    assert_int_equal(rig_apply(r, &open)->error.status, HF_OK);
    request.publish = (struct op_publish){.topic = slice_text("t"),
                                          .session = slice_of(session, 16),
                                          .epoch = 1,
                                          .sequence = 1,
                                          .entries = &entry,
                                          .count = 1};
    first = rig_apply(r, &request);
    again = rig_apply(r, &request);
    assert_int_equal(first->publish.results[0].queues, 2);
    assert_false(first->publish.results[0].duplicate);
    assert_true(again->publish.results[0].duplicate);
    assert_int_equal(again->publish.results[0].queues, 2);
    assert_int_equal(again->publish.results[0].topic_message_id.low,
                     first->publish.results[0].topic_message_id.low);
    assert_int_equal(rig_stats(r, "a")->ready, 1);
}

/* Whatever has changed since: nothing is said that is not so. */
static void a_repeat_is_answered_when_the_topic_is_gone(void **state)
{
    static const uint8_t session[16] = {7};
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("x")};
    struct op_request open = {.op = OP_SESSION_OPEN};
    struct op_request request = {.op = OP_PUBLISH};
    struct op_reply *reply;

    topic_with(r, "t", "a", NULL, NULL);
    open.session_open.session = slice_of(session, 16);
    assert_int_equal(rig_apply(r, &open)->error.status, HF_OK);
    request.publish = (struct op_publish){.topic = slice_text("t"),
                                          .session = slice_of(session, 16),
                                          .epoch = 1,
                                          .sequence = 1,
                                          .entries = &entry,
                                          .count = 1};
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    assert_int_equal(ask(r, OP_TOPIC_DELETE, "t", "force", NULL)->error.status, HF_OK);
    reply = rig_apply(r, &request);
    assert_int_equal(reply->error.status, HF_OK);
    assert_true(reply->publish.results[0].duplicate);
    request.publish.sequence = 2;
    assert_int_equal(rig_apply(r, &request)->error.status, HF_E_NOT_FOUND);
    assert_int_equal(rig_stats(r, "a")->ready, 1);
}

static void what_is_refused(void **state)
{
    struct rig *r = *state;
    struct op_send_entry entry = {.body = slice_text("x")};
    struct op_request request = {.op = OP_PUBLISH};

    assert_int_equal(ask(r, OP_TOPIC_SUBSCRIBE, "t", "a", NULL)->error.status,
                     HF_E_NOT_FOUND);
    topic_with(r, "t", "a", NULL, NULL);
    assert_true(ask(r, OP_TOPIC_CREATE, "t", NULL, NULL)->existed.existed);
    assert_int_equal(ask(r, OP_TOPIC_SUBSCRIBE, "t", "none", NULL)->error.status,
                     HF_E_QUEUE_NOT_FOUND);
    assert_int_equal(ask(r, OP_TOPIC_SUBSCRIBE, "t", "a", "a ||")->error.status,
                     HF_E_INVALID_ARGUMENT);
    assert_int_equal(ask(r, OP_TOPIC_DELETE, "t", NULL, NULL)->error.status,
                     HF_E_IN_USE);
    request.publish.topic = slice_text("nowhere");
    request.publish.entries = &entry;
    request.publish.count = 1;
    assert_int_equal(rig_apply(r, &request)->error.status, HF_E_NOT_FOUND);
    assert_int_equal(ask(r, OP_TOPIC_UNSUBSCRIBE, "t", "a", NULL)->error.status, HF_OK);
    assert_int_equal(ask(r, OP_TOPIC_UNSUBSCRIBE, "t", "a", NULL)->error.status,
                     HF_E_NOT_FOUND);
    assert_int_equal(ask(r, OP_TOPIC_DELETE, "t", NULL, NULL)->error.status, HF_OK);
    assert_int_equal(ask(r, OP_TOPIC_DELETE, "t", NULL, NULL)->error.status,
                     HF_E_NOT_FOUND);
}

/* A label `name`, with a text or removed (NULL), of the topic or of a subscription. */
static int label(struct rig *r, const char *topic, const char *queue, const char *name,
                 const char *text)
{
    struct op_buffer map = {0};
    struct op_request request = {.op = OP_TOPIC_LABEL,
                                 .topic_label.topic = slice_text(topic)};
    int status;

    pack_map(&map, 1);
    pack_text(&map, slice_text(name));
    if (text != NULL) {
        pack_text(&map, slice_text(text));
    } else {
        pack_nil(&map);
    }
    if (queue != NULL) {
        request.topic_label.queue = slice_text(queue);
    }
    request.topic_label.labels = slice_of(map.data, map.len);
    status = rig_apply(r, &request)->error.status;
    op_buffer_done(&map);
    return status;
}

static const struct op_topic_info *show_topic(struct rig *r, const char *topic)
{
    const struct op_topic_show show = {.topic = slice_text(topic)};
    static struct op_reply reply;

    reply = (struct op_reply){0};
    machine_topic_show(r->machine, &show, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    return &reply.topic_list.topics[0];
}

static void labels_are_kept_with_topics_and_subscriptions(void **state)
{
    static char long_text[LIMIT_TOPIC_LABELS_BYTES];
    struct rig *r = *state;
    const struct op_topic_info *t;

    topic_with(r, "t", "a", "b", NULL);
    assert_int_equal(label(r, "t", NULL, "team", "blue"), HF_OK);
    assert_int_equal(label(r, "t", "b", "name", "sub1"), HF_OK);
    assert_int_equal(publish(r, "t", "body", NULL)->queues, 2); /* it writes the record */
    t = show_topic(r, "t");
    assert_true(slice_equal(t->labels, slice_text("\x81\xa4team\xa4" "blue")));
    assert_int_equal(t->subscriptions[0].labels.len, 0);
    assert_true(slice_equal(t->subscriptions[1].labels, slice_text("\x81\xa4name\xa4sub1")));

    /* A new filter leaves them alone; a new subscription begins without. */
    assert_true(ask(r, OP_TOPIC_SUBSCRIBE, "t", "b", "x")->existed.existed);
    assert_int_equal(show_topic(r, "t")->subscriptions[1].labels.len, 11);
    assert_int_equal(ask(r, OP_TOPIC_UNSUBSCRIBE, "t", "b", NULL)->error.status, HF_OK);
    assert_int_equal(label(r, "t", "b", "name", "sub1"), HF_E_NOT_FOUND);
    assert_false(ask(r, OP_TOPIC_SUBSCRIBE, "t", "b", NULL)->existed.existed);
    assert_int_equal(show_topic(r, "t")->subscriptions[1].labels.len, 0);

    assert_int_equal(label(r, "t", NULL, "team", NULL), HF_OK);
    assert_int_equal(show_topic(r, "t")->labels.len, 0);
    memset(long_text, 'x', sizeof long_text - 1);
    assert_int_equal(label(r, "t", NULL, "team", long_text), HF_E_INVALID_ARGUMENT);
    assert_int_equal(label(r, "u", NULL, "team", "blue"), HF_E_NOT_FOUND);
}

#define FROM_MNS slice_text("\x81\xa9MNS.Topic\xa1t")
#define PLAIN    "\x81\xa6" "format\xaaSIMPLIFIED"
#define PUSHED   "\x83\xa6" "format\xaaSIMPLIFIED\xa5topic\xa1t\xa4name\xa1s"
#define AS_XML   "\x83\xa6" "format\xa3XML\xa5topic\xa1t\xa4name\xa1s"
#define AS_JSON  "\x83\xa6" "format\xa4JSON\xa5topic\xa1t\xa4name\xa1s"

static void expect_notices(struct rig *r, const char *queue, const char *first,
                           const char *second)
{
    const struct op_receive_reply *seen = rig_peek(r, queue, MESSAGE_READY, 10);

    assert_int_equal(seen->count, 2);
    assert_true(slice_equal(seen->messages[0].notice, slice_text(first)));
    assert_true(slice_equal(seen->messages[1].notice, slice_text(second)));
}

/* A copy from before level 4 follows its subscription; a later one never changes. */
static void a_notice_is_fixed_at_the_publish(void **state)
{
    const struct op_send_entry entry = {.body = slice_text("x"), .attributes = FROM_MNS};
    struct rig *r = *state;

    topic_with(r, "t", "a", "plain", NULL);
    assert_int_equal(label(r, "t", "a", "mns.name", "s"), HF_OK);
    assert_int_equal(label(r, "t", "a", "mns.format", "JSON"), HF_OK);
    assert_int_equal(publish_entry(r, "t", &entry)->queues, 2);
    rig_cross(r, 4);
    assert_int_equal(publish_entry(r, "t", &entry)->queues, 2);
    expect_notices(r, "a", AS_JSON, AS_JSON);
    expect_notices(r, "plain", PLAIN, PLAIN);

    assert_int_equal(label(r, "t", "a", "mns.format", "XML"), HF_OK);
    assert_int_equal(label(r, "t", "plain", "mns.name", "s"), HF_OK);
    assert_int_equal(label(r, "t", "plain", "mns.format", "XML"), HF_OK);
    expect_notices(r, "a", AS_XML, AS_JSON);
    expect_notices(r, "plain", AS_XML, PLAIN);
    assert_int_equal(ask(r, OP_TOPIC_DELETE, "t", "force", NULL)->error.status, HF_OK);
    expect_notices(r, "a", PLAIN, AS_JSON);
}

static void a_pushed_copy_names_its_subscription_from_level_4(void **state)
{
    const struct op_send_entry entry = {.body = slice_text("x")};
    struct rig *r = *state;

    topic_with(r, "t", "a", NULL, NULL);
    assert_int_equal(label(r, "t", "a", "mns.name", "s"), HF_OK);
    assert_int_equal(label(r, "t", "a", "mns.format", "SIMPLIFIED"), HF_OK);
    assert_int_equal(label(r, "t", "a", "mns.pushed", "yes"), HF_OK);
    assert_int_equal(publish_entry(r, "t", &entry)->queues, 1);
    rig_cross(r, 4);
    assert_int_equal(publish_entry(r, "t", &entry)->queues, 1);
    expect_notices(r, "a", "", PUSHED);
}

static void an_older_dead_letter_has_the_notice_of_its_first_queue(void **state)
{
    const struct op_send_entry entry = {.body = slice_text("x"), .attributes = FROM_MNS};
    struct rig *r = *state;
    const uint32_t first_number = r->machine->next_queue;
    const struct op_request delete_first = {
        .op = OP_QUEUE_DELETE, .queue_delete = {.queue = slice_text("a"), .force = true}};

    topic_with(r, "t", "a", NULL, NULL);
    assert_int_equal(rig_create(r, "dead"), HF_OK);
    assert_int_equal(rig_set_text(r, "a", "dead_letter", "dead"), HF_OK);
    assert_int_equal(rig_set(r, "a", "max_failures", 1), HF_OK);
    assert_int_equal(label(r, "t", "a", "mns.name", "s"), HF_OK);
    assert_int_equal(label(r, "t", "a", "mns.format", "XML"), HF_OK);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(publish_entry(r, "t", &entry)->queues, 1);
        (void)rig_settle(r, "a", SETTLE_FAIL, rig_receive(r, "a", 1)->messages[0].receipt,
                         -1);
    }
    expect_notices(r, "dead", AS_XML, AS_XML);

    /* A later queue with the same number has no influence on them. */
    rig_cross(r, 8);
    assert_int_equal(rig_apply(r, &delete_first)->error.status, HF_OK);
    (void)rig_fire_due(r);
    r->now_ms += 1000;
    r->machine->next_queue = first_number;
    topic_with(r, "t", "stranger", NULL, NULL);
    r->machine->next_queue = COUNTER_UPPER_HALF;
    assert_int_equal(label(r, "t", "stranger", "mns.name", "s"), HF_OK);
    assert_int_equal(label(r, "t", "stranger", "mns.format", "JSON"), HF_OK);
    expect_notices(r, "dead", PLAIN, PLAIN);
}

static void the_name_of_the_topic_makes_no_message_too_large(void **state)
{
    struct op_send_entry entry = {
        .body = slice_text("12345"),
        .attributes = slice_text("\x83\xa1k\x01\xa9MNS.Topic\xa1t\xa1l\x02")};
    struct rig *r = *state;

    topic_with(r, "t", "a", NULL, NULL);
    assert_int_equal(rig_set(r, "a", "max_message_bytes", 12), HF_OK);
    assert_int_equal(publish_entry(r, "t", &entry)->error.status, HF_E_TOO_LARGE);
    rig_cross(r, 4);
    assert_int_equal(publish_entry(r, "t", &entry)->queues, 1);
    assert_true(slice_equal(rig_receive(r, "a", 1)->messages[0].attributes,
                            slice_text("\x82\xa1k\x01\xa1l\x02")));
    entry.body = slice_text("123456");
    assert_int_equal(publish_entry(r, "t", &entry)->error.status, HF_E_TOO_LARGE);
}

static void a_subscription_begins_with_its_labels(void **state)
{
    const struct op_request request = {
        .op = OP_TOPIC_SUBSCRIBE,
        .topic_subscribe = {.topic = slice_text("t"),
                            .queue = slice_text("a"),
                            .labels = slice_text("\x82\xaamns.format\xa3XML"
                                                 "\xa8mns.name\xa1s")}};
    struct rig *r = *state;

    topic_with(r, "t", NULL, NULL, NULL);
    assert_int_equal(rig_create(r, "a"), HF_OK);
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    assert_int_equal(publish(r, "t", "x", NULL)->queues, 1);
    assert_true(ask(r, OP_TOPIC_SUBSCRIBE, "t", "a", NULL)->existed.existed);
    assert_int_equal(publish(r, "t", "x", NULL)->queues, 1);
    expect_notices(r, "a", AS_XML, AS_XML);
}

static int subscribe_as(struct rig *r, const char *queue, const char *name, const char *filter)
{
    const struct op_request request = {
        .op = OP_TOPIC_SUBSCRIBE,
        .topic_subscribe = {.topic = slice_text("t"),
                            .queue = slice_text(queue),
                            .filter = slice_text(filter),
                            .labels = rig_attribute_text(r, name != NULL ? "name" : "other",
                                                         name != NULL ? name : "x"),
                            .unique_label = slice_text("name")}};

    return rig_apply(r, &request)->error.status;
}

static void a_unique_label_is_taken_once(void **state)
{
    struct rig *r = *state;

    topic_with(r, "t", "a", "b", NULL);
    assert_int_equal(subscribe_as(r, "a", NULL, "*"), HF_E_INVALID_ARGUMENT);
    assert_int_equal(subscribe_as(r, "a", "s", "red"), HF_OK);
    assert_int_equal(subscribe_as(r, "a", "s", "red"), HF_OK);
    assert_int_equal(subscribe_as(r, "a", "s", "blue"), HF_E_IN_USE);
    assert_int_equal(subscribe_as(r, "a", "z", "red"), HF_E_IN_USE);
    assert_int_equal(subscribe_as(r, "b", "s", "red"), HF_E_IN_USE);
    ask(r, OP_TOPIC_UNSUBSCRIBE, "t", "a", NULL);
    assert_int_equal(subscribe_as(r, "b", "s", "red"), HF_OK);
}

static void lists_are_in_the_order_of_names(void **state)
{
    struct rig *r = *state;
    struct op_topic_list list = {.limit = 2};
    struct op_topic_show show = {.topic = slice_text("t2")};
    struct op_reply reply = {0};

    topic_with(r, "t2", "zz", "b", "a");
    topic_with(r, "t1", NULL, NULL, NULL);
    topic_with(r, "u", NULL, NULL, NULL);
    machine_topic_list(r->machine, &list, &r->arena, &reply);
    assert_int_equal(reply.topic_list.count, 2);
    assert_true(reply.topic_list.more);
    assert_true(slice_equal(reply.topic_list.topics[1].name, slice_text("t2")));
    list.after = slice_text("t2");
    memset(&reply, 0, sizeof reply);
    machine_topic_list(r->machine, &list, &r->arena, &reply);
    assert_int_equal(reply.topic_list.count, 1);
    assert_false(reply.topic_list.more);
    reply = (struct op_reply){0};
    list = (struct op_topic_list){.limit = 2, .prefix = slice_of("", 1)};
    machine_topic_list(r->machine, &list, &r->arena, &reply);
    assert_int_equal(reply.error.status, HF_OK);
    assert_int_equal(reply.topic_list.count, 0); /* no name begins with a zero byte */
    memset(&reply, 0, sizeof reply);
    machine_topic_show(r->machine, &show, &r->arena, &reply);
    assert_int_equal(reply.topic_list.topics[0].subscription_count, 3);
    assert_true(slice_equal(reply.topic_list.topics[0].subscriptions[0].queue,
                            slice_text("a")));
    assert_true(slice_equal(reply.topic_list.topics[0].subscriptions[2].queue,
                            slice_text("zz")));
}

/* Deleting a topic with subscribers, by force, leaves nothing behind. */
static void deletion_by_force(void **state)
{
    struct rig *r = *state;

    topic_with(r, "t", "a", "b", NULL);
    (void)publish(r, "t", "1", NULL);
    assert_int_equal(ask(r, OP_TOPIC_DELETE, "t", "force", NULL)->error.status, HF_OK);
    rig_verify(r);
    assert_int_equal(rig_stats(r, "a")->ready, 1);
    assert_int_equal(ask(r, OP_TOPIC_CREATE, "t", NULL, NULL)->existed.existed, 0);
    assert_int_equal(publish(r, "t", "2", NULL)->queues, 0);
}

/* What one publish makes is bounded: messages times subscriptions. */
static void copies_of_one_publish_are_bounded(void **state)
{
    static struct op_send_entry entries[LIMIT_BATCH];
    struct rig *r = *state;
    struct op_request request = {.op = OP_PUBLISH};
    uint32_t most = LIMIT_COPIES / LIMIT_SUBSCRIPTIONS;
    struct op_error error;
    struct op_reply *reply;

    assert_int_equal(ask(r, OP_TOPIC_CREATE, "t", NULL, NULL)->error.status, HF_OK);
    for (uint32_t i = 0; i < LIMIT_SUBSCRIPTIONS; i++) {
        char queue[16];

        (void)snprintf(queue, sizeof queue, "q%u", i);
        assert_int_equal(rig_create(r, queue), HF_OK);
        assert_int_equal(ask(r, OP_TOPIC_SUBSCRIBE, "t", queue, NULL)->error.status,
                         HF_OK);
        rig_fresh(r);
    }
    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        entries[i].body = slice_text("x");
    }
    request.publish.topic = slice_text("t");
    request.publish.entries = entries;
    request.publish.count = most + 1;
    assert_int_equal(machine_check(r->machine, &request, &error), HF_E_TOO_LARGE);
    assert_true(says(error.message, "publish 64 at a time"));
    assert_int_equal(rig_apply(r, &request)->error.status, HF_E_TOO_LARGE);
    request.publish.count = most;
    reply = rig_apply(r, &request);
    assert_int_equal(reply->error.status, HF_OK);
    assert_int_equal(reply->publish.results[0].queues, LIMIT_SUBSCRIPTIONS);
    assert_int_equal(rig_stats(r, "q0")->ready, most);
    assert_int_equal(rig_stats(r, "q255")->ready, most);
}

static int subscribe_numbered(struct rig *r, uint32_t number, const char *filter)
{
    char queue[16];

    rig_fresh(r);
    (void)snprintf(queue, sizeof queue, "q%u", number);
    (void)rig_create(r, queue); /* It may exist. */
    return ask(r, OP_TOPIC_SUBSCRIBE, "t", queue, filter)->error.status;
}

static void level_7_allows_more_subscribers_but_no_more_filters(void **state)
{
    static struct op_send_entry entries[LIMIT_SMALL_PUBLISH];
    const struct op_request request = {
        .op = OP_PUBLISH,
        .publish = {.topic = slice_text("t"), .entries = entries, .count = LIMIT_SMALL_PUBLISH}};
    struct rig *r = *state;
    uint32_t count = 0;

    assert_int_equal(ask(r, OP_TOPIC_CREATE, "t", NULL, NULL)->error.status, HF_OK);
    while (count < LIMIT_SUBSCRIPTIONS) {
        assert_int_equal(subscribe_numbered(r, count++, "a"), HF_OK);
    }
    assert_int_equal(subscribe_numbered(r, count, NULL), HF_E_INVALID_ARGUMENT);
    rig_cross(r, 7);
    assert_int_equal(subscribe_numbered(r, count, "a"), HF_E_INVALID_ARGUMENT);
    while (count < LIMIT_SUBSCRIBERS) {
        assert_int_equal(subscribe_numbered(r, count++, NULL), HF_OK);
    }
    assert_int_equal(subscribe_numbered(r, count, NULL), HF_E_INVALID_ARGUMENT);
    assert_int_equal(subscribe_numbered(r, count - 1, "a"), HF_E_INVALID_ARGUMENT);
    assert_int_equal(subscribe_numbered(r, 0, "b"), HF_OK);

    for (uint32_t i = 0; i < LIMIT_SMALL_PUBLISH; i++) {
        entries[i] = (struct op_send_entry){.body = slice_text("x"), .keys = slice_text("\x91\xa1k")};
    }
    assert_int_equal(rig_apply(r, &request)->error.status, HF_OK);
    assert_int_equal(rig_stats(r, "q1023")->ready, LIMIT_SMALL_PUBLISH);
    entries[0].group = slice_text("g");
    assert_int_equal(rig_apply(r, &request)->error.status, HF_E_TOO_LARGE);
}

static struct op_reply *subscribe_where(struct rig *r, const char *queue, const char *filter,
                                        const char *where, bool fallback)
{
    return rig_apply(r, &(struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                                             .topic_subscribe = {.topic = slice_text("t"),
                                                                 .queue = slice_text(queue),
                                                                 .filter = slice_text(filter),
                                                                 .where = slice_text(where),
                                                                 .fallback = fallback}});
}

static uint32_t publish_amount(struct rig *r, const char *tag, long long amount)
{
    const struct op_send_entry entry = {.body = slice_text("x"),
                                        .tag = slice_text(tag),
                                        .keys = slice_text("\x92\xa1k\xa2k2"),
                                        .attributes = rig_attribute(r, "amount", amount)};

    return publish_entry(r, "t", &entry)->queues;
}

static void expressions_choose_among_queues(void **state)
{
    struct rig *r = *state;
    const struct op_reply *reply;

    topic_with(r, "t", "large", "paid", "rest");
    subscribe_where(r, "large", "", "amount > 100 AND KEYS = 'k k2'", false);
    reply = rig_apply(r, &(struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                                              .topic_subscribe = {.topic = slice_text("t"),
                                                                  .queue = slice_text("paid"),
                                                                  .filter = slice_text("|a || paid"),
                                                                  .where = slice_text("amount > 10"),
                                                                  .force = true}});
    assert_int_equal(reply->error.status, HF_OK); /* The tag "|a" needs force. */
    subscribe_where(r, "rest", "", "amount >= 0", true);
    reply = subscribe_where(r, "large", "", "amount > 'x'", false);
    assert_int_equal(reply->error.status, HF_E_INVALID_ARGUMENT);
    assert_true(says(reply->error.message, "position 10: expected a number"));
    assert_int_equal(subscribe_where(r, "large", "", "", false)->error.status,
                     HF_E_INVALID_ARGUMENT);
    rig_checkpoint(r);
    rig_reopen(r);
    assert_int_equal(publish_amount(r, "paid", 101), 2);
    assert_int_equal(publish_amount(r, "new", 101), 1);
    assert_int_equal(publish_amount(r, "paid", 100), 1);
    assert_int_equal(publish_amount(r, "paid", 10), 1);
    assert_int_equal(publish_amount(r, "paid", -1), 0);
    assert_int_equal(rig_stats(r, "rest")->ready, 1);
    assert_int_equal(r->machine->wheres.compiled, 3);
    ask(r, OP_TOPIC_SUBSCRIBE, "t", "large", NULL); /* keeps the expression */
    assert_int_equal(publish_amount(r, "paid", -1), 0);
    subscribe_where(r, "large", "", "*", false);
    assert_int_equal(publish_amount(r, "paid", -1), 1);
}

static void expressions_begin_at_level_4(void **state)
{
    struct rig *r = *state;

    topic_with(r, "t", "q", NULL, NULL);
    assert_int_equal(subscribe_where(r, "q", "", "amount > 100", false)->error.status,
                     HF_E_UNSUPPORTED);
    rig_cross(r, 4);
    assert_int_equal(publish_amount(r, "a", 1), 1);
    subscribe_where(r, "q", "", "amount > 100", false);
    assert_int_equal(publish_amount(r, "a", 1), 0);
}

static int publish_largest(struct rig *r, uint32_t attribute_bytes, uint32_t counted_bytes)
{
    static char text[LIMIT_MESSAGE_BYTES + 1];
    struct op_send_entry entry = {.body = slice_of(text, LIMIT_MESSAGE_BYTES),
                                  .counted_bytes = counted_bytes};
    struct op_request request = {
        .op = OP_PUBLISH,
        .publish = {.topic = slice_text("t"), .entries = &entry, .count = 1}};
    const struct op_reply *reply;

    memset(text, 'x', LIMIT_MESSAGE_BYTES);
    entry.attributes = rig_attribute_text(r, "a", text + LIMIT_MESSAGE_BYTES - attribute_bytes);
    reply = rig_apply(r, &request);
    return reply->error.status != HF_OK ? reply->error.status
                                        : reply->publish.results[0].error.status;
}

static void uncounted_attributes_fit_beside_the_largest_body(void **state)
{
    struct rig *r = *state;

    topic_with(r, "t", "q", NULL, NULL);
    assert_int_equal(rig_set(r, "q", "max_message_bytes", LIMIT_MESSAGE_BYTES), HF_OK);
    assert_int_equal(publish_largest(r, 60000, LIMIT_MESSAGE_BYTES), HF_E_UNSUPPORTED);
    rig_cross(r, 4);
    assert_int_equal(publish_largest(r, 60000, LIMIT_MESSAGE_BYTES), HF_OK);
    assert_int_equal(rig_set(r, "q", "max_message_bytes", LIMIT_MESSAGE_BYTES - 1), HF_OK);
    assert_int_equal(publish_largest(r, 60000, 1), HF_E_TOO_LARGE);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown_sound)
#define FROM_LEVEL(level, f) rig_test_from(level, f, rig_setup, rig_teardown_sound)
    const struct CMUnitTest tests[] = {
        T(a_filter_takes_its_tags),
        T(a_publish_reaches_every_subscriber_and_stores_its_body_once),
        FROM_LEVEL(2, a_publish_for_one_queue_is_stored_like_a_send),
        T(filters_choose_among_queues),
        T(nobody_wants_it),
        T(all_or_none),
        T(copies_live_their_own_lives),
        T(a_body_in_parts_is_shared_too),
        T(purge_and_deletion_take_the_last_copy),
        T(a_repeated_publish_is_stored_once),
        T(a_repeat_is_answered_when_the_topic_is_gone),
        T(copies_of_one_publish_are_bounded),
        FROM_LEVEL(6, level_7_allows_more_subscribers_but_no_more_filters),
        T(what_is_refused),
        T(lists_are_in_the_order_of_names),
        T(labels_are_kept_with_topics_and_subscriptions),
        FROM_LEVEL(3, a_notice_is_fixed_at_the_publish),
        FROM_LEVEL(3, a_pushed_copy_names_its_subscription_from_level_4),
        FROM_LEVEL(3, an_older_dead_letter_has_the_notice_of_its_first_queue),
        FROM_LEVEL(3, the_name_of_the_topic_makes_no_message_too_large),
        T(a_subscription_begins_with_its_labels),
        T(a_unique_label_is_taken_once),
        T(deletion_by_force),
        FROM_LEVEL(3, uncounted_attributes_fit_beside_the_largest_body),
        T(expressions_choose_among_queues),
        FROM_LEVEL(3, expressions_begin_at_level_4),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
