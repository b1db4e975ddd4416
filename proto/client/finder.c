/* finder.c: which nodes there are, which of them leads, and a connection to it. */
#include "proto/client/finder.h"

#include "proto/check.h"
#include "proto/clock.h"
#include "proto/host_port.h"
#include "proto/planted.h"

#include <stdio.h>
#include <string.h>

#define ARENA_BYTES (1u << 20)
#define VIA         "via "

void finder_init(struct finder *f, uint64_t *next_id, const char *actor,
                 bool release_on_close, struct login *login_as,
                 const struct finder_events *events, void *ctx)
{
    memset(f, 0, sizeof *f);
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        link_init(&f->nodes[i].link);
    }
    f->leader = -1;
    f->search_ms = -1;
    f->next_id = next_id;
    f->actor = actor;
    f->release_on_close = release_on_close;
    f->login_as = login_as;
    f->events = events;
    f->ctx = ctx;
    arena_init(&f->arena, ARENA_BYTES);
}

void finder_done(struct finder *f)
{
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        link_close(&f->nodes[i].link);
        if (f->nodes[i].login != NULL) {
            secret_wipe(f->nodes[i].login, sizeof *f->nodes[i].login);
            free(f->nodes[i].login);
        }
    }
    arena_done(&f->arena);
}

const char *finder_host_port(const char *address)
{
    return strncmp(address, VIA, strlen(VIA)) == 0 ? address + strlen(VIA) : address;
}

int finder_add(struct finder *f, struct slice address, bool named)
{
    char host[LIMIT_ADDRESS];
    uint16_t port;
    char text[LIMIT_ADDRESS + 1];
    int free_at = -1;

    if (address.len == 0 || address.len >= sizeof text ||
        memchr(address.data, '\0', address.len) != NULL) {
        return -1;
    }
    memcpy(text, address.data, address.len);
    text[address.len] = '\0';
    if (!host_port_split(finder_host_port(text), LINK_PORT_DEFAULT, host, sizeof host, &port)) {
        return -1;
    }
    for (int i = 0; i < (int)FINDER_NODES_MAX; i++) {
        struct finder_node *n = &f->nodes[i];

        if (n->used && strcmp(n->address, text) == 0) {
            n->named = n->named || named;
            return i;
        }
        if (!n->used && free_at < 0) {
            free_at = i;
        }
    }
    if (free_at >= 0) {
        struct finder_node *n = &f->nodes[free_at];

        memset(n, 0, sizeof *n);
        link_init(&n->link);
        n->used = true;
        n->named = named;
        n->relay = finder_host_port(text) != text;
        memcpy(n->address, text, address.len + 1);
    }
    return free_at;
}

int finder_add_relay(struct finder *f, const char *address)
{
    char text[sizeof VIA + LIMIT_ADDRESS];

    snprintf(text, sizeof text, VIA "%s", address);
    return finder_add(f, slice_text(text), false);
}

/* The addresses that the caller gave decide which cluster is meant. */
static bool is_vouched_for(const struct finder *f, const struct finder_node *n)
{
    bool known = f->cluster_id != 0;
    bool same = known && f->cluster_id == n->cluster_id;

    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        if (f->nodes[i].named && f->nodes[i].cluster_id != 0) {
            known = true;
            same = same || f->nodes[i].cluster_id == n->cluster_id;
        }
    }
    return n->named || same || !known;
}

bool finder_is_foreign(const struct finder *f, unsigned node)
{
    return f->nodes[node].cluster_id != 0 && !is_vouched_for(f, &f->nodes[node]);
}

/* ---- what other clients know ---- */

static bool is_fresh(const struct finder_shared *s, int64_t now_ms)
{
    return s->leader[0] != '\0' && now_ms - s->heard_ms < FINDER_GIVE_UP_MS;
}

void finder_share(struct finder *f, struct finder_shared *shared, int64_t now_ms)
{
    int leader =
        is_fresh(shared, now_ms) ? finder_add(f, slice_text(shared->leader), false) : -1;

    f->shared = shared;
    if (leader >= 0) {
        f->nodes[leader].due = f->nodes[leader].relay;
        f->cluster_id = shared->cluster_id;
    }
    for (int i = 0; leader >= 0 && i < (int)FINDER_NODES_MAX; i++) {
        if (f->nodes[i].used && i != leader) {
            f->nodes[i].try_ms = now_ms + FINDER_HEAD_START_MS;
        }
    }
}

