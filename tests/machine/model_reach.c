/* model_reach.c: see model_reach.h. */
#include "tests/machine/model_reach.h"

#include "proto/check.h"
#include "proto/field.h"
#include "raftlog/command.h"
#include "raftlog/level.h"
#include "tests/machine/model_inside.h"

#include <stdio.h>

#define READY     (1U << MESSAGE_READY)
#define LEASED    (1U << MESSAGE_LEASED)
#define SCHEDULED (1U << MESSAGE_SCHEDULED)
#define PARKED    (1U << MESSAGE_PARKED)
#define ACKED     (1U << MESSAGE_ACKED)
#define LIVE      (READY | LEASED | SCHEDULED | PARKED)

/* The reasons for which an action cannot meet a field. */
enum limit {
    NO_PART = 1,
    NO_DEDUP_ID = 2,
    NO_DELAY = 4,
    NO_TIME = 8,
    NO_PARKED_DEDUP_ID = 16,
    OF_HISTORY = NO_PART | NO_DEDUP_ID,
    OF_PREPARED = NO_PART | NO_DELAY | NO_TIME,
    OF_RULE = NO_PART | NO_DEDUP_ID | NO_DELAY
};

static const struct impossible {
    enum limit limit;
    enum op_field field;
    uint32_t states;
    const char *reason;
} impossibles[] = {
    {NO_PART, FIELD_BUNDLE, LIVE | ACKED, "only SEND and TX take parts of bundles"},
    {NO_PART, FIELD_BUNDLE_QUEUE, LIVE | ACKED, "it requires `bundle`"},
    {NO_DEDUP_ID, FIELD_DEDUP_ID, LIVE | ACKED,
     "rules and final jobs reject it, and a topic does not pass it on to its copies"},
    {NO_DELAY, FIELD_DELAY, LIVE,
     "prepared messages, rules and final jobs reject a delay"},
    {NO_TIME, FIELD_DELIVER_AT, LIVE, "prepared messages and final jobs reject a time"},
    {NO_PARKED_DEDUP_ID, FIELD_DEDUP_ID, PARKED,
     "`park` does not apply to a message with a dedup id"},
};

/* Every logged command has a row. An action that has only one row counts for that command, also when
 * a FIRE or another command does the work. A state that a row lacks is one in which the command
 * rejects a message or passes it over, as docs/protocol.md describes. */
