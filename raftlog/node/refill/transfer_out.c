/* transfer_out.c: the sender of a transfer; see transfer.h.
 *
 *   DIALLING -> BEGUN -> SENDING -> ENDED -> finished
 *
 * The export starts with the first READY, and runs beside the later states. Without an estimate,
 * EXPORTING comes before them all. A broken connection leads back to DIALLING.
 *
 * The export and at most one other job are on workers; while they run nothing is freed: a
 * failure is remembered and the end comes with their return. */
#include "raftlog/node/refill/transfer.h"

#include "proto/check.h"
#include "proto/bytes.h"
#include "raftlog/image/delta.h"
#include "raftlog/node/refill/spool.h"

#include <stdio.h>
#include <stdlib.h>

#define READY_BYTES 16u /* before the summary */
#define BURST_MS    100 /* of the rate limit */

enum out_state { OUT_EXPORTING, OUT_DIALLING, OUT_BEGUN, OUT_SENDING, OUT_ENDED };

struct transfer_out {
    struct transfer_out_config config;
    char address[LIMIT_ADDRESS + 1];
    char other[LIMIT_ADDRESS + 1];
    uint64_t id;
    enum out_state state;
    int status;
    bool ending;
    struct spool *spool;

    atomic_bool stop;
    bool exporting;
    uv_work_t export_work;
    int export_status;
    struct op_buffer summary;
    _Atomic uint64_t skipped;

    bool busy; /* another job is on a worker */
    uv_work_t work;
    int work_status;
    uint8_t *chunk; /* being read */
    uint64_t chunk_at;
    size_t chunk_len;

    struct peer_target *target;
    struct peer_link *link;
    bool accepted;  /* a READY has come */
    bool sized;     /* the receiver was told the exact size */
    uint64_t sent;  /* offsets in the stream */
    uint64_t acked;
    double budget; /* bytes that the rate limit allows now */
    int64_t budget_ms;
    int64_t begun_ms;
    int64_t heard_ms;
    int64_t alive_ms;
};

static int64_t out_now(const struct transfer_out *t)
{
    return (int64_t)uv_now(t->config.loop);
}

static void out_release(struct transfer_out *t)
{
    struct transfer_out_config config = t->config;
    int status = t->status;
    uint64_t bytes = t->sent;
    int64_t took_ms = out_now(t) - t->begun_ms;

    if (config.export != NULL) {
        machine_export_end(config.machine, config.export);
    }
    op_buffer_done(&t->summary);
    free(t);
    config.finished(config.ctx, status, bytes, took_ms);
}

static void out_close(uv_work_t *work)
{
    struct transfer_out *t = work->data;

    spool_close(t->spool);
}

static void out_was_closed(uv_work_t *work, int status)
{
    struct transfer_out *t = work->data;

    CHECK(status == 0);
    t->busy = false;
    t->spool = NULL;
}

/* A later tick releases the object, so that no caller finds it gone. */
static void out_end(struct transfer_out *t, int status)
{
    if (!t->ending) {
        t->ending = true;
        t->status = status;
        t->stop = true;
        spool_stop(t->spool);
    }
}

static void out_hang_up(struct transfer_out *t)
{
    if (t->link != NULL) {
        peer_link_set_data(t->link, NULL);
        t->link = NULL;
    }
    if (t->target != NULL) {
        peer_target_drop(t->target);
        t->target = NULL;
    }
}

static void out_dial(struct transfer_out *t)
{
    t->state = OUT_DIALLING;
    t->heard_ms = out_now(t);
    t->target = peer_target_add(t->config.net, &t->config.to, t->address);
    if (t->target == NULL) {
        out_end(t, HF_E_MEMORY_LOW);
        return;
    }
    peer_target_also(t->target, t->other);
}

/* ---- sending ---- */

static void out_send_next(struct transfer_out *t);

static void out_acknowledge(struct transfer_out *t, uint64_t offset)
{
    t->acked = offset;
    spool_release(t->spool, offset);
}

static void out_read(uv_work_t *work)
{
    struct transfer_out *t = work->data;

    t->work_status = spool_read(t->spool, t->chunk_at, t->chunk, t->chunk_len);
}

static void out_was_read(uv_work_t *work, int status)
{
    struct transfer_out *t = work->data;
    uint8_t *chunk = t->chunk;

    CHECK(status == 0);
    t->busy = false;
    t->chunk = NULL;
    if (t->work_status != HF_OK) {
        out_end(t, t->work_status);
    }
    if (t->ending || t->state != OUT_SENDING || t->chunk_at != t->sent) {
        free(chunk); /* the connection broke meanwhile */
        return;
    }
    t->sent += t->chunk_len;
    *t->config.sent_bytes += t->chunk_len;
    if (peer_link_send(t->link, TRANSFER_DATA, chunk, t->chunk_len) == HF_OK) {
        out_send_next(t); /* else the link is closing */
    }
}