/* Tell the others when the leader was heard. Returns NULL unless they follow it too. */
static struct finder_shared *compare_leaders(struct finder *f, int64_t now_ms)
{
    const struct finder_node *n = &f->nodes[f->leader];
    struct finder_shared *s = f->shared;

    if (s == NULL) {
        return NULL;
    }
    if (n->link.heard_ms > s->heard_ms && (f->term >= s->term || !is_fresh(s, now_ms))) {
        memcpy(s->leader, n->address, sizeof s->leader);
        s->term = f->term;
        s->cluster_id = f->cluster_id;
        s->heard_ms = n->link.heard_ms;
    }
    return s->term == f->term && strcmp(s->leader, n->address) == 0 ? s : NULL;
}

/* ---- questions ---- */

static uint64_t ask(struct finder *f, struct finder_node *n, struct op_request *request,
                    int64_t now_ms)
{
    request->id = (*f->next_id)++;
    if (link_request(&n->link, request) != HF_OK) {
        return 0; /* out of memory: asked again at the next step */
    }
    n->asked_ms = now_ms;
    return request->id;
}

static void ask_status(struct finder *f, struct finder_node *n, int64_t now_ms)
{
    struct op_request request = {.op = OP_NODE_STATUS};

    if ((f->leader < 0 || &f->nodes[f->leader] != n) && !PLANTED(client_polls_for_leader)) {
        /* The first leader of a cluster has term 2. */
        request.node_status.after_term = f->term_max > 0 ? f->term_max : 1;
    }
    request.node_status.want_ready = f->login_as->is_skipped;
    n->status_id = ask(f, n, &request, now_ms);
}

bool finder_asks_level(const struct finder *f, unsigned node)
{
    return f->nodes[node].ready_id != 0 || f->nodes[node].level_id != 0;
}

/* A new leader may be about to apply or raise the level, so the first question is whether it serves. */
bool finder_confirm_level(struct finder *f, unsigned node, uint64_t since_id, int64_t now_ms)
{
    struct op_request request = {.op = OP_NODE_STATUS, .node_status.want_ready = true};
    struct finder_node *n = &f->nodes[node];

    if (finder_asks_level(f, node)) {
        return false;
    }
    if (n->confirmed_id > since_id) {
        return true;
    }
    n->confirmed_id = n->ready_id = ask(f, n, &request, now_ms);
    return false;
}

/* Wiped: it holds what a password was made into. */
static void forget_login(struct finder_node *n)
{
    if (n->login != NULL) {
        secret_wipe(n->login, sizeof *n->login);
        free(n->login);
        n->login = NULL;
    }
    n->login_id = 0;
}

static void greet(struct finder *f, struct finder_node *n, int64_t now_ms)
{
    struct op_request request = {.op = OP_HELLO};

    request.hello.version_low = PROTOCOL_VERSION;
    request.hello.version_high = PROTOCOL_VERSION;
    request.hello.release_on_close = f->release_on_close;
    request.hello.stale_reads = f->stale_reads;
    request.hello.queue_wait = true;
    request.hello.knows_frozen = true;
    request.hello.relay = n->relay;
    if (f->actor != NULL && f->actor[0] != '\0') {
        request.hello.actor = slice_text(f->actor);
    }
    n->hello_id = ask(f, n, &request, now_ms);
}

static int64_t pace(const struct finder *f, int64_t now_ms)
{
    return f->search_ms >= 0 && now_ms - f->search_ms > FINDER_SLOW_AFTER_MS
               ? FINDER_SLOW_PACE_MS
               : FINDER_PACE_MS;
}

/* Failing at once counts as losing the link. */
static void connect_to(struct finder *f, unsigned i, int64_t now_ms)
{
    struct finder_node *n = &f->nodes[i];
    int rc = link_open(&n->link, finder_host_port(n->address), &f->tls, now_ms, n->why,
                       sizeof n->why);

    n->leads = false;
    n->leader_id = 0;
    if (rc == HF_E_UNAVAILABLE) {
        int64_t waited_ms = now_ms - n->link.dial.asked_ms;

        if (waited_ms >= FINDER_ADDRESS_MS) {
            snprintf(n->why, sizeof n->why, "the name server does not respond");
        }
        n->try_ms = now_ms + (waited_ms < 4 * FINDER_PACE_MS ? 1 + waited_ms / 4 : FINDER_PACE_MS);
        return;
    }
    if (rc != HF_OK) {
        n->due = false;
        n->refusal = HF_OK;
        n->shut = false;
        n->try_ms = now_ms + pace(f, now_ms);
        f->events->lost(f->ctx, i);
        return;
    }
    n->refusal = HF_OK;
    n->shut = false;
    n->greeted = false;
    n->status_id = 0;
    n->ping_id = 0;
    greet(f, n, now_ms);
}

