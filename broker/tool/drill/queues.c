/* queues.c: see queues.h. Every attribute is set, so that no policy supplies a default. */
#include "proto/client/client.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/drill/queues.h"

#include "broker/tool/drill/checker.h"
#include "proto/check.h"
#include "proto/queue_attributes.h"
#include "proto/secret.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define TYPE_MS      HF_INT
#define TYPE_BYTES   HF_INT
#define TYPE_COUNT   HF_INT
#define TYPE_PERCENT HF_INT
#define TYPE_BOOL    HF_BOOL
#define TYPE_ENUM    HF_TEXT
#define TYPE_TEXT    HF_TEXT

static const struct row {
    const char *name;
    enum hf_type type;
    int64_t fallback;
    const char *choices; /* The first is the default. */
    unsigned level;
} rows[] = {
#define X(name, number, type, fallback, low, high, choices, level, help)               \
    {#name, TYPE_##type, fallback, choices, level},
    QUEUE_ATTRIBUTE_MAP(X)
#undef X
};

#define ROWS (sizeof rows / sizeof *rows)

struct settings {
    struct hf_attribute items[ROWS];
    size_t count;
};

static bool same_bytes(struct hf_bytes a, struct hf_bytes b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

static struct hf_attribute *setting(struct settings *s, const char *name)
{
    size_t i = 0;

    while (!same_bytes(s->items[i].name, hf_text(name))) {
        i++;
        CHECK(i < s->count);
    }
    return &s->items[i];
}

static void fill_settings(const struct queues *q, int role, struct settings *s)
{
    for (size_t i = 0; i < ROWS; i++) {
        s->items[i] = (struct hf_attribute){
            .name = hf_text(rows[i].name),
            .type = rows[i].type,
            .integer = rows[i].fallback,
            .bytes = hf_data(rows[i].choices, strcspn(rows[i].choices, "|"))};
    }
    s->count = ROWS;
    setting(s, "lease")->integer = QUEUES_LEASE_MS;
    setting(s, "delete_unused_after")->integer = q->unused_ms;
    setting(s, "delete_unused")->bytes = hf_text("with_messages");
    if (role == QUEUES_FAILING) {
        setting(s, "max_failures")->integer = CHECKER_MAX_FAILURES;
        setting(s, "retry_initial")->integer = 50;
        setting(s, "dead_letter")->bytes = hf_text(q->names[QUEUES_DEAD]);
    }
    /* During an upgrade, the cluster may lack the newest attributes. */
    s->count = 0;
    for (size_t i = 0; i < ROWS; i++) {
        if (rows[i].level <= q->level) {
            s->items[s->count++] = s->items[i];
        }
    }
}

bool queues_name(struct queues *q)
{
    static const char *const roles[QUEUES] = {"main", "groups", "failing", "dead"};
    uint64_t random;

    if (!secret_random((uint8_t *)&random, sizeof random)) {
        return false;
    }
    (void)snprintf(q->run, sizeof q->run, "%012" PRIx64, random >> 16);
    for (int i = 0; i < QUEUES; i++) {
        char name[sizeof q->names[i]];

        (void)snprintf(name, sizeof name, "drill/%s/%s", q->run, roles[i]);
        memcpy(q->names[i], name, sizeof name);
    }
    return true;
}

/* A new leader may report a lower level until it serves, which a read waits for. */
static int learn_level(struct queues *q, struct hf_client *client,
                       struct hf_error *error)
{
    struct op_stamp position;
    struct client_call *call;
    struct op_reply reply;
    int rc = client_leader_position(client, &position, error);

    if (rc != HF_OK) {
        return rc;
    }
    call = client_call_new(OP_NODE_STATUS);
    if (call == NULL) {
        return client_out_of_memory(error);
    }
    rc = client_ask_numbers(client, call, &reply, error);
    if (rc == HF_OK) {
        q->level = reply.node_status.level;
    }
    return rc;
}

int queues_create(struct queues *q, struct hf_client *client, struct hf_error *error)
{
    struct settings s;
    int rc = learn_level(q, client, error);

    for (int i = QUEUES - 1; i >= 0 && rc == HF_OK; i--) {
        fill_settings(q, i, &s);
        rc = hf_queue_create(client, q->names[i], s.items, s.count, NULL, error);
        q->created |= rc == HF_OK || rc == HF_E_UNKNOWN_OUTCOME;
    }
    return rc;
}

static void find_alteration(const struct queues *q, int role,
                            const struct hf_queue *found, struct queues_state *out)
{
    struct settings s;

    fill_settings(q, role, &s);
    for (size_t i = 0; i < found->attribute_count; i++) {
        const struct hf_attribute *has = &found->attributes[i];

        for (const struct hf_attribute *want = s.items; want < s.items + s.count;
             want++) {
            if (same_bytes(has->name, want->name) &&
                (want->type == HF_TEXT ? !same_bytes(has->bytes, want->bytes)
                                       : has->integer != want->integer)) {
                (void)snprintf(out->altered, sizeof out->altered,
                               "a policy or a user overrides %s of the queue %s: add "
                               "!drill/* to the policy's pattern",
                               (const char *)want->name.data, q->names[role]);
            }
        }
    }
    if (found->paused != HF_PAUSE_NONE) {
        (void)snprintf(out->altered, sizeof out->altered,
                       "somebody has paused the queue %s", q->names[role]);
    }
}

int queues_inspect(const struct queues *q, struct hf_client *client,
                   struct queues_state *out, struct hf_error *error)
{
    *out = (struct queues_state){0};
    for (int i = 0; i < QUEUES; i++) {
        struct hf_queues *shown;
        const struct hf_queue *found;
        int rc = hf_queue_show(client, q->names[i], &shown, error);

        if (rc == HF_E_QUEUE_NOT_FOUND) {
            out->missing = true;
            continue;
        }
        if (rc != HF_OK) {
            return rc;
        }
        found = shown->items;
        out->messages +=
            found->ready + found->leased + found->scheduled + found->parked;
        out->purged += found->purged;
        find_alteration(q, i, found, out);
        hf_queues_free(shown);
    }
    return HF_OK;
}

int queues_delete(struct queues *q, struct hf_client *client, struct hf_error *error)
{
    for (int i = 0; i < QUEUES && q->created; i++) {
        int rc = hf_queue_delete(client, q->names[i], 1, NULL, error);

        if (rc != HF_OK && rc != HF_E_QUEUE_NOT_FOUND) {
            return rc;
        }
    }
    q->created = false;
    return HF_OK;
}
