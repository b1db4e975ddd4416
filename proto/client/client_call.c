/* client_call.c: a call from its beginning to its end: lists, table, and how it
 * ends. */
#include "proto/client/client.h"

#include "proto/bytes.h"
#include "proto/check.h"
#include "proto/clock.h"
#include "proto/planted.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

int64_t client_now_ms(void)
{
    return clock_mono_ms();
}

static void fill_random(uint8_t *bytes, size_t len)
{
    size_t have = 0;

    while (have < len) {
        ssize_t n = getrandom(bytes + have, len - have, 0);

        if (n > 0) {
            have += (size_t)n;
        } else {
            CHECK(errno == EINTR);
        }
    }
}

void client_random(uint8_t bytes[CLIENT_SESSION_BYTES])
{
    fill_random(bytes, CLIENT_SESSION_BYTES);
}

void client_attempt(struct hf_client *c, uint8_t bytes[CLIENT_SESSION_BYTES])
{
    client_notice_fork(c);
    if (c->random_left < CLIENT_SESSION_BYTES) {
        fill_random(c->random, sizeof c->random);
        c->random_left = sizeof c->random;
    }
    c->random_left -= CLIENT_SESSION_BYTES;
    memcpy(bytes, c->random + c->random_left, CLIENT_SESSION_BYTES);
    c->attempt_number = c->attempt_number != 0 ? c->attempt_number + 1 : bytes_get_u64(bytes);
    bytes_put_u64(bytes, c->attempt_number);
}

/* ---- lists and table ---- */

static void list_remove(struct client_list *list, struct client_call *call)
{
    if (call->prev != NULL) {
        call->prev->next = call->next;
    } else {
        list->first = call->next;
    }
    if (call->next != NULL) {
        call->next->prev = call->prev;
    } else {
        list->last = call->prev;
    }
    call->prev = NULL;
    call->next = NULL;
}

/* In order of id; new calls belong at the end, so the search begins there. */
static void list_insert(struct client_list *list, struct client_call *call)
{
    struct client_call *after = list->last;

    while (after != NULL && after->request.id > call->request.id) {
        after = after->prev;
    }
    call->prev = after;
    call->next = after != NULL ? after->next : list->first;
    if (call->next != NULL) {
        call->next->prev = call;
    } else {
        list->last = call;
    }
    if (after != NULL) {
        after->next = call;
    } else {
        list->first = call;
    }
}

static struct client_call **bucket_of(struct hf_client *c, uint64_t id)
{
    return &c->buckets[id % CLIENT_BUCKETS];
}

struct client_call *client_find(struct hf_client *c, uint64_t id)
{
    struct client_call *call = *bucket_of(c, id);

    while (call != NULL && call->request.id != id) {
        call = call->chain;
    }
    return call;
}

static void table_remove(struct hf_client *c, struct client_call *call)
{
    struct client_call **at = bucket_of(c, call->request.id);

    while (*at != call) {
        CHECK(*at != NULL);
        at = &(*at)->chain;
    }
    *at = call->chain;
}

bool client_is_poll(const struct client_call *call)
{
    return call->wait_until_ms != 0;
}

bool client_is_send(const struct client_call *call)
{
    const enum op_code op = call->request.op;

    return op == OP_SEND || op == OP_PUBLISH || op == OP_TOPIC_PREPARE || op == OP_TX;
}

static void count_flying(struct hf_client *c, struct client_call *call, bool up)
{
    if (call->node >= 0) {
        return;
    }
    c->flying_count = up ? c->flying_count + 1 : c->flying_count - 1;
    if (client_is_poll(call)) {
        c->polls_flying = up ? c->polls_flying + 1 : c->polls_flying - 1;
    } else if (client_is_send(call) && up) {
        call->open_sends = admission_enter(&c->admission, call->written_ms);
    } else if (client_is_send(call)) {
        c->admission.open--;
    }
}

void client_take_off(struct hf_client *c, struct client_call *call, unsigned link)
{
    CHECK(call->link < 0);
    call->written_ms = client_now_ms();
    if (c->flying_count == 0 && call->node < 0) {
        finder_owed(&c->finder, call->written_ms);
    }
    list_remove(&c->waiting, call);
    list_insert(&c->flying, call);
    call->link = (int)link;
    call->unstored = false;
    if (call->queue_until_ms != 0) {
        call->deadline_ms = call->queue_until_ms;
    }
    count_flying(c, call, true);
}

