/* worst_case.c: the most that each command may cost, whatever is stored. See cost.h.
 *
 * Each logged operation has a function worst_NAME, and the build fails without one. Its comment
 * names the stored data that causes the worst case, and tests/bench/cost/ builds that data.
 *
 * A declaration is a sum of a few kinds of work, such as "change one message". Keep it close to
 * the truth: a command that suddenly copies a body, or visits a whole queue, must exceed it. The
 * step limits are read with STEP(), so a test that lowers them also lowers the worst cases. */
#include "raftlog/machine/cost/cost.h"

#include "raftlog/machine/cost/deferred.h"
#include "raftlog/machine/session.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/machine/lease/failed_filter.h"
#include "raftlog/machine/bundle/part.h"
#include "raftlog/rules/filter.h"

#define KIB UINT64_C(1024)
/* The size of the largest message, including its fields. */
#define LARGEST_MESSAGE_BYTES ((uint64_t)LIMIT_FRAME_BYTES)
/* A body up to this size is in its message's record, and a longer one is in parts. */
#define UNCUT_BYTES (64 * KIB)
/* A little less than a part really holds, to allow for its key. */
#define PART_BYTES 4000U
/* What a stored message has beside its body and attributes: keys, tag, group and so on. */
#define FIELD_BYTES (5 * KIB)

/* ---- kinds of work ---- */

/* Any command: its decoded request, an error text, and a few small records. */
static const struct cost any_command = {
    .reads = 16, .writes = 8, .written_bytes = 4 * KIB, .memory_bytes = 4 * KIB};

static const struct cost one_read = {.reads = 1};
static const struct cost one_deletion = {.reads = 2, .writes = 1};

/* Move or remove one message. It has 8 keys, a tag, a ttl, a group with a rate limit, an error of
 * 2 KiB, and the history of 8 moves to a dead-letter queue. Its body is not touched. Its queue
 * keeps a history, which notes its attempts, and then records it under each key. It is a part of
 * a bundle, which counts it anew. Its group has no order, and wakes candidates when it opens.
 * The next message of that group becomes a member (candidate.h). It enters or leaves the index of returned.h.
 * Its notes have the largest checkpoint, which moves with it. */
static const struct cost message_change = {
    .reads = 192, .writes = 119, .written_bytes = 32 * KIB, .memory_bytes = 512};

/* Enter a new message or copy into its indexes, without its body. */
static const struct cost message_entry = {
    .reads = 56, .writes = 46, .written_bytes = 6 * KIB, .memory_bytes = 0};

/* The place of a batch entry in the request and in the response, with an error text. */
static const struct cost batch_entry = {.memory_bytes = 2 * KIB};

/* One group is opened or closed: its record, its head, the tag of its head, and the candidates that
 * it wakes or adds. */
static const struct cost group_review = {
    .reads = 30, .writes = 27, .written_bytes = 4 * KIB};

/* A queue's attributes are stored, with its labels. */
static const struct cost queue_record = {.writes = 2,
                                         .written_bytes = LIMIT_LABELS_BYTES + 2 * KIB};

/* A queue is created when numbers are used again. Each check and each draw tries 16 of them, and
 * looks for a rule and for the tombstones of the last minutes. */
static const struct cost queue_creation = {
    .reads = 2560, .writes = 16, .written_bytes = 16 * KIB};

/* A topic or a subscription is stored, with its labels and filters. */
static const struct cost topic_record = {
    .reads = 4, .writes = 2, .written_bytes = LIMIT_TOPIC_LABELS_BYTES + KIB};

/* A subscription ends: it is read for its charge, and its three records are deleted. */
static const struct cost subscription_end = {.reads = 6, .writes = 3};

/* A subscription is loaded, with its filters and its notice. */
static const struct cost subscription_load = {
    .reads = 3, .memory_bytes = LIMIT_FILTER + LIMIT_WHERE + KIB};

/* What a transaction adds to the change of a message: notes of the old records, which include the
 * history and a short body, and writing them back after a refusal. */
static const struct cost message_undo = {
    .reads = 172, .writes = 107, .written_bytes = 45 * KIB, .memory_bytes = 50 * KIB};

static struct cost times(const struct cost *each, uint64_t count)
{
    struct cost sum = {0};

    cost_add(&sum, each, count);
    return sum;
}

static void add(struct cost *sum, struct cost more)
{
    cost_add(sum, &more, 1);
}