/* ---- who leads ---- */

static void follow(struct finder *f, unsigned node, uint64_t term, int64_t now_ms)
{
    f->leader = (int)node;
    f->term = term;
    f->doubt = false;
    f->search_ms = -1;
    f->owed_ms = now_ms;
    f->learn_ms = now_ms;
    f->return_ms = now_ms + FINDER_RETURN_MS;
    f->nodes[node].ping_id = 0;
    f->nodes[node].ask_ms = now_ms + FINDER_PACE_MS;
    if (f->shared != NULL) {
        f->shared->tls_failed = false;
    }
    f->events->leads(f->ctx, node);
}

/* Node `node` said that it leads in this term. */
static void claim(struct finder *f, unsigned node, uint64_t term, int64_t now_ms)
{
    if (f->leader == (int)node) {
        f->term = term;
    } else if (f->leader < 0) {
        if (term >= f->term_max) {
            follow(f, node, term, now_ms);
        }
    } else if (term > f->term) {
        /* One that is asked itself may lead another cluster, and has to answer for it. */
        if (f->nodes[f->leader].wanted == 0) {
            finder_lose(f, (unsigned)f->leader, now_ms,
                        "another node is the leader in a higher term");
        }
        follow(f, node, term, now_ms);
    }
    if (f->leader == (int)node) {
        f->cluster_id = f->nodes[node].cluster_id;
    }
    if (term > f->term_max) {
        f->term_max = term;
    }
}

void finder_owed(struct finder *f, int64_t now_ms)
{
    f->owed_ms = now_ms;
}

void finder_refused(struct finder *f, unsigned node, int64_t now_ms)
{
    /* It may lead in a moment (its barrier is not applied yet): it is asked again, but
     * not in a circle. */
    f->nodes[node].refused_ms = now_ms;
    f->nodes[node].ask_ms = now_ms + FINDER_PACE_MS;
    if (f->leader == (int)node) {
        f->leader = -1;
        f->doubt = false;
        f->search_ms = now_ms;
    }
}

void finder_hint(struct finder *f, struct slice address, int64_t now_ms)
{
    int i = address.data != NULL ? finder_add(f, address, false) : -1;

    if (i < 0 || i == f->leader || now_ms - f->nodes[i].refused_ms < FINDER_PACE_MS) {
        return;
    }
    if (f->nodes[i].link.state != LINK_CLOSED) {
        f->nodes[i].ask_ms = now_ms;
    } else if (f->nodes[i].why[0] == '\0') {
        f->nodes[i].try_ms = now_ms;
    }
}

static void disconnect(struct finder_node *n)
{
    link_close(&n->link);
    forget_login(n);
    n->refusal = HF_OK;
    n->greeted = false;
    n->hello_id = 0;
    n->status_id = 0;
    n->ping_id = 0;
    n->ready_id = n->level_id = n->confirmed_id = 0;
}

void finder_disconnect(struct finder *f)
{
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        disconnect(&f->nodes[i]);
    }
    f->leader = -1;
    f->doubt = false;
    f->search_ms = -1;
}

void finder_lose(struct finder *f, unsigned node, int64_t now_ms, const char *why)
{
    struct finder_node *n = &f->nodes[node];
    bool has_other = link_has_other_address(&n->link);

    if (n->link.state == LINK_CLOSED) {
        return;
    }
    if (f->leader == (int)node) {
        f->leader = -1;
        f->doubt = false;
        f->search_ms = now_ms;
    }
    if (why != n->why) {
        snprintf(n->why, sizeof n->why, "%s", why);
    }
    if (f->socket_closes != NULL) {
        f->socket_closes(f->socket_closes_ctx, n->link.fd);
    }
    disconnect(n);
    if (has_other) { /* Nothing was sent yet, and the node may still be reached. */
        n->try_ms = f->wake_ms = now_ms;
        return;
    }
    n->due = false;
    n->try_ms = now_ms + pace(f, now_ms);
    f->events->lost(f->ctx, node);
}

static void deny(struct finder *f, unsigned node, bool final, int status,
                 const char *why, int64_t now_ms)
{
    finder_lose(f, node, now_ms, why);
    f->nodes[node].refusal = status;
    f->nodes[node].try_ms = now_ms + FINDER_HELLO_MS;
    if (final && (f->leader < 0 || !f->nodes[f->leader].relay)) {
        f->events->denied(f->ctx, node);
    }
}

