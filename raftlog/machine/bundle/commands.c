/* commands.c: BUNDLE_OPEN, BUNDLE_CLOSE, BUNDLE_CANCEL and BUNDLE_RELEASE. Each can be repeated. */
#include "raftlog/machine/apply.h"
#include "raftlog/machine/admission/budget.h"
#include "raftlog/machine/bundle/final_job.h"
#include "raftlog/machine/bundle/show.h"
#include "raftlog/machine/admission/charge.h"
#include "raftlog/rules/refuse.h"

static void respond(struct machine *m, const struct apply *a, const struct bundle *b)
{
    if (!bundle_show_reply(m, b, &m->arena, &a->reply->bundle)) {
        store_fail(m->store, HF_E_MEMORY_LOW);
    }
}

static int find_bundle(struct machine *m, struct slice queue, struct slice name,
                       struct bundle *b, struct op_error *error)
{
    struct queue *q = queue_find(&m->queues, queue);

    if (q == NULL) {
        (void)refuse_queue(&m->arena, error, queue);
        return HF_E_QUEUE_NOT_FOUND;
    }
    return bundle_require(m, q, name, &m->arena, b, error);
}

/* ---- opening ---- */

/* Fill `b` with the bundle of that name, or with a new one, whose number is still 0. */
static int prepare_open(struct machine *m, const struct op_bundle_open *op,
                        struct bundle *b, struct op_error *error)
{
    struct queue *q = queue_find(&m->queues, op->queue);

    if (q == NULL) {
        (void)refuse_queue(&m->arena, error, op->queue);
        return HF_E_QUEUE_NOT_FOUND;
    }
    if (op->on_dead == ON_DEAD_REQUIRE_SUCCESS && m->level < LEVEL_SAFE_BUNDLES) {
        (void)refuse(
            &m->arena, error, HF_E_UNSUPPORTED, "on_dead",
            "require_success needs cluster level %u: upgrade all nodes, then run "
            "'holdfast cluster upgrade'",
            LEVEL_SAFE_BUNDLES);
        return HF_E_UNSUPPORTED;
    }
    if (bundle_find(m, q, op->bundle, b)) {
        if (op->on_dead == ON_DEAD_REQUIRE_SUCCESS && b->on_dead != op->on_dead &&
            !bundle_has_ended(b)) {
            return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "on_dead",
                          "the bundle exists without require_success, which cannot be "
                          "added: open it as before, or use another name");
        }
        return HF_OK;
    }
    *b = (struct bundle){.queue = q,
                         .state = BUNDLE_OPEN,
                         .on_dead = op->on_dead,
                         .remembers_parts = m->level >= LEVEL_SAFE_BUNDLES,
                         .opened_ms = m->now_ms,
                         .deadline_ms = m->now_ms + op->close_within_ms,
                         .name_len = op->bundle.len};
    memcpy(b->name, op->bundle.data, op->bundle.len);
    return budget_check_message(m, q, bundle_charge(b), error);
}

int check_bundle_open(struct machine *m, const struct op_bundle_open *op,
                      struct op_error *error)
{
    struct bundle b;

    return prepare_open(m, op, &b, error);
}

void apply_bundle_open(struct machine *m, const struct apply *a)
{
    struct bundle b;

    if (prepare_open(m, &a->request->bundle_open, &b, &a->reply->error) != HF_OK) {
        return;
    }
    a->reply->bundle.existed = b.number != 0;
    if (b.number == 0) {
        b.number = m->next_id++;
        bundle_create(m, &b);
        m->chain = machine_mix(m->chain, b.number);
    }
    respond(m, a, &b);
}

/* ---- closing ---- */

static int prepare_close(struct machine *m, const struct op_bundle_close *op,
                         struct bundle *b, struct op_error *error)
{
    const int rc = find_bundle(m, op->queue, op->bundle, b, error);

    if (rc != HF_OK) {
        return rc;
    }
    if (b->state == BUNDLE_CANCELLED || b->state == BUNDLE_ABANDONED) {
        return bundle_refuse_ended(b, &m->arena, error);
    }
    if (b->state != BUNDLE_OPEN || op->final_job == NULL) {
        return HF_OK;
    }
    return final_job_check(m, b, op->final_job, error);
}

int check_bundle_close(struct machine *m, const struct op_bundle_close *op,
                       struct op_error *error)
{
    struct bundle b;

