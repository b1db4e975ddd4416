/* jobs.c: see jobs.h. */
#include "broker/tool/drill/jobs.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define FILE_BYTES_MAX (16u << 20)
#define LEASE_MS       10000
#define RETAIN_MS      (30 * 86400000ll)

static int read_settings(struct jobs *j, struct tool *t)
{
    char why[FORMAT_WHY];
    const char *pair;

    while ((pair = tool_flag_at(t, "set", (unsigned)j->setting_count)) != NULL) {
        if (j->setting_count == LIMIT_ATTRIBUTES) {
            return tool_usage(t, "too many attributes (at most %u)", LIMIT_ATTRIBUTES);
        }
        if (!format_read_setting(pair, &j->settings[j->setting_count++], why)) {
            return tool_usage(t, "%s", why);
        }
    }
    return TOOL_DONE;
}

static bool is_blank(const char *line, size_t len)
{
    while (len > 0 && isspace((unsigned char)line[len - 1])) {
        len--;
    }
    return len == 0;
}

int jobs_read(struct jobs *j, struct tool *t, const char *queue, const char *path)
{
    FILE *in = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    const char *line;
    size_t len;
    size_t number = 0;
    bool read;

    if (in == NULL) {
        return tool_usage(t, "--lines %s: %s", path, strerror(errno));
    }
    j->queue = queue;
    j->file.input.cr_is_text = true;
    read = text_file_read(&j->file, in, FILE_BYTES_MAX);
    if (in != stdin) {
        (void)fclose(in);
    }
    j->items = calloc(JOBS_MAX, sizeof *j->items);
    while (read && j->items != NULL &&
           (line = text_file_line(&j->file, &len)) != NULL) {
        number++;
        if (is_blank(line, len)) {
            continue;
        }
        if (j->count == JOBS_MAX) {
            return tool_usage(t, "--lines %s has more than %u lines", path, JOBS_MAX);
        }
        j->items[j->count++] = (struct job){.body = hf_data(line, len), .line = number};
    }
    if (j->file.input.why != NULL) {
        return tool_usage(t, "--lines %s: %s: %s", path, j->file.input.why,
                          j->file.input.remedy);
    }
    return j->count > 0 ? read_settings(j, t)
                        : tool_usage(t, "--lines %s has no line", path);
}

void jobs_done(struct jobs *j)
{
    text_file_done(&j->file);
    free(j->items);
}

void jobs_share(struct jobs *j, size_t steps_left)
{
    if (j->warm_up == 0) {
        j->warm_up = j->sent;
    }
    /* Rounding down leaves scarce lines to the last steps, which find the most losses. */
    j->allowed = j->sent + (j->count - j->sent) / steps_left;
    if (j->allowed == 0) {
        j->allowed = 1;
    }
}

bool jobs_is_sent_once(const struct jobs *j, struct hf_id id)
{
    for (size_t i = j->warm_up; i < j->sent; i++) {
        if (memcmp(&j->items[i].id, &id, sizeof id) == 0) {
            return true;
        }
    }
    return false;
}

int jobs_create_queue(struct jobs *j, struct hf_client *client, struct hf_error *error)
{
    struct hf_attribute own[] = {
        {.name = hf_text("retain_acked"), .type = HF_INT, .integer = RETAIN_MS},
        {.name = hf_text("lease"), .type = HF_INT, .integer = LEASE_MS},
        {.name = hf_text("max_message_bytes"),
         .type = HF_INT,
         .integer = LIMIT_MESSAGE_BYTES},
    };
    int rc =
        hf_queue_create(client, j->queue, own, sizeof own / sizeof *own, NULL, error);

    if (rc == HF_OK && j->setting_count > 0) {
        rc = hf_queue_set(client, j->queue, j->settings, j->setting_count, error);
    }
    /* The replay needs this one, whatever --set says. */
    return rc == HF_OK ? hf_queue_set(client, j->queue, own, 1, error) : rc;
}

int jobs_count(struct jobs *j, struct hf_client *client, struct jobs_counts *out)
{
    struct hf_queues *stats;
    int rc = hf_stats(client, j->queue, NULL, 1, &stats, NULL);

    if (rc == HF_OK) {
        *out = (struct jobs_counts){.ready = stats->items->ready,
                                    .leased = stats->items->leased,
                                    .received = stats->items->received,
                                    .acked = stats->items->acked_total,
                                    .failed = stats->items->failed};
        hf_queues_free(stats);
    }
    return rc;
}

int jobs_feed(struct jobs *j, struct hf_client *client, struct hf_error *error)
{
    struct hf_send_result result;
    int rc;

    if (j->sent == j->allowed) {
        size_t choice = j->warm_up > 0 ? j->warm_up : j->sent;
        struct hf_replay replay = {.has_id = 1,
                                   .id = j->items[j->replays++ % choice].id};

        (void)hf_replay(client, j->queue, &replay, NULL,
                        NULL); /* It may not be acked. */
        return HF_OK;
    }
    rc = hf_send(client, j->queue, j->items[j->sent].body.data,
                 j->items[j->sent].body.len, &result, error);
    if (rc == HF_OK) {
        j->items[j->sent++].id = result.id;
    }
    return rc;
}

struct jobs_fate jobs_fate(struct jobs *j, struct hf_client *client, struct hf_id id)
{
    struct jobs_fate fate = {.state = -1};
    struct hf_messages *found;
    struct hf_error error;
    int rc = hf_get(client, j->queue, id, &found, &error);

    if (rc == HF_OK) {
        struct hf_bytes text = found->items->last_error;

        fate.state = found->items->state;
        fate.failures = found->items->failures;
        (void)snprintf(fate.error, sizeof fate.error, "%.*s", (int)text.len,
                       text.len > 0 ? (const char *)text.data : "");
        hf_messages_free(found);
    } else if (rc == HF_E_MESSAGE_NOT_FOUND || rc == HF_E_QUEUE_NOT_FOUND) {
        fate.state =
            error.gone == HF_GONE_ACKED ? HF_MESSAGE_ACKED : HF_MESSAGE_DELETED;
        (void)snprintf(fate.error, sizeof fate.error, "%s", format_gone(error.gone));
    }
    return fate;
}