static uint64_t at_most(uint64_t value, uint64_t most)
{
    return value < most ? value : most;
}

/* Messages become ready again in a queue with until_done. Each has a dedup id behind long fields,
 * looks for the message that had the id last, and takes it. */
static struct cost returns(uint64_t count)
{
    struct cost each = {.reads = 64, .writes = 3, .written_bytes = KIB};

    add(&each, message_change);
    return times(&each, count);
}

/* Bytes are written, in parts. */
static struct cost body_write(uint64_t bytes)
{
    const uint64_t parts = bytes / PART_BYTES + 1;

    return (struct cost){.writes = parts, .written_bytes = bytes + parts * 16};
}

/* Bytes are read whole, from parts. */
static struct cost body_read(uint64_t bytes)
{
    return (struct cost){.reads = bytes / PART_BYTES + 2, .read_bytes = bytes};
}

/* Find the oldest ready message: one lookup for each priority, or for each of many ranks while the
 * index by age is incomplete. */
static struct cost oldest_search(void)
{
    return times(&one_read, LIMIT_PRIORITY + 8 + STEP(RANKS_SEARCHED));
}

/* The cost of `count` new messages or copies. At worst, each finds its queue full, searches twice
 * for the oldest message, and displaces it. The command's allowance pays for displacing more. */
static struct cost arrivals(uint64_t count)
{
    struct cost each = message_entry;

    add(&each, message_change);
    add(&each, oldest_search());
    add(&each, oldest_search());
    return times(&each, count);
}

/* The results of a numbered request are stored, and the oldest ones are deleted. */
static struct cost numbering(struct slice session)
{
    struct cost cost = {
        .writes = 2, .written_bytes = 12 * KIB, .memory_bytes = 128 * KIB};

    cost_add(&cost, &one_deletion, SESSION_TRIM_STEP + 2);
    return times(&cost, session.data != NULL);
}

/* The subscriptions of a topic are loaded, and the topic's counters are stored. */
static struct cost audience(void)
{
    struct cost cost = topic_record;

    cost_add(&cost, &subscription_load, STEP_MOST_SUBSCRIBERS);
    return cost;
}

/* A message that a topic holds is read and copied to every subscriber. Its body stays in place. If
 * it must be written again, because it loses a field, the allowance pays for that. */
static struct cost held_routing(void)
{
    struct cost cost = arrivals(STEP_MOST_SUBSCRIBERS);

    add(&cost, message_change);
    add(&cost, body_read(LARGEST_MESSAGE_BYTES));
    add(&cost, body_write(UNCUT_BYTES));
    return cost;
}

/* A queue gets other attributes, and `groups` of its groups are reviewed. */
static struct cost reconfiguration(uint64_t groups)
{
    struct cost cost = queue_record;

    add(&cost, oldest_search());
    cost_add(&cost, &group_review, groups);
    cost_add(&cost, &one_read, 8);
    return cost;
}

/* Messages are leased and returned in a response, with their histories. */
static struct cost deliveries(uint64_t count)
{
    static const struct cost each = {.reads = 17,
                                     .memory_bytes = 32 * KIB + LIMIT_CHECKPOINT};
    const uint64_t bytes = LARGEST_MESSAGE_BYTES + count * FIELD_BYTES;
    struct cost cost = times(&message_change, count);

    cost_add(&cost, &each, count);
    add(&cost, body_read(bytes));
    cost.memory_bytes += bytes;
    return cost;
}

/* A receive finds the first message of each tag in its filter, for each priority. It does so again
 * for the tag of each message that it takes or removes. For a candidate, it also reads the group.
 * The allowance pays for all but the first few that it must move. */
static struct cost line_search(struct slice filter, uint64_t messages)
{
    const uint64_t lines = 3 * (uint64_t)(filter_cost_bytes(filter) / 3 + 1);

    return (struct cost){.reads = 2 * (lines + 3 * messages + 3) * (LIMIT_PRIORITY + 1),
                         .writes = 9,
                         .written_bytes = 2 * KIB,
                         .memory_bytes = lines * KIB};
}

/* The budget of a FIRE, or of a command that fires timers itself. A unit is the change of a
 * message, or 4 KiB of a timer or recurring message that is read and written, or a part of a
 * search. The last piece of work can exceed the budget. */
static struct cost firing(uint64_t budget)
{
    static const struct cost unit = {.reads = 32,
                                     .read_bytes = 4 * KIB,
                                     .written_bytes = 10 * KIB,
                                     .memory_bytes = 24 * KIB};
    struct cost cost = arrivals(budget);

