/* repair.c: see repair.h. */
#include "raftlog/node/node.h"

#include "proto/bytes.h"
#include "raftlog/machine/frozen/owner.h"
#include "raftlog/machine/message_checksum.h"
#include "raftlog/machine/state.h"

#include <inttypes.h>
#include <stdio.h>

#define ANSWER_HEAD_BYTES 17U
/* A sound copy comes within this time, unless no running voter can send one. */
#define STUCK_MS 3000

bool repair_is_pending(const struct raftlog *r)
{
    return id_set_count(&r->repair.wanted) > 0;
}

/* Whether damaged messages have waited for longer than a repair takes. */
static bool repair_is_stuck(const struct raftlog *r)
{
    return repair_is_pending(r) && node_mono(r) - r->repair.progress_ms > STUCK_MS;
}

bool repair_wants_refill(const struct raftlog *r)
{
    return r->repair.wants_refill && r->config.auto_rejoin && !repair_is_pending(r);
}

/* ---- what the operator is told ---- */

static const char *advice_of(const struct raftlog *r)
{
    if (repair_is_pending(r)) {
        return "This node asks the others for sound copies, and gives out no backup or "
               "snapshot until then. If this lasts, start all voters, or remove "
               "those that are gone for good.";
    }
    if (id_set_count(&r->repair.lost) > 0) {
        return "No node has a sound copy, so wipe none of them. This node's log names "
               "each lost message: remove it with 'holdfast job cancel', or restore a "
               "backup.";
    }
    return "The messages were repaired from other nodes. Check this node's disk and "
           "memory.";
}

bool repair_describe(const struct raftlog *r, struct raftlog_failure *out)
{
    const struct repair *p = &r->repair;
    const size_t lost = id_set_count(&p->lost);
    const uint64_t count = id_set_count(&p->wanted) + lost + p->repaired;

    if (count == 0) {
        return false;
    }
    *out = (struct raftlog_failure){0};
    (void)snprintf(out->description, sizeof out->description,
                   "the checksum of %" PRIu64 " message%s failed on node %" PRIu64
                   " (%" PRIu64 " repaired, %zu lost)",
                   count, count == 1 ? "" : "s", (uint64_t)r->config.node, p->repaired,
                   lost);
    (void)snprintf(out->advice, sizeof out->advice, "%s", advice_of(r));
    return true;
}

static void tell(struct raftlog *r)
{
    struct raftlog_failure damage;

    if (repair_describe(r, &damage)) {
        node_note(r, RAFTLOG_ERROR, "the state in %s is damaged: %s. %s", r->config.dir,
                  damage.description, damage.advice);
    }
}

/* An operator needs the queue, in order to save its other messages. */
static void tell_loss(struct raftlog *r, uint64_t id)
{
    struct store *store = machine_store(r->machine);
    const struct queue *q = NULL;
    struct slice record;
    uint8_t key[8];

    bytes_put_u64(key, id);
    if (store_get(store, TREE_MSG, slice_of(key, sizeof key), &record)) {
        q = queue_find_number(&r->machine->queues, owner_of_message(store, id, record));
    }
    if (q != NULL && !queue_is_holding(q)) {
        node_note(r, RAFTLOG_ERROR,
                  "no node has a sound copy of message %" PRIu64 " in queue \"%.*s\"",
                  id, (int)q->name_len, (const char *)q->name);
    } else {
        node_note(r, RAFTLOG_ERROR, "no node has a sound copy of message %" PRIu64, id);
    }
}

/* ---- finding damage ---- */

/* Returns false if the damage was known. Without memory, a later walk finds it again. */
static bool want(struct raftlog *r, uint64_t id)
{
    struct repair *p = &r->repair;

    if (id_set_has(&p->wanted, id) || id_set_has(&p->lost, id)) {
        return false;
    }
    p->progress_ms = node_mono(r);
    p->next_step_ms = 0;
    return id_set_add(&p->wanted, id);
}

