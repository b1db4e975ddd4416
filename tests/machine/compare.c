/* compare.c: what can be looked at, held against the model. */
#include "proto/check.h"
#include "raftlog/machine/keys.h"
#include "tests/machine/model_inside.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_one_group.h"

#include <stdio.h>

static bool compare_schedule(struct episode *e, int queue)
{
    struct op_schedule_count op = {.queue = slice_text(e->model.queues[queue].name)};
    struct op_reply *reply = arena_get(&e->rig.arena, sizeof *reply);

    static const int64_t widths[] = {60000,   120000,   90000,
                                     3600000, 86400000, 604800000};

    op.bucket_ms = one_in(e, 3)   ? 1 + (int64_t)below(e, 10000)
                   : one_in(e, 2) ? widths[below(e, 6)]
                                  : 0;
    if (one_in(e, 2)) {
        op.from = (struct optional_ms){true, e->model.now_ms - 5000 +
                                                 (int64_t)below(e, 20000)};
    }
    if (one_in(e, 2)) {
        op.to = (struct optional_ms){
            true, (op.from.set ? op.from.value : 1) + 1 +
                      (int64_t)below(e, one_in(e, 2) ? 60000 : 500000000)};
    }
    CHECK(reply != NULL);
    machine_schedule_count(e->rig.machine, &op, &e->rig.arena, reply);
    return (reply->error.status == HF_OK &&
            model_check_schedule(&e->model, queue, &op, &reply->schedule_count)) ||
           episode_fail(e, "schedule count");
}

static bool compare_recurs(struct episode *e, int queue)
{
    struct op_recur_list op = {.queue = slice_text(e->model.queues[queue].name),
                               .limit = MODEL_KEYS + 1};
    struct op_reply *reply = arena_get(&e->rig.arena, sizeof *reply);

    CHECK(reply != NULL);
    machine_recur_list(e->rig.machine, &op, &e->rig.arena, reply);
    return (reply->error.status == HF_OK &&
            model_check_recurs(&e->model, queue, &reply->recur_list)) ||
           episode_fail(e, "recurring messages");
}

static bool compare_push(struct episode *e)
{
    struct op_reply reply = {.op = OP_PUSH_LIST};

    machine_push_list(e->rig.machine, &(struct op_push_list){0}, e->model.now_ms,
                      &e->rig.arena, &reply);
    return model_check_push(&e->model, &reply.push_list) || episode_fail(e, "push targets");
}

static bool compare_budgets(struct episode *e)
{
    struct op_reply reply = {.op = OP_POLICY_LIST};

    machine_policy_list(e->rig.machine, &(struct op_policy_list){0}, &e->rig.arena, &reply);
    return model_check_budgets(&e->model, &reply.policy_list) || episode_fail(e, "budgets");
}

static bool compare_tasks(struct episode *e)
{
    struct op_redrive_list redrives = {.redrive = 0};
    struct op_topic_list topics = {.limit = MODEL_TOPICS + 1};
    struct op_reply *reply = arena_get(&e->rig.arena, 2 * sizeof *reply);

    CHECK(reply != NULL);
    machine_redrive_list(e->rig.machine, &redrives, &e->rig.arena, &reply[0]);
    machine_topic_list(e->rig.machine, &topics, &e->rig.arena, &reply[1]);
    return compare_push(e) && compare_budgets(e) &&
           (model_check_redrives(&e->model, &reply[0].redrive_list) ||
            episode_fail(e, "redrives")) &&
           (model_check_topics(&e->model, &reply[1].topic_list) ||
            episode_fail(e, "topics"));
}

static bool compare_rights(struct episode *e, int user, struct slice name)
{
    static const char *const asked[] = {"q1", "q", "q11", "t0", "x", ""};

    for (size_t i = 0; i < sizeof asked / sizeof asked[0]; i++) {
        bool beginning = one_in(e, 2);

        if (machine_rights(e->rig.machine, name, slice_text(asked[i]), beginning) !=
            model_rights(&e->model, user, asked[i], beginning)) {
            (void)snprintf(e->model.why, sizeof e->model.why, "u%d to '%s'", user,
                           asked[i]);
            return episode_fail(e, "rights");
        }
    }
    return true;
}

