/* test_requests.c: an allocation fails while a node answers: any one, for requests of
 * all operations, from the bytes of the request to those of the answer.
 *
 * The dispatch and the state machine are real; the log is one that commits at once. The
 * requests are the commands of script.h, and after each a question. As in test_faults
 * each place in the program that allocates fails, a few times, in a process of its own.
 * Whatever fails, each request has exactly one answer: its own, or MemoryLow; the
 * requests after it are served; or the node ends, because the state machine could not
 * go on. */
#include "broker/daemon/request/dispatch.h"
#include "broker/base/log.h"
#include "proto/check.h"
#include "tests/machine/faults.h"
#include "tests/machine/script.h"

#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define STEPS      2000u
#define PLACES     8192u
#define TIMES      4u /* that each place fails, in as many scenes */
#define PROPOSED   64u
#define SETTLE_MAX 1000

enum end { END_DONE = 0, END_STOPPED = 3, END_WRONG = 4 };

struct place {
    uint64_t hash;
    uint32_t scene;
    uint32_t n;
};

struct told {
    char fired[64];
    char where[64];
};

static struct script script;
static int (*statuses)[2]; /* of each line: the command's, the question's */
static struct place places[PLACES];
static uint32_t place_count;
static uint32_t scene_now;
static bool disturbed;
static struct told *told;

/* ---- a log that commits at once ---- */

struct proposed {
    struct entry_builder entry;
    raftlog_done_fn done;
    void *ctx;
};

static struct {
    struct machine *machine;
    uint64_t index;
    int64_t now_ms;
    uint64_t random; /* of the command that is asked for: receipts depend on it */
    struct proposed waiting[PROPOSED];
    uint32_t count;
    int failed;
} node;

int raftlog_propose(struct raftlog *r, const struct command *command,
                    raftlog_done_fn done, void *ctx)
{
    struct proposed *p = &node.waiting[node.count];
    struct command as_drawn = *command;

    (void)r;
    if (node.count == PROPOSED || command->type >= COMMAND_FIRE) {
        return HF_E_RATE_LIMITED; /* the script fires when it is time */
    }
    faults_pause(true);
    as_drawn.random = node.random;
    memset(p, 0, sizeof *p);
    CHECK(entry_add(&p->entry, &as_drawn) == HF_OK);
    entry_seal(&p->entry, node.now_ms);
    faults_pause(false);
    p->done = done;
    p->ctx = ctx;
    node.count++;
    return HF_OK;
}

bool raftlog_has_delayed(const struct raftlog *r, const void *ctx)
{
    (void)r;
    (void)ctx;
    return false;
}

struct machine *raftlog_machine(struct raftlog *r)
{
    (void)r;
    return node.machine;
}

bool raftlog_serving(const struct raftlog *r)
{
    (void)r;
    return true;
}

bool raftlog_hands_over(const struct raftlog *r)
{
    (void)r;
    return false;
}

int64_t raftlog_clock_ms(const struct raftlog *r)
{
    (void)r;
    return 1;
}

bool raftlog_read_waits(struct raftlog *r, enum op_code op, struct slice fields,
                        struct raftlog_read_wait *wait)
{
    (void)r;
    (void)op;
    (void)fields;
    (void)wait;
    return false;
}

bool raftlog_may_read(const struct raftlog *r, int64_t since_ms)
{
    (void)r;
    (void)since_ms;
    return true;
}

bool raftlog_surely_leads(const struct raftlog *r)
{
    (void)r;
    return true;
}

bool raftlog_may_show(const struct raftlog *r)
{
    (void)r;
    return true;
}

const char *raftlog_problem(const struct raftlog *r)
{
    (void)r;
    return "";
}

int64_t raftlog_date_offset_ms(const struct raftlog *r)
{
    (void)r;
    return 0;
}

int64_t raftlog_time_lag_ms(const struct raftlog *r)
{
    (void)r;
    return 0;
}

int64_t raftlog_now_ms(const struct raftlog *r)
{
    (void)r;
    return node.now_ms;
}

const char *raftlog_leader_address(const struct raftlog *r, uint64_t *id)
{
    (void)r;
    *id = 1;
    return "127.0.0.1:1";
}

void raftlog_note_removal(struct raftlog *r)
{
    (void)r;
}

uint64_t raftlog_excess_bytes(const struct raftlog *r)
{
    (void)r;
    return 0;
}

uint64_t raftlog_space_left_bytes(const struct raftlog *r)
{
    (void)r;
    return UINT64_MAX;
}

bool raftlog_lacks_space(const struct raftlog *r, enum space_use use)
{
    (void)r;
    (void)use;
    return false;
}

