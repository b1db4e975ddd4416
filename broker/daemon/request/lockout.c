/* lockout.c: the requests that end a user's access: a disable, a removal, and a grant that takes a
 * permission away.
 *
 * Subscriptions, dead-letter targets, redrives and push targets go on working without the permission
 * that they were set up with (raftlog/machine/access/dependents.c). So the leader looks for them, and
 * the request succeeds only if there are none, or if it says to keep or remove them. Their number has
 * no bound, so this is not one command. The leader searches in steps, and logs ordinary commands:
 *
 *     disable:          the change, search, removals, search, response
 *     remove, revoke:   a NOOP,     search, removals, search, the change, response
 *     with `keep`:      the change, response
 *
 * The user must not add a route behind the search, or enable itself with a USER_SET that follows the
 * disable in the log. So its own changes are rejected until the response, and the first command
 * waits for those that were proposed before.
 *
 * If the leader fails in between, some routes may be removed while the permission is still there.
 * The client repeats the request, which then does the rest. */
#include "broker/base/dependent.h"
#include "broker/daemon/request/access.h"
#include "broker/daemon/request/dispatch_inside.h"
#include "proto/check.h"
#include "raftlog/machine/frozen/activity.h"

#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

struct lockout {
    struct request request; /* It comes first, because its response frees the whole. */
    struct lockout *prev, *next;
    struct op_request change; /* Without `on_dependents`; its texts are in `bytes`. */
    struct slice fields;      /* Of the change. */
    struct op_grant_dependents query;
    enum on_dependents choice;
    struct op_reply outcome; /* Of the change, which has only numbers. */

    struct machine_dependents_search search;
    struct arena arena; /* Of the last search. */
    struct op_reply found;
    uint32_t removed;    /* How many of those. */
    char *removal_audit; /* Of the removal that is in the log. */
    /* The first dependent of the previous search. Finding it again ends the request. */
    char first[DEPENDENT_TEXT_BYTES];
    uint8_t bytes[];
};

static bool is_disable(const struct lockout *l)
{
    return l->change.op == OP_USER_SET;
}

/* ---- the response ---- */

/* Afterwards it is an ordinary request. */
static void release(struct lockout *l)
{
    DL_DELETE(l->request.dispatch->lockouts, l);
    arena_done(&l->arena);
    if (l->request.session != NULL) {
        l->request.session->in_doubt--;
    }
}

static void answer(struct lockout *l)
{
    struct op_reply reply;

    outcome_reply(&l->request, &l->outcome, &reply);
    release(l);
    (void)request_answer(&l->request, &reply);
}

static void interrupt(struct lockout *l, int status)
{
    release(l);
    request_refuse(&l->request, status);
}

/* The text says what has been done, and names the first dependent that is left. */
static void refuse_dependents(struct lockout *l, const struct op_dependent *first,
                              uint32_t others, const char *advice)
{
    struct op_reply reply =
        reply_begin(l->request.dispatch, l->request.id, l->request.op);
    char name[DEPENDENT_TEXT_BYTES];
    char more[48] = "";
    char text[2 * DEPENDENT_TEXT_BYTES];

    if (others > 0) {
        (void)snprintf(more, sizeof more, ", and %s%u more",
                       l->found.grant_dependents.more ? "over " : "", others);
    }
    (void)snprintf(text, sizeof text, "user %.*s %s access through the %s%s: %s",
                   (int)l->query.user.len, (const char *)l->query.user.data,
                   is_disable(l) ? "is disabled, but keeps"
                                 : "is unchanged, because it would keep",
                   dependent_describe(first, name), more, advice);
    reply.error.message = slice_text(text);
    reply.error.element = slice_text("on_dependents");
    reply_refuse(l->request.dispatch, &reply, HF_E_HAS_DEPENDENTS);
    release(l);
    (void)request_answer(&l->request, &reply);
}

/* ---- commands ---- */

