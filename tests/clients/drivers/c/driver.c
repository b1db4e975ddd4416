/* driver.c: read commands, and run all but the worker's. */
#include "tests/clients/drivers/c/driver.h"

#include "proto/check.h"

#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define LINE_BYTES (16u << 20)
#define BATCH_MAX  8u
#define POLL_MS    20

static struct hf_client *client;
static volatile sig_atomic_t terminated;

/* ---- sends ---- */

struct flood {
    json_t *command, *errors;
    int64_t running;
    struct lane {
        struct flood *flood;
        int64_t sent;
    } lanes[];
};

static void on_lane(void *ctx, const struct hf_error *error,
                    const struct hf_send_result *results, size_t count)
{
    struct lane *lane = ctx;
    struct flood *f = lane->flood;
    int status = count > 0 && results != NULL ? results[0].error.status : error->status;
    char body[48];

    if (status != HF_OK) {
        json_array_append_new(f->errors, json_string(hf_status_name(status)));
    }
    if (lane->sent < number_in(f->command, "count")) {
        (void)snprintf(body, sizeof body, "%td:%lld", lane - f->lanes,
                       (long long)lane->sent++);
        CHECK(hf_send_begin(client, text_in(f->command, "queue"),
                            &(struct hf_send_entry){.body = hf_text(body)}, 1, on_lane,
                            lane, NULL) == HF_OK);
    } else if (--f->running == 0) {
        answer(number_in(f->command, "id"), NULL,
               json_pack("{so}", "errors", f->errors));
        json_decref(f->command);
        free(f);
    }
}

static void flood(json_t *command)
{
    size_t lanes = (size_t)number_in(command, "lanes");
    struct flood *f = calloc(1, sizeof *f + lanes * sizeof f->lanes[0]);

    CHECK(f != NULL && lanes > 0 && number_in(command, "count") > 0);
    f->command = json_incref(command);
    f->errors = json_array();
    f->running = (int64_t)lanes;
    for (size_t i = 0; i < lanes; i++) {
        f->lanes[i].flood = f;
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): no lane ends before its first send */
        on_lane(&f->lanes[i], &(struct hf_error){0}, NULL, 0);
    }
}

static void on_sent(void *command, const struct hf_error *error,
                    const struct hf_send_result *results, size_t count)
{
    (void)count;
    answer(number_in(command, "id"), results != NULL ? &results[0].error : error,
           results != NULL ? json_pack("{so}", "id", id_json(results[0].id)) : NULL);
    json_decref(command);
}

static json_t *batch(const char *queue, const json_t *messages)
{
    static struct outgoing outgoing[BATCH_MAX];
    struct hf_send_entry entries[BATCH_MAX];
    struct hf_send_result results[BATCH_MAX];
    size_t count = json_array_size(messages);
    struct hf_error failure;
    json_t *list;
    int rc;

    CHECK(count <= BATCH_MAX);
    for (size_t i = 0; i < count; i++) {
        outgoing_read(json_array_get(messages, i), &outgoing[i]);
        entries[i] = outgoing[i].entry;
    }
    rc = hf_send_parts(client, queue, &outgoing[0].part_of, entries, count, results,
                       &failure);
    list = json_array();
    for (size_t i = 0; i < count; i++) {
        json_array_append_new(
            list, results[i].error.status == HF_OK
                      ? json_pack("{so}", "id", id_json(results[i].id))
                      : json_pack("{so}", "error", error_json(&results[i].error)));
    }
    return json_pack("{soso*}", "results", list, "failure",
                     rc != HF_OK ? error_json(&failure) : NULL);
}

static void send_from_child(const char *queue, struct hf_bytes body,
                            struct hf_error *error)
{
    pid_t child = fork();
    int status = 0;

    if (child == 0) {
        _exit(-hf_send(client, queue, body.data, body.len, NULL, NULL));
    }
    CHECK(waitpid(child, &status, 0) == child && WIFEXITED(status));
    error->status = -WEXITSTATUS(status);
}

/* ---- other commands ---- */

static json_t *receive(const char *queue, const json_t *command, struct hf_error *error)
{
    const char *session = text_in(command, "session");
    const struct hf_receive request = {
        .queues = &queue,
        .session = session != NULL ? bytes_of_hex(session).data : NULL,
        .queue_count = 1,
        .max = (unsigned)number_in(command, "max"),
        .wait_ms = number_in(command, "wait_ms")};
    struct hf_messages *got;
    json_t *list;

    if (hf_receive(client, &request, &got, error) != HF_OK) {
        return NULL;
    }
    list = json_array();
    for (size_t i = 0; i < got->count; i++) {
        json_array_append_new(list, bundles_add_part_of(message_json(&got->items[i]),
                                                        hf_message_part_of(got, i)));
    }
    hf_messages_free(got);
    return json_pack("{so}", "messages", list);
}

