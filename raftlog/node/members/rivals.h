/* rivals.h: notice that the configured peers belong to different clusters of one name.
 *
 * That happens when a backup is restored on several hosts, or beside a cluster that still serves. Each
 * cluster is healthy by itself, but clients with all addresses send to one and receive from another.
 *
 * So a restored node first asks its peers. It does not bootstrap if one of them serves, or is
 * restored too and has a lower id. It waits only briefly, because peers are usually down after a
 * disaster. Later, every member keeps dialling the configured peers that its cluster lacks, and reports
 * those whose handshake names another cluster.
 *
 *   FRAME_RESTORED         u8 0: the sender is about to bootstrap a cluster from a backup
 *   FRAME_RESTORED_ANSWER  u8 1 if it must not, else 0 */
#ifndef HF_RAFTLOG_RIVALS_H
#define HF_RAFTLOG_RIVALS_H

#include "raftlog/node/recovery/seed.h"
#include "raftlog/peer/peer.h"
#include "raftlog/raftlog.h"

struct rivals {
    /* The restored state that waits for the peers' answers. Its index is 0 if none does. */
    struct seed seed;
    int64_t found_ms; /* When it stops waiting; 0 = it has not begun. */
    /* In the order of the configuration. */
    struct rival {
        struct peer_target *target;
        int64_t dialled_ms;
        bool has_answered;
        int64_t
            foreign_until_ms; /* Until then it counts as a member of another cluster. */
    } peers[RAFTLOG_PEERS_MAX];
};

/* Whether this node has a restored state, and has not founded its cluster yet. */
bool rivals_are_awaited(const struct raftlog *r);
void rivals_tick(struct raftlog *r, int64_t now_ms);
/* The number of configured peers that belong to another cluster. */
uint32_t rivals_count(const struct raftlog *r);

/* A restored node calls this when a link that it has dialled is open. */
void rivals_ask(struct peer_link *l);
int rivals_hear_question(struct raftlog *r, struct peer_link *l);
int rivals_hear_answer(struct raftlog *r, const struct peer_link *l,
                       struct slice payload);
/* That node does not object, or nothing listens at its address. */
void rivals_note_absent(struct raftlog *r, uint64_t node);
/* That node has proved that it belongs to another cluster. */
void rivals_note_foreign(struct raftlog *r, uint64_t node);

#endif
