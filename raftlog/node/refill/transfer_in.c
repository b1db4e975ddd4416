/* transfer_in.c: the receiver of a transfer; see transfer.h.
 *
 *   IDLE -> PREPARING -> RECEIVING -> STAGED -> finished
 *
 * The loop writes what arrives into a pipe, and a worker imports what it reads from it. When a
 * stream is abandoned, the pipe is closed, and the import keeps what it has: the state is IDLE
 * again. After the next BEGIN, PREPARING waits for the worker and has it write a summary.
 *
 * While the worker runs nothing is freed: a failure closes the pipe, and the end comes with the
 * worker's return. */
#include "raftlog/node/refill/transfer.h"

#include "proto/check.h"
#include "proto/bytes.h"
#include "raftlog/image/stream.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define RATE_SECONDS 5 /* the rate is a moving average over about this time */

enum in_state { IN_IDLE, IN_PREPARING, IN_RECEIVING, IN_STAGED };

/* What belongs to one BEGIN. */
struct in_stream {
    uint64_t sender;
    struct transfer_begin begin;
    bool estimated; /* SIZE has yet to correct begin.bytes */
    bool ended;     /* END was received */
    bool imported;  /* the worker took the whole stream */
    uint64_t received;
    uint64_t skipped;
    uint64_t rate;
    uint64_t rate_bytes; /* received and skipped at rate_ms */
    int64_t rate_ms;
};

struct transfer_in {
    struct transfer_in_config config;
    enum in_state state;
    int status;
    bool ending;
    char why[256];
    struct in_stream stream;
    uint64_t room_bytes;

    struct peer_link *link;
    bool greeted; /* the link has brought BEGIN or RESUME */
    int64_t working_ms;
    int64_t heard_ms;

    bool busy; /* a job is on a worker, and owns the members of this group */
    uv_work_t work;
    struct import *import;
    int work_status;
    char work_why[256];
    uint64_t import_index;
    uint64_t import_term;
    struct op_buffer summary;
    int read_fd; /* the worker's end of the pipe */

    atomic_bool stop;
    uint64_t kept_bytes; /* by the import, from earlier streams */
    bool summarized;     /* `summary` describes them */
    uv_pipe_t pipe;      /* the loop's end */
    bool pipe_open;
    bool pipe_closing;
    uint32_t chunks; /* received, not in the pipe yet */
};

struct in_write {
    uv_write_t request;
    struct transfer_in *transfer;
    uint8_t data[]; /* one chunk */
};

static int64_t in_now(const struct transfer_in *t)
{
    return (int64_t)uv_now(t->config.loop);
}

static void in_end(struct transfer_in *t, int status, const char *why)
{
    if (!t->ending) {
        t->ending = true;
        t->stop = true;
        t->status = status;
        (void)snprintf(t->why, sizeof t->why, "%s", why);
    }
}

static void in_run(struct transfer_in *t, uv_work_cb run, uv_after_work_cb after)
{
    CHECK(!t->busy);
    t->busy = true;
    CHECK(uv_queue_work(t->config.loop, &t->work, run, after) == 0);
}

/* Tell the sender the outcome, and forget its link. */
static void in_hang_up(struct transfer_in *t, int status)
{
    struct peer_link *l = t->link;
    uint8_t payload[4];

    if (l == NULL) {
        return;
    }
    t->link = NULL;
    bytes_put_u32(payload, (uint32_t)-status);
    peer_link_set_data(l, NULL);
    transfer_send_small(l, TRANSFER_DONE, payload, sizeof payload);
    if (status != HF_OK) {
        peer_link_close(l);
    }
}

/* ---- the pipe: the loop writes what came, a worker imports what it reads ---- */

static void in_import(uv_work_t *work)
{
    struct transfer_in *t = work->data;

    t->work_status = import_run(t->import, t->read_fd, &t->import_index,
                                &t->import_term, t->work_why, sizeof t->work_why);
    (void)close(t->read_fd); /* the loop's writes fail from here on, if there are any */
}