static const struct row {
    unsigned command;
    enum act act;
    const char *name;
    uint32_t states;
    uint32_t limits;
} rows[] = {
    /* clang-format off */
    {OP_SEND, ACT_STORE, "store", READY | SCHEDULED | PARKED, NO_PARKED_DEDUP_ID},
    {OP_SEND, ACT_REPLACE, "replace", READY | SCHEDULED | PARKED, 0},
    {OP_SEND, ACT_DISPLACE, "displace", READY, 0},
    {OP_RECOVER, ACT_STORE, "store", READY | SCHEDULED | PARKED, NO_PART | NO_PARKED_DEDUP_ID},
    {OP_RECOVER, ACT_HOLD, "hold", SCHEDULED, NO_PART},
    {OP_RECEIVE, ACT_DELIVER, "deliver", READY, 0},
    {OP_RECEIVE, ACT_DELIVER_AGAIN, "repeat", LEASED, 0},
    {OP_RECEIVE_CANCEL, ACT_GIVE_BACK, "give back", LEASED, 0},
    {OP_SETTLE, ACT_ACK, "ack", LIVE, 0},
    {OP_SETTLE, ACT_EXTEND, "extend", LEASED | READY | SCHEDULED, 0},
    {OP_SETTLE, ACT_RELEASE, "release", LEASED, 0},
    {OP_SETTLE, ACT_FAIL, "fail", LEASED, 0},
    {OP_SETTLE, ACT_REJECT, "reject", LEASED, 0},
    {OP_SETTLE, ACT_PARK, "park", LEASED, 0},
    {OP_SETTLE, ACT_RETURN_WITH_RUN, "return with its run", LEASED, 0},
    {OP_SETTLE, ACT_DEAD_LETTER, "move to the dead-letter queue", READY, 0},
    {OP_SETTLE, ACT_SETTLE_DEAD_LETTER, "settle a dead letter", READY, 0},
    {OP_HEARTBEAT, ACT_EXTEND, "extend", LEASED | READY | SCHEDULED, 0},
    {OP_TX, ACT_STORE, "send", READY | SCHEDULED, 0},
    {OP_TX, ACT_ACK, "ack", LIVE, 0},
    {OP_TX, ACT_EXTEND, "extend", LEASED | READY | SCHEDULED, 0},
    {OP_TX, ACT_RELEASE, "release", LEASED, 0},
    {OP_TX, ACT_FAIL, "fail", LEASED, 0},
    {OP_TX, ACT_REJECT, "reject", LEASED, 0},
    {OP_TX, ACT_PARK, "park", LEASED, 0},
    {OP_TX, ACT_CANCEL, "cancel", LIVE, 0},
    {OP_MODIFY, ACT_CANCEL, "cancel", LIVE, 0},
    {OP_MODIFY, ACT_RESCHEDULE, "reschedule", SCHEDULED, 0},
    {OP_MODIFY, ACT_FIRE_NOW, "fire", SCHEDULED, 0},
    {OP_MODIFY, ACT_SET_PRIORITY, "priority", READY | SCHEDULED, 0},
    {OP_MODIFY, ACT_TAKE, "take", READY | SCHEDULED | PARKED, 0},
    {OP_KICK, ACT_RETRY, "kick", PARKED, 0},
    {OP_RECLAIM, ACT_RELEASE, "reclaim", LEASED, 0},
    {OP_FAILED_RETRY, ACT_RETRY, "retry", READY | SCHEDULED | PARKED, 0},
    {OP_FAILED_DELETE, ACT_DELETE, "delete", READY | SCHEDULED | PARKED, 0},
    {OP_RETRYING_CHANGE, ACT_FIRE_NOW, "retry", SCHEDULED, 0},
    {OP_RETRYING_CHANGE, ACT_PARK, "park", SCHEDULED | READY, 0},
    {OP_RETRYING_CHANGE, ACT_CANCEL, "delete", SCHEDULED | READY, 0},
    {OP_QUEUE_PURGE, ACT_DELETE, "purge all", LIVE | ACKED, 0},
    {OP_QUEUE_PURGE, ACT_PURGE_SOME, "purge some", READY | SCHEDULED | PARKED | ACKED, 0},
    {OP_QUEUE_PURGE, ACT_DROP_KEPT, "purge in the history", ACKED, OF_HISTORY},
    {OP_QUEUE_PURGE_GROUP, ACT_DELETE, "purge", LIVE, 0},
    {OP_QUEUE_DELETE, ACT_DELETE, "delete", LIVE | ACKED, 0},
    {OP_REDRIVE_START, ACT_REDRIVE, "redrive", READY, 0},
    {OP_REDRIVE_START, ACT_MOVE, "move", READY | SCHEDULED, 0},
    {OP_REPLAY, ACT_REPLAY_ONE, "by id", ACKED, 0},
    {OP_REPLAY, ACT_REPLAY_RANGE, "by time", ACKED, 0},
    {OP_REPLAY, ACT_RESEND, "by id from the history", ACKED, OF_HISTORY},
    {OP_REPLAY, ACT_RESET, "reset", ACKED, OF_HISTORY},
    {OP_REPLAY, ACT_REPLACE_COPY, "replace a copy", READY | SCHEDULED, OF_HISTORY},
    {OP_RECUR_SET, ACT_RECUR, "fire", READY | SCHEDULED, OF_RULE},
    {OP_RECUR_RUN, ACT_STORE, "run", READY | SCHEDULED, OF_RULE},
    {OP_BUNDLE_CLOSE, ACT_FINAL_JOB, "final job", READY | SCHEDULED, OF_RULE | NO_TIME},
    {OP_BUNDLE_CANCEL, ACT_CANCEL_PART, "cancel", LIVE, 0},
    {OP_FREEZE, ACT_EXPORT, "export", LIVE, 0},
    {OP_PUBLISH, ACT_STORE, "copy", READY | SCHEDULED, NO_PART},
    {OP_PUBLISH, ACT_HOLD, "hold", SCHEDULED, NO_PART},
    {OP_TOPIC_SUBSCRIBE, ACT_COPY_BACKLOG, "copy_from", READY, 0},
    {OP_TOPIC_SUBSCRIBE, ACT_BACKFILL, "copy from the history", ACKED, OF_HISTORY},
    {OP_TOPIC_HISTORY, ACT_RECALL, "recall", ACKED, OF_HISTORY},
    {OP_TOPIC_HISTORY, ACT_DROP_KEPT, "give way", ACKED, OF_HISTORY},
    {OP_TOPIC_PREPARE, ACT_HOLD, "prepare", READY | SCHEDULED, OF_PREPARED},
    {OP_TOPIC_CHECK, ACT_CHECK, "check", READY, OF_PREPARED},
    {OP_TOPIC_DECIDE, ACT_ROUTE, "commit", LIVE, OF_PREPARED},
    {OP_TOPIC_DECIDE, ACT_ROLL_BACK, "rollback", LIVE, OF_PREPARED},
    {OP_TOPIC_MODIFY, ACT_CANCEL, "cancel", SCHEDULED, NO_PART},
    {OP_TOPIC_MODIFY, ACT_RESCHEDULE, "reschedule", SCHEDULED, NO_PART},
    {OP_TOPIC_MODIFY, ACT_ROUTE, "fire", SCHEDULED, NO_PART},
    {OP_TOPIC_DELETE, ACT_DELETE, "delete a timer", SCHEDULED, NO_PART},
    {OP_TOPIC_DELETE, ACT_DROP_HELD, "delete a prepared message", LIVE, OF_PREPARED},
    {OP_TOPIC_DELETE, ACT_DROP_KEPT, "delete the history", ACKED, OF_HISTORY},
    {COMMAND_FIRE, ACT_LAPSE, "end a lease", LEASED, 0},
    {COMMAND_FIRE, ACT_COME_DUE, "make ready", SCHEDULED, 0},
    {COMMAND_FIRE, ACT_EXPIRE, "expire", READY | SCHEDULED | PARKED, 0},
    {COMMAND_FIRE, ACT_UNSTRAND, "move a stranded dead letter", PARKED, 0},
    {COMMAND_FIRE, ACT_FORGET_ACKED, "forget", ACKED, 0},
    {COMMAND_FIRE, ACT_ROUTE, "route a timer", SCHEDULED, NO_PART},
    {COMMAND_FIRE, ACT_CHECK_DUE, "make a check due", SCHEDULED | LEASED, OF_PREPARED},
    {COMMAND_FIRE, ACT_DROP_KEPT, "forget in the history", ACKED, OF_HISTORY},
    {COMMAND_EXCUSE, ACT_LAPSE_EXCUSED, "end a lease", LEASED, 0},
    /* These change no message. */
    {.command = OP_QUEUE_CREATE}, {.command = OP_QUEUE_SET}, {.command = OP_PAUSE},
    {.command = OP_SESSION_OPEN}, {.command = OP_SESSION_CLOSE}, {.command = OP_NOOP},
    {.command = OP_TOPIC_CREATE}, {.command = OP_TOPIC_UNSUBSCRIBE}, {.command = OP_TOPIC_SKIP},
    {.command = OP_TOPIC_LABEL}, {.command = OP_TOPIC_SET}, {.command = OP_REDRIVE_CONTROL},
    {.command = OP_RECUR_REMOVE}, {.command = OP_POLICY_SET}, {.command = OP_USER_SET},
    {.command = OP_USER_REMOVE}, {.command = OP_USER_LIMIT}, {.command = OP_TOKEN_CREATE},
    {.command = OP_TOKEN_REVOKE}, {.command = OP_GRANT_SET}, {.command = OP_SIGN_IN_SET},
    {.command = OP_PUSH_SET}, {.command = OP_PUSH_REMOVE}, {.command = OP_PUSH_CONTROL},
    {.command = OP_THAW}, {.command = OP_BUNDLE_OPEN}, {.command = OP_BUNDLE_RELEASE},
    {.command = OP_QUEUE_RESUME_GROUP},
    {.command = COMMAND_GRACE}, {.command = COMMAND_LEVEL}, {.command = COMMAND_SKIP},
    /* clang-format on */
};