static int propose(struct lockout *l, const struct op_request *request,
                   struct slice fields, raftlog_done_fn done)
{
    struct dispatch *d = l->request.dispatch;
    struct command command = command_of(d, l->request.session, request->op, fields);

    command.connection =
        0; /* It must overtake nothing (raftlog/node/apply/delayed.h). */
    command.records = machine_records(raftlog_machine(d->log), request);
    command.target = access_target(request);
    return merge_propose_alone(d, &command, done, l);
}

static void begin_search(struct lockout *l);

static void on_changed(void *ctx, int status, const struct op_reply *outcome)
{
    struct lockout *l = ctx;

    if (status != HF_OK) {
        interrupt(l, status);
        return;
    }
    l->outcome = *outcome;
    if (outcome->error.status == HF_OK && is_disable(l) &&
        l->choice != ON_DEPENDENTS_KEEP) {
        begin_search(l);
    } else {
        answer(l);
    }
}

static void propose_change(struct lockout *l)
{
    const int rc = propose(l, &l->change, l->fields, on_changed);

    if (rc != HF_OK) {
        interrupt(l, rc);
    }
}

static void on_caught_up(void *ctx, int status, const struct op_reply *outcome)
{
    (void)outcome;
    if (status == HF_OK) {
        begin_search(ctx);
    } else {
        interrupt(ctx, status);
    }
}

static void catch_up(struct lockout *l)
{
    static const uint8_t no_fields = 0x80;
    const int rc = propose(l, &(struct op_request){.op = OP_NOOP},
                           slice_of(&no_fields, 1), on_caught_up);

    if (rc != HF_OK) {
        interrupt(l, rc);
    }
}

/* ---- removing ---- */

static struct op_request removal_of(const struct op_dependent *d)
{
    /* The map {"dead_letter": nil} in msgpack. */
    static const char no_dead_letter[] = "\x81\xab"
                                         "dead_letter\xc0";

    switch (d->kind) {
    case DEPENDENT_SUBSCRIPTION:
        return (struct op_request){
            .op = OP_TOPIC_UNSUBSCRIBE,
            .topic_unsubscribe = {.topic = d->source, .queue = d->target}};
    case DEPENDENT_DEAD_LETTER:
        return (struct op_request){
            .op = OP_QUEUE_SET,
            .queue_set = {.queue = d->source,
                          .attributes = slice_text(no_dead_letter)}};
    case DEPENDENT_REDRIVE:
        return (struct op_request){
            .op = OP_REDRIVE_CONTROL,
            .redrive_control = {.redrive = d->redrive, .kind = REDRIVE_CANCEL}};
    default:
        CHECK(d->kind == DEPENDENT_PUSH_TARGET);
        return (struct op_request){.op = OP_PUSH_REMOVE,
                                   .push_remove.queue = d->source};
    }
}

static void wait_for_turn(struct lockout *l, void (*go_on)(struct turn_waiter *w))
{
    l->request.turn = (struct turn_waiter){.go_on = go_on};
    turn_wait(&l->request.dispatch->turn, TURN_READS, &l->request.turn);
}

/* NULL: the request has ended, because its caller is gone or this node no longer leads. */
static struct lockout *resume(struct turn_waiter *w)
{
    struct lockout *l = TURN_OWNER(w, struct lockout, request.turn);

    if (l->request.session == NULL || !dispatch_leads(l->request.dispatch)) {
        interrupt(l, HF_E_UNKNOWN_OUTCOME);
        return NULL;
    }
    return l;
}

static void remove_next(struct turn_waiter *w);

/* A route that has gone by itself is no error. The next search finds any that is left. */
static void on_removed(void *ctx, int status, const struct op_reply *outcome)
{
    struct lockout *l = ctx;

    audit_end(l->removal_audit, status == HF_OK ? outcome->error.status : status);
    l->removal_audit = NULL;
    if (status != HF_OK) {
        interrupt(l, status);
    } else if (++l->removed < l->found.grant_dependents.count) {
        wait_for_turn(l, remove_next);
    } else {
        begin_search(l);
    }
}