static bool compare_users(struct episode *e)
{
    int user = (int)below(e, MODEL_USERS);
    int hash = (int)below(e, MODEL_HASHES);
    char name[3] = {'u', (char)('0' + user), 0};
    struct op_user_list users = {.limit = 10};
    struct op_token_list tokens = {.user = slice_text(name), .limit = 10};
    struct op_grant_list grants = {.user = slice_text(name), .limit = 10};
    struct op_reply *reply = arena_get(&e->rig.arena, 3 * sizeof *reply);
    struct machine_token token;
    uint8_t bytes[32];
    bool found;

    CHECK(reply != NULL);
    machine_user_list(e->rig.machine, &users, e->rig.now_ms, &e->rig.arena, &reply[0]);
    machine_token_list(e->rig.machine, &tokens, &e->rig.arena, &reply[1]);
    machine_grant_list(e->rig.machine, &grants, &e->rig.arena, &reply[2]);
    if (!model_check_users(&e->model, &reply[0].user_list) ||
        !model_check_tokens(&e->model, user, &reply[1]) ||
        !model_check_grants(&e->model, user, &reply[2])) {
        return episode_fail(e, "users");
    }
    model_hash(hash, bytes);
    found = machine_find_token(e->rig.machine, bytes, &token);
    if ((found ? token.user[1] - '0' : -1) != model_token_owner(&e->model, hash)) {
        (void)snprintf(e->model.why, sizeof e->model.why, "hash %d", hash);
        return episode_fail(e, "the owner of a token");
    }
    return compare_rights(e, user, slice_text(name));
}

/* ---- messages, page by page ---- */

/* All that a peek shows, or a get by key, in pages of a drawn size. `expected`: how
 * many there should be; one more is enough to see that there are too many. */
struct pages {
    struct op_reply all;
    uint32_t room;
};

static struct pages *pages_begin(struct episode *e, uint64_t expected)
{
    struct pages *p = arena_get(&e->rig.arena, sizeof *p);

    CHECK(p != NULL);
    p->room = (uint32_t)expected + 1;
    p->all.receive.messages =
        arena_get(&e->rig.arena, p->room * sizeof *p->all.receive.messages);
    CHECK(p->all.receive.messages != NULL);
    return p;
}

/* Is there another page? */
static bool pages_add(struct pages *p, const struct op_reply *page)
{
    struct op_receive_reply *all = &p->all.receive;

    if (page->error.status != HF_OK) {
        p->all.error = page->error;
        return false;
    }
    for (uint32_t i = 0; i < page->receive.count && all->count < p->room; i++) {
        all->messages[all->count++] = page->receive.messages[i];
    }
    return page->receive.cursor.data != NULL && all->count < p->room;
}

static bool compare_state(struct episode *e, int queue, enum message_state state,
                          uint64_t expected)
{
    struct op_peek op = {.queue = slice_text(e->model.queues[queue].name),
                         .state = state,
                         .limit = 1 + (uint32_t)below(e, one_in(e, 2) ? 5 : 100)};
    struct pages *p = pages_begin(e, expected);
    struct op_reply *page;

    do {
        page = arena_get(&e->rig.arena, sizeof *page);
        CHECK(page != NULL);
        machine_peek(e->rig.machine, &op, e->rig.now_ms, &e->rig.arena, page);
        op.cursor = page->receive.cursor;
    } while (pages_add(p, page));
    return (p->all.error.status == HF_OK &&
            (state == MESSAGE_ACKED
                 ? model_check_acked(&e->model, queue, &p->all.receive)
                 : model_check_peek(&e->model, queue, state, &p->all.receive))) ||
           episode_fail(e, state == MESSAGE_ACKED ? "peek of acked" : "peek");
}

static bool compare_key(struct episode *e, int queue)
{
    struct op_get op = {.queue = slice_text(e->model.queues[queue].name),
                        .key = draw_key(e),
                        .limit = 1 + (uint32_t)below(e, 10)};
    int key = op.key.data[1] - '0';
    struct pages *p = pages_begin(e, model_count_key(&e->model, queue, key));
    struct op_reply *page;

    do {
        page = arena_get(&e->rig.arena, sizeof *page);
        CHECK(page != NULL);
        machine_get(e->rig.machine, &op, &e->rig.arena, page);
        op.cursor = page->receive.cursor;
    } while (pages_add(p, page));
    return model_check_get(&e->model, queue, key, &p->all) ||
           episode_fail(e, "get by key");
}

