/* merge.c: see merge.h.
 *
 * Requests are compared and joined as the bytes of their field maps, so a field that is added to the
 * protocol needs no code here. The first request of a group is only copied. It is taken apart when a
 * second one for the same queue arrives, and otherwise logged as it came.
 *
 * Every node can decode the result, because each map has been decoded, and has only the fields of its
 * operation: rewrite_on_arrival has removed all others. */
#include "broker/daemon/request/merge.h"

#include "broker/daemon/request/dispatch_inside.h"
#include "proto/check.h"
#include "proto/field.h"
#include "proto/pack.h"
#include "raftlog/machine/merged.h"

#include <stdlib.h>

/* No step of an entry ends within a merged command, so it touches few records. */
#define GROUP_RECORDS_MAX (3U * MERGED_REQUESTS_MAX)
#define SPARE_GROUPS_MAX  64U
#define COMMON_FIELDS_MAX 16U

/* The field map of a request, taken apart. The slices borrow from it. */
struct parts {
    struct slice common[COMMON_FIELDS_MAX]; /* each a field's number and its value */
    uint32_t common_count;
    struct slice own;  /* its only entry as it is encoded, or its attempt id */
    uint64_t sequence; /* 0 = none */
};

struct merge_group {
    struct dispatch *dispatch;
    STAILQ_ENTRY(merge_group) link; /* among the spare or the rejected ones */
    int rejection;
    struct command command; /* of the first request; its slices are in `first` */
    struct op_buffer first;
    bool has_parts;
    struct parts parts;   /* of the first request */
    struct op_buffer own; /* the entry or attempt id of each later one */
    raftlog_done_fn done;
    uint32_t count;
    uint32_t answered;
    struct request *requests[MERGED_REQUESTS_MAX];
};

/* ---- comparing requests ---- */

static bool read_only_entry(struct pack_reader *r, struct slice *entry)
{
    uint32_t count;

    if (pack_read_array(r, &count) != HF_OK || count != 1 ||
        pack_read_raw(r, entry) != HF_OK) {
        return false;
    }
    pack_leave(r);
    return true;
}

static bool read_field(struct pack_reader *r, struct parts *p)
{
    const uint8_t *begin = r->at;
    uint64_t number;

    if (pack_read_u64(r, &number) != HF_OK) {
        return false;
    }
    switch (number) {
    case FIELD_ENTRIES:
        return read_only_entry(r, &p->own);
    case FIELD_ATTEMPT:
        return pack_read_bytes(r, &p->own) == HF_OK &&
               p->own.len == MERGED_ATTEMPT_BYTES;
    case FIELD_SEQUENCE:
        return pack_read_u64(r, &p->sequence) == HF_OK;
    default:
        if (p->common_count == COMMON_FIELDS_MAX || pack_skip(r) != HF_OK) {
            return false;
        }
        p->common[p->common_count++] = slice_of(begin, (size_t)(r->at - begin));
        return true;
    }
}

/* Get past the next field if it is the next common one of `first`. That needs no parsing, because a
 * field's own bytes say where it ends. */
static bool read_same_field(struct pack_reader *r, const struct parts *first,
                            struct parts *p)
{
    struct slice field;

    if (first == NULL || p->common_count >= first->common_count) {
        return false;
    }
    field = first->common[p->common_count];
    if (field.len > (size_t)(r->end - r->at) ||
        !slice_equal(field, slice_of(r->at, field.len))) {
        return false;
    }
    p->common[p->common_count++] = field;
    r->at += field.len;
    return true;
}

/* False: the request cannot be merged. A common field that it shares with `first`, which may be NULL,
 * borrows from that one. */
static bool take_apart(struct slice fields, const struct parts *first, struct parts *p)
{
    struct pack_reader r;
    uint32_t count = 0;
    bool is_read;

    p->common_count = 0;
    p->own = (struct slice){0};
    p->sequence = 0;
    pack_reader_init(&r, fields);
    is_read = pack_read_map(&r, &count) == HF_OK;
    while (is_read && count-- > 0) {
        is_read = read_same_field(&r, first, p) || read_field(&r, p);
    }
    return is_read && p->own.data != NULL;
}

/* Whether `p` can be the request at this position of a group that begins with `first`. */
static bool follows(const struct parts *first, const struct parts *p, uint32_t position)
{
    bool is_alike =
        p->common_count == first->common_count &&
        p->sequence == (first->sequence != 0 ? first->sequence + position : 0);

    for (uint32_t i = 0; is_alike && i < p->common_count; i++) {
        is_alike = p->common[i].data == first->common[i].data;
    }
    return is_alike;
}

