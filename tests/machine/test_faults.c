/* test_faults.c: one write, sync, rename, allocation or call of LMDB fails, anywhere in
 * a script of all commands and all questions (script.h).
 *
 * The script is run undisturbed, once for its answers, and once more to note each call
 * that can fail, by the place in the program that it comes from and by how the command
 * ended. Then scenes are run again, each time in a process of its own, in which one
 * call fails: of each place the first one and a drawn later one; with HOLDFAST_LONG=1
 * many more. Until the node stops every answer must be the undisturbed one; it stops
 * when the store has failed, before anybody is answered. What it leaves must open at a
 * checkpoint, be sound, and lead by the log to the undisturbed digest.
 *
 *     test_faults [--seed N] [--only KIND,SCENE,N]     the last as a failure prints it
 */
#include "proto/check.h"
#include "tests/machine/faults.h"
#include "tests/machine/script.h"

#include <malloc.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define STEPS      1000u
#define PLACES     16384u
#define SLOTS      65536u /* a power of two */
#define DRAWS_LONG 12u
#if defined(__SANITIZE_ADDRESS__) /* a process takes several times as long to begin */
#define DRAWS 1u
#define SHARE 6u
#else
#define DRAWS 2u
#define SHARE 1u /* one place of so many */
#endif
#define COMMIT_EVERY 9u
#define SAVE_EVERY   25u /* lines per checkpoint */

/* How a process ends. */
enum end { END_DONE = 0, END_STOPPED = 3, END_WRONG = 4 };

/* One call. */
struct call {
    uint32_t scene;
    uint32_t n;
};

struct place {
    uint64_t hash;
    enum fault_kind kind;
    uint32_t seen;
    struct call *calls; /* the first, and drawn ones */
};

/* What the process of a run tells. */
struct told {
    char fired[64];
    char where[128];
    uint64_t durable;
};

static struct script script;
static struct place places[PLACES];
static uint32_t place_count;
static uint32_t slots[SLOTS]; /* by hash: number of the place + 1; 0 = free */
static uint32_t draws;
static uint32_t scene_now;
static uint64_t chance;
static struct told *told;
static bool noted;     /* the answers of the script are known */
static bool disturbed; /* in a process where something fails */
static int outcome;    /* of the command being applied, as noted */
static enum fault_kind kind_now;

static uint64_t draw(void)
{
    chance += 0x9e3779b97f4a7c15ull;
    uint64_t x = (chance ^ (chance >> 30)) * 0xbf58476d1ce4e5b9ull;

    return x ^ (x >> 31);
}

/* ---- a scene ---- */

static void at(const char *what, const char *detail, uint32_t line)
{
    (void)snprintf(told->where, sizeof told->where, "%s %s, line %u", what, detail,
                   line);
}

__attribute__((noreturn)) static void stop(int status)
{
    if (!disturbed) {
        fprintf(stderr, "undisturbed, the script ends at %s: %s\n", told->where,
                status_name(status));
        abort();
    }
    (void)snprintf(told->fired, sizeof told->fired, "%s", faults_fired());
    /* A status that tells the operator something about the disk, the memory or the
     * file. */
    _exit(status == HF_E_IO || status == HF_E_NO_SPACE || status == HF_E_CORRUPT ||
                  status == HF_E_MEMORY_LOW ||
                  (status == HF_E_VERSION_UNSUPPORTED &&
                   strstr(told->fired, "mdb_env_open") != NULL)
              ? END_STOPPED
              : END_WRONG);
}

static int failed; /* what the store told */

/* A node ends here. Whoever has no `failed` hears of it when the call returns, and that
 * far it must come; so these go on, too. */
static void on_failed(void *ctx, int status)
{
    (void)ctx;
    CHECK(failed == HF_OK);
    failed = status;
}

static void must(int rc)
{
    if (failed != HF_OK || rc != HF_OK) {
        stop(failed != HF_OK ? failed : rc);
    }
}

__attribute__((noreturn, format(printf, 1, 2))) static void wrong(const char *format,
                                                                  ...)
{
    va_list args;

    faults_pause(true);
    va_start(args, format);
    (void)vprintf(format, args);
    va_end(args);
    fflush(stdout);
    (void)snprintf(told->fired, sizeof told->fired, "%s", faults_fired());
    _exit(END_WRONG);
}

/* Note an answer, or hold it against what was noted. Only a question may be refused for
 * want of memory. */
static void judge(struct answer_seen *first, struct answer_seen seen, bool question)
{
    if (!noted) {
        *first = seen;
        return;
    }
    if (question && failed != HF_OK && kind_now == FAULT_MEMORY && !faults_in_lmdb()) {
        wrong("  a question ends the node: there is no memory for the answer\n");
    }
    must(HF_OK); /* else nobody gets this answer */
    if ((seen.status == first->status && seen.answer == first->answer) ||
        (question && kind_now == FAULT_MEMORY && seen.status == HF_E_MEMORY_LOW)) {
        return;
    }
    wrong("  a wrong answer: %s, should be %s\n", status_name(seen.status),
          status_name(first->status));
}

