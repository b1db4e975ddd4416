/* history_filter.h: let a search skip the parts of a topic's history that cannot match (level 11).
 *
 * Consecutive messages form a *block*. Its *filter* is a list of 32-bit fingerprints: one for each key,
 * and one for the id that a RocketMQ producer gave. A block ends when its list is full. More keys
 * thus make more blocks, but no more false hits. A send only appends to the newest filter, which is *open*.
 *
 * The id of a publish usually lies among the ids of its block. Otherwise, as for a timer, it gets a
 * fingerprint too.
 *
 * The filters are in `acked_at`, under the history's number with its highest bit set:
 *     key:   queue u32, the complement of the block's last id u64; 0 for the open filter
 *     value: u64 the id after which the block begins, u64 its last id, u32 for each fingerprint
 * So a cursor meets the closed filters from the newest to the oldest. A filter is deleted with its last
 * message.
 *
 * A search visits every message that is in no closed block. Those are the newest ones, those from before
 * level 11, and those with more keys than a filter holds.
 *
 * I39: the last message of a filter's block is in that history. */
#ifndef HF_RAFTLOG_HISTORY_FILTER_H
#define HF_RAFTLOG_HISTORY_FILTER_H

#include "raftlog/machine/state.h"

#define LEVEL_HISTORY_FILTERS 11U

/* Four filters of this size fit into a page. */
#define HISTORY_FILTER_PRINTS     240U
#define HISTORY_FILTER_KEY_BYTES  12U
#define HISTORY_FILTER_HEAD_BYTES 16U
#define HISTORY_FILTER_BYTES_MAX  (HISTORY_FILTER_HEAD_BYTES + 4 * HISTORY_FILTER_PRINTS)

struct history_filter {
    uint64_t after_id;
    uint64_t last_id;
    struct slice prints;
};

/* A block may match if it has any of the three things that a search can ask for. */
struct history_terms {
    uint8_t prints[3][4];
    uint64_t published;
};

/* The open filter while a command adds to it, so that a batch reads and writes it only once. A command
 * has at most one draft for a history. A new one is all zeros. */
struct history_draft {
    bool is_loaded;
    uint64_t after_id;
    uint64_t last_id;
    uint32_t len;
    uint8_t prints[4 * HISTORY_FILTER_PRINTS];
};

/* Enter the copy `id` of the publish `original`, which is the newest message of the history. */
void history_filter_add(struct machine *m, const struct queue *history,
                        struct history_draft *draft, uint64_t id, uint64_t original,
                        const struct op_send_entry *e);
/* Call this when the draft's last message is in the history. */
void history_filter_store(struct machine *m, const struct queue *history,
                          const struct history_draft *draft);
/* Call this when a message leaves the history. */
void history_filter_forget(struct machine *m, const struct queue *history, uint64_t id);

/* One of the texts may be absent, and `published` may be 0. */
struct history_terms history_filter_terms(struct slice key, struct slice id_text,
                                          uint64_t published);
bool history_filter_may_match(const struct history_filter *f,
                              const struct history_terms *terms);

/* The key of the closed filter whose block ends with this id. */
struct slice history_filter_key(uint8_t key[HISTORY_FILTER_KEY_BYTES],
                                const struct queue *history, uint64_t last_id);
/* Find the newest closed filter whose block ends below an id, and then the one before it. The filter
 * borrows from the store, and the cursor of `acked_at` must not move in between. */
bool history_filter_seek(struct machine *m, const struct queue *history, uint64_t below,
                         struct history_filter *out);
bool history_filter_next(struct machine *m, const struct queue *history,
                         struct history_filter *out);

/* Returns false if the record is not a valid filter. `out` borrows from the value. */
bool history_filter_decode(struct slice key, struct slice value,
                           struct history_filter *out);

#endif
