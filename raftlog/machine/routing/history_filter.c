/* history_filter.c: see history_filter.h. */
#include "raftlog/machine/routing/history_filter.h"

#include "proto/bytes.h"
#include "proto/crc32c.h"
#include "raftlog/machine/acked.h"
#include "raftlog/machine/keys.h"
#include "raftlog/machine/lease/group.h"
#include "raftlog/rules/rocketmq_note.h"

#include <sys/param.h>

/* Its complement is the key of the open filter. */
#define OPEN UINT64_MAX
/* The bit by which the two cases of an ASCII letter differ. */
#define LOWER_CASE 0x20U

/* ---- fingerprints ---- */

static uint32_t print_of_key(struct slice key)
{
    return crc32c(0, key.data, key.len);
}

/* A search ignores the case of an id's hex digits. */
static uint32_t print_of_id(struct slice id)
{
    const uint32_t len = MIN(id.len, LIMIT_KEY);
    uint8_t folded[LIMIT_KEY] = {0};

    for (uint32_t i = 0; i < len; i++) {
        folded[i] = id.data[i] | LOWER_CASE;
    }
    return crc32c(0, folded, len);
}

static uint32_t print_of_publish(uint64_t number)
{
    uint8_t bytes[8];

    bytes_put_u64(bytes, number);
    return crc32c(0, bytes, sizeof bytes);
}

/* The different fingerprints of one message. */
struct prints {
    uint32_t items[HISTORY_FILTER_PRINTS];
    uint32_t count;
};

static void add_print(struct prints *p, uint32_t print)
{
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->items[i] == print) {
            return;
        }
    }
    p->items[p->count++] = print;
}

/* Returns false if the message has too many keys. There remains room for its publish. */
static bool read_prints(const struct op_send_entry *e, struct prints *p)
{
    const uint32_t most_in_note = HISTORY_FILTER_PRINTS - LIMIT_KEYS - 2;
    struct slice note = rocketmq_note_find(e->attributes);
    const struct slice id = rocketmq_note_id(note);
    struct slice keys[LIMIT_KEYS];
    const uint32_t key_count = keys_any(e->keys) ? keys_distinct(e->keys, keys) : 0;
    struct slice key;

    p->count = 0;
    if (id.len > 0) {
        add_print(p, print_of_id(id));
    }
    for (uint32_t i = 0; i < key_count; i++) {
        add_print(p, print_of_key(keys[i]));
    }
    for (uint32_t seen = 0; rocketmq_note_next_key(&note, &key); seen++) {
        if (seen == most_in_note) {
            return false;
        }
        add_print(p, print_of_key(key));
    }
    return true;
}

/* ---- records ---- */

struct slice history_filter_key(uint8_t key[HISTORY_FILTER_KEY_BYTES],
                                const struct queue *history, uint64_t last_id)
{
    bytes_put_u32(key, history->number | GROUPED_BIT);
    bytes_put_u64(key + 4, ~last_id);
    return slice_of(key, HISTORY_FILTER_KEY_BYTES);
}

bool history_filter_decode(struct slice key, struct slice value,
                           struct history_filter *out)
{
    if (key.len != HISTORY_FILTER_KEY_BYTES || value.len <= HISTORY_FILTER_HEAD_BYTES ||
        value.len > HISTORY_FILTER_BYTES_MAX || value.len % 4 != 0) {
        return false;
    }
    const uint64_t named_id = ~bytes_get_u64(key.data + 4);

    *out = (struct history_filter){.after_id = bytes_get_u64(value.data),
                                   .last_id = bytes_get_u64(value.data + 8),
                                   .prints =
                                       slice_of(value.data + HISTORY_FILTER_HEAD_BYTES,
                                                value.len - HISTORY_FILTER_HEAD_BYTES)};
    return out->after_id < out->last_id &&
           (named_id == OPEN || named_id == out->last_id);
}

static bool read_filter(struct machine *m, struct slice key, struct slice value,
                        struct history_filter *out)
{
    const bool is_sound = history_filter_decode(key, value, out);

    store_expect(m->store, is_sound);
    return is_sound;
}

static bool find_open(struct machine *m, const struct queue *history,
                      struct history_filter *out)
{
    uint8_t room[HISTORY_FILTER_KEY_BYTES];
    const struct slice key = history_filter_key(room, history, OPEN);
    struct slice value;

    return store_get(m->store, TREE_ACKED_AT, key, &value) &&
           read_filter(m, key, value, out);
}

static void delete_filter(struct machine *m, const struct queue *history, uint64_t name)
{
    uint8_t key[HISTORY_FILTER_KEY_BYTES];

    (void)store_delete(m->store, TREE_ACKED_AT, history_filter_key(key, history, name));
}

/* ---- changes ---- */

/* `name` is the draft's last id, or OPEN. A filter must not outlive its last message (I39). */
static void put_draft(struct machine *m, const struct queue *history, uint64_t name,
                      const struct history_draft *draft)
{
    uint8_t key[HISTORY_FILTER_KEY_BYTES];
    uint8_t value[HISTORY_FILTER_BYTES_MAX];
    int64_t routed_ms = 0;

    if (draft->len == 0 || !acked_when(m, history, draft->last_id, &routed_ms)) {
        delete_filter(m, history, name);
        return;
    }
    bytes_put_u64(value, draft->after_id);
    bytes_put_u64(value + 8, draft->last_id);
    memcpy(value + HISTORY_FILTER_HEAD_BYTES, draft->prints, draft->len);
    store_put(m->store, TREE_ACKED_AT, history_filter_key(key, history, name),
              slice_of(value, HISTORY_FILTER_HEAD_BYTES + draft->len));
}