    cost_add(&cost, &unit, budget);
    add(&cost, audience());
    add(&cost, held_routing());
    return cost;
}

/* ---- queues and policies ---- */

/* A change without `force` visits records to see what it would delete. Each attribute also seeks the
 * first record of its indexes, and searches the history of jobs, whose results can be large. */
static struct cost loss_search(bool force, uint64_t queues)
{
    const struct cost each = {
        .reads = 384, .read_bytes = 192 * (uint64_t)LIMIT_RESULT, .memory_bytes = KIB};
    struct cost cost = times(&each, force ? 0 : queues);

    cost_add(&cost, &one_read,
             force ? 0 : 2 * (uint64_t)STEP(LOSS_COUNTED) + 64 * queues);
    return cost;
}

static struct cost label_change(struct slice labels, uint64_t most_bytes)
{
    return (struct cost){.memory_bytes = labels.len > 0 ? 2 * most_bytes + 8 * KIB : 0};
}

/* A consumer group subscribes to a full topic, and takes the place of the most silent one. */
static struct cost attachment(void)
{
    struct cost cost = times(&topic_record, 4);

    add(&cost, reconfiguration(0));
    cost_add(&cost, &one_read, 4 * (uint64_t)STEP_MOST_SUBSCRIBERS);
    return cost;
}

/* Policies and the sources of a dead-letter queue are visited in memory. */
static struct cost worst_queue_create(const struct op_queue_create *op)
{
    struct cost cost = queue_record;

    add(&cost, queue_creation);
    add(&cost, label_change(op->labels, LIMIT_LABELS_BYTES));
    if (op->from_first) {
        add(&cost, attachment());
    }
    if (op->update && !op->existed) {
        add(&cost, reconfiguration(STEP(REVIEW_GROUPS)));
        add(&cost, loss_search(op->force, 1));
    }
    return cost;
}

/* The queue has many groups, and an attribute changes which of them are open. */
static struct cost worst_queue_set(const struct op_queue_set *op)
{
    struct cost cost = reconfiguration(STEP(REVIEW_GROUPS));

    add(&cost, label_change(op->labels, LIMIT_LABELS_BYTES));
    add(&cost, loss_search(op->force, 1));
    return cost;
}

/* A consumer group leaves, so the subscribers of its topic are searched for another one. */
static struct cost group_search(void)
{
    return times(&one_read, 2 * (uint64_t)STEP_MOST_SUBSCRIBERS);
}

/* The queue subscribes to the most topics, which have labels. Its messages are swept later. */
static struct cost worst_queue_delete(const struct op_queue_delete *op)
{
    struct cost each = topic_record;

    (void)op;
    add(&each, subscription_end);
    struct cost cost = times(&each, STEP(MOST_SUBSCRIPTIONS) + 2);

    add(&cost, group_search());
    return cost;
}

/* A partial purge removes a step of messages, and may copy delayed ones from a topic's history.
 * A whole purge only moves the queue's floor. */
static struct cost worst_queue_purge(const struct op_queue_purge *op)
{
    const uint64_t copied_bytes = (uint64_t)STEP(PURGE_RECORDS) * STORE_PAGE;
    struct cost cost = times(&message_change, STEP(PURGE_RECORDS) + 1);

    (void)op;
    add(&cost, subscription_load);
    add(&cost, body_read(copied_bytes + LARGEST_MESSAGE_BYTES));
    return cost;
}

/* Each phase of each pass also looks up the group. */
static struct cost worst_queue_purge_group(const struct op_queue_purge_group *op)
{
    struct cost cost = times(&message_change, STEP(PURGE_RECORDS) + 1);

    (void)op;
    cost_add(&cost, &one_read, 64);
    return cost;
}

/* The group opens, and its record of the pause is replaced with its timer. */
static struct cost worst_queue_resume_group(const struct op_queue_resume_group *op)
{
    (void)op;
    return group_review;
}

/* The pattern begins with a wildcard, so a new limit counts every queue, and a new budget every
 * topic. Then a step of queues with labels changes.
 * It ends early at queues with groups, after at most twice REVIEW_GROUPS. */
static struct cost worst_policy_set(const struct op_policy_set *op)
{
    struct cost cost = times(&one_read, op->queues_max > 0 ? STEP(MOST_QUEUES) + 1 : 0);