    return prepare_close(m, op, &b, error);
}

static int store_template(struct machine *m, struct bundle *b, struct slice fields,
                          struct op_error *error)
{
    uint8_t key[BUNDLE_KEY_BYTES];

    if (fields.len > BUNDLE_FINAL_BYTES) {
        return refuse_bounds(&m->arena, error, HF_E_TOO_LARGE, "final_job", 0,
                             BUNDLE_FINAL_BYTES);
    }
    /* A small template is always accepted, so that a team at its limit can finish its work. */
    if (fields.len > CHARGE_BUNDLE_BYTES &&
        budget_check_message(m, b->queue, fields.len, error) != HF_OK) {
        return error->status;
    }
    store_put(m->store, TREE_BUNDLE,
              bundle_key(key, b->queue->number, BUNDLE_KEY_FINAL, b->number), fields);
    b->final_bytes = fields.len;
    b->queue->bundle_bytes += fields.len;
    queue_changed(&m->queues, b->queue);
    return HF_OK;
}

void apply_bundle_close(struct machine *m, const struct apply *a)
{
    const struct op_bundle_close *op = &a->request->bundle_close;
    struct op_error *error = &a->reply->error;
    struct bundle b;

    if (prepare_close(m, op, &b, error) != HF_OK) {
        return;
    }
    if (b.state == BUNDLE_OPEN) {
        if (op->final_job != NULL &&
            store_template(m, &b, a->command->body, error) != HF_OK) {
            return;
        }
        b.state = BUNDLE_CLOSED;
        b.closed_ms = m->now_ms;
        bundle_store(m, &b);
        if (bundle_is_complete(&b) && !bundle_counts_lag(m, b.queue)) {
            final_job_send(m, &b);
        }
    }
    respond(m, a, &b);
}

/* ---- cancelling ---- */

static int prepare_cancel(struct machine *m, const struct op_bundle_cancel *op,
                          struct bundle *b, struct op_error *error)
{
    const int rc = find_bundle(m, op->queue, op->bundle, b, error);

    if (rc == HF_OK && b->state == BUNDLE_FINISHED) {
        return bundle_refuse_ended(b, &m->arena, error);
    }
    return rc;
}

int check_bundle_cancel(struct machine *m, const struct op_bundle_cancel *op,
                        struct op_error *error)
{
    struct bundle b;

    return prepare_cancel(m, op, &b, error);
}

void apply_bundle_cancel(struct machine *m, const struct apply *a)
{
    struct bundle b;

    if (prepare_cancel(m, &a->request->bundle_cancel, &b, &a->reply->error) != HF_OK) {
        return;
    }
    bundle_cancel(m, &b);
    respond(m, a, &b);
}

/* ---- releasing ---- */

static int prepare_release(struct machine *m, const struct op_bundle_release *op,
                           struct bundle *b, struct op_error *error)
{
    const int rc = find_bundle(m, op->queue, op->bundle, b, error);

    /* A release excuses only the failures that its caller could see. */
    if (rc == HF_OK && b->state == BUNDLE_CLOSED &&
        (b->pending > 0 || bundle_counts_lag(m, b->queue))) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "bundle",
                      "the bundle has pending parts, which may still fail: release it "
                      "when they have ended");
    }
    if (rc != HF_OK || b->state == BUNDLE_CLOSED || b->state == BUNDLE_FINISHED) {
        return rc;
    }
    if (b->state == BUNDLE_OPEN) {
        return refuse(&m->arena, error, HF_E_INVALID_ARGUMENT, "bundle",
                      "the bundle is still open, so it has no final job to release: "
                      "close it first");
    }
    return bundle_refuse_ended(b, &m->arena, error);
}

int check_bundle_release(struct machine *m, const struct op_bundle_release *op,
                         struct op_error *error)
{
    struct bundle b;

    return prepare_release(m, op, &b, error);
}

void apply_bundle_release(struct machine *m, const struct apply *a)
{
    struct bundle b;

    if (prepare_release(m, &a->request->bundle_release, &b, &a->reply->error) !=
        HF_OK) {
        return;
    }
    if (b.state == BUNDLE_CLOSED) {
        b.on_dead = ON_DEAD_CONTINUE;
        bundle_store(m, &b);
        final_job_note(m, &b);
        m->chain = machine_mix(m->chain, b.number);
    }
}
