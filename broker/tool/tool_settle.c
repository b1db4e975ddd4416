/* tool_settle.c: ack, extend, release, fail, reject, park; kick. */
#include "broker/tool/tool_ask.h" /* first: its statuses replace those of holdfast.h */

#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/base/units.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static json_t *json_settled(const char *receipt, const struct hf_settle_result *r)
{
    json_t *object = json_pack("{s:s, s:s}", "receipt", receipt, "status",
                               hf_status_name(r->error.status));

    if (r->error.status == HF_OK) {
        json_object_set_new(object, "state", json_string(format_state(r->state)));
        json_object_set_new(object, "late", json_boolean(r->late));
        json_object_set_new(object, "already", json_boolean(r->already));
        json_object_set_new(object, "capped", json_boolean(r->capped));
        json_object_set_new(object, "next_visible_at",
                            json_integer(r->next_visible_at));
    }
    return object;
}

static void print_settled(const char *word, const struct hf_settle_result *r)
{
    printf("%s%s%s%s", word, r->late ? ", after the deadline" : "",
           r->already ? ", had been already" : "",
           r->capped ? ", cut to the longest total lease" : "");
    if (r->next_visible_at != 0) {
        char text[FORMAT_TIME];

        format_time(r->next_visible_at, text);
        printf(", %s until %s",
               r->state == HF_MESSAGE_READY ? "its group is paused" : format_state(r->state), text);
    } else if (r->state != HF_MESSAGE_DELETED &&
               strcmp(word, format_state(r->state)) != 0) {
        printf(", now %s", format_state(r->state));
    }
    putchar('\n');
}

/* As hf_settle. With --result, --progress or --pause-group, there is one entry. */
static int settle_batch(struct tool *t, enum hf_settle_kind kind,
                        const struct hf_settle_entry *entries, size_t count,
                        struct hf_settle_result *results, struct hf_error *error)
{
    const char *result = kind == HF_ACK ? tool_flag(t, "result") : NULL;
    const char *progress = kind == HF_EXTEND ? tool_flag(t, "progress") : NULL;
    int dropped = 0;
    int rc;

    if (kind == HF_RELEASE && tool_flag(t, "pause-group") != NULL) {
        return hf_release_and_pause_group(t->client, t->words[0], entries->receipt,
                                          entries->delay_ms, results, error);
    }
    if (progress != NULL) {
        return hf_extend_with_progress(t->client, t->words[0], entries->receipt, entries->delay_ms,
                                       progress, results, error);
    }
    if (result == NULL) {
        return hf_settle(t->client, t->words[0], kind, entries, count, results, error);
    }
    rc = hf_ack_with_result(t->client, t->words[0], entries->receipt, hf_text(result), results,
                            &dropped, error);
    if (dropped) {
        format_print(stderr,
                     "holdfast: ack: the result is not stored, because %s keeps no history: run "
                     "'holdfast queue set %s keep_finished=1d'\n",
                     t->words[0], t->words[0]);
    }
    return rc;
}

/* Settle all receipts of `words` in batches; the worst exit code of all. */
static int settle(struct tool *t, enum hf_settle_kind kind, const char *word,
                  char **receipts, size_t count, const struct hf_settle_entry *like)
{
    struct hf_settle_entry entries[HF_BATCH_MAX];
    unsigned char bytes[HF_BATCH_MAX][HF_RECEIPT_BYTES];
    struct hf_settle_result *results;
    struct hf_client *client = tool_client(t);
    struct hf_error error;
    int worst = TOOL_DONE;

    if (client == NULL) {
        return TOOL_USAGE;
    }
    results = calloc(HF_BATCH_MAX, sizeof *results);
    if (results == NULL) {
        return tool_failed(t, "out of memory", "nothing was done");
    }
    for (size_t i = 0; i < count; i++) {
        if (!format_read_receipt(receipts[i], bytes[0])) {
            struct hf_id id;

            free(results);
            if (format_read_id(receipts[i], &id)) {
                return tool_usage(t, "'%s' is a message ID, not a receipt: use the receipt "
                                     "that 'holdfast receive' printed", receipts[i]);
            }
            return tool_usage(t, "'%s' is not a receipt of 62 hex digits", receipts[i]);
        }
    }
    for (size_t done = 0; done < count;) {
        size_t n = count - done < HF_BATCH_MAX ? count - done : HF_BATCH_MAX;

        for (size_t i = 0; i < n; i++) {
            (void)format_read_receipt(receipts[done + i], bytes[i]); /* checked above */
            entries[i] = *like;
            entries[i].receipt = hf_data(bytes[i], HF_RECEIPT_BYTES);
        }
        if (settle_batch(t, kind, entries, n, results, &error) != HF_OK) {
            free(results);
            return tool_refused(t, t->words[0], &error);
        }
        for (size_t i = 0; i < n; i++) {
            if (t->json) {
                tool_print(json_settled(receipts[done + i], &results[i]));
            } else if (results[i].error.status == HF_OK) {
                print_settled(word, &results[i]);
            }
            if (results[i].error.status != HF_OK) {
                int code = tool_refused(t, t->words[0], &results[i].error);

                worst = code > worst ? code : worst;
            }
        }
        done += n;
    }
    free(results);
    return worst;
}