#define ROWS (sizeof rows / sizeof rows[0])

_Static_assert(ROWS <= REACH_ROWS, "raise REACH_ROWS");

static const char *const state_names[REACH_STATES] = {"deleted",   "ready",  "leased",
                                                      "scheduled", "parked", "acked"};

static const struct record *entry_record(void)
{
    const struct record *record =
        model_inner_record(record_of_request(OP_SEND), FIELD_ENTRIES);

    CHECK(record->count <= REACH_FIELDS);
    return record;
}

/* The row of this command, or else the only one of the action, or else NULL. */
static const struct row *search_row(unsigned command, enum act act)
{
    const struct row *other = NULL;
    uint32_t others = 0;

    for (const struct row *row = rows; row < rows + ROWS; row++) {
        if (row->act == act && row->command == command) {
            return row;
        }
        if (row->act == act) {
            other = row;
            others++;
        }
    }
    return others == 1 && act != ACT_NONE ? other : NULL;
}

static const struct row *find_row(unsigned command, enum act act)
{
    static const struct row *found[UINT8_MAX + 1][ACTS];

    if (found[command][act] == NULL) {
        found[command][act] = search_row(command, act);
    }
    return found[command][act];
}

static const char *why_impossible(const struct row *row, uint32_t state,
                                  const struct field *f)
{
    for (size_t i = 0; i < sizeof impossibles / sizeof impossibles[0]; i++) {
        const struct impossible *rule = &impossibles[i];

        if ((row->limits & rule->limit) != 0 && rule->field == f->number &&
            (rule->states & 1U << state) != 0) {
            return rule->reason;
        }
    }
    return NULL;
}

