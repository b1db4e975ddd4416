/* tool_send.c: send or publish one message, or one per line of stdin.
 *
 * --lines reads stdin as it comes, fills batches, and keeps several of them on the
 * wire. Every batch is a numbered request: whatever happens to leader or connection,
 * each line is stored once. A batch goes out when it is full or when stdin has nothing
 * more to say right now, so that a slow producer is not held back. */
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "broker/base/text_input.h"
#include "broker/tool/tool_template.h"
#include "proto/clock.h"
#include "proto/crc32c.h"
#include "proto/limits.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define BATCH_BYTES (256u << 10)
#define INFLIGHT    8u
#define READ_BYTES  (64u << 10)

/* The copies of one publish that a node stores without holding up other requests for long. */
#define PUBLISH_COPIES 4096u

/* Publish, not send. */
static bool to_topic(const struct tool *t)
{
    return strcmp(t->command->name, "publish") == 0;
}

static bool when_due(const struct tool *t)
{
    return to_topic(t) && tool_flag(t, "route-when-due") != NULL;
}

/* ---- one message ---- */

static void print_sent(const struct tool *t, const struct hf_send_result *r)
{
    char id[HF_ID_TEXT];
    char due[FORMAT_TIME];

    hf_id_format(r->id, id);
    if (t->json) {
        tool_print(json_pack("{s:s, s:s, s:I, s:b, s:b}", "id", id, "state",
                             format_state(r->state), "due_at", (json_int_t)r->due_ms,
                             "duplicate", r->duplicate, "replaced", r->replaced));
        return;
    }
    printf("%s %s", id, format_state(r->state));
    if (r->state == HF_MESSAGE_SCHEDULED) {
        format_time(r->due_ms, due);
        printf(" for %s", due);
    }
    printf("%s\n", r->replaced    ? " (replaces what was sent before)"
                   : r->duplicate ? " (was sent before)"
                                  : "");
}

static void print_published(const struct tool *t, const struct hf_publish_result *r)
{
    char id[HF_ID_TEXT];

    hf_id_format(r->topic_id, id);
    if (t->json) {
        tool_print(json_pack("{s:s, s:i, s:b}", "topic_message_id", id, "queues",
                             (int)r->queues, "duplicate", r->duplicate));
        return;
    }
    if (when_due(t)) {
        /* The first one may have been routed or cancelled since. */
        printf("%s %s\n", id, r->duplicate ? "was published before" : "held until it is due");
        return;
    }
    printf("%s to %u queue%s%s\n", id, r->queues, r->queues == 1 ? "" : "s",
           r->duplicate ? " (was published before)" : "");
}