void finder_deny(struct finder *f, unsigned node, int64_t now_ms, int status,
                 const char *why)
{
    bool all = true;

    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        all = all && (i == node || !f->nodes[i].used || f->nodes[i].relay ||
                      f->nodes[i].refusal != HF_OK);
    }
    deny(f, node, all, status, why, now_ms);
}

/* ---- steps ---- */

static void wake_by(struct finder *f, int64_t at_ms)
{
    if (at_ms < f->wake_ms) {
        f->wake_ms = at_ms;
    }
}

/* When to ping a leader that has been silent on this connection since `since_ms`. */
static int64_t ping_due_ms(const struct finder_want *want, const struct finder_shared *s,
                           int64_t since_ms)
{
    int64_t heard_ms = s != NULL && s->heard_ms > since_ms ? s->heard_ms : since_ms;
    /* Clients that only wait ping on a common beat: a process with many wakes once for all. */
    int64_t due_ms = heard_ms + FINDER_QUIET_WAIT_MS - heard_ms % FINDER_BEAT_MS;

    if (!want->only_waiting) {
        return since_ms + FINDER_QUIET_MS;
    }
    if (s != NULL && s->ping_ms > s->heard_ms && due_ms < s->ping_ms + FINDER_BEAT_MS) {
        due_ms = s->ping_ms + FINDER_BEAT_MS; /* another client is asking already */
    }
    return due_ms < since_ms + FINDER_SHARED_MS ? due_ms : since_ms + FINDER_SHARED_MS;
}

/* For how long a ping may stay unanswered. A firewall may have dropped an idle connection without a
 * sign, so that one is replaced sooner, if nothing is lost with it. */
static int64_t patience_ms(const struct finder *f, const struct finder_want *want)
{
    const bool was_idle = f->owed_ms - f->nodes[f->leader].link.heard_ms >= FINDER_PACE_MS;
    const int64_t tenth_ms = want->timeout_ms / 10;

    if (!was_idle || want->only_waiting || tenth_ms > FINDER_GIVE_UP_MS || f->shared != NULL ||
        f->release_on_close || !f->events->may_move(f->ctx)) {
        return FINDER_GIVE_UP_MS;
    }
    return tenth_ms > FINDER_GIVE_UP_MIN_MS ? tenth_ms : FINDER_GIVE_UP_MIN_MS;
}

/* Is the leader silent while it owes answers? */
static void watch_leader(struct finder *f, const struct finder_want *want,
                         int64_t now_ms)
{
    unsigned leader = (unsigned)f->leader;
    struct finder_node *n = &f->nodes[leader];
    int64_t since = n->link.heard_ms > f->owed_ms ? n->link.heard_ms : f->owed_ms;
    struct finder_shared *shared = compare_leaders(f, now_ms);
    int64_t due_ms = ping_due_ms(want, shared, since);
    int64_t unanswered_ms;
    int64_t give_up_ms;

    if (n->ping_id != 0 && n->link.heard_ms > n->ping_ms) {
        n->ping_id = 0; /* it speaks: whatever it was, it is not silence */
        f->doubt = false;
    }
    if (!want->flying || PLANTED(client_trusts_silence)) {
        f->doubt = false;
        return;
    }
    if (n->ping_id == 0) {
        if (now_ms >= due_ms) {
            struct op_request request = {.op = OP_PING};

            n->ping_id = ask(f, n, &request, now_ms);
            n->ping_ms = now_ms;
            if (shared != NULL && shared->ping_ms <= shared->heard_ms) {
                shared->ping_ms = now_ms;
            }
        } else {
            wake_by(f, due_ms);
            return;
        }
    }
    give_up_ms = n->ping_ms + patience_ms(f, want);
    if (now_ms >= give_up_ms) {
        finder_lose(f, leader, now_ms, "no response");
        return;
    }
    /* A leader that answers other clients is only busy. */
    unanswered_ms =
        shared != NULL && shared->heard_ms > n->ping_ms ? shared->heard_ms : n->ping_ms;
    if (!f->doubt && now_ms - unanswered_ms >= FINDER_PING_MS) {
        f->doubt = true;
        f->search_ms = now_ms;
    }
    wake_by(f, f->doubt ? give_up_ms : unanswered_ms + FINDER_PING_MS);
}

