/* draw_history.c: random requests about the histories of topics, and the groups that read them. */
#include "proto/bytes.h"
#include "proto/check.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

/* A message of the history, mostly a recent one; NULL if it has none. */
static const struct model_kept *draw_kept(struct episode *e,
                                          const struct model_topic *t)
{
    const uint32_t window = t->kept_count < 8 || one_in(e, 3) ? t->kept_count : 8;

    return window > 0 ? &t->kept[t->kept_count - 1 - below(e, window)] : NULL;
}

static int64_t draw_time_ms(struct episode *e, const struct model_topic *t)
{
    const struct model_kept *kept = draw_kept(e, t);

    return (kept != NULL ? kept->routed_ms : e->model.now_ms) - 1 +
           (int64_t)below(e, 3);
}

/* A group rests only if it has a retention. */
static void draw_create(struct episode *e, int queue, struct op_request *q,
                        struct model_config *config)
{
    const struct slice name = slice_text(e->model.queues[queue].name);

    *q = (struct op_request){.op = OP_QUEUE_CREATE, .queue_create = {.queue = name}};
    model_config_defaults(config, e->model.level);
    model_policy_start(&e->model, name, config);
    q->queue_create.ensure = true;
    q->queue_create.from_first = e->model.level >= 9 && one_in(e, 2);
    if (one_in(e, 3)) {
        q->queue_create.attributes = draw_attributes(e, config);
    } else {
        config->retention = 86400000;
        q->queue_create.attributes =
            rig_attribute(&e->rig, "retention", config->retention);
    }
}

static void draw_subscribe(struct episode *e, struct slice topic, struct slice queue,
                           struct op_request *q)
{
    struct op_topic_subscribe *op = &q->topic_subscribe;

    *q = (struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                             .topic_subscribe = {.topic = topic, .queue = queue}};
    op->history = !one_in(e, 4);
    op->from_first = op->history && one_in(e, 3);
    if (!op->history && one_in(e, 4)) {
        op->filter = draw_filter(e);
    }
    if (!op->history && one_in(e, 4)) {
        op->labels = slice_text(MODEL_NOTICE_LABELS);
    }
}

static void draw_reset(struct episode *e, const struct model_topic *t,
                       struct op_replay *op)
{
    static const uint8_t cursors[2][16] = {{1}, {2}};

    op->from = (struct optional_ms){true, draw_time_ms(e, t)};
    if (one_in(e, 2)) {
        op->due_from =
            (struct optional_ms){true, op->from.value + (int64_t)below(e, 2)};
    }
    if (op->due_from.set && one_in(e, 3)) {
        op->cursor = slice_of(cursors[below(e, 2)], sizeof cursors[0]);
    }
    if (one_in(e, 4)) {
        op->to =
            (struct optional_ms){true, op->from.value + 1 + (int64_t)below(e, 100000)};
    }
}

static void draw_replay(struct episode *e, const struct model_topic *t,
                        struct slice queue, struct op_request *q)
{
    const struct model_kept *kept = draw_kept(e, t);

    *q = (struct op_request){.op = OP_REPLAY, .replay = {.queue = queue}};
    if (kept == NULL || one_in(e, 2)) {
        draw_reset(e, t, &q->replay);
        return;
    }
    q->replay.has_id = true;
    q->replay.id.low = kept->id - (one_in(e, 10) ? 1 : 0);
    q->replay.id.high = one_in(e, 2) ? kept->publish.high : 0;
}

static void draw_change(struct episode *e, const struct model_topic *t,
                        struct slice topic, struct op_request *q)
{
    static const int64_t keeps_ms[] = {0, 60000, 3600000, 86400000};
    const struct model_kept *kept = draw_kept(e, t);
    struct op_topic_history *op = &q->topic_history;

    *q = (struct op_request){.op = OP_TOPIC_HISTORY, .topic_history = {.topic = topic}};
    /* A recall can arrive just after the due time. */
    if (kept != NULL && kept->due_ms > kept->routed_ms &&
        kept->due_ms > e->model.now_ms - 10000) {
        uint8_t *id = arena_get(&e->rig.arena, 8);

        CHECK(id != NULL);
        bytes_put_u64(id, kept->id);
        op->recalled = slice_of(id, 8);
    } else if (one_in(e, 4)) {
        op->before = (struct optional_ms){true, draw_time_ms(e, t)};
    } else {
        op->keep_ms = keeps_ms[below(e, 4)];
        op->absent_after = (struct optional_ms){one_in(e, 2), (int64_t)below(e, 20000)};
    }
}

/* Any other request, but on the group's queue. */
static void draw_on_group(struct episode *e, int queue, struct op_request *q,
                          struct model_config *config)
{
    const struct slice name = slice_text(e->model.queues[queue].name);
    const uint64_t dice = below(e, 10);

    if (dice < (e->model.queues[queue].backfill.lag > 0 ? 2 : 1)) {
        draw_purge(e, q);
        q->queue_purge.queue = name;
    } else if (dice < 3) {
        draw_redrive(e, q);
        if (q->op == OP_REDRIVE_START) {
            q->redrive_start.queue = name;
        }
    } else if (dice < 4) {
        *config = e->model.queues[queue].config;
        config->temporary = 0;
        config->max_messages = config->max_messages == 0 ? 3 : 0;
        q->op = OP_QUEUE_SET;
        q->queue_set.queue = name;
        q->queue_set.attributes =
            rig_attribute(&e->rig, "max_messages", config->max_messages);
    } else {
        draw_receive(e, q);
        q->receive.queues[0] = name;
        q->receive.queue_count = 1;
    }
}

void draw_history(struct episode *e, struct op_request *q, struct model_config *config)
{
    const int queue =
        MODEL_FIRST_READER + (int)below(e, one_in(e, 3) ? MODEL_READERS : 2);
    const struct model_topic *t = model_backfill_topic(&e->model, queue);
    const struct slice topic = slice_text(model_topic_names[t - e->model.topics]);
    const struct slice name = slice_text(e->model.queues[queue].name);
    const uint64_t dice = below(e, 100);

    if (!t->exists) {
        *q = (struct op_request){.op = OP_TOPIC_CREATE,
                                 .topic_create = {.topic = topic}};
    } else if (!e->model.queues[queue].exists ? one_in(e, 4) : dice < 5) {
        draw_create(e, queue, q, config);
    } else if (e->model.queues[queue].backfill.lag > 0 && one_in(e, 2)) {
        draw_on_group(e, queue, q, config);
    } else if (!e->model.queues[queue].exists || dice < 30) {
        draw_publish(e, q);
        q->publish.topic = topic;
        q->publish.history = t->holder[0] != 0;
    } else if (dice < 42) {
        draw_subscribe(e, topic, name, q);
    } else if (dice < 45) {
        *q = (struct op_request){.op = OP_TOPIC_UNSUBSCRIBE,
                                 .topic_unsubscribe = {topic, name}};
    } else if (dice < 47) {
        *q = (struct op_request){
            .op = OP_QUEUE_DELETE,
            .queue_delete = {.queue = name, .force = !one_in(e, 4)}};
    } else if (dice < 62) {
        draw_replay(e, t, name, q);
    } else if (dice < 72) {
        draw_change(e, t, topic, q);
    } else {
        draw_on_group(e, queue, q, config);
    }
}
