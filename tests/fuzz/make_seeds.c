/* make_seeds.c: writes the seeds of one message per operation, for those that have none
 * yet: a request, a reply, and a command of the log. And of one state per kind of
 * record.
 *
 *     make_seeds tests/fuzz/corpus
 *
 * The same operation gives the same bytes each time. Among some random messages with
 * all of their fields the richest is taken that is still short: a driver tries every
 * truncation. */
#include "proto/check.h"
#include "proto/bytes.h"
#include "raftlog/command.h"
#include "raftlog/machine/cost/deferred.h"
#include "raftlog/store/store.h"
#include "tests/fuzz/stream_input.h"
#include "tests/lib/op_random.h"
#include "tests/lib/rig.h"
#include "tests/machine/episode.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROLLS 200
#define SHORT 600u /* bytes */

#define EPISODES      40u
#define EPISODE_STEPS 500u
#define MESSAGE_HEAD  48u /* bytes of its record before the payload */

static void write_seed(const char *dir, const char *kind, const char *of,
                       const struct op_buffer *b)
{
    char name[64] = "";
    char path[4096];
    FILE *file;

    for (size_t i = 0; of[i] != '\0' && i + 1 < sizeof name; i++) {
        name[i] = (char)tolower(of[i]);
    }
    snprintf(path, sizeof path, "%s/%s/%s", dir, kind, name);
    file = fopen(path, "wbx");
    if (file == NULL) {
        return; /* there is one already */
    }
    CHECK(fwrite(b->data, 1, b->len, file) == b->len);
    CHECK(fclose(file) == 0);
    printf("%s: %zu bytes\n", path, b->len);
}

static void make_request(struct dice *r, unsigned op, struct arena *arena,
                         struct op_buffer *b)
{
    struct op_request request;

    op_random_request(r, op, OP_FILL_ALL, arena, &request);
    request.id = 1 + dice_below(r, 100);
    if (request.op == OP_SETTLE) {
        request.settle.undelivered = false; /* only for the log */
        request.settle.closed = false;
    }
    CHECK(op_encode_request(&request, b) == HF_OK);
}

/* The byte in front tells the target which operation it answers. */
static void make_reply(struct dice *r, unsigned op, struct arena *arena,
                       struct op_buffer *b)
{
    uint8_t number = (uint8_t)op;
    struct op_reply reply;

    op_random_reply(r, op, OP_FILL_ALL, false, arena, &reply);
    op_buffer_append(b, &number, 1);
    CHECK(op_encode_reply(&reply, b) == HF_OK);
}

static void make_command(struct dice *r, unsigned op, struct arena *arena,
                         struct op_buffer *b)
{
    struct command command = {.type = (uint8_t)op, .actor = slice_text("seed")};
    struct entry_builder builder = {0};
    struct op_buffer fields = {0};
    struct op_request request;

    op_random_request(r, op, OP_FILL_ALL, arena, &request);
    CHECK(op_encode_fields(&request, &fields) == HF_OK);
    command.body = slice_of(fields.data, fields.len);
    CHECK(entry_add(&builder, &command) == HF_OK);
    entry_seal(&builder, 1767225600000);
    op_buffer_append(b, builder.buffer.data, builder.buffer.len);
    op_buffer_done(&builder.buffer);
    op_buffer_done(&fields);
}

static bool is_better(const struct op_buffer *b, const struct op_buffer *best)
{
    if (best->len == 0) {
        return true;
    }
    if (best->len > SHORT || b->len > SHORT) {
        return b->len < best->len;
    }
    return b->len > best->len;
}

static void make_seed(const char *dir, const char *kind, unsigned op,
                      void (*make)(struct dice *r, unsigned op, struct arena *arena,
                                   struct op_buffer *b))
{
    struct dice r = {.state = 1000 + op};
    struct op_buffer best = {0};

    for (int roll = 0; roll < ROLLS; roll++) {
        struct op_buffer b = {0};
        struct op_buffer other;
        struct arena arena;

        arena_init(&arena, 64u << 20);
        make(&r, op, &arena, &b);
        other = b;
        if (is_better(&b, &best)) {
            other = best;
            best = b;
        }
        op_buffer_done(&other);
        arena_done(&arena);
    }
    write_seed(dir, kind, op_name(op), &best);
    op_buffer_done(&best);
}

/* ---- states ---- */

struct state_seeds {
    struct op_buffer best[STORE_TREES]; /* the smallest state with such a record */
};

