/* rot.h: what happens to the files of a node that does not run, and an operator who
 * does what the node then says.
 *
 * Files are named by kind, so that a seed hits the small ones as often as the large. */
#ifndef HF_TESTS_LIB_ROT_H
#define HF_TESTS_LIB_ROT_H

#include "tests/lib/cluster.h"

/* X(name, text) */
#define ROT_FILE_MAP(X)                                                                \
    X(LOG_NEWEST, "the newest log segment")                                            \
    X(LOG_OLDER, "an older log segment")                                               \
    X(VOTE, "a copy of the vote")                                                      \
    X(SNAPSHOT, "a copy of the snapshot mark")                                         \
    X(IDENTITY, "a copy of the identity")                                              \
    X(WITNESS, "a copy of the witness")                                                \
    X(CURRENT, "CURRENT")                                                              \
    X(ROOTS, "the saved roots")                                                        \
    X(STATE, "the state")

enum rot_file {
#define X(name, text) ROT_##name,
    ROT_FILE_MAP(X)
#undef X
        ROT_FILES
};

const char *rot_text(enum rot_file file);
/* The path of a file of that kind in a data directory; of two copies the seed chooses.
 * False: there is none. */
bool rot_find(const char *data, enum rot_file file, uint64_t *seed, char *path,
              size_t size);

/* Flip one bit in each of `count` places, anywhere in what the file holds: the zeros
 * that end a prepared segment do not count. False: it is empty. */
bool rot_flip(const char *path, int count, uint64_t *seed);
/* Cut the file to some part of what it holds. */
bool rot_cut(const char *path, uint64_t *seed);

/* Flip a bit in the last entry of the log, below a right checksum of its record: memory
 * that did so before the record was made. */
void rot_entry(const char *data);

/* Copy a data directory, or one file, as a backup tool does. */
void rot_copy(const char *from, const char *to);

/* The node has ended by itself with this code, and is reaped: do what its last words
 * say, remove its data directory or nothing; starting it is left to the caller. False:
 * it died of something else, or they say nothing of use. `text` holds them then and
 * else. */
bool rot_obey(struct cluster *c, int node, int code, bool *wiped, char text[4096]);

/* Start the node, unless it runs, and do what it says: when it ends with a sentence,
 * remove its data directory or only start it again, until all nodes agree. Fails the
 * test when the node says nothing, or nothing of use. Returns how often it ended, and
 * in *wiped whether the directory had to be removed. */
int rot_mend(struct cluster *c, int node, bool *wiped);
struct load;
/* The same beside a load. Digests agree only at one index, which a busy log seldom
 * allows: after some tries the load is held. */
int rot_mend_under(struct cluster *c, int node, struct load *load, bool *wiped);

#endif