static void step_node(struct finder *f, unsigned i, bool needed, bool search,
                      int64_t now_ms)
{
    struct finder_node *n = &f->nodes[i];

    if (needed) {
        n->needed_ms = now_ms;
    }
    if (needed && n->link.state == LINK_CLOSED) {
        if (now_ms >= n->try_ms) {
            connect_to(f, i, now_ms);
        }
        if (n->link.state == LINK_CLOSED) {
            wake_by(f, n->try_ms);
        }
    }
    if (n->link.state == LINK_CLOSED) {
        return;
    }
    if (!n->greeted || (n->status_id != 0 && f->leader != (int)i)) {
        /* Only the first round over a name's addresses hurries, so a slow one gets its time too. */
        bool hurry = link_has_other_address(&n->link) && n->link.dial.failures < n->link.dial.count;
        int64_t due_ms = n->asked_ms + (hurry ? FINDER_ADDRESS_MS : FINDER_HELLO_MS);

        if (now_ms >= due_ms) {
            if (n->link.state == LINK_CONNECTING && !link_has_other_address(&n->link)) {
                n->dropped_ms = now_ms;
            }
            finder_lose(f, i, now_ms, "no response");
            wake_by(f, n->try_ms);
            return;
        }
        wake_by(f, due_ms);
    } else if (search && f->leader != (int)i) {
        if (now_ms >= n->ask_ms) {
            ask_status(f, n, now_ms);
            n->ask_ms = now_ms + pace(f, now_ms);
        } else {
            wake_by(f, n->ask_ms);
        }
    }
    if (!needed && f->leader != (int)i) {
        if (now_ms - n->needed_ms >= FINDER_IDLE_MS) {
            finder_lose(f, i, now_ms, "");
            n->try_ms = now_ms;
        } else {
            wake_by(f, n->needed_ms + FINDER_IDLE_MS);
        }
    }
}

/* The node with this id says on a direct connection that it leads, or has rejected the login. */
static struct finder_node *direct_leader(struct finder *f, uint64_t id)
{
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        struct finder_node *n = &f->nodes[i];

        if (n->used && !n->relay && n->leads && n->node == id && is_vouched_for(f, n) &&
            (n->link.state == LINK_OPEN || n->shut)) {
            return n;
        }
    }
    return NULL;
}

static void dial_once(struct finder *f, int node, int64_t now_ms)
{
    if (node >= 0 && f->nodes[node].link.state == LINK_CLOSED) {
        f->nodes[node].due = true;
        wake_by(f, now_ms);
    }
}

static void seek_relay(struct finder *f, struct finder_node *n, int64_t now_ms)
{
    if (n->relay_ms != 0 && now_ms >= n->relay_ms) {
        bool helps = n->leader_id != 0
                         ? direct_leader(f, n->leader_id) == NULL
                         : n->named && (n->greeted || n->link.state == LINK_CONNECTING);

        dial_once(f, helps ? finder_add_relay(f, n->address) : -1, now_ms);
    }
    if (now_ms >= n->relay_ms) {
        n->relay_ms = now_ms + FINDER_REDIAL_MS;
    }
    wake_by(f, n->relay_ms);
}

/* Once the leader answers directly, close the relay, and let the search find the direct link. */
static void leave_relay(struct finder *f, int64_t now_ms)
{
    const struct finder_node *relay = &f->nodes[f->leader];
    struct finder_node *direct = direct_leader(f, relay->node);

    if (direct != NULL && direct->greeted && relay->wanted == 0 &&
        f->events->may_move(f->ctx)) {
        direct->ask_ms = now_ms + FINDER_PACE_MS; /* the leader sees the relay end first */
        finder_lose(f, (unsigned)f->leader, now_ms, "the leader is reachable directly");
    } else if (now_ms >= f->return_ms) {
        f->return_ms = now_ms + FINDER_RETURN_MS;
        f->learn_ms = now_ms; /* on_status dials the address that it names */
    }
}

static void flush_all(struct finder *f, int64_t now_ms)
{
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        struct finder_node *n = &f->nodes[i];

        if (n->link.state == LINK_OPEN &&
            link_flush(&n->link, n->why, sizeof n->why) != HF_OK) {
            finder_lose(f, i, now_ms, n->why);
        }
    }
}

