/* permissions.c: AddPermission and RemovePermission: statements in the policy of a queue,
 * which is kept as text. Who may do what is decided by the cluster's own rights.
 *
 * The policy is read, changed, and written only if it is still the same. Otherwise the call
 * starts again. */
#include "broker/gateway/codec/json_read.h"
#include "broker/gateway/doors/sqs/operations.h"
#include "broker/gateway/doors/sqs/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ACTIONS_MAX 7u
#define LABEL_BYTES 80u
#define LABEL_CHARACTERS                                                               \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

#define POLICY_LABEL SETTINGS_LABEL "Policy"
#define ATTEMPTS_MAX 100u

struct changing {
    call_reply_fn on_shown;
    struct op_request set;
    unsigned attempts;
};

static void show(struct sqs_call *c)
{
    const struct op_request request = {.op = OP_QUEUE_SHOW,
                                       .queue_show.queue = c->queue};
    const struct changing *g = c->state;

    call_send(&c->call, &request, g->on_shown);
}

static void on_stored(void *ctx, const struct op_error *error,
                      const struct op_reply *reply)
{
    struct sqs_call *c = ctx;
    struct changing *g = c->state;

    if (reply != NULL) {
        sqs_answer_empty(c, reply);
    } else if (error->status != HF_E_VERSION_MISMATCH) {
        call_refuse(&c->call, error);
    } else if (++g->attempts < ATTEMPTS_MAX) {
        show(c);
    } else {
        sqs_refuse_with(c, FAULT_THROTTLED,
                        "too many requests are changing the policy");
    }
}

/* An absent `text` stands for no policy. False: the call was refused. */
static bool keep_label(struct sqs_call *c, struct slice text, struct slice *out)
{
    struct pairs labels = {0};

    if (text.data != NULL) {
        pairs_text(&labels, POLICY_LABEL, text);
    } else {
        pairs_nil(&labels, POLICY_LABEL);
    }
    return call_keep_pairs(&c->call, &labels, out);
}

/* Store the policy in place of `before`, or remove it when no statement is left. */
static void store(struct sqs_call *c, struct slice before, const json_t *policy)
{
    const bool empty = json_array_size(json_object_get(policy, "Statement")) == 0;
    char *text = json_dumps(policy, JSON_COMPACT);
    struct changing *g = c->state;

    g->set = (struct op_request){
        .op = OP_QUEUE_SET, .queue_set = {.queue = c->queue, .attributes = PAIRS_NONE}};
    if (text == NULL) {
        call_refuse_memory(&c->call);
    } else if (keep_label(c, before, &g->set.queue_set.if_labels) &&
               keep_label(c, empty ? (struct slice){0} : slice_text(text),
                          &g->set.queue_set.labels)) {
        call_try(&c->call, &g->set, on_stored, c);
    }
    free(text);
}

/* Gives the policy, a new one if there is none. */
static json_t *policy_of(const struct sqs_call *c, struct slice text)
{
    json_t *arn = sqs_arn(c, c->queue);
    json_t *policy = text.data != NULL ? json_read(text, 0, NULL) : NULL;

    if (policy == NULL) {
        policy = json_pack("{s:s, s:o, s:[]}", "Version", "2008-10-17", "Id",
                           json_sprintf("%s/SQSDefaultPolicy", json_string_value(arn)),
                           "Statement");
    }
    json_decref(arn);
    return policy;
}

/* Where the statement of this label stands; the number of statements: nowhere. */
static size_t find_statement(const json_t *policy, const char *label)
{
    const json_t *statements = json_object_get(policy, "Statement");
    const json_t *statement;
    size_t i;

    json_array_foreach(statements, i, statement)
    {
        const char *sid = json_string_value(json_object_get(statement, "Sid"));

        if (sid != NULL && strcmp(sid, label) == 0) {
            break;
        }
    }
    return i;
}

/* One text alone, several as a list. */
static json_t *one_or_list(json_t *list)
{
    json_t *one;

    if (json_array_size(list) != 1) {
        return list;
    }
    one = json_incref(json_array_get(list, 0));
    json_decref(list);
    return one;
}

static json_t *statement_of(const struct sqs_call *c, const char *label)
{
    json_t *principals = json_array();
    json_t *actions = json_array();
    const json_t *item;
    size_t i;

    json_array_foreach(sqs_member(c->input, "AWSAccountIds"), i, item)
    {
        (void)json_array_append_new(
            principals,
            json_sprintf("arn:%s:iam::%s:root", sqs_partition(c),
                         json_is_string(item) ? json_string_value(item) : ""));
    }
    json_array_foreach(sqs_member(c->input, "Actions"), i, item)
    {
        (void)json_array_append_new(
            actions, json_sprintf("SQS:%s",
                                  json_is_string(item) ? json_string_value(item) : ""));
    }
    return json_pack("{s:s, s:s, s:{s:o}, s:o, s:o}", "Sid", label, "Effect", "Allow",
                     "Principal", "AWS", one_or_list(principals), "Action",
                     one_or_list(actions), "Resource", sqs_arn(c, c->queue));
}