enum fire_scope raftlog_fire_scope(const struct raftlog *r, uint32_t queue)
{
    (void)r;
    (void)queue;
    return FIRE_ALL;
}

void raftlog_status(const struct raftlog *r, struct raftlog_status *out)
{
    (void)r;
    *out = (struct raftlog_status){.state = "leader", .disk_why = ""};
}

/* Not asked for here: one node, and no files. */
int raftlog_digest(struct raftlog *r,
                   void (*done)(void *ctx, int status, uint64_t index, uint64_t digest),
                   void *ctx)
{
    (void)r, (void)done, (void)ctx;
    return HF_E_UNAVAILABLE;
}

int raftlog_copy_begin(struct raftlog *r, struct raftlog_copy **out)
{
    (void)r, (void)out;
    return HF_E_UNAVAILABLE;
}

bool raftlog_copy_await(struct raftlog_copy *c, void (*started)(void *ctx, int status),
                        void *ctx)
{
    (void)c, (void)started, (void)ctx;
    return false;
}

int raftlog_copy_look(struct raftlog_copy *c, uint64_t *bytes)
{
    (void)c, (void)bytes;
    return HF_E_UNAVAILABLE;
}

const struct raftlog_backup *raftlog_copy_about(const struct raftlog_copy *c)
{
    (void)c;
    return NULL;
}

int raftlog_copy_read(struct raftlog_copy *c, uint64_t offset, uint32_t len,
                      void (*done)(void *ctx, int status, struct slice data), void *ctx)
{
    (void)c, (void)offset, (void)len, (void)done, (void)ctx;
    return HF_E_UNAVAILABLE;
}

void raftlog_copy_end(struct raftlog_copy *c)
{
    (void)c;
}

void raftlog_member_add(struct raftlog *r, uint64_t id, raftlog_member_fn done,
                        void *ctx)
{
    (void)r, (void)id;
    done(ctx, HF_E_CONFLICT, "");
}

void raftlog_member_remove(struct raftlog *r, uint64_t id, raftlog_member_fn done,
                           void *ctx)
{
    raftlog_member_add(r, id, done, ctx);
}

void raftlog_member_promote(struct raftlog *r, uint64_t id, raftlog_member_fn done,
                            void *ctx)
{
    raftlog_member_add(r, id, done, ctx);
}

void raftlog_transfer(struct raftlog *r, uint64_t id, raftlog_member_fn done, void *ctx)
{
    raftlog_member_add(r, id, done, ctx);
}

bool raftlog_is_halted(const struct raftlog *r)
{
    (void)r;
    return false;
}

bool raftlog_failure(const struct raftlog *r, struct raftlog_failure *out)
{
    (void)out;
    return raftlog_is_halted(r);
}

void raftlog_recover(struct raftlog *r, struct raftlog_recovery how, raftlog_recover_fn done,
                     void *ctx)
{
    (void)r;
    (void)how;
    done(ctx, HF_E_UNAVAILABLE, &(struct raftlog_failure){.advice = "this node is not halted"});
}

void raftlog_raise_level(struct raftlog *r, raftlog_member_fn done, void *ctx)
{
    raftlog_member_add(r, 0, done, ctx);
}

/* ---- a client ---- */

static struct dispatch_session session;
static uint64_t asked;
static uint32_t answers; /* to the last request */
static int answer;

__attribute__((noreturn)) static void end(enum end how, const char *why)
{
    faults_pause(true);
    if (how == END_WRONG) {
        printf("  %s, at %s\n", why, told->where);
        fflush(stdout);
    }
    CHECK(disturbed);
    (void)snprintf(told->fired, sizeof told->fired, "%s", faults_fired());
    _exit((int)how);
}

static void on_reply(void *ctx, const struct op_reply *reply)
{
    struct op_buffer bytes = {0};

    (void)ctx;
    if (node.failed != HF_OK) {
        return; /* the node has ended, nobody reads this */
    }
    if (reply->id == asked) {
        answers++;
        answer = reply->error.status;
        /* What a connection does with it; without memory it closes. */
        (void)op_encode_reply(reply, &bytes);
        op_buffer_done(&bytes);
    }
}

static void on_failed(void *ctx, int status)
{
    (void)ctx;
    node.failed = status;
}

static void on_outcome(void *ctx, uint32_t command, const struct op_reply *reply)
{
    struct proposed *p = ctx;

    CHECK(command == 0);
    p->done(p->ctx, HF_OK, reply);
}