    cost_add(&cost, &one_read,
             op->max_total_bytes > 0 ? 2 * (STEP(MOST_TOPICS) + 1) : 0);
    if (op->existing || op->override) {
        const struct cost each = reconfiguration(8);

        cost_add(&cost, &each, STEP(POLICY_QUEUES));
        add(&cost, loss_search(op->force, STEP(POLICY_QUEUES)));
        cost_add(&cost, &group_review, 8 * STEP(POLICY_QUEUES) + STEP(REVIEW_GROUPS));
    }
    cost.writes += 1;
    cost.written_bytes += op->attributes.len;
    return cost;
}

/* The first target of a queue also sets the queue's max_inflight. */
static struct cost worst_push_set(const struct op_push_set *op)
{
    struct cost cost = reconfiguration(0);

    (void)op;
    cost.written_bytes += 4 * (uint64_t)LIMIT_PUSH_URL;
    return cost;
}

/* ---- sending ---- */

/* Batch entries are stored with their bodies, which the request contains. */
static struct cost new_messages(const struct op_send_entry *entries, uint32_t count)
{
    struct cost cost = times(&batch_entry, count);

    for (uint32_t i = 0; i < count; i++) {
        add(&cost,
            body_write(entries[i].body.len + entries[i].attributes.len + FIELD_BYTES));
    }
    return cost;
}

/* Each message displaces or replaces another. With `in_order`, the queue's delay was shortened, and
 * each is compared with the messages that still wait. */
static struct cost worst_send(const struct op_send *op)
{
    struct cost cost = new_messages(op->entries, op->count);

    add(&cost, arrivals(op->count));
    add(&cost, numbering(op->session));
    cost_add(&cost, &one_read,
             op->in_order ? (uint64_t)op->count * 12 * (STEP(ORDER_SEARCHED) + 1) : 0);
    return cost;
}

/* The session has more results than a close deletes itself. */
static struct cost worst_session_close(const struct op_session_close *op)
{
    (void)op;
    return times(&one_deletion, STEP(CLOSE_RESULTS));
}

/* A topic's history is created, configured, and told of its first subscriber. */
static struct cost history_creation(void)
{
    const struct cost change = reconfiguration(0);
    struct cost cost = times(&queue_creation, 2);

    cost_add(&cost, &change, 3);
    return cost;
}

/* Each subscriber is asked whether it has room for each message that the topic is to hold. */
static struct cost holding(uint64_t messages)
{
    struct cost each = oldest_search();
    struct cost cost = audience();

    cost_add(&each, &one_read, 16);
    add(&cost, audience()); /* Filters may be evaluated in advance. */
    add(&cost, history_creation());
    add(&cost, queue_creation);
    add(&cost, arrivals(messages));
    cost_add(&cost, &each, messages * STEP_MOST_SUBSCRIBERS);
    return cost;
}

/* The first request of an undo searches all earlier ones for the oldest. */
static struct cost worst_recover(const struct op_recover *op)
{
    struct cost cost = new_messages(op->entries, op->count);

    add(&cost, op->route_when_due ? holding(op->count) : arrivals(op->count));
    cost_add(&cost, &one_read, STEP(RECOVERIES_MAX));
    return cost;
}

/* ---- leases ---- */

/* A repeat gives back what its first attempt leased. Then each queue yields one expired message
 * before the allowance is asked, and has `max` messages moved into partitions. */
static struct cost worst_receive(const struct op_receive *op)
{
    const uint64_t moved =
        (uint64_t)op->queue_count * (op->partitioned ? op->max + 1 : 1);
    const struct cost search = line_search(op->filter, op->max + 1);
    struct cost cost = deliveries(op->max);

    cost_add(&cost, &message_change,
             moved + (op->attempt.data != NULL ? LIMIT_BATCH : 0));
    cost_add(&cost, &search, op->queue_count);
    /* A probe is chosen among many messages, or found by a search for the last one. */
    cost_add(&cost, &one_read, op->push_version != 0 ? 8 * STEP(PROBE_SCAN) + 1024 : 0);
    return cost;
}

/* The attempt has leased a full batch. */
static struct cost worst_receive_cancel(const struct op_receive_cancel *op)
{
    (void)op;
    return times(&message_change, LIMIT_BATCH);
}

/* The message moves to the dead-letter queue. An ack can also drop kept messages for space, and
 * stores its result. */
static struct cost settlement(bool is_ack, const struct op_settle_entry *entry)
{
    struct cost cost = times(&message_change, is_ack ? 1 + STEP(ACKED_DROPS) : 1);

