/* client_embed.c: the functions of embed.h that stand in for the members of struct hf_client. */
#include "proto/client/client.h"

#include <stdio.h>
#include <string.h>

/* A failover that is shorter is reported only as a new leader. */
#define LOST_AFTER_MS 1000

_Static_assert(CLIENT_NODES_MAX == FINDER_NODES_MAX, "an index is that of the finder");

const struct op_reply *client_reply_of(const struct hf_messages *messages)
{
    return &((const struct client_answer *)(const void *)messages)->reply;
}

/* ---- the event loop ---- */

uint64_t client_next_id(const struct hf_client *c)
{
    return c->next_id;
}

bool client_has_news(const struct hf_client *c, uint64_t since_id)
{
    return c->next_id != since_id || c->consumers_changed;
}

bool client_has_subscriptions(const struct hf_client *c)
{
    return c->subscriptions != NULL;
}

bool client_has_consumers(const struct hf_client *c)
{
    return c->consumers != NULL;
}

/* ---- stopping ---- */

static bool is_long_poll(const struct client_call *call)
{
    return client_is_poll(call) || op_wait_ms(&call->request) != 0;
}

static bool needs_reply(const struct client_call *call)
{
    return call->doubt || !is_long_poll(call);
}

static struct client_call *first_call(const struct hf_client *c,
                                      bool (*matches)(const struct client_call *call))
{
    struct client_call *const lists[] = {c->waiting.first, c->flying.first};

    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (struct client_call *call = lists[i]; call != NULL; call = call->next) {
            if (matches(call)) {
                return call;
            }
        }
    }
    return NULL;
}

bool client_has_polls(const struct hf_client *c)
{
    return first_call(c, is_long_poll) != NULL;
}

bool client_has_unfinished_work(const struct hf_client *c)
{
    return first_call(c, needs_reply) != NULL;
}

void client_end_polls(struct hf_client *c, const struct hf_error *error)
{
    const uint64_t later_id = c->next_id;
    struct client_call *call;

    while ((call = first_call(c, is_long_poll)) != NULL &&
           call->request.id < later_id) {
        client_end_failed(c, call, error);
    }
}

void client_disconnect(struct hf_client *c, int64_t now_ms, const char *why)
{
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        finder_lose(&c->finder, i, now_ms, why);
    }
}

/* ---- logins ---- */

void client_join(struct hf_client *c, struct hf_client *first)
{
    if (c != first) {
        c->finder.tls.context = tls_context_share(first->finder.tls.context);
    }
    finder_share(&c->finder, &first->shared, client_now_ms());
}

void client_on_derive(struct hf_client *c, client_derive_fn derive, void *ctx)
{
    c->login.derive = derive;
    c->login.derive_ctx = ctx;
}

void client_copy_keys(struct hf_client *c, const struct hf_client *from)
{
    c->login.keys = from->login.keys;
}

const char *client_user(const struct hf_client *c)
{
    return c->login.user != NULL ? c->login.user : c->login.token_user;
}

bool client_has_token(const struct hf_client *c)
{
    return c->login.token != NULL;
}

bool client_credential_hash(const struct hf_client *c, uint8_t hash[SECRET_HASH_BYTES])
{
    if (c->login.token != NULL) {
        secret_hash(slice_text(c->login.token), hash);
        return c->login.token_user[0] != '\0';
    }
    memcpy(hash, c->login.keys.verifier.stored_key, SECRET_HASH_BYTES);
    return c->login.keys.verifier.iterations != 0;
}

bool client_was_rejected(const struct hf_client *c)
{
    for (unsigned i = 0; c->finder.leader < 0 && i < FINDER_NODES_MAX; i++) {
        if (client_node_rejects(c, i)) {
            return true;
        }
    }
    return false;
}

/* ---- reports ---- */

void client_on_report(struct hf_client *first,
                      void (*report)(bool good, const char *text))
{
    first->shared.report = report;
}

bool client_tls_failed(const struct hf_client *first)
{
    return first->shared.tls_failed;
}

int client_report_tls(struct hf_client *c, unsigned node, int status, const char *why)
{
    struct finder_shared *s = c->finder.shared;
    char text[LIMIT_ADDRESS + FINDER_WHY + 32];

    if (s == NULL || s->report == NULL) {
        return status;
    }
    (void)snprintf(text, sizeof text, "TLS to %s failed: %s",
                   c->finder.nodes[node].address, why);
    s->report(false, text);
    s->tls_failed = true;
    return HF_E_UNAVAILABLE;
}

void client_report_leader(struct hf_client *c, int64_t now_ms)
{
    const struct finder *f = &c->finder;
    struct finder_shared *s = f->shared;
    struct hf_error error;

    if (s == NULL || s->report == NULL) {
        return;
    }
    if (s->leader[0] != '\0' && now_ms - s->heard_ms < LOST_AFTER_MS) {
        if (s->reported_lost || s->reported_term != s->term) {
            char text[LIMIT_ADDRESS + 32];

            (void)snprintf(text, sizeof text, "found the leader address=%s", s->leader);
            s->report(true, text);
            s->reported_lost = false;
            s->reported_term = s->term;
        }
    } else if (!s->reported_lost && f->search_ms >= 0 &&
               now_ms - f->search_ms >= LOST_AFTER_MS && !client_was_rejected(c)) {
        (void)client_no_leader(c, &error);
        s->report(false, error.sentence);
        s->reported_lost = true;
    }
}

/* ---- what is known of the cluster ---- */

int64_t client_cluster_ms(const struct hf_client *c)
{
    return client_now_ms() + c->clock_offset_ms;
}

const char *client_node_address(const struct hf_client *c, unsigned node)
{
    const struct finder_node *n = &c->finder.nodes[node];

    return n->used && (!n->relay || c->finder.leader == (int)node)
               ? finder_host_port(n->address)
               : NULL;
}

bool client_node_rejects(const struct hf_client *c, unsigned node)
{
    return c->finder.nodes[node].shut;
}

int client_add_node(struct hf_client *c, struct slice address)
{
    return finder_add(&c->finder, address, false);
}