static json_t *stats(const char *queue, struct hf_error *error)
{
    struct hf_queues *got;
    json_t *counts;

    if (hf_stats(client, queue, NULL, 1, &got, error) != HF_OK) {
        return NULL;
    }
    counts =
        json_pack("{sisisi}", "ready", (int)got->items[0].ready, "leased",
                  (int)got->items[0].leased, "scheduled", (int)got->items[0].scheduled);
    hf_queues_free(got);
    return counts;
}

static json_t *check(const json_t *command, struct hf_error *error)
{
    struct hf_messages *got;
    json_t *list;

    if (hf_topic_check_filter(client, text_in(command, "topic"),
                              text_in(command, "filter"),
                              (unsigned)number_in(command, "max"),
                              number_in(command, "wait_ms"), &got, error) != HF_OK) {
        return NULL;
    }
    list = json_array();
    for (size_t i = 0; i < got->count; i++) {
        json_array_append_new(list, hex_of_bytes(got->items[i].body));
    }
    hf_messages_free(got);
    return json_pack("{so}", "bodies", list);
}

static void configure(const char *name, const json_t *command, struct hf_error *error)
{
    const char *queue = text_in(command, "queue");
    const struct hf_attribute attributes[] = {
        {.name = hf_text("max_failures"),
         .type = HF_INT,
         .integer = number_in(command, "max_failures")},
        {.name = hf_text("lease"),
         .type = HF_INT,
         .integer = number_in(command, "lease_ms")}};

    if (strcmp(name, "create") == 0) {
        (void)hf_queue_create(client, queue, attributes, 2, NULL, error);
    } else if (strcmp(name, "ensure") == 0) {
        (void)hf_queue_ensure(client, queue, attributes, 2, NULL, error);
    } else {
        (void)hf_queue_set(client, queue, attributes, 2, error);
    }
}

/* The commands that block. Their status is in `error`. */
static json_t *call(const char *name, const json_t *command,
                    const struct outgoing *outgoing, struct hf_error *error)
{
    const struct hf_send_entry *entry = &outgoing->entry;
    const char *queue = text_in(command, "queue");

    if (strcmp(name, "receive") == 0) {
        return receive(queue, command, error);
    }
    if (strcmp(name, "stats") == 0) {
        return stats(queue, error);
    }
    if (strcmp(name, "batch") == 0) {
        return batch(queue, json_object_get(command, "messages"));
    }
    if (strcmp(name, "status") == 0 || strcmp(name, "wait") == 0) {
        return jobs_status(client, command, error);
    }
    if (strcmp(name, "finished") == 0) {
        return jobs_finished(client, command, error);
    }
    if (strcmp(name, "run_recurring") == 0) {
        struct hf_id id;

        return hf_recur_run(client, queue, text_in(command, "key"), &id, error) == HF_OK
                   ? json_pack("{so}", "id", id_json(id))
                   : NULL;
    }
    if (json_is_true(json_object_get(command, "report"))) {
        return jobs_cancel(client, command, error);
    }
    if (strcmp(name, "check") == 0) {
        return check(command, error);
    }
    if (strcmp(name, "create") == 0 || strcmp(name, "ensure") == 0 ||
        strcmp(name, "set") == 0) {
        configure(name, command, error);
    } else if (strcmp(name, "request") == 0) {
        request_run(client, command, error);
    } else if (strcmp(name, "operation") == 0) {
        operation_run(client, command, error);
    } else if (strcmp(name, "publish") == 0) {
        struct hf_publish_result result;

        if (hf_publish_batch(client, text_in(command, "topic"), entry, 1, &result,
                             error) == HF_OK) {
            *error = result.error;
        }
    } else if (strcmp(name, "prepare") == 0) {
        struct hf_id id;

        (void)hf_topic_prepare(client, text_in(command, "topic"), entry, 6000, &id,
                               NULL, error);
    } else if (strcmp(name, "fork") == 0) {
        send_from_child(queue, entry->body, error);
    } else if (strcmp(name, "result") == 0 || strcmp(name, "progress") == 0) {
        error->status = worker_set_output(command);
    } else if (strcmp(name, "ack") == 0 && text_in(command, "result") != NULL) {
        (void)hf_ack_with_result(
            client, queue, bytes_of_hex(text_in(command, "receipt")),
            hf_text(text_in(command, "result")), NULL, NULL, error);
    } else if (strcmp(name, "ack") == 0) {
        (void)hf_ack(client, queue, bytes_of_hex(text_in(command, "receipt")), NULL,
                     error);
    } else if (strcmp(name, "tx") == 0) {
        const struct hf_tx_item items[] = {
            {.queue = queue,
             .kind = HF_ACK,
             .settle.receipt = bytes_of_hex(text_in(command, "receipt"))},
            {.queue = text_in(command, "to"), .kind = HF_TX_SEND, .send = *entry}};
        const struct hf_part_of part_of[] = {[1] = outgoing->part_of};
        struct hf_tx_result results[2];

        (void)hf_tx_parts(client, items, part_of, 2, results, error);
    } else if (strcmp(name, "recur") == 0) {
        const struct hf_recur rule = {.key = text_in(command, "key"),
                                      .message = *entry,
                                      .every_ms = number_in(command, "every_ms")};

        (void)hf_recur_set(client, queue, &rule, NULL, NULL, error);
    } else {
        bool cancels = strcmp(name, "cancel") == 0;
        const struct hf_change change = {
            .kind = cancels ? HF_CHANGE_CANCEL : HF_CHANGE_RESCHEDULE,
            .key = text_in(command, "key"),
            .include_ready = json_is_true(json_object_get(command, "include_ready")),
            .has_delay = !cancels,
            .delay_ms = number_in(command, "delay_ms")};

        CHECK(cancels || strcmp(name, "reschedule") == 0);
        (void)hf_change(client, queue, &change, NULL, error);
    }
    return NULL;
}