/* How many of these bytes the rate limit lets go now. A chunk is small enough that the next one
 * follows within a second. */
static uint64_t out_allowance(struct transfer_out *t, uint64_t bytes)
{
    double per_ms = (double)*t->config.rate / 1000;
    double burst = per_ms * BURST_MS + 1;

    t->budget += per_ms * (double)(out_now(t) - t->budget_ms);
    t->budget = t->budget < burst ? t->budget : burst;
    t->budget_ms = out_now(t);
    if (*t->config.rate == 0) {
        return bytes;
    }
    if (t->budget < 0) {
        return 0;
    }
    bytes = (double)bytes < burst ? bytes : (uint64_t)burst;
    t->budget -= (double)bytes;
    return bytes;
}

/* Go on while the socket takes it: one chunk is read ahead of what is unsent. */
static void out_send_next(struct transfer_out *t)
{
    uint64_t left;

    if (t->busy || t->ending || t->state != OUT_SENDING ||
        peer_link_unsent(t->link) > 2 * TRANSFER_CHUNK_BYTES) {
        return;
    }
    left = spool_written_bytes(t->spool) - t->sent;
    if (!t->exporting && !t->sized) {
        t->sized = true;
        transfer_send_number(t->link, TRANSFER_SKIPPED, t->skipped);
        transfer_send_number(t->link, TRANSFER_SIZE, t->sent + left);
    }
    if (!t->exporting && left == 0) {
        t->state = OUT_ENDED;
        transfer_send_number(t->link, TRANSFER_END, t->sent);
        return;
    }
    t->chunk_at = t->sent;
    t->chunk_len =
        out_allowance(t, left < TRANSFER_CHUNK_BYTES ? left : TRANSFER_CHUNK_BYTES);
    if (t->chunk_len == 0) {
        return; /* the next tick looks again */
    }
    t->chunk = malloc(t->chunk_len);
    if (t->chunk == NULL) {
        out_end(t, HF_E_MEMORY_LOW);
        return;
    }
    t->busy = true;
    CHECK(uv_queue_work(t->config.loop, &t->work, out_read, out_was_read) == 0);
}

/* ---- the export ---- */

static void out_export(uv_work_t *work)
{
    struct transfer_out *t = work->data;
    struct export_target target = {
        .write = spool_write,
        .ctx = t->spool,
        .stop = &t->stop,
        /* An interrupted import loses its last chunk. */
        .chunk_bytes = t->config.estimate / 128,
        .summary = slice_of(t->summary.data, t->summary.len),
        .skipped_bytes = &t->skipped,
    };

    t->export_status = export_send(t->config.export, &target);
}

static void out_exported(uv_work_t *work, int status)
{
    struct transfer_out *t = work->data;

    CHECK(status == 0);
    t->exporting = false;
    machine_export_end(t->config.machine, t->config.export);
    t->config.export = NULL;
    if (t->export_status != HF_OK) {
        out_end(t, t->export_status);
    }
    if (!t->ending && t->state == OUT_EXPORTING) {
        out_dial(t);
    }
    out_send_next(t);
}

static void out_start_export(struct transfer_out *t)
{
    t->exporting = true;
    CHECK(uv_queue_work(t->config.loop, &t->export_work, out_export, out_exported) ==
          0);
}

/* ---- the owner's calls ---- */

int transfer_out_start(const struct transfer_out_config *config,
                       struct transfer_out **out)
{
    struct transfer_out *t = calloc(1, sizeof *t);
    int rc = t == NULL ? HF_E_MEMORY_LOW : spool_open(config->dir, &t->spool);

    if (rc != HF_OK) {
        free(t);
        return rc;
    }
    t->config = *config;
    (void)snprintf(t->address, sizeof t->address, "%s", config->address);
    (void)snprintf(t->other, sizeof t->other, "%s", config->other);
    t->config.address = t->address;
    t->config.other = t->other;
    /* It only tells the transfers of one node apart. */
    t->id = uv_hrtime() | 1;
    t->begun_ms = t->budget_ms = out_now(t);
    t->work.data = t->export_work.data = t;
    if (config->estimate != 0) {
        out_dial(t);
    } else {
        spool_spill(t->spool);
        out_start_export(t);
    }
    *out = t;
    return HF_OK;
}

void transfer_out_cancel(struct transfer_out *t, int status)
{
    out_end(t, status);
}

void transfer_out_spill(struct transfer_out *t)
{
    if (!t->accepted && t->config.estimate != 0) {
        out_end(t, HF_E_TIMEOUT); /* the export cannot start without the summary */
    } else if (!t->ending) {
        spool_spill(t->spool);
    }
}

bool transfer_out_waits(const struct transfer_out *t)
{
    return !t->accepted && t->state < OUT_BEGUN;
}

