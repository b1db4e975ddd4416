/* delayed.c: see delayed.h. */
#include "raftlog/node/apply/delayed.h"

#include "proto/crc32c.h"
#include "proto/planted.h"
#include "raftlog/machine/preload/plan.h"

#include <stdlib.h>

struct delayed_command {
    struct delayed_command *next;
    struct proposal proposal;
    uint32_t flow;
    uint64_t ticket; /* The preload that it waits for, or 0. */
    uint32_t rounds; /* How often it was examined. */
    int status;
    uint8_t bytes[]; /* The actor and the body of the command. */
};

/* ---- the order ---- */

enum overtakes {
    OVERTAKES_NOTHING,
    OVERTAKES_OTHER_CONNECTIONS,
    OVERTAKES_OWN_RECEIVES /* It also overtakes other connections. */
};

static enum overtakes overtakes_of(const struct command *c)
{
    switch (c->type) {
    case OP_SEND:
    case OP_PUBLISH:
    case OP_RECEIVE:
    case OP_SETTLE:
    case OP_TX:
    case OP_HEARTBEAT:
    case COMMAND_FIRE:
        return OVERTAKES_OWN_RECEIVES;
    case OP_QUEUE_CREATE:
    case OP_QUEUE_SET:
        /* The leader proposes these routinely, to note that a queue is used or unused. */
        return OVERTAKES_OTHER_CONNECTIONS;
    case OP_NOOP:
    case OP_SESSION_OPEN:
    case OP_SESSION_CLOSE:
    case OP_QUEUE_PURGE:
    case OP_QUEUE_PURGE_GROUP:
    case OP_PUSH_CONTROL:
    case OP_MODIFY:
    case OP_KICK:
    case OP_REPLAY:
    case OP_FAILED_RETRY:
    case OP_FAILED_DELETE:
    case OP_RETRYING_CHANGE:
    case OP_TOPIC_MODIFY:
    case OP_TOPIC_PREPARE:
    case OP_TOPIC_DECIDE:
    case OP_TOPIC_CHECK:
    case OP_BUNDLE_OPEN:
    case OP_BUNDLE_CLOSE:
    case OP_BUNDLE_CANCEL:
        return c->connection != 0 ? OVERTAKES_OTHER_CONNECTIONS : OVERTAKES_NOTHING;
    default:
        return OVERTAKES_NOTHING;
    }
}

static bool is_write(const struct command *c)
{
    return c->type != OP_RECEIVE && c->type != COMMAND_FIRE;
}

static bool must_follow(const struct delayed *list, const struct command *c)
{
    const struct delayed_connection *own =
        &list->connections[c->connection % DELAYED_CONNECTIONS];

    if (list->first == NULL || c->type == COMMAND_FIRE) {
        return false;
    }
    if ((list->order_bits & c->order_bits) != 0 && !PLANTED(receive_overtakes)) {
        return true;
    }
    if (c->connection == 0) {
        return list->writes > 0;
    }
    return own->has_write ||
           (own->has_receive && overtakes_of(c) != OVERTAKES_OWN_RECEIVES);
}

/* ---- the list ---- */

static uint32_t flow_of(const struct command *c)
{
    return crc32c(c->type, c->target.data, c->target.len) % DELAYED_FLOWS;
}

static bool may_read(const struct delayed *list, const struct command *c, uint32_t flow)
{
    return !is_write(c) || list->flows[flow].readers < DELAYED_FLOW_READERS;
}

static void append(struct delayed *list, struct delayed_command *d)
{
    const struct command *c = &d->proposal.command;
    struct delayed_connection *own =
        &list->connections[c->connection % DELAYED_CONNECTIONS];
    const uint32_t requests = 1 + c->further_requests;

    d->next = NULL;
    *(list->first != NULL ? &list->last->next : &list->first) = d;
    list->last = d;
    list->count += requests;
    list->bytes += c->body.len;
    list->order_bits |= c->order_bits;
    own->has_receive |= c->type == OP_RECEIVE;
    if (is_write(c)) {
        own->has_write = true;
        list->writes++;
        list->flows[d->flow].count += requests;
        list->flows[d->flow].readers += d->ticket != 0 ? requests : 0;
    }
}

static struct delayed_command *take_all(struct delayed *list)
{
    struct delayed_command *first = list->first;