    add(&cost, batch_entry);
    cost.written_bytes += entry->result.len;
    return cost;
}

static struct cost worst_settle(const struct op_settle *op)
{
    struct cost cost = {0};

    for (uint32_t i = 0; i < op->count; i++) {
        add(&cost, settlement(op->kind == SETTLE_ACK, &op->entries[i]));
    }
    return cost;
}

/* The session holds a full step of leases. */
static struct cost worst_heartbeat(const struct op_heartbeat *op)
{
    struct cost cost = times(&message_change, STEP(HEARTBEAT_LEASES));

    (void)op;
    cost.memory_bytes += LIMIT_HEARTBEAT * sizeof(struct op_lost);
    return cost;
}

/* A lease is found by its id among many, or the consumer holds a full step of leases. */
static struct cost worst_reclaim(const struct op_reclaim *op)
{
    struct cost cost = times(&message_change, op->has_id ? 1 : STEP(RECLAIM_LEASES));

    cost_add(&cost, &one_read, op->has_id ? STEP(LOOKUP_LEASES) : 0);
    return cost;
}

/* ---- changing stored messages ---- */

/* The oldest parked messages are purged or expired, so they do not count as kicked. */
static struct cost worst_kick(const struct op_kick *op)
{
    return returns(op->has_id ? 1 : STEP(KICK_RECORDS));
}

/* A key has a full step of messages. A revoke by id searches the leases. */
static struct cost modification(bool has_id, bool revokes)
{
    struct cost cost = times(&message_change, has_id ? 1 : STEP(MODIFY_KEYED));

    cost_add(&cost, &one_read,
             has_id && revokes ? STEP(LOOKUP_LEASES) + LIMIT_BATCH : 0);
    return cost;
}

static struct cost worst_modify(const struct op_modify *op)
{
    struct cost cost = modification(op->has_id, op->revoke);

    cost_add(&cost, &one_read, op->tag.data != NULL ? STEP(MODIFY_KEYED) : 0);
    return cost;
}

/* Returns the number of messages that the item changes. */
static uint64_t add_tx_item(struct cost *cost, const struct op_tx_item *item)
{
    if (item->cancel != NULL) {
        add(cost, modification(item->cancel->has_id, item->cancel->revoke));
        return item->cancel->has_id ? 1 : STEP(MODIFY_KEYED);
    }
    if (item->send == NULL) {
        add(cost, settlement(item->kind == TX_ACK, item->settle));
        cost->memory_bytes += item->settle->result.len; /* Taking it back notes it. */
        return item->kind == TX_ACK ? 1 + STEP(ACKED_DROPS) : 1;
    }
    add(cost, new_messages(item->send, 1));
    add(cost, arrivals(1));
    /* The new parts are deleted again. A replacement also overwrites as much of the old message as
     * it writes itself, or the old record with its body. */
    cost->writes +=
        2 * (item->send->body.len + item->send->attributes.len) / PART_BYTES;
    cost->reads += 2 * (item->send->body.len + item->send->attributes.len) / PART_BYTES;
    cost->memory_bytes += (item->send->body.len + item->send->attributes.len) / 64;
    if (item->send->dedup_id.data != NULL) {
        const uint64_t bytes = UNCUT_BYTES + FIELD_BYTES + item->send->body.len +
                               item->send->attributes.len;

        add(cost, body_write(bytes));
        cost->memory_bytes += bytes;
    }
    return 2;
}

/* The last item is refused, so all others are done and taken back. No stored body is copied or
 * written. The machine and two queues for each item are copied in memory. */
static struct cost worst_tx(const struct op_tx *op)
{
    struct cost cost = numbering(op->session);

    cost.memory_bytes +=
        sizeof(struct machine) + op->count * (2 * sizeof(struct queue) + KIB);
    for (uint32_t i = 0; i < op->count; i++) {
        const uint64_t messages = add_tx_item(&cost, &op->items[i]);

        cost_add(&cost, &message_undo, messages);
    }
    return cost;
}

/* The queue keeps a full step of acked messages. By id, the largest message is in its topic's history. */
static struct cost worst_replay(const struct op_replay *op)
{
    struct cost cost = returns(op->has_id ? 1 : STEP(REPLAY_RECORDS));

    if (op->has_id) {
        add(&cost, subscription_load);
        add(&cost, body_read(LARGEST_MESSAGE_BYTES));
    }
    add(&cost, attachment());
    return cost;
}