static void apply_all(struct leader *leader)
{
    for (int i = 0; node.count > 0; i++) {
        static struct proposed batch[PROPOSED];
        uint32_t count = node.count;

        CHECK(i < SETTLE_MAX);
        memcpy(batch, node.waiting, sizeof batch);
        node.count = 0;
        for (uint32_t k = 0; k < count; k++) {
            const struct op_buffer *b = &batch[k].entry.buffer;
            int rc = machine_apply(node.machine, ++node.index, 1,
                                   slice_of(b->data, (uint32_t)b->len), on_outcome,
                                   &batch[k]);

            if (rc != HF_OK) {
                end(END_STOPPED, "");
            }
            op_buffer_done(&batch[k].entry.buffer);
        }
        leader_applied(leader);
    }
}

static int ask(struct dispatch *d, struct leader *leader, struct op_request *request)
{
    struct op_buffer bytes = {0};

    faults_pause(true);
    request->id = ++asked;
    answers = 0;
    CHECK(op_encode_request(request, &bytes) == HF_OK);
    faults_pause(false);
    (void)dispatch_request(d, &session, slice_of(bytes.data, (uint32_t)bytes.len),
                           uv_hrtime());
    if (node.failed == HF_OK) {
        apply_all(leader);
    }
    /* A request that ends a user's access goes on in later turns of the event loop. */
    for (int i = 0; node.failed == HF_OK && dispatch_turn(d)->waiting > 0; i++) {
        CHECK(i < SETTLE_MAX);
        turn_begin(dispatch_turn(d), false);
        turn_serve(dispatch_turn(d));
        apply_all(leader);
    }
    if (node.failed != HF_OK) {
        end(END_STOPPED, "");
    }
    if (answers != 1) {
        end(END_WRONG, answers == 0 ? "a request is not answered"
                                    : "a request is answered more than once");
    }
    faults_pause(true);
    op_buffer_done(&bytes);
    faults_pause(false);
    return answer;
}

/* ---- a scene ---- */

/* While nothing has failed the answer is known; then MemoryLow may be one, and what
 * comes after that finds another state. */
static void judge(int *noted, int status)
{
    static bool over;

    if (!disturbed) {
        *noted = status;
        return;
    }
    if (!over && status != *noted && status != HF_E_MEMORY_LOW) {
        printf("  %s, should be %s\n", status_name(status), status_name(*noted));
        end(END_WRONG, "a wrong answer");
    }
    if (over && status == HF_E_MEMORY_LOW) {
        end(END_WRONG, "there is memory again, and it is still refused for want of it");
    }
    over = over || faults_fired()[0] != '\0';
    if (status == HF_E_INTERNAL || status == HF_E_CORRUPT) {
        end(END_WRONG, "a node that works says that it does not");
    }
}

static void play_line(struct dispatch *d, struct leader *leader, uint32_t i)
{
    struct op_request request;
    struct entry_reader reader;
    struct op_error error;
    struct command c;
    struct arena arena;

    faults_pause(true);
    memset(&request, 0, sizeof request);
    arena_init(&arena, 64u << 20);
    CHECK(entry_open(script_entry(&script, i), &reader) == HF_OK);
    CHECK(entry_next(&reader, &c) == HF_OK);
    node.now_ms = reader.stamp_ms > node.now_ms ? reader.stamp_ms : node.now_ms;
    node.random = c.random;
    if (c.type >= COMMAND_FIRE) {
        faults_pause(false);
        if (machine_apply(node.machine, ++node.index, 1, script_entry(&script, i), NULL,
                          NULL) != HF_OK) {
            end(END_STOPPED, "");
        }
        leader_applied(leader);
        faults_pause(true);
    } else if (op_decode_fields(c.body, (enum op_code)c.type, &arena, &request,
                                &error) == HF_OK) {
        request.op = (enum op_code)c.type;
        if (request.op == OP_RECEIVE) {
            request.receive.wait_ms = 0; /* no time passes until the next line */
        } else if (request.op == OP_TOPIC_CHECK) {
            request.topic_check.wait_ms = 0;
        }
        (void)snprintf(told->where, sizeof told->where, "%s, line %u",
                       op_name(request.op), i);
        faults_pause(false);
        judge(&statuses[i][0], ask(d, leader, &request));
        faults_pause(true);
    }
    script_question(i, &request);
    (void)snprintf(told->where, sizeof told->where, "%s, line %u", op_name(request.op),
                   i);
    faults_pause(false);
    judge(&statuses[i][1], ask(d, leader, &request));
    faults_pause(true);
    arena_done(&arena);
    faults_pause(false);
}

/* The next scene begins with it. */
static void save(void)
{
    struct checkpoint *c;

    CHECK(machine_checkpoint_begin(node.machine, &c) == HF_OK);
    CHECK(checkpoint_run(c) == HF_OK);
    machine_checkpoint_end(node.machine, c, true);
}

