/* metrics.h: counters and histograms of one node, and their text form for Prometheus.
 *
 * Counters only grow; gauges are read when the text is asked for (struct
 * metrics_gauges, filled by the server). Histograms count in steps of 1, 2, 5 per
 * decade from 10 microseconds to 50 seconds. A test writes the rows of docs/metrics.md
 * from these tables. */
#ifndef HF_BROKER_BASE_METRICS_H
#define HF_BROKER_BASE_METRICS_H

#include "proto/buffer.h"
#include "proto/limits.h"
#include "proto/op.h"

#include <stdint.h>

/* X(field, name, help) */
#define METRICS_COUNTERS(X)                                                            \
    X(connections_accepted, "connections_accepted_total",                              \
      "Client connections accepted")                                                   \
    X(connections_relayed, "connections_relayed_total",                                \
      "Client connections that this node relayed to the leader")                       \
    X(connections_refused, "connections_refused_total",                                \
      "Client connections rejected because of max-connections")                        \
    X(connections_slow, "connections_slow_total",                                      \
      "Connections closed because the client did not read its responses")              \
    X(connections_bad, "connections_bad_total",                                        \
      "Connections closed because of a protocol error")                                \
    X(tls_failed, "tls_failed_total",                                                  \
      "Connections closed because of a TLS error")                                     \
    X(connections_idle, "connections_idle_total",                                      \
      "Connections closed because no hello came in time")                              \
    X(logins, "logins_total", "Successful logins")                                     \
    X(logins_failed, "logins_failed_total",                                            \
      "Failed or malformed logins")                                                    \
    X(access_denied, "access_denied_total",                                            \
      "Requests rejected for lack of permission")                                      \
    X(rate_limited, "rate_limited_total",                                              \
      "Requests rejected because of max-requests-per-second")                          \
    X(bytes_received, "received_bytes_total", "Bytes read from clients")               \
    X(bytes_sent, "sent_bytes_total", "Bytes written to clients")                      \
    X(reads_paused, "reads_paused_total",                                              \
      "Times reading from a connection was paused by back-pressure")                   \
    X(messages_sent, "messages_sent_total", "Messages stored by sends to this node")   \
    X(messages_duplicate, "messages_duplicate_total",                                  \
      "Sent messages that were duplicates")                                            \
    X(messages_delivered, "messages_delivered_total",                                  \
      "Messages delivered by this node")                                               \
    X(messages_settled, "messages_settled_total",                                      \
      "Acks, extends, releases and failures that succeeded here")                      \
    X(copies_skipped, "skipped_copies_total",                                          \
      "Published messages that a subscriber missed because its topic skipped it")      \
    X(unrouted, "unrouted_total", "Messages published here that matched no queue")     \
    X(queues_unused, "unused_queues_deleted_total",                                    \
      "Queues deleted here for delete_unused_after")                                   \
    X(receives_empty, "receives_empty_total", "Receives that returned no message")     \
    X(receives_parked, "receives_parked_total", "Receives that had to wait")           \
    X(claims_empty, "claims_empty_total",                                              \
      "Receives that went through the log and found nothing")                          \
    X(undelivered, "undelivered_total",                                                \
      "Messages returned to their queue because the consumer had gone")                \
    X(fires, "fires_total", "FIRE commands applied here as leader")                    \
    X(terms_served, "terms_served_total", "Times this node became the leader")

/* X(field, name, help): histograms, in seconds. */
#define METRICS_HISTOGRAMS(X)                                                          \
    X(commit, "commit_seconds",                                                        \
      "Time from reading a command, other than a receive, to its outcome")             \
    X(lateness, "fire_lateness_seconds",                                               \
      "Time from when a queue's earliest message is due until it is made ready")       \
    X(loop, "loop_turn_seconds",                                                       \
      "Duration of an event loop iteration, excluding sleep")                          \
    X(loop_cpu, "loop_turn_cpu_seconds", "CPU time of an event loop iteration")        \
    X(wait, "receive_wait_seconds", "Time that waiting receives spent waiting")

#define METRICS_BUCKETS 21u
#define METRICS_OPS     128u

struct histogram {
    uint64_t buckets[METRICS_BUCKETS + 1]; /* the last: above all bounds */
    uint64_t count;
    uint64_t sum_us;
};

struct metrics {
#define X(field, name, help) uint64_t field;
    METRICS_COUNTERS(X)
#undef X
#define X(field, name, help) struct histogram field;
    METRICS_HISTOGRAMS(X)
#undef X
    struct histogram requests[METRICS_OPS]; /* by operation number */
    uint64_t refusals[64];                  /* by wire number of the status */
};

