/* tool_load.c: threads that send, receive and ack as fast as they may. */
#include "broker/tool/bench/tool_load.h"

#include "broker/tool/bench/tool_queue_set.h"
#include "proto/client/backoff.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define PAUSE_MS     2   /* between looks at a counter that holds a thread back */
#define WAIT_MS      200 /* of a receive: how soon a consumer sees that it should end */
#define RING_BYTES   (128u << 10) /* a sender repeats its bodies after this much */

enum role { PRODUCER, CONSUMER, ROUND_TRIPPER };

struct slot {
    struct runner *runner;
    int64_t began_us;
    int64_t sent_us; /* when its last send began */
    uint64_t first; /* number of its first message */
    unsigned count;
    unsigned owed; /* in a round trip: messages sent and not yet received */
    unsigned acks; /* requests that ack its messages and have no response yet */
    char queue[QUEUE_SET_NAME_BYTES];
    struct slot *next_free;
    struct hf_messages *messages;
};

/* A thread of either kind. */
struct runner {
    struct load *load;
    struct hf_client *client;
    struct slot *free_slots;
    unsigned busy;
    unsigned receiving; /* The busy slots whose receive has no response yet. */
    struct tool_histogram send_us, receive_us, ack_us, whole_us, round_trip_us;
    struct backoff random;
    char *body; /* the bodies of the next request, inside the ring */
    char *ring; /* random bytes for a whole number of requests */
    size_t ring_bytes;
    uint64_t highest; /* number seen, plus one */
    enum role role;
    int timer_fd;  /* of a sender with a rate; else -1 */
    int64_t turn;  /* the number of its next request among those of all senders */
    int64_t turns; /* how many senders take turns */
    struct slot slots[];
};