bool repair_hear_damage(void *raftlog, uint64_t id)
{
    struct raftlog *r = raftlog;

    if (want(r, id)) {
        tell(r);
    }
    return id_set_has(&r->repair.lost, id);
}

void repair_begin_check(struct raftlog *r, struct body_check *check)
{
    body_check_done(check);
    for (size_t i = 0; i < id_set_count(&r->repair.lost); i++) {
        check->lacks_memory |= !id_set_add(&check->lost, id_set_at(&r->repair.lost, i));
    }
}

bool repair_end_check(struct raftlog *r, struct body_check *check)
{
    const size_t count = id_set_count(&check->damaged);
    bool is_news = false;

    for (size_t i = 0; i < count; i++) {
        is_news |= want(r, id_set_at(&check->damaged, i));
    }
    body_check_done(check);
    if (is_news) {
        tell(r);
    }
    return count > 0;
}

/* ---- answering ---- */

/* In the middle of an entry, the state belongs to no index. The question is repeated. */
static bool may_use_state(const struct raftlog *r)
{
    return node_may(r, MAY_USE_LOG) && node_may(r, MAY_BEGIN_WORK) &&
           r->machine != NULL && !machine_is_in_entry(r->machine);
}

int repair_hear_question(struct raftlog *r, struct peer_link *l, struct slice payload)
{
    uint8_t head[ANSWER_HEAD_BYTES] = {0};
    struct op_buffer answer = {0};
    enum message_health health;
    uint64_t id;

    if (payload.len < 8) {
        return HF_E_PROTOCOL;
    }
    if (!may_use_state(r)) {
        return HF_OK;
    }
    id = bytes_get_u64(payload.data);
    bytes_put_u64(head, id);
    bytes_put_u64(head + 8, machine_applied(r->machine));
    op_buffer_append(&answer, head, sizeof head);
    health = message_examine(machine_store(r->machine), id, &answer);
    if (!answer.failed && health != MESSAGE_UNREADABLE) {
        answer.data[16] = (uint8_t)health;
        welcome_send_copy(l, FRAME_BODY, answer.data, answer.len);
    }
    op_buffer_done(&answer);
    if (health == MESSAGE_DAMAGED && want(r, id)) {
        tell(r);
    }
    return HF_OK;
}

/* ---- asking ---- */

static void end_question(struct raftlog *r)
{
    struct repair *p = &r->repair;

    id_set_remove(&p->wanted, p->asked_id);
    p->asked_id = 0;
    p->progress_ms = node_mono(r);
    p->next_step_ms = 0;
    if (!repair_is_pending(r)) {
        tell(r);
    }
}

static bool may_have_copy(const struct raftlog *r, const struct member *member)
{
    return member->role == MEMBER_VOTER && member->raft_id != r->raft_id &&
           !id_set_has(&r->repair.lacking, member->raft_id);
}

static void give_up_if_lost(struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);

    for (uint32_t i = 0; i < m->count; i++) {
        if (may_have_copy(r, &m->members[i])) {
            return;
        }
    }
    if (id_set_add(&r->repair.lost, r->repair.asked_id)) {
        tell_loss(r, r->repair.asked_id);
        end_question(r);
    }
}

static void take_copy(struct raftlog *r, struct slice copy, uint64_t index)
{
    struct repair *p = &r->repair;
    struct store *store = machine_store(r->machine);

    if (message_repair(store, p->asked_id, copy,
                       index == machine_applied(r->machine)) &&
        store_commit_filed(store) == HF_OK) {
        p->repaired++;
        p->wants_refill = true;
        end_question(r);
    }
}

