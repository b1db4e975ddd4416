/* tool_archive_status.c: `archive status`: what an archive can restore. It reads the names, headers and
 * ends of the files, and asks no cluster. Ages are by this machine's clock. */
#include "proto/op.h" /* before holdfast.h, which then takes its statuses */

#include "broker/archive/folders.h"
#include "broker/archive/retention.h"
#include "broker/tool/tool_command.h"
#include "broker/tool/tool_commands.h"
#include "proto/clock.h"

#include <inttypes.h>
#include <stdlib.h>

#define MAX_LAG_MS       60000
#define MAX_COPY_LAG_MS  (10 * 60000) /* in addition */
#define RECENT_GAP_MS    (24 * 60 * 60000)
#define VERIFY_WITHIN_MS (2 * 24 * 60 * 60000)
#define BASE_FAILURES    2u /* One may be a change of leader. */

/* What the copy of --on-close restores. */
struct copy {
    bool expected;
    bool whole; /* It lacks nothing that the folder can restore. */
    char name[ARCHIVE_NAME_BYTES];
    int64_t base_ms; /* 0: no base is copied. */
    uint64_t entry;
    int64_t complete_ms;
};

struct status {
    const struct archive_catalog *catalog;
    int64_t now_ms;
    int64_t since_ms;    /* 0: there is no base. */
    int64_t complete_ms; /* 0: no base has a marked log. */
    json_t
        *gaps; /* [{"from", "to"}]; `to` is missing while there is no base behind it. */
    int64_t gap_end_ms;
    struct copy copy;
    uint64_t state[STATE_NUMBERS];
    json_t *others; /* [{"folder", "newest", "rolled_back", "uncopied"}] */
    struct archive_folders folders;
    bool others_uncopied;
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

static int note_mark(void *copy, const struct archive_record *record)
{
    if (record->type == ARCHIVE_MARK || record->type == ARCHIVE_END) {
        ((struct copy *)copy)->complete_ms = (int64_t)record->value;
    }
    return record->type == ARCHIVE_ENTRY ? ARCHIVE_STOP : HF_OK;
}

/* The copy reaches from its newest base through the copied log. It is complete up to the last mark before
 * the next entry, so it stays current while the cluster is idle. */
static struct copy find_copy(const struct archive_catalog *c)
{
    uint64_t copied[COPIED_NUMBERS];
    struct copy copy = {.expected = archive_note_read(c->folder_fd, ARCHIVE_COPIED,
                                                      copied, COPIED_NUMBERS),
                        .whole = c->base_count == 0};
    struct archive_error ignored;
    struct archive_route route;
    size_t bases = c->base_count;