/* The cheap part of the comparison, which most requests of a mixed load fail. */
static bool has_room_for(const struct merge_group *g, const struct command *c,
                         const struct request *r)
{
    const struct command *first = &g->command;

    return g->count <
               (c->type == OP_RECEIVE ? MERGED_RECEIVES_MAX : MERGED_REQUESTS_MAX) &&
           first->records + c->records <= GROUP_RECORDS_MAX && c->type == first->type &&
           r->session == g->requests[0]->session &&
           c->order_bits == first->order_bits &&
           slice_equal(c->target, first->target) && slice_equal(c->actor, first->actor);
}

/* ---- groups ---- */

static void group_free(struct merge_group *g)
{
    op_buffer_done(&g->first);
    op_buffer_done(&g->own);
    free(g);
}

static void group_retire(struct merge_group *g)
{
    struct merge *m = &g->dispatch->merge;

    if (m->spare_count == SPARE_GROUPS_MAX || g->first.failed || g->own.failed) {
        group_free(g);
        return;
    }
    STAILQ_INSERT_HEAD(&m->spare, g, link);
    m->spare_count++;
}

static struct merge_group *group_take(struct merge *m)
{
    struct merge_group *g = STAILQ_FIRST(&m->spare);

    if (g == NULL) {
        return calloc(1, sizeof *g);
    }
    STAILQ_REMOVE_HEAD(&m->spare, link);
    m->spare_count--;
    return g;
}

/* The buffer has room, so earlier copies stay where they are. */
static struct slice copy_into(struct op_buffer *b, struct slice from)
{
    const size_t begin = b->len;

    op_buffer_append(b, from.data, from.len);
    return from.data != NULL ? slice_of(b->data + begin, from.len) : from;
}

/* A group with this one request, or NULL if there is no memory. */
static struct merge_group *group_open(struct dispatch *d, const struct command *c,
                                      raftlog_done_fn done, struct request *r)
{
    const size_t bytes = (size_t)c->actor.len + c->target.len + c->body.len;
    struct merge_group *g = group_take(&d->merge);

    if (g == NULL) {
        return NULL;
    }
    g->first.len = g->own.len = 0;
    if (op_buffer_reserve(&g->first, bytes) == NULL) {
        group_free(g);
        return NULL;
    }
    g->dispatch = d;
    g->command = *c;
    g->command.actor = copy_into(&g->first, c->actor);
    g->command.target = copy_into(&g->first, c->target);
    g->command.body = copy_into(&g->first, c->body);
    g->has_parts = false;
    g->done = done;
    g->requests[0] = r;
    g->count = 1;
    g->answered = 0;
    return g;
}

static bool group_join(struct merge_group *g, const struct command *c,
                       struct request *r)
{
    struct parts parts;

    if (!has_room_for(g, c, r)) {
        return false;
    }
    g->has_parts = g->has_parts || take_apart(g->command.body, NULL, &g->parts);
    if (!g->has_parts || !take_apart(c->body, &g->parts, &parts) ||
        !follows(&g->parts, &parts, g->count) ||
        op_buffer_reserve(&g->own, parts.own.len) == NULL) {
        return false;
    }
    op_buffer_append(&g->own, parts.own.data, parts.own.len);
    g->command.records += c->records;
    g->command.further_requests++;
    g->requests[g->count++] = r;
    return true;
}

/* The field map of the merged command. HF_E_MEMORY_LOW. */
static int group_encode(const struct merge_group *g, struct op_buffer *out)
{
    const struct parts *first = &g->parts;
    const bool is_receive = g->command.type == OP_RECEIVE;

    out->len = 0;
    pack_map(out, first->common_count + (first->sequence != 0) + (is_receive ? 1 : 2));
    for (uint32_t i = 0; i < first->common_count; i++) {
        op_buffer_append(out, first->common[i].data, first->common[i].len);
    }
    if (first->sequence != 0) {
        pack_uint(out, FIELD_SEQUENCE);
        pack_uint(out, first->sequence);
    }
    if (is_receive) {
        uint8_t attempts[MERGED_RECEIVES_MAX * MERGED_ATTEMPT_BYTES];

        memcpy(attempts, first->own.data, MERGED_ATTEMPT_BYTES);
        memcpy(attempts + MERGED_ATTEMPT_BYTES, g->own.data, g->own.len);
        pack_uint(out, FIELD_MERGED_ATTEMPTS);
        pack_bytes(out, slice_of(attempts, MERGED_ATTEMPT_BYTES + g->own.len));
    } else {
        pack_uint(out, FIELD_MERGED);
        pack_bool(out, true);
        pack_uint(out, FIELD_ENTRIES);
        pack_array(out, g->count);
        op_buffer_append(out, first->own.data, first->own.len);
        op_buffer_append(out, g->own.data, g->own.len);
    }
    if (out->failed) {
        op_buffer_done(out);
        return HF_E_MEMORY_LOW;
    }
    return HF_OK;
}