int repair_hear_answer(struct raftlog *r, struct peer_link *l, struct slice payload)
{
    struct repair *p = &r->repair;
    uint64_t index;
    uint8_t health;

    if (payload.len < ANSWER_HEAD_BYTES) {
        return HF_E_PROTOCOL;
    }
    if (!may_use_state(r) || p->asked_id == 0 ||
        bytes_get_u64(payload.data) != p->asked_id) {
        return HF_OK;
    }
    index = bytes_get_u64(payload.data + 8);
    health = payload.data[16];
    if (health == MESSAGE_SOUND) {
        take_copy(
            r,
            slice_of(payload.data + ANSWER_HEAD_BYTES, payload.len - ANSWER_HEAD_BYTES),
            index);
    } else if (health == MESSAGE_DAMAGED || index < driver_first_index(r->driver)) {
        /* Any other peer without the message will get it from the log, or has already deleted it,
         * as this node will. */
        (void)id_set_add(&p->lacking, peer_link_raft_id(l));
        give_up_if_lost(r);
    }
    return HF_OK;
}

static bool is_settled(struct raftlog *r, uint64_t id)
{
    const enum message_health health =
        message_examine(machine_store(r->machine), id, NULL);

    return health == MESSAGE_SOUND || health == MESSAGE_ABSENT;
}

static void ask(struct raftlog *r, uint64_t id)
{
    const struct membership *m = driver_membership(r->driver);
    struct repair *p = &r->repair;

    if (id != p->asked_id) {
        id_set_done(&p->lacking);
        p->asked_id = id;
    }
    if (is_settled(r, id)) {
        end_question(r);
        return;
    }
    for (uint32_t i = 0; i < m->count; i++) {
        struct peer_link *l =
            peer_net_find(r->net, PURPOSE_RAFT, m->members[i].raft_id);

        if (l != NULL && may_have_copy(r, &m->members[i])) {
            transfer_send_number(l, FRAME_BODY_WANTED, id);
        }
    }
    give_up_if_lost(r);
}

/* ---- the leader ---- */

/* A leader cannot be refilled. And while it waits for a copy that a running voter cannot send, only
 * that voter can refill others. */
static bool should_lead_instead(struct raftlog *r, const struct member *member)
{
    const struct peer_report *report = report_fresh(r, member->raft_id);

    if (member->role != MEMBER_VOTER || report == NULL || !member_works(r, member)) {
        return false;
    }
    if (repair_is_pending(r)) {
        return repair_is_stuck(r) && may_have_copy(r, member);
    }
    return repair_wants_refill(r) && report->wants_refill_ms == 0;
}

static void lead(struct raftlog *r)
{
    const struct membership *m = driver_membership(r->driver);

    for (uint32_t i = 0; i < m->count; i++) {
        const struct peer_report *report = report_fresh(r, m->members[i].raft_id);

        if (should_lead_instead(r, &m->members[i])) {
            /* If this fails, the next step tries again. */
            (void)driver_transfer(r->driver, m->members[i].raft_id);
            return;
        }
        if (report != NULL && report->wants_refill_ms > r->compare.verified_ms &&
            !repair_is_pending(r)) {
            compare_verify(r);
        }
    }
}

void repair_tick(struct raftlog *r, int64_t now)
{
    struct repair *p = &r->repair;

    if (now < p->next_step_ms || !may_use_state(r)) {
        return;
    }
    p->next_step_ms = now + NODE_SECOND_MS;
    p->turn++;
    if (node_leads(r)) {
        lead(r);
    }
    if (repair_is_pending(r)) {
        ask(r, id_set_at(&p->wanted, p->turn % id_set_count(&p->wanted)));
    } else if (id_set_count(&p->lost) > 0) {
        const uint64_t id = id_set_at(&p->lost, p->turn % id_set_count(&p->lost));

        if (is_settled(r, id)) {
            id_set_remove(&p->lost, id);
        }
    }
}

void repair_done(struct repair *p)
{
    id_set_done(&p->wanted);
    id_set_done(&p->lost);
    id_set_done(&p->lacking);
    *p = (struct repair){0};
}
