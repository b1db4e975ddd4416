/* tool_archive_resend.c: see tool_archive_resend.h. */
#include "broker/tool/archive/tool_archive_resend.h"

#include "proto/bytes.h"
#include "proto/crc32c.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/file.h>
#include <unistd.h>

/* The progress file is rewritten in place, and fits into one sector:
 *     0  u32 CRC-32C of the rest    4  u8 version    5  u8 in doubt    6  u8 finished
 *     8  u32 epoch   12  u64 sequence   20  u64 next   28  session   44  stored
 * The version also stands for the order of a plan and for how it is cut into batches. */
#define PROGRESS_VERSION 1u
#define PROGRESS_LEN     (44u + LIMIT_BATCH / 8)
#define BATCH_BYTES      (512u << 10)
#define BATCH_ARENA      (64u << 20)

int resend_ask(struct tool *t, const struct op_request *request,
               struct client_answer **answer, struct hf_error *error)
{
    struct client_call *call = client_call_new(request->op);

    if (call == NULL) {
        (void)client_out_of_memory(error);
        return HF_E_MEMORY_LOW;
    }
    call->request = *request;
    call->read = !op_is_logged(request->op);
    call->whole = true;
    return answer != NULL ? client_ask(t->client, call, NULL, answer, error)
                          : client_ask_numbers(t->client, call, NULL, error);
}

int resend_show(struct tool *t, bool topic, const char *name,
                struct client_answer **answer, struct hf_error *error)
{
    const struct op_request of_topic = {.op = OP_TOPIC_SHOW,
                                        .topic_show.topic = slice_text(name)};
    const struct op_request of_queue = {.op = OP_QUEUE_SHOW,
                                        .queue_show = {slice_text(name)}};

    return resend_ask(t, topic ? &of_topic : &of_queue, answer, error);
}

/* ---- the progress file ---- */

static int fail_file(const struct resend *r, const char *problem, const char *remedy)
{
    char why[sizeof r->path + 128];

    (void)snprintf(why, sizeof why, "the progress file %s: %s", r->path, problem);
    return tool_failed(r->tool, why, remedy);
}

static int save(struct resend *r)
{
    const struct resend_progress *p = &r->progress;
    uint8_t at[PROGRESS_LEN] = {[4] = PROGRESS_VERSION, p->in_doubt, p->finished};

    bytes_put_u32(at + 8, p->epoch);
    bytes_put_u64(at + 12, p->sequence);
    bytes_put_u64(at + 20, p->next);
    memcpy(at + 28, p->session, sizeof p->session);
    memcpy(at + 44, p->stored, sizeof p->stored);
    bytes_put_u32(at, crc32c(0, at + 4, sizeof at - 4));
    errno = ENOSPC; /* A short write sets none. */
    return pwrite(r->fd, at, sizeof at, 0) == (ssize_t)sizeof at && fsync(r->fd) == 0
               ? TOOL_DONE
               : fail_file(r, strerror(errno),
                           "check the disk, and run the command again");
}

static int load(struct resend *r, bool again)
{
    struct resend_progress *p = &r->progress;
    uint8_t at[PROGRESS_LEN];
    ssize_t len = pread(r->fd, at, sizeof at, 0);

    if (len == 0) {
        return TOOL_DONE;
    }
    if (len != (ssize_t)sizeof at ||
        bytes_get_u32(at) != crc32c(0, at + 4, sizeof at - 4) ||
        at[4] != PROGRESS_VERSION) {
        return again ? TOOL_DONE
                     : fail_file(
                           r, "it is damaged, or from another version",
                           "add --again to start over, which sends the messages of the "
                           "earlier run once more");
    }
    p->in_doubt = at[5] != 0;
    p->finished = at[6] != 0;
    p->epoch = bytes_get_u32(at + 8);
    p->sequence = bytes_get_u64(at + 12);
    p->next = bytes_get_u64(at + 20);
    memcpy(p->session, at + 28, sizeof p->session);
    memcpy(p->stored, at + 44, sizeof p->stored);
    return TOOL_DONE;
}