/* The queue has a full step of dead letters, unless the request names them. */
static struct cost dead_letter_changes(uint32_t count)
{
    return times(&message_change, count > 0 ? count : STEP(FAILED_CHANGES));
}

/* A selection by tag, key and group reads three fields of each message, behind its attributes. */
static struct cost with_filter(struct cost cost, struct failed_filter filter)
{
    if (failed_filter_reads_records(filter)) {
        cost_add(&cost, &one_read, 48 * (uint64_t)STEP(FAILED_CHANGES));
    }
    return cost;
}

static struct cost worst_failed_retry(const struct op_failed_retry *op)
{
    return with_filter(returns(op->count > 0 ? op->count : STEP(FAILED_CHANGES)),
                       FAILED_FILTER_OF(op));
}

/* The queue has a full step of messages that wait for a retry. Each is looked up a second time, and
 * may have expired, which gives an error text. */
static struct cost worst_retrying_change(const struct op_retrying_change *op)
{
    const uint64_t count = op->count > 0 ? op->count : STEP(FAILED_CHANGES);
    struct cost cost = dead_letter_changes(op->count);

    cost_add(&cost, &one_read, 16 * count);
    cost_add(&cost, &batch_entry, count);
    return with_filter(cost, FAILED_FILTER_OF(op));
}

static struct cost worst_failed_delete(const struct op_failed_delete *op)
{
    return with_filter(dead_letter_changes(op->count), FAILED_FILTER_OF(op));
}

/* The rule has the largest template, and its queue is full. */
static struct cost worst_recur_run(const struct op_recur_run *op)
{
    struct cost cost = arrivals(1);

    (void)op;
    add(&cost, body_read(LIMIT_TEMPLATE_BYTES + 2 * FIELD_BYTES + LIMIT_ZONE_DATA));
    add(&cost, body_write(LIMIT_TEMPLATE_BYTES + FIELD_BYTES));
    cost.memory_bytes += 2 * (LIMIT_TEMPLATE_BYTES + FIELD_BYTES) + LIMIT_ZONE_DATA;
    return cost;
}

/* The most redrives are remembered, and they are counted three times. */
static struct cost worst_redrive_start(const struct op_redrive_start *op)
{
    (void)op;
    return times(&one_read, 3 * (uint64_t)STEP(MOST_REDRIVES));
}

/* ---- bundles ---- */

/* No part is left, so the largest final job is checked, stored and sent. */
static struct cost worst_bundle_close(const struct op_bundle_close *op)
{
    struct cost cost = message_change;

    if (op->final_job != NULL) {
        add(&cost, new_messages(op->final_job, 1));
        add(&cost, new_messages(op->final_job, 1));
        add(&cost, message_entry);
        cost.memory_bytes += 2 * (uint64_t)op->final_job->attributes.len + KIB;
    }
    return cost;
}

/* The bundle is counted anew. Its final job draws on the entry's allowance. */
static struct cost worst_bundle_release(const struct op_bundle_release *op)
{
    (void)op;
    return message_change;
}

/* ---- topics ---- */

/* The topic has the most subscriptions. An entry that is too large for one of them is routed a
 * second time, with a copy of its attributes. A dedup id takes the place of a held message. */
static struct cost worst_publish(const struct op_publish *op)
{
    const uint64_t copies =
        at_most((uint64_t)op->count * STEP_MOST_SUBSCRIBERS,
                op->count <= LIMIT_SMALL_PUBLISH ? UINT32_MAX : LIMIT_COPIES);
    struct cost cost = new_messages(op->entries, op->count);

    add(&cost, numbering(op->session));
    add(&cost, holding(op->count));
    add(&cost, arrivals(op->route_when_due ? 0 : copies));
    for (uint32_t i = 0; i < op->count; i++) {
        cost.memory_bytes += 2 * (uint64_t)op->entries[i].attributes.len;
    }
    return cost;
}

/* The topic has the most subscriptions. The messages that it holds are swept later. */
static struct cost worst_topic_delete(const struct op_topic_delete *op)
{
    (void)op;
    return times(&subscription_end, (uint64_t)STEP_MOST_SUBSCRIBERS + 8);
}

/* The other subscriptions of the topic and of the queue are read. With `copy_from`, that queue has
 * the most messages and bytes that are copied, and each copy displaces a message. */
static struct cost worst_topic_subscribe(const struct op_topic_subscribe *op)
{
    struct cost cost = times(&topic_record, 6);