static void load_draft(struct machine *m, const struct queue *history,
                       struct history_draft *draft)
{
    struct history_filter open;

    draft->is_loaded = true;
    draft->len = 0;
    if (find_open(m, history, &open)) {
        draft->after_id = open.after_id;
        draft->last_id = open.last_id;
        draft->len = open.prints.len;
        memcpy(draft->prints, open.prints.data, open.prints.len);
    }
}

void history_filter_add(struct machine *m, const struct queue *history,
                        struct history_draft *draft, uint64_t id, uint64_t original,
                        const struct op_send_entry *e)
{
    struct prints p;

    if (m->level < LEVEL_HISTORY_FILTERS) {
        return;
    }
    const bool is_filtered = read_prints(e, &p);

    if (!draft->is_loaded) {
        load_draft(m, history, draft);
    }
    if (draft->len == 0) {
        draft->after_id = id - 1;
    } else if (!is_filtered || (draft->len / 4) + p.count + 1 > HISTORY_FILTER_PRINTS) {
        put_draft(m, history, draft->last_id, draft);
        draft->after_id = draft->last_id;
        draft->len = 0;
    }
    if (!is_filtered) {
        return;
    }
    /* Each message takes some room, so that no block grows without end. */
    if (original <= draft->after_id || p.count == 0) {
        add_print(&p, print_of_publish(original));
    }
    draft->last_id = id;
    for (uint32_t i = 0; i < p.count; i++, draft->len += 4) {
        bytes_put_u32(draft->prints + draft->len, p.items[i]);
    }
}

void history_filter_store(struct machine *m, const struct queue *history,
                          const struct history_draft *draft)
{
    if (draft->is_loaded) {
        put_draft(m, history, OPEN, draft);
    }
}

void history_filter_forget(struct machine *m, const struct queue *history, uint64_t id)
{
    struct history_filter open;

    if (m->level < LEVEL_HISTORY_FILTERS) { /* alike at level 10, which stores none */
        return;
    }
    delete_filter(m, history, id);
    if (find_open(m, history, &open) && open.last_id == id) {
        delete_filter(m, history, OPEN);
    }
}

/* ---- searches ---- */

struct history_terms history_filter_terms(struct slice key, struct slice id_text,
                                          uint64_t published)
{
    struct history_terms terms = {.published = published};
    const uint32_t first = key.data != NULL ? print_of_key(key) : print_of_id(id_text);

    bytes_put_u32(terms.prints[0], first);
    bytes_put_u32(terms.prints[1], id_text.data != NULL ? print_of_id(id_text) : first);
    bytes_put_u32(terms.prints[2],
                  published != 0 ? print_of_publish(published) : first);
    return terms;
}

/* A search spends its time here, so the loop compares four fingerprints at once and swaps no bytes. */
static bool has_any_print(struct slice prints, const struct history_terms *terms)
{
    typedef uint32_t four_prints __attribute__((vector_size(16)));
    uint32_t wanted[3];
    four_prints hits = {0};
    size_t at = 0;

    memcpy(wanted, terms->prints, sizeof wanted);
    for (; at + sizeof hits <= prints.len; at += sizeof hits) {
        four_prints some;

        memcpy(&some, prints.data + at, sizeof some);
        hits |= (four_prints)((some == wanted[0]) | (some == wanted[1]) |
                              (some == wanted[2]));
    }
    bool has_any = (hits[0] | hits[1] | hits[2] | hits[3]) != 0;

    for (; at < prints.len; at += sizeof *wanted) {
        uint32_t print;

        memcpy(&print, prints.data + at, sizeof print);
        has_any |= print == wanted[0] || print == wanted[1] || print == wanted[2];
    }
    return has_any;
}

bool history_filter_may_match(const struct history_filter *f,
                              const struct history_terms *terms)
{
    return (terms->published > f->after_id && terms->published <= f->last_id) ||
           has_any_print(f->prints, terms);
}

static bool is_of(const struct queue *history, struct slice key)
{
    return key.len >= 4 && bytes_get_u32(key.data) == (history->number | GROUPED_BIT);
}

bool history_filter_seek(struct machine *m, const struct queue *history, uint64_t below,
                         struct history_filter *out)
{
    uint8_t from[HISTORY_FILTER_KEY_BYTES];
    struct slice key;
    struct slice value;

    return below > 0 &&
           store_seek(m->store, TREE_ACKED_AT,
                      history_filter_key(from, history, below - 1), &key, &value) &&
           is_of(history, key) && read_filter(m, key, value, out);
}

bool history_filter_next(struct machine *m, const struct queue *history,
                         struct history_filter *out)
{
    struct slice key;
    struct slice value;

    return store_next(m->store, TREE_ACKED_AT, &key, &value) && is_of(history, key) &&
           read_filter(m, key, value, out);
}