int64_t load_now_us(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void note_error(struct load *load, const struct hf_error *error, uint64_t count)
{
    atomic_fetch_add(&load->errors, count);
    pthread_mutex_lock(&load->lock);
    if (load->first_error[0] == '\0') {
        snprintf(load->first_error, sizeof load->first_error, "%s: %s",
                 hf_status_name(error->status), error->sentence);
    }
    pthread_mutex_unlock(&load->lock);
}

static struct slot *take_slot(struct runner *r)
{
    struct slot *slot = r->free_slots;

    r->free_slots = slot->next_free;
    r->busy++;
    slot->began_us = load_now_us();
    return slot;
}

static void give_slot(struct slot *slot)
{
    struct runner *r = slot->runner;

    slot->next_free = r->free_slots;
    r->free_slots = slot;
    r->busy--;
}

/* ---- sending ---- */

static void on_sent(void *ctx, const struct hf_error *error,
                    const struct hf_send_result *results, size_t count)
{
    struct slot *slot = ctx;
    struct load *load = slot->runner->load;
    uint64_t stored = 0;
    uint64_t duplicates = 0;

    if (results == NULL) {
        note_error(load, error, slot->count);
    }
    for (size_t i = 0; results != NULL && i < count; i++) {
        if (results[i].error.status != HF_OK) {
            note_error(load, &results[i].error, 1);
            continue;
        }
        stored++;
        duplicates += results[i].duplicate != 0;
        if (load->sights != NULL) {
            load->sights[slot->first + i].due_ms = results[i].due_ms;
        }
    }
    if (stored > 0) {
        tool_histogram_add(&slot->runner->send_us, load_now_us() - slot->began_us);
    }
    slot->owed = (unsigned)stored;
    atomic_fetch_add(&load->sent, stored);
    atomic_fetch_add(&load->duplicates, duplicates);
    give_slot(slot);
}

static void on_noop(void *ctx, const struct hf_error *error)
{
    struct slot *slot = ctx;
    struct load *load = slot->runner->load;

    if (error->status == HF_OK) {
        tool_histogram_add(&slot->runner->send_us, load_now_us() - slot->began_us);
        atomic_fetch_add(&load->sent, slot->count);
    } else {
        note_error(load, error, slot->count);
    }
    give_slot(slot);
}

static void put_u64(char *to, uint64_t value)
{
    memcpy(to, &value, sizeof value); /* read back on the same machine */
}

static uint64_t get_u64(const char *from)
{
    uint64_t value;

    memcpy(&value, from, sizeof value);
    return value;
}

static void fill_batch(struct runner *r, struct slot *slot,
                       struct hf_send_entry *entries,
                       char (*groups)[QUEUE_SET_NAME_BYTES])
{
    const struct load *load = r->load;

    memset(entries, 0, slot->count * sizeof *entries);
    for (unsigned i = 0; i < slot->count; i++) {
        char *body = r->body + (size_t)i * load->size;

        if (load->size >= LOAD_STAMP_BYTES) {
            put_u64(body, slot->first + i);
            put_u64(body + 8, (uint64_t)slot->began_us);
        }
        entries[i].body = hf_data(body, load->size);
        if (load->groups > 0) {
            queue_set_name("group",
                           (unsigned)backoff_draw(&r->random, load->groups - 1),
                           groups[i]);
            entries[i].group = hf_data(groups[i], strlen(groups[i]));
        }
        if (load->delay_max_ms > 0) {
            entries[i].has_delay = 1;
            entries[i].delay_ms = backoff_draw(&r->random, load->delay_max_ms);
            load->sights[slot->first + i].due_us =
                slot->began_us + entries[i].delay_ms * 1000;
        }
        if (load->deliver_at_ms > 0) {
            entries[i].has_deliver_at = 1;
            entries[i].deliver_at_ms = load->deliver_at_ms;
        }
    }
}

/* Numbers for one request; fewer than a batch at the end, 0 when all are given out. */
static unsigned take_numbers(struct load *load, uint64_t *first)
{
    uint64_t at = atomic_fetch_add(&load->numbered, load->batch);

    *first = at;
    if (load->limit == 0 || at + load->batch <= load->limit) {
        return load->batch;
    }
    return at < load->limit ? (unsigned)(load->limit - at) : 0;
}

/* Reserves room for one batch in the window. Failed messages give their room back. */
static bool enter_window(struct load *load)
{
    uint_fast64_t entered = atomic_load(&load->entered);

    while (load->window > 0) {
        if (entered + load->batch >
            atomic_load(&load->acked) + atomic_load(&load->errors) + load->window) {
            return false;
        }
        if (atomic_compare_exchange_weak(&load->entered, &entered,
                                         entered + load->batch)) {
            break;
        }
    }
    return true;
}

/* When the next request of a sender with a rate is due. */
static int64_t due_us(const struct runner *r)
{
    const struct load *load = r->load;

    return load->paced_from_us + r->turn * load->batch * 1000000 / load->rate;
}

static bool begin_send(struct runner *r)
{
    struct hf_send_entry entries[HF_BATCH_MAX];
    char groups[HF_BATCH_MAX][QUEUE_SET_NAME_BYTES];
    struct load *load = r->load;
    struct slot *slot;
    struct hf_error error;
    uint64_t first;
    unsigned count = take_numbers(load, &first);
    int rc;

    if (count == 0) {
        return false;
    }
    slot = take_slot(r);
    if (load->rate > 0) {
        slot->began_us = due_us(r);
        r->turn += r->turns;
    }
    slot->sent_us = slot->began_us;
    slot->first = first;
    slot->count = count;
    r->body += (size_t)load->size * load->batch;
    if (r->body == r->ring + r->ring_bytes) {
        r->body = r->ring;
    }
    if (load->queues > 0) {
        queue_set_name(load->queue,
                       (unsigned)backoff_draw(&r->random, load->queues - 1),
                       slot->queue);
    }
    if (load->noop) {
        rc = hf_noop_begin(r->client, r->body, (size_t)load->size * count, on_noop,
                           slot, &error);
    } else {
        fill_batch(r, slot, entries, groups);
        rc = hf_send_begin(r->client, slot->queue, entries, count, on_sent, slot,
                           &error);
    }
    if (rc != HF_OK) {
        note_error(load, &error, count);
        give_slot(slot);
    }
    return rc == HF_OK;
}

static bool held_back(struct load *load)
{
    return load->ahead > 0 &&
           atomic_load(&load->sent) > atomic_load(&load->acked) + load->ahead;
}

static void produce(struct runner *r)
{
    struct load *load = r->load;
    bool more = true;

    while (more || r->busy > 0) {
        bool held = held_back(load);

        more = more && !atomic_load(&load->stop_sending);
        while (more && !held && r->busy < load->inflight) {
            held = !enter_window(load);
            more = held || begin_send(r);
        }
        if (r->busy > 0 || more) {
            (void)hf_poll(r->client, NULL, 0, held && more ? PAUSE_MS : -1);
        }
        if (r->busy == 0 && held && more) {
            struct timespec pause = {.tv_nsec = PAUSE_MS * 1000000};

            nanosleep(&pause,
                      NULL); /* nothing of ours is on its way: only the others help */
        }
    }
}

static void produce_paced(struct runner *r)
{
    struct load *load = r->load;
    struct pollfd timer = {.fd = r->timer_fd, .events = POLLIN};
    bool more = true;

    while (more || r->busy > 0) {
        struct itimerspec next = {0}; /* never */

        more = more && !atomic_load(&load->stop_sending);
        while (more && r->busy < load->inflight && due_us(r) <= load_now_us()) {
            more = begin_send(r);
        }
        if (more && r->busy < load->inflight) {
            next.it_value.tv_sec = due_us(r) / 1000000;
            next.it_value.tv_nsec = due_us(r) % 1000000 * 1000;
        }
        /* It fails only for a time that is none. */
        (void)timerfd_settime(r->timer_fd, TFD_TIMER_ABSTIME, &next, NULL);
        (void)hf_poll(r->client, &timer, 1, more || r->busy > 0 ? WAIT_MS : 0);
    }
}

/* ---- receiving ---- */

static void on_acked(void *ctx, const struct hf_error *error,
                     const struct hf_settle_result *results, size_t count)
{
    struct slot *slot = ctx;
    struct load *load = slot->runner->load;
    uint64_t acked = 0;

    if (results == NULL) {
        note_error(load, error, 0); /* its messages are counted after the slot's last ack */
    } else {
        slot->count -= (unsigned)count;
    }
    for (size_t i = 0; results != NULL && i < count; i++) {
        if (results[i].error.status == HF_OK) {
            acked++;
        } else {
            note_error(load, &results[i].error, 1);
        }
    }
    if (results != NULL) {
        tool_histogram_add(&slot->runner->ack_us, load_now_us() - slot->began_us);
    }
    if (results != NULL && slot->runner->role == ROUND_TRIPPER && slot->owed == 0) {
        tool_histogram_add(&slot->runner->round_trip_us, load_now_us() - slot->sent_us);
    }
    atomic_fetch_add(&load->acked, acked);
    if (--slot->acks == 0) {
        atomic_fetch_add(&load->errors, slot->count);
        hf_messages_free(slot->messages);
        give_slot(slot);
    }
}

static void look_at(struct runner *r, const struct hf_message *m, int64_t seen_ms,
                    int64_t now_us)
{
    struct load *load = r->load;
    const char *body = m->body.data;
    uint64_t number;

    if (m->body.len < LOAD_STAMP_BYTES) {
        return;
    }
    number = get_u64(body);
    tool_histogram_add(&r->whole_us, now_us - (int64_t)get_u64(body + 8));
    if (load->sights != NULL && number < load->limit) {
        load->sights[number].seen_ms = seen_ms;
        load->sights[number].seen_us = now_us;
    }
    if (number + 1 < r->highest) {
        atomic_fetch_add(&load->out_of_order, 1);
    } else {
        r->highest = number + 1;
    }
}

static void ack(struct runner *r, struct slot *slot)
{
    struct hf_settle_entry entries[HF_BATCH_MAX];
    struct hf_error error;
    const unsigned count = (unsigned)slot->messages->count;
    const unsigned batch = r->load->batch;

    memset(entries, 0, count * sizeof *entries);
    for (unsigned i = 0; i < count; i++) {
        entries[i].receipt = slot->messages->items[i].receipt;
    }
    slot->count = count;
    slot->acks = (count + batch - 1) / batch;
    slot->began_us = load_now_us();
    for (unsigned at = 0; at < count; at += batch) {
        if (hf_settle_begin(r->client, slot->queue, HF_ACK, entries + at,
                            MIN(batch, count - at), on_acked, slot, &error) != HF_OK) {
            on_acked(slot, &error, NULL, 0);
        }
    }
}

static void on_received(void *ctx, const struct hf_error *error,
                        struct hf_messages *messages)
{
    struct slot *slot = ctx;
    struct runner *r = slot->runner;
    int64_t now_us = load_now_us();
    struct hf_stamp stamp;

    r->receiving--;
    if (messages == NULL) {
        note_error(r->load, error, 1);
        give_slot(slot);
        return;
    }
    if (messages->count == 0) {
        hf_messages_free(messages);
        give_slot(slot);
        return;
    }
    hf_last_stamp(r->client, &stamp);
    tool_histogram_add(&r->receive_us, now_us - slot->began_us);
    for (size_t i = 0; i < messages->count; i++) {
        look_at(r, &messages->items[i], stamp.cluster_ms, now_us);
    }
    atomic_fetch_add(&r->load->received, messages->count);
    slot->owed -= r->role == ROUND_TRIPPER ? (unsigned)messages->count : 0;
    slot->messages = messages;
    ack(r, slot);
}

static unsigned receive_max(const struct load *load)
{
    return load->receive_max > 0 ? load->receive_max : load->batch;
}

static void begin_receive(struct runner *r)
{
    struct slot *slot = take_slot(r);
    const char *queues[1] = {slot->queue};
    struct hf_receive receive = {
        .queues = queues, .queue_count = 1, .wait_ms = WAIT_MS};
    struct hf_error error;

    receive.max = r->role == ROUND_TRIPPER ? slot->owed : receive_max(r->load);
    if (r->role == CONSUMER && r->load->queues > 0) {
        queue_set_name(r->load->queue,
                       (unsigned)(atomic_fetch_add(&r->load->next_queue, 1) % r->load->queues),
                       slot->queue);
        receive.wait_ms = r->load->queues > 1 ? 0 : WAIT_MS; /* others may have messages */
    }
    slot->messages = NULL;
    r->receiving++;
    if (hf_receive_begin(r->client, &receive, on_received, slot, &error) != HF_OK) {
        on_received(slot, &error, NULL);
    }
}

/* Like a worker, a consumer asks for its next messages right behind its acks, so both share a commit.
 * The acks come first in the log, so it never has more leases than one round of receives. */
static void consume(struct runner *r)
{
    struct load *load = r->load;
    const unsigned receives = load->inflight * load->batch / receive_max(load);

    while (!atomic_load(&load->stop_receiving) || r->busy > 0) {
        while (!atomic_load(&load->stop_receiving) && r->receiving < receives &&
               r->busy < 2 * receives) {
            begin_receive(r);
        }
        (void)hf_poll(r->client, NULL, 0, WAIT_MS);
    }
}

/* ---- workers ---- */

static enum hf_outcome on_job(void *ctx, struct hf_consumer *consumer,
                              const struct hf_message *message)
{
    struct runner *r = ctx;

    (void)consumer;
    look_at(r, message, 0, load_now_us());
    atomic_fetch_add(&r->load->received, 1);
    return HF_OUTCOME_ACK;
}

static void on_job_end(void *ctx, struct hf_id id, struct hf_bytes receipt,
                       enum hf_outcome outcome, const struct hf_error *error)
{
    struct runner *r = ctx;

    (void)id;
    (void)receipt;
    if (outcome != HF_OUTCOME_ACK) {
        return; /* The message was released before it began, and is delivered again. */
    }
    if (error->status == HF_OK) {
        atomic_fetch_add(&r->load->acked, 1);
    } else {
        note_error(r->load, error, 1);
    }
}

static void on_worker_error(void *ctx, const struct hf_error *error)
{
    note_error(((struct runner *)ctx)->load, error, 1);
}

static void work(struct runner *r)
{
    const struct hf_consumer_options options = {.concurrency = r->load->slots,
                                                .on_message = on_job,
                                                .on_end = on_job_end,
                                                .on_error = on_worker_error,
                                                .ctx = r};
    struct hf_consumer *consumer;
    struct hf_error error;

    if (hf_consumer_open(r->client, r->load->queue, &options, &consumer, &error) != HF_OK) {
        note_error(r->load, &error, 1);
        return;
    }
    while (!atomic_load(&r->load->stop_receiving)) {
        (void)hf_poll(r->client, NULL, 0, WAIT_MS);
    }
    (void)hf_consumer_close(consumer, WAIT_MS); /* Unfinished acks are missing from the count. */
}

/* ---- round trips ---- */

static void connect_and_wait(struct runner *r)
{
    struct load *load = r->load;
    struct hf_error error;

    if (hf_ping(r->client, &error) != HF_OK) {
        note_error(load, &error, 1);
    }
    (void)sem_post(&load->connected); /* it cannot overflow */
    while (sem_wait(&load->begin) != 0) { /* interrupted */
    }
}

/* A slot receives only as many messages as it has sent to that queue. So without groups no
 * receive waits or returns empty, and the requests do not depend on the number of queues. */
static void make_round_trips(struct runner *r)
{
    struct load *load = r->load;
    bool more = true;

    do {
        more = more && !atomic_load(&load->stop_sending);
        /* The bound ends the loop when a request fails at once and frees its slot again. */
        for (unsigned idle = load->inflight - r->busy;
             idle > 0 && r->free_slots != NULL; idle--) {
            if (r->free_slots->owed > 0 && !atomic_load(&load->stop_receiving)) {
                begin_receive(r);
            } else if (more) {
                more = begin_send(r);
            } else {
                r->free_slots = r->free_slots->next_free; /* this slot has finished */
            }
        }
        (void)hf_poll(r->client, NULL, 0, -1);
    } while (r->busy > 0 || r->free_slots != NULL);
}

/* ---- threads ---- */

static void runner_free(struct runner *r)
{
    if (r == NULL) {
        return;
    }
    hf_client_close(r->client);
    if (r->timer_fd >= 0) {
        (void)close(r->timer_fd); /* it holds nothing */
    }
    free(r->ring);
    free(r);
}

static void *run(void *arg)
{
    struct runner *r = arg;
    struct load *load = r->load;

    if (r->timer_fd >= 0) {
        produce_paced(r);
    } else if (r->role == PRODUCER) {
        produce(r);
    } else if (r->role == ROUND_TRIPPER) {
        connect_and_wait(r);
        make_round_trips(r);
    } else if (load->slots > 0) {
        work(r);
    } else {
        consume(r);
    }
    atomic_fetch_sub(&load->sending, r->role != CONSUMER);
    pthread_mutex_lock(&load->lock);
    tool_histogram_merge(&load->send_us, &r->send_us);
    tool_histogram_merge(&load->receive_us, &r->receive_us);
    tool_histogram_merge(&load->ack_us, &r->ack_us);
    tool_histogram_merge(&load->whole_us, &r->whole_us);
    tool_histogram_merge(&load->round_trip_us, &r->round_trip_us);
    pthread_mutex_unlock(&load->lock);
    runner_free(r);
    return NULL;
}

static bool fill_ring(struct runner *r)
{
    size_t request_bytes = (size_t)r->load->size * r->load->batch;

    r->ring_bytes = request_bytes > 0 ? (RING_BYTES + request_bytes - 1) /
                                            request_bytes * request_bytes
                                      : 0;
    r->ring = malloc(r->ring_bytes + sizeof(uint32_t));
    r->body = r->ring;
    for (size_t at = 0; r->ring != NULL && at < r->ring_bytes; at += sizeof(uint32_t)) {
        uint32_t word = (uint32_t)backoff_draw(&r->random, UINT32_MAX);

        memcpy(r->ring + at, &word, sizeof word);
    }
    return r->ring != NULL;
}

static struct runner *runner_new(struct load *load, enum role role)
{
    static const char *const names[] = {"bench producer", "bench consumer",
                                        "bench round trips"};
    const unsigned slots = role == CONSUMER ? 2 * load->inflight : load->inflight;
    struct runner *r = calloc(1, sizeof *r + slots * sizeof *r->slots);
    bool paced = role == PRODUCER && load->rate > 0;
    struct hf_options options;
    struct hf_error error;

    if (r == NULL) {
        return NULL;
    }
    r->load = load;
    r->role = role;
    r->timer_fd = paced ? timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC) : -1;
    backoff_init(&r->random,
                 (uint64_t)load_now_us() * 2654435761u + load->thread_count);
    for (unsigned i = 0; i < slots; i++) {
        r->slots[i].runner = r;
        memcpy(r->slots[i].queue, load->queue, sizeof load->queue);
        r->slots[i].next_free = r->free_slots;
        r->free_slots = &r->slots[i];
    }
    hf_options_init(&options);
    options.inflight_max = LOAD_INFLIGHT_MAX;
    options.name = names[role];
    if ((role != CONSUMER && !fill_ring(r)) || (paced && r->timer_fd < 0) ||
        tool_open_client(load->t, &options, &r->client, &error) != HF_OK) {
        runner_free(r);
        return NULL;
    }
    hf_client_gather_sends(r->client, load->gather);
    return r;
}

