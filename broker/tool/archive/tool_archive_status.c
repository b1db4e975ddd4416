/* tool_archive_status.c: `archive status`: what an archive can restore. It reads the names, headers and
 * ends of the files, and asks no cluster. Ages are by this machine's clock. */
#include "proto/op.h" /* before holdfast.h, which then takes its statuses */

#include "broker/archive/retention.h"
#include "broker/archive/timeline.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "proto/clock.h"

#include <inttypes.h>

#define MAX_LAG_MS      60000
#define MAX_COPY_LAG_MS (10 * 60000) /* in addition */
#define RECENT_GAP_MS   (24 * 60 * 60000)

struct status {
    const struct archive_catalog *catalog;
    int64_t now_ms;
    int64_t since_ms;    /* 0: there is no base. */
    int64_t complete_ms; /* 0: no base has a marked log. */
    json_t
        *gaps; /* [{"from", "to"}]; `to` is missing while there is no base behind it. */
    int64_t gap_end_ms;
    bool copies;
    int64_t copied_ms;
    bool verified;
    uint64_t verification[VERIFIED_NUMBERS];
    json_t *problems;
};

static void find_spans(struct status *s)
{
    struct archive_span before = {0};
    struct archive_span span;
    size_t cursor = 0;

    while (archive_next_span(s->catalog, &cursor, &span)) {
        if (before.before_gap) {
            json_array_append_new(s->gaps, json_pack("{s:I, s:I}", "from",
                                                     (json_int_t)before.to_ms, "to",
                                                     (json_int_t)span.from_ms));
            s->gap_end_ms = span.from_ms;
        }
        s->since_ms = s->since_ms != 0 ? s->since_ms : span.from_ms;
        s->complete_ms =
            span.complete_ms > s->complete_ms ? span.complete_ms : s->complete_ms;
        before = span;
    }
    if (before.before_gap) {
        json_array_append_new(s->gaps,
                              json_pack("{s:I}", "from", (json_int_t)before.to_ms));
        s->gap_end_ms = s->now_ms;
    }
}

/* The copy lacks nothing if every entry is in a copied file. It reaches no further than its newest base
 * does if a gap follows that. */
static void find_copied(struct status *s)
{
    const struct archive_catalog *c = s->catalog;
    uint64_t copied[COPIED_NUMBERS];

    s->copies = archive_note_read(c->folder_fd, ARCHIVE_COPIED, copied, COPIED_NUMBERS);
    for (size_t i = 0; i < c->base_count && archive_is_copied(&c->bases[i], copied);
         i++) {
        struct archive_route route = archive_route_of(c, &c->bases[i]);

        s->copied_ms =
            route.base->time_ms > s->copied_ms ? route.base->time_ms : s->copied_ms;
        for (const struct archive_file *f = c->logs + route.log_begin;
             f < c->logs + route.log_end &&
             (archive_is_copied(f, copied) || f->end.index <= route.base->first ||
              f->end.index < f->first);
             f++) {
            s->copied_ms = f->time_ms > s->copied_ms ? f->time_ms : s->copied_ms;
        }
    }
}

static void add_problem(struct status *s, bool is_so, const char *text)
{
    json_t *line = is_so ? json_string(text) : NULL;

    if (is_so) {
        json_array_append_new(
            s->problems,
            line != NULL ? line
                         : json_string("a file is bad: run 'holdfast archive verify'"));
    }
}

static void find_problems(struct status *s, int64_t max_lag_ms)
{
    struct archive_error error;

    add_problem(s, archive_check_catalog(s->catalog, &error) != HF_OK, error.text);
    add_problem(s, s->since_ms == 0, "there is no base yet: see the archiver's log");
    add_problem(
        s, s->since_ms != 0 && s->now_ms - s->complete_ms > max_lag_ms,
        "the archive is behind: check that the archiver runs and reaches the cluster");
    add_problem(s, s->gap_end_ms != 0 && s->now_ms - s->gap_end_ms < RECENT_GAP_MS,
                "there was a gap within a day: raise trailing-bytes on the nodes to "
                "bridge longer absences");
    add_problem(s,
                s->copies && s->since_ms != 0 &&
                    s->now_ms - (s->copied_ms != 0 ? s->copied_ms : s->since_ms) >
                        max_lag_ms + MAX_COPY_LAG_MS,
                "the copy of --on-close is behind: see the archiver's log");
    add_problem(
        s, s->verification[VERIFIED_FAILED] != 0,
        "the last verification failed: run 'holdfast archive verify' to see why");
}

static void print_moment(const struct status *s, const char *before, int64_t ms,
                         const char *after)
{
    char time[FORMAT_TIME];
    char age[FORMAT_SPAN];

    format_time(ms, time);
    format_span(s->now_ms > ms ? s->now_ms - ms : 0, age);
    printf("%s%s (%s ago)%s\n", before, time, age, after);
}

