/* tool_commands.h: the functions of the command table; each returns an exit code. */
#ifndef HF_BROKER_TOOL_COMMANDS_H
#define HF_BROKER_TOOL_COMMANDS_H

struct tool;

/* tool_completion.c */
int tool_completion(struct tool *t);

/* tool_queue.c */
int tool_queue_create(struct tool *t);
int tool_queue_ensure(struct tool *t);
int tool_queue_set(struct tool *t);
int tool_queue_show(struct tool *t);
int tool_queue_list(struct tool *t);
int tool_queue_delete(struct tool *t);
int tool_queue_purge(struct tool *t);
int tool_queue_pause(struct tool *t);
int tool_queue_resume(struct tool *t);
int tool_replay(struct tool *t);
int tool_reclaim(struct tool *t);
int tool_stats(struct tool *t);

/* tool_queue_groups.c */
int tool_queue_groups(struct tool *t);
int tool_queue_resume_group(struct tool *t, const char *group);
struct op_request;
/* Repeat a QUEUE_PURGE or QUEUE_PURGE_GROUP with its cursor, and add up the messages. */
int tool_purge_in_steps(struct tool *t, struct op_request request, uint64_t *count);
int tool_queue_purge_group(struct tool *t, const char *group);
/* TOOL_USAGE, with a complaint, if this cannot be the name of a message group. */
int tool_check_group(struct tool *t, const char *group);

/* tool_send.c */
int tool_send(struct tool *t);

/* tool_redrive.c */
int tool_redrive_start(struct tool *t);
int tool_queue_move(struct tool *t);
int tool_redrive_status(struct tool *t);
int tool_redrive_list(struct tool *t);
int tool_redrive_pause(struct tool *t);
int tool_redrive_resume(struct tool *t);
int tool_redrive_cancel(struct tool *t);

/* tool_user.c */
int tool_user_create(struct tool *t);
int tool_user_password(struct tool *t);
int tool_user_disable(struct tool *t);
int tool_user_enable(struct tool *t);
int tool_user_limit(struct tool *t);
int tool_user_delete(struct tool *t);
int tool_user_list(struct tool *t);
int tool_user_show(struct tool *t);
int tool_user_grant(struct tool *t);
int tool_user_revoke(struct tool *t);
int tool_token_create(struct tool *t);
int tool_key_create(struct tool *t);
int tool_user_proxy_login(struct tool *t);
int tool_token_revoke(struct tool *t);

/* tool_connection.c */
int tool_connection_list(struct tool *t);
int tool_connection_close(struct tool *t);

/* tool_topic.c; publish is tool_send */
int tool_topic_create(struct tool *t);
int tool_topic_delete(struct tool *t);
int tool_topic_list(struct tool *t);
int tool_topic_show(struct tool *t);
int tool_topic_search(struct tool *t);
int tool_topic_subscribe(struct tool *t);
int tool_topic_label(struct tool *t);

/* tool_group.c */
int tool_group_create(struct tool *t);
int tool_group_reset(struct tool *t);
int tool_group_resend(struct tool *t);
int tool_group_absent(struct tool *t);

/* tool_held.c */
int tool_topic_commit(struct tool *t);
int tool_topic_rollback(struct tool *t);
int tool_topic_check(struct tool *t);
int tool_topic_undecided(struct tool *t);
/* For publish: whether its flags about holding fit together and the cluster, and --prepare. */
struct hf_send_entry;
int tool_check_holding(struct tool *t);
int tool_prepare(struct tool *t, const struct hf_send_entry *entry);

/* tool_receive.c */
int tool_receive(struct tool *t);
int tool_peek(struct tool *t);
/* One line: id, state and when it changes, counts, the body, the last error; or JSON.
 */
struct hf_messages;
void tool_show_message(const struct tool *t, const struct hf_messages *messages, size_t which);
/* The same for all of them. */
void tool_show_peeked(const struct tool *t, const struct hf_messages *messages);