/* X(field, type, name, help): what is read when asked. */
#define METRICS_GAUGES(X)                                                              \
    X(up_seconds, "uptime_seconds", "Time since the process started")                  \
    X(is_leader, "leader", "1 if this node is the leader")                             \
    X(leader_id, "leader_id", "Id of the leader known to this node, or 0")             \
    X(halted, "halted", "1 while this node waits before an entry at which it failed")  \
    X(quarantined, "quarantined",                                                      \
      "Kinds of work that this node leaves out because it has failed at them")         \
    X(problem, "problem",                                                              \
      "1 while this node has a problem that 'holdfast cluster status' describes")      \
    X(foreign_peers, "foreign_peers",                                                  \
      "Configured peers that belong to another cluster with the same name")            \
    X(term, "term", "Raft term")                                                       \
    X(applied, "applied_index", "Last log entry applied")                              \
    X(commit, "commit_index", "Last log entry known to be committed")                  \
    X(last_index, "last_index", "Last log entry stored")                               \
    X(first_index, "first_index", "First log entry still kept")                        \
    X(digest_index, "digest_index", "Index of the newest digest computed here")        \
    X(log_bytes, "log_bytes", "Bytes of log since the last snapshot")                  \
    X(store_bytes, "store_bytes", "Bytes used in the store")                           \
    X(file_bytes, "store_file_bytes", "Size of the data file, with its free pages")    \
    X(shrinks, "store_shrinks_total", "Times that the data file was shrunk")           \
    X(held_bytes, "store_held_bytes", "Freed pages that cannot be reused yet")         \
    X(stalls, "store_stalls_total", "Times that writes waited for those pages")        \
    X(refill_bytes, "refill_received_bytes",                                           \
      "Bytes that this node has of the state that it is receiving")                    \
    X(refill_total, "refill_size_bytes",                                               \
      "Estimated size of the state that this node is receiving; 0 if none")            \
    X(refill_rate, "refill_bytes_per_second", "Recent speed of this node's refill")    \
    X(refill_seconds, "refill_remaining_seconds",                                      \
      "Estimated time until this node has the whole state; 0 if unknown")              \
    X(refill_sent_bytes, "refill_sent_bytes_total",                                    \
      "Bytes of state that this node has sent to refill others")                       \
    X(disk_free_bytes, "disk_free_bytes", "Free space on the data directory's disk")   \
    X(disk_low, "disk_low", "1 while sends are rejected for lack of space")            \
    X(letters_parked, "dead_letters_parked_total",                                     \
      "Dead letters parked because their dead-letter queue is full, frozen or gone")   \
    X(firings_skipped, "recurring_skipped_total",                                      \
      "Firings that recurring rules have skipped")                                     \
    X(frozen_queues, "frozen_queues", "Queues that are frozen")                        \
    X(frozen_topics, "frozen_topics", "Topics that are frozen")                        \
    X(frozen_features, "frozen_features", "Operations and timers that are frozen")     \
    X(entries, "log_entries_total", "Entries proposed here")                           \
    X(commands, "log_commands_total", "Commands proposed here")                        \
    X(log_writes, "log_writes_total", "Synced writes of the log")                      \
    X(log_write_us, "log_write_microseconds_total", "Sum of the durations of those writes, which can overlap")      \
    X(peer_in, "peer_received_bytes_total", "Bytes read from other nodes")             \
    X(peer_out, "peer_sent_bytes_total", "Bytes written to other nodes")               \
    X(store_writes, "store_writes_total",                                              \
      "State records written or deleted")                                              \
    X(filed_writes, "store_file_writes_total",                                         \
      "Records written to or deleted from the store's file")                           \
    X(cpu_us, "cpu_microseconds_total",                                                \
      "CPU time of the process")                                                       \
    X(written_bytes, "disk_written_bytes_total",                                       \
      "Bytes written to disk, as counted by the kernel")                               \
    X(in_flight, "log_in_flight", "Entries proposed and not yet applied")              \
    X(quorum_age_ms, "quorum_age_milliseconds",                                        \
      "Time since a majority last confirmed this leader")                              \
    X(members_silent, "members_unreachable",                                           \
      "Members that this node considers down")                                         \
    X(may_fail, "may_fail",                                                            \
      "Voters that can still fail without stopping the service, as seen by this node") \
    X(sync_wait_ms, "sync_wait_milliseconds",                                          \
      "Recent duration of log syncs, including an unfinished one")                     \
    X(apply_wait_ms, "apply_wait_milliseconds",                                        \
      "Recent wait of committed entries and of reads from the state")                  \
    X(cpu_wait_ms, "cpu_wait_milliseconds",                                            \
      "Recent length of pauses of the event loop")                                     \
    X(link_wait_ms, "link_wait_milliseconds",                                          \
      "Recent round trip to a majority of the voters")                                 \
    X(clock_gap_ms, "clock_gap_milliseconds", "Wall clock minus the cluster's date")   \
    X(connections, "connections", "Open client connections")                           \
    X(waiters, "waiters", "Waiting receives")                                          \
    X(requests_in_flight, "requests_in_flight", "Requests waiting for the log")        \
    X(share_waiting, "connections_waiting",                                            \
      "Connections that wait for their turn at the log")                               \
    X(share_window, "log_window",                                                      \
      "Limit on uncommitted work of busy connections, in messages")             \
    X(turn_postponed, "loop_postponed_total",                                          \
      "Times that work for clients had to wait for a later event loop iteration")      \
    X(turn_waiting, "loop_waiting",                                                    \
      "Connections and tasks that wait for time in the event loop")                    \
    X(queues_omitted, "omitted_queues", "Queues that have no metrics of their own")    \
    X(queues_omitted_waiting, "omitted_queues_with_backlog",                           \
      "Omitted queues that have ready messages or dead letters")                       \
    X(kinds_uncounted, "kind_uncounted_total",                                         \
      "Attempts that the metrics of kinds lack, because there were too many tags")     \
    X(armed, "timers", "Queues and waiting receives in the timing wheel")              \
    X(overdue_ms, "overdue_milliseconds",                                              \
      "How long the most overdue queue has waited to be fired")                        \
    X(buffer_bytes, "connection_buffer_bytes",                                         \
      "Memory used by connection buffers")                                             \
    X(archived_s, "archive_complete_seconds",                                          \
      "Unix time up to which an archive that reads from this node is complete, 0 = none") \
    X(backed_up_s, "backup_stored_seconds",                                            \
      "Unix time when 'holdfast cluster backup' last told this node of a stored "      \
      "backup, 0 = none")                                                              \
    X(certificate_expires_s, "tls_certificate_expires_seconds",                        \
      "Unix time when the first of the node's certificates or their CAs expires, "     \
      "0 = none")                                                                      \
    X(certificate_faults, "tls_certificate_faults",                                    \
      "Reasons for which clients or nodes may reject the certificates in use; the "    \
      "log names them")                                                                \
    X(certificate_rejected, "tls_reload_failed",                                       \
      "1 while the TLS files cannot be used, and the node keeps its old certificates")

