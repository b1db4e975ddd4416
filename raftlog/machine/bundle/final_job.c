/* final_job.c: see final_job.h. */
#include "raftlog/machine/bundle/final_job.h"

#include "proto/pack.h"
#include "proto/planted.h"
#include "raftlog/machine/cost/allowance.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/keys.h"
#include "raftlog/rules/refuse.h"

#define ADDED_ATTRIBUTES 4U
/* The template is copied, decoded, and given its attributes and keys. */
#define ARENA_BYTES (8U * BUNDLE_FINAL_BYTES)

static const char *const added_names[ADDED_ATTRIBUTES] = {
    "bundle", "bundle_succeeded", "bundle_dead", "bundle_removed"};

/* ---- what is added to the template ---- */

static bool is_added_name(struct slice raw_name)
{
    struct pack_reader r;
    struct slice name = {0};

    pack_reader_init(&r, raw_name);
    (void)pack_read_bytes(&r, &name); /* Decoding the request has checked it. */
    for (uint32_t i = 0; i < ADDED_ATTRIBUTES; i++) {
        if (slice_equal(name, slice_text(added_names[i]))) {
            return true;
        }
    }
    return false;
}

/* Append the template's own attributes. Those with an added name are left out: a final job that
 * passes its attributes on to the next bundle must not fail. Returns how many were appended. */
static uint32_t copy_own_attributes(struct slice attributes, struct op_buffer *pairs)
{
    struct pack_reader r;
    struct slice name;
    struct slice value;
    uint32_t left = 0;
    uint32_t count = 0;

    pack_reader_init(&r, attributes);
    if (attributes.len == 0 || pack_read_map(&r, &left) != HF_OK) {
        return 0;
    }
    while (left-- > 0 && pack_read_raw(&r, &name) == HF_OK &&
           pack_read_raw(&r, &value) == HF_OK) {
        if (!is_added_name(name)) {
            op_buffer_append(pairs, name.data, name.len);
            op_buffer_append(pairs, value.data, value.len);
            count++;
        }
    }
    return count;
}

/* Give the entry the bundle's name and counts. Returns the number of its attributes, or 0 if there
 * is no memory. */
static uint32_t add_attributes(const struct bundle *b, struct op_send_entry *e,
                               struct arena *arena)
{
    const uint64_t counts[] = {b->succeeded, b->dead, b->removed};
    struct op_buffer pairs = {0};
    struct op_buffer map = {0};
    const uint32_t count =
        copy_own_attributes(e->attributes, &pairs) + ADDED_ATTRIBUTES;

    pack_text(&pairs, slice_text(added_names[0]));
    pack_text(&pairs, bundle_name(b));
    for (uint32_t i = 1; i < ADDED_ATTRIBUTES; i++) {
        pack_text(&pairs, slice_text(added_names[i]));
        pack_uint(&pairs, counts[i - 1]);
    }
    pack_map(&map, count);
    if (!pairs.failed) {
        op_buffer_append(&map, pairs.data, pairs.len);
    }
    e->attributes = pairs.failed || map.failed
                        ? (struct slice){0}
                        : slice_of(arena_copy(arena, map.data, map.len), map.len);
    op_buffer_done(&pairs);
    op_buffer_done(&map);
    return e->attributes.data != NULL ? count : 0;
}