static void save(struct machine *m)
{
    struct checkpoint *c;
    int rc;

    at("checkpoint", "", 0);
    must(machine_checkpoint_begin(m, &c));
    rc = checkpoint_run(c);
    machine_checkpoint_end(m, c, rc == HF_OK);
    must(rc);
    told->durable = machine_durable(m);
}

static uint64_t digest_of(struct machine *m)
{
    struct digest *d;
    uint64_t index;
    uint64_t value;

    must(machine_digest_begin(m, &d));
    must(digest_run(d, &index, &value, NULL));
    machine_digest_end(m, d);
    return value;
}

static void play_line(struct machine *m, uint32_t i)
{
    struct line *l = &script.lines[i];
    struct slice entry = script_entry(&script, i);
    struct answer_seen seen;

    at("check", "", i);
    judge(&l->checked, script_check(m, entry), true);
    at("apply", "", i);
    outcome = l->applied.status;
    must(script_apply(m, i, entry, &seen));
    outcome = HF_OK;
    judge(&l->applied, seen, false);
    for (uint32_t k = 0; k < SCRIPT_READS; k++) {
        at("read", script_read_name(i * SCRIPT_READS + k), i);
        judge(&l->read[k], script_read(m, i * SCRIPT_READS + k), true);
    }
    if (i % COMMIT_EVERY == 0) {
        at("commit", "", i);
        must(machine_commit(m));
    }
    if (i % SAVE_EVERY == 0) {
        save(m);
    }
}

/* Open, play, save, close. Stops at the first failure, as a node does. */
static uint64_t play(const struct scene *scene, const char *dir)
{
    struct machine_config config = {.dir = dir, .failed = on_failed};
    struct machine *m = NULL;
    char why[512] = "";
    uint64_t digest;
    int rc;

    at("open", "", scene->first);
    rc = machine_open(&config, &m, why, sizeof why);
    if (rc != HF_OK) {
        CHECK(why[0] != '\0');
        stop(rc);
    }
    told->durable = machine_durable(m);
    for (uint32_t i = scene->first; i < scene->end; i++) {
        play_line(m, i);
    }
    save(m);
    faults_pause(true); /* what was lost in silence is seen here */
    digest = digest_of(m);
    faults_pause(false);
    machine_close(m);
    return digest;
}

/* ---- the undisturbed run ---- */

static void on_call(enum fault_kind kind, uint32_t n, uint64_t from)
{
    const uint64_t hash = from + (uint64_t)-outcome;
    struct call call = {scene_now, n};
    uint32_t slot = (uint32_t)(hash % SLOTS);
    struct place *p;
    uint64_t k;

    while (slots[slot] != 0 && (places[slots[slot] - 1].hash != hash ||
                                places[slots[slot] - 1].kind != kind)) {
        slot = (slot + 1) % SLOTS;
    }
    if (slots[slot] == 0) {
        CHECK(place_count < PLACES);
        p = &places[place_count];
        *p = (struct place){hash, kind, 0, calloc(draws, sizeof *p->calls)};
        CHECK(p->calls != NULL);
        slots[slot] = ++place_count;
    }
    p = &places[slots[slot] - 1];
    /* The first, and of the others each with the same chance. */
    if (p->seen < draws) {
        p->calls[p->seen] = call;
    } else if ((k = 1 + draw() % p->seen) < draws) {
        p->calls[k] = call;
    }
    p->seen++;
}

/* Leaves the state that each scene begins with. */
static void play_undisturbed(void)
{
    char dir[300];

    (void)snprintf(dir, sizeof dir, "%s/work", script.dir);
    for (scene_now = 0; scene_now < script.scene_count; scene_now++) {
        struct scene *scene = &script.scenes[scene_now];

        script_copy(&script, scene, dir);
        scene->digest = play(scene, dir);
        if (scene_now + 1 < script.scene_count) {
            CHECK(rename(dir, scene[1].dir) == 0);
        }
    }
    rig_remove_dir(dir);
    noted = true;
}

static void note_calls(void)
{
    char dir[300];

    (void)snprintf(dir, sizeof dir, "%s/work", script.dir);
    for (scene_now = 0; scene_now < script.scene_count; scene_now++) {
        const struct scene *scene = &script.scenes[scene_now];

        script_copy(&script, scene, dir);
        faults_watch(on_call);
        CHECK(play(scene, dir) == scene->digest);
        faults_end();
        rig_remove_dir(dir);
    }
}

/* ---- disturbed ones ---- */

