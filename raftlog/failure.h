/* failure.h: the description of a failure of the state machine.
 *
 * A failure is a contradiction in the stored records, an error of the store, a failed CHECK, a
 * signal or an endless loop. Its cause is either one machine or a bug, and a single node cannot tell which. Nodes
 * therefore describe where they failed, keep the description across a restart, and compare it with
 * each other (raftlog/node/halt/halt.h).
 *
 * A signal handler may call all of these functions. They allocate nothing and take no lock.
 *
 * The encoded form, in files and between nodes (big-endian; a text is a u8 length and its bytes):
 *     0  u8 kind   1  u8 flags: 1 in_command, 2 in_skip   2  u8 subject_kind
 *     3  u64 index   11  u32 command   15  the texts operation, feature, subject, source, cause */
#ifndef HF_RAFTLOG_FAILURE_H
#define HF_RAFTLOG_FAILURE_H

#include "proto/bytes.h"
#include "proto/limits.h"
#include "proto/op.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define FAILURE_NAME_BYTES    33U
#define FAILURE_SOURCE_BYTES  112U
#define FAILURE_CAUSE_BYTES   96U
#define FAILURE_ENCODED_BYTES 448U
#define FAILURE_TEXT_BYTES    512U

/* These numbers are stored. */
enum failure_kind {
    FAILURE_NONE = 0,
    /* A bug or a damaged state. Trying again on the same state would fail again. */
    FAILURE_DEFECT = 1,
    /* A lack of memory, or a signal from another process. Only a repeat suggests a bug. */
    FAILURE_DOUBTFUL = 2,
    /* A full or failing disk, or anything else that skipping a command cannot cure. */
    FAILURE_LOCAL = 3
};

/* What is to blame. These numbers are stored. */
enum failure_subject {
    FAILURE_OF_NOTHING = 0,
    FAILURE_OF_QUEUE = 1,
    FAILURE_OF_TOPIC = 2
};

struct failure {
    enum failure_kind kind;
    /* The entry that was being applied. For a failure between entries, such as in a read or a
     * checkpoint, the next entry. */
    uint64_t index;
    bool in_command;  /* A command of that entry was being applied. */
    bool in_skip;     /* That command was itself the replacement for a failing one. */
    uint32_t command; /* The command's position in the entry, from 0. */
    /* The name of the command, the request or the side work (activity.h), or "" if none was running. */
    char operation[FAILURE_NAME_BYTES];
    /* The feature (machine/frozen/frozen.h) that includes the failing work, or "" if there is none. */
    char feature[FAILURE_NAME_BYTES];
    enum failure_subject subject_kind;
    char subject[LIMIT_QUEUE_NAME + 1];
    /* FILE:LINE, or PROGRAM+OFFSET after a signal in a program without debug information. */
    char source[FAILURE_SOURCE_BYTES];
    char cause[FAILURE_CAUSE_BYTES];
    /* For the response to a receive, the cluster time of its leases, and otherwise 0. It is not
     * part of the encoded form. */
    int64_t leased_ms;
};

/* Set `source`, with the path from the root of the source tree on. Returns false, and changes
 * nothing, if the file is not one of Holdfast's. */
bool failure_set_source(struct failure *f, const char *file, int line);

/* The first queue or topic that the request names. `name` is borrowed from it, and may be invalid. */
enum failure_subject failure_subject_of(const struct op_request *request,
                                        struct slice *name);

/* Write a text such as: entry 724, command 3 (SETTLE on queue "orders") failed at
 * raftlog/machine/lease/settle.c:212: the state is inconsistent */
void failure_describe(const struct failure *f, char text[FAILURE_TEXT_BYTES]);

/* Whether it is a defect in work that only this node did, and that it can leave out without
 * consensus (machine/frozen/quarantine.h). */
bool failure_is_avoidable(const struct failure *f);

/* Whether both failed in the same command of the same entry. */
bool failure_is_same_command(const struct failure *a, const struct failure *b);
/* Whether both failed in the same command, or at the same line of the program. */
bool failure_is_same_place(const struct failure *a, const struct failure *b);

void failure_encode(const struct failure *f, struct bytes_writer *out);
/* Returns false, with `f` zeroed, if the bytes are not a failure. */
bool failure_decode(struct bytes_reader *in, struct failure *f);

#endif
