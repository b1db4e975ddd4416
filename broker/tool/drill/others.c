/* others.c: see others.h. */
#include "proto/client/embed.h" /* Before holdfast.h. */

#include "broker/tool/drill/others.h"
#include "proto/host_port.h"
#include "proto/slice_ops.h"

#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#define REFRESH_MS  2000
#define SEARCH_MS   5000
#define LOOK_MS     200
#define TIMEOUT_MS  1000
#define PAGE        1000u
#define CLIENTS_MAX 10000u

struct other_key {
    char name[LIMIT_ACTOR + 1];
    char host[64];
};

struct other {
    UT_hash_handle hh;
    struct other_key key;
    char queue[LIMIT_QUEUE_NAME + 1];
    unsigned round; /* The last listing that had it. */
    bool awaited;   /* The current search has not found it yet. */
    bool compared;  /* It was part of a search. */
    bool found;     /* Its last search found it. */
    bool missing;   /* A search ended without it. */
};

/* The queue that it receives from, or NULL. A busy consumer has no credit. */
static const struct op_connection_use *consumed(const struct op_connection_info *c)
{
    for (uint32_t i = 0; i < c->use_count; i++) {
        if (c->uses[i].credit > 0 || c->uses[i].held > 0) {
            return &c->uses[i];
        }
    }
    return NULL;
}

static struct other *add(struct others *o, const struct other_key *key)
{
    struct other *c = HASH_COUNT(o->table) < CLIENTS_MAX ? calloc(1, sizeof *c) : NULL;

    if (c != NULL) {
        c->key = *key;
        HASH_ADD(hh, o->table, key, sizeof c->key, c);
        if (c->hh.tbl == NULL) {
            free(c);
            return NULL;
        }
    }
    return c;
}

static void see(struct others *o, const struct op_connection_info *info, int64_t now_ms)
{
    const struct op_connection_use *use = consumed(info);
    char address[HF_ADDRESS_BYTES];
    struct other_key key;
    struct other *c;
    uint16_t port;

    memset(&key, 0, sizeof key);
    slice_copy_text(key.name, sizeof key.name, info->actor);
    slice_copy_text(address, sizeof address, info->address);
    (void)host_port_split(address, 1, key.host, sizeof key.host, &port);
    /* A client that searches for the leader connects to every node, but uses no queue. */
    if (info->use_count == 0 ||
        strncmp(key.name, OTHERS_DRILL_NAME, strlen(OTHERS_DRILL_NAME)) == 0) {
        return;
    }
    HASH_FIND(hh, o->table, &key, sizeof key, c);
    if (c == NULL && use != NULL) {
        c = add(o, &key);
    }
    if (c != NULL && use != NULL) {
        c->round = o->round;
        slice_copy_text(c->queue, sizeof c->queue, use->queue);
    }
    if (c != NULL && c->awaited) {
        c->awaited = false;
        c->found = true;
        c->round = o->round;
        if (now_ms - o->search_ms > o->slowest_ms) {
            o->slowest_ms = now_ms - o->search_ms;
        }
    }
}

/* False: the list is incomplete. */
static bool list(struct others *o)
{
    struct monitor *m = o->monitor;
    char address[HF_ADDRESS_BYTES];
    uint64_t after = 0;
    bool more = true;
    int rc = HF_OK;

    memcpy(address, monitor_node(m, m->leader)->address, sizeof address);
    hf_client_set_timeout(m->client, TIMEOUT_MS);
    while (more && rc == HF_OK) {
        struct hf_connections *page;

        rc = hf_connection_list(m->client, address, after, PAGE, &page, NULL);
        o->listed_ms = stopwatch_now_ms(m->stopwatch);
        for (size_t i = 0; rc == HF_OK && i < page->count; i++) {
            after = page->items[i].number;
            see(o, client_connection_info(page, i), o->listed_ms);
        }
        if (rc == HF_OK) {
            more = page->more != 0 && page->count > 0;
            hf_connections_free(page);
        }
    }
    o->denied = rc == HF_E_ACCESS_DENIED;
    return rc == HF_OK;
}

