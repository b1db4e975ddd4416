/* model_simple.c: see model_simple.h. */
#include "tests/machine/model_simple.h"

#include "proto/field.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_failed.h"
#include "tests/machine/model_inside.h"
#include "tests/machine/model_one_group.h"
#include "tests/machine/model_recovery.h"

static void draw_noop(struct episode *e, struct op_request *q)
{
    (void)e;
    q->noop.body = slice_text("nothing");
}

static bool model_noop(struct model *m, const struct op_request *q,
                       const struct op_reply *reply)
{
    (void)q;
    return model_same_status(m, reply->error.status, HF_OK);
}

static void draw_session_close(struct episode *e, struct op_request *q)
{
    int i = (int)below(e, MODEL_SESSIONS);
    uint32_t epoch = e->model.sessions[i].epoch;
    uint8_t *id = arena_get(&e->rig.arena, 16);

    model_session_id(i, id);
    q->session_close.session = slice_of(id, 16);
    q->session_close.epoch =
        epoch == 0 || one_in(e, 3) ? 1 + (uint32_t)below(e, 5) : epoch;
}

static void draw_sign_in(struct episode *e, struct op_request *q)
{
    static const char hash[] = "thirty-two bytes stand for a key";

    q->sign_in_set.user = slice_text(one_in(e, 2) ? "u0" : "u1");
    q->sign_in_set.hash = slice_text(hash);
    q->sign_in_set.credential = one_in(e, 2) ? slice_text(hash) : (struct slice){0};
    q->sign_in_set.ttl_ms = one_in(e, 4) ? 0 : one_in(e, 2) ? 1000 : LIMIT_SIGN_IN_MS;
}

static bool model_sign_in(struct model *m, const struct op_request *q,
                          const struct op_reply *reply)
{
    const struct op_sign_in_set *op = &q->sign_in_set;
    struct model_user *u = &m->users[op->user.data[1] - '0'];
    bool extends = op->ttl_ms != 0 && op->credential.data == NULL;

    if (!u->exists || u->disabled || (extends && u->sign_in_expires_ms <= m->now_ms)) {
        return model_same_status(m, reply->error.status, HF_E_NOT_FOUND);
    }
    u->sign_in_expires_ms = op->ttl_ms != 0 ? m->now_ms + op->ttl_ms : 0;
    return model_same_status(m, reply->error.status, HF_OK);
}

static void draw_receive_cancel(struct episode *e, struct op_request *q)
{
    uint8_t *id = arena_get(&e->rig.arena, 16);

    model_attempt_id((uint8_t)below(e, 5), id);
    q->receive_cancel.attempt = slice_of(id, 16);
}

static const struct {
    enum op_code op;
    uint32_t level;
    /* Fill in the fields of a random request other than `queue`. NULL if it has none. */
    void (*draw)(struct episode *e, struct op_request *q);
    /* Change the model as the operation should, and check the reply. */
    bool (*apply)(struct model *m, const struct op_request *q,
                  const struct op_reply *reply);
} rows[] = {
    {OP_NOOP, 1, draw_noop, model_noop},
    {OP_SESSION_CLOSE, 4, draw_session_close, model_session_close},
    {OP_SIGN_IN_SET, 4, draw_sign_in, model_sign_in},
    {OP_RECEIVE_CANCEL, 4, draw_receive_cancel, model_receive_cancel},
    {OP_FAILED_RETRY, 4, draw_failed, model_failed},
    {OP_FAILED_DELETE, 4, draw_failed, model_failed},
    {OP_RECOVER, 6, draw_recover, model_recover},
    {OP_RETRYING_CHANGE, 7, draw_failed, model_failed},
    {OP_QUEUE_PURGE_GROUP, 10, draw_purge_group, model_purge_group},
    {OP_QUEUE_RESUME_GROUP, 11, draw_resume_group, model_resume_group},
};

#define ROWS (sizeof rows / sizeof rows[0])

_Static_assert(ROWS <= 10,
               "these rows share 28 values of the dice with KICK: see draw.c");

static void draw_queue_field(struct episode *e, struct op_request *q)
{
    const struct record *record = record_of_request(q->op);

    for (uint32_t i = 0; i < record->count; i++) {
        if (record->fields[i].number == FIELD_QUEUE) {
            struct slice name = draw_queue_name(e);

            memcpy((uint8_t *)&q->hello + record->fields[i].offset, &name, sizeof name);
        }
    }
}

bool simple_draw(struct episode *e, uint64_t dice, struct op_request *q)
{
    uint64_t row = dice / 2;

    if (row >= ROWS || rows[row].level > e->model.level) {
        return false;
    }
    q->op = rows[row].op;
    draw_queue_field(e, q);
    if (rows[row].draw != NULL) {
        rows[row].draw(e, q);
    }
    return true;
}

bool simple_apply(struct model *m, const struct op_request *q,
                  const struct op_reply *reply)
{
    for (size_t i = 0; i < ROWS; i++) {
        if (rows[i].op == q->op) {
            return rows[i].apply(m, q, reply);
        }
    }
    return model_differ(m, "the model does not know %s", op_name(q->op));
}