    while (bases > 0 && !archive_is_copied(&c->bases[bases - 1], copied)) {
        bases--;
    }
    if (bases == 0 || (uint64_t)c->bases[bases - 1].time_ms < copied[COPIED_SINCE_MS]) {
        return copy;
    }
    route = archive_route_of(c, &c->bases[bases - 1]);
    archive_folder_name(c->cluster_id, copied[COPIED_TAG], copy.name);
    copy.base_ms = route.base->time_ms;
    copy.entry = route.base->first;
    for (size_t i = route.log_begin;
         i < route.log_end && c->logs[i].kind == ARCHIVE_FILE_CLOSED &&
         archive_is_copied(&c->logs[i], copied);
         i++) {
        copy.entry = c->logs[i].end.index;
    }
    (void)archive_route_read(c, &route, copy.entry, note_mark, &copy,
                             &ignored); /* At worst, the time is earlier. */
    copy.complete_ms = copy.complete_ms != 0 ? copy.complete_ms : copy.base_ms;
    copy.whole = bases == c->base_count && copy.entry == route.last;
    return copy;
}

static void add_other(struct status *s, const struct archive_folder *f)
{
    struct archive_error ignored;
    struct archive_catalog c;
    bool uncopied = archive_catalog_load(&c, f->path, &ignored) == HF_OK &&
                    s->copy.expected && !find_copy(&c).whole;
    json_t *other =
        json_pack("{s:I, s:b, s:b}", "newest", (json_int_t)f->newest_ms, "rolled_back",
                  f->ending == ARCHIVE_ROLLED_BACK, "uncopied", uncopied);

    format_json_bytes(other, "folder", hf_text(f->path));
    json_array_append_new(s->others, other);
    s->others_uncopied |= uncopied;
    archive_catalog_done(&c);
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

/* A bucket expires its old bases, so it needs new ones. */
static bool base_is_overdue(const struct status *s, int64_t max_lag_ms)
{
    const struct archive_catalog *c = s->catalog;
    const int64_t every_ms = (int64_t)s->state[STATE_BASE_EVERY_MS];
    const int64_t base_ms = s->copy.expected || c->base_count == 0
                                ? s->copy.base_ms
                                : c->bases[c->base_count - 1].time_ms;

    return s->state[STATE_BASES_FAIL] >= BASE_FAILURES ||
           (every_ms != 0 && base_ms != 0 &&
            s->now_ms - base_ms - every_ms > every_ms / 2 + max_lag_ms);
}

static bool verification_is_overdue(const struct status *s)
{
    const uint64_t last_ms =
        s->verified ? s->verification[VERIFIED_WALL_MS] : s->state[STATE_BEGAN_MS];

    return last_ms != 0 && s->now_ms - (int64_t)last_ms > VERIFY_WITHIN_MS;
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
    add_problem(s, s->state[STATE_ENDING] != ARCHIVE_CONTINUES,
                "the cluster no longer continues this history: 'holdfast archive run' "
                "begins a new one");
    add_problem(s, base_is_overdue(s, max_lag_ms),
                "a base is overdue: see the archiver's log");
    add_problem(s,
                s->copy.expected && s->since_ms != 0 &&
                    s->now_ms - s->copy.complete_ms > max_lag_ms + MAX_COPY_LAG_MS,
                "the copy of --on-close is behind: see the archiver's log");
    add_problem(s, s->others_uncopied,
                "another folder is not wholly copied: see the archiver's log");
    add_problem(
        s, verification_is_overdue(s),
        "the archive was not verified for two days: run 'holdfast archive verify'");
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
    if (s->copy.base_ms != 0) {
        char place[2 * ARCHIVE_NAME_BYTES];

        (void)snprintf(place, sizeof place, ": entry %" PRIu64 " in %s", s->copy.entry,
                       s->copy.name);
        print_moment(s, "copied up to ", s->copy.complete_ms, place);
    } else if (s->copy.expected) {
        puts("no base is copied yet");
    }
    if (s->verified) {
        print_moment(s, "last verified ", (int64_t)s->verification[VERIFIED_WALL_MS],
                     s->verification[VERIFIED_FAILED] != 0 ? ": FAILED" : "");
    } else {
        puts("never verified");
    }
    for (i = 1; i < s->folders.count; i++) {
        format_print(stdout, "other folder %s, ", s->folders.items[i].path);
        print_moment(s, "up to ", s->folders.items[i].newest_ms,
                     archive_ending_text(s->folders.items[i].ending));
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
            time_or_none(s->complete_ms), "copied", time_or_none(s->copy.complete_ms),
            "verified", time_or_none((int64_t)s->verification[VERIFIED_WALL_MS]),
            "last_entry",
            (json_int_t)(c->log_count > 0 ? c->logs[c->log_count - 1].end.index : 0),
            "bases", (json_int_t)c->base_count, "logs", (json_int_t)c->log_count,
            "bytes", (json_int_t)c->bytes, "gaps", s->gaps, "problems", s->problems));
    json_object_set(line, "other_folders", s->others);
    if (s->copy.base_ms != 0) {
        json_object_update_new(line, json_pack("{s:I, s:s}", "copied_entry",
                                               (json_int_t)s->copy.entry,
                                               "copied_folder", s->copy.name));
    }
    tool_print(line);
}

static int show(struct tool *t, const struct archive_catalog *c, int64_t max_lag_ms)
{
    struct status s = {.catalog = c,
                       .now_ms = clock_wall_ms(),
                       .gaps = json_array(),
                       .copy = find_copy(c),
                       .others = json_array(),
                       .problems = json_array()};
    struct archive_error error;
    bool fails;

    find_spans(&s);
    add_problem(&s, archive_folders_list(t->words[0], &s.folders, &error) != HF_OK,
                error.text);
    for (size_t i = 1; i < s.folders.count; i++) {
        add_other(&s, &s.folders.items[i]);
    }
    (void)archive_note_read(c->folder_fd, ARCHIVE_STATE, s.state, STATE_NUMBERS);
    s.verified = archive_note_read(c->folder_fd, ARCHIVE_VERIFIED, s.verification,
                                   VERIFIED_NUMBERS);
    find_problems(&s, max_lag_ms);
    if (t->json) {
        print_json(&s);
    } else {
        print_text(&s);
    }
    fails = tool_flag(t, "check") != NULL && json_array_size(s.problems) > 0;
    free(s.folders.items);
    json_decref(s.others);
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
    if (archive_folders_choose(&c, t->words[0], (struct archive_choice){0}, &error) ==
        HF_OK) {
        code = show(t, &c, has ? max_lag_ms : MAX_LAG_MS);
    } else {
        fprintf(stderr, "holdfast: archive status: %s\n", error.text);
    }
    archive_catalog_done(&c);
    return code;
}
