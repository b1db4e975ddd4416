/* tool_near.c: the names of all queues, a page at a time, against the one that was given. */
#include "broker/tool/tool_near.h"

#include <string.h>

#define NEAR_PAGES   5u /* of 1,000 names; with more queues some are not looked at */
#define NEAR_WAIT_MS 1000

static const char none[] = "there is no queue ";

static unsigned smaller(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

/* One row of the table for each letter of a; its columns are the letters of b. */
unsigned near_distance(const char *a, const char *b, unsigned most)
{
    unsigned rows[3][NEAR_NAME];
    size_t width = strlen(b);
    size_t height = strlen(a);

    if (width >= NEAR_NAME || height > width + most || width > height + most) {
        return most + 1;
    }
    for (unsigned k = 0; k <= width; k++) {
        rows[0][k] = k;
    }
    for (unsigned i = 1; i <= height; i++) {
        unsigned *row = rows[i % 3];
        const unsigned *above = rows[(i + 2) % 3];
        const unsigned *before = rows[(i + 1) % 3]; /* that one, from i = 2 on */

        row[0] = i;
        for (size_t k = 1; k <= width; k++) {
            row[k] = smaller(smaller(above[k], row[k - 1]) + 1,
                             above[k - 1] + (a[i - 1] != b[k - 1]));
            if (i > 1 && k > 1 && a[i - 1] == b[k - 2] && a[i - 2] == b[k - 1]) {
                row[k] = smaller(row[k], before[k - 2] + 1);
            }
        }
    }
    return smaller(rows[height % 3][width], most + 1);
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
