/* script.c: see script.h. */
#include "tests/machine/script.h"

#include "proto/check.h"
#include "proto/crc32c.h"
#include "tests/machine/episode.h"
#include "tests/machine/faults.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SCENE_LINES 40u
#define USER_EVERY  14u /* commands of the episode per command about users */
#define USERS       3u
#define READS       20u

static uint64_t mix(uint64_t x)
{
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9ull;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebull;
    return x ^ (x >> 31);
}

/* ---- drawing ---- */

static void add_line(struct script *s, struct slice entry)
{
    struct line *l;

    if ((s->line_count & (s->line_count - 1)) == 0) {
        s->lines = realloc(s->lines, (2 * s->line_count + 1) * sizeof *s->lines);
        CHECK(s->lines != NULL);
    }
    l = &s->lines[s->line_count++];
    memset(l, 0, sizeof *l);
    l->at = (uint32_t)s->log.len;
    l->len = entry.len;
    op_buffer_append(&s->log, entry.data, entry.len);
    CHECK(!s->log.failed);
}

static struct slice user_name(uint64_t draw)
{
    static const char *const names[USERS] = {"ann", "bob", "eve"};

    return slice_text(names[draw % USERS]);
}

static struct slice token_name(uint64_t draw)
{
    return slice_text(draw % 2 == 0 ? "one" : "two");
}

/* Of a token, and whatever else is that long. */
static struct slice hash_of(uint64_t draw)
{
    static uint8_t room[8][32];
    uint8_t *at = room[draw % 8];

    memset(at, (int)(draw % 8) + 1, 32);
    return slice_of(at, 32);
}

static void draw_user(uint64_t draw, struct op_request *q)
{
    struct slice user = user_name(draw >> 8);

    switch (draw % 9) {
    case 0:
    case 1:
    case 2:
        q->op = OP_USER_SET;
        q->user_set = (struct op_user_set){.user = user,
                                           .salt = hash_of(draw >> 12),
                                           .iterations = 4096,
                                           .stored_key = hash_of(draw >> 16),
                                           .server_key = hash_of(draw >> 20),
                                           .disabled = (draw >> 24) % 8 == 0};
        q->user_set.salt.len = 16;
        break;
    case 3:
    case 4:
        q->op = OP_TOKEN_CREATE;
        q->token_create = (struct op_token_create){
            .user = user, .name = token_name(draw >> 12), .hash = hash_of(draw >> 16)};
        break;
    case 5:
        q->op = OP_TOKEN_REVOKE;
        q->token_revoke =
            (struct op_token_revoke){.user = user, .name = token_name(draw >> 12)};
        break;
    case 6:
    case 7:
        q->op = OP_GRANT_SET;
        q->grant_set = (struct op_grant_set){
            .user = user,
            .scope = slice_text((draw >> 12) % 2 == 0 ? "q*" : "q1"),
            .rights = (uint32_t)((draw >> 16) % 4)};
        break;
    default:
        q->op = OP_USER_REMOVE;
        q->user_remove.user = user;
        break;
    }
}

static void add_user(struct script *s, uint64_t draw, int64_t now_ms)
{
    struct op_request q = {.op = OP_NOOP};
    struct op_buffer fields = {0};
    struct entry_builder entry = {.count = 0};
    struct command c = {.random = draw, .actor = slice_text("admin")};

    draw_user(draw, &q);
    CHECK(op_encode_fields(&q, &fields) == HF_OK);
    c.type = (uint8_t)q.op;
    c.body = slice_of(fields.data, (uint32_t)fields.len);
    CHECK(entry_add(&entry, &c) == HF_OK);
    entry_seal(&entry, now_ms);
    add_line(s, slice_of(entry.buffer.data, (uint32_t)entry.buffer.len));
    op_buffer_done(&entry.buffer);
    op_buffer_done(&fields);
}

static void take_episode(struct script *s, uint64_t seed, struct slice log)
{
    for (uint32_t at = 0, n = 0; at < log.len; n++) {
        struct entry_reader reader;
        struct slice entry;

        memcpy(&entry.len, log.data + at, sizeof entry.len);
        entry.data = log.data + at + sizeof entry.len;
        at += (uint32_t)sizeof entry.len + entry.len;
        add_line(s, entry);
        if (n % USER_EVERY == 0) {
            CHECK(entry_open(entry, &reader) == HF_OK);
            add_user(s, mix(seed + n), reader.stamp_ms);
        }
    }
}

/* Half of an episode is about queues that are not there. Most of that can be left out:
 * it changes nothing. */
static void leave_out_idle(struct script *s)
{
    struct rig r;
    uint32_t kept = 0;

    rig_open_at(&r, LEVEL_LOWEST);
    for (uint32_t i = 0; i < s->line_count; i++) {
        struct answer_seen seen;

        CHECK(script_apply(r.machine, i, script_entry(s, i), &seen) == HF_OK);
        if (seen.status != HF_E_QUEUE_NOT_FOUND || i % 16 == 0) {
            s->lines[kept++] = s->lines[i];
        }
    }
    s->line_count = kept;
    rig_done(&r);
}