/* After the fault: open again, and go to the end of the scene. */
static void recover(const struct scene *scene, const char *dir)
{
    struct rig r = {.now_ms = RIG_START_MS, .actor = "after", .follower = true};
    char why[512] = "";

    r.config.dir = dir;
    r.term = 1;
    arena_init(&r.arena, 64u << 20);
    if (machine_open(&r.config, &r.machine, why, sizeof why) != HF_OK) {
        printf("  cannot be opened: %s\n", why);
        exit(END_WRONG);
    }
    r.index = machine_applied(r.machine);
    if (r.index < told->durable) {
        printf("  opens at entry %llu, %llu was durable\n", (unsigned long long)r.index,
               (unsigned long long)told->durable);
        exit(END_WRONG);
    }
    rig_verify(&r);
    while (r.index < scene->end) {
        CHECK(rig_apply_entry(&r, script_entry(&script, (uint32_t)r.index)) == HF_OK);
    }
    if (rig_digest(&r) != scene->digest) {
        printf("  leads to another state\n");
        exit(END_WRONG);
    }
    rig_verify(&r);
    machine_close(r.machine);
    exit(END_DONE);
}

/* In a process of its own; how it ended, or 128 + signal. */
static int in_process(void (*run)(const struct scene *scene, const char *dir),
                      const struct scene *scene, const char *dir)
{
    int status;
    pid_t child;

    fflush(stdout);
    child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        run(scene, dir);
    }
    CHECK(waitpid(child, &status, 0) == child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static struct call call_now;

static void disturb(const struct scene *scene, const char *dir)
{
    uint64_t digest;

    disturbed = true;
    faults_arm(kind_now, call_now.n, (unsigned)draw());
    digest = play(scene, dir);
    faults_end();
    (void)snprintf(told->fired, sizeof told->fired, "%s", faults_fired());
    if (digest != scene->digest) {
        printf("  the state is another one, and nobody was told\n");
        fflush(stdout);
        _exit(END_WRONG);
    }
    _exit(END_DONE);
}

static bool disturb_once(enum fault_kind kind, struct call call)
{
    const struct scene *scene = &script.scenes[call.scene];
    char dir[300];
    int end;
    int after;
    bool good;

    (void)snprintf(dir, sizeof dir, "%s/work", script.dir);
    script_copy(&script, scene, dir);
    memset(told, 0, sizeof *told);
    kind_now = kind;
    call_now = call;
    end = in_process(disturb, scene, dir);
    /* Memory may be done without, and so may some looks of LMDB; a lost write is never
     * passed over. */
    good = end == END_STOPPED ||
           (end == END_DONE && (kind >= FAULT_LMDB || told->fired[0] == '\0'));
    after = in_process(recover, scene, dir);
    if (!good || after != END_DONE) {
        printf("FAILED: %s, at %s: ends with %d, and then %d\n"
               "  again: test_faults --only %d,%u,%u\n",
               told->fired, told->where, end, after, kind, call.scene, call.n);
    }
    rig_remove_dir(dir);
    return good && after == END_DONE;
}

static uint32_t disturb_all(enum fault_kind kind)
{
    uint32_t count = 0;
    uint32_t runs = 0;
    uint32_t failures = 0;

    for (uint32_t i = 0; i < place_count; i++) {
        const struct place *p = &places[i];

        if (p->kind != kind || (i % SHARE != 0 && draws != DRAWS_LONG)) {
            continue;
        }
        count++;
        for (uint32_t k = 0; k < draws && k < p->seen; k++) {
            runs++;
            failures += !disturb_once(kind, p->calls[k]);
        }
    }
    printf("%s: %u places, %u runs\n", fault_name(kind), count, runs);
    fflush(stdout);
    return failures;
}

int main(int argc, char **argv)
{
    const char *asked = getenv("HOLDFAST_SEED");
    uint64_t seed = asked != NULL ? strtoull(asked, NULL, 0) : 7;
    uint32_t failures = 0;
    struct call only;
    int kind = -1;

    for (int i = 1; i + 1 < argc; i += 2) {
        if (strcmp(argv[i], "--seed") == 0) {
            seed = strtoull(argv[i + 1], NULL, 0);
        } else {
            CHECK(sscanf(argv[i + 1], "%d,%u,%u", &kind, &only.scene, &only.n) == 3);
        }
    }
    /* Thousands of processes begin as copies of this one, and each opens stores: large
     * blocks come from the kernel, which need not be cleared or copied. */
    (void)mallopt(M_MMAP_THRESHOLD, 1 << 17);
    printf("test_faults --seed %llu\n", (unsigned long long)seed);
    if (access("/dev/shm", W_OK) == 0) {
        (void)setenv("TMPDIR", "/dev/shm", 0); /* no power is lost: memory will do */
    }
    chance = seed;
    draws = getenv("HOLDFAST_LONG") != NULL ? DRAWS_LONG : DRAWS;
    told = mmap(NULL, sizeof *told, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS,
                -1, 0);
    CHECK(told != MAP_FAILED);
    script_open(&script, seed, STEPS);
    play_undisturbed();
    note_calls();
    (void)malloc_trim(0);
    if (kind >= 0) {
        failures = !disturb_once((enum fault_kind)kind, only);
    }
    for (int k = 0; k < FAULT_KINDS_RUN && kind < 0; k++) {
        failures += disturb_all((enum fault_kind)k);
    }
    script_close(&script);
    printf("%s\n", failures == 0 ? "ok" : "FAILED");
    return failures != 0;
}