bool transfer_out_reads(const struct transfer_out *t)
{
    return t->config.export != NULL;
}

bool transfer_out_ends(const struct transfer_out *t)
{
    return t->ending;
}

void transfer_out_tick(struct transfer_out *t)
{
    int64_t now = out_now(t);

    if (t->state != OUT_EXPORTING && now - t->heard_ms > TRANSFER_SILENCE_MS) {
        out_end(t, HF_E_TIMEOUT);
    }
    if (!t->ending) {
        if (t->state == OUT_SENDING && now - t->alive_ms >= TRANSFER_ALIVE_MS) {
            t->alive_ms = now;
            transfer_send_number(t->link, TRANSFER_SKIPPED, t->skipped);
        }
        out_send_next(t);
        return;
    }
    out_hang_up(t);
    if (t->busy || t->exporting) {
        return;
    }
    if (t->spool != NULL) {
        t->busy = true;
        CHECK(uv_queue_work(t->config.loop, &t->work, out_close, out_was_closed) == 0);
        return;
    }
    out_release(t);
}

/* ---- the link ---- */

struct peer_target *transfer_out_target(const struct transfer_out *t)
{
    return t->target;
}

void transfer_out_opened(struct transfer_out *t, struct peer_link *l)
{
    struct transfer_begin begin = {
        .term = t->config.term, .mark = t->config.mark, .id = t->id};
    uint8_t payload[TRANSFER_BEGIN_BYTES];
    size_t len;

    if (t->ending || t->state != OUT_DIALLING) {
        peer_link_close(l);
        return;
    }
    t->link = l;
    peer_link_set_data(l, t);
    t->state = OUT_BEGUN;
    t->heard_ms = out_now(t);
    t->sized = t->config.estimate == 0;
    if (t->accepted) {
        transfer_send_number(l, TRANSFER_RESUME, t->id);
        return;
    }
    begin.bytes = t->sized ? spool_written_bytes(t->spool)
                           : t->config.estimate | TRANSFER_ESTIMATED;
    len = transfer_encode_begin(&begin, payload, sizeof payload);
    CHECK(len > 0);
    transfer_send_small(l, TRANSFER_BEGIN, payload, len);
}

static int out_ready(struct transfer_out *t, struct slice payload)
{
    struct bytes_reader in = {.data = payload.data, .len = payload.len};
    uint64_t id = bytes_read_u64(&in);
    uint64_t offset = bytes_read_u64(&in);

    if (in.failed || id != t->id || offset < t->acked || offset > t->sent ||
        payload.len > READY_BYTES + DELTA_SUMMARY_MAX) {
        return HF_E_PROTOCOL;
    }
    t->sent = offset;
    out_acknowledge(t, offset);
    if (!t->accepted && t->config.estimate != 0) {
        if (payload.len > READY_BYTES) {
            op_buffer_append(&t->summary, payload.data + READY_BYTES,
                             payload.len - READY_BYTES); /* without it, all is sent */
        }
        out_start_export(t);
    }
    t->accepted = true;
    t->state = OUT_SENDING;
    out_send_next(t);
    return HF_OK;
}

static int out_frame(struct transfer_out *t, uint32_t type, struct slice payload)
{
    if (type == TRANSFER_READY && t->state == OUT_BEGUN) {
        return out_ready(t, payload);
    }
    if (type == TRANSFER_ACK && t->state >= OUT_SENDING && payload.len >= 8 &&
        bytes_get_u64(payload.data) >= t->acked &&
        bytes_get_u64(payload.data) <= t->sent) {
        out_acknowledge(t, bytes_get_u64(payload.data));
        out_send_next(t);
        return HF_OK;
    }
    if (type == TRANSFER_DONE && payload.len == 4) {
        int status = status_from_wire(bytes_get_u32(payload.data));
        bool all_sent =
            t->accepted && !t->exporting && t->sent == spool_written_bytes(t->spool);

        out_end(t, !all_sent && status == HF_OK ? HF_E_PROTOCOL : status);
        return HF_OK;
    }
    return type == TRANSFER_WORKING ? HF_OK : HF_E_PROTOCOL;
}

int transfer_out_frame(struct transfer_out *t, uint32_t type, struct slice payload)
{
    int rc = t->ending ? HF_OK : out_frame(t, type, payload);

    t->heard_ms = out_now(t);
    if (rc != HF_OK) {
        out_end(t, rc);
    }
    return rc;
}

void transfer_out_drained(struct transfer_out *t)
{
    out_send_next(t);
}

void transfer_out_closed(struct transfer_out *t)
{
    t->link = NULL;
    t->state = OUT_DIALLING; /* the target dials again */
    if (!t->accepted) {
        out_end(t, HF_E_CLOSED);
    }
}
