/* merged.h: the requests of a merged command (level 11).
 *
 * The leader logs adjacent single sends, settles or receives of one connection as one command, which
 * names their common fields once (broker/daemon/request/merge.h):
 *
 *     SEND     with `merged`: one request for each entry; their numbers count up from `sequence`
 *     SETTLE   with `merged`: one request for each entry
 *     RECEIVE  with `merged_attempts`: one request for each attempt id
 *
 * The state machine decodes the command once, and then applies each request as if it were a command
 * of its own. So the outcomes and the stored records are those of single commands, and a client may
 * repeat any of the requests alone. Only a step of an entry cannot end between them. */
#ifndef HF_RAFTLOG_MERGED_H
#define HF_RAFTLOG_MERGED_H

#include "proto/op.h"

#define MERGED_LEVEL 11U
/* The most requests that a leader merges. A receive can read a body of 4 MiB, so there are fewer of
 * those in one step. */
#define MERGED_REQUESTS_MAX  32U
#define MERGED_RECEIVES_MAX  8U
#define MERGED_ATTEMPT_BYTES 16U
/* The weight of each receive of a merged command. Even when the allowance is spent, a receive can move
 * an expired message with all its keys. So an entry has no more of them than it can have commands. */
#define MERGED_RECEIVE_RECORDS (LIMIT_ENTRY_RECORDS / LIMIT_ENTRY_COMMANDS)

/* The number of requests in a decoded command; 1 if it is not merged. */
uint32_t merged_count(const struct op_request *request);
/* Turn a merged command into the first of its requests. Any other command stays as it is. */
void merged_first(struct op_request *request);
/* Turn that request into the next one, which must exist. */
void merged_next(struct op_request *request);

#endif