void finder_step(struct finder *f, const struct finder_want *want, int64_t now_ms)
{
    bool search;

    f->wake_ms = INT64_MAX;
    if (f->leader >= 0) {
        watch_leader(f, want, now_ms);
    }
    /* With release_on_close, a move would take away the messages that are being processed. */
    if (f->leader >= 0 && f->nodes[f->leader].relay && want->leader && !f->release_on_close) {
        leave_relay(f, now_ms);
    }
    search = want->leader && (f->leader < 0 || f->doubt);
    if (search && f->search_ms < 0) {
        f->search_ms = now_ms;
    }
    if (!search) {
        f->search_ms = -1;
    }
    if (search && now_ms - f->search_ms > FINDER_SLOW_AFTER_MS) {
        f->term_max = 0; /* the cluster may have been made anew, with terms from 1 */
    }
    if (f->leader >= 0 && want->leader && now_ms >= f->learn_ms &&
        f->nodes[f->leader].status_id == 0) {
        ask_status(f, &f->nodes[f->leader], now_ms);
        f->learn_ms = now_ms + FINDER_LEARN_MS;
    }
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        struct finder_node *n = &f->nodes[i];
        bool asked;

        if (!n->used) {
            continue;
        }
        asked = search && f->leader != (int)i &&
                (!n->relay || n->due || n->link.state != LINK_CLOSED);
        step_node(f, i, n->wanted > 0 || asked || (n->due && !n->relay), search, now_ms);
        if (asked && !n->relay) {
            seek_relay(f, n, now_ms);
        } else {
            n->relay_ms = 0;
        }
    }
    flush_all(f, now_ms);
}

/* ---- answers ---- */

/* The leader told us its members: know their addresses, forget those that were learned
 * and are gone. */
static void learn(struct finder *f, const struct op_node_status_reply *status)
{
    bool seen[FINDER_NODES_MAX] = {false};

    for (uint32_t i = 0; i < status->member_count; i++) {
        int at = finder_add(f, status->members[i].client_address, false);

        if (at >= 0) {
            seen[at] = true;
        }
        if (at >= 0 && f->nodes[at].link.state == LINK_CLOSED) {
            f->nodes[at].node = status->members[i].node;
        }
    }
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        struct finder_node *n = &f->nodes[i];

        if (n->used && !n->named && !seen[i] && n->wanted == 0 && f->leader != (int)i &&
            n->link.state == LINK_CLOSED) {
            n->used = false;
        }
    }
}

/* Not every answer has the levels. One that has none leaves the link as it is. */
static void set_level(struct finder_node *n, bool leads, uint32_t level, uint32_t level_highest)
{
    if (level_highest != 0) {
        n->link.level = leads && level != 0 ? level : level_highest;
    }
}

/* What a hello and a status both tell. False: the link is of no use, and was closed. */
static bool on_said(struct finder *f, unsigned node, const struct op_hello_reply *said,
                    int64_t now_ms)
{
    struct finder_node *n = &f->nodes[node];
    bool foreign;

    n->due = false;
    n->dropped_ms = 0;
    n->node = said->node;
    n->cluster_id = said->cluster_id;
    foreign = finder_is_foreign(f, node);
    n->leader_id = foreign ? 0 : said->leader_id;
    n->leads = n->leader_id != 0 && n->leader_id == n->node;
    set_level(n, n->leads, said->level, said->level_highest);
    if (foreign && n->wanted == 0) {
        finder_lose(f, node, now_ms, "it belongs to another cluster");
        n->try_ms = now_ms + FINDER_REDIAL_MS;
    } else if (n->relay && !n->leads && f->leader != (int)node) {
        finder_lose(f, node, now_ms, "it cannot relay to a leader");
    } else if (n->leader_id != 0 && !n->leads && (f->leader < 0 || f->doubt)) {
        finder_hint(f, said->leader, now_ms);
        if (n->relay_ms > now_ms + FINDER_RELAY_MS) {
            n->relay_ms = now_ms + FINDER_RELAY_MS;
        }
    }
    return n->link.state != LINK_CLOSED;
}

/* ---- logins ---- */

/* Another step of the exchange goes out, or it is over. */
static void go_on_login(struct finder *f, unsigned node, enum login_result result,
                        struct op_request *request, bool final, const char *why,
                        int64_t now_ms)
{
    struct finder_node *n = &f->nodes[node];

    switch (result) {
    case LOGIN_MORE:
        n->login_id = ask(f, n, request, now_ms);
        if (n->login_id == 0) {
            finder_lose(f, node, now_ms, "out of memory");
        }
        break;
    case LOGIN_PAUSED:
        break;
    case LOGIN_DONE:
        forget_login(n);
        n->greeted = true;
        n->ask_ms = now_ms + FINDER_PACE_MS;
        ask_status(f, n, now_ms); /* who leads, now that it may be believed */
        break;
    default:
        n->shut = true;
        deny(f, node, final, HF_E_AUTH_FAILED, why, now_ms);
        break;
    }
}

