/* skip.h: the SKIP command, with which a cluster gets past a command that no node can apply.
 *
 * A committed entry cannot be changed, and no node may leave out a command by its own decision. So
 * the operator's decision is committed as a later entry, which holds one SKIP. A node that has found
 * this entry applies the same SKIP in place of the failing command. There it raises the level to 7,
 * freezes what is to blame, and leaves a record. When the node reaches the later entry, the SKIP only
 * checks that the record exists. If it does not, this node has applied the original command. Its
 * state then differs from that of the others, and it fails and is refilled.
 *
 * Readers of the log get an entry as it was applied, with the SKIP in its place. An archive therefore
 * never contains the failing command, and its replay needs no special case.
 *
 * The body of the command (big-endian; a text is a u8 length and its bytes):
 *     0  u64 index of the entry; 0 = nothing is replaced, and the SKIP freezes where it stands
 *     8  u32 position of the command   12  u8 enum failure_subject
 *    13  the texts subject, feature, reason
 *
 * `meta`, key 'X', u64 index, u32 position. Value: the body. It is never removed.
 * `meta`, key 'X'. Value: u64 index of the latest entry that decided on a replacement. */
#ifndef HF_RAFTLOG_SKIP_H
#define HF_RAFTLOG_SKIP_H

#include "raftlog/command.h"
#include "raftlog/failure.h"

#define SKIP_TAG          'X'
#define SKIP_LEVEL        7U
#define SKIP_REASON_BYTES 256U
#define SKIP_EFFECT_BYTES 320U

struct cost;
struct machine;

struct skip {
    uint64_t index;
    uint32_t command;
    enum failure_subject subject_kind;
    char subject[LIMIT_QUEUE_NAME + 1];
    /* The feature to freeze if there is no subject, or if the subject does not exist. May be "". */
    char feature[FAILURE_NAME_BYTES];
    char reason[SKIP_REASON_BYTES];
};

/* The SKIP that gets past a failure. With `whole_feature`, it freezes the failing operation or timer
 * for all queues, instead of one queue or topic. */
struct skip skip_for_failure(const struct failure *f, bool whole_feature);
/* Describe the SKIP's effect, as the end of a sentence: "skips that command and freezes queue
 * ...". */
void skip_describe(const struct skip *skip, char text[SKIP_EFFECT_BYTES]);
/* Append the SKIP command to an entry. Returns HF_E_MEMORY_LOW, with nothing changed. */
int skip_add_to_entry(const struct skip *skip, struct entry_builder *entry);
/* Returns false if the entry is not a decision, which consists of one SKIP. */
bool skip_of_entry(struct slice entry, struct skip *out);

/* The replacements that apply to a part of the log. Zero it first. */
struct skip_list {
    struct skip *items;
    size_t count;
    struct entry_builder rewritten;
};

/* The first SKIP for a command counts, and later ones are ignored. Returns HF_E_MEMORY_LOW. */
int skip_list_add(struct skip_list *list, const struct skip *skip);
/* Add the replacements that the state has applied in the entries from `first` to `last`. */
int skip_list_load(struct skip_list *list, struct machine *m, uint64_t first,
                   uint64_t last);
bool skip_list_has(const struct skip_list *list, uint64_t index, uint32_t command);
/* If commands of this entry are replaced, point `entry` at its new bytes. They are valid until the
 * next call. Returns HF_E_MEMORY_LOW. */
int skip_list_rewrite(struct skip_list *list, uint64_t index, struct slice *entry);
void skip_list_done(struct skip_list *list);

/* The latest entry in which this state has met the decision for a replacement; 0 = none. */
uint64_t skip_last_decision(const struct machine *m);
/* Load the result of skip_last_decision after a start. Returns the status of the store. */
int skip_load(struct machine *m);

/* Apply a SKIP, and set `worst` to its worst case. */
void skip_apply(struct machine *m, struct slice body, struct cost *worst);
/* Whether a record that came from outside has the right form (image/shape.c). */
bool skip_is_sound(struct slice key, struct slice value);

#endif