void client_land(struct hf_client *c, struct client_call *call)
{
    CHECK(call->link >= 0);
    list_remove(&c->flying, call);
    list_insert(&c->waiting, call);
    call->link = -1;
    count_flying(c, call, false);
    /* Until there is a leader again it has the time that every call has. */
    if (call->queue_until_ms != 0) {
        int64_t until_ms = client_now_ms() + c->timeout_ms;

        call->deadline_ms =
            until_ms < call->queue_until_ms ? until_ms : call->queue_until_ms;
        c->scan_ms = call->deadline_ms < c->scan_ms ? call->deadline_ms : c->scan_ms;
    }
}

/* ---- begin and end ---- */

struct client_call *client_call_with_room(enum op_code op, size_t array_bytes, size_t bytes)
{
    struct client_call *call = malloc(sizeof *call + array_bytes + bytes);

    if (call == NULL) {
        return NULL;
    }
    memset(call, 0, sizeof *call + array_bytes);
    call->request.op = op;
    call->node = -1;
    call->link = -1;
    call->heap = true;
    call->has_room = array_bytes + bytes > 0;
    if (call->has_room) {
        call->array = call + 1;
        call->bytes.data = (uint8_t *)call->array + array_bytes;
        call->bytes.capacity = bytes;
    }
    return call;
}

struct client_call *client_call_new(enum op_code op)
{
    return client_call_with_room(op, 0, 0);
}

void client_call_free(struct client_call *call)
{
    if (!call->has_room) {
        op_buffer_done(&call->bytes);
        free(call->array);
    }
    free(call->results);
    free(call->places);
    if (call->heap) {
        free(call);
    }
}

void client_begin(struct hf_client *c, struct client_call *call)
{
    int64_t now_ms = client_now_ms();

    if (c->on_begin != NULL) {
        c->on_begin(c->begin_ctx);
    }
    client_notice_fork(c);
    client_name_cancel(c, call);
    call->request.id = c->next_id++;
    call->began_ms = now_ms;
    if (call->deadline_ms == 0) {
        call->deadline_ms = now_ms + c->timeout_ms;
    }
    if (op_wait_ms(&call->request) > 0) {
        call->wait_until_ms = now_ms + op_wait_ms(&call->request);
        call->deadline_ms += op_wait_ms(&call->request);
    } else if (call->request.op == OP_RECEIVE &&
               call->request.receive.wait_ms == OP_WAIT_QUEUE) {
        /* Only the queue knows how long it waits: see client_take_off. */
        call->queue_until_ms = call->deadline_ms + LIMIT_QUEUE_WAIT_MS;
    }
    if (call->node >= 0) {
        c->finder.nodes[call->node].wanted++;
    }
    list_insert(&c->waiting, call);
    call->chain = *bucket_of(c, call->request.id);
    *bucket_of(c, call->request.id) = call;
    c->pending++;
    c->background += call->background;
    if (call->deadline_ms < c->scan_ms) {
        c->scan_ms = call->deadline_ms;
    }
}

void client_replace(struct hf_client *c, struct client_call *first, uint32_t count,
                    struct client_call *call)
{
    struct client_call *last = first;

    table_remove(c, first);
    for (uint32_t i = 1; i < count; i++) {
        last = last->next;
        table_remove(c, last);
    }
    call->prev = first->prev;
    call->next = last->next;
    *(call->prev != NULL ? &call->prev->next : &c->waiting.first) = call;
    *(call->next != NULL ? &call->next->prev : &c->waiting.last) = call;
    first->prev = last->next = NULL;
    call->chain = *bucket_of(c, call->request.id);
    *bucket_of(c, call->request.id) = call;
    c->pending -= count - 1;
}

void client_end(struct hf_client *c, struct client_call *call,
                const struct hf_error *error, const struct op_reply *reply,
                struct client_answer *kept)
{
    bool nested = c->in_callback;

    if (call->link >= 0) {
        count_flying(c, call, false);
        list_remove(&c->flying, call);
    } else {
        list_remove(&c->waiting, call);
    }
    table_remove(c, call);
    if (call->node >= 0) {
        c->finder.nodes[call->node].wanted--;
    }
    c->pending--;
    c->background -= call->background;
    c->ended++;
    if (call->offered_to != NULL) {
        client_subscription_close_offer(call, reply);
    }
    c->in_callback = true;
    call->done(call, error, reply, kept);
    c->in_callback = nested;
    client_call_free(call);
}

