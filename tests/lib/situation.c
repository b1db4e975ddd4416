/* situation.c: see situation.h. */
#include "tests/lib/situation.h"

#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#define LINE_BYTES 1024

/* What was seen last, for the report of a failure. */
struct look {
    struct run tool;
    char voters[LINE_BYTES]; /* the tool's sentence about the voting nodes; "" = none */
    char wrong[2 * LINE_BYTES];
};

static void ask_tool(struct cluster *c, const char *flags, struct look *l)
{
    static const char *const begins[] = {"\nDEGRADED: ", "\nNO SERVICE: "};
    char line[2048];

    run_done(&l->tool);
    (void)snprintf(line, sizeof line,
                   "--cluster %s --timeout 1500ms %s cluster status --check",
                   cluster_addresses(c), flags);
    run_words(cluster_program("holdfast"), line, "", 0, PATIENCE_MS, &l->tool);
    l->voters[0] = '\0';
    for (size_t i = 0; i < 2; i++) {
        const char *at = strstr(l->tool.out, begins[i]);

        if (at != NULL && l->voters[0] == '\0') {
            (void)snprintf(l->voters, sizeof l->voters, "%.*s",
                           (int)strcspn(at + 1, "\n"), at + 1);
        }
    }
}

/* What a node's log said last about the voting nodes, since it began to lead or lost its
 * leader. "" = nothing. */
static void last_word(const struct cluster *c, int node, char word[LINE_BYTES])
{
    FILE *f = fopen(c->node[node].log, "r");
    char line[LINE_BYTES];

    word[0] = '\0';
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        if (strstr(line, "serving as leader") != NULL ||
            strstr(line, "no longer leader") != NULL ||
            strstr(line, "the leader is node") != NULL) {
            word[0] = '\0';
        } else if (strstr(line, "DEGRADED: ") != NULL ||
                   strstr(line, "NO SERVICE: ") != NULL ||
                   strstr(line, " voting nodes ") != NULL) {
            memcpy(word, line, sizeof line);
        }
    }
    if (f != NULL) {
        (void)fclose(f);
    }
}

/* Release 0.2.0 logs the same counts in other words. */
static bool same_counts(const char *word, const char *voters)
{
    const char *end = strstr(voters, " are healthy");
    char old[LINE_BYTES];

    if (end == NULL) {
        return false;
    }
    (void)snprintf(old, sizeof old, "%.*s work", (int)(end - voters), voters);
    return strstr(word, old) != NULL;
}

/* The log of this node and its metrics say the same as the tool. */
static bool agrees(struct cluster *c, int node, const struct situation *s,
                   struct look *l)
{
    static char metrics[1 << 18];
    char word[LINE_BYTES];
    bool same;
    int silent;
    int may_fail;

    if (probe_http(c->node[node].http_port, "/metrics", metrics, sizeof metrics) !=
        200) {
        return false;
    }
    silent = (int)probe_metric(metrics, "holdfast_members_unreachable", "");
    may_fail = (int)probe_metric(metrics, "holdfast_may_fail", "");
    last_word(c, node, word);
    if (strstr(l->voters, "empty data directories") != NULL) {
        same = word[0] == '\0'; /* no node knows of others */
    } else if (l->voters[0] != '\0') {
        same = strstr(word, l->voters) != NULL || same_counts(word, l->voters);
    } else {
        same = word[0] == '\0' || strstr(word, ": all ") != NULL;
    }
    (void)snprintf(l->wrong, sizeof l->wrong,
                   "node %d: %d unreachable, %d may fail; its log said last: %s", node,
                   silent, may_fail, word);
    return same && silent == s->silent && may_fail == s->may_fail &&
           (s->log == NULL || node_log_contains(c, node, s->log));
}

/* The leader's word counts; where nobody leads that of any node. */
static bool told(struct cluster *c, const struct situation *s, struct look *l)
{
    const char *leader = strstr(l->tool.out, "\nleader ");

    if (s->tool_only) {
        return true;
    }
    if (leader != NULL) {
        return agrees(c, atoi(leader + 8), s, l);
    }
    for (int i = 1; i <= c->total; i++) {
        if (c->node[i].pid > 0 && !c->node[i].paused && agrees(c, i, s, l)) {
            return true;
        }
    }
    return false;
}

static bool prints(const struct situation *s, const struct look *l)
{
    bool serves = strstr(l->tool.out, "NO SERVICE") == NULL;

    return l->tool.exit_code == s->exit_code && serves == (s->exit_code != 3) &&
           (s->says == NULL || strstr(l->tool.out, s->says) != NULL ||
            strstr(l->tool.err, s->says) != NULL) &&
           (s->unsaid == NULL || strstr(l->tool.out, s->unsaid) == NULL);
}

static void hold(struct cluster *c, const char *flags, const struct situation *s)
{
    int64_t begin = probe_mono_ms();
    struct look l = {0};

    s->make(c);
    ask_tool(c, flags, &l);
    if (s->exit_code != 0 && !s->unnoticed && l.tool.exit_code == 0) {
        fail_msg("%s: called well at the first look:\n%s", s->name, l.tool.out);
    }
    while (!prints(s, &l) || !told(c, s, &l)) {
        if (probe_mono_ms() - begin > PATIENCE_MS) {
            cluster_show_logs(c);
            fail_msg("%s: exit code %d, not %d with '%s'; %s\n%s%s", s->name,
                     l.tool.exit_code, s->exit_code, s->says != NULL ? s->says : "",
                     l.wrong, l.tool.out, l.tool.err);
        }
        probe_pause(100);
        ask_tool(c, flags, &l);
    }
    run_done(&l.tool);
    print_message("%s: %lld ms\n", s->name, (long long)(probe_mono_ms() - begin));
}

void situations_hold(struct cluster *c, const char *flags, const struct situation *s,
                     size_t count)
{
    for (size_t i = 0; i < count; i++) {
        hold(c, flags, &s[i]);
    }
}
