/* stored.c: see stored.h. */
#include "tests/upgrade/stored.h"
#include "tests/lib/probe.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

char *stored_unpack(const char *archive)
{
    char *dir = probe_dir("stored");
    char line[1024];
    struct run r;

    snprintf(line, sizeof line, "-xJf %s -C %s", archive, dir);
    run_words("/bin/tar", line, "", 0, PATIENCE_MS, &r);
    if (r.exit_code != 0) {
        fail_msg("tar %s: %s", line, r.err);
    }
    run_done(&r);
    return dir;
}

static bool is_age(const char *key)
{
    return strcmp(key, "oldest_ready_ms") == 0 || strcmp(key, "overdue") == 0 ||
           strcmp(key, "rate_limited_ms") == 0;
}

static bool array_holds(const json_t *now, const json_t *then)
{
    json_t *value;
    size_t i;

    if (json_array_size(now) != json_array_size(then)) {
        return false;
    }
    json_array_foreach(then, i, value)
    {
        if (!shown_holds(json_array_get(now, i), value)) {
            return false;
        }
    }
    return true;
}

bool shown_holds(const json_t *now, const json_t *then)
{
    void *at;

    if (json_is_array(then)) {
        return array_holds(now, then);
    }
    if (!json_is_object(then)) {
        return json_equal(now, then) != 0;
    }
    for (at = json_object_iter((json_t *)(uintptr_t)then); at != NULL;
         at = json_object_iter_next((json_t *)(uintptr_t)then, at)) {
        const char *key = json_object_iter_key(at);

        if (!is_age(key) &&
            !shown_holds(json_object_get(now, key), json_object_iter_value(at))) {
            return false;
        }
    }
    return true;
}

char *shown_read(const char *path)
{
    FILE *f = fopen(path, "r");
    char *text = NULL;
    size_t capacity = 0;

    if (f == NULL || getdelim(&text, &capacity, '\0', f) <= 0) {
        fail_msg("%s cannot be read", path);
    }
    fclose(f);
    return text;
}