void script_open(struct script *s, uint64_t seed, uint32_t steps)
{
    struct episode *e = episode_open();

    memset(s, 0, sizeof *s);
    rig_make_dir(s->dir, sizeof s->dir);
    for (uint32_t i = 0; i < steps; i++) {
        if (!episode_step(e, mix(seed) + i)) {
            fprintf(stderr, "the episode fails by itself: %s\n", episode_why(e));
            abort();
        }
    }
    take_episode(s, seed, episode_log(e));
    episode_close(e);
    leave_out_idle(s);
    s->scene_count = (s->line_count + SCENE_LINES - 1) / SCENE_LINES;
    s->scenes = calloc(s->scene_count, sizeof *s->scenes);
    CHECK(s->scenes != NULL);
    for (uint32_t i = 0; i < s->scene_count; i++) {
        struct scene *scene = &s->scenes[i];

        (void)snprintf(scene->dir, sizeof scene->dir, "%s/scene-%u", s->dir, i);
        scene->first = i * SCENE_LINES;
        scene->end = scene->first + SCENE_LINES;
        scene->end = scene->end < s->line_count ? scene->end : s->line_count;
    }
}

void script_close(struct script *s)
{
    rig_remove_dir(s->dir);
    op_buffer_done(&s->log);
    free(s->lines);
    free(s->scenes);
}

static void copy_file(const char *from, const char *to)
{
    int in = open(from, O_RDONLY | O_CLOEXEC);
    int out = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ssize_t n;

    CHECK(in >= 0);
    CHECK(out >= 0);
    while ((n = copy_file_range(in, NULL, out, NULL, 1u << 30, 0)) > 0) {
    }
    CHECK(n == 0);
    close(in);
    close(out);
}

void script_copy(const struct script *s, const struct scene *scene, const char *dir)
{
    DIR *d = opendir(scene->dir);
    struct dirent *e;

    if (d == NULL) {
        CHECK(scene == s->scenes);
        return;
    }
    CHECK(mkdir(dir, 0700) == 0);
    while ((e = readdir(d)) != NULL) {
        char from[600];
        char to[600];

        if (e->d_name[0] != '.') {
            (void)snprintf(from, sizeof from, "%s/%s", scene->dir, e->d_name);
            (void)snprintf(to, sizeof to, "%s/%s", dir, e->d_name);
            copy_file(from, to);
        }
    }
    closedir(d);
}

struct slice script_entry(const struct script *s, uint32_t line)
{
    return slice_of(s->log.data + s->lines[line].at, s->lines[line].len);
}

/* ---- commands ---- */

struct answer_seen script_check(struct machine *m, struct slice entry)
{
    struct op_request request;
    struct op_error error = {0};
    struct entry_reader reader;
    struct command c;
    struct arena arena;
    struct answer_seen seen = {.status = HF_OK};

    memset(&request, 0, sizeof request);
    arena_init(&arena, 64u << 20);
    CHECK(entry_open(entry, &reader) == HF_OK);
    CHECK(entry_next(&reader, &c) == HF_OK);
    if (c.type < COMMAND_FIRE) {
        faults_pause(true);
        seen.status =
            op_decode_fields(c.body, (enum op_code)c.type, &arena, &request, &error);
        faults_pause(false);
        request.op = (enum op_code)c.type;
    }
    if (c.type < COMMAND_FIRE && seen.status == HF_OK) {
        seen.status = machine_check(m, &request, &error);
    }
    arena_done(&arena);
    return seen;
}

/* Sentences may be missing when there is no memory for them. */
static uint32_t answer_of(const struct op_reply *reply)
{
    static const struct slice none;
    struct op_reply plain = *reply;

    plain.error.message = none;
    for (uint32_t i = 0; reply->op == OP_SEND && i < reply->send.count; i++) {
        reply->send.results[i].error.message = none;
    }
    for (uint32_t i = 0; reply->op == OP_PUBLISH && i < reply->publish.count; i++) {
        reply->publish.results[i].error.message = none;
    }
    for (uint32_t i = 0; reply->op == OP_SETTLE && i < reply->settle.count; i++) {
        reply->settle.results[i].error.message = none;
    }
    return rig_answer(&plain);
}

static void take_outcome(void *ctx, uint32_t number, const struct op_reply *reply)
{
    struct answer_seen *seen = ctx;

    faults_pause(true);
    CHECK(number == 0);
    seen->status = reply->error.status;
    seen->answer = answer_of(reply);
    faults_pause(false);
}

int script_apply(struct machine *m, uint32_t line, struct slice entry,
                 struct answer_seen *seen)
{
    *seen = (struct answer_seen){.status = HF_OK};
    return machine_apply(m, (uint64_t)line + 1, 1, entry, take_outcome, seen);
}

/* ---- questions ---- */

static struct slice queue_name(uint64_t draw)
{
    static const char *const names[] = {"q0", "q1", "q2",  "q3", "q4", "q5",
                                        "q6", "q7", "q10", "q0", "q1", "q2"};

    return slice_text(names[draw % 12]);
}