/* An outcome belongs to the next request. The last one, or a failure, ends all that are left. */
static void group_on_outcome(void *ctx, int status, const struct op_reply *outcome)
{
    struct merge_group *g = ctx;

    if (status == HF_OK && outcome->has_next) {
        CHECK(g->answered + 1 < g->count);
        g->done(g->requests[g->answered++], status, outcome);
        g->dispatch->merge.is_amid_command = true;
        return;
    }
    g->dispatch->merge.is_amid_command = false;
    while (g->answered < g->count) {
        g->done(g->requests[g->answered++], status, outcome);
    }
    group_retire(g);
}

/* Propose the open group in this place, if there is one. */
static void group_propose(struct dispatch *d, struct merge_group **place)
{
    struct merge_group *g = *place;
    struct command command;
    int rc = HF_OK;

    if (g == NULL) {
        return;
    }
    *place = NULL;
    command = g->command;
    if (g->count > 1) {
        rc = group_encode(g, &d->merge.fields);
        command.body = slice_of(d->merge.fields.data, d->merge.fields.len);
        command.records *= command.type == OP_RECEIVE ? MERGED_RECEIVE_RECORDS : 1;
    }
    /* A single request needs its group no longer, so the next one can use that memory. */
    const bool is_single = g->count == 1;
    void *ctx = is_single ? (void *)g->requests[0] : g;

    if (rc == HF_OK) {
        rc = raftlog_propose(d->log, &command, is_single ? g->done : group_on_outcome,
                             ctx);
    }
    if (rc != HF_OK) {
        g->rejection = rc;
        STAILQ_INSERT_TAIL(&d->merge.rejected, g, link);
        return;
    }
    if (command.type != OP_RECEIVE && raftlog_has_delayed(d->log, ctx)) {
        for (uint32_t i = 0; i < g->count; i++) {
            request_refund(g->requests[i]);
        }
    }
    if (is_single) {
        group_retire(g);
    }
}

/* ---- the interface ---- */

/* The writes go first, because a receive may count on them. */
static void propose_all(struct dispatch *d)
{
    group_propose(d, &d->merge.writes);
    group_propose(d, &d->merge.receives);
}

bool dispatch_may_send(const struct dispatch *d)
{
    return !d->merge.is_amid_command;
}

void dispatch_begin_round(struct dispatch *d)
{
    d->merge.rounds++;
}

void dispatch_end_round(struct dispatch *d)
{
    struct merge *m = &d->merge;

    CHECK(m->rounds > 0);
    if (--m->rounds > 0) {
        return;
    }
    propose_all(d);
    while (!STAILQ_EMPTY(&m->rejected)) {
        struct merge_group *g = STAILQ_FIRST(&m->rejected);

        CHECK(g->rejection != HF_OK);
        STAILQ_REMOVE_HEAD(&m->rejected, link);
        group_on_outcome(g, g->rejection, NULL);
    }
}

int merge_propose_alone(struct dispatch *d, const struct command *command,
                        raftlog_done_fn done, void *ctx)
{
    propose_all(d);
    return raftlog_propose(d->log, command, done, ctx);
}

bool merge_is_possible(const struct dispatch *d)
{
    return d->merge.rounds > 0 &&
           machine_level(raftlog_machine(d->log)) >= MERGED_LEVEL;
}

int merge_propose(struct dispatch *d, const struct command *command,
                  raftlog_done_fn done, struct request *r)
{
    struct merge *m = &d->merge;
    struct merge_group **place =
        command->type == OP_RECEIVE ? &m->receives : &m->writes;

    if (*place != NULL && group_join(*place, command, r)) {
        return HF_OK;
    }
    if (*place != NULL) {
        group_propose(d, &m->writes);
        group_propose(d, place);
    }
    *place = group_open(d, command, done, r);
    return *place != NULL ? HF_OK : HF_E_MEMORY_LOW;
}

void merge_init(struct merge *m)
{
    *m = (struct merge){0};
    STAILQ_INIT(&m->rejected);
    STAILQ_INIT(&m->spare);
}

void merge_done(struct merge *m)
{
    CHECK(m->writes == NULL && m->receives == NULL);
    while (m->spare_count > 0) {
        group_free(group_take(m));
    }
    op_buffer_done(&m->fields);
}