/* A listing may come just after the node has lost its leadership, and then shows no
 * consumer. So a client is forgotten only when two listings lack it. */
static bool is_current(const struct others *o, const struct other *c)
{
    return o->round - c->round < 2;
}

static void refresh(struct others *o)
{
    struct other *next;

    o->round++;
    if (!list(o)) {
        /* An incomplete listing must not age the clients that it did not reach. */
        for (struct other *c = o->table; c != NULL; c = c->hh.next) {
            c->round += c->round != o->round;
        }
        return;
    }
    o->leader = o->monitor->leader;
    for (struct other *c = o->table; c != NULL; c = next) {
        next = c->hh.next;
        if (!is_current(o, c) && !c->compared) {
            /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): the table has it */
            HASH_DEL(o->table, c);
            free(c);
        }
    }
}

void others_refresh(struct others *o)
{
    if (o->monitor->leader != 0 && !o->denied && !o->searching) {
        o->round++; /* Only this listing counts. */
        refresh(o);
    }
}

static void begin_search(struct others *o, int64_t now_ms)
{
    for (struct other *c = o->table; c != NULL; c = c->hh.next) {
        c->awaited = is_current(o, c);
        c->compared |= c->awaited;
        c->found &= !c->awaited;
    }
    o->round += 2;
    o->searching = true;
    o->search_ms = now_ms;
    o->listed_ms = now_ms - LOOK_MS;
    o->searches++;
}

static void search(struct others *o, int64_t now_ms)
{
    /* If the old leader is back so soon, the search proves nothing. */
    bool is_void = o->monitor->leader == o->leader;
    bool is_over = now_ms - o->search_ms >= SEARCH_MS;
    bool awaited = false;

    if (!is_void && !list(o)) {
        is_void = o->denied || now_ms - o->search_ms >= 2 * SEARCH_MS;
        is_over = false;
    }
    for (struct other *c = o->table; c != NULL; c = c->hh.next) {
        if (c->awaited && is_void) {
            c->round = o->round;
        }
        c->missing |= c->awaited && is_over && !is_void;
        c->awaited = c->awaited && !is_over && !is_void;
        awaited |= c->awaited;
    }
    if (!awaited) {
        o->searching = false;
        o->leader = o->monitor->leader;
    }
}

void others_step(struct others *o)
{
    int64_t now_ms = stopwatch_now_ms(o->monitor->stopwatch);

    if (o->monitor->leader == 0 || o->denied) {
        return;
    }
    if (!o->searching && o->leader != 0 && o->leader != o->monitor->leader) {
        begin_search(o, now_ms);
    }
    if (o->searching && now_ms - o->listed_ms >= LOOK_MS) {
        search(o, now_ms);
    } else if (!o->searching && now_ms - o->listed_ms >= REFRESH_MS) {
        refresh(o);
    }
}

json_t *others_json(const struct others *o)
{
    json_int_t consumers = 0;
    json_int_t reconnected = 0;
    json_int_t unchecked = 0;
    json_t *missing;

    if (o->searches == 0) {
        return NULL;
    }
    missing = json_array();
    for (const struct other *c = o->table; c != NULL; c = c->hh.next) {
        consumers += c->missing || c->found;
        reconnected += !c->missing && c->found;
        unchecked += !c->missing && !c->found && c->compared;
        if (c->missing && json_array_size(missing) < JOURNAL_LIST_MAX) {
            json_array_append_new(missing,
                                  json_pack("{s:o, s:o, s:o}", "name",
                                            journal_text("%s", c->key.name), "host",
                                            journal_text("%s", c->key.host), "queue",
                                            journal_text("%s", c->queue)));
        }
    }
    return json_pack("{s:I, s:I, s:I, s:o, s:I}", "consumers", consumers, "reconnected",
                     reconnected, "within_ms", (json_int_t)o->slowest_ms, "missing",
                     missing, "unchecked", unchecked);
}

void others_done(struct others *o)
{
    struct other *c = o->table;

    HASH_CLEAR(hh, o->table);
    while (c != NULL) {
        struct other *next = c->hh.next;

        free(c);
        c = next;
    }
}
