/* compare_stored.c: read each message right after a command has changed it.
 *
 * A later command might remove the message before the next full comparison. No response shows a
 * message's ttl, retry policy, dedup id or partition, so those are read from its records. */
#include "raftlog/machine/lookup.h"
#include "raftlog/machine/state.h"
#include "tests/machine/episode_inside.h"
#include "tests/machine/model_inside.h"

static bool has_flag(const struct slot *slot, uint32_t flag)
{
    return (slot->flags & flag) != 0;
}

/* The name of a field that is not stored as the model has it, or NULL. */
static const char *find_difference(const struct model_message *msg,
                                   const struct slot *slot,
                                   const struct message *record)
{
    const struct op_send_entry *sent = msg->sent;

    if (slot->expires_ms != msg->expires_ms ||
        slot_awaits_deletion(slot) != model_awaits_deletion(msg)) {
        return "expiry";
    }
    if (slot->position_ms != msg->position_ms) {
        return "position";
    }
    if (!slice_equal(record->field[FIELD_RETRY], sent->retry) ||
        has_flag(slot, SLOT_OWN_RETRY) != (sent->retry.data != NULL)) {
        return "retry policy";
    }
    if (!slice_equal(record->field[FIELD_DEDUP_ID], slice_text(msg->dedup_id))) {
        return "dedup id";
    }
    if (record->partition != msg->partition) {
        return "partition";
    }
    if (has_flag(slot, SLOT_TAGGED) != (sent->tag.data != NULL)) {
        return "tag";
    }
    if (has_flag(slot, SLOT_KEYED) != (sent->keys.len > 1)) {
        return "keys";
    }
    return has_flag(slot, SLOT_GROUPED) != model_is_ordered(msg) ? "group" : NULL;
}

static bool check_records(struct episode *e, const struct model_message *msg)
{
    struct machine *machine = e->rig.machine;
    struct queue *q =
        queue_find_number(&machine->queues, e->model.queues[msg->queue].number);
    const char *difference = "place";
    struct message record;
    struct op_error error = {0};
    struct lookup found;

    if (lookup_message(machine, q, (struct message_id){0, msg->id}, &e->rig.arena,
                       &found, &error) == HF_OK) {
        if (!found.exact) {
            lookup_lease(machine, q, msg->id, &found);
        }
        if (message_read(machine->store, msg->id, &e->rig.arena, &record) == HF_OK) {
            difference = find_difference(msg, &found.slot, &record);
        }
    }
    return difference == NULL ||
           model_differ(&e->model, "message %llu is stored with the wrong %s",
                        (unsigned long long)msg->id, difference);
}

static bool check_get(struct episode *e, const struct model_message *msg)
{
    const struct op_get op = {.queue = slice_text(e->model.queues[msg->queue].name),
                              .has_id = true,
                              .id.low = msg->id};
    struct op_reply reply = {.op = OP_GET};

    machine_get(e->rig.machine, &op, &e->rig.arena, &reply);
    if (reply.error.status != HF_OK) {
        return model_differ(&e->model, "reading message %llu of %s fails with %s",
                            (unsigned long long)msg->id,
                            e->model.queues[msg->queue].name,
                            status_name(reply.error.status));
    }
    return model_check_shown(&e->model, msg, reply.receive.messages);
}

bool compare_changed(struct episode *e)
{
    struct model *m = &e->model;

    if (m->has_met_impossible) {
        return episode_fail(e, "an impossible combination");
    }
    for (struct model_message *msg = m->messages; msg < m->messages + m->count; msg++) {
        if (!msg->is_changed || m->queues[msg->queue].frozen) {
            continue;
        }
        msg->is_changed = false;
        if (!check_get(e, msg) || !check_records(e, msg)) {
            return episode_fail(e, "a changed message");
        }
    }
    if (e->rig.machine->next_id != m->next_id) {
        (void)model_differ(m, "the next is %llu, should be %llu",
                           (unsigned long long)e->rig.machine->next_id,
                           (unsigned long long)m->next_id);
        return episode_fail(e, "ids");
    }
    return true;
}
