# Alerts for Prometheus: list this file under `rule_files`. docs/operations/monitoring.md says what to do about each.
#
# A cluster is the nodes that share the labels `job` and `namespace`, of which the second may be absent. Every
# aggregation and every `on` keeps both, so that each cluster is judged alone. Every summary begins with them.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNodeSilent
        expr: max by (job, namespace) (holdfast_members_unreachable) > 0
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            {{ $value }} node(s) down: run 'holdfast cluster status'
      - alert: HoldfastNodeNotScraped
        expr: >-
          count by (job, namespace) (count by (job, namespace, member) (holdfast_member_condition))
          - count by (job, namespace) (holdfast_node_info) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            Prometheus does not scrape {{ $value }} running node(s)
      - alert: HoldfastNoNodeMayFail
        # A single node never has another. The delay lets a rolling restart pass, even one that reboots machines.
        expr: min by (job, namespace) (holdfast_may_fail) == 0 and count by (job, namespace) (holdfast_may_fail) > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            one more node failure will stop the service
      - alert: HoldfastNoLeader
        # The first line lists the clusters, also those of which no node answers. A follower's word counts too, because
        # the leader may not be scraped. The last line fires if Prometheus knows no cluster at all.
        expr: >-
          (count by (job, namespace) (last_over_time(holdfast_leader[7d])) and count by (job, namespace) (up)
          unless max by (job, namespace) (holdfast_leader) > 0
          unless max by (job, namespace) (holdfast_leader_id) > 0)
          or on () absent(holdfast_leader)
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ or $labels.job "Holdfast" }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            no node leads, so the cluster is unavailable
      - alert: HoldfastTwoClusters
        expr: holdfast_foreign_peers > 0
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            a peer of the node at {{ $labels.instance }} belongs to another cluster with the same name
      - alert: HoldfastClustersShareJob
        expr: sum by (job, namespace) (holdfast_leader) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            {{ $value }} nodes lead, so alerts may hide a failure: give each cluster its own job
      - alert: HoldfastNodeHalted
        expr: holdfast_halted == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the node at {{ $labels.instance }} is halted after a failure: wipe no node, and run
            'holdfast cluster status'
      - alert: HoldfastNodeStuck
        expr: max by (job, namespace, member, cause) (holdfast_member_condition{state="stuck"})
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            node {{ $labels.member }} is stuck (cause: {{ $labels.cause }})
      - alert: HoldfastNodeSlow
        expr: max by (job, namespace, member, cause) (holdfast_member_condition{state="slow"})
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            node {{ $labels.member }} is much slower than the others (cause: {{ $labels.cause }})
      - alert: HoldfastLeaderUnreachable
        # Clients keep asking the followers for the leader, which receives nothing from any client.
        expr: >-
          rate(holdfast_received_bytes_total[45s]) == 0 and holdfast_leader == 1
          and on (job, namespace)
          sum by (job, namespace) (rate(holdfast_request_seconds_count{op=~"HELLO|NODE_STATUS"}[45s])) > 0.2
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            clients reach the followers, but not the leader at {{ $labels.instance }}
      - alert: HoldfastDiskNearlyFull
        expr: holdfast_disk_free_bytes < 1073741824
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the node at {{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left
      - alert: HoldfastSendsRefused
        expr: holdfast_disk_low == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the node at {{ $labels.instance }} rejects sends because disk space is low
      - alert: HoldfastMessagesLate
        expr: max by (job, namespace) (holdfast_overdue_milliseconds) > 1000
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            scheduled messages are overdue by {{ $value }} ms
      - alert: HoldfastCommitsSlow
        expr: histogram_quantile(0.99, sum by (job, namespace, le) (rate(holdfast_commit_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the 99th percentile of commit latency is {{ $value | humanizeDuration }}
      - alert: HoldfastNodeBehind
        expr: max by (job, namespace, member) (holdfast_member_condition{state="catching_up"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            node {{ $labels.member }} has not caught up with the leader
      - alert: HoldfastQuarantine
        expr: holdfast_quarantined > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the node at {{ $labels.instance }} leaves out work at which it has failed: run 'holdfast cluster status'
      - alert: HoldfastNodeProblem
        expr: holdfast_problem == 1 unless holdfast_quarantined > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the node at {{ $labels.instance }} has a problem that has not gone away: run 'holdfast cluster status'
      - alert: HoldfastFrozen
        expr: max by (job, namespace) (holdfast_frozen_queues + holdfast_frozen_topics + holdfast_frozen_features) > 0
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            {{ $value }} queue(s), topic(s) or feature(s) are frozen
      - alert: HoldfastJobsFailing
        # Without max_failures such jobs are retried for ever, and never become dead letters or an old backlog.
        # Failures and acks are counted in the same window: the short one is quick, and the long one sees rare jobs.
        # The last two lines are for workers that ack their failed jobs, as Celery's do.
        expr: >-
          (max by (job, namespace, queue) (delta(holdfast_queue_failed_total{queue!~"drill/.*"}[5m])) >= 3
          unless on (job, namespace, queue) delta(holdfast_queue_acked_total[5m]) > 0
          or max by (job, namespace, queue) (delta(holdfast_queue_failed_total{queue!~"drill/.*"}[15m])) >= 3
          unless on (job, namespace, queue) delta(holdfast_queue_acked_total[15m]) > 0)
          and on (job, namespace, queue) holdfast_queue_messages{state=~"ready|leased|scheduled"} > 0
          or max by (job, namespace, queue) (increase(holdfast_queue_acks_failed_total[10m])) >= 3
          unless on (job, namespace, queue) increase(holdfast_queue_acks_done_total[10m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            jobs of queue {{ $labels.queue }} keep failing, and none succeeds
      - alert: HoldfastRetriesPileUp
        # More jobs wait for their next attempt than have ended in 15 minutes, so they grow old, and most deliveries
        # end no job. The factor after `*` is 1, and only adds the label `cause`. Nodes of 0.9.0 count postponed jobs
        # as retrying.
        expr: >-
          (max by (job, namespace, queue) (
          max_over_time(holdfast_queue_retrying{queue!~"drill/.*"}[5m]) + max_over_time(holdfast_queue_postponed[5m])
          or max_over_time(holdfast_queue_retrying{queue!~"drill/.*"}[5m])) >= 10
          > max by (job, namespace, queue) (delta(holdfast_queue_acked_total[15m]))
          and on (job, namespace, queue)
          delta(holdfast_queue_received_total[15m]) > 3 * delta(holdfast_queue_acked_total[15m]))
          * on (job, namespace, queue) group_left (cause)
          (label_replace(group by (job, namespace, queue)
          (delta(holdfast_queue_failed_total[15m]) > delta(holdfast_queue_received_total[15m]) / 2),
          "cause", "failures", "", "")
          or on (job, namespace, queue)
          label_replace(group by (job, namespace, queue) (holdfast_queue_retrying), "cause", "postponements", "", ""))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            {{ $value }} jobs of queue {{ $labels.queue }} keep waiting for a retry (cause: {{ $labels.cause }})
      - alert: HoldfastMessagesRejected
        # Rejections must go on for ten minutes, so that a burst or a short pause passes. Some protocols create a queue
        # when a send misses it, so QueueNotFound does not count for a queue that has existed lately.
        expr: >-
          sum by (job, namespace, queue, topic, cause)
          (increase(holdfast_rejected_messages_total{queue!~"drill/.*"}[5m])) > 0
          unless on (job, namespace, queue, cause)
          label_replace(last_over_time(holdfast_queue_sent_total[5m]), "cause", "QueueNotFound", "", "")
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            messages {{ with $labels.queue }}for queue {{ $labels.queue }} {{ end -}}
            {{ with $labels.topic }}for topic {{ $labels.topic }} {{ end -}}
            keep being rejected (cause: {{ $labels.cause }})
      - alert: HoldfastLoginsRejected
        expr: sum by (job, namespace, user, credential, cause) (increase(holdfast_rejected_logins_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            logins {{ with $labels.user }}of user {{ . }} {{ end }}with {{ $labels.credential }} keep being rejected
            (cause: {{ $labels.cause }})
      - alert: HoldfastGatewayDown
        # A target that has had a gateway's metrics is a gateway. The delay lets its machine reboot.
        expr: up == 0 and on (job, namespace, instance) last_over_time(holdfast_gateway_connections[7d])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the gateway at {{ $labels.instance }} is down, or Prometheus cannot reach it
      - alert: HoldfastQueuePaused
        # While only deliveries are paused, nothing is rejected, and the rules for a backlog leave the queue alone.
        expr: >-
          max by (job, namespace, queue) (holdfast_queue_messages{state="ready"}) > 0
          and on (job, namespace, queue) holdfast_queue_paused % 2 == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            queue {{ $labels.queue }} has been paused for an hour, and {{ $value }} messages wait
      - alert: HoldfastJobHangs
        # A worker renews the lease of a job that hangs, so nothing fails. Long jobs are normal in some queues.
        expr: >-
          max by (job, namespace, queue) (max_over_time(holdfast_queue_oldest_lease_seconds[2m])) > 1800
          unless max by (job, namespace, queue) (max_over_time(holdfast_queue_oldest_lease_seconds[2m]))
          < 5 * max by (job, namespace, queue) (holdfast_queue_run_seconds_sum / holdfast_queue_run_seconds_count)
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            a job of queue {{ $labels.queue }} has been running for {{ $value | humanizeDuration }}
      - alert: HoldfastDeadLetters
        expr: >-
          max by (job, namespace, queue) (increase(holdfast_queue_dead_lettered_total{queue!~"drill/.*"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            queue {{ $labels.queue }} is dead-lettering messages
      - alert: HoldfastBundleStuck
        expr: max by (job, namespace, queue) (holdfast_queue_bundles_stuck) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            queue {{ $labels.queue }} has bundles whose final job will not run unless somebody acts
      - alert: HoldfastBacklogAging
        # Messages are meant to wait in a dead-letter queue, and while deliveries are paused (1 and 3).
        # Nobody reads the queue in which a new RocketMQ topic keeps copies for later groups.
        expr: >-
          max by (job, namespace, queue) (holdfast_queue_oldest_ready_seconds{queue!~".*:[.]new"}) > 900
          unless on (job, namespace, queue) holdfast_queue_dead_letters_held > 0
          unless on (job, namespace, queue) holdfast_queue_paused % 2 == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the oldest ready message of queue {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}
      - alert: HoldfastNoConsumer
        # A consumer that polls without waiting shows only in the leases and deliveries, and a rate limit can
        # keep those away. Push targets have their own alerts. A task result is ready for an instant as it expires.
        # RocketMQ's queues for a new topic and for a broadcasting consumer delete themselves if nobody reads them.
        expr: >-
          max by (job, namespace, queue)
          (holdfast_queue_messages{state="ready", queue!~".*(results/(celery|django)|:[.](new|b-.*))"}) > 0
          unless on (job, namespace, queue) holdfast_queue_consumers > 0
          unless on (job, namespace, queue) holdfast_queue_messages{state="leased"} > 0
          unless on (job, namespace, queue) delta(holdfast_queue_received_total[2m]) > 0
          unless on (job, namespace, queue) delta(holdfast_queue_rate_limited_seconds_total[2m]) > 0
          unless on (job, namespace, queue) holdfast_push_target_state
          unless on (job, namespace, queue) holdfast_queue_dead_letters_held > 0
          unless on (job, namespace, queue) holdfast_queue_paused % 2 == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            queue {{ $labels.queue }} has {{ $value }} ready messages and no consumer
      - alert: HoldfastBudgetNearlyUsed
        expr: >-
          max by (job, namespace, pattern) ((holdfast_budget_used_bytes - holdfast_budget_expendable_bytes
          or holdfast_budget_used_bytes) / holdfast_budget_max_bytes) >= 0.8
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the budget of {{ $labels.pattern }} is {{ $value | humanizePercentage }} used
      - alert: HoldfastUndecided
        expr: max by (job, namespace, topic) (holdfast_topic_messages{state="parked"}) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            {{ $value }} prepared messages of topic {{ $labels.topic }} are undecided after their last check
      - alert: HoldfastUnreadIsDeleted
        # Three quarters of the retention must have passed, or a short one would raise the alert for every message.
        # Celery's control commands and events are meant to expire, as they do whenever a worker or Flower is killed.
        expr: >-
          max by (job, namespace, queue)
          (holdfast_queue_first_deletion_seconds{queue!~".*[.]pidbox|(.*/)?celeryev[.].*"}) > 0
          and max by (job, namespace, queue) (holdfast_queue_first_deletion_seconds) - time() < 86400
          unless on (job, namespace, queue)
          holdfast_queue_first_deletion_seconds - time() > holdfast_queue_retention_seconds / 4
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            retention will delete unprocessed messages from queue {{ $labels.queue }} within a day
      - alert: HoldfastQueuesOmitted
        expr: max by (job, namespace) (holdfast_omitted_queues_with_backlog) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            {{ $value }} queues with ready messages or dead letters have no metrics, so alerts miss them
      - alert: HoldfastPushNoGateway
        expr: >-
          max by (job, namespace, queue) (holdfast_push_target_gateways) == 0
          unless on (job, namespace, queue) holdfast_push_target_state == 5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            no gateway delivers the push target of queue {{ $labels.queue }}
      - alert: HoldfastPushUnreachable
        # Only a request can show that the endpoint is back, so an emptied queue stays unreachable (5).
        expr: >-
          max by (job, namespace, queue) (holdfast_push_target_state) == 5
          unless sum by (job, namespace, queue) (holdfast_queue_messages{state=~"ready|leased|scheduled"}) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            no gateway can reach the endpoint of queue {{ $labels.queue }}
      - alert: HoldfastPushHeld
        # A failing target alternates between held (2) and trying (3). With an empty queue it stays trying.
        expr: >-
          max by (job, namespace, queue) (holdfast_push_target_state) >= 2 < 4
          unless sum by (job, namespace, queue) (holdfast_queue_messages{state=~"ready|leased|scheduled"}) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the endpoint of queue {{ $labels.queue }} has been failing for 10 minutes
      - alert: HoldfastPushStopped
        expr: max by (job, namespace, queue) (holdfast_push_target_state) == 4
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the push target of queue {{ $labels.queue }} is stopped
      - alert: HoldfastClockWrong
        expr: abs(holdfast_clock_gap_milliseconds) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the clock of the node at {{ $labels.instance }} differs from the cluster's by {{ $value }} ms
      - alert: HoldfastCertificateExpires
        expr: >-
          holdfast_tls_certificate_expires_seconds > 0
          and holdfast_tls_certificate_expires_seconds - time() < 1209600
          or holdfast_gateway_tls_certificate_expires_seconds > 0
          and holdfast_gateway_tls_certificate_expires_seconds - time() < 1209600
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the certificate at {{ $labels.instance }} expires within two weeks
      - alert: HoldfastCertificateRejected
        expr: holdfast_tls_reload_failed == 1 or holdfast_gateway_tls_reload_failed == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the process at {{ $labels.instance }} cannot use its new TLS files
      - alert: HoldfastTokenExpires
        expr: min by (job, namespace, user, token) (holdfast_token_expires_seconds) - time() < 604800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the token {{ $labels.token }} of user {{ $labels.user }} expires in {{ $value | humanizeDuration }}
      - alert: HoldfastBackupMissing
        # A nightly backup may be two hours late. Nodes forget the time when they restart, so Prometheus remembers it.
        expr: >-
          time() - max by (job, namespace) (max_over_time(holdfast_backup_stored_seconds[7d]) > 0) > 93600
          and on (job, namespace) holdfast_backup_stored_seconds
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            no backup has been stored for {{ $value | humanizeDuration }}
      - alert: HoldfastArchiveBehind
        # Only the nodes that the archiver has read from know its position.
        expr: time() - max by (job, namespace) (holdfast_archive_complete_seconds > 0) > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            the archive is {{ $value | humanizeDuration }} behind
      - alert: HoldfastArchiveAbsent
        # Nodes forget the position when they restart. Remove the second line to require an archive of every cluster.
        expr: >-
          max by (job, namespace) (holdfast_archive_complete_seconds) == 0
          and max by (job, namespace) (max_over_time(holdfast_archive_complete_seconds[7d])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}:
            no archiver reads from the cluster any more