/* What a machine holds, as stream_input.h says. False: a value is too long for it. */
static bool export_state(struct rig *r, struct op_buffer *out, bool has[STORE_TREES])
{
    static const uint8_t nothing_wrong;
    struct export *e;
    struct stat st;
    const uint8_t *map;
    const uint8_t *at;
    bool fits = true;
    int fd = memfd_create("state", MFD_CLOEXEC);

    CHECK(fd >= 0);
    CHECK(machine_export_begin(r->machine, &e) == HF_OK);
    CHECK(export_run(e, fd, NULL) == HF_OK);
    machine_export_end(r->machine, e);
    CHECK(fstat(fd, &st) == 0);
    map = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    CHECK(map != MAP_FAILED);
    op_buffer_append(out, &nothing_wrong, 1);
    at = map + 40; /* the first chunk: small states have one */
    for (const uint8_t *end = at + 8 + bytes_get_u32(at), *p = at + 8; p != end;) {
        uint32_t value_len = bytes_get_u32(p + 2);

        fits = fits && value_len <= UINT16_MAX;
        has[p[0]] = true;
        op_buffer_append(out, p, 2);
        op_buffer_append(out, p + 4, 2 + (size_t)p[1] + value_len);
        p += 6 + (size_t)p[1] + value_len;
    }
    CHECK(munmap((void *)(uintptr_t)map, (size_t)st.st_size) == 0);
    CHECK(close(fd) == 0);
    return fits;
}

static void look_at_state(struct rig *r, struct state_seeds *seeds)
{
    struct op_buffer state = {0};
    bool has[STORE_TREES] = {false};
    bool fits = export_state(r, &state, has);

    for (int tree = 0; tree < STORE_TREES && fits; tree++) {
        struct op_buffer *best = &seeds->best[tree];

        if (has[tree] && (best->len == 0 || state.len < best->len)) {
            best->len = 0;
            op_buffer_append(best, state.data, state.len);
        }
    }
    op_buffer_done(&state);
}

/* Each state that a random episode goes through. */
static void look_at_episode(uint64_t seed, struct state_seeds *seeds)
{
    struct episode *e = episode_open();
    struct slice log;
    struct rig r;

    for (uint64_t i = 0; i < EPISODE_STEPS; i++) {
        if (!episode_step(e, seed * 0x9e3779b97f4a7c15ull + i)) {
            fprintf(stderr, "the episode fails by itself: %s\n", episode_why(e));
            abort();
        }
    }
    log = episode_log(e);
    rig_open_at(&r, LEVEL_LOWEST);
    for (uint32_t at = 0, len; at < log.len; at += len) {
        memcpy(&len, log.data + at, sizeof len);
        at += (uint32_t)sizeof len;
        CHECK(rig_apply_entry(&r, slice_of(log.data + at, len)) == HF_OK);
        rig_fresh(&r);
        look_at_state(&r, seeds);
    }
    rig_done(&r);
    episode_close(e);
}

/* What no episode makes that is short: an original with its copies, and a payload in
 * parts. */
static void make_copies(struct state_seeds *seeds)
{
    struct op_send_entry e = {.body = slice_text("shared")};
    struct op_request q = {.op = OP_TOPIC_CREATE,
                           .topic_create = {.topic = slice_text("t0")}};
    static const char *const queues[] = {"q0", "q1"};
    struct rig r;

    rig_open_at(&r, LEVEL_LOWEST);
    CHECK(rig_apply(&r, &q)->error.status == HF_OK);
    for (int i = 0; i < 2; i++) {
        CHECK(rig_create(&r, queues[i]) == HF_OK);
        q = (struct op_request){.op = OP_TOPIC_SUBSCRIBE,
                                .topic_subscribe = {.topic = slice_text("t0"),
                                                    .queue = slice_text(queues[i])}};
        CHECK(rig_apply(&r, &q)->error.status == HF_OK);
    }
    q = (struct op_request){
        .op = OP_PUBLISH,
        .publish = {.topic = slice_text("t0"), .entries = &e, .count = 1}};
    CHECK(rig_apply(&r, &q)->error.status == HF_OK);
    look_at_state(&r, seeds);
    rig_done(&r);
}

static void make_sign_in(struct state_seeds *seeds)
{
    const struct slice hash = slice_text("thirty-two bytes stand for a key");
    const struct op_request q = {.op = OP_SIGN_IN_SET,
                                 .sign_in_set = {.user = slice_text("@root"),
                                                 .hash = hash,
                                                 .credential = hash,
                                                 .ttl_ms = 1000}};
    struct rig r;

    rig_open_at(&r, LEVEL_LOWEST);
    rig_level(&r, 4);
    CHECK(rig_apply(&r, &q)->error.status == HF_OK);
    look_at_state(&r, seeds);
    rig_done(&r);
}

static void make_push_target(struct state_seeds *seeds)
{
    const struct op_request q = {
        .op = OP_PUSH_SET,
        .push_set = {.queue = slice_text("q0"),
                     .attributes = slice_text("\x81\xa3url\xabhttp://host")}};
    struct rig r;

    rig_open_at(&r, LEVEL_LOWEST);
    rig_level(&r, 4);
    CHECK(rig_create(&r, "q0") == HF_OK);
    CHECK(rig_apply(&r, &q)->error.status == HF_OK);
    look_at_state(&r, seeds);
    rig_done(&r);
}