static void in_maybe_staged(struct transfer_in *t)
{
    struct in_stream *s = &t->stream;

    if (t->state == IN_RECEIVING && s->ended && s->imported && !t->ending) {
        t->state = IN_STAGED;
        t->config.staged(t->config.ctx, s->begin.term, &s->begin.mark);
    }
}

static void in_was_imported(uv_work_t *work, int status)
{
    struct transfer_in *t = work->data;
    const struct snapshot_mark *mark = &t->stream.begin.mark;

    CHECK(status == 0);
    t->busy = false;
    t->kept_bytes = import_kept_bytes(t->import);
    if (t->ending) {
        return;
    }
    if (t->work_status == HF_E_CLOSED && t->state != IN_RECEIVING) {
        t->config.interrupted(t->config.ctx, t->kept_bytes);
    } else if (t->work_status != HF_OK) {
        in_end(t, t->work_status, t->work_why);
    } else if (t->state != IN_RECEIVING) {
        in_end(t, HF_E_CLOSED, "the sender did not confirm its end");
    } else if (t->import_index != mark->index || t->import_term != mark->term) {
        in_end(t, HF_E_CORRUPT, "the snapshot does not have the announced index");
    } else {
        t->stream.imported = true;
        in_maybe_staged(t);
    }
}

static void in_on_pipe_closed(uv_handle_t *handle)
{
    struct transfer_in *t = handle->data;

    t->pipe_open = false;
}

/* The worker reads the end of the stream when it has read what is in the pipe. */
static void in_close_pipe(struct transfer_in *t)
{
    if (t->pipe_open && !t->pipe_closing) {
        t->pipe_closing = true;
        uv_close((uv_handle_t *)&t->pipe, in_on_pipe_closed);
    }
}

static void in_on_written(uv_write_t *request, int status)
{
    struct in_write *w = (struct in_write *)request;
    struct transfer_in *t = w->transfer;

    free(w);
    t->chunks--;
    if (t->ending || t->state != IN_RECEIVING) {
        return;
    }
    t->heard_ms = in_now(t); /* the sender had to wait for this */
    if (status < 0) {
        /* The importing worker gave up; it says why when it returns. */
        in_close_pipe(t);
    } else if (t->link != NULL && t->chunks < TRANSFER_CHUNKS) {
        peer_link_resume(t->link);
    }
}

static int in_open_pipe(struct transfer_in *t)
{
    int fds[2];

    if (pipe2(fds, O_CLOEXEC) != 0) {
        return HF_E_IO;
    }
    (void)fcntl(fds[1], F_SETPIPE_SZ,
                (int)TRANSFER_CHUNK_BYTES); /* smaller is slower */
    CHECK(uv_pipe_init(t->config.loop, &t->pipe, 0) == 0);
    CHECK(uv_pipe_open(&t->pipe, fds[1]) == 0);
    t->pipe.data = t;
    t->pipe_open = true;
    t->pipe_closing = false;
    t->read_fd = fds[0];
    in_run(t, in_import, in_was_imported);
    return HF_OK;
}

static bool in_is_quiet(const struct transfer_in *t)
{
    return !t->busy && !t->pipe_open && t->chunks == 0;
}

/* Nothing more is needed of the sender. */
static bool in_is_complete(const struct transfer_in *t)
{
    return t->stream.ended || t->stream.imported;
}

/* The stream will not go on. */
static void in_give_up_stream(struct transfer_in *t)
{
    CHECK(!t->stream.imported);
    in_close_pipe(t);
    t->state = IN_IDLE;
}

/* ---- from BEGIN to READY ---- */

