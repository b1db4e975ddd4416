/* push.c: see push.h. The cluster checks the permissions: each route first sends a request that
 * needs them and changes nothing. */
#include "broker/gateway/doors/console/push.h"

#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/console/answer.h"
#include "broker/gateway/push/pusher.h"
#include "proto/client/embed.h"
#include "proto/push_secret.h"

#define MINUTE_MS INT64_C(60000)

struct question {
    struct call *call;
    const struct pusher *pusher;
    struct slice queue;
};

static const char *const class_names[PUSH_CLASSES] = {PUSH_CLASS_NAMES};

/* call_json_is_whole tells whether one of these has failed. */
static void set_count(json_t *object, const char *name, uint64_t count)
{
    (void)json_object_set_new(object, name, json_integer((json_int_t)count));
}

static json_t *quantile_json(const struct histogram *h, double fraction)
{
    const uint64_t us = histogram_quantile(h, fraction);

    return us != UINT64_MAX ? json_integer((json_int_t)us) : json_null();
}

static json_t *minutes_json(const struct push_history *h, int64_t now_ms)
{
    json_t *list = json_array();

    for (int64_t ago = PUSH_MINUTES_KEPT - 1; ago >= 0; ago--) {
        const struct push_minute *m = push_history_minute(h, now_ms - ago * MINUTE_MS);
        json_t *classes;

        if (m == NULL) {
            continue;
        }
        classes = json_object();
        for (unsigned i = 0; i < PUSH_CLASSES; i++) {
            set_count(classes, class_names[i], m->classes[i]);
        }
        (void)json_array_append_new(
            list, json_pack("{s:I, s:o, s:I, s:I}", "at", (json_int_t)m->start_ms,
                            "classes", classes, "sum_us", (json_int_t)m->sum_us,
                            "max_us", (json_int_t)m->max_us));
    }
    return list;
}

static json_t *tries_json(const struct push_history *h)
{
    json_t *list = json_array();
    const struct push_try *t;

    for (size_t i = 0; (t = push_history_try(h, i)) != NULL; i++) {
        char id[HF_ID_TEXT];

        hf_id_format((struct hf_id){t->id.high, t->id.low}, id);
        (void)json_array_append_new(
            list,
            json_pack("{s:s, s:I, s:I, s:I, s:i, s:s, s:s*}", "id", id, "at",
                      (json_int_t)t->ended_ms, "us", (json_int_t)t->us, "delivery",
                      (json_int_t)t->delivery, "status", (int)t->status, "outcome",
                      push_outcome_label(t->outcome), "reason", t->reason));
    }
    return list;
}

static json_t *history_json(const char *gateway, const struct push_history *h,
                            int64_t now_ms)
{
    json_t *outcomes = json_object();
    json_t *classes = json_object();

    for (enum push_outcome o = 0; o < PUSH_OUTCOME_COUNT; o++) {
        set_count(outcomes, push_outcome_label(o), h->outcomes[o]);
    }
    for (unsigned i = 0; i < PUSH_CLASSES; i++) {
        set_count(classes, class_names[i], h->classes[i]);
    }
    return json_pack(
        "{s:s, s:I, s:o, s:o, s:{s:I, s:I, s:o, s:o}, s:o, s:o}", "gateway", gateway,
        "open", (json_int_t)h->open, "outcomes", outcomes, "classes", classes,
        "latency", "count", (json_int_t)h->latency.count, "sum_us",
        (json_int_t)h->latency.sum_us, "p50_us", quantile_json(&h->latency, 0.5),
        "p99_us", quantile_json(&h->latency, 0.99), "minutes", minutes_json(h, now_ms),
        "tries", tries_json(h));
}

/* NULL: the call has ended. */
static struct question *read_question(struct call *call, const struct pusher *pusher)
{
    struct question *q = call_alloc(call, sizeof *q);
    json_t *given = q != NULL ? json_read(call->http->body, 0, NULL) : NULL;
    const char *name = json_string_value(json_object_get(given, "queue"));

    if (q != NULL && (name == NULL || !op_queue_name_valid(slice_text(name)))) {
        console_refuse(call, HF_E_INVALID_ARGUMENT,
                       slice_text("give the name of a queue"));
        q = NULL;
    } else if (q != NULL) {
        *q = (struct question){call, pusher, slice_text(name)};
        q = call_keep(call, &q->queue) ? q : NULL;
    }
    json_decref(given);
    return q;
}

static void on_listed(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    static const struct push_history none = {0};
    const struct question *q = ctx;
    const struct hf_client *cluster = q->call->cluster;
    const struct push_history *h = pusher_history(q->pusher, q->queue);
    json_t *json;

    if (reply == NULL) {
        call_refuse(q->call, error);
        return;
    }
    if (reply->push_list.count == 0) {
        console_refuse(q->call, HF_E_NOT_FOUND,
                       slice_text("the queue has no push target"));
        return;
    }
    json = history_json(pusher_name(q->pusher), h != NULL ? h : &none,
                        client_cluster_ms(cluster));
    if (!call_json_is_whole(q->call)) {
        json_decref(json);
        json = NULL;
    }
    console_answer(q->call, 200, json);
}

void console_push_history(struct call *call, const struct pusher *pusher)
{
    struct question *q = read_question(call, pusher);

    if (q != NULL) {
        const struct op_request request = {
            .op = OP_PUSH_LIST, .push_list = {.queue = q->queue, .limit = 1}};

        call_try(call, &request, on_listed, q);
    }
}

static void on_set(void *ctx, const struct op_error *error,
                   const struct op_reply *reply)
{
    const struct question *q = ctx;
    char secret[PUSH_SECRET_TEXT_BYTES];

    if (reply == NULL) {
        call_refuse(q->call, error);
        return;
    }
    push_secret_text(pusher_key_secret(q->pusher), q->queue, reply->push_set.salt,
                     secret);
    console_answer(q->call, 200, json_pack("{s:s}", "secret", secret));
    secret_wipe(secret, sizeof secret);
}

void console_push_secret(struct call *call, const struct pusher *pusher)
{
    struct question *q = read_question(call, pusher);

    if (q != NULL && pusher_key_secret(pusher)[0] == '\0') {
        console_refuse(call, HF_E_UNSUPPORTED,
                       slice_text("this gateway cannot sign requests: start it with "
                                  "--key-secret-file"));
    } else if (q != NULL) {
        const struct op_request request = {
            .op = OP_PUSH_SET,
            .push_set = {.queue = q->queue, .attributes = PAIRS_NONE}};

        call_try(call, &request, on_set, q);
    }
}