/* Each removal gets the audit line that the caller's own request would have had. */
static void remove_next(struct turn_waiter *w)
{
    struct lockout *l = resume(w);
    struct op_request removal;
    struct slice fields;
    struct dispatch *d;
    int rc;

    if (l == NULL) {
        return;
    }
    d = l->request.dispatch;
    removal = removal_of(&l->found.grant_dependents.dependents[l->removed]);
    removal.origin = l->change.origin;
    gate_audit(d, l->request.session, &removal);
    l->removal_audit = d->audit;
    d->audit = NULL;
    rc = dispatch_encode(d, &removal, &fields);
    rc = rc == HF_OK ? propose(l, &removal, fields, on_removed) : rc;
    if (rc != HF_OK) {
        on_removed(l, rc, NULL);
    }
}

static void refuse_unremovable(struct lockout *l, const struct op_dependent *dependent)
{
    const struct op_request removal = removal_of(dependent);
    struct op_error error = {.message =
                                 slice_text("it is set up again, or a policy sets it")};
    char advice[DEPENDENT_TEXT_BYTES];

    (void)machine_check(raftlog_machine(l->request.dispatch->log), &removal, &error);
    (void)snprintf(advice, sizeof advice, "it cannot be removed (%.*s)",
                   (int)error.message.len, (const char *)error.message.data);
    refuse_dependents(l, dependent, 0, advice);
}

/* ---- searching ---- */

static void decide(struct lockout *l)
{
    const struct op_grant_dependents_reply *list = &l->found.grant_dependents;
    char first[DEPENDENT_TEXT_BYTES];

    if (list->count == 0) {
        (is_disable(l) ? answer : propose_change)(l);
    } else if (list->dependents[list->count - 1].kind == DEPENDENT_DEFAULT_USER) {
        refuse_dependents(
            l, &list->dependents[list->count - 1], list->count - 1,
            "disable the user, or remove the person at the provider and then "
            "keep the dependents");
    } else if (l->choice != ON_DEPENDENTS_REMOVE) {
        refuse_dependents(l, &list->dependents[0], list->count - 1,
                          "choose to keep or to remove the dependents");
    } else if (strcmp(dependent_describe(&list->dependents[0], first), l->first) == 0) {
        refuse_unremovable(l, &list->dependents[0]);
    } else {
        memcpy(l->first, first, strlen(first) + 1);
        l->removed = 0;
        wait_for_turn(l, remove_next);
    }
}

static void search_on(struct turn_waiter *w)
{
    struct lockout *l = resume(w);
    struct activity_scope scope;
    struct machine *m;
    bool done;

    if (l == NULL) {
        return;
    }
    m = raftlog_machine(l->request.dispatch->log);
    scope = activity_begin(m, &(struct op_request){.op = OP_GRANT_DEPENDENTS,
                                                   .grant_dependents = l->query});
    done =
        machine_grant_dependents_step(m, &l->query, &l->search, &l->arena, &l->found);
    activity_end(m, &scope);
    if (!done) {
        wait_for_turn(l, search_on);
    } else if (l->found.error.status != HF_OK) {
        interrupt(l, l->found.error.status);
    } else {
        dependent_narrow(&l->change, &l->found.grant_dependents);
        decide(l);
    }
}

static void begin_search(struct lockout *l)
{
    arena_reset(&l->arena);
    l->search = (struct machine_dependents_search){0};
    l->found = (struct op_reply){.op = OP_GRANT_DEPENDENTS};
    wait_for_turn(l, search_on);
}

/* ---- requests ---- */

enum on_dependents lockout_take_choice(struct op_request *request)
{
    enum on_dependents *field =
        request->op == OP_USER_SET      ? &request->user_set.on_dependents
        : request->op == OP_USER_REMOVE ? &request->user_remove.on_dependents
                                        : &request->grant_set.on_dependents;
    const enum on_dependents choice = *field;

