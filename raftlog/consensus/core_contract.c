/* core_contract.c: see core_contract.h. */
#include "raftlog/consensus/core_contract.h"

#include "proto/status.h"
#include "raftlog/consensus/core.h"

#include <stdio.h>
#include <stdlib.h>

#define LEADER 2

struct trial {
    /* The payload that the core was given. Only its address is compared. */
    const uint8_t *payload;
    uint32_t taken; /* entries that came back with this payload */
    uint32_t others;
};

static int on_vote(void *ctx, uint64_t term, uint64_t voted_for)
{
    (void)ctx;
    (void)term;
    (void)voted_for;
    return HF_OK;
}

static int on_entries(void *ctx, uint64_t index, struct core_entry *entries,
                      uint32_t count)
{
    struct trial *t = ctx;

    for (uint32_t i = 0; i < count; i++) {
        if (index + i == 1 && entries[i].payload == t->payload) {
            t->taken++;
        } else {
            t->others++;
        }
        free(entries[i].payload);
    }
    return HF_OK;
}

static void on_append(void *ctx, uint64_t to, uint64_t previous, uint32_t count)
{
    (void)ctx;
    (void)to;
    (void)previous;
    (void)count;
}

static void on_send(void *ctx, uint64_t to, struct rpc *m)
{
    (void)ctx;
    (void)to;
    (void)m;
}

static void on_need_state(void *ctx, uint64_t to)
{
    (void)ctx;
    (void)to;
}

static const struct core_events trial_events = {
    .vote = on_vote,
    .entries = on_entries,
    .append = on_append,
    .send = on_send,
    .need_state = on_need_state,
};

/* A follower with an empty log gets its first entry. */
static int append_one(struct core *core, struct trial *t)
{
    struct core_state empty = {.first = 1};
    struct rpc append = {.type = RPC_APPEND, .term = 1};
    struct core_entry entry = {.term = 1, .type = RECORD_COMMAND, .len = 8};
    int rc = core_start(core, 0, &empty);

    if (rc != HF_OK) {
        return rc;
    }
    entry.payload = calloc(1, entry.len);
    if (entry.payload == NULL) {
        return HF_E_MEMORY_LOW;
    }
    t->payload = entry.payload;
    return core_append(core, 0, LEADER, &append, &entry, 1);
}

int core_contract_check(char *why, size_t size)
{
    struct trial t = {.payload = NULL};
    struct core_config config = {
        .raft_id = 1,
        .address = "-",
        .election_ms = 1000,
        .heartbeat_ms = 100,
        .events = &trial_events,
        .ctx = &t,
    };
    struct core *core;
    int rc = core_open(&config, &core);

    if (rc == HF_OK) {
        rc = append_one(core, &t);
        core_close(core);
    }
    if (rc == HF_E_MEMORY_LOW) {
        (void)snprintf(why, size, "out of memory");
        return rc;
    }
    if (rc != HF_OK || t.taken != 1 || t.others != 0) {
        (void)snprintf(
            why, size,
            "this program was built with a libraft that reports version 0.22.1 but "
            "manages the memory of entries differently, which would lose confirmed "
            "messages: rebuild it with the released libraft 0.22.1, which "
            "deploy/packages installs");
        return HF_E_INTERNAL;
    }
    return HF_OK;
}