    add(&cost, subscription_load);
    cost_add(&cost, &one_read, 4 * (uint64_t)STEP_MOST_SUBSCRIBERS);
    add(&cost,
        label_change(op->labels, 2 * (uint64_t)LIMIT_TOPIC_LABELS_BYTES + 8 * KIB));
    add(&cost, attachment());
    if (op->history) {
        add(&cost, history_creation());
        add(&cost, firing(LIMIT_BATCH));
    }
    if (op->copy_from.data != NULL) {
        const uint64_t messages = STEP(BACKLOG_MESSAGES);
        const uint64_t bytes = STEP(BACKLOG_BYTES) + messages * FIELD_BYTES;

        add(&cost, arrivals(messages));
        add(&cost, body_read(bytes));
        add(&cost, body_write(bytes));
        cost.memory_bytes += 16 * (uint64_t)BACKLOG_MESSAGES;
    }
    return cost;
}

static struct cost worst_topic_unsubscribe(const struct op_topic_unsubscribe *op)
{
    struct cost cost = topic_record;

    (void)op;
    add(&cost, group_search());
    return cost;
}

static struct cost worst_topic_label(const struct op_topic_label *op)
{
    struct cost cost = attachment();

    add(&cost, label_change(op->labels, LIMIT_TOPIC_LABELS_BYTES));
    return cost;
}

static struct cost worst_topic_skip(const struct op_topic_skip *op)
{
    (void)op;
    return attachment();
}

/* The history is new, or a step of its messages gives way. Its groups are visited in memory. */
static struct cost worst_topic_history(const struct op_topic_history *op)
{
    struct cost cost = history_creation();

    cost_add(&cost, &message_change, op->before.set ? STEP(PURGE_RECORDS) + 1 : 0);
    cost_add(&cost, &message_change, op->recalled.len / 8);
    add(&cost, loss_search(op->force, 1));
    return cost;
}

/* The rule is stored as it was logged. The one that it replaces is loaded for its zone and its times. */
static struct cost worst_recur_set(const struct op_recur_set *op)
{
    (void)op;
    return (struct cost){
        .reads = 2, .written_bytes = 64 * KIB, .memory_bytes = 136 * KIB};
}

/* Both queues in which the topic holds messages are created and changed. */
static struct cost worst_topic_set(const struct op_topic_set *op)
{
    struct cost each = reconfiguration(0);

    add(&each, queue_creation);
    struct cost cost = times(&each, 2);

    add(&cost, loss_search(op->force, 1));
    return cost;
}

static struct cost worst_topic_prepare(const struct op_topic_prepare *op)
{
    struct cost cost = new_messages(op->send, 1);

    add(&cost, numbering(op->session));
    add(&cost, holding(1));
    return cost;
}

/* A commit copies the largest message to the most subscribers. */
static struct cost worst_topic_decide(const struct op_topic_decide *op)
{
    struct cost cost = message_change;

    if (op->kind == DECISION_COMMIT) {
        add(&cost, audience());
        add(&cost, held_routing());
    }
    return cost;
}

/* Many messages are due for a check by somebody else. The checker and the tag of each are read. */
static struct cost worst_topic_check(const struct op_topic_check *op)
{
    struct cost cost = deliveries(op->max);

    add(&cost, line_search(op->filter, op->max + 1));
    add(&cost, queue_creation);
    add(&cost, message_change);
    cost_add(&cost, &one_read,
             32 * ((uint64_t)STEP(CHECKS_SKIPPED) + LIMIT_BATCH + op->max));
    return cost;
}

/* A key has a full step of timers. If they are due now, the command routes as many as a FIRE. */
static struct cost worst_topic_modify(const struct op_topic_modify *op)
{
    struct cost cost = modification(op->has_id, false);

    if (op->kind != MODIFY_CANCEL) {
        add(&cost, firing(STEP(TIMERS_AT_ONCE)));
    }
    return cost;
}

/* ---- users ---- */

/* A new password ends all sign-ins of the user. */
static struct cost worst_user_set(const struct op_user_set *op)
{
    (void)op;
    return times(&one_deletion, STEP(MOST_SIGN_INS));
}

/* The user has the most tokens, grants and sign-ins. */
static struct cost worst_user_remove(const struct op_user_remove *op)
{
    (void)op;
    return times(&one_deletion,
                 2 * STEP(MOST_TOKENS) + STEP(MOST_GRANTS) + STEP(MOST_SIGN_INS));
}

