/* preloader.c: see preloader.h. */
#include "raftlog/node/node.h"

#include "proto/check.h"
#include "proto/planted.h"
#include "raftlog/machine/frozen/activity.h"

#include <sys/param.h>
#include <sys/resource.h>

#define AHEAD_ENTRIES 32U
#define PAGE_BLOCKS   ((long)STORE_PAGE / 512) /* getrusage counts blocks of 512 bytes. */

static void start_workers(struct raftlog *r);

static bool is_waiting(const struct preloader *p, const struct preload_wait *w)
{
    return w->ticket > p->plan.requests.loaded;
}

/* Call this when a wait's preload has ended. It returns whether the entry may be examined for a
 * further preload. */
static bool takes_round(const struct raftlog *r, struct preload_wait *w)
{
    w->ticket = 0;
    return node_may(r, MAY_BEGIN_WORK) && w->rounds++ < PLAN_ROUNDS_MAX;
}

/* ---- before the log ---- */

/* A receive has loaded the records of its settles. Other writes are examined here only while the state
 * is on disk, because that is done again before they are applied. */
static uint64_t examine_command(void *ctx, const struct command *c)
{
    struct raftlog *r = ctx;
    struct preload_plan *plan = &r->preloader.plan;
    const bool is_worth_it = c->type == OP_RECEIVE || c->type == COMMAND_FIRE ||
                             (plan->reads_disk && c->type != OP_SETTLE);

    return is_worth_it && node_may(r, MAY_BEGIN_WORK)
               ? preload_plan_command(plan, r->machine, c,
                                      c->type == COMMAND_FIRE ? raftlog_now_ms(r) : 0)
               : 0;
}

static int propose_command(void *ctx, const struct proposal *p)
{
    struct raftlog *r = ctx;
    int rc = node_check_propose(r);

    if (rc == HF_OK && driver_term(r->driver) != p->term) {
        rc = HF_E_NOT_LEADER;
    }
    return rc == HF_OK ? propose_add(&r->propose, &p->command, p->done, p->ctx) : rc;
}

int preloader_propose(struct raftlog *r, const struct command *command,
                      raftlog_done_fn done, void *ctx)
{
    const struct delayed_owner owner = {examine_command, propose_command, r};
    const struct proposal proposal = {*command, done, ctx, driver_term(r->driver)};
    const int rc = delayed_propose(&r->preloader.delayed, &owner, &proposal);

    start_workers(r);
    return rc;
}

static void release_delayed(struct raftlog *r)
{
    const struct delayed_owner owner = {examine_command, propose_command, r};

    delayed_release(&r->preloader.delayed, &owner, r->preloader.plan.requests.loaded);
    start_workers(r);
}

bool raftlog_has_delayed(const struct raftlog *r, const void *ctx)
{
    return delayed_ends_with(&r->preloader.delayed, ctx);
}

/* ---- before apply ---- */

static void request_ahead(struct raftlog *r)
{
    struct preloader *p = &r->preloader;
    struct slice entry;

    if (p->requested_index < p->entry_index) {
        p->requested_index = p->entry_index;
    }
    while (p->requested_index < p->entry_index + AHEAD_ENTRIES &&
           driver_peek(r->driver, p->requested_index + 1, &entry)) {
        p->requested_index++;
        (void)preload_plan_entry(&p->plan, r->machine, entry, r->serving);
    }
}

bool preloader_admits(struct raftlog *r, uint64_t index, struct slice entry)
{
    struct preloader *p = &r->preloader;

    if (index != p->entry_index) {
        p->entry_index = index;
        p->entry_wait = (struct preload_wait){0};
    }
    if (!is_waiting(p, &p->entry_wait) && index > machine_applied(r->machine) &&
        takes_round(r, &p->entry_wait)) {
        p->entry_wait.ticket =
            preload_plan_entry(&p->plan, r->machine, entry, r->serving);
        start_workers(r);
    }
    if (!is_waiting(p, &p->entry_wait)) {
        return true;
    }
    if (node_may(r, MAY_BEGIN_WORK) && node_may(r, MAY_USE_LOG)) {
        request_ahead(r);
        start_workers(r);
    }
    return false;
}

