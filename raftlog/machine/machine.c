/* machine.c: open, commit and close the state machine. entry.c applies the log to it.
 *
 * What lives in memory (queue records, tombstone bits, the meta record) only mirrors
 * the store and is written back by machine_commit, so that every node has the same
 * records at the same index, whatever its commits. */
#include "raftlog/machine/machine.h"

#include "proto/check.h"
#include "proto/later_version.h"
#include "raftlog/level.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/apply.h"
#include "raftlog/machine/lease/kind_counts.h"
#include "raftlog/machine/cost/deferred.h"
#include "proto/bytes.h"
#include "raftlog/machine/schedule/due.h"
#include "raftlog/machine/pause.h"
#include "raftlog/machine/push/target.h"
#include "raftlog/machine/lease/attempt.h"
#include "raftlog/machine/lease/redrive.h"
#include "raftlog/machine/frozen/skip.h"
#include "raftlog/machine/cost/steps.h"
#include "raftlog/store/roots.h"
#include "raftlog/rules/refuse.h"
#include "raftlog/machine/state.h"
#include "raftlog/machine/routing/topic.h"
#include "raftlog/machine/access/user.h"
#include "raftlog/machine/frozen/quarantine.h"
#include "proto/last_copy.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define META_BYTES      160u
#define META_IN_ENTRY_BYTES 176u
#define META_IN_ENTRY   0x8000u /* A bit beside the level: see state.h. */

static const uint8_t meta_tag = 'm';

/* ---- the meta record ---- */

static void meta_store(struct machine *m)
{
    uint8_t at[META_IN_ENTRY_BYTES] = {0};
    const uint32_t level = m->level > 1 ? m->level : 0;

    bytes_put_u32(at, STATE_VERSION);
    bytes_put_u16(at + 4, (uint16_t)(m->between_steps ? level | META_IN_ENTRY : level));
    bytes_put_u16(at + 6, m->shard);
    bytes_put_u64(at + 8, machine_applied(m));
    bytes_put_u64(at + 16, machine_applied_term(m));
    bytes_put_i64(at + 24, m->now_ms);
    bytes_put_u64(at + 32, m->next_id);
    bytes_put_u32(at + 40, m->next_queue);
    bytes_put_u32(at + 44, m->sessions);
    bytes_put_i64(at + 48, m->grace_ms);
    bytes_put_u64(at + 56, m->chain);
    bytes_put_i64(at + 64, m->session_due_ms);
    bytes_put_i64(at + 72, m->attempt_due_ms);
    bytes_put_i64(at + 80, m->gone_due_ms);
    bytes_put_u64(at + 88, m->next_session);
    bytes_put_i64(at + 96, m->recur_due_ms);
    bytes_put_u64(at + 104, m->next_recur);
    bytes_put_u32(at + 112, m->recurs);
    bytes_put_u64(at + 116, m->next_group);
    bytes_put_u32(at + 124, m->consumers);
    bytes_put_i64(at + 128, m->consumer_due_ms);
    bytes_put_u32(at + 136, m->attempt_turns);
    bytes_put_u32(at + 140, m->attempt_bucket);
    bytes_put_u64(at + 144, m->attempt_bytes);
    bytes_put_i64(at + 152, m->cancel_attempts_since_ms);
    bytes_put_u64(at + 160, m->term);
    bytes_put_u32(at + 168, m->commands_begun);
    bytes_put_u32(at + 172, m->allowance_used);
    store_put(m->store, TREE_META, slice_of(&meta_tag, 1),
              slice_of(at, m->between_steps ? META_IN_ENTRY_BYTES : META_BYTES));
}

/* HF_E_VERSION_UNSUPPORTED: of a later version. HF_E_UNSUPPORTED: of one that is too old.
 */