/* All other tokens of the user were created with the one that ends, and end with it. */
static struct cost token_end(void)
{
    return times(&one_deletion, 2 * (uint64_t)STEP(MOST_TOKENS));
}

static struct cost worst_token_create(const struct op_token_create *op)
{
    (void)op;
    return token_end();
}

static struct cost worst_token_revoke(const struct op_token_revoke *op)
{
    (void)op;
    return token_end();
}

/* The sign-ins of the user are searched for the one that expires first. */
static struct cost worst_sign_in_set(const struct op_sign_in_set *op)
{
    (void)op;
    return times(&one_read, STEP(MOST_SIGN_INS));
}

/* Parts of its bundles have ended while the queue was frozen. */
static struct cost worst_thaw(const struct op_thaw *op)
{
    static const struct cost late_count = {
        .reads = 16, .writes = 10, .written_bytes = KIB};

    (void)op;
    return times(&late_count, PART_COUNTED_AT_THAW);
}

/* ---- commands that change a few records, whatever is stored ---- */

/* clang-format off */
#define FEW_RECORDS(member, bytes)                                                     \
    static struct cost worst_##member(const struct op_##member *op)                    \
    {                                                                                  \
        (void)op;                                                                      \
        return (struct cost){.written_bytes = (bytes)};                                \
    }

FEW_RECORDS(noop, 0)
FEW_RECORDS(pause, 0)
FEW_RECORDS(freeze, 0) /* Other queues are visited only in memory. */
FEW_RECORDS(session_open, 0)
FEW_RECORDS(topic_create, 0)
FEW_RECORDS(bundle_open, 0)
FEW_RECORDS(bundle_cancel, 0) /* A FIRE cancels its parts. */
FEW_RECORDS(redrive_control, 0)
FEW_RECORDS(recur_remove, 0)
FEW_RECORDS(grant_set, 0)
FEW_RECORDS(user_limit, 0)
FEW_RECORDS(push_remove, 0)
FEW_RECORDS(push_control, 4 * (uint64_t)LIMIT_PUSH_URL)
/* clang-format on */

/* ---- all commands ---- */

struct cost worst_case_of_request(const struct op_request *request)
{
    struct cost cost = any_command;

    switch (request->op) {
#define X(name, member, ...)                                                           \
    case OP_##name:                                                                    \
        add(&cost, worst_##member(&request->member));                                  \
        break;
        COMMAND_MAP(X)
#undef X
    default:
        break;
    }
    return cost;
}

/* Leases, scheduled messages, ttl, retention, sweeps, dedup ids, stranded dead letters, group
 * rates, breakers, timers of topics, recurring rules, redrives and sessions share the limit. Each
 * kind of deferred work has the limit again. Each queue also looks for its next deadlines, and
 * queue 0 reads all redrives. */
struct cost worst_case_of_fire(uint32_t limit, uint32_t queues)
{
    const struct cost search = oldest_search();
    struct cost cost = any_command;

    add(&cost, firing(limit));
    add(&cost, arrivals((uint64_t)limit * DEFERRED_FIRED_KINDS));
    cost_add(&cost, &search, 2 * (uint64_t)queues);
    cost_add(&cost, &any_command, 2 * (uint64_t)queues);
    cost_add(&cost, &one_read,
             3 * STEP(MOST_REDRIVES) + STEP(RUN_SEARCHED) + 8 * STEP(PROBE_SCAN));
    /* Cached counts of scheduled messages and tombstones are written before they are swept. */
    cost_add(&cost, &group_review, STEP(PLAN_CACHE_ROWS) + STEP(GONE_CACHE_ROWS));
    return cost;
}

/* GRACE and LEVEL write one small record. LEVEL also visits every queue, but only in memory. */
struct cost worst_case_of_setting(void)
{
    return (struct cost){.writes = 1,
                         .written_bytes = 1 + SEEN_TIME_GAPS * SEEN_TIME_GAP_BYTES};
}

/* The most work that one unit of a command's allowance pays for: a change of one message and a
 * receive's search for the next one, the moves of 4 candidates, the deletion of 8 parts of a body, or a write of
 * COST_ALLOWANCE_BYTES of a body. */
struct cost worst_case_of_allowance_unit(uint8_t type)
{
    struct cost cost = message_change;

    cost_add(&cost, &one_read, 2 * (uint64_t)(LIMIT_PRIORITY + 1));
    cost_add(&cost, &message_undo, type == OP_TX);
    return cost;
}