static void change(struct sqs_call *c, const struct op_reply *reply, bool add)
{
    const char *label = json_string_value(json_object_get(c->input, "Label"));
    struct pack_scalar stored;
    const struct slice before =
        pairs_find(reply->queue_list.queues[0].labels, POLICY_LABEL, &stored)
            ? stored.bytes
            : (struct slice){0};
    json_t *policy = policy_of(c, before);
    json_t *statements = json_object_get(policy, "Statement");
    size_t at = find_statement(policy, label);
    bool found = at < json_array_size(statements);
    struct sqs_refusal refusal;

    if (found == add) {
        (void)sqs_fault_value(&refusal, slice_text(label), "Label",
                              add ? "Already exists." : "can't find label.");
        sqs_refuse(c, &refusal);
    } else if (add ? json_array_append_new(statements, statement_of(c, label)) != 0
                   : json_array_remove(statements, at) != 0) {
        sqs_refuse_with(c, FAULT_VALUE, "the policy has no list of statements");
    } else {
        store(c, before, policy);
    }
    json_decref(policy);
}

static void on_add(void *ctx, const struct op_reply *reply)
{
    change(ctx, reply, true);
}

static void on_remove(void *ctx, const struct op_reply *reply)
{
    change(ctx, reply, false);
}

static bool is_one_of(const char *text, const char *const *list)
{
    while (*list != NULL && strcmp(*list, text) != 0) {
        list++;
    }
    return *list != NULL;
}

static bool check_actions(const json_t *names, struct sqs_refusal *refusal)
{
    /* Others are for the owner of the queue. A name stands for its batches, too. */
    static const char *const actions[] = {"*",
                                          "SendMessage",
                                          "ReceiveMessage",
                                          "DeleteMessage",
                                          "ChangeMessageVisibility",
                                          "GetQueueAttributes",
                                          "GetQueueUrl",
                                          "ListDeadLetterSourceQueues",
                                          "PurgeQueue",
                                          NULL};
    const json_t *name;
    size_t i;

    if (json_array_size(names) > ACTIONS_MAX) {
        return sqs_fault_set(refusal, FAULT_LIMIT,
                             "%zu Actions were found, maximum allowed is %u.",
                             json_array_size(names), ACTIONS_MAX);
    }
    json_array_foreach(names, i, name)
    {
        if (!json_is_string(name) || !is_one_of(json_string_value(name), actions)) {
            return sqs_fault_value(
                refusal, sqs_slice(name), "ActionName",
                "Please refer to the appropriate WSDL for a list of valid "
                "actions.");
        }
    }
    return true;
}

static bool check_accounts(const json_t *accounts, struct sqs_refusal *refusal)
{
    const json_t *account;
    size_t i;

    json_array_foreach(accounts, i, account)
    {
        const char *id = json_string_value(account);

        if (id == NULL || strlen(id) != strlen(SQS_ACCOUNT) ||
            strspn(id, "0123456789") != strlen(id)) {
            return sqs_fault_value(refusal, sqs_slice(account), "PrincipalId",
                                   "Unable to verify.");
        }
    }
    return true;
}

static bool check_label(struct slice label, struct sqs_refusal *refusal)
{
    if (label.len > LABEL_BYTES ||
        strspn((const char *)label.data, LABEL_CHARACTERS) != label.len) {
        return sqs_fault_value(refusal, label, "Label",
                               "Can only include alphanumeric characters, hyphens, or "
                               "underscores. 1 to 80 in length");
    }
    return true;
}

static void begin(struct sqs_call *c, const char *const *members, call_reply_fn done)
{
    struct sqs_refusal refusal;
    struct changing *g;

    if (sqs_text(c->input, "Label").len == 0) {
        sqs_refuse_missing(c, "Label");
        return;
    }
    for (; *members != NULL; members++) {
        if (!json_is_array(sqs_member(c->input, *members))) {
            sqs_refuse_missing(c, *members);
            return;
        }
    }
    if (!check_label(sqs_text(c->input, "Label"), &refusal) ||
        !check_actions(sqs_member(c->input, "Actions"), &refusal) ||
        !check_accounts(sqs_member(c->input, "AWSAccountIds"), &refusal)) {
        sqs_refuse(c, &refusal);
        return;
    }
    g = call_alloc(&c->call, sizeof *g);
    if (g != NULL) {
        c->state = g;
        g->on_shown = done;
        show(c);
    }
}

void sqs_add_permission(struct sqs_call *c)
{
    static const char *const members[] = {"AWSAccountIds", "Actions", NULL};

    begin(c, members, on_add);
}

void sqs_remove_permission(struct sqs_call *c)
{
    static const char *const members[] = {NULL};

    begin(c, members, on_remove);
}