    if (first != NULL) {
        memset(list, 0, sizeof *list);
    }
    return first;
}

static int put_aside(struct delayed *list, const struct proposal *proposal,
                     uint64_t ticket, uint32_t rounds)
{
    const struct command *c = &proposal->command;
    const uint32_t flow = flow_of(c);
    struct delayed_command *d;
    struct command *copy;

    if (list->count >= DELAYED_MAX || list->bytes >= LIMIT_PROPOSE_QUEUE_BYTES ||
        (is_write(c) && list->flows[flow].count >= DELAYED_FLOW_MAX)) {
        return HF_E_RATE_LIMITED;
    }
    d = malloc(sizeof *d + c->actor.len + c->body.len);
    if (d == NULL) {
        return HF_E_MEMORY_LOW;
    }
    *d = (struct delayed_command){
        .proposal = *proposal, .flow = flow, .ticket = ticket, .rounds = rounds};
    copy = &d->proposal.command;
    copy->target = (struct slice){0};
    if (c->actor.len > 0) {
        copy->actor.data = memcpy(d->bytes, c->actor.data, c->actor.len);
    }
    copy->body.data = memcpy(d->bytes + c->actor.len, c->body.data, c->body.len);
    append(list, d);
    return HF_OK;
}

static bool propose_once(const struct delayed_owner *owner, struct delayed_command *d)
{
    if (d->status == HF_OK) {
        d->status = owner->propose(owner->ctx, &d->proposal);
    }
    return d->status == HF_OK;
}

/* One that the log rejects stays until delayed_release reports that. It is not tried again, because
 * later commands have overtaken it. */
static void propose_all(struct delayed *list, const struct delayed_owner *owner)
{
    struct delayed_command *rest = take_all(list);

    while (rest != NULL) {
        struct delayed_command *d = rest;

        rest = d->next;
        if (propose_once(owner, d)) {
            free(d);
        } else {
            append(list, d);
        }
    }
}

int delayed_propose(struct delayed *list, const struct delayed_owner *owner,
                    const struct proposal *proposal)
{
    const struct command *c = &proposal->command;
    uint64_t ticket;

    if (overtakes_of(c) == OVERTAKES_NOTHING) {
        propose_all(list, owner);
        return owner->propose(owner->ctx, proposal);
    }
    if (list->first != NULL && !may_read(list, c, flow_of(c))) {
        return put_aside(list, proposal, 0, 0);
    }
    ticket = owner->examine(owner->ctx, c);
    return ticket != 0 || must_follow(list, c) ? put_aside(list, proposal, ticket, 1)
                                               : owner->propose(owner->ctx, proposal);
}

/* The list has only the commands that arrived before `d`. One that has waited for these is examined
 * once more when its turn comes, because the page cache may have changed. */
static bool still_waits(const struct delayed *list, const struct delayed_owner *owner,
                        struct delayed_command *d, uint64_t loaded)
{
    const struct command *c = &d->proposal.command;
    const bool follows = must_follow(list, c);

    if (d->ticket > loaded ||
        (d->rounds == 0 ? !may_read(list, c, d->flow) : d->ticket == 0 && follows)) {
        return true;
    }
    d->ticket = d->rounds++ <= PLAN_ROUNDS_MAX ? owner->examine(owner->ctx, c) : 0;
    return d->ticket != 0 || follows;
}

/* A `done` callback may propose again, so the callbacks run only after the list has been rebuilt. */
void delayed_release(struct delayed *list, const struct delayed_owner *owner,
                     uint64_t loaded)
{
    struct delayed_command *rest = take_all(list);
    struct delayed_command *rejected = NULL;
    struct delayed_command **rejected_end = &rejected;

    while (rest != NULL) {
        struct delayed_command *d = rest;

        rest = d->next;
        d->next = NULL;
        if (still_waits(list, owner, d, loaded)) {
            append(list, d);
            continue;
        }
        if (propose_once(owner, d)) {
            free(d);
        } else {
            *rejected_end = d;
            rejected_end = &d->next;
        }
    }
    while (rejected != NULL) {
        struct delayed_command *d = rejected;

        rejected = d->next;
        d->proposal.done(d->proposal.ctx, d->status, NULL);
        free(d);
    }
}

bool delayed_ends_with(const struct delayed *list, const void *ctx)
{
    return list->first != NULL && list->last->proposal.ctx == ctx;
}