static void in_send_ready(struct transfer_in *t, struct slice summary)
{
    uint8_t *payload = malloc(16 + (size_t)summary.len);

    if (payload == NULL) {
        peer_link_close(t->link);
        return;
    }
    bytes_put_u64(payload, t->stream.begin.id);
    bytes_put_u64(payload + 8, t->stream.received);
    if (summary.len > 0) {
        memcpy(payload + 16, summary.data, summary.len);
    }
    /* If this fails, the link is closing. */
    (void)peer_link_send(t->link, TRANSFER_READY, payload, 16 + (size_t)summary.len);
}

static void in_summarize(uv_work_t *work)
{
    struct transfer_in *t = work->data;

    t->work_status = import_summarize(t->import, &t->stop, &t->summary);
}

static void in_was_summarized(uv_work_t *work, int status)
{
    struct transfer_in *t = work->data;

    CHECK(status == 0);
    t->busy = false;
    t->summarized = true;
    if (t->work_status != HF_OK) {
        in_end(t, t->work_status, "the part that was received earlier cannot be read");
    }
}

static void in_prepare(struct transfer_in *t)
{
    struct in_stream *s = &t->stream;

    if (t->state != IN_PREPARING || t->ending || !in_is_quiet(t)) {
        return;
    }
    if (t->kept_bytes > 0 && s->estimated && !t->summarized) {
        in_run(t, in_summarize, in_was_summarized);
        return;
    }
    if (in_open_pipe(t) != HF_OK) {
        in_end(t, HF_E_IO, "out of file descriptors for a pipe");
        return;
    }
    t->state = IN_RECEIVING;
    t->heard_ms = s->rate_ms = in_now(t);
    in_send_ready(t, slice_of(t->summary.data, t->summary.len));
    op_buffer_done(&t->summary);
    t->summarized = false;
}

/* As a store, a state takes some more room than its stream. */
uint64_t transfer_in_capacity_bytes(uint64_t room_bytes)
{
    return room_bytes - room_bytes / 5;
}

/* Ends the transfer if a stream of this length has no room. */
static bool in_fits(struct transfer_in *t, uint64_t bytes)
{
    if (bytes > transfer_in_capacity_bytes(t->room_bytes)) {
        in_end(t, HF_E_DISK_LOW,
               "there is no room for it next to the current state: free space, or "
               "drain queues until the cluster's data fits this disk");
    }
    return !t->ending;
}

static int in_begin(struct transfer_in *t, struct slice payload)
{
    struct in_stream s = {.sender = peer_link_raft_id(t->link)};
    int rc = transfer_decode_begin(payload, &s.begin);

    if (rc != HF_OK) {
        return rc;
    }
    if (in_is_complete(t)) {
        in_hang_up(t, HF_E_CONFLICT);
        return HF_OK;
    }
    s.estimated = (s.begin.bytes & TRANSFER_ESTIMATED) != 0;
    s.begin.bytes &= ~TRANSFER_ESTIMATED;
    in_give_up_stream(t);
    t->stream = s;
    t->state = IN_PREPARING;
    t->greeted = true;
    if (in_fits(t, s.begin.bytes)) {
        in_prepare(t);
    }
    return HF_OK;
}

static void in_resume(struct transfer_in *t, uint64_t id)
{
    if (t->state < IN_RECEIVING || id != t->stream.begin.id ||
        peer_link_raft_id(t->link) != t->stream.sender) {
        in_hang_up(t, HF_E_CLOSED);
        return;
    }
    t->greeted = true;
    in_send_ready(t, slice_of(NULL, 0));
}

/* ---- the stream ---- */

