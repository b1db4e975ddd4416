/* apply.h: one function per replicated command. Called by machine.c only.
 *
 * Each checks its request again (the leader asked machine_check before), changes the
 * store and fills the reply. `reply` is zeroed; its op is set. `wanted` is false on a
 * follower: then what costs reads and changes nothing (bodies of a receive) is left
 * out. Outcomes are mixed into the machine's chain.
 *
 * apply.gen.h declares check_NAME and apply_NAME of every logged operation. A check
 * returns HF_OK, or the status with `error` filled; its texts live in the machine's arena. */
#ifndef HF_RAFTLOG_APPLY_H
#define HF_RAFTLOG_APPLY_H

#include "raftlog/machine/apply.gen.h"
#include "raftlog/machine/state.h"

struct apply {
    const struct command *command;
    const struct op_request *request;
    struct op_reply *reply;
    bool wanted; /* Work that depends on it belongs between activity_begin and activity_end. */
};

/* Returns how many records were moved or removed. */
uint64_t apply_fire(struct machine *m, uint32_t limit, const uint32_t *queues,
                    uint32_t count);

/* Give a queue other attributes, which were checked. */
void admin_configure(struct machine *m, struct queue *q, const struct queue_config *config);
/* Delete a queue; `q` may be freed. Returns how many messages it had. */
uint64_t admin_delete(struct machine *m, struct queue *q);

/* Lease the ready messages of a holding queue that a TOPIC_CHECK asks for, and answer with them,
 * without receipts. `publisher`, if present, limits them to that user's. */
void receive_checks(struct machine *m, const struct apply *a, struct queue *q, struct slice publisher);

/* Make the parked message under the cursor ready, with its counters at 0. Returns 1, or 0 if
 * it has expired instead. It takes its dedup id, so ask once_is_taken first. */
uint64_t admin_unpark(struct machine *m, struct queue *q, uint64_t id, struct slot *slot);

/* One entry of a send, one receipt of a settle (op: the queue and the kind; random: of
 * the command). The request itself was checked. */
void send_entry(struct machine *m, struct queue *q, const struct op_send_entry *e,
                struct op_send_result *result);
void settle_entry(struct machine *m, struct queue *q, const struct op_settle *op,
                  const struct op_settle_entry *e, uint64_t random,
                  struct op_settle_result *result);

/* Number and size of the entries, and the numbering, of a send or publish. */
int check_entries(struct machine *m, const struct op_send *op, struct op_error *error);
/* The content alone. check_send also asks whether the queue takes anything now, which is
 * for the leader, before the command. */
int check_send_request(struct machine *m, const struct op_send *op,
                       struct op_error *error);
bool send_has_dedup_id(const struct op_send *op);

/* When a message that is sent like this becomes ready, at the earliest now. Refuses what
 * is beyond the bounds of the queue. */
int send_decide_due(struct machine *m, const struct queue *q,
                    const struct op_send_entry *e, int64_t *due_ms,
                    struct op_error *error);

/* Would the queue take such a message at all, full or not? */
int send_check(struct machine *m, const struct queue *q, const struct op_send_entry *e,
               struct op_error *error);
/* Send one message to a queue that is there. `result` is zeroed; it says what came of
 * it. */
void send_message(struct machine *m, struct queue *q, const struct op_send_entry *e,
                  struct op_send_result *result);
/* The same for a message that shows an earlier send time. Its position still counts from now. */
void send_message_as_of(struct machine *m, struct queue *q, const struct op_send_entry *e,
                        int64_t sent_ms, struct op_send_result *result);

/* The same for a message that has no delay and no dedup id, whatever the queue's limits say.
 * Returns its id. */
uint64_t send_regardless(struct machine *m, struct queue *q, const struct op_send_entry *e);

/* May the queue take a copy now, and when does it become ready? */
int send_check_copy(struct machine *m, struct queue *q,
                    const struct op_send_entry *e, int64_t *due_ms,
                    struct op_error *error);
/* A message of the publish with the id `original`; send_check_copy has said yes.
 * `shared`: its payload is stored under that id. */
void send_copy(struct machine *m, struct queue *q, const struct op_send_entry *e,
               int64_t due_ms, uint64_t original, bool shared, struct slice notice);
/* A copy of a message that a topic has held since `sent_ms`. The queue takes it whatever its
 * limits say. Returns how many messages it displaced. */
uint32_t send_held_copy(struct machine *m, struct queue *q, const struct op_send_entry *e,
                        int64_t sent_ms, uint64_t original, struct slice notice);
/* One more copy of a stored original, whatever the queue's limits say. `copy` has its times, priority,
 * original and notice. */
void send_late_copy(struct machine *m, struct queue *q, const struct op_send_entry *e,
                    const struct message *copy);

/* An array of the reply; the store fails with HF_E_MEMORY_LOW when there is no memory.
 */
void *apply_array(struct machine *m, size_t count, size_t size);

#endif
