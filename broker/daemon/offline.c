/* offline.c: restoring a backup and rescuing a last survivor, as holdfastd does them
 * from the command line. */
#include "broker/daemon/offline.h"

#include "broker/base/log.h"
#include "broker/base/progress.h"
#include "proto/status.h"
#include "raftlog/raftlog.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <time.h>

#define WHY_BYTES 1024u

/* 2026-01-02T03:04:05Z */
static void format_time(int64_t ms, char *out, size_t size)
{
    time_t s = (time_t)(ms / 1000);
    struct tm tm;

    if (gmtime_r(&s, &tm) == NULL || strftime(out, size, "%FT%TZ", &tm) == 0) {
        (void)snprintf(out, size, "%" PRId64 " ms", ms);
    }
}

static void print_json(json_t *object)
{
    char *text = object == NULL ? NULL : json_dumps(object, JSON_COMPACT);

    printf("%s\n", text != NULL ? text : "{}");
    free(text);
    json_decref(object);
}

static int done(void)
{
    if (fflush(stdout) != 0) {
        log_fatal("output", "cannot write to stdout", "check where it is redirected");
        return 1;
    }
    return 0;
}

/* `why` is "what: why: what to do". */
static int refused(const char *command, const char *why)
{
    fprintf(stderr, "holdfast: %s: %s\n", command, why);
    return 1;
}

/* Numbers of a backup as people see them. */
struct shown {
    char id[17];
    char digest[17];
    char when[40];
};

static struct shown show(const struct raftlog_backup *b)
{
    struct shown s;

    (void)snprintf(s.id, sizeof s.id, "%016" PRIx64, b->cluster_id);
    (void)snprintf(s.digest, sizeof s.digest, "%016" PRIx64, b->digest);
    format_time(b->cluster_ms, s.when, sizeof s.when);
    return s;
}

static json_t *backup_json(const struct config *c, const struct raftlog_backup *b)
{
    struct shown s = show(b);

    return json_pack("{s:s, s:s, s:s, s:I, s:I, s:I, s:I, s:s}", "file", c->restore,
                     "cluster", b->cluster, "cluster_id", s.id, "node",
                     (json_int_t)b->node, "index", (json_int_t)b->index, "term",
                     (json_int_t)b->term, "time", (json_int_t)b->cluster_ms, "digest",
                     s.digest);
}

int offline_check_backup(const struct config *c)
{
    struct raftlog_backup b;
    struct shown s;
    char why[WHY_BYTES] = "out of memory: free some memory and try again";
    struct progress line;
    const struct raftlog_progress progress = {progress_report, &line};
    int rc;

    progress_start(&line, stderr, "check-backup", PROGRESS_BYTES);
    rc = raftlog_check_backup(c->restore, &progress, &b, why, sizeof why);
    progress_clear(&line);
    if (rc != HF_OK) {
        return refused("check-backup", why);
    }
    if (c->json) {
        print_json(backup_json(c, &b));
        return done();
    }
    s = show(&b);
    printf("%s is intact: the state of cluster \"%s\" (%s) at index %" PRIu64 ", term "
           "%" PRIu64 ", written by node %" PRIu64 " at %s, digest %s\n",
           c->restore, b.cluster, s.id, b.index, b.term, b.node, s.when, s.digest);
    return done();
}

