/* draw_count.c: counts of what was drawn, by the tables of the protocol itself. */
#include "tests/machine/draw_count.h"

#include "proto/check.h"
#include "proto/field.h"
#include "proto/pack.h"
#include "raftlog/command.h"
#include "tests/machine/model.h"

#include <stdio.h>

static const struct {
    enum op_code op;
    const char *name;
} ops[] = {
#define X(name, number, kind) {OP_##name, #name},
    OP_MAP(X)
#undef X
};

#define OPS (sizeof ops / sizeof ops[0])

/* The field `kind` of a request, or of its items; NULL if it has none. */
static const struct field *kind_field(const struct record *record)
{
    for (const struct field *f = record->fields; f < record->fields + record->count; f++) {
        if (f->number == FIELD_KIND) {
            CHECK(f->low == 1 && f->high < DRAW_KINDS);
            return f;
        }
        if (f->number == FIELD_ITEMS) {
            return kind_field(f->record);
        }
    }
    return NULL;
}

/* 0 if the request has no kind of its own. */
static uint32_t kind_of(const struct op_request *q)
{
    const struct field *f = kind_field(record_of_request(q->op));
    uint32_t kind = 0;

    if (f != NULL) {
        memcpy(&kind, (const uint8_t *)&q->hello + f->offset, sizeof kind);
    }
    return kind;
}

static struct slice kind_name(enum op_code op, uint32_t kind)
{
    const char *word = kind != 0 ? kind_field(record_of_request(op))->words : "";

    while (kind-- > 1) {
        word = strchr(word, '|') + 1;
    }
    return slice_of(word, strcspn(word, "|"));
}

/* ---- fields ---- */

/* Those of a record and of the records in it, one behind the other. */
static uint32_t width_of(const struct record *r)
{
    uint32_t n = r->count;

    for (uint32_t i = 0; i < r->count; i++) {
        n += r->fields[i].record != NULL ? width_of(r->fields[i].record) : 0;
    }
    return n;
}

static void count_map(uint64_t *at, const struct record *record, struct pack_reader *r)
{
    uint32_t count = 0;

    CHECK(pack_read_map(r, &count) == HF_OK);
    while (count-- > 0) {
        uint64_t number = 0;
        uint64_t *own = at;
        uint64_t *inner = at + record->count;
        const struct field *f = record->fields;
        uint32_t items = 1;

        CHECK(pack_read_u64(r, &number) == HF_OK);
        for (; f->number != number; f++, own++) {
            inner += f->record != NULL ? width_of(f->record) : 0;
        }
        ++*own;
        if (f->record == NULL) {
            CHECK(pack_skip(r) == HF_OK);
            continue;
        }
        if (f->kind == KIND_RECORDS) {
            CHECK(pack_read_array(r, &items) == HF_OK);
        }
        while (items-- > 0) {
            count_map(inner, f->record, r);
        }
        if (f->kind == KIND_RECORDS) {
            pack_leave(r);
        }
    }
    pack_leave(r);
}

void draw_count_fields(struct draw_counts *c, const struct op_request *q)
{
    const struct record *record = record_of_request(q->op);
    struct op_buffer bytes = {0};
    struct pack_reader r;

    CHECK(width_of(record) <= DRAW_FIELDS);
    CHECK(op_encode_fields(q, &bytes) == HF_OK);
    pack_reader_init(&r, slice_of(bytes.data, bytes.len));
    count_map(c->fields[q->op], record, &r);
    op_buffer_done(&bytes);
}

/* ---- answers ---- */

static void count_answer(struct draw_counts *c, enum op_code op, uint32_t kind,
                         int status)
{
    CHECK(status <= 0 && -status < (int)DRAW_STATUSES);
    c->answers[op][kind][-status]++;
}

static void count_tx(struct draw_counts *c, const struct op_tx *op,
                     const struct op_error *error)
{
    for (uint32_t i = 0; i < op->count; i++) {
        if (error->status == HF_OK || (error->has_item && error->item == (int64_t)i)) {
            count_answer(c, OP_TX, op->items[i].kind, error->status);
        }
    }
    if (error->status != HF_OK && !error->has_item) {
        count_answer(c, OP_TX, 0, error->status);
    }
}

