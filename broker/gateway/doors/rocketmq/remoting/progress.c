/* progress.c: see progress.h. */
#include "broker/gateway/doors/rocketmq/remoting/progress.h"

#include "broker/gateway/codec/encode.h"

#define ENTRIES_MAX    16384 /* a pull consumer commits only every 5 to 10 s */
#define CLIENT_SPAN    2048  /* push consumers pause at 2,000 */
#define WINDOW_MAX     768   /* Java pauses for 50 ms when it holds more than 1,000 */
#define ORDERLY_WINDOW 4     /* a gateway that stops waits only 2 s for them */
#define FAST_PULL_MAX  192

/* The Go client logs every question. */
#define GAP_FIRST_MS 50
#define GAP_LAST_MS  2000
#define ANSWER_MS    3000

enum { REQUEST_RUNNING_INFO = 307 };

bool progress_is_unknown(const struct remoting_connection *c, int64_t now_ms)
{
    return !c->reports && c->first_question_ms != 0 &&
           now_ms - c->first_question_ms > ANSWER_MS;
}

/* Each pull waits for a commit of the cluster, which would limit a fast consumer. Push consumers
 * take more than they ask for, so a lane may hold what its client finishes in 200 ms. A client
 * that asks for less than the usual 32 gets no larger responses. */
uint32_t progress_room(struct lane *lane, int64_t asked, int64_t now_ms)
{
    const int64_t pace = lane_pace(lane, now_ms), count = lane_count(lane);
    int64_t size = remoting_clamp(asked, 1, RECEIVE_MAX), window;

    if (lane->kind == LANE_PULL) {
        window = ENTRIES_MAX;
    } else if (lane->kind == LANE_BROADCAST ||
               progress_is_unknown(lane->connection, now_ms)) {
        window = CLIENT_SPAN;
    } else {
        window = lane->kind == LANE_ORDERLY
                     ? ORDERLY_WINDOW
                     : remoting_clamp(asked, remoting_clamp(4 * size, 1, RECEIVE_MAX),
                                      WINDOW_MAX);
        window = remoting_clamp(lane->appetite, window, WINDOW_MAX);
        window = remoting_clamp(2 * pace, window, WINDOW_MAX) + lane->finished;
        size =
            size < RECEIVE_MAX ? size : remoting_clamp(pace / 2, size, FAST_PULL_MAX);
    }
    return (uint32_t)remoting_clamp(remoting_clamp(window, 0, ENTRIES_MAX) - count, 0,
                                    size);
}

void progress_ask(struct lane *lane, int64_t now_ms)
{
    struct remoting_connection *c = lane->connection;
    struct frame_field fields[] = {
        remoting_field("consumerGroup", lane->group),
        remoting_field("clientId", c->client_id != NULL ? c->client_id : "")};

    if (lane->kind == LANE_PULL || now_ms - lane->question_ms < lane->question_gap_ms) {
        return;
    }
    for (struct lane *l = c->lanes; l != NULL; l = l->next) {
        if (strcmp(l->group, lane->group) == 0) {
            l->question_ms = now_ms;
            l->question_gap_ms =
                remoting_clamp(2 * l->question_gap_ms, GAP_FIRST_MS, GAP_LAST_MS);
            l->question_offset = l->pulled_offset;
        }
    }
    c->first_question_ms = c->first_question_ms != 0 ? c->first_question_ms : now_ms;
    remoting_write(c, &(struct frame){.code = REQUEST_RUNNING_INFO,
                                      .fields = fields,
                                      .field_count = 2});
}

/* The digits that follow `key`; -1: there are none. */
static int64_t number_after(struct slice text, const char *key)
{
    const uint8_t *at = memmem(text.data, text.len, key, strlen(key));
    int64_t number = -1;
    size_t len = 0;

    if (at != NULL) {
        at += strlen(key);
        while (at + len < text.data + text.len && at[len] >= '0' && at[len] <= '9') {
            len++;
        }
        (void)signed_read(slice_of(at, len), &number);
    }
    return number;
}

static void note_unfinished(struct lane *lane, int64_t unfinished)
{
    const uint32_t before = lane->finished;
    const int64_t known = lane_count_below(lane, lane->question_offset);

    lane->finished = (uint32_t)remoting_clamp(known - unfinished, 0, known);
    if (lane->finished > before) {
        lane->acked += lane->finished - before;
    }
    if (lane->finished - (int64_t)before > unfinished ||
        lane->kind == LANE_BROADCAST) { /* it is running out of work */
        lane->question_gap_ms = GAP_FIRST_MS;
    }
}

/* A report is not JSON, as some of its keys are objects. Each queue is a flat object in it. */
void progress_read(struct remoting_connection *c, struct slice report)
{
    const int64_t batch = remoting_clamp(
        number_after(report, "\"consumeMessageBatchMaxSize\":\""), 1, WINDOW_MAX);
    const int64_t threads = remoting_clamp(
        number_after(report, "\"PROP_THREADPOOL_CORE_SIZE\":\""), 0, ENTRIES_MAX);
    const uint8_t *at = report.data, *end;

    for (uint32_t queues = 0;
         queues < LANES_MAX &&
         (end = memchr(at, '}', report.len - (size_t)(at - report.data))) != NULL;
         at = end + 1) {
        const struct slice queue = slice_of(at, (size_t)(end - at));
        const int64_t unfinished = number_after(queue, "\"cachedMsgCount\":");
        const int64_t commit = number_after(queue, "\"commitOffset\":");
        const int64_t lowest = number_after(queue, "\"cachedMsgMinOffset\":");
        struct lane *lane = unfinished >= 0 ? c->lanes : NULL;

        queues += unfinished >= 0;
        c->reports |= unfinished >= 0;
        while (lane != NULL && !lane_owns(lane, commit) && !lane_owns(lane, lowest)) {
            lane = lane->next;
        }
        if (lane != NULL) {
            lane_commit(lane, commit);
            note_unfinished(lane, unfinished);
            /* Eight lanes hold two batches for each thread. */
            lane->appetite =
                (uint32_t)(lane->kind == LANE_ORDERLY ? 2 * batch
                                                      : threads * batch / 4);
        }
    }
}
