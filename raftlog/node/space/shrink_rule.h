/* shrink_rule.h: when a node shrinks its data file. The rule does no I/O and reads no clock.
 *
 * LMDB reuses free pages, but its file stays as large as the largest backlog ever was. A shrink
 * copies the state to a new file, which costs disk space and I/O for a while. So it is done only
 * when much can be gained, and sooner if the disk is nearly full:
 *
 *                          disk has room          disk is scarce
 *   free part of the file  3/4, and 32 MiB        1/2, and 4 MiB
 *   other nodes            one at a time          not waited for
 *   pause                  5 minutes              30 seconds
 *
 * In both cases the copy must fit, and a backlog that is still being drained is waited for. The
 * pause follows a failure, or a shrink after which the file has grown again: a load that needs
 * the free pages does not cause one copy after another. */
#ifndef HF_RAFTLOG_SHRINK_RULE_H
#define HF_RAFTLOG_SHRINK_RULE_H

#include <stdbool.h>
#include <stdint.h>

#define SHRINK_SETTLE_MS 5000
/* A node waits this long for each member with a lower id, so that the nodes shrink one at
 * a time. */
#define SHRINK_TURN_MS         2000
#define SHRINK_PAUSE_MS        (5 * 60 * 1000)
#define SHRINK_SCARCE_PAUSE_MS 30000

struct shrink_facts {
    int64_t now_ms;
    uint64_t file_bytes;
    uint64_t live_bytes;
    uint64_t spare_bytes; /* The disk space that a copy may take. */
    /* Sends or backups are being rejected for lack of space, or would be during a copy. */
    bool scarce;
    bool other_shrinks;
    uint32_t rank; /* The number of members with a lower id. */
};

/* Zero-initialise. */
struct shrink_rule {
    bool wanted;
    /* Since when the file has been mostly free, and the state has stopped getting smaller. */
    int64_t wanted_ms;
    uint64_t wanted_live_bytes;
    /* Since when nothing but this node's turn has kept it from shrinking. */
    int64_t turn_ms;
    bool has_ended;
    int64_t ended_ms;
    /* The file's size after the last shrink, or 0 if that failed. */
    uint64_t ended_file_bytes;
};

/* Disk space that a copy of a state of this size may need. */
uint64_t shrink_copy_bytes(uint64_t live_bytes);
/* Call it about once a second while no shrink runs. */
bool shrink_is_due(struct shrink_rule *rule, const struct shrink_facts *facts);
/* Call this when a shrink has ended, with the size of the new file, or with 0 after a failure. */
void shrink_has_ended(struct shrink_rule *rule, int64_t now_ms, uint64_t file_bytes);

#endif