/* What makes no answer by itself, but decides about one. */
static uint32_t look(struct machine *m, uint64_t draw)
{
    struct machine_user user;
    struct machine_token token;
    struct machine_queue queue;
    uint8_t attempt[16] = {0};
    struct slice name = queue_name(draw);
    struct op_receive op = {.queues = &name, .queue_count = 1, .max = 1};
    uint32_t seen[7] = {0};

    memset(&user, 0, sizeof user);
    memset(&token, 0, sizeof token);
    attempt[0] = (uint8_t)((draw >> 8) % 5);
    op.attempt = slice_of(attempt, sizeof attempt);
    seen[0] = machine_find_user(m, user_name(draw >> 12), &user);
    seen[1] = crc32c(0, user.stored_key, sizeof user.stored_key);
    seen[2] = machine_find_token(m, hash_of(draw >> 16).data, &token);
    seen[3] = token.user_len;
    seen[4] = machine_rights(m, user_name(draw >> 12), name, false);
    seen[5] = machine_knows_attempt(m, &op);
    if (machine_find_queue(m, name, &queue) == HF_OK) {
        seen[6] = machine_may_receive(m, queue.number, slice_text("tag || no"), false);
    }
    return crc32c(0, seen, sizeof seen);
}

static void draw_peek(enum message_state state, uint64_t draw, struct op_request *q)
{
    q->op = OP_PEEK;
    q->peek = (struct op_peek){.queue = queue_name(draw),
                               .state = state,
                               .limit = 1 + (uint32_t)((draw >> 8) % 30)};
}

void script_question(uint32_t number, struct op_request *q)
{
    static const char *const keys[] = {"k0", "k1", "k2", "k3", "k4", "k5"};
    const uint64_t draw = mix(number);
    const struct slice queue = queue_name(draw);

    memset(q, 0, sizeof *q);
    switch (number % READS) {
    case 0:
        q->op = OP_QUEUE_SHOW;
        q->queue_show.queue = queue;
        break;
    case 1:
        q->op = OP_QUEUE_LIST;
        q->queue_list.limit = 5;
        break;
    case 2:
        draw_peek(MESSAGE_READY, draw, q);
        break;
    case 3:
        draw_peek(MESSAGE_LEASED, draw, q);
        break;
    case 4:
        draw_peek(MESSAGE_SCHEDULED, draw, q);
        break;
    case 5:
        draw_peek(MESSAGE_PARKED, draw, q);
        break;
    case 6:
        draw_peek(MESSAGE_ACKED, draw, q);
        break;
    case 7:
        q->op = OP_GET;
        q->get = (struct op_get){.queue = queue,
                                 .has_id = true,
                                 .id = {0, 1 + (draw >> 8) % (number / 2 + 1)},
                                 .limit = 1};
        break;
    case 8:
        q->op = OP_GET;
        q->get = (struct op_get){
            .queue = queue, .key = slice_text(keys[(draw >> 8) % 6]), .limit = 20};
        break;
    case 9:
        q->op = OP_SCHEDULE_COUNT;
        q->schedule_count =
            (struct op_schedule_count){.queue = queue, .bucket_ms = 60000};
        break;
    case 10:
        q->op = OP_RECUR_LIST;
        q->recur_list = (struct op_recur_list){.queue = queue, .limit = 10};
        break;
    case 11:
        q->op = OP_REDRIVE_LIST;
        break;
    case 12:
        q->op = OP_TOPIC_SHOW;
        q->topic_show.topic = slice_text(draw % 2 == 0 ? "t0" : "t1");
        break;
    case 13:
        q->op = OP_TOPIC_LIST;
        q->topic_list.limit = 10;
        break;
    case 14:
        q->op = OP_USER_LIST;
        q->user_list.limit = 10;
        break;
    case 15:
        q->op = OP_TOKEN_LIST;
        q->token_list = (struct op_token_list){.user = user_name(draw), .limit = 10};
        break;
    case 16:
        q->op = OP_GRANT_LIST;
        q->grant_list = (struct op_grant_list){.user = user_name(draw), .limit = 10};
        break;
    case 17:
        q->op = OP_PUSH_LIST;
        q->push_list.limit = 10;
        break;
    default:
        q->op = OP_STATS;
        q->stats.limit = 100;
        break;
    }
}

struct answer_seen script_read(struct machine *m, uint32_t number)
{
    struct answer_seen seen = {.status = HF_OK};
    struct op_request question;
    struct op_reply reply;
    struct arena arena;

    if (number % READS == READS - 1) {
        seen.answer = look(m, mix(number));
        return seen;
    }
    memset(&reply, 0, sizeof reply);
    arena_init(&arena, 64u << 20);
    script_question(number, &question);
    reply.op = question.op;
    machine_read(m, &question, machine_cluster_ms(m), &arena, &reply);
    faults_pause(true);
    seen.status = reply.error.status;
    seen.answer = answer_of(&reply);
    faults_pause(false);
    arena_done(&arena);
    return seen;
}

const char *script_read_name(uint32_t number)
{
    struct op_request question;

    if (number % READS == READS - 1) {
        return "logins and waiting receives";
    }
    script_question(number, &question);
    return op_name(question.op);
}