int tool_ack(struct tool *t)
{
    struct hf_settle_entry like = {.has_delay = 0};

    if (tool_flag(t, "result") != NULL && t->word_count > 2) {
        return tool_usage(t, "--result belongs to one job, so give only one receipt");
    }
    return settle(t, HF_ACK, "acked", t->words + 1, t->word_count - 1, &like);
}

int tool_extend(struct tool *t)
{
    struct hf_settle_entry like = {.has_delay = 1};
    char room[FORMAT_PASTED];

    if (!unit_read_duration(format_pasted(t->words[2], room), &like.delay_ms)) {
        return tool_usage(t, "%s %s", t->words[2],
                          unit_duration_problem(format_pasted(t->words[2], room)));
    }
    return settle(t, HF_EXTEND, "extended", t->words + 1, 1, &like);
}

static int give_back(struct tool *t, enum hf_settle_kind kind, const char *word)
{
    struct hf_settle_entry like = {.reason = hf_text(tool_flag(t, "reason"))};
    bool has;

    if (!tool_flag_duration(t, "delay", &has, &like.delay_ms)) {
        return TOOL_USAGE;
    }
    like.has_delay = has;
    return settle(t, kind, word, t->words + 1, 1, &like);
}

int tool_release(struct tool *t)
{
    if (tool_flag(t, "pause-group") != NULL && tool_flag(t, "delay") == NULL) {
        return tool_usage(t, "--pause-group needs --delay, which says how long the group waits");
    }
    return give_back(t, HF_RELEASE, "released");
}

int tool_fail(struct tool *t)
{
    return give_back(t, HF_FAIL, "failed");
}

int tool_reject(struct tool *t)
{
    return give_back(t, HF_REJECT, "rejected");
}

int tool_park(struct tool *t)
{
    return give_back(t, HF_PARK, "parked");
}

int tool_kick(struct tool *t)
{
    struct hf_client *client = tool_client(t);
    const char *id_text = t->word_count > 1 ? t->words[1] : NULL;
    struct hf_id id = {0, 0};
    struct op_request request = {.op = OP_KICK};
    struct client_answer *answer = NULL;
    struct op_count_reply result;
    int64_t limit = 0;
    int rc;
    bool has;

    if (client == NULL || !tool_flag_number(t, "count", 1, 1024, &has, &limit)) {
        return TOOL_USAGE;
    }
    if (has == (id_text != NULL)) {
        return tool_usage(t, "specify either a message ID or --count");
    }
    if (id_text != NULL && !format_read_id(id_text, &id)) {
        return tool_usage(t, "'%s' is not a message ID", id_text);
    }
    request.kick = (struct op_kick){.queue = slice_text(t->words[0]),
                                    .has_id = id_text != NULL,
                                    .id = {id.high, id.low},
                                    .count = (uint32_t)limit};
    rc = tool_ask(t, &request, NULL, &answer);
    if (rc != TOOL_DONE) {
        return rc;
    }
    result = answer->reply.count;
    client_answer_free(answer);
    if (t->json) {
        tool_print(json_pack("{s:s, s:I}", "queue", t->words[0], "messages",
                             (json_int_t)result.count));
    } else {
        printf("%" PRIu64 " ready again\n", result.count);
    }
    return tool_report_skipped(t, OP_KICK, result.skipped);
}