static int open_file(struct resend *r, bool again)
{
    const int mode = r->dry_run ? O_RDONLY : r->remembers ? O_RDWR : O_RDWR | O_CREAT;

    r->fd = open(r->path, mode | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (r->fd < 0 && (mode & O_CREAT) == 0 && errno == ENOENT) {
        return TOOL_DONE;
    }
    if (r->fd >= 0 && r->dry_run) {
        return load(r, again);
    }
    if (r->fd < 0 || !archive_sync_parent(r->path)) {
        return fail_file(
            r, strerror(errno),
            "run this as a user who can write it, because it records earlier runs");
    }
    if (flock(r->fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return fail_file(r, "another run of this recovery has it", "wait for that one");
    }
    return load(r, again);
}

/* ---- the progress in the cluster ---- */

static int stop_at(struct resend *r, const struct hf_error *error)
{
    int code = tool_refused(r->tool, r->queue, error);

    fprintf(stderr,
            "holdfast: archive recover: stopped after %" PRIu64 " of %" PRIu64
            " messages: run the same command again to continue\n",
            r->progress.next, r->total);
    return code;
}

static int ask_recover(struct resend *r, struct op_recover op,
                       struct op_recover_reply *recorded, struct hf_error *error)
{
    struct client_answer *answer;
    int rc;

    op.queue = slice_text(r->queue);
    op.hash = slice_of(r->hash, sizeof r->hash);
    op.route_when_due = r->to_topic;
    rc = resend_ask(r->tool, &(struct op_request){.op = OP_RECOVER, .recover = op},
                    &answer, error);
    if (rc == HF_OK) {
        *recorded = answer->reply.recover;
        r->progress.next = recorded->offset;
        r->progress.finished = recorded->done;
        if (recorded->count > 0 &&
            (rc = recorded->results[recorded->count - 1].error.status) != HF_OK) {
            client_error_from_op(error, &recorded->results[recorded->count - 1].error);
        }
        client_answer_free(answer);
    }
    return rc;
}

/* Send the progress with the last `count` messages of the batch. Another run may be further.
 * Each timer passes all filters of its topic, so only as many are sent as any publish may have. */
static int advance(struct resend *r, uint32_t count)
{
    const uint32_t most = r->to_topic ? LIMIT_SMALL_PUBLISH : LIMIT_BATCH;
    const struct op_recover op = {
        .epoch = r->epoch,
        .total = r->total,
        .offset = r->progress.finished ? r->total : r->progress.next,
        .entries = count > 0 ? r->entries + (r->batch.count - count) : NULL,
        .count = count < most ? count : most,
        .park = r->batch.park,
        .done = r->progress.finished};
    struct op_recover_reply recorded;
    struct hf_error error;

    if (ask_recover(r, op, &recorded, &error) != HF_OK) {
        return stop_at(r, &error);
    }
    progress_report(r->tool->progress, r->progress.next, r->total);
    return recorded.epoch == op.epoch && recorded.total == op.total &&
                   recorded.offset >= op.offset
               ? TOOL_DONE
               : tool_failed(r->tool, "another run has started this recovery over",
                             "let that one finish");
}

/* After a batch of the progress file, and at the start. */
static int hand_over(struct resend *r, uint32_t epoch)
{
    if (!r->remembers || r->progress.in_doubt ||
        !bytes_are_zero(r->progress.stored, sizeof r->progress.stored)) {
        return TOOL_DONE;
    }
    r->epoch = epoch;
    return advance(r, 0);
}

/* A queue that has had fewer messages than the undo has stored is a new one. */
static bool was_deleted(struct resend *r)
{
    struct client_answer *answer;
    struct hf_error error;
    int rc = resend_show(r->tool, r->to_topic, r->queue, &answer, &error);
    bool is_new;

    if (rc != HF_OK) {
        return rc == HF_E_QUEUE_NOT_FOUND || rc == HF_E_NOT_FOUND;
    }
    is_new = !r->to_topic && answer->reply.queue_list.count == 1 &&
             answer->reply.queue_list.queues->sent < r->progress.next;
    client_answer_free(answer);
    return is_new;
}

int resend_open(struct resend *r, bool again)
{
    struct op_recover_reply recorded = {0};
    struct hf_error error;
    int code;

    arena_init(&r->arena, BATCH_ARENA);
    r->fd = -1;
    if (r->remembers &&
        ask_recover(r, (struct op_recover){0}, &recorded, &error) != HF_OK) {
        return tool_refused(r->tool, r->queue, &error);
    }
    r->epoch = recorded.epoch;
    code = r->epoch == 0 ? open_file(r, again) : TOOL_DONE;
    r->obstacle =
        r->epoch != 0 && recorded.total != r->total
            ? "an earlier run used a copy of the archive that has more or less of this "
              "purge"
        : r->progress.finished ? "these messages were already recovered into that queue"
        : r->progress.next > 0 && was_deleted(r)
            ? "the queue was deleted after an earlier run had sent some of the messages"
            : NULL;
    if (code == TOOL_DONE && r->obstacle != NULL && again) {
        r->progress = (struct resend_progress){0};
        r->obstacle = NULL;
        return r->dry_run ? TOOL_DONE : hand_over(r, r->epoch + 1);
    }
    if (r->dry_run) {
        return code;
    }
    code = code == TOOL_DONE && r->epoch == 0 ? hand_over(r, 1) : code;
    if (code == TOOL_DONE && r->obstacle == NULL && r->progress.next > 0) {
        fprintf(stderr,
                "holdfast: archive recover: continuing after message %" PRIu64
                ". If a purge or delete has removed the earlier ones, undo that too\n",
                r->progress.next);
    }
    return code == TOOL_DONE && r->obstacle != NULL
               ? tool_failed(r->tool, r->obstacle, RESEND_AGAIN_ADVICE)
               : code;
}

void resend_close(struct resend *r)
{
    if (r->fd >= 0) {
        (void)close(r->fd);
    }
    arena_done(&r->arena);
}

/* ---- batches ---- */

/* Each attempt has a new id, so that a late duplicate cannot change the epoch of the one in use. */
static int open_session(struct resend *r)
{
    struct resend_progress *p = &r->progress;
    struct client_answer *answer;
    struct hf_error error;

    client_random(p->session);
    if (resend_ask(
            r->tool,
            &(struct op_request){
                .op = OP_SESSION_OPEN,
                .session_open = {.session = slice_of(p->session, sizeof p->session)}},
            &answer, &error) != HF_OK) {
        return tool_refused(r->tool, NULL, &error);
    }
    p->epoch = answer->reply.session_open.epoch;
    p->sequence = answer->reply.session_open.next_sequence;
    client_answer_free(answer);
    return TOOL_DONE;
}

static bool is_stored(const struct resend *r, uint32_t i)
{
    return (r->progress.stored[i / 8] >> i % 8 & 1) != 0;
}

uint64_t resend_remaining(const struct resend *r)
{
    uint64_t stored = r->progress.next;

    for (uint32_t i = 0; i < LIMIT_BATCH; i++) {
        stored += is_stored(r, i);
    }
    return r->obstacle == NULL && stored < r->total ? r->total - stored : 0;
}

/* False: some were rejected, and `error` has the first reason. */
static bool note_results(struct resend *r, const struct op_send_reply *reply,
                         struct hf_error *error)
{
    uint32_t answered = 0;
    bool all = true;

    for (uint32_t i = 0; i < r->batch.count; i++) {
        static const struct op_error unanswered = {.status = HF_E_PROTOCOL};
        const struct op_error *result;

        if (is_stored(r, i)) {
            continue;
        }
        result =
            answered < reply->count ? &reply->results[answered++].error : &unanswered;
        if (result->status == HF_OK) {
            r->progress.stored[i / 8] |= (uint8_t)(1u << i % 8);
        } else if (all) {
            client_error_from_op(error, result);
            all = false;
        }
    }
    return all;
}

static int send_unstored(struct resend *r, struct client_answer **answer,
                         uint32_t *count, struct hf_error *error)
{
    struct op_send_entry entries[LIMIT_BATCH];
    struct op_request request = {.op = OP_SEND, .send = r->batch};

    request.send.session = slice_of(r->progress.session, sizeof r->progress.session);
    request.send.epoch = r->progress.epoch;
    request.send.sequence = r->progress.sequence;
    request.send.entries = entries;
    request.send.count = 0;
    for (uint32_t i = 0; i < r->batch.count; i++) {
        if (!is_stored(r, i)) {
            entries[request.send.count++] = r->entries[i];
        }
    }
    *count = request.send.count;
    return resend_ask(r->tool, &request, answer, error);
}

static bool has_lost_session(const struct hf_error *error)
{
    return error->status == HF_E_SEQUENCE_TOO_OLD ||
           (error->status == HF_E_INVALID_ARGUMENT &&
            strcmp(error->element, "epoch") == 0);
}

static int send_batch(struct resend *r)
{
    struct resend_progress *p = &r->progress;
    bool was_in_doubt = p->in_doubt;
    struct client_answer *answer = NULL;
    struct hf_error error;
    uint32_t count;
    bool all;

    for (int attempt = 0; answer == NULL; attempt++) {
        int code = p->epoch == 0 ? open_session(r) : TOOL_DONE;

        p->in_doubt = true;
        code = code == TOOL_DONE ? save(r) : code;
        if (code != TOOL_DONE) {
            return code;
        }
        if (send_unstored(r, &answer, &count, &error) == HF_OK) {
            break;
        }
        if (attempt > 0 || !has_lost_session(&error)) {
            return stop_at(r, &error);
        }
        if (was_in_doubt) {
            r->may_repeat += count;
            progress_clear(r->tool->progress);
            fprintf(stderr,
                    "holdfast: archive recover: the session of the interrupted run has "
                    "expired, so up to "
                    "%" PRIu32 " messages may be stored twice\n",
                    count);
        }
        p->epoch = 0;
    }
    all = note_results(r, &answer->reply.send, &error);
    client_answer_free(answer);
    p->in_doubt = false;
    p->sequence++;
    if (!all) {
        return save(r) == TOOL_DONE ? stop_at(r, &error) : TOOL_REFUSED;
    }
    p->next += r->batch.count;
    memset(p->stored, 0, sizeof p->stored);
    progress_report(r->tool->progress, p->next, r->total);
    /* Otherwise the next batch saves it. A rule that fails must not leave this one in doubt. */
    return p->next == r->total ? save(r) : TOOL_DONE;
}

int resend_flush(struct resend *r)
{
    const uint64_t end = r->batch_first + r->batch.count;
    int code = TOOL_DONE;

    if (r->batch.count > 0 && r->epoch == 0) {
        code = send_batch(r);
        code = code == TOOL_DONE ? hand_over(r, 1) : code;
    }
    while (code == TOOL_DONE && r->batch.count > 0 && r->progress.next < end) {
        code = advance(r, (uint32_t)(end - r->progress.next));
    }
    r->batch.count = 0;
    r->batch_bytes = 0;
    arena_reset(&r->arena);
    return code;
}

static bool decode(struct resend *r, struct slice fields, struct op_request *request)
{
    const void *copy = arena_copy(&r->arena, fields.data, fields.len);
    struct op_error ignored;

    return copy != NULL &&
           op_decode_fields(slice_of(copy, fields.len), OP_SEND, &r->arena, request,
                            &ignored) == HF_OK &&
           request->send.count == 1;
}

int resend_add(struct resend *r, struct slice fields)
{
    struct op_request request;
    bool ok;

    if (r->seen++ < r->progress.next) {
        return TOOL_DONE;
    }
    ok = decode(r, fields, &request);
    if (ok && r->batch.count > 0 &&
        (r->batch.count == LIMIT_BATCH || r->batch_bytes + fields.len > BATCH_BYTES ||
         r->batch.park != request.send.park)) {
        int code = resend_flush(r);

        if (code != TOOL_DONE) {
            return code;
        }
        ok = decode(r, fields, &request); /* The flush has emptied the arena. */
    }
    if (!ok) {
        return tool_failed(r->tool, "a message of the plan cannot be read",
                           "use holdfast and holdfastd of the same version");
    }
    r->batch_first = r->seen - 1 - r->batch.count;
    r->batch.queue = slice_text(r->queue);
    r->batch.park = request.send.park;
    r->entries[r->batch.count++] = request.send.entries[0];
    r->batch_bytes += fields.len;
    return TOOL_DONE;
}

int resend_finish(struct resend *r)
{
    r->progress.finished = true;
    return r->epoch != 0 ? advance(r, 0) : save(r);
}
