/* worker.c: the commands work, finish and stop. The library has no thread, so a job that
 * computes runs in one of the driver's, as docs/client.md advises. */
#include "tests/clients/drivers/c/driver.h"

#include "proto/check.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define GRACE_MS        20000
#define AFTER_CANCEL_MS 5000

static struct {
    struct hf_consumer *consumer;
    char queue[256];
    int64_t id, grace_ms;
    unsigned ahead;
    int64_t grace_end_ms; /* 0 until it stops */
    bool automatic, has_begun, cancelled;
    struct hf_error error; /* The one that ends the worker. */
    json_t *running;       /* the receipts, as keys */
    json_t *burning;       /* the finish command that `thread` computes for */
    pthread_t thread;
} worker;

static int64_t now_ms(void)
{
    struct timespec now;

    CHECK(clock_gettime(CLOCK_MONOTONIC, &now) == 0);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static enum hf_outcome on_message(void *ctx, struct hf_consumer *consumer,
                                  const struct hf_message *m)
{
    json_t *message =
        bundles_add_part_of(message_json(m), hf_consumer_part_of(consumer));

    (void)ctx;
    worker.has_begun = true;
    if (!worker.automatic) {
        json_object_set_new(worker.running, text_in(message, "receipt"), json_true());
    }
    emit(json_pack("{sssosb}", "event", "begin", "message", message, "last_try",
                   hf_consumer_is_last_try(consumer)));
    return worker.automatic ? HF_OUTCOME_ACK : HF_OUTCOME_LATER;
}

static void on_lost(void *ctx, struct hf_id id, struct hf_bytes receipt)
{
    const struct hf_error *why = hf_consumer_lost(worker.consumer);

    (void)ctx;
    (void)id;
    if (why != NULL) {
        (void)fprintf(stderr, "%s\n", why->sentence);
    }
    emit(json_pack(
        "{sssoss}", "event", "cancelled", "receipt", hex_of_bytes(receipt), "cause",
        why != NULL && why->gone == HF_GONE_CANCELLED ? "cancelled" : "lost"));
}

static void on_error(void *ctx, const struct hf_error *error)
{
    (void)ctx;
    if ((!worker.has_begun && error->unreachable == 0) ||
        hf_consumer_is_stuck(worker.consumer)) {
        worker.error = *error;
    } else if (error->unreachable == 0) {
        (void)fprintf(stderr, "%s\n", error->sentence);
    }
}

void worker_start(struct hf_client *client, const json_t *command)
{
    const struct hf_consumer_options options = {
        .concurrency = (unsigned)number_in(command, "concurrency"),
        .visibility_ms = number_in(command, "lease_ms"),
        .give_up_after_ms = number_in(command, "give_up_after_ms"),
        .on_message = on_message,
        .on_lost = on_lost,
        .on_error = on_error};

    worker.id = number_in(command, "id");
    (void)snprintf(worker.queue, sizeof worker.queue, "%s", text_in(command, "queue"));
    worker.grace_ms =
        number_in(command, "grace_ms") != 0 ? number_in(command, "grace_ms") : GRACE_MS;
    worker.automatic = json_is_true(json_object_get(command, "auto"));
    worker.running = json_object();
    CHECK(hf_consumer_open(client, text_in(command, "queue"), &options,
                           &worker.consumer, NULL) == HF_OK);
    worker.ahead = (unsigned)number_in(command, "ahead");
    hf_consumer_ahead(worker.consumer, worker.ahead);
    hf_consumer_isolate_suspects(
        worker.consumer, !json_is_false(json_object_get(command, "isolate_suspects")));
}

static void settle(const json_t *command)
{
    const char *name = text_in(command, "outcome");
    const char *reason = text_in(command, "reason");
    enum hf_outcome outcome = HF_OUTCOME_FAIL;
    struct hf_settle_entry entry = {.has_delay = strcmp(name, "retry") == 0 ||
                                                 strcmp(name, "later") == 0};

    if (strcmp(name, "ack") == 0) {
        outcome = HF_OUTCOME_ACK;
    } else if (strcmp(name, "later") == 0 || worker.cancelled) {
        outcome = HF_OUTCOME_RELEASE;
    } else if (strcmp(name, "reject") == 0) {
        outcome = HF_OUTCOME_REJECT;
    }
    if (reason != NULL &&
        (outcome == HF_OUTCOME_FAIL || outcome == HF_OUTCOME_REJECT)) {
        entry.reason = hf_text(reason);
    }
    entry.delay_ms = entry.has_delay ? number_in(command, "delay_ms") : 0;
    json_object_del(worker.running, text_in(command, "receipt"));
    entry.receipt = bytes_of_hex(text_in(command, "receipt"));
    CHECK(hf_consumer_settle_entry(worker.consumer, outcome, &entry) == HF_OK);
}

static void *burn(void *command)
{
    int64_t end_ms = now_ms() + number_in(command, "burn_ms");

    while (now_ms() < end_ms) {
    }
    return NULL;
}

static int send_once(struct hf_client *client, const json_t *command,
                     struct hf_bytes receipt, const struct hf_send_entry *entry)
{
    const char *to = text_in(command, "to");
    const struct hf_tx_item items[] = {
        {.queue = worker.queue, .kind = HF_ACK, .settle.receipt = receipt},
        {.queue = to, .kind = HF_TX_SEND, .send = *entry}};
    struct hf_tx_result results[2];
    struct hf_send_result sent;
    struct hf_publish_result published;
    int rc;

    if (strcmp(text_in(command, "outcome"), "forward") == 0) {
        return hf_tx(client, items, 2, results, NULL);
    }
    if (strcmp(text_in(command, "outcome"), "send") == 0) {
        return hf_send_batch(client, to, entry, 1, &sent, NULL);
    }
    if (strcmp(text_in(command, "outcome"), "prepare") == 0) {
        return hf_topic_prepare(client, to, entry, -1, &(struct hf_id){0}, NULL, NULL);
    }
    if (strcmp(text_in(command, "outcome"), "bundle") == 0) {
        rc = hf_bundle_open(client, to, "next", NULL, NULL, NULL);
        return rc == HF_OK ? hf_bundle_close(client, to, "next", entry, NULL, NULL)
                           : rc;
    }
    return strcmp(text_in(command, "outcome"), "timer") == 0
               ? hf_publish_when_due(client, to, entry, 1, &published, NULL)
               : hf_publish_batch(client, to, entry, 1, &published, NULL);
}

void worker_send_on(struct hf_client *client, const json_t *command,
                    const struct hf_send_entry *entry)
{
    int64_t left = number_in(command, "count");
    struct hf_bytes receipt;
    int rc;

    json_object_del(worker.running, text_in(command, "receipt"));
    receipt = bytes_of_hex(text_in(command, "receipt"));
    do {
        rc = send_once(client, command, receipt, entry);
    } while (rc == HF_OK && --left > 0);
    CHECK(hf_consumer_settle(worker.consumer, receipt,
                             rc == HF_OK ? HF_OUTCOME_ACK : HF_OUTCOME_FAIL,
                             NULL) == HF_OK);
}

void worker_finish(const json_t *command)
{
    if (number_in(command, "burn_ms") == 0) {
        settle(command);
        return;
    }
    worker.burning = json_deep_copy(command);
    CHECK(pthread_create(&worker.thread, NULL, burn, worker.burning) == 0);
}

int worker_set_output(const json_t *command)
{
    const struct hf_bytes receipt = bytes_of_hex(text_in(command, "receipt"));
    const char *result = text_in(command, "result");

    return result != NULL
               ? hf_consumer_set_result(worker.consumer, receipt, hf_text(result))
               : hf_consumer_set_progress(worker.consumer, receipt,
                                          text_in(command, "progress"));
}

void worker_stop(void)
{
    if (worker.consumer != NULL && worker.grace_end_ms == 0) {
        worker.grace_end_ms = now_ms() + worker.grace_ms;
        CHECK(hf_consumer_stop(worker.consumer) == HF_OK);
    }
}

static void cancel_running(void)
{
    const char *receipt;
    const json_t *value;

    worker.cancelled = true;
    json_object_foreach(worker.running, receipt, value)
    {
        emit(json_pack("{ssss}", "event", "cancelled", "receipt", receipt));
    }
}

bool worker_turn(void)
{
    bool stopping = worker.grace_end_ms != 0 || worker.error.status != HF_OK;
    bool stuck;

    if (worker.burning != NULL && pthread_tryjoin_np(worker.thread, NULL) == 0) {
        settle(worker.burning);
        json_decref(worker.burning);
        worker.burning = NULL;
    }
    if (worker.consumer == NULL) {
        return false;
    }
    if (!stopping) {
        hf_consumer_ahead(worker.consumer, worker.ahead); /* A slow case resets it. */
        return true;
    }
    stuck = hf_consumer_is_stuck(worker.consumer) != 0;
    if (json_object_size(worker.running) > 0 && !stuck &&
        now_ms() < worker.grace_end_ms + AFTER_CANCEL_MS) {
        if (!worker.cancelled && now_ms() >= worker.grace_end_ms) {
            cancel_running();
        }
        return true;
    }
    (void)hf_consumer_close(worker.consumer, 5000); /* it times out without a leader */
    if (stuck) {
        emit(json_pack("{sIs{ssss}}", "id", (json_int_t)worker.id, "error", "status",
                       "Stuck", "message", worker.error.sentence));
    } else {
        answer(worker.id, &worker.error, NULL);
    }
    json_decref(worker.running);
    memset(&worker, 0, sizeof worker);
    return false;
}