/* ---- before a read ---- */

bool raftlog_read_waits(struct raftlog *r, enum op_code op, struct slice fields,
                        struct raftlog_read_wait *wait)
{
    struct preload_plan *plan = &r->preloader.plan;
    const struct command read = {.type = (uint8_t)op, .body = fields};

    if (!node_may(r, MAY_BEGIN_WORK) || !raftlog_may_show(r)) {
        return false;
    }
    if (wait->ticket <= plan->requests.loaded && wait->rounds++ < PLAN_ROUNDS_MAX) {
        wait->ticket = preload_plan_command(plan, r->machine, &read, 0);
        start_workers(r);
    }
    return wait->ticket > plan->requests.loaded;
}

/* ---- workers ---- */

static struct rusage thread_usage(void)
{
    struct rusage usage = {0};

    (void)getrusage(RUSAGE_THREAD, &usage);
    return usage;
}

static void on_work(uv_work_t *work)
{
    struct preload_worker *worker = (struct preload_worker *)(void *)work;
    const struct rusage before = thread_usage();
    struct rusage after;

    activity_watch_preload(worker->machine);
    preload_run(worker->preload);
    activity_watch_preload(NULL);
    after = thread_usage();
    worker->pages_read = MAX(howmany(after.ru_inblock - before.ru_inblock, PAGE_BLOCKS),
                             after.ru_majflt - before.ru_majflt);
}

static void on_work_done(uv_work_t *work, int status)
{
    struct preload_worker *worker = (struct preload_worker *)(void *)work;
    struct raftlog *r = work->data;
    struct preloader *p = &r->preloader;
    struct preload_requests *requests = &p->plan.requests;

    CHECK(status == 0);
    preload_free(worker->preload);
    worker->preload = NULL;
    requests->loaded = requests->taken;
    for (const struct preload_worker *w = p->workers;
         w < p->workers + PRELOADER_WORKERS; w++) {
        if (w->preload != NULL && w->ticket <= requests->loaded) {
            requests->loaded = w->ticket - 1;
        }
    }
    p->pages_read += worker->pages_read;
    preloader_tick(r, node_mono(r));
    start_workers(r);
    release_delayed(r);
    if (p->entry_wait.ticket != 0 && node_may(r, MAY_USE_LOG)) {
        driver_go_on(r->driver);
    }
}

/* While all workers are busy, new requests gather in the open preload. */
static void start_workers(struct raftlog *r)
{
    struct preloader *p = &r->preloader;

    for (struct preload_worker *w = p->workers;
         w < p->workers + PRELOADER_WORKERS && p->plan.requests.open != NULL; w++) {
        if (w->preload == NULL) {
            w->preload = requests_take(&p->plan.requests);
            w->ticket = p->plan.requests.taken;
            w->machine = r->machine;
            w->work.data = r;
            CHECK(uv_queue_work(r->loop, &w->work, on_work, on_work_done) == 0);
        }
    }
}

void preloader_tick(struct raftlog *r, int64_t now_ms)
{
    struct preloader *p = &r->preloader;
    const struct disk_totals totals = {.loop_faults = thread_usage().ru_majflt,
                                       .pages_preloaded = p->pages_read,
                                       .preloads = (int64_t)p->plan.requests.loaded,
                                       .ids_examined = p->plan.requests.ids_examined};

    p->plan.reads_disk = disk_gauge_update(&p->disk_gauge, &totals, now_ms);
    requests_tick(&p->plan.requests, now_ms);
    if (node_may(r, MAY_USE_LOG) && !PLANTED(waiting_entries_kept)) {
        driver_trim_waiting(
            r->driver); /* A follower keeps receiving entries while it waits. */
    }
}

bool preloader_busy(const struct preloader *p)
{
    return p->plan.requests.loaded < p->plan.requests.taken;
}

void preloader_done(struct preloader *p)
{
    CHECK(!preloader_busy(p));
    CHECK(p->delayed.first == NULL);
    requests_done(&p->plan.requests);
}