static int meta_load(struct machine *m)
{
    struct slice value;
    const uint8_t *at;
    uint32_t version;

    if (!store_get(m->store, TREE_META, slice_of(&meta_tag, 1), &value) ||
        value.len < 6) {
        return store_status(m->store) != HF_OK ? store_status(m->store) : HF_E_CORRUPT;
    }
    at = value.data;
    version = bytes_get_u32(at);
    m->between_steps = (bytes_get_u16(at + 4) & META_IN_ENTRY) != 0;
    m->level = bytes_get_u16(at + 4) & ~META_IN_ENTRY;
    m->level = m->level > 1 ? m->level : 1;
    if (version > STATE_VERSION || m->level > LEVEL_HIGHEST) {
        return HF_E_VERSION_UNSUPPORTED;
    }
    if (version < STATE_VERSION_FIRST || m->level < LEVEL_LOWEST) {
        return HF_E_UNSUPPORTED;
    }
    if (value.len != (m->between_steps ? META_IN_ENTRY_BYTES : META_BYTES)) {
        return HF_E_CORRUPT;
    }
    m->shard = bytes_get_u16(at + 6);
    m->applied = bytes_get_u64(at + 8);
    m->term = bytes_get_u64(at + 16);
    m->now_ms = bytes_get_i64(at + 24);
    if (m->now_ms < 0) { /* The clock starts at 0 and never goes back. */
        return HF_E_CORRUPT;
    }
    m->next_id = bytes_get_u64(at + 32);
    m->next_queue = bytes_get_u32(at + 40);
    m->sessions = bytes_get_u32(at + 44);
    m->grace_ms = bytes_get_i64(at + 48);
    m->chain = bytes_get_u64(at + 56);
    m->session_due_ms = bytes_get_i64(at + 64);
    m->attempt_due_ms = bytes_get_i64(at + 72);
    m->gone_due_ms = bytes_get_i64(at + 80);
    m->next_session = bytes_get_u64(at + 88);
    m->recur_due_ms = bytes_get_i64(at + 96);
    m->next_recur = bytes_get_u64(at + 104);
    m->recurs = bytes_get_u32(at + 112);
    m->next_group = bytes_get_u64(at + 116);
    m->consumers = bytes_get_u32(at + 124);
    m->consumer_due_ms = bytes_get_i64(at + 128);
    m->attempt_turns = bytes_get_u32(at + 136);
    m->attempt_bucket = bytes_get_u32(at + 140);
    m->attempt_bytes = bytes_get_u64(at + 144);
    m->cancel_attempts_since_ms = bytes_get_i64(at + 152);
    if (m->between_steps) {
        m->applied++;
        m->term_before = m->term;
        m->term = bytes_get_u64(at + 160);
        m->commands_begun = bytes_get_u32(at + 168);
        m->allowance_used = bytes_get_u32(at + 172);
    }
    return HF_OK;
}

/* Every release that knows the cluster's level must be able to open the file again. */
void machine_choose_layout(struct machine *m)
{
    uint32_t records = m->run_records != 0 ? m->run_records : STORE_RUN_RECORDS;

    store_set_runs(m->store, m->level >= 5 ? records : 0);
    if (m->level >= STORE_FRAGMENTS_LEVEL) {
        store_allow_fragments(m->store);
    }
    if (m->level >= LEVEL_ID_LAYOUT) {
        store_allow_id_layout(m->store);
    }
    if (m->level >= LEVEL_FLOORS) {
        store_allow_floors(m->store);
    }
}

static void meta_init(struct machine *m, uint16_t shard)
{
    m->level = 1;
    m->shard = shard;
    m->next_id = 1;
    m->next_queue = 1;
    m->next_session = 1;
    m->next_group = 1;
    m->session_due_ms = INT64_MAX;
    m->attempt_due_ms = INT64_MAX;
    m->gone_due_ms = INT64_MAX;
    m->recur_due_ms = INT64_MAX;
    m->consumer_due_ms = INT64_MAX;
    m->next_recur = 1;
}

/* ---- open and close ---- */

/* A new state is built beside its final name and renamed when it has its first
 * checkpoint, so that a directory of that name is whole, always. */
