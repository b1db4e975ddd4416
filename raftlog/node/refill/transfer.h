/* transfer.h: the whole state, streamed to a node that the log cannot help any more.
 *
 *   sender                                       receiver
 *   open a read transaction, dial
 *   BEGIN {term, bytes, mark, id}     ------->   summarize what an earlier transfer left
 *                                     <-------   READY {id, 0, summary}
 *   export into the spool (worker)               import from a pipe (worker)
 *   DATA, up to 1 MiB each            ------->   into the pipe; it stops reading while four wait
 *                                     <-------   ACK {bytes received}, for each
 *   SKIPPED {bytes}, each second      <------>   WORKING, each second
 *   SIZE {bytes}, after the export    ------->
 *   END {bytes}                       ------->   imported and synced: the driver takes the state
 *                                     <-------   DONE {status}
 *
 * A transfer continues in two ways:
 *  - After a broken connection, the sender dials again and sends RESUME {id}. The answer is
 *    READY {id, bytes received}, and the same stream goes on from there.
 *  - After the loss of the sender, any node begins a new transfer. Its stream leaves out what the
 *    summary shows the receiver to have (image/delta.h). SKIPPED counts that, for the status.
 *
 * BEGIN's bytes are an estimate, marked with TRANSFER_ESTIMATED, and SIZE corrects it. Without an
 * estimate the whole state is exported before the dial, and there is no SIZE and no summary.
 *
 * What a later version appends to BEGIN is skipped, and so is a frame of a later type.
 *
 * Nothing long runs on the loop. A node has at most one transfer_out and one transfer_in. */
#ifndef HF_RAFTLOG_TRANSFER_H
#define HF_RAFTLOG_TRANSFER_H

#include "raftlog/consensus/driver.h"
#include "raftlog/machine/machine.h"
#include "raftlog/peer/peer.h"

#define TRANSFER_CHUNK_BYTES (1u << 20)
#define TRANSFER_CHUNKS      4u     /* received and not imported yet */
#define TRANSFER_ALIVE_MS    1000   /* between two signs of life */
#define TRANSFER_STALL_MS    3000   /* a silent sender may be replaced after it */
#define TRANSFER_SILENCE_MS  30000  /* a silent peer is dropped after it */
#define TRANSFER_KEEP_MS     600000 /* a part of a state waits this long */

#define TRANSFER_ESTIMATED (1ull << 63)

/* Of BEGIN's payload, at most. */
#define TRANSFER_BEGIN_BYTES (64u + MEMBERS_MAX * (10u + DRIVER_ADDRESS_BYTES))

enum transfer_frame {
    TRANSFER_BEGIN = 20,
    TRANSFER_READY,
    TRANSFER_DATA,
    TRANSFER_END,
    TRANSFER_WORKING,
    TRANSFER_DONE,
    TRANSFER_SIZE,
    TRANSFER_RESUME,
    TRANSFER_ACK,
    TRANSFER_SKIPPED,
    TRANSFER_LAST = TRANSFER_SKIPPED
};

struct transfer_begin {
    uint64_t term; /* the sender's, when it opened the read transaction */
    uint64_t bytes;
    struct snapshot_mark mark;
    uint64_t id; /* Names the stream in a RESUME. */
};

/* ---- the sender ---- */

struct transfer_out;

struct transfer_out_config {
    uv_loop_t *loop;
    struct peer_net *net;
    const char *dir;
    struct handshake_peer to; /* purpose PURPOSE_TRANSFER */
    const char *address;
    const char *other; /* where it may be as well */
    uint64_t term;
    struct snapshot_mark mark; /* at the export's index */
    uint64_t estimate;         /* of its bytes; 0 = export all before sending */
    struct export *export;     /* begun; *taken* */
    struct machine *machine;   /* stays open until `finished` */
    const uint64_t *rate;      /* bytes per second, 0 = no limit; may change at any time */
    uint64_t *sent_bytes;      /* grows by the payload of each DATA */
    /* Once: HF_OK when the receiver has installed it. The object is freed when this
     * returns. */
    void (*finished)(void *ctx, int status, uint64_t bytes, int64_t took_ms);
    void *ctx;
};

