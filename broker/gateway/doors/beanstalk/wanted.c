/* wanted.c: see wanted.h. */
#include "broker/gateway/doors/beanstalk/wanted.h"

#include "proto/check.h"
#include "proto/clock.h"

#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

struct wanted_tube {
    UT_hash_handle hh;
    unsigned references;
    int64_t since_ms;
    bool predates_queue;
    char name[];
};

static struct wanted_tube *find(const struct wanted *w, const char *tube)
{
    struct wanted_tube *t;

    HASH_FIND(hh, w->table, tube, (unsigned)strlen(tube), t);
    return t;
}

bool beanstalk_wanted_add(struct wanted *w, const char *tube)
{
    size_t len = strlen(tube);
    struct wanted_tube *t = find(w, tube);

    if (strcmp(tube, DEFAULT_TUBE) == 0) {
        return true;
    }
    if (t == NULL) {
        t = calloc(1, sizeof *t + len + 1);
        if (t == NULL) {
            return false;
        }
        memcpy(t->name, tube, len + 1);
        t->since_ms = clock_wall_ms();
        HASH_ADD_KEYPTR(hh, w->table, t->name, (unsigned)len, t);
        if (t->hh.tbl == NULL) {
            free(t);
            return false;
        }
    }
    t->references++;
    return true;
}

void beanstalk_wanted_remove(struct wanted *w, const char *tube)
{
    struct wanted_tube *t = find(w, tube);

    CHECK(t != NULL || strcmp(tube, DEFAULT_TUBE) == 0);
    if (t != NULL && --t->references == 0) {
        HASH_DEL(w->table, t);
        free(t);
    }
}

bool beanstalk_wanted_has(const struct wanted *w, const char *tube)
{
    return strcmp(tube, DEFAULT_TUBE) == 0 || find(w, tube) != NULL;
}

void beanstalk_wanted_lacks_queue(struct wanted *w, const char *tube)
{
    struct wanted_tube *t = find(w, tube);

    if (t != NULL) {
        t->predates_queue = true;
    }
}

bool beanstalk_wanted_predates_queue(const struct wanted *w, const char *tube)
{
    const struct wanted_tube *t = find(w, tube);

    return t != NULL && t->predates_queue;
}

void beanstalk_wanted_each(const struct wanted *w,
                           void (*visit)(void *ctx, const char *tube, int64_t since_ms),
                           void *ctx)
{
    for (const struct wanted_tube *t = w->table; t != NULL; t = t->hh.next) {
        visit(ctx, t->name, t->since_ms);
    }
}