static void begin_login(struct finder *f, unsigned node,
                        const struct op_hello_reply *hello, int64_t now_ms)
{
    struct finder_node *n = &f->nodes[node];
    struct op_request request;
    char why[FINDER_WHY] = "";
    enum login_result result;

    n->login = calloc(1, sizeof *n->login);
    if (n->login == NULL) {
        finder_lose(f, node, now_ms, "out of memory");
        return;
    }
    result = login_begin(f->login_as, n->login, hello->auth, link_is_private(&n->link),
                         &request, why, sizeof why);
    n->login->with_leader = n->leads;
    go_on_login(f, node, result, &request, true, why, now_ms);
}

void finder_resume_logins(struct finder *f, int64_t now_ms)
{
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        struct finder_node *n = &f->nodes[i];
        struct op_request request;
        char why[FINDER_WHY] = "";

        if (n->login != NULL && n->login->challenge_len > 0) {
            enum login_result result =
                login_resume(f->login_as, n->login, &request, why, sizeof why);

            go_on_login(f, i, result, &request, n->leads, why, now_ms);
        }
    }
}

/* The client neither read nor wrote for this long, so that time is no node's silence. */
static void extend_deadlines(struct finder *f, int64_t by_ms)
{
    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        f->nodes[i].asked_ms += by_ms;
    }
}

/* A node that lags may not know of a new user yet: only the leader's word is final. */
static void on_login(struct finder *f, unsigned node, struct slice message,
                     int64_t now_ms)
{
    struct finder_node *n = &f->nodes[node];
    struct op_request request;
    struct op_reply reply;
    char why[FINDER_WHY] = "";
    enum login_result result;
    int64_t spent_ms;

    arena_reset(&f->arena);
    if (op_decode_reply(message, n->login->op, &f->arena, &reply) != HF_OK) {
        finder_lose(f, node, now_ms, "the server does not speak the Holdfast protocol");
        return;
    }
    if (reply.error.status != HF_OK && reply.error.status != HF_E_AUTH_FAILED) {
        (void)snprintf(why, sizeof why, "%s: %.*s", status_name(reply.error.status),
                       (int)reply.error.message.len,
                       reply.error.message.len > 0 ? (const char *)reply.error.message.data : "");
        finder_lose(f, node, now_ms, why);
        return; /* starting, or busy */
    }
    /* This may derive a key, which takes seconds on a slow machine. */
    result = login_step(f->login_as, n->login, &reply, &request, why, sizeof why);
    spent_ms = clock_mono_ms() - now_ms;
    extend_deadlines(f, spent_ms);
    go_on_login(f, node, result, &request, n->leads, why, now_ms + spent_ms);
}

static void on_hello(struct finder *f, unsigned node, const struct op_reply *reply,
                     int64_t now_ms)
{
    struct finder_node *n = &f->nodes[node];
    const struct op_hello_reply *hello = &reply->hello;

    if (reply->error.status != HF_OK) {
        finder_lose(f, node, now_ms, status_name(reply->error.status));
        n->try_ms = now_ms + FINDER_HELLO_MS;
        return;
    }
    if (!on_said(f, node, hello, now_ms)) {
        return;
    }
    if (hello->auth.len > 0 && !f->login_as->is_skipped) {
        begin_login(f, node, hello, now_ms);
        return;
    }
    if (f->login_as->demanded) {
        deny(f, node, true, HF_E_AUTH_FAILED,
             "the node does not require authentication, so the login cannot be "
             "verified: set auth on all nodes",
             now_ms);
        return;
    }
    n->greeted = true;
    n->ask_ms = now_ms;
    n->why[0] = '\0';
    if (n->leads && is_vouched_for(f, n)) {
        claim(f, node, hello->term, now_ms);
    }
}

static void on_status(struct finder *f, unsigned node, const struct op_reply *reply,
                      int64_t now_ms)
{
    const struct op_node_status_reply *status = &reply->node_status;
    const struct op_hello_reply said = {.node = status->node,
                                        .leader_id = status->leader_id,
                                        .leader = status->leader,
                                        .cluster_id = status->cluster_id,
                                        .level = status->level,
                                        .level_highest = status->level_highest};
    struct finder_node *n = &f->nodes[node];

    if (reply->error.status != HF_OK) {
        return; /* it is starting or busy; it is asked again */
    }
    n->why[0] = '\0';
    if (on_said(f, node, &said, now_ms) && n->leads) {
        claim(f, node, status->term, now_ms);
    }
    if (n->relay && f->leader != (int)node && n->wanted == 0) {
        finder_lose(f, node, now_ms, "it cannot relay to a newer leader");
    } else if (n->relay && f->leader == (int)node && !f->release_on_close) {
        dial_once(f, finder_add(f, status->leader, false), now_ms);
    }
    if (f->leader == (int)node && !PLANTED(client_learns_no_members)) {
        learn(f, status);
    }
}