static int create(const struct machine_config *config, char *why, size_t size)
{
    struct machine fresh = {0};
    struct store_pin *pin = NULL;
    char staging[4096];
    int n = snprintf(staging, sizeof staging, "%s.new", config->dir);
    int rc;

    if (n < 0 || (size_t)n >= sizeof staging) {
        (void)snprintf(why, size, "state directory: the path is too long");
        return HF_E_INVALID_ARGUMENT;
    }
    rc = roots_remove(staging);
    if (rc == HF_OK && mkdir(staging, 0700) != 0) {
        rc = errno == ENOSPC ? HF_E_NO_SPACE : HF_E_IO;
    }
    if (rc != HF_OK) {
        (void)snprintf(why, size,
                       "state in %s: cannot be created: check owner and permissions",
                       staging);
        return rc;
    }
    rc = store_create(staging, config->map_bytes, &fresh.store, why, size);
    if (rc != HF_OK) {
        return rc;
    }
    meta_init(&fresh, config->shard);
    meta_store(&fresh);
    rc = store_commit(fresh.store);
    if (rc == HF_OK) {
        rc = store_pin(fresh.store, &pin);
    }
    if (rc == HF_OK) {
        rc = store_checkpoint(pin, 0, 0);
    }
    store_pin_drop(pin);
    store_close(fresh.store);
    if (rc == HF_OK && rename(staging, config->dir) != 0) {
        rc = HF_E_IO;
    }
    if (rc == HF_OK) {
        rc = roots_sync_parent(config->dir);
    }
    if (rc != HF_OK) {
        (void)snprintf(why, size, "state in %s: cannot be created: %s", staging,
                       status_text(rc));
    }
    return rc;
}

/* There is no state: no directory, or one without a file in it. */
static bool is_missing(const char *dir)
{
    struct stat st;

    if (stat(dir, &st) != 0) {
        return errno == ENOENT;
    }
    return S_ISDIR(st.st_mode) && rmdir(dir) == 0;
}

static int load(struct machine *m, const struct machine_config *config, uint64_t index,
                uint64_t term, char *why, size_t size)
{
    int rc = meta_load(m);

    if (rc == HF_OK) {
        rc = queue_table_load(&m->queues, m->store);
    }
    if (rc == HF_OK) {
        rc = policy_table_load(&m->policies, m->store);
    }
    if (rc == HF_OK) {
        rc = frozen_load(m);
    }
    if (rc == HF_OK) {
        rc = skip_load(m);
    }
    if (rc == HF_OK) {
        rc = excuse_load(m);
    }
    if (rc == HF_OK) {
        rc = date_offset_load(m);
    }
    if (rc == HF_OK) {
        rc = seen_time_load(m);
    }
    if (rc == HF_OK) {
        rc = pause_load(m);
    }
    if (rc == HF_OK) {
        rc = target_load(m);
    }
    if (rc == HF_OK) {
        rc = attempt_load(m);
    }
    if (rc == HF_OK) {
        rc = budget_load(m);
    }
    if (rc == HF_OK) {
        redrive_load(m);
        deferred_review(m);
        rc = store_status(m->store);
    }
    if (rc == HF_E_VERSION_UNSUPPORTED || rc == HF_E_UNSUPPORTED) {
        (void)snprintf(why, size, "state in %s: %s", config->dir,
                       rc == HF_E_UNSUPPORTED ? EARLIER_VERSION : LATER_VERSION);
        return rc;
    }
    if (rc != HF_OK) {
        (void)snprintf(
            why, size,
            "state in %s: %s: remove the data directory; the node will resync from "
            "the others" LAST_COPY_WARNING,
            config->dir, status_text(rc));
        return rc;
    }
    if (machine_applied(m) != index || machine_applied_term(m) != term) {
        (void)snprintf(why, size,
                       "state in %s: the checkpoint is at entry %llu, but the file "
                       "is at %llu: remove the data directory; the node will resync "
                       "from the others" LAST_COPY_WARNING,
                       config->dir, (unsigned long long)index,
                       (unsigned long long)machine_applied(m));
        return HF_E_CORRUPT;
    }
    if (m->shard != config->shard) {
        (void)snprintf(why, size, "state in %s: it belongs to shard %u, not %u",
                       config->dir, m->shard, config->shard);
        return HF_E_INVALID_ARGUMENT;
    }
    return HF_OK;
}