/* tool_schedule.c */
/* Read the second word as an id, or --key. Returns TOOL_DONE, or has complained. */
struct hf_id;
int tool_read_target(struct tool *t, struct hf_id *id, const char **key);
int tool_schedule_list(struct tool *t);
int tool_schedule_count(struct tool *t);
int tool_schedule_get(struct tool *t);
int tool_job_cancel(struct tool *t);
int tool_schedule_cancel(struct tool *t);
int tool_schedule_reschedule(struct tool *t);
int tool_schedule_fire(struct tool *t);
int tool_schedule_priority(struct tool *t);

/* tool_bundle.c */
int tool_bundle_open(struct tool *t);
int tool_bundle_close(struct tool *t);
int tool_bundle_cancel(struct tool *t);
int tool_bundle_release(struct tool *t);
int tool_bundle_retry(struct tool *t);
/* Retry the dead parts of this bundle of the queue t->words[0]. */
int tool_bundle_retry_parts(struct tool *t, const char *name);
int tool_bundle_show(struct tool *t);
int tool_bundle_list(struct tool *t);

/* tool_job.c */
const char *tool_job_state_name(int state);
int tool_job_status(struct tool *t);
int tool_job_wait(struct tool *t);
int tool_job_retry(struct tool *t);
int tool_job_list(struct tool *t);
int tool_job_checkpoint(struct tool *t);

/* tool_recur.c */
int tool_recur_set(struct tool *t);
int tool_recur_run(struct tool *t);
int tool_recur_remove(struct tool *t);
int tool_recur_list(struct tool *t);

/* tool_settle.c */
int tool_ack(struct tool *t);
int tool_extend(struct tool *t);
int tool_release(struct tool *t);
int tool_fail(struct tool *t);
int tool_reject(struct tool *t);
int tool_park(struct tool *t);
int tool_kick(struct tool *t);

/* tool_explain.c */
int tool_explain(struct tool *t);

/* tool_failed.c */
int tool_failed_list(struct tool *t);
int tool_failed_retry(struct tool *t);
int tool_failed_park(struct tool *t);
int tool_failed_delete(struct tool *t);

/* tool_frozen.c. The first three serve the commands of queues, topics and features. */
int tool_freeze(struct tool *t);
int tool_thaw(struct tool *t);
int tool_export_frozen(struct tool *t);
int tool_cluster_frozen(struct tool *t);

/* tool_import.c */
int tool_queue_import(struct tool *t);

/* tool_tx.c */
int tool_tx(struct tool *t);

/* tool_worker.c */
int tool_worker(struct tool *t);

/* tool_cluster.c */
int tool_cluster_status(struct tool *t);
int tool_cluster_digest(struct tool *t);
int tool_cluster_add(struct tool *t);
int tool_cluster_promote(struct tool *t);
int tool_cluster_upgrade(struct tool *t);
int tool_cluster_recover(struct tool *t);
int tool_cluster_remove(struct tool *t);
int tool_cluster_transfer(struct tool *t);

/* tool_backup.c */
int tool_cluster_backup(struct tool *t);
int tool_cluster_check_backup(struct tool *t);
int tool_cluster_restore(struct tool *t);

/* archive/ */
int tool_archive_run(struct tool *t);
int tool_archive_status(struct tool *t);
int tool_archive_verify(struct tool *t);
int tool_archive_events(struct tool *t);
int tool_archive_recover(struct tool *t);

/* tool_bench.c */
int tool_bench(struct tool *t);

/* drill/ */
int tool_drill(struct tool *t);

/* definitions/ */
int tool_apply(struct tool *t);
int tool_export(struct tool *t);

/* tool_push.c */
int tool_push_set(struct tool *t);
int tool_push_list(struct tool *t);
int tool_push_show(struct tool *t);
int tool_push_remove(struct tool *t);
int tool_push_stop(struct tool *t);
int tool_push_resume(struct tool *t);
int tool_push_rotate(struct tool *t);
int tool_push_secret(struct tool *t);

/* tool_policy.c */
int tool_policy_set(struct tool *t);
int tool_policy_remove(struct tool *t);
int tool_policy_list(struct tool *t);

#endif
