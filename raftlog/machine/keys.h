/* keys.h: which messages carry a key of their sender.
 *
 * `key`, key: queue u32, length u8, the key, id u64; value: one zero byte. One record
 * per key of a message, in the queue where the message stands; messages without keys
 * have none. The length comes before the key, so that a key and a longer one that
 * begins with it do not mix.
 *
 * I10: a slot carries SLOT_KEYED exactly when its message has keys, and then each of
 *      them leads to it from the queue where it stands. */
#ifndef HF_RAFTLOG_KEYS_H
#define HF_RAFTLOG_KEYS_H

#include "raftlog/machine/state.h"

/* Is there any key in what an entry brought (a msgpack array of texts, or absent)? */
bool keys_any(struct slice keys);

/* The different keys of such an array, which they borrow from. Returns how many there are. */
uint32_t keys_distinct(struct slice keys, struct slice out[LIMIT_KEYS]);
/* Whether the array has this key. *count becomes its length. */
bool keys_include(struct slice keys, struct slice key, uint32_t *count);
/* The array with this key at its front, unless it has it. Absent if the arena has no memory. */
struct slice keys_with(struct slice keys, struct slice key, struct arena *arena);
/* The array in the record of a message, copied out of the store's pages. */
struct slice keys_of(struct machine *m, uint64_t id, uint8_t copy[MESSAGE_KEYS_MAX]);

void keys_put(struct machine *m, uint32_t queue, uint64_t id, struct slice keys);

/* The message still has its record. */
void keys_forget(struct machine *m, uint32_t queue, uint64_t id);
void keys_move(struct machine *m, uint32_t from, uint32_t to, uint64_t id);

/* The first message of this key whose id is greater than *id. */
bool keys_next(struct machine *m, uint32_t queue, struct slice key, uint64_t *id);

#define KEYED_BYTES_MAX (5u + LIMIT_KEY + 8u)

struct slice keys_index_key(uint8_t at[KEYED_BYTES_MAX], uint32_t queue, struct slice key, uint64_t id);

/* Writing or deleting this many keys is one unit of a step's budget. */
#define KEYS_PER_UNIT 4u

/* What moving or removing this message costs in a step's budget beyond its own unit. Its keys lie on
 * different pages, so a message with many keys takes much longer. The result is 0 below level 7. */
uint32_t keys_cost(struct machine *m, uint64_t id, const struct slot *slot);

#endif