static int publish_one(struct tool *t, struct hf_client *client,
                       const struct hf_send_entry *entry)
{
    struct hf_publish_result result;
    struct hf_error error;

    if ((when_due(t) ? hf_publish_when_due : hf_publish_batch)(client, t->words[0], entry, 1, &result, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    print_published(t, &result);
    return TOOL_DONE;
}

static int send_one(struct tool *t, const struct template *m, struct hf_bytes body)
{
    struct hf_send_entry entry = m->entry;
    struct hf_send_result result;
    struct hf_client *client;
    struct hf_error error;

    tool_name_session(t);
    client = tool_client(t);
    if (client == NULL) {
        return TOOL_USAGE;
    }
    entry.body = body;
    if (to_topic(t)) {
        return tool_flag(t, "prepare") != NULL ? tool_prepare(t, &entry)
 : publish_one(t, client, &entry);
    }
    if (hf_send_parts(client, t->words[0], &m->part_of, &entry, 1, &result, &error) != HF_OK) {
        return tool_refused(t, t->words[0], &error);
    }
    print_sent(t, &result);
    return TOOL_DONE;
}

/* ---- one message per line ---- */

#define TOLD_MAX 10u /* refused lines that are named one by one */
/* ID:NUMBER:CHECKSUM */
#define LINE_ID_BYTES (LIMIT_DEDUP_ID + 32u)

struct lines {
    struct tool *t;
    const struct template *template;
    struct hf_client *client;
    struct text_input input;
    uint64_t empty; /* lines that became empty messages */
    char *data; /* read and not yet sent */
    size_t len;
    size_t capacity;
    size_t taken; /* bytes at its start that are in the batch or were sent */
    bool eof;
    bool skipping; /* the rest of a line that is too long */
    bool stopped;  /* nothing more is sent */
    struct hf_send_entry entries[HF_BATCH_MAX];
    char ids[HF_BATCH_MAX][LINE_ID_BYTES];
    size_t entry_count;
    size_t entry_bytes;
    uint64_t first; /* the number of the batch's first line */
    uint64_t begun;
    uint64_t stored;
    uint64_t duplicates;
    uint64_t refused;
    uint64_t left_out; /* of them: never sent */
    uint64_t first_failed; /* The lowest line that stopped the sending, or 0. */
    unsigned told;
    uint32_t widest; /* The most queues that a published line has reached, plus 1; 0 = unknown. */
    int code; /* the worst so far */
};

/* A batch on its way. Its lines follow each other. */
struct batch {
    struct lines *lines;
    uint64_t first;
    size_t count;
};

/* The most lines of one request. Until a publish is answered, its topic may have any width. */
static size_t batch_lines(const struct lines *l)
{
    const struct hf_send_entry *entry = &l->template->entry;

    if (!to_topic(l->t)) {
        return HF_BATCH_MAX;
    }
    /* This many fit into one publish, however many queues subscribe. */
    const size_t most = entry->key_count > 1 || entry->group.len > 0
                            ? LIMIT_COPIES / LIMIT_SUBSCRIBERS
                            : LIMIT_SMALL_PUBLISH;

    return MIN(most, PUBLISH_COPIES / (l->widest != 0 ? l->widest : LIMIT_SUBSCRIBERS));
}

static void note_code(struct lines *l, int code)
{
    l->code = code > l->code ? code : l->code;
}

/* Batches fail in any order, so the first error that is printed may be that of a later line. */
static void note_failed(struct lines *l, uint64_t number)
{
    if (l->first_failed == 0 || number < l->first_failed) {
        l->first_failed = number;
    }
}

static void tell_line(const struct lines *l, uint64_t number,
                      const struct hf_error *error)
{
    char subject[300];

    (void)snprintf(subject, sizeof subject, "%.200s line %" PRIu64, l->t->words[0],
                   number);
    (void)tool_refused(l->t, subject, error);
}

/* A line that is too long says nothing of the others: they go on. What else is refused
 * would be so line after line. */
static void note_line(const struct batch *b, size_t i, const struct hf_error *error,
                      bool duplicate)
{
    struct lines *l = b->lines;

    if (error->status == HF_OK) {
        l->stored++;
        /* Without a dedup id, the earlier request was the library's own first attempt. */
        l->duplicates += duplicate && tool_flag(l->t, "dedup-id") != NULL;
        return;
    }
    l->refused++;
    note_code(l, error->unreachable || error->status == HF_E_UNKNOWN_OUTCOME
                     ? TOOL_UNREACHABLE
                     : TOOL_REFUSED);
    if (error->status == HF_E_TOO_LARGE) {
        if (l->told++ < TOLD_MAX) {
            tell_line(l, b->first + i, error);
        }
        return;
    }
    note_failed(l, b->first + i);
    if (!l->stopped) {
        l->stopped = true;
        tell_line(l, b->first + i, error);
    }
}

/* The batch as a whole was refused, or nobody knows what became of it. */
static void note_batch(const struct batch *b, const struct hf_error *error)
{
    struct lines *l = b->lines;
    char subject[300];

    (void)snprintf(subject, sizeof subject, "%.200s lines %" PRIu64 " to %" PRIu64,
                   l->t->words[0], b->first, b->first + b->count - 1);
    if (!error->unreachable && error->status != HF_E_UNKNOWN_OUTCOME) {
        l->refused += b->count;
    }
    note_failed(l, b->first);
    if (!l->stopped) {
        note_code(l, tool_refused(l->t, subject, error));
    }
    l->stopped = true;
}

static void on_sent(void *ctx, const struct hf_error *error,
                    const struct hf_send_result *results, size_t count)
{
    struct batch *b = ctx;

    if (results == NULL) {
        note_batch(b, error);
    }
    for (size_t i = 0; results != NULL && i < count; i++) {
        note_line(b, i, &results[i].error, results[i].duplicate != 0);
    }
    free(b);
}

static void on_published(void *ctx, const struct hf_error *error,
                         const struct hf_publish_result *results, size_t count)
{
    struct batch *b = ctx;

    if (results == NULL) {
        note_batch(b, error);
    }
    for (size_t i = 0; results != NULL && i < count; i++) {
        note_line(b, i, &results[i].error, results[i].duplicate != 0);
        b->lines->widest = MAX(b->lines->widest, results[i].queues + 1);
    }
    free(b);
}

static void send_batch(struct lines *l)
{
    struct batch *b;
    struct hf_error error;
    int rc;

    if (l->entry_count == 0 || l->stopped) {
        return;
    }
    b = malloc(sizeof *b);
    if (b == NULL) {
        note_code(l, tool_failed(l->t, "out of memory", "free some memory and try again"));
        l->stopped = true;
        return;
    }
    *b = (struct batch){l, l->first, l->entry_count};
    l->begun += l->entry_count;
    rc = to_topic(l->t)
             ? (when_due(l->t) ? hf_publish_when_due_begin : hf_publish_begin)(l->client, l->t->words[0], l->entries, l->entry_count,
                                on_published, b, &error)
             : hf_send_parts_begin(l->client, l->t->words[0], &l->template->part_of, l->entries,
                                   l->entry_count, on_sent, b, &error);
    if (rc != HF_OK) {
        note_batch(b, &error);
        free(b);
    }
    l->entry_count = 0;
    l->entry_bytes = 0;
}

/* With one dedup id for a whole file each line needs its own, or one of them would be
 * kept. It tells the place and the content: the same file sent again is stored once, and
 * a line that is new or changed is never taken for another. A single line has the id as
 * it was given. */
static bool name_line(struct lines *l, struct hf_send_entry *entry, bool alone)
{
    char *id = l->ids[l->entry_count];
    const char *given = tool_flag(l->t, "dedup-id");

    if (given == NULL || alone) {
        return true;
    }
    (void)snprintf(id, LINE_ID_BYTES, "%.*s:%" PRIu64 ":%08" PRIx32,
                   (int)LIMIT_DEDUP_ID, given, l->input.number,
                   crc32c(0, entry->body.data, entry->body.len));
    entry->dedup_id = hf_text(id);
    if (entry->dedup_id.len <= LIMIT_DEDUP_ID) {
        return true;
    }
    note_code(l, tool_usage(l->t,
                            "--dedup-id is too long: with --lines, the line number "
                            "and a checksum are appended, and the result must fit in "
                            "%u bytes",
                            LIMIT_DEDUP_ID));
    l->stopped = true;
    return false;
}

static bool add_line(struct lines *l, const struct text_line *line)
{
    bool alone = l->input.number == 1 && l->eof && l->taken + line->taken == l->len;
    struct hf_send_entry *entry;

    if (l->entry_count >= batch_lines(l) ||
        (l->entry_count > 0 && l->entry_bytes + line->len > BATCH_BYTES)) {
        send_batch(l);
        if (l->stopped) {
            return false;
        }
    }
    entry = &l->entries[l->entry_count];
    *entry = l->template->entry;
    entry->body = hf_data(line->at, line->len);
    if (!name_line(l, entry, alone)) {
        return false;
    }
    l->first = l->entry_count == 0 ? l->input.number : l->first;
    l->entry_count++;
    l->entry_bytes += line->len;
    l->empty += line->len == 0;
    return true;
}

/* A line that no queue takes. The batch ends before it: its lines follow each other. */
static bool leave_out(struct lines *l)
{
    struct hf_error error = {.status = HF_E_TOO_LARGE, .sentence = "the line is longer than 4 MiB"};

    send_batch(l);
    if (l->stopped) {
        return false;
    }
    l->refused++;
    l->left_out++;
    note_code(l, TOOL_REFUSED);
    if (l->told++ < TOLD_MAX) {
        tell_line(l, l->input.number, &error);
    }
    return true;
}

/* The first line, when only what follows can say whether it is the only one. */
static bool must_wait(const struct lines *l, const struct text_line *line)
{
    return l->input.number == 1 && !l->eof && l->taken + line->taken == l->len &&
           tool_flag(l->t, "dedup-id") != NULL;
}

/* Take whole lines off what was read, as long as requests may go out. */
static void take_lines(struct lines *l)
{
    while (!l->skipping && !l->stopped && hf_pending(l->client) < INFLIGHT) {
        struct text_input before = l->input;
        struct text_line line;
        enum text_next next = text_input_next(&l->input, l->data + l->taken,
                                              l->len - l->taken, l->eof, &line);

        if (next == TEXT_REFUSED) {
            note_code(l, tool_failed(l->t, l->input.why, l->input.remedy));
            l->stopped = true;
        }
        if (next != TEXT_LINE) {
            break;
        }
        if (must_wait(l, &line) ||
            !(line.len > TEMPLATE_BODY_MAX ? leave_out(l) : add_line(l, &line))) {
            l->input = before;
            break;
        }
        l->taken += line.taken;
    }
}

/* Of a line that is left out the rest is read, but not kept. */
static void skip_rest(struct lines *l)
{
    const char *end = memchr(l->data + l->taken, '\n', l->len - l->taken);

    l->taken = end != NULL ? (size_t)(end - l->data) + 1 : l->len;
    l->skipping = end == NULL && !l->eof;
}

/* Make room and read. What lies in `data` is the beginning of a line, and moves: nothing
 * may be in the batch. */
static void read_more(struct lines *l)
{
    ssize_t n;

    if (!l->skipping && l->len - l->taken > TEMPLATE_BODY_MAX) {
        l->input.number++;
        (void)leave_out(l);
        l->taken = l->len;
        l->skipping = true;
    }
    memmove(l->data, l->data + l->taken, l->len - l->taken);
    l->len -= l->taken;
    l->taken = 0;
    if (l->capacity - l->len < READ_BYTES) {
        size_t capacity = l->capacity * 2;
        char *data = realloc(l->data, capacity);

        if (data == NULL) {
            note_code(l, tool_failed(l->t, "out of memory", "send shorter lines"));
            l->stopped = true;
            return;
        }
        l->data = data;
        l->capacity = capacity;
    }
    n = read(STDIN_FILENO, l->data + l->len, l->capacity - l->len);
    if (n > 0) {
        l->len += (size_t)n;
    } else if (n == 0) {
        l->eof = true;
    } else if (errno != EINTR && errno != EAGAIN) {
        note_code(l, tool_failed(l->t, strerror(errno), "check stdin"));
        l->stopped = true;
    }
    if (l->skipping) {
        skip_rest(l);
    }
}

static bool lines_left(const struct lines *l)
{
    return !l->stopped && (!l->eof || l->taken < l->len);
}

/* The number of lines is unknown until the end, but the position in a file is known. */
static void show_progress(const struct lines *l)
{
    struct progress_amount amount = {.done = l->stored};
    off_t taken;
    struct stat input;

    if (!progress_is_on(l->t->progress)) {
        return;
    }
    taken = lseek(STDIN_FILENO, 0, SEEK_CUR) - (off_t)(l->len - l->taken);
    if (fstat(STDIN_FILENO, &input) == 0 && S_ISREG(input.st_mode) &&
        input.st_size > 0 && taken <= input.st_size) {
        amount.has_percent = true;
        amount.percent = (unsigned)(taken * 100 / input.st_size);
    }
    progress_update(l->t->progress, amount);
}

static void pump(struct lines *l)
{
    int64_t wait_ms = progress_is_on(l->t->progress) ? PROGRESS_INTERVAL_MS : -1;

    while (lines_left(l) || hf_pending(l->client) > 0) {
        struct pollfd fd = {.fd = STDIN_FILENO, .events = POLLIN};
        bool wants;

        take_lines(l);
        /* Every whole line is taken, and reading on moves the bytes of the batch; it
         * would also wait for a slow producer. */
        wants = !l->stopped && !l->eof && hf_pending(l->client) < INFLIGHT;
        if (wants || l->taken == l->len) {
            send_batch(l);
        }
        if (!lines_left(l) && hf_pending(l->client) == 0) {
            break;
        }
        if (hf_poll(l->client, &fd, wants ? 1 : 0, wait_ms) != HF_OK) {
            note_code(l, tool_failed(l->t, "polling for input failed", "report this as a bug"));
            l->stopped = true;
            break;
        }
        if (wants && fd.revents != 0) {
            read_more(l);
        }
        show_progress(l);
    }
}

static void print_summary(const struct lines *l, int64_t took_ms)
{
    uint64_t unknown = l->begun - l->stored - (l->refused - l->left_out);
    /* What was taken and not begun is in the batch. */
    uint64_t last = l->entry_count > 0 ? l->first - 1 : l->input.number;
    char span[FORMAT_SPAN];

    if (l->t->json) {
        json_t *line =
            json_pack("{s:I, s:I, s:I, s:I, s:I}", "sent", (json_int_t)l->stored,
                      "duplicates", (json_int_t)l->duplicates, "refused",
                      (json_int_t)l->refused, "unknown", (json_int_t)unknown, "ms",
                      (json_int_t)took_ms);

        (void)json_object_set_new(line, "empty", json_integer((json_int_t)l->empty));
        if (l->stopped) {
            (void)json_object_set_new(line, "stopped_after_line",
                                      json_integer((json_int_t)last));
        }
        if (l->first_failed != 0) {
            (void)json_object_set_new(line, "first_failed_line",
                                      json_integer((json_int_t)l->first_failed));
        }
        tool_print(line);
        return;
    }
    format_span(took_ms, span);
    printf("%" PRIu64 " sent (%" PRIu64 " of them had been stored before) in %s\n",
           l->stored, l->duplicates, span);
    if (l->empty != 0) {
        printf("%" PRIu64 " empty line%s\n", l->empty,
               l->empty == 1 ? " was taken as an empty message"
                             : "s were taken as empty messages");
    }
    if (l->refused != 0 || unknown != 0) {
        printf("%" PRIu64 " refused, %" PRIu64 " not known\n", l->refused, unknown);
    }
    if (l->first_failed != 0) {
        printf("the failures begin at line %" PRIu64 "\n", l->first_failed);
    }
    if (l->stopped) {
        printf("stopped: nothing after line %" PRIu64 " was sent\n", last);
    }
}

static int send_lines(struct tool *t, const struct template *m)
{
    struct lines *l = calloc(1, sizeof *l);
    int64_t began = clock_mono_ms();
    int code;

    if (l == NULL) {
        return tool_failed(t, "out of memory", "free some memory and try again");
    }
    l->t = t;
    l->template = m;
    l->input.exact = tool_flag(t, "raw") != NULL;
    l->input.cr_is_text = true;
    l->capacity = 4 * READ_BYTES;
    l->data = malloc(l->capacity);
    l->client = tool_client(t);
    if (l->data != NULL && l->client != NULL) {
        if (!isatty(STDIN_FILENO)) { /* the line would overwrite what the user types */
            progress_start(t->progress, stderr, t->command->name, PROGRESS_MESSAGES);
        }
        pump(l);
        progress_clear(t->progress);
        print_summary(l, clock_mono_ms() - began);
    } else {
        l->code = l->client == NULL ? TOOL_USAGE
                                    : tool_failed(t, "out of memory", "free some memory and try again");
    }
    code = l->code;
    free(l->data);
    free(l);
    return code;
}

int tool_send(struct tool *t)
{
    const char *file = tool_flag(t, "file");
    bool lines = tool_flag(t, "lines") != NULL;
    const char *word = t->word_count > 1 ? t->words[1] : NULL;
    struct template m;
    char *body = NULL;
    size_t len = 0;
    int rc = template_read(t, &m);

    if (rc != TOOL_DONE) {
        return rc;
    }
    if ((word != NULL) + (file != NULL) + lines != 1) {
        return tool_usage(t, "specify exactly one of BODY, --file and --lines");
    }
    if (tool_flag(t, "raw") != NULL && !lines) {
        return tool_usage(t, "--raw requires --lines");
    }
    if (to_topic(t) && (rc = tool_check_holding(t)) != TOOL_DONE) {
        return rc;
    }
    if (lines) {
        return send_lines(t, &m);
    }
    if (file == NULL) {
        return send_one(t, &m, hf_text(word));
    }
    rc = template_read_file(t, file, &body, &len);
    if (rc == TOOL_DONE) {
        rc = send_one(t, &m, hf_data(body, len));
    }
    free(body);
    return rc;
}
