/* shrink_rule.h: when a node shrinks its data file. No I/O and no clock of its own.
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

#define SHRINK_SETTLE_MS       5000
#define SHRINK_TURN_MS         2000 /* for each member with a lower id */
#define SHRINK_PAUSE_MS        (5 * 60 * 1000)
#define SHRINK_SCARCE_PAUSE_MS 30000

struct shrink_facts {
    int64_t now_ms;
    uint64_t file_bytes;
    uint64_t live_bytes;
    uint64_t spare_bytes; /* of the disk, that a copy may take */
    bool scarce;          /* sends or backups are refused, or would be with a copy */
    bool other_shrinks;
    uint32_t rank; /* members with a lower id */
};

/* Zero-initialise. */
struct shrink_rule {
    bool wanted;
    int64_t wanted_ms; /* the file has been mostly free and the state steady since */
    uint64_t wanted_live_bytes;
    int64_t turn_ms; /* it has settled, and no other node has shrunk, since */
    bool has_ended;
    int64_t ended_ms;
    uint64_t ended_file_bytes; /* 0: the last attempt failed */
};

/* Disk space that a copy of a state of this size may need. */
uint64_t shrink_copy_bytes(uint64_t live_bytes);
/* Call it about once a second while no shrink runs. */
bool shrink_is_due(struct shrink_rule *rule, const struct shrink_facts *facts);
/* `file_bytes`: of the new file; 0 after a failure. */
void shrink_has_ended(struct shrink_rule *rule, int64_t now_ms, uint64_t file_bytes);

#endif