/* One that is there, in its queue or looked for in another. */
static bool compare_id(struct episode *e)
{
    struct op_reply *reply = arena_get(&e->rig.arena, sizeof *reply);
    const struct model_message *msg;
    struct op_get op = {.has_id = true};
    bool here;

    if (e->model.count == 0) {
        return true;
    }
    CHECK(reply != NULL);
    msg = &e->model.messages[below(e, e->model.count)];
    op.queue = one_in(e, 4) ? draw_queue_name(e)
                            : slice_text(e->model.queues[msg->queue].name);
    op.id.low = msg->id;
    here = slice_equal(op.queue, slice_text(e->model.queues[msg->queue].name));
    if (model_queue_of(&e->model, op.queue) >= 0 &&
        e->model.queues[model_queue_of(&e->model, op.queue)].frozen) {
        return true;
    }
    machine_get(e->rig.machine, &op, &e->rig.arena, reply);
    return (here ? reply->error.status == HF_OK && reply->receive.count == 1 &&
                       model_check_shown(&e->model, msg, &reply->receive.messages[0])
                 : reply->error.status != HF_OK) ||
           episode_fail(e, "get by id");
}

/* ---- queues and topics ---- */

static bool compare_names(struct episode *e)
{
    static const char *const prefixes[] = {"", "q", "q1", "q10", "r"};
    struct op_queue_list op = {.prefix = slice_text(prefixes[below(e, 5)]),
                               .limit = 1 + (uint32_t)below(e, MODEL_QUEUES)};
    struct op_reply *reply = arena_get(&e->rig.arena, sizeof *reply);
    int after = one_in(e, 2) ? (int)below(e, MODEL_QUEUES) : -1;

    CHECK(reply != NULL);
    if (after >= 0) {
        op.after = slice_text(e->model.queues[after].name);
    }
    machine_queue_list(e->rig.machine, &op, e->rig.now_ms, &e->rig.arena, reply);
    return model_check_names(&e->model, &op, &reply->queue_list) ||
           episode_fail(e, "list of queues");
}

static bool compare_topic(struct episode *e, int topic)
{
    struct op_topic_show op = {.topic = slice_text(model_topic_names[topic])};
    struct op_reply *reply = arena_get(&e->rig.arena, sizeof *reply);

    CHECK(reply != NULL);
    machine_topic_show(e->rig.machine, &op, &e->rig.arena, reply);
    return model_check_topic(&e->model, topic, reply) || episode_fail(e, "topic");
}

static bool compare_held(struct episode *e, int topic, bool prepared)
{
    struct op_topic_peek op = {.topic = slice_text(model_topic_names[topic]),
                               .prepared = prepared,
                               .limit = 1 + (uint32_t)below(e, 5)};
    struct pages *p = pages_begin(
        e, model_held_count(&e->model, e->model.topics[topic].holder[op.prepared], 0));
    struct op_reply *page;

    if (e->model.topics[topic].frozen) {
        return true;
    }
    do {
        page = arena_get(&e->rig.arena, sizeof *page);
        CHECK(page != NULL);
        machine_topic_peek(e->rig.machine, &op, &e->rig.arena, page);
        op.cursor = page->receive.cursor;
    } while (pages_add(p, page));
    return model_check_held(&e->model, topic, op.prepared, &p->all.receive) ||
           episode_fail(e, "held messages");
}

static void reverse_messages(struct op_receive_reply *all)
{
    for (uint32_t i = 0; i < all->count / 2; i++) {
        const struct op_message first = all->messages[i];

        all->messages[i] = all->messages[all->count - 1 - i];
        all->messages[all->count - 1 - i] = first;
    }
}

static bool compare_history(struct episode *e, int topic)
{
    const struct model_topic *t = &e->model.topics[topic];
    struct op_request request = {.op = OP_TOPIC_SEARCH,
                                 .topic_search = {.topic = slice_text(model_topic_names[topic]),
                                                  .limit = 1 + (uint32_t)below(e, 50)}};
    const bool newest_first = request.topic_search.limit % 2 == 0;
    struct pages *p = pages_begin(e, t->kept_count);
    struct op_reply page;

    if (t->history == 0 || t->frozen) {
        return true;
    }
    request.topic_search.newest_first = newest_first;
    do {
        struct op_reply found = {.op = OP_TOPIC_SEARCH};

        machine_read(e->rig.machine, &request, e->rig.now_ms, &e->rig.arena, &found);
        page = (struct op_reply){.error = found.error,
                                 .receive = {.messages = found.topic_search.messages,
                                             .count = found.topic_search.count,
                                             .cursor = found.topic_search.cursor}};
        request.topic_search.cursor = page.receive.cursor;
    } while (pages_add(p, &page));
    if (newest_first) {
        reverse_messages(&p->all.receive);
    }
    return (model_same_status(&e->model, p->all.error.status, HF_OK) &&
            model_history_check(&e->model, t, &p->all.receive)) ||
           episode_fail(e, "history");
}