static void make_group_rate(struct state_seeds *seeds)
{
    struct op_send_entry e = {.body = slice_text("x"), .group = slice_text("g")};
    const struct op_request q = {
        .op = OP_SEND, .send = {.queue = slice_text("q0"), .entries = &e, .count = 1}};
    struct rig r;

    rig_open_at(&r, LEVEL_LOWEST);
    rig_level(&r, 4);
    CHECK(rig_create_with(&r, "q0", "group_rate", 1ll, NULL) == HF_OK);
    CHECK(rig_apply(&r, &q)->error.status == HF_OK);
    CHECK(rig_receive(&r, "q0", 1)->count == 1);
    look_at_state(&r, seeds);
    rig_done(&r);
}

/* Only a large state has deferred work, so this record is written directly. */
static void make_deferred(struct state_seeds *seeds)
{
    const uint8_t key[] = {DEFERRED_PARTS, 0, 0, 0, 0, 0, 0, 0, 1};
    const uint8_t first_part[2] = {0};
    struct rig r;

    rig_open_at(&r, LEVEL_LOWEST);
    rig_level(&r, 7);
    store_put(machine_store(r.machine), TREE_DEFERRED, slice_of(key, sizeof key),
              slice_of(first_part, sizeof first_part));
    look_at_state(&r, seeds);
    rig_done(&r);
}

/* The payload of the message in `from` becomes its only part. The target sets the
 * checksum right. */
static void cut_message(const struct op_buffer *from, struct op_buffer *out)
{
    op_buffer_append(out, from->data, 1);
    for (const uint8_t *p = from->data + 1; p != from->data + from->len;) {
        const uint32_t key_len = p[1];
        const uint32_t value_len = bytes_get_u16(p + 2);
        const uint8_t *value = p + STREAM_INPUT_HEAD + key_len;

        if (p[0] == TREE_MSG) {
            const uint32_t payload = value_len - MESSAGE_HEAD;
            uint8_t head[STREAM_INPUT_HEAD] = {TREE_MSG, 8, 0, MESSAGE_HEAD};
            uint8_t part[STREAM_INPUT_HEAD + 10] = {TREE_BLOB, 10};
            const uint8_t cut = value[9] | 1;

            op_buffer_append(out, head, sizeof head);
            op_buffer_append(out, p + STREAM_INPUT_HEAD, key_len);
            op_buffer_append(out, value, 9);
            op_buffer_append(out, &cut, 1);
            op_buffer_append(out, value + 10, MESSAGE_HEAD - 10);
            bytes_put_u16(part + 2, (uint16_t)payload);
            memcpy(part + STREAM_INPUT_HEAD, p + STREAM_INPUT_HEAD, 8);
            op_buffer_append(out, part, sizeof part);
            op_buffer_append(out, value + MESSAGE_HEAD, payload);
        } else {
            op_buffer_append(out, p, STREAM_INPUT_HEAD + key_len + value_len);
        }
        p = value + value_len;
    }
}

/* One state may be the smallest for several kinds of records. */
static bool is_written(const struct state_seeds *seeds, int tree)
{
    const struct op_buffer *b = &seeds->best[tree];

    for (int i = 0; i < tree; i++) {
        if (seeds->best[i].len == b->len &&
            memcmp(seeds->best[i].data, b->data, b->len) == 0) {
            return true;
        }
    }
    return false;
}

static bool make_states(const char *dir)
{
    struct state_seeds seeds = {0};
    bool complete = true;

    for (uint64_t seed = 1; seed <= EPISODES; seed++) {
        look_at_episode(seed, &seeds);
    }
    make_copies(&seeds);
    make_sign_in(&seeds);
    make_push_target(&seeds);
    make_group_rate(&seeds);
    make_deferred(&seeds);
    seeds.best[TREE_BLOB].len = 0;
    cut_message(&seeds.best[TREE_MSG], &seeds.best[TREE_BLOB]);
    for (int tree = 0; tree < STORE_TREES; tree++) {
        if (seeds.best[tree].len == 0) {
            fprintf(stderr, "no state has a record in the tree %s: add one to %s\n",
                    store_tree_name((enum store_tree)tree), __FILE__);
            complete = false;
        } else if (!is_written(&seeds, tree)) {
            write_seed(dir, "stream", store_tree_name((enum store_tree)tree),
                       &seeds.best[tree]);
        }
    }
    for (int tree = 0; tree < STORE_TREES; tree++) {
        op_buffer_done(&seeds.best[tree]);
    }
    return complete;
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fprintf(stderr, "usage: %s CORPUS\n", argv[0]);
        return 2;
    }
    for (uint32_t i = 0; i < op_all_count; i++) {
        make_seed(argv[1], "request", op_all[i], make_request);
        make_seed(argv[1], "reply", op_all[i], make_reply);
        if (op_is_logged((enum op_code)op_all[i])) {
            make_seed(argv[1], "command", op_all[i], make_command);
        }
    }
    return make_states(argv[1]) ? 0 : 1;
}