/* The answer to either question of finder_confirm_level. */
static void on_level(struct finder *f, unsigned node, const struct op_reply *reply,
                     int64_t now_ms)
{
    struct op_request request = {.op = OP_NODE_STATUS};
    struct finder_node *n = &f->nodes[node];
    const int status = reply->error.status;

    if (n->ready_id != 0) {
        n->serves = status != HF_E_NOT_LEADER && status != HF_E_NO_LEADER;
        n->ready_id = 0;
        n->level_id = ask(f, n, &request, now_ms);
    } else if (status == HF_OK) {
        n->level_id = 0;
        set_level(n, n->serves, reply->node_status.level, reply->node_status.level_highest);
    } else {
        finder_lose(f, node, now_ms, status_name(status));
    }
}

/* What belongs to no request is a node's last word: it ends the connection. */
static void on_last_word(struct finder *f, unsigned node, struct slice message,
                         int64_t now_ms)
{
    char why[FINDER_WHY];
    struct op_reply reply;

    arena_reset(&f->arena);
    /* A PING has no content, so that any refusal can be read as the answer to one. */
    if (op_decode_reply(message, OP_PING, &f->arena, &reply) != HF_OK ||
        reply.error.status == HF_OK) {
        finder_lose(f, node, now_ms, "the server does not speak the Holdfast protocol");
        return;
    }
    snprintf(why, sizeof why, "%.*s", (int)reply.error.message.len,
             (const char *)reply.error.message.data);
    if (why[0] == '\0') {
        snprintf(why, sizeof why, "%s", status_text(reply.error.status));
    }
    finder_deny(f, node, now_ms, reply.error.status, why);
}

bool finder_on_message(struct finder *f, unsigned node, uint64_t id,
                       struct slice message, int64_t now_ms)
{
    struct finder_node *n = &f->nodes[node];
    struct op_reply reply;
    enum op_code op;

    if (id == 0) {
        on_last_word(f, node, message, now_ms);
        return true;
    }
    if (id == n->login_id) {
        n->login_id = 0;
        on_login(f, node, message, now_ms);
        return true;
    }
    if (id == n->hello_id) {
        op = OP_HELLO;
        n->hello_id = 0;
    } else if (id == n->status_id) {
        op = OP_NODE_STATUS;
        n->status_id = 0;
    } else if (id == n->ready_id || id == n->level_id) {
        op = OP_NODE_STATUS;
    } else if (id == n->ping_id) {
        n->ping_id = 0;
        f->doubt = false;
        return true;
    } else {
        return false;
    }
    arena_reset(&f->arena);
    if (op_decode_reply(message, op, &f->arena, &reply) != HF_OK) {
        finder_lose(f, node, now_ms, "the server does not speak the Holdfast protocol");
        return true;
    }
    if (op == OP_HELLO) {
        on_hello(f, node, &reply, now_ms);
    } else if (id == n->ready_id || id == n->level_id) {
        on_level(f, node, &reply, now_ms);
    } else {
        on_status(f, node, &reply, now_ms);
    }
    return true;
}

struct link *finder_link(struct finder *f, unsigned node)
{
    struct finder_node *n = &f->nodes[node];

    return n->used && n->greeted && n->link.state == LINK_OPEN ? &n->link : NULL;
}

struct link *finder_any_link(struct finder *f, unsigned *node, int64_t now_ms)
{
    struct link *best = NULL;

    for (unsigned i = 0; i < FINDER_NODES_MAX; i++) {
        struct link *l = finder_link(f, i);

        if (l != NULL && now_ms - f->nodes[i].refused_ms >= FINDER_PACE_MS &&
            !finder_is_foreign(f, i) && (best == NULL || f->leader == (int)*node)) {
            best = l;
            *node = i;
        }
    }
    if (best != NULL) {
        f->nodes[*node].needed_ms = now_ms;
    }
    return best;
}

struct link *finder_leader_link(struct finder *f)
{
    return f->leader >= 0 ? finder_link(f, (unsigned)f->leader) : NULL;
}