static bool start(struct load *load, unsigned count, enum role role)
{
    for (unsigned i = 0; i < count; i++) {
        struct runner *r =
            load->thread_count < LOAD_THREADS_MAX ? runner_new(load, role) : NULL;

        if (r != NULL) {
            r->turn = i;
            r->turns = count;
        }
        if (r == NULL ||
            pthread_create(&load->threads[load->thread_count], NULL, run, r) != 0) {
            runner_free(r);
            (void)tool_failed(load->t, "a thread or client could not be started",
                              "use fewer connections, or free some memory");
            return false;
        }
        load->thread_count++;
        atomic_fetch_add(&load->sending, role != CONSUMER);
    }
    return true;
}

bool load_start_producers(struct load *load, unsigned count)
{
    load->paced_from_us = load_now_us();
    return start(load, count, PRODUCER);
}

bool load_start_consumers(struct load *load, unsigned count)
{
    return start(load, count, CONSUMER);
}

bool load_connect_round_trips(struct load *load, unsigned count)
{
    bool started = start(load, count, ROUND_TRIPPER);

    for (unsigned waiting = load->thread_count; waiting > 0;) {
        waiting -= sem_wait(&load->connected) == 0;
    }
    return started;
}

void load_begin_round_trips(struct load *load)
{
    for (unsigned i = 0; i < load->thread_count; i++) {
        (void)sem_post(&load->begin); /* it cannot overflow */
    }
}

void load_join(struct load *load)
{
    for (unsigned i = 0; i < load->thread_count; i++) {
        (void)pthread_join(load->threads[i], NULL); /* they are ours and joinable */
    }
    load->thread_count = 0;
}