static void print_gaps(const struct status *s)
{
    json_t *gap;
    size_t i;

    json_array_foreach(s->gaps, i, gap)
    {
        char from[FORMAT_TIME];
        char to[FORMAT_TIME] = "the next base";

        format_time(json_integer_value(json_object_get(gap, "from")), from);
        if (json_object_get(gap, "to") != NULL) {
            format_time(json_integer_value(json_object_get(gap, "to")), to);
        }
        printf("gap from %s to %s\n", from, to);
    }
}

static void print_text(const struct status *s)
{
    char time[FORMAT_TIME];
    char size[FORMAT_SPAN];
    json_t *problem;
    size_t i;

    format_print(stdout, "cluster %s, ", s->catalog->origin.name);
    if (s->complete_ms != 0) {
        print_moment(s, "complete up to ", s->complete_ms, "");
    } else {
        puts("not complete up to any time yet");
    }
    if (s->since_ms != 0) {
        format_time(s->since_ms, time);
        format_bytes(s->catalog->bytes, size);
        printf("can restore any time since %s%s; %s\n", time,
               json_array_size(s->gaps) == 0 ? "; no gaps" : ", except in gaps", size);
    }
    print_gaps(s);
    if (s->copied_ms != 0) {
        print_moment(s, "copied up to ", s->copied_ms, "");
    } else if (s->copies) {
        puts("no base is copied yet");
    }
    if (s->verified) {
        print_moment(s, "last verified ", (int64_t)s->verification[VERIFIED_WALL_MS],
                     s->verification[VERIFIED_FAILED] != 0 ? ": FAILED" : "");
    } else {
        puts("never verified");
    }
    json_array_foreach(s->problems, i, problem)
    {
        format_print(stdout, "problem: %s\n", json_string_value(problem));
    }
}

static json_t *time_or_none(int64_t ms)
{
    return ms != 0 ? json_integer(ms) : NULL;
}

static void print_json(const struct status *s)
{
    const struct archive_catalog *c = s->catalog;
    json_t *line = json_object();
    char id[17];

    (void)snprintf(id, sizeof id, "%016" PRIx64, c->cluster_id);
    format_json_bytes(line, "cluster", hf_text(c->origin.name));
    format_json_bytes(line, "folder", hf_text(c->path));
    json_object_update_new(
        line,
        json_pack(
            "{s:s, s:o*, s:o*, s:o*, s:o*, s:I, s:I, s:I, s:I, s:O, s:O}", "cluster_id",
            id, "since", time_or_none(s->since_ms), "complete",
            time_or_none(s->complete_ms), "copied", time_or_none(s->copied_ms),
            "verified", time_or_none((int64_t)s->verification[VERIFIED_WALL_MS]),
            "last_entry",
            (json_int_t)(c->log_count > 0 ? c->logs[c->log_count - 1].end.index : 0),
            "bases", (json_int_t)c->base_count, "logs", (json_int_t)c->log_count,
            "bytes", (json_int_t)c->bytes, "gaps", s->gaps, "problems", s->problems));
    tool_print(line);
}

static int show(struct tool *t, const struct archive_catalog *c, int64_t max_lag_ms)
{
    struct status s = {.catalog = c,
                       .now_ms = clock_wall_ms(),
                       .gaps = json_array(),
                       .problems = json_array()};
    bool fails;

    find_spans(&s);
    find_copied(&s);
    s.verified = archive_note_read(c->folder_fd, ARCHIVE_VERIFIED, s.verification,
                                   VERIFIED_NUMBERS);
    find_problems(&s, max_lag_ms);
    if (t->json) {
        print_json(&s);
    } else {
        print_text(&s);
    }
    fails = tool_flag(t, "check") != NULL && json_array_size(s.problems) > 0;
    json_decref(s.gaps);
    json_decref(s.problems);
    return fails ? TOOL_REFUSED : TOOL_DONE;
}

int tool_archive_status(struct tool *t)
{
    struct archive_catalog c;
    struct archive_error error;
    int64_t max_lag_ms;
    bool has;
    int code = TOOL_REFUSED;

    if (!tool_flag_duration(t, "max-lag", &has, &max_lag_ms)) {
        return TOOL_USAGE;
    }
    if (archive_catalog_find(&c, t->words[0], true, &error) == HF_OK) {
        code = show(t, &c, has ? max_lag_ms : MAX_LAG_MS);
    } else {
        fprintf(stderr, "holdfast: archive status: %s\n", error.text);
    }
    archive_catalog_done(&c);
    return code;
}