/* ---- during an episode ---- */

void model_reach_begin(struct model *m, unsigned command)
{
    m->command = command;
    m->may_change_messages = find_row(command, ACT_NONE) == NULL;
}

void model_reach_change(struct model *m)
{
    if (!m->may_change_messages) {
        m->has_met_impossible = true;
        (void)model_differ(m,
                           "%s changes a message, but has no action in model_reach.c",
                           command_name((uint8_t)m->command));
    }
}

void model_reach(struct model *m, enum act act, enum message_state state,
                 const struct op_send_entry *sent)
{
    const struct row *row = find_row(m->command, act);
    const struct record *record = entry_record();
    const uint64_t present = record->present(sent);

    if (row == NULL || (row->states & 1U << state) == 0) {
        m->has_met_impossible = true;
        (void)model_differ(
            m, "model_reach.c does not allow %s action %d in the state %s",
            command_name((uint8_t)m->command), (int)act, state_names[state]);
        return;
    }
    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];

        if ((present >> i & 1U) == 0) {
            continue;
        }
        if (why_impossible(row, state, f) != NULL) {
            m->has_met_impossible = true;
            (void)model_differ(m, "%s (%s) has met `%s` in the state %s, although %s",
                               command_name((uint8_t)row->command), row->name,
                               field_name(f->number), state_names[state],
                               why_impossible(row, state, f));
        }
        if (m->level >= LEVEL_SERVED) {
            m->reach.met[row - rows][state][i]++;
            m->has_met_new |= (m->met_fields[row - rows][state] >> i & 1U) == 0;
            m->met_fields[row - rows][state] |= 1ULL << i;
        }
    }
}

void model_meet(struct model *m, enum act act, const struct model_message *msg)
{
    model_reach(m, act, msg->state, msg->sent);
}

