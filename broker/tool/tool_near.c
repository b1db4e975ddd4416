/* tool_near.c: compare a name with those of the queues, the commands or the flags. */
#include "broker/tool/tool_near.h"
#include "raftlog/rules/edit_distance.h"

#include <string.h>
#include <strings.h>

#define NEAR_PAGES   5u /* of 1,000 names; with more queues some are not looked at */
#define NEAR_WAIT_MS 1000

static const char none[] = "there is no queue ";

static unsigned smaller(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

unsigned near_distance(const char *a, const char *b, unsigned most)
{
    return edit_distance(slice_text(a), slice_text(b), EDIT_SWAP_IS_ONE, most);
}

/* The nearest name of all queues that this user may see. */
static bool look(struct hf_client *client, const char *name, char out[NEAR_NAME])
{
    unsigned most = strlen(name) < 5 ? 1 : 2;
    unsigned best = most + 1;
    char after[NEAR_NAME] = "";
    struct hf_queues *queues;
    struct hf_error ignored;
    bool more = true;

    for (unsigned page = 0; more && page < NEAR_PAGES; page++) {
        if (hf_queue_list(client, NULL, after, 1000, &queues, &ignored) != HF_OK) {
            break;
        }
        for (size_t i = 0; i < queues->count; i++) {
            const struct hf_bytes *q = &queues->items[i].name;
            unsigned distance;

            (void)snprintf(after, sizeof after, "%.*s", (int)q->len,
                           (const char *)q->data);
            distance = near_distance(name, after, most);
            if (distance < best) {
                best = distance;
                (void)snprintf(out, NEAR_NAME, "%s", after);
            }
        }
        more = queues->more && queues->count > 0;
        hf_queues_free(queues);
    }
    return best <= most;
}

bool tool_near_queue(const struct tool *t, const char *sentence, char out[NEAR_NAME])
{
    struct tool quick = *t;
    struct hf_client *client;
    struct hf_options options;
    struct hf_error ignored;
    char name[NEAR_NAME];
    const char *end;
    size_t len;
    bool found;

    if (strncmp(sentence, none, sizeof none - 1) != 0) {
        return false;
    }
    sentence += sizeof none - 1;
    end = strstr(sentence, ": "); /* a name may have colons, but no spaces */
    len = end != NULL ? (size_t)(end - sentence) : strlen(sentence);
    if (len == 0 || len >= sizeof name) {
        return false;
    }
    (void)snprintf(name, sizeof name, "%.*s", (int)len, sentence);
    hf_options_init(&options);
    quick.timeout_ms = NEAR_WAIT_MS;
    if (tool_open_client(&quick, &options, &client, &ignored) != HF_OK) {
        return false;
    }
    found = look(client, name, out);
    hf_client_close(client);
    return found;
}

/* ---- commands and flags ---- */

#define FAR             100u
#define SUGGESTIONS_MAX 5u

/* The cheapest candidates so far. */
struct suggestions {
    unsigned cost;
    unsigned count;
    const char *names[SUGGESTIONS_MAX];
};

static bool are_synonyms(const char *a, const char *b)
{
    static const char *const sets[] = {
        " list ls ",
        " delete remove rm del drop ",
        " create add new declare ",
        " show get describe info status ",
        " set update edit ",
        " purge clear flush ",
        " pause stop ",
        " move mv ",
        " send put enqueue produce ",
        " receive recv consume dequeue pull ",
        " fail nack ",
    };
    char one[NEAR_NAME];
    char other[NEAR_NAME];

    (void)snprintf(one, sizeof one, " %s ", a);
    (void)snprintf(other, sizeof other, " %s ", b);
    for (size_t i = 0; i < sizeof sets / sizeof sets[0]; i++) {
        if (strstr(sets[i], one) != NULL && strstr(sets[i], other) != NULL) {
            return true;
        }
    }
    return false;
}

/* 0 for the same word, and FAR for an unrelated one. */
static unsigned word_cost(const char *given, const char *known)
{
    size_t len = strlen(given);
    unsigned most = len < 6 ? 1 : 2;
    unsigned distance = near_distance(given, known, most);

    if (distance > 0 && (strcasecmp(given, known) == 0 || are_synonyms(given, known))) {
        return 1;
    }
    if (distance <= most) {
        return distance;
    }
    return len >= 3 && strncmp(given, known, len) == 0 ? 2 : FAR;
}

static void consider(struct suggestions *s, const char *name, unsigned cost)
{
    if (cost < s->cost) {
        *s = (struct suggestions){.cost = cost};
    }
    if (cost == s->cost && cost < FAR && s->count < SUGGESTIONS_MAX) {
        s->names[s->count++] = name;
    }
}

static void write_hint(const struct suggestions *s, const char *before,
                       const char *after, char out[NEAR_HINT])
{
    out[0] = '\0';
    for (unsigned i = 0; i < s->count; i++) {
        bool last = i + 1 == s->count;
        size_t used = strlen(out);

        (void)snprintf(out + used, NEAR_HINT - used, "%s%s%s%s%s",
                       i == 0 ? " (did you mean "
                       : last ? " or "
                              : ", ",
                       before, s->names[i], after, last ? "?)" : "");
    }
}

static unsigned command_cost(const char *name, const char *first, const char *second)
{
    const char *space = strchr(name, ' ');
    char group[NEAR_NAME];
    unsigned cost;

    if (space == NULL) { /* "recieve", or "queue send" */
        return smaller(word_cost(first, name),
                       second != NULL && strcmp(second, name) == 0 ? 3 : FAR);
    }
    (void)snprintf(group, sizeof group, "%.*s", (int)(space - name), name);
    cost = word_cost(first, group) +
           word_cost(second != NULL ? second : "list", space + 1);
    if (second != NULL) { /* "create queue" */
        cost = smaller(cost, word_cost(second, group) + word_cost(first, space + 1));
    }
    return smaller(cost, word_cost(first, space + 1) + 2); /* "cancel" */
}

void tool_near_command(const char *first, const char *second, char out[NEAR_HINT])
{
    struct suggestions s = {.cost = FAR};

    for (const struct tool_command *c = tool_commands; c->name != NULL; c++) {
        consider(&s, c->name, command_cost(c->name, first, second));
    }
    write_hint(&s, "'", "'", out);
}

void tool_near_flag(const struct tool_command *command, const char *name,
                    char out[NEAR_HINT])
{
    const struct tool_flag *lists[] = {command != NULL ? command->flags : NULL,
                                       tool_global_flags};
    struct suggestions s = {.cost = FAR};
    char given[NEAR_NAME];

    (void)snprintf(given, sizeof given, "%.*s", (int)strcspn(name, "="), name);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (const struct tool_flag *f = lists[i]; f != NULL && f->name != NULL; f++) {
            consider(&s, f->name, word_cost(given, f->name));
        }
    }
    write_hint(&s, "--", "", out);
}
