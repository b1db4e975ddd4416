/* namesake.c: see namesake.h. The spellings of a name are visited in the order of their keys. Each
 * lookup skips to the first spelling that is not before the user whom the last one found. */
#include "raftlog/machine/access/namesake.h"

#include "raftlog/machine/access/user.h"

#include <sys/param.h>

static uint8_t upper(uint8_t c)
{
    return c >= 'a' && c <= 'z' ? (uint8_t)(c - 'a' + 'A') : c;
}

static uint8_t lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c - 'A' + 'a') : c;
}

/* How many bytes at the start are equal, if case is ignored. */
static uint32_t common_len(struct slice a, struct slice b)
{
    uint32_t len = 0;

    while (len < MIN(a.len, b.len) && lower(a.data[len]) == lower(b.data[len])) {
        len++;
    }
    return len;
}

/* Keep the first `at` bytes of the key, add `c`, and continue in upper case, which sorts first. */
static void spell(struct slice name, struct slice key, uint32_t at, uint8_t c,
                  uint8_t *out)
{
    for (uint32_t i = 0; i < name.len; i++) {
        out[i] = i < at ? key.data[i] : i == at ? c : upper(name.data[i]);
    }
}

/* Write the first spelling that sorts after `key`. False: there is none. */
static bool next_spelling(struct slice name, struct slice key, uint8_t *out)
{
    for (uint32_t end = MIN(common_len(name, key) + 1, name.len); end > 0; end--) {
        const uint32_t at = end - 1;
        const uint8_t passed = at < key.len ? key.data[at] : 0;
        const uint8_t c =
            upper(name.data[at]) > passed ? upper(name.data[at]) : lower(name.data[at]);

        if (c > passed) {
            spell(name, key, at, c, out);
            return true;
        }
    }
    return false;
}

void namesake_each(struct machine *m, struct slice name, namesake_fn visit, void *ctx)
{
    uint8_t spelling[LIMIT_USER];
    struct slice key = slice_text("");
    struct slice value;
    struct user user;

    while (
        name.len <= LIMIT_USER && next_spelling(name, key, spelling) &&
        store_seek(m->store, TREE_USER, slice_of(spelling, name.len), &key, &value)) {
        if (key.len != name.len || common_len(name, key) != name.len) {
            continue;
        }
        if (user_decode(value, &user) != HF_OK) {
            store_fail(m->store, HF_E_CORRUPT);
            return;
        }
        visit(ctx, key, user.disabled);
    }
}