void model_reach_job(struct model *m, const struct model_message *msg)
{
    const bool traits[REACH_TRAITS] = {model_is_ordered(msg) &&
                                           !m->queues[msg->queue].config.unordered,
                                       msg->dedup_id[0] != '\0', msg->bundle != 0};

    for (uint32_t i = 0; m->level >= 11 && i < REACH_TRAITS; i++) {
        m->reach.jobs[model_standing(m, msg)][i] += traits[i];
    }
}

uint64_t model_reach_fields(const struct op_send_entry *sent)
{
    return entry_record()->present(sent);
}

uint64_t model_reach_unmet(const struct model *m, unsigned command, enum act act,
                           enum message_state state)
{
    const struct row *row = find_row(command, act);

    CHECK(row != NULL);
    return (row->states & 1U << state) != 0 ? ~m->met_fields[row - rows][state] : 0;
}

/* ---- the report ---- */

static bool has_row(unsigned command)
{
    for (const struct row *row = rows; row < rows + ROWS; row++) {
        if (row->command == command) {
            return true;
        }
    }
    return false;
}

uint32_t reach_print_unknown_commands(void)
{
    uint32_t unknown = 0;

    for (unsigned command = 0; command <= UINT8_MAX; command++) {
        if (model_is_command(command) && !has_row(command)) {
            printf("  no row in model_reach.c: %s\n", command_name((uint8_t)command));
            unknown++;
        }
    }
    return unknown;
}

struct tally {
    uint32_t reached, missing, impossible;
    uint64_t rarest;
    char rarest_name[160];
};

static void tally_state(const struct row *row, uint32_t state, const uint64_t *met,
                        struct tally *t)
{
    const struct record *record = entry_record();

    for (uint32_t i = 0; i < record->count; i++) {
        const struct field *f = &record->fields[i];
        char name[sizeof t->rarest_name];

        if ((f->flags & FIELD_REQUIRED) != 0) {
            continue;
        }
        (void)snprintf(name, sizeof name, "%s (%s), %s, %s",
                       command_name((uint8_t)row->command), row->name,
                       state_names[state], field_name(f->number));
        if (why_impossible(row, state, f) != NULL) {
            t->impossible++;
        } else if (met[i] == 0) {
            printf("  never reached: %s\n", name);
            t->missing++;
        } else if (t->reached++ == 0 || met[i] < t->rarest) {
            t->rarest = met[i];
            memcpy(t->rarest_name, name, sizeof name);
        }
    }
}

static uint32_t print_jobs(const struct reach_counts *counts)
{
    static const char *const names[MODEL_STANDINGS] = {
        "waiting",         "running",   "postponed", "retrying",
        "due for a retry", "set aside", "dead"};
    uint32_t missing = 0;

    printf("%-18s %14s %9s %9s\n", "jobs compared", "ordered group", "dedup id",
           "bundle");
    for (uint32_t i = 0; i < MODEL_STANDINGS; i++) {
        const uint64_t *n = counts->jobs[i];
        const bool is_missing = n[0] == 0 || n[1] == 0 || n[2] == 0;

        printf("  %-16s %14llu %9llu %9llu%s\n", names[i], (unsigned long long)n[0],
               (unsigned long long)n[1], (unsigned long long)n[2],
               is_missing ? "  never reached" : "");
        missing += is_missing;
    }
    return missing;
}

uint32_t reach_print_missing(const struct reach_counts *counts)
{
    struct tally t = {0};

    for (size_t row = 0; row < ROWS; row++) {
        for (uint32_t state = 0; state < REACH_STATES; state++) {
            if ((rows[row].states & 1U << state) != 0) {
                tally_state(&rows[row], state, counts->met[row][state], &t);
            }
        }
    }
    printf("combinations of action, state and field: %u reached, %u not reached, %u "
           "impossible\n  the rarest, met %llu times: %s\n",
           t.reached, t.missing, t.impossible, (unsigned long long)t.rarest,
           t.rarest_name);
    return t.missing + print_jobs(counts);
}