int machine_open(const struct machine_config *config, struct machine **out, char *why,
                 size_t size)
{
    struct machine *m;
    uint64_t index;
    uint64_t term;
    int rc;

    CHECK(config->dir != NULL);
    if (is_missing(config->dir)) {
        rc = create(config, why, size);
        if (rc != HF_OK) {
            return rc;
        }
    }
    m = calloc(1, sizeof *m);
    if (m != NULL) {
        m->kinds = kind_counts_create();
    }
    if (m == NULL || m->kinds == NULL) {
        free(m);
        (void)snprintf(why, size, "out of memory");
        return HF_E_MEMORY_LOW;
    }
    arena_init(&m->arena, STEP(COMMAND_ARENA_BYTES));
    arena_init(&m->check_arena, STEP(COMMAND_ARENA_BYTES));
    arena_init(&m->merged_arena, STEP(COMMAND_ARENA_BYTES));
    match_ahead_init(&m->match_ahead);
    m->quota_bytes = config->quota_bytes;
    m->run_records = config->run_records;
    rc =
        store_open(config->dir, config->map_bytes, &m->store, &index, &term, why, size);
    if (rc == HF_OK) {
        rc = load(m, config, index, term, why, size);
    }
    if (rc != HF_OK) {
        if (m->store != NULL) {
            store_fail(m->store, rc);
        }
        machine_close(m);
        return rc;
    }
    m->record_failure = config->record_failure;
    m->failed = config->failed;
    m->message_damaged = config->message_damaged;
    m->lease_withheld = config->lease_withheld;
    m->quarantine = config->quarantine;
    m->owner = config->ctx;
    store_watch(m->store, activity_on_store_failure, m);
    machine_choose_layout(m);
    m->cost_exceeded = config->cost_exceeded;
    m->cost_exceeded_ctx = config->ctx;
    m->step_size = config->step_size != 0 ? config->step_size : COST_STEP_SIZE;
    m->durable = machine_applied(m);
    m->users_changed = machine_position(m);
    *out = m;
    return HF_OK;
}

void machine_close(struct machine *m)
{
    if (m == NULL) {
        return;
    }
    if (m->store != NULL) {
        store_watch(m->store, NULL, NULL);
        (void)machine_commit(
            m); /* a failed store commits nothing; the log has it all */
        store_close(m->store);
    }
    queue_table_done(&m->queues);
    policy_table_done(&m->policies);
    budget_table_done(&m->budgets);
    attempt_index_done(&m->attempts[0]);
    attempt_index_done(&m->attempts[1]);
    where_cache_done(&m->wheres);
    match_ahead_done(&m->match_ahead);
    free(m->kinds);
    arena_done(&m->arena);
    arena_done(&m->check_arena);
    arena_done(&m->merged_arena);
    op_buffer_done(&m->scratch);
    free(m);
}

uint64_t machine_applied(const struct machine *m)
{
    return m->between_steps ? m->applied - 1 : m->applied;
}

uint64_t machine_applied_term(const struct machine *m)
{
    return m->between_steps ? m->term_before : m->term;
}

struct op_stamp machine_stamp(const struct machine *m)
{
    return (struct op_stamp){.term = m->term, .index = m->applied};
}

int64_t machine_cluster_ms(const struct machine *m)
{
    return m->now_ms;
}

uint32_t machine_level(const struct machine *m)
{
    return m->level;
}

uint64_t machine_chain(const struct machine *m)
{
    return m->chain;
}

bool machine_is_new(const struct machine *m)
{
    return m->next_queue == 1;
}

/* ---- commit ---- */

bool machine_dirty(const struct machine *m)
{
    return m->dirty;
}

bool machine_prepare_commit(struct machine *m)
{
    uint64_t left = store_shed(m->store);

    if (left > 0) {
        return true;
    }
    /* Clients change queues again meanwhile: each pass must leave fewer, so that this ends. */
    if (m->queues.flushing.count == 0) {
        if (!STEP_HIT(FLUSH_QUEUES, m->queues.dirty.count > STEP(FLUSH_QUEUES)) ||
            (m->flush_pass != 0 && m->queues.dirty.count > m->flush_pass / 4 * 3)) {
            return false;
        }
        m->flush_pass = m->queues.dirty.count;
    }
    queue_table_flush_some(&m->queues, m->store, STEP(FLUSH_QUEUES));
    return store_trim(m->store) == HF_OK;
}