/* On failure nothing was begun, and the export is still the caller's. */
int transfer_out_start(const struct transfer_out_config *config,
                       struct transfer_out **out);
/* Give up; finished runs later with this status. */
void transfer_out_cancel(struct transfer_out *t, int status);
/* The read transaction must not wait for the receiver any longer (spool.h). */
void transfer_out_spill(struct transfer_out *t);
/* The receiver has not let it in yet. */
bool transfer_out_waits(const struct transfer_out *t);
/* Its read transaction is still open. */
bool transfer_out_reads(const struct transfer_out *t);
/* It has ended, and only waits for its workers. */
bool transfer_out_ends(const struct transfer_out *t);
/* Every few ms. */
void transfer_out_tick(struct transfer_out *t);
/* Events of a link that this transfer dialled (peer_link_target tells). */
struct peer_target *transfer_out_target(const struct transfer_out *t);
void transfer_out_opened(struct transfer_out *t, struct peer_link *l);
int transfer_out_frame(struct transfer_out *t, uint32_t type, struct slice payload);
void transfer_out_drained(struct transfer_out *t);
void transfer_out_closed(struct transfer_out *t);

/* ---- the receiver: it builds one state, from as many senders as that takes ---- */

struct transfer_in;

struct transfer_in_config {
    uv_loop_t *loop;
    const char *state_dir; /* where the state is built; must not exist */
    /* The state is built, verified and synced. Answer with transfer_in_answer, now or
     * later. */
    void (*staged)(void *ctx, uint64_t term, const struct snapshot_mark *mark);
    /* A stream has ended early, and this many bytes of it are kept for the next one. */
    void (*interrupted)(void *ctx, uint64_t kept_bytes);
    /* Once, at the end: HF_OK after an answer of HF_OK. `why` is "" if there is nothing to
     * report. The object is freed when this returns. */
    void (*finished)(void *ctx, int status, const char *why);
    void *ctx;
};

struct transfer_progress {
    uint64_t sender; /* raft id of the latest one */
    bool active;     /* it is at work, or has sent everything */
    uint64_t index;  /* of its state; 0 before the first BEGIN */
    uint64_t bytes;  /* of the state that are here */
    uint64_t kept;   /* bytes from earlier streams */
    uint64_t total;  /* as far as is known */
    uint64_t rate;   /* by which `bytes` has lately grown per second */
};

/* HF_E_MEMORY_LOW. */
int transfer_in_start(const struct transfer_in_config *config,
                      struct transfer_in **out);
/* May this node send now? Not while another one does. */
bool transfer_in_admits(const struct transfer_in *t, uint64_t raft_id);
/* The link of an admitted sender came up; it replaces an earlier one. A state that needs more
 * than room_bytes of the disk is rejected. */
void transfer_in_opened(struct transfer_in *t, struct peer_link *l, uint64_t room_bytes);
/* The largest state that is accepted with this much room. */
uint64_t transfer_in_capacity_bytes(uint64_t room_bytes);
void transfer_in_cancel(struct transfer_in *t, int status, const char *why);
void transfer_in_tick(struct transfer_in *t);
int transfer_in_frame(struct transfer_in *t, uint32_t type, struct slice payload);
struct transfer_progress transfer_in_progress(const struct transfer_in *t);
void transfer_in_closed(struct transfer_in *t);
/* After `staged`: the outcome of the installation, told to the sender. */
void transfer_in_answer(struct transfer_in *t, int status);

/* ---- what both sides say ---- */

/* Send a small frame; when it cannot be sent the link is closing, which its owner
 * hears. */
void transfer_send_small(struct peer_link *l, uint32_t type, const void *data,
                         size_t len);
/* The same for a payload of one u64. */
void transfer_send_number(struct peer_link *l, uint32_t type, uint64_t number);

/* BEGIN's payload. The length, 0 if it does not fit; HF_E_PROTOCOL. */
size_t transfer_encode_begin(const struct transfer_begin *begin, uint8_t *out,
                             size_t capacity);
int transfer_decode_begin(struct slice payload, struct transfer_begin *out);

#endif