static int in_data(struct transfer_in *t, struct slice payload)
{
    struct in_stream *s = &t->stream;
    struct in_write *w;
    uv_buf_t buf;

    if (s->ended || payload.len == 0 || payload.len > TRANSFER_CHUNK_BYTES ||
        (!s->estimated && s->received + payload.len > s->begin.bytes)) {
        return HF_E_PROTOCOL;
    }
    s->received += payload.len;
    if (t->pipe_closing || !in_fits(t, s->received)) {
        return HF_OK; /* the import has failed, or was abandoned */
    }
    w = malloc(sizeof *w + payload.len);
    if (w == NULL) {
        in_end(t, HF_E_MEMORY_LOW, "out of memory");
        return HF_OK;
    }
    w->transfer = t;
    memcpy(w->data, payload.data, payload.len);
    buf = uv_buf_init((char *)w->data, payload.len);
    CHECK(uv_write(&w->request, (uv_stream_t *)&t->pipe, &buf, 1, in_on_written) == 0);
    t->chunks++;
    transfer_send_number(t->link, TRANSFER_ACK, s->received);
    if (t->chunks >= TRANSFER_CHUNKS) {
        peer_link_pause(t->link);
    }
    return HF_OK;
}

/* After RESUME, SIZE and END may come a second time. */
static int in_number(struct transfer_in *t, uint32_t type, uint64_t number)
{
    struct in_stream *s = &t->stream;

    if (type == TRANSFER_SKIPPED && number >= s->skipped &&
        number < TRANSFER_ESTIMATED) {
        s->skipped = number;
        return HF_OK;
    }
    if (type == TRANSFER_SIZE &&
        (s->estimated ? number >= s->received : number == s->begin.bytes)) {
        s->estimated = false;
        s->begin.bytes = number;
        (void)in_fits(t, number); /* it ends the transfer if need be */
        return HF_OK;
    }
    if (type == TRANSFER_END && !s->estimated && number == s->begin.bytes &&
        number == s->received) {
        s->ended = true;
        in_maybe_staged(t);
        return HF_OK;
    }
    return HF_E_PROTOCOL;
}

int transfer_in_frame(struct transfer_in *t, uint32_t type, struct slice payload)
{
    bool flows = t->greeted && t->state >= IN_RECEIVING;

    if (t->ending) {
        return HF_OK;
    }
    t->heard_ms = in_now(t);
    if (type == TRANSFER_BEGIN && !t->greeted) {
        return in_begin(t, payload);
    }
    if (type == TRANSFER_RESUME && !t->greeted && payload.len >= 8) {
        in_resume(t, bytes_get_u64(payload.data));
        return HF_OK;
    }
    if (type == TRANSFER_DATA && flows) {
        return in_data(t, payload);
    }
    return flows && payload.len >= 8 ? in_number(t, type, bytes_get_u64(payload.data))
                                     : HF_E_PROTOCOL;
}

/* ---- links ---- */

/* A sender is at work, or has done its part. */
static bool in_is_active(const struct transfer_in *t)
{
    return t->state != IN_IDLE &&
           (t->state == IN_PREPARING || in_is_complete(t) || t->chunks > 0 ||
            in_now(t) - t->heard_ms <= TRANSFER_STALL_MS);
}

bool transfer_in_admits(const struct transfer_in *t, uint64_t raft_id)
{
    return !t->ending && (!in_is_active(t) || raft_id == t->stream.sender);
}

void transfer_in_closed(struct transfer_in *t)
{
    t->link = NULL;
    if (t->state == IN_PREPARING) {
        in_give_up_stream(t);
    }
}

static void in_drop_link(struct transfer_in *t)
{
    if (t->link != NULL) {
        peer_link_set_data(t->link, NULL);
        peer_link_close(t->link);
        transfer_in_closed(t);
    }
}

void transfer_in_opened(struct transfer_in *t, struct peer_link *l, uint64_t room_bytes)
{
    in_drop_link(t);
    t->link = l;
    t->greeted = false;
    t->heard_ms = in_now(t);
    /* The part that is here already has its room. */
    t->room_bytes = t->state == IN_IDLE ? room_bytes + t->kept_bytes : t->room_bytes;
    peer_link_set_data(l, t);
}

/* ---- the owner's calls ---- */