struct metrics_gauges {
#define X(field, name, help) int64_t field;
    METRICS_GAUGES(X)
#undef X
};

void histogram_add(struct histogram *h, uint64_t us);

/* The upper bound of the bucket in which the given fraction (0..1) of the values ends,
 * in microseconds; 0 when it is empty; UINT64_MAX when above all bounds. */
uint64_t histogram_quantile(const struct histogram *h, double fraction);

/* One request answered: how long it took and with which status. */
void metrics_request(struct metrics *m, unsigned op, int status, uint64_t us);

/* For programs with metrics of their own: what stands before the values of one, and the
 * lines of a histogram. label: "" or `op="SEND",`. */
void metrics_head(struct op_buffer *out, const char *name, const char *type,
                  const char *help);
void metrics_histogram(struct op_buffer *out, const char *name, const char *label,
                       const struct histogram *h);

/* Append the text; `queues` (may be NULL) adds ready, leased, scheduled, parked and
 * bytes of each of them, labelled by name. A failed allocation leaves out->failed set.
 */
void metrics_text(const struct metrics *m, const struct metrics_gauges *gauges,
                  uint64_t node, const struct op_queue_list_reply *queues,
                  struct op_buffer *out);
/* Append the condition of each member that is up. */
void metrics_members(const struct op_member *members, uint32_t count, struct op_buffer *out);
/* Append the size and use of each policy's budget. */
void metrics_budgets(const struct op_policy_info *policies, uint32_t count, struct op_buffer *out);
/* Append when a user's next token expires. `is_first`: begin with the metric's description. */
void metrics_token(struct slice user, struct slice token, int64_t expires_s, bool is_first,
                   struct op_buffer *out);
/* Append a queue's `retention`. `is_first`: begin with the metric's description. */
void metrics_retention(struct slice queue, int64_t retention_ms, bool is_first,
                       struct op_buffer *out);
/* Append the counts of each kind. `kinds` has one element for each of the queues. */
void metrics_kinds(const struct op_queue_list_reply *queues,
                   const struct op_queue_kinds_reply *kinds, struct op_buffer *out);
/* Append what topics hold. */
void metrics_topics(const struct op_topic_info *topics, uint32_t count, struct op_buffer *out);

/* Metrics by queue that only the leader knows. The caller adds their values line by line. */
enum metrics_leader {
    METRICS_PUSH_STATE,
    METRICS_PUSH_GATEWAYS,
    METRICS_QUEUE_CONSUMERS,
    METRICS_QUEUE_OLDEST_LEASE,
    METRICS_LEADER_FIGURES
};

void metrics_leader_head(struct op_buffer *out, enum metrics_leader figure);
void metrics_leader_value(struct op_buffer *out, enum metrics_leader figure, struct slice queue,
                          uint32_t value);

#endif