int offline_restore(const struct config *c)
{
    struct raftlog_backup b;
    struct shown s;
    char why[WHY_BYTES] = "out of memory: free some memory and try again";
    struct progress line;
    const struct raftlog_progress progress = {progress_report, &line};
    int rc;

    progress_start(&line, stderr, "restore", PROGRESS_BYTES);
    rc = raftlog_restore(c->restore, c->data, &progress, &b, why, sizeof why);
    progress_clear(&line);
    if (rc != HF_OK) {
        return refused("restore", why);
    }
    if (c->json) {
        json_t *object = backup_json(c, &b);

        (void)json_object_set_new(object, "data", json_string(c->data));
        print_json(object);
        return done();
    }
    s = show(&b);
    printf(
        "%s holds the state of cluster \"%s\" (%s) at index %" PRIu64 ", term "
        "%" PRIu64 ",\n"
        "written by node %" PRIu64 " at %s. Its digest is %s, which matches the "
        "backup.\n"
        "It belongs to no cluster yet. Start a node on it with --bootstrap to create "
        "a new single-node\n"
        "cluster. Then start the other nodes with empty data directories and add "
        "them\n"
        "with `holdfast cluster add ID`.\n",
        c->data, b.cluster, s.id, b.index, b.term, b.node, s.when, s.digest);
    return done();
}

/* ---- rescue ---- */

static void tell_survivor(const struct config *c, const struct raftlog_rescue *a)
{
    if (a->resumed) {
        printf("%s contains an interrupted rescue.\n", c->data);
        return;
    }
    printf("%s belongs to node %" PRIu64 " of the cluster \"%s\" (%016" PRIx64 ")",
           c->data, a->node, a->cluster, a->cluster_id);
    if (a->members[0] != '\0') {
        printf(",\n"
               "whose last known members were the nodes %s", a->members);
    }
    printf(".\n"
           "Its saved state is at index %" PRIu64 ", term %" PRIu64 ". Everything up to "
           "there was confirmed.\n",
           a->applied, a->applied_term);
    if (!c->without_log) {
        printf("Its log continues to index %" PRIu64 ", term %" PRIu64 " (newest known "
               "term: %" PRIu64 ").\n"
               "These entries are kept too, although some of them may never have "
               "been confirmed.\n",
               a->last, a->last_term, a->term);
    }
    printf(
        "What may be lost: everything that the other nodes confirmed after index "
        "%" PRIu64 "\n"
        "without this node, including sends, acks and receives that clients saw "
        "succeed.\n",
        a->last);
}

static void tell_rescue(const struct config *c, const struct raftlog_rescue *a)
{
    if (!a->done) {
        printf(
            "\n"
            "Nothing was changed. If you can recover the other nodes or their "
            "disks,\n"
            "do that instead. Otherwise add --confirm to start a new cluster from "
            "this directory.\n"
            "The old nodes can never join it with their old disks.\n");
        return;
    }
    printf(
        "\n"
        "Rescued. %s now holds this state for a new single-node cluster. The "
        "previous contents are\n"
        "in %s/%s. Start the node. Then empty the data directories of all other "
        "nodes,\n"
        "start them, and add each with `holdfast cluster add ID`.\n",
        c->data, c->data, a->kept);
}

static json_t *rescue_json(const struct config *c, const struct raftlog_rescue *a)
{
    char id[17];
    char digest[17];

    (void)snprintf(id, sizeof id, "%016" PRIx64, a->cluster_id);
    (void)snprintf(digest, sizeof digest, "%016" PRIx64, a->digest);
    return json_pack(
        "{s:s, s:I, s:s, s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:b, s:b, s:s, s:s}",
        "data", c->data, "node", (json_int_t)a->node, "cluster", a->cluster,
        "cluster_id", id, "members", a->members, "applied", (json_int_t)a->applied,
        "applied_term", (json_int_t)a->applied_term, "last", (json_int_t)a->last,
        "last_term", (json_int_t)a->last_term, "term", (json_int_t)a->term, "resumed",
        a->resumed, "done", a->done, "kept", a->kept, "digest", digest);
}

int offline_rescue(const struct config *c)
{
    struct raftlog_rescue about;
    char why[WHY_BYTES] = "out of memory: free some memory and try again";

    if (raftlog_rescue(c->data, c->confirm, !c->without_log, &about, why, sizeof why) !=
        HF_OK) {
        return refused("rescue", why);
    }
    if (c->json) {
        print_json(rescue_json(c, &about));
    } else {
        tell_survivor(c, &about);
        tell_rescue(c, &about);
    }
    return done();
}