/* The next older message of the model's history with this key, from the place *at on; or 0. */
static uint64_t previous_with_key(const struct model_topic *t, struct slice key, uint32_t *at)
{
    uint32_t count;

    while (*at > 0) {
        const struct model_kept *kept = &t->kept[--*at];

        if (!kept->is_recalled && keys_any(kept->sent->keys) &&
            keys_include(kept->sent->keys, key, &count)) {
            return kept->id;
        }
    }
    return 0;
}

/* A search by key skips by filters, and must still find every match. */
static bool compare_history_by_key(struct episode *e, int topic)
{
    const struct model_topic *t = &e->model.topics[topic];
    struct op_request request = {.op = OP_TOPIC_SEARCH,
                                 .topic_search = {.topic = slice_text(model_topic_names[topic]),
                                                  .limit = 5,
                                                  .newest_first = true}};
    struct op_topic_search *op = &request.topic_search;
    struct slice keys[LIMIT_KEYS];
    uint32_t at = t->kept_count;

    for (uint32_t i = 0; i < t->kept_count && op->key.data == NULL; i++) {
        if (keys_any(t->kept[i].sent->keys) && keys_distinct(t->kept[i].sent->keys, keys) > 0) {
            op->key = keys[0];
        }
    }
    if (t->history == 0 || t->frozen || op->key.data == NULL) {
        return true;
    }
    do {
        struct op_reply found = {.op = OP_TOPIC_SEARCH};

        machine_read(e->rig.machine, &request, e->rig.now_ms, &e->rig.arena, &found);
        for (uint32_t i = 0; i < found.topic_search.count; i++) {
            const struct op_message *m = &found.topic_search.messages[i];

            if (m->state == MESSAGE_ACKED && m->id.low != previous_with_key(t, op->key, &at)) {
                (void)model_differ(&e->model, "message %llu is not the next match",
                                   (unsigned long long)m->id.low);
                return episode_fail(e, "history by key");
            }
        }
        op->cursor = found.topic_search.cursor;
    } while (op->cursor.len > 0);
    return previous_with_key(t, op->key, &at) == 0 ||
           model_differ(&e->model, "a match was not found") || episode_fail(e, "history by key");
}

static bool compare_topics(struct episode *e)
{
    for (int i = 0; i < MODEL_TOPICS; i++) {
        if (!compare_topic(e, i) || !compare_held(e, i, false) || !compare_held(e, i, true) ||
            !compare_history(e, i) || !compare_history_by_key(e, i)) {
            return false;
        }
    }
    return true;
}

static bool compare_attributes(struct episode *e, int queue)
{
    struct op_queue_show op = {.queue = slice_text(e->model.queues[queue].name)};
    struct op_reply *reply = arena_get(&e->rig.arena, sizeof *reply);

    CHECK(reply != NULL);
    machine_queue_show(e->rig.machine, &op, e->rig.now_ms, &e->rig.arena, reply);
    return (reply->error.status == HF_OK &&
            attributes_match(e, &e->model.queues[queue].config,
                             reply->queue_list.queues[0].attributes)) ||
           episode_fail(e, "attributes");
}

bool episode_compare(struct episode *e)
{
    static const enum message_state states[] = {MESSAGE_READY, MESSAGE_LEASED,
                                                MESSAGE_SCHEDULED, MESSAGE_PARKED};

    model_reach_begin(&e->model, OP_NOOP);
    if (!compare_tasks(e) || !compare_users(e) || !compare_id(e) || !compare_names(e) ||
        !compare_topics(e) || !compare_jobs(e)) {
        return false;
    }
    for (int i = 0; i < MODEL_QUEUES; i++) {
        const char *name = e->model.queues[i].name;
        uint64_t bytes;

        if (!e->model.queues[i].exists) {
            continue;
        }
        if (!model_check_stats(&e->model, i, rig_stats(&e->rig, name))) {
            return episode_fail(e, "stats");
        }
        if (e->model.queues[i].frozen) {
            if (!compare_recurs(e, i) || !compare_attributes(e, i) || !compare_export(e, i)) {
                return false;
            }
            continue;
        }
        if (!compare_schedule(e, i) || !compare_key(e, i) || !compare_recurs(e, i) ||
            !compare_attributes(e, i) || (e->model.level >= 10 && !compare_groups(e, i)) ||
            !compare_state(e, i, MESSAGE_ACKED,
                           model_count_acked(&e->model, i, &bytes))) {
            return false;
        }
        for (int s = 0; s < 4; s++) {
            if (!compare_state(e, i, states[s],
                               model_count_state(&e->model, i, states[s]))) {
                return false;
            }
        }
    }
    return true;
}