void draw_count(struct draw_counts *c, const struct op_request *q,
                const struct op_reply *reply)
{
    int status = reply->error.status;

    c->requests += op_is_logged(q->op);
    draw_count_fields(c, q);
    if (q->op == OP_TX) {
        count_tx(c, &q->tx, &reply->error);
        return;
    }
    if (status != HF_OK ||
        (q->op != OP_SEND && q->op != OP_SETTLE && q->op != OP_PUBLISH)) {
        count_answer(c, q->op, kind_of(q), status);
        return;
    }
    for (uint32_t i = 0; q->op == OP_SEND && i < reply->send.count; i++) {
        count_answer(c, q->op, 0, reply->send.results[i].error.status);
    }
    for (uint32_t i = 0; q->op == OP_SETTLE && i < reply->settle.count; i++) {
        count_answer(c, q->op, q->settle.kind, reply->settle.results[i].error.status);
    }
    for (uint32_t i = 0; q->op == OP_PUBLISH && i < reply->publish.count; i++) {
        count_answer(c, q->op, 0, reply->publish.results[i].error.status);
    }
}

void draw_counts_add(struct draw_counts *to, const struct draw_counts *from)
{
    const uint64_t *a = (const uint64_t *)from;
    uint64_t *b = (uint64_t *)to;

    for (size_t i = 0; i < sizeof *to / sizeof *a; i++) {
        b[i] += a[i];
    }
}

/* ---- what it comes to ---- */

void draw_counts_print(const struct draw_counts *c)
{
    for (size_t i = 0; i < OPS; i++) {
        for (uint32_t k = 0; k < DRAW_KINDS; k++) {
            const uint64_t *by_status = c->answers[ops[i].op][k];
            uint64_t sum = 0;

            for (uint32_t s = 0; s < DRAW_STATUSES; s++) {
                sum += by_status[s];
            }
            if (sum == 0) {
                continue;
            }
            const struct slice kind = kind_name(ops[i].op, k);

            printf("  %-18s%-11.*s%8llu:", ops[i].name, (int)kind.len, (const char *)kind.data,
                   (unsigned long long)sum);
            for (uint32_t s = 0; s < DRAW_STATUSES; s++) {
                if (by_status[s] != 0) {
                    printf(" %s %llu", status_name(-(int)s),
                           (unsigned long long)by_status[s]);
                }
            }
            printf("\n");
        }
    }
}

/* The leader answers the dry run of a change of settings itself, and deals with a user's dependents. */
static bool is_never_logged(enum op_code op, const struct field *f)
{
    return f->number == FIELD_ON_DEPENDENTS ||
           (op == OP_REDRIVE_START && (f->number == FIELD_IN_STEPS || f->number == FIELD_CURSOR)) ||
           (f->number == FIELD_DRY_RUN && (op == OP_QUEUE_SET || op == OP_POLICY_SET ||
                                           op == OP_TOPIC_SET || op == OP_TOPIC_HISTORY));
}

static uint32_t missing_fields(enum op_code op, const uint64_t *at,
                               const struct record *record)
{
    const uint64_t *inner = at + record->count;
    uint32_t missing = 0;

    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];

        if (at[i] == 0 && !is_never_logged(op, f)) {
            printf("  never drawn: %s, field %s of %s\n", op_name(op),
                   field_name(f->number), record->name);
            missing++;
        } else if (f->record != NULL) {
            missing += missing_fields(op, inner, f->record);
        }
        inner += f->record != NULL ? width_of(f->record) : 0;
    }
    return missing;
}

static uint32_t missing_kinds(const struct draw_counts *c, enum op_code op)
{
    const struct field *f = kind_field(record_of_request(op));
    uint32_t missing = 0;

    for (uint32_t k = f != NULL ? 1 : 0; k <= (f != NULL ? f->high : 0); k++) {
        const struct slice kind = kind_name(op, k);

        if (c->answers[op][k][0] == 0) {
            printf("  never done: %s %.*s\n", op_name(op), (int)kind.len, (const char *)kind.data);
            missing++;
        }
    }
    return missing;
}

uint32_t draw_counts_missing(const struct draw_counts *c)
{
    uint32_t missing = 0;

    for (size_t i = 0; i < OPS; i++) {
        const enum op_code op = ops[i].op;

        if (op_is_logged(op)) {
            missing += missing_kinds(c, op) + missing_fields(op, c->fields[op], record_of_request(op));
        }
    }
    for (unsigned type = COMMAND_FIRE; type <= UINT8_MAX; type++) {
        if (model_is_command(type) && c->internal[type] == 0) {
            printf("  never done: %s\n", command_name((uint8_t)type));
            missing++;
        }
    }
    return missing;
}