static void run(json_t *command)
{
    const char *name = text_in(command, "do");
    int64_t id = number_in(command, "id");
    struct outgoing outgoing = {0};
    struct hf_error error = {0};

    if (json_object_get(command, "message") != NULL) {
        outgoing_read(json_object_get(command, "message"), &outgoing);
    }
    if (strcmp(name, "send") == 0) {
        if (hf_send_parts_begin(client, text_in(command, "queue"), &outgoing.part_of,
                                &outgoing.entry, 1, on_sent, json_incref(command),
                                &error) != HF_OK) {
            on_sent(command, &error, NULL, 0);
        }
    } else if (strcmp(name, "bundle") == 0) {
        answer(id, &error, bundles_run(client, command, &outgoing.entry, &error));
    } else if (strcmp(name, "flood") == 0) {
        flood(command);
    } else if (strcmp(name, "work") == 0) {
        worker_start(client, command);
    } else if (strcmp(name, "finish") == 0 && text_in(command, "to") != NULL) {
        worker_send_on(client, command, &outgoing.entry);
        answer(id, NULL, NULL);
    } else if (strcmp(name, "finish") == 0) {
        worker_finish(command);
        answer(id, NULL, NULL);
    } else if (strcmp(name, "stop") == 0) {
        worker_stop();
        answer(id, NULL, NULL);
    } else {
        answer(id, &error, call(name, command, &outgoing, &error));
    }
}

/* Run the whole lines that stdin has. Returns false at its end. */
static bool read_commands(void)
{
    static char buffer[LINE_BYTES];
    static size_t len;
    ssize_t n = read(STDIN_FILENO, buffer + len, sizeof buffer - len);
    const char *end;

    len += n > 0 ? (size_t)n : 0;
    while ((end = memchr(buffer, '\n', len)) != NULL) {
        size_t used = (size_t)(end - buffer) + 1;
        json_t *command = json_loadb(buffer, used, 0, NULL);

        CHECK(command != NULL);
        len -= used;
        memmove(buffer, buffer + used, len);
        run(command);
        json_decref(command);
    }
    return n != 0;
}

static void on_sigterm(int number)
{
    terminated = number;
}

int main(int argc, char **argv)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    struct hf_options options;
    bool open = true;

    hf_options_init(&options);
    options.timeout_ms = strtoll(argv[argc - 1], NULL, 10);
    options.user = getenv("HOLDFAST_USER");
    options.password = getenv("HOLDFAST_PASSWORD");
    options.token = getenv("HOLDFAST_TOKEN");
    options.tls_ca = getenv("HOLDFAST_TLS_CA");
    options.tls_cert = getenv("HOLDFAST_TLS_CERT");
    options.tls_key = getenv("HOLDFAST_TLS_KEY");
    options.tls_server_name = getenv("HOLDFAST_TLS_SERVER_NAME");
    CHECK(hf_client_open(getenv("HOLDFAST_CLUSTER"), &options, &client, NULL) == HF_OK);
    if (getenv("HOLDFAST_DRIVER_TOKEN_FILE") != NULL) {
        CHECK(hf_client_set_token_file(client, getenv("HOLDFAST_DRIVER_TOKEN_FILE"),
                                       NULL) == HF_OK);
    }
    hf_client_gather_sends(client, 1);
    CHECK(signal(SIGTERM, on_sigterm) != SIG_ERR);
    while (open && (worker_turn() || terminated == 0)) {
        input.revents = 0;
        (void)hf_poll(client, &input, 1, POLL_MS);
        open = input.revents == 0 || read_commands();
        if (terminated != 0) {
            worker_stop();
        }
    }
    hf_client_close(client);
    return 0;
}
