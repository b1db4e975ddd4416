/* rocketmq_note.h: the id and the keys that a RocketMQ producer gave to its message.
 *
 * The gateway stores them in one attribute, the *note* (broker/message/notes.h). They are in no index,
 * so a search reads them from there. Any producer can write that attribute, so it may be malformed. */
#ifndef HF_RAFTLOG_ROCKETMQ_NOTE_H
#define HF_RAFTLOG_ROCKETMQ_NOTE_H

#include "proto/slice.h"

#define NOTE_ROCKETMQ "rocketmq"
/* A timer has this key if its note has keys that its record lacks, and the record has room. */
#define ROCKETMQ_MORE_KEYS "rocketmq.more-keys"

/* The note among a message's encoded attributes, from which it is borrowed. It may be absent. */
struct slice rocketmq_note_find(struct slice attributes);
/* The message id in a note, from which it is borrowed. It may be absent. */
struct slice rocketmq_note_id(struct slice note);
/* Take the next key off the rest of a note. Returns false if there is none. */
bool rocketmq_note_next_key(struct slice *rest, struct slice *key);
bool rocketmq_note_has_key(struct slice note, struct slice key);

/* Whether the text has the form of the ids that RocketMQ's clients make: 32 or more hex digits. */
bool rocketmq_note_is_id(struct slice text);

#endif