int final_job_check(struct machine *m, const struct bundle *b,
                    const struct op_send_entry *template, struct op_error *error)
{
    struct op_send_entry e = *template;
    struct bundle largest = *b;
    uint32_t attributes;
    uint32_t keys;

    if ((uint64_t)e.body.len + e.attributes.len > LIMIT_TEMPLATE_BYTES) {
        return refuse_bounds(&m->arena, error, HF_E_TOO_LARGE, "final_job", 0,
                             LIMIT_TEMPLATE_BYTES);
    }
    if (!keys_include(e.keys, bundle_name(b), &keys) && keys >= LIMIT_KEYS) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "final_job.keys",
                      "a final job can have at most %u keys, because it also gets the "
                      "name of its bundle",
                      LIMIT_KEYS - 1);
    }
    largest.succeeded = INT64_MAX;
    largest.dead = INT64_MAX;
    largest.removed = INT64_MAX;
    attributes = add_attributes(&largest, &e, &m->arena);
    if (attributes == 0) {
        error->status = HF_E_MEMORY_LOW;
        return error->status;
    }
    if (attributes > LIMIT_ATTRIBUTES) {
        return refuse(
            &m->arena, error, HF_E_INVALID_ARGUMENT, "final_job.attributes",
            "a final job can have at most %u attributes, because it also gets "
            "the name and the counts of its bundle",
            LIMIT_ATTRIBUTES - ADDED_ATTRIBUTES);
    }
    return send_check(m, b->queue, &e, error);
}

/* ---- sending ---- */

uint32_t final_job_cost(const struct bundle *b)
{
    return 2 + b->final_bytes / COST_ALLOWANCE_BYTES;
}

static int send_template(struct machine *m, struct bundle *b, struct arena *arena)
{
    uint8_t key[BUNDLE_KEY_BYTES];
    struct op_error error = {0};
    struct op_request request;
    struct op_send_entry e;
    struct slice fields;
    int rc;

    if (!store_get(m->store, TREE_BUNDLE,
                   bundle_key(key, b->queue->number, BUNDLE_KEY_FINAL, b->number),
                   &fields)) {
        return HF_E_CORRUPT;
    }
    fields.data = arena_copy(arena, fields.data, fields.len);
    rc = fields.data == NULL ? HF_E_MEMORY_LOW
                             : op_decode_logged(fields, OP_BUNDLE_CLOSE, m->level,
                                                arena, &request, &error);
    if (rc != HF_OK || request.bundle_close.final_job == NULL) {
        return rc == HF_E_MEMORY_LOW ? rc : HF_E_CORRUPT;
    }
    e = *request.bundle_close.final_job;
    e.keys = keys_with(e.keys, bundle_name(b), arena);
    if (e.keys.data == NULL || add_attributes(b, &e, arena) == 0) {
        return HF_E_MEMORY_LOW;
    }
    b->final_id = send_regardless(m, b->queue, &e);
    return HF_OK;
}

void final_job_send(struct machine *m, struct bundle *b)
{
    BLAME(m, b->queue->number);

    if (b->final_bytes != 0) {
        struct arena arena;
        int rc;

        arena_init(&arena, ARENA_BYTES);
        rc = send_template(m, b, &arena);
        arena_done(&arena);
        if (rc != HF_OK) {
            store_fail(m->store, rc);
            return;
        }
    }
    bundle_end(m, b, BUNDLE_FINISHED);
}

/* ---- from the end of a part to the end of its command ---- */

void final_job_note(struct machine *m, const struct bundle *b)
{
    if (STEP_REACHED(BUNDLES_NOTED, m->complete_count)) {
        queue_expect(&m->queues, b->queue, LANE_CHORE, b->filed_ms);
        return;
    }
    m->complete[m->complete_count++] =
        (struct complete_bundle){.queue = b->queue->number, .number = b->number};
}

void final_job_after_command(struct machine *m)
{
    for (uint32_t i = 0; i < m->complete_count; i++) {
        BLAME(m, m->complete[i].queue);
        struct queue *q = queue_find_number(&m->queues, m->complete[i].queue);
        struct bundle b;

        if (q == NULL || (q->flags & QUEUE_DELETED) != 0 ||
            !bundle_load(m, q, m->complete[i].number, &b) ||
            !(bundle_is_complete(&b) ||
              (PLANTED(final_job_not_rechecked) && b.state == BUNDLE_CLOSED))) {
            continue;
        }
        if (!frozen_stops_queue(m, q) && !bundle_counts_lag(m, q) &&
            allowance_take(m, final_job_cost(&b))) {
            final_job_send(m, &b);
        } else {
            queue_expect(&m->queues, q, LANE_CHORE, b.filed_ms);
        }
    }
    m->complete_count = 0;
}