static void play(const struct scene *scene, const char *dir)
{
    static const struct dispatch_config config = {1, "test", "0.0.0", 300, {0}};
    static struct metrics metrics;
    struct machine_config state = {.dir = dir, .failed = on_failed};
    struct op_request hello = {.op = OP_HELLO};
    struct dispatch *d;
    struct leader *leader;
    uv_loop_t loop;
    char why[512];

    faults_pause(true);
    memset(&node, 0, sizeof node);
    memset(&metrics, 0, sizeof metrics);
    CHECK(machine_open(&state, &node.machine, why, sizeof why) == HF_OK);
    node.index = machine_applied(node.machine);
    node.now_ms = machine_cluster_ms(node.machine);
    CHECK(uv_loop_init(&loop) == 0);
    CHECK(dispatch_open(&config, &metrics, &d) == HF_OK);
    CHECK(leader_open(&loop, &metrics, &dispatch_leader_callbacks, d, &leader) ==
          HF_OK);
    dispatch_attach(d, (struct raftlog *)&node, leader);
    leader_begin(leader, (struct raftlog *)&node, 0);
    dispatch_session_open(&session, on_reply, NULL, NULL);
    hello.hello = (struct op_hello){
        .version_low = 1, .version_high = 1, .actor = slice_text("tester")};
    CHECK(ask(d, leader, &hello) == HF_OK);
    faults_pause(false);
    for (uint32_t i = scene->first; i < scene->end; i++) {
        play_line(d, leader, i);
    }
    faults_pause(true);
    if (machine_verify(node.machine, why, sizeof why) != HF_OK) {
        end(node.failed != HF_OK ? END_STOPPED : END_WRONG, why);
    }
    dispatch_session_close(d, &session);
    apply_all(leader);
    save();
    CHECK(dispatch_in_flight(d) == 0);
    leader_close(leader);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    CHECK(uv_loop_close(&loop) == 0);
    dispatch_close(d);
    machine_close(node.machine);
    faults_pause(false);
}

static void on_call(enum fault_kind kind, uint32_t n, uint64_t hash)
{
    uint32_t count = 0;

    if (kind != FAULT_MEMORY) {
        return;
    }
    for (uint32_t i = 0; i < place_count; i++) {
        count += places[i].hash == hash;
        if (places[i].hash == hash &&
            (count == TIMES || places[i].scene == scene_now)) {
            return;
        }
    }
    CHECK(place_count < PLACES);
    places[place_count++] = (struct place){hash, scene_now, n};
}

static void play_undisturbed(void)
{
    char dir[300];

    (void)snprintf(dir, sizeof dir, "%s/work", script.dir);
    for (scene_now = 0; scene_now < script.scene_count; scene_now++) {
        struct scene *scene = &script.scenes[scene_now];

        script_copy(&script, scene, dir);
        faults_watch(on_call);
        play(scene, dir);
        faults_end();
        if (scene_now + 1 < script.scene_count) {
            CHECK(rename(dir, scene[1].dir) == 0);
        }
    }
    rig_remove_dir(dir);
}

static bool disturb(const struct place *p)
{
    const struct scene *scene = &script.scenes[p->scene];
    char dir[300];
    int status;
    pid_t child;

    (void)snprintf(dir, sizeof dir, "%s/work", script.dir);
    script_copy(&script, scene, dir);
    memset(told, 0, sizeof *told);
    fflush(stdout);
    child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        disturbed = true;
        faults_arm(FAULT_MEMORY, p->n, 0);
        play(scene, dir);
        end(END_DONE, "");
    }
    CHECK(waitpid(child, &status, 0) == child);
    rig_remove_dir(dir);
    if (WIFEXITED(status) && WEXITSTATUS(status) != END_WRONG) {
        return true;
    }
    printf("FAILED: allocation %u of scene %u, %s, at %s: status %#x\n", p->n, p->scene,
           told->fired, told->where, (unsigned)status);
    return false;
}

int main(void)
{
    uint32_t failures = 0;

    (void)mallopt(M_MMAP_THRESHOLD, 1 << 17);
    if (access("/dev/shm", W_OK) == 0) {
        (void)setenv("TMPDIR", "/dev/shm", 0); /* no power is lost: memory will do */
    }
    log_set_level(LOG_ERROR);
    told = mmap(NULL, sizeof *told, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS,
                -1, 0);
    CHECK(told != MAP_FAILED);
    script_open(&script, 7, STEPS);
    statuses = calloc(script.line_count, sizeof *statuses);
    CHECK(statuses != NULL);
    play_undisturbed();
    (void)malloc_trim(0);
    for (uint32_t i = 0; i < place_count; i++) {
        failures += !disturb(&places[i]);
    }
    printf("%u allocations failed\n%s\n", place_count, failures == 0 ? "ok" : "FAILED");
    script_close(&script);
    free(statuses);
    return failures != 0;
}