void client_end_failed(struct hf_client *c, struct client_call *call,
                       const struct hf_error *error)
{
    struct hf_error copy = *error; /* it may be the call's own */

    CHECK(copy.status != HF_OK);
    client_cancel_receive(c, call, copy.status);
    client_excuse_jobs(c, call, copy.status);
    client_end(c, call, &copy, NULL, NULL);
}

void client_end_closed(struct hf_client *c, struct client_call *call, const char *why)
{
    struct hf_error error;

    if ((call->doubt || call->link >= 0) && !call->read) {
        (void)client_error(&error, HF_E_UNKNOWN_OUTCOME, "%s before the response arrived", why);
    } else {
        (void)client_error(&error, HF_E_CLOSED, "%s", why);
    }
    client_end_failed(c, call, &error);
}

void client_answer_free(struct client_answer *answer)
{
    struct arena arena;

    if (answer == NULL) {
        return;
    }
    arena = answer->arena;
    arena_done(&arena);
    free(answer);
}

/* "127.0.0.1:7410: Connection refused, 127.0.0.1:7420: it does not answer" */
static void list_reasons(const struct hf_client *c, char *out, size_t size)
{
    size_t len = 0;

    out[0] = '\0';
    for (unsigned i = 0; i < FINDER_NODES_MAX && len < size; i++) {
        const struct finder_node *n = &c->finder.nodes[i];
        int wrote;

        if (!n->used || (n->relay && n->refusal == HF_OK)) {
            continue;
        }
        wrote =
            snprintf(out + len, size - len, "%s%s: %s", len > 0 ? ", " : "", n->address,
                     n->why[0] != '\0' ? n->why
                     : !n->greeted     ? "no response"
                     : n->leader_id != 0 && !n->leads ? "not the leader"
                                                      : "no leader known");
        len += wrote > 0 ? (size_t)wrote : 0;
    }
}

int client_no_leader(const struct hf_client *c, struct hf_error *error)
{
    char reasons[HF_SENTENCE_BYTES - 32];

    list_reasons(c, reasons, sizeof reasons);
    (void)client_error(error, HF_E_NO_LEADER, "no leader could be reached (%s)",
                       reasons);
    error->unreachable = 1;
    return HF_E_NO_LEADER;
}

void client_end_denied(struct hf_client *c, struct client_call *call, unsigned node)
{
    const struct finder_node *n = &c->finder.nodes[node];
    struct hf_error error;

    if (call->doubt && !call->read) {
        (void)client_error(&error, HF_E_UNKNOWN_OUTCOME,
                           "the request may or may not have taken effect, and cannot "
                           "be retried (%s: %s)",
                           n->address, n->why);
        error.unreachable = 1;
    } else {
        (void)client_error(&error, n->refusal, "%s: %s", n->address, n->why);
    }
    client_end_failed(c, call, &error);
}

void client_end_late(struct hf_client *c, struct client_call *call)
{
    struct hf_error error;

    if (call->link >= 0 && client_is_send(call)) {
        admission_measure(&c->admission, call->open_sends, call->deadline_ms - call->written_ms, false);
    }
    if (call->link >= 0 && call->offered_to != NULL) {
        client_subscription_offer_timed_out(c, call);
    }
    if (((call->doubt && !call->unstored) || call->link >= 0) && !call->read &&
        !PLANTED(client_timeout_is_certain)) {
        (void)client_error(
            &error, HF_E_UNKNOWN_OUTCOME,
            "timed out waiting for a response; the request may or may not have taken "
            "effect");
        error.unreachable = 1;
    } else if (call->refusal.status != HF_OK) {
        error = call->refusal;
    } else if (call->link >= 0) {
        (void)client_error(&error, HF_E_TIMEOUT,
                           "timed out waiting for a response");
        error.unreachable = 1;
    } else if (call->node >= 0) {
        (void)client_error(&error, HF_E_NO_LEADER, "no response%s",
                           c->finder.nodes[call->node].link.dial.asked_ms != 0 ? " from the name server" : "");
        error.unreachable = 1;
    } else {
        (void)client_no_leader(c, &error);
    }
    client_end_failed(c, call, &error);
}