    *field = 0;
    return choice;
}

static bool ends_access(struct machine *m, const struct op_request *request)
{
    const struct op_grant_set *grant = &request->grant_set;
    struct machine_user user;

    if (request->op == OP_USER_SET) {
        /* A new password leaves a disabled user as it is. */
        return request->user_set.disabled &&
               machine_find_user(m, request->user_set.user, &user) &&
               !(user.disabled && request->user_set.salt.data != NULL);
    }
    return request->op == OP_USER_REMOVE || grant->rights == 0 ||
           (machine_rights_implied(machine_grant(m, grant->user, grant->scope)) &
            ~machine_rights_implied(grant->rights)) != 0;
}

/* NULL: out of memory. */
static struct lockout *lockout_new(struct dispatch *d, const struct op_request *request,
                                   struct slice fields)
{
    struct lockout *l = malloc(sizeof *l + fields.len + request->origin.len);
    struct op_error error = {0};

    if (l == NULL) {
        return NULL;
    }
    memset(l, 0, sizeof *l);
    l->fields = slice_of(memcpy(l->bytes, fields.data, fields.len), fields.len);
    /* These requests have no lists, so nothing stays in the arena. */
    if (op_decode_fields(l->fields, request->op, &d->arena, &l->change, &error) !=
        HF_OK) {
        free(l);
        return NULL;
    }
    l->change.op = request->op;
    l->change.origin = slice_of(l->bytes + fields.len, request->origin.len);
    if (request->origin.len > 0) {
        memcpy(l->bytes + fields.len, request->origin.data, request->origin.len);
    }
    l->query = dependent_query(&l->change);
    arena_init(&l->arena, DISPATCH_ARENA_BYTES);
    return l;
}

bool lockout_begin(struct dispatch *d, struct dispatch_session *s,
                   const struct op_request *request, struct slice fields,
                   enum on_dependents choice, uint64_t start_ns)
{
    struct machine *m = raftlog_machine(d->log);
    struct lockout *l;

    /* With `remove`, a grant also removes what an earlier one with `keep` has left. */
    if (!ends_access(m, request) &&
        !(request->op == OP_GRANT_SET && choice == ON_DEPENDENTS_REMOVE)) {
        return false;
    }
    l = lockout_new(d, request, fields);
    if (l == NULL) {
        session_refuse(d, s, request, HF_E_MEMORY_LOW, NULL, start_ns);
        return true;
    }
    l->choice = choice == 0 && machine_level(m) < LEVEL_DEPENDENTS ? ON_DEPENDENTS_KEEP
                                                                   : choice;
    request_begin(d, s, &l->request, request->id, request->op, start_ns);
    s->in_doubt++; /* The connection's next request must follow the change in the log. */
    DL_APPEND(d->lockouts, l);
    (is_disable(l) || l->choice == ON_DEPENDENTS_KEEP ? propose_change : catch_up)(l);
    return true;
}

int lockout_check_caller(const struct dispatch *d, const struct dispatch_session *s,
                         const struct op_request *request, struct op_error *error)
{
    for (const struct lockout *l = d->lockouts; l != NULL; l = l->next) {
        if (s->auth.known && slice_equal(l->query.user, slice_text(s->auth.user)) &&
            audit_covers(request)) {
            error->message =
                slice_text("the permissions of this user are being changed: try again");
            return HF_E_CONFLICT;
        }
    }
    return HF_OK;
}

void lockout_forget(struct dispatch *d)
{
    while (d->lockouts != NULL) {
        struct lockout *l = d->lockouts;

        turn_cancel(&d->turn, &l->request.turn);
        release(l);
        request_unlink(&l->request);
        audit_end(l->request.audit, HF_E_CLOSED);
        free(l);
    }
}