int transfer_in_start(const struct transfer_in_config *config, struct transfer_in **out)
{
    struct transfer_in *t = calloc(1, sizeof *t);
    struct import *import = import_new(config->state_dir);

    if (t == NULL || import == NULL) {
        free(t);
        import_free(import);
        return HF_E_MEMORY_LOW;
    }
    t->config = *config;
    t->config.state_dir = NULL; /* the import has a copy */
    t->import = import;
    t->work.data = t;
    t->working_ms = t->heard_ms = in_now(t);
    *out = t;
    return HF_OK;
}

void transfer_in_cancel(struct transfer_in *t, int status, const char *why)
{
    in_end(t, status, why);
}

void transfer_in_answer(struct transfer_in *t, int status)
{
    CHECK(t->state == IN_STAGED);

    in_end(t, status, status == HF_OK ? "" : "the snapshot is no longer needed");
}

struct transfer_progress transfer_in_progress(const struct transfer_in *t)
{
    const struct in_stream *s = &t->stream;
    uint64_t bytes = s->received + s->skipped;
    uint64_t total = s->begin.bytes + (s->estimated ? 0 : s->skipped);

    return (struct transfer_progress){
        .sender = s->sender,
        .active = in_is_active(t) && t->status == HF_OK,
        .index = s->begin.mark.index,
        .bytes = bytes,
        .kept = t->kept_bytes,
        .total = total > bytes ? total : bytes,
        .rate = s->rate,
    };
}

static void in_free_import(uv_work_t *work)
{
    struct transfer_in *t = work->data;

    import_free(t->import);
}

static void in_was_freed(uv_work_t *work, int status)
{
    struct transfer_in *t = work->data;

    CHECK(status == 0);
    t->busy = false;
    t->import = NULL;
}

static void in_wind_up(struct transfer_in *t)
{
    in_close_pipe(t);
    in_hang_up(t, t->status);
    if (!in_is_quiet(t)) {
        return;
    }
    if (t->import != NULL) {
        in_run(t, in_free_import, in_was_freed);
        return;
    }
    t->config.finished(t->config.ctx, t->status, t->why);
    op_buffer_done(&t->summary);
    free(t);
}

static void in_measure_rate(struct in_stream *s, int64_t now)
{
    uint64_t bytes = s->received + s->skipped;
    uint64_t rate;

    if (now - s->rate_ms < 1000) {
        return;
    }
    rate = (bytes - s->rate_bytes) * 1000 / (uint64_t)(now - s->rate_ms);
    s->rate = s->rate_bytes == 0 ? rate
                                 : (s->rate * (RATE_SECONDS - 1) + rate) / RATE_SECONDS;
    s->rate_bytes = bytes;
    s->rate_ms = now;
}

static void in_watch(struct transfer_in *t, int64_t now)
{
    if (t->stream.imported && now - t->heard_ms > TRANSFER_STALL_MS) {
        t->stream.ended = true; /* the stream's own trailer has proved it */
        in_maybe_staged(t);
    }
    if (t->stream.ended && t->chunks == 0) {
        in_close_pipe(t);
    }
    if (!in_is_active(t) && now - t->heard_ms > TRANSFER_SILENCE_MS) {
        in_drop_link(t);
        in_give_up_stream(t);
    }
    if (t->state != IN_IDLE || t->link != NULL || !in_is_quiet(t)) {
        return;
    }
    if (t->kept_bytes == 0) {
        in_end(t, HF_E_CLOSED, "");
    } else if (now - t->heard_ms > TRANSFER_KEEP_MS) {
        in_end(t, HF_E_TIMEOUT, "no node has sent the rest of it");
    }
}

void transfer_in_tick(struct transfer_in *t)
{
    int64_t now = in_now(t);

    if (t->ending) {
        in_wind_up(t);
        return;
    }
    in_prepare(t);
    in_watch(t, now);
    if (t->state >= IN_RECEIVING) {
        in_measure_rate(&t->stream, now);
    }
    if (t->link != NULL && t->greeted && now - t->working_ms >= TRANSFER_ALIVE_MS) {
        t->working_ms = now;
        transfer_send_small(t->link, TRANSFER_WORKING, NULL, 0);
    }
}