int machine_commit(struct machine *m)
{
    int rc;

    if (m->dirty && store_status(m->store) == HF_OK) {
        queue_table_flush(&m->queues, m->store);
        gone_flush(m);
        plan_flush(m);
        /* A checkpoint holds back the pages that its own commit freed: let that be a small
         * one. A failure sticks. */
        (void)store_commit(m->store);
        meta_store(m);
    }
    m->flush_pass = 0;
    rc = store_commit(m->store);
    if (rc == HF_OK) {
        m->dirty = false;
    }
    return rc;
}

int machine_checkpoint_now(struct machine *m)
{
    struct checkpoint *c;
    int rc = machine_checkpoint_begin(m, &c);

    if (rc == HF_OK) {
        rc = checkpoint_run(c);
        machine_checkpoint_end(m, c, rc == HF_OK);
    }
    return rc;
}

/* No cluster gives out ids this fast on average, and they stay below 2^53 until the year 2248. */
#define IDS_PER_MS 1024u

int machine_prepare_seed(struct machine *m, int64_t now_ms, uint32_t level)
{
    uint64_t first = (uint64_t)(now_ms > m->now_ms ? now_ms : m->now_ms) * IDS_PER_MS;

    m->next_id = first > m->next_id ? first : m->next_id;
    machine_raise_level(m, level);
    budget_book(m);
    m->dirty = true;
    return machine_checkpoint_now(m);
}

/* ---- checks and bounds ---- */

static int check_request(struct machine *m, const struct op_request *request,
                         struct op_error *error)
{
    if (frozen_check(m, request, &m->arena, error) != HF_OK ||
        quarantine_check(m, request, &m->arena, error) != HF_OK) {
        return error->status;
    }
    switch (request->op) {
#define X(name, member, ...)                                                           \
    case OP_##name:                                                                    \
        return check_##member(m, &request->member, error);
        COMMAND_MAP(X)
#undef X
    default:
        return HF_OK; /* it is not logged */
    }
}

int machine_check(struct machine *m, const struct op_request *request,
                  struct op_error *error)
{
    const struct activity_scope scope = activity_begin(m, request);
    struct arena applying = m->arena;
    int rc;

    memset(error, 0, sizeof *error);
    m->arena = m->check_arena;
    arena_reset(&m->arena); /* texts live until the next check */
    rc = request->level > m->level
             ? refuse(&m->arena, error, HF_E_UNSUPPORTED, "operation",
                      "not every node supports all fields of this %s: upgrade them "
                      "all, then run 'holdfast cluster upgrade'",
                      op_name(request->op))
             : check_request(m, request, error);
    m->check_arena = m->arena;
    m->arena = applying;
    activity_end(m, &scope);
    return rc;
}

struct store *machine_store(struct machine *m)
{
    return m->store;
}

bool machine_store_full(const struct machine *m)
{
    uint64_t map_room = store_room_bytes(m->store);
    uint64_t used = store_used_bytes(m->store);

    /* What is refused is sends. Acks, fires and deletes also take pages before they
     * give some back, so a quarter of what is there is kept for them. */
    if (m->quota_bytes != 0 && used >= m->quota_bytes) {
        return true;
    }
    return map_room < (map_room + used) / 4;
}

uint64_t machine_store_excess_bytes(const struct machine *m)
{
    uint64_t used = store_used_bytes(m->store);
    /* Not the room: removing messages gains none while a reader holds their pages. */
    uint64_t most = store_map_bytes(m->store) / 4 * 3;

    most = (m->quota_bytes != 0 && m->quota_bytes < most ? m->quota_bytes : most) / 4 * 3;
    return used > most ? used - most : 0;
}

uint64_t machine_store_bytes(const struct machine *m)
{
    return store_used_bytes(m->store);
}

uint64_t machine_store_writes(const struct machine *m)
{
    return store_writes_total(m->store);
}

uint64_t machine_filed_writes(const struct machine *m)
{
    return store_filed_writes_total(m->store);
}
