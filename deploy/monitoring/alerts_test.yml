# What raises each alarm, and what does not: promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 5s
tests:
  - name: a follower is killed
    interval: 5s
    input_series:
      - {series: 'holdfast_members_unreachable{instance="a"}', values: "0x5 1x60"}
      - {series: 'holdfast_may_fail{instance="a"}', values: "1x5 0x60"}
      - {series: 'holdfast_may_fail{instance="b"}', values: "1x5 0x60"}
      - {series: 'holdfast_leader{instance="a"}', values: "1x70"}
      - {series: 'holdfast_leader{instance="b"}', values: "0x70"}
    alert_rule_test:
      - {eval_time: 20s, alertname: HoldfastNodeSilent, exp_alerts: []}
      - eval_time: 60s
        alertname: HoldfastNodeSilent
        exp_alerts: [{exp_labels: {severity: warning}, exp_annotations: {summary: "Nodes that are down: 1"}}]
      - eval_time: 60s
        alertname: HoldfastNoNodeMayFail
        exp_alerts:
          - {exp_labels: {severity: critical}, exp_annotations: {summary: "One more node failure will stop the service"}}
      - {eval_time: 60s, alertname: HoldfastNoLeader, exp_alerts: []}
  - name: one node is slow and then stuck, and another one catches up
    interval: 5s
    input_series:
      - {series: 'holdfast_member_condition{instance="a", member="1", state="ok", cause="none"}', values: "1x30"}
      - {series: 'holdfast_member_condition{instance="a", member="2", state="slow", cause="sync"}', values: "1x5 stale"}
      - {series: 'holdfast_member_condition{instance="a", member="2", state="stuck", cause="sync"}', values: "_x6 1x9"}
      - {series: 'holdfast_member_condition{instance="b", member="2", state="stuck", cause="sync"}', values: "_x6 1x9"}
      - {series: 'holdfast_member_condition{instance="a", member="3", state="catching_up"}', values: "1x30"}
    alert_rule_test:
      - {eval_time: 10s, alertname: HoldfastNodeSlow, exp_alerts: []}
      - eval_time: 20s
        alertname: HoldfastNodeSlow
        exp_alerts:
          - exp_labels: {severity: warning, member: 2, cause: sync}
            exp_annotations: {summary: "Node 2 is much slower than the others: sync"}
      - {eval_time: 20s, alertname: HoldfastNodeStuck, exp_alerts: []}
      - eval_time: 30s
        alertname: HoldfastNodeStuck
        exp_alerts:
          - exp_labels: {severity: critical, member: 2, cause: sync}
            exp_annotations: {summary: "Node 2 is stuck: sync"}
      - {eval_time: 30s, alertname: HoldfastNodeBehind, exp_alerts: []}
      - eval_time: 70s
        alertname: HoldfastNodeBehind
        exp_alerts:
          - exp_labels: {severity: warning, member: 3}
            exp_annotations: {summary: "Node 3 has not caught up with the leader"}
  - name: a node halts after a failure
    interval: 5s
    input_series:
      - {series: 'holdfast_halted{instance="a"}', values: "0x3 1x3"}
    alert_rule_test:
      - {eval_time: 10s, alertname: HoldfastNodeHalted, exp_alerts: []}
      - eval_time: 25s
        alertname: HoldfastNodeHalted
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "a is halted after a failure: wipe no node, and run 'holdfast cluster status'"}
  - name: a node has work in quarantine, and a peer in another cluster
    interval: 5s
    input_series:
      - {series: 'holdfast_quarantined{instance="a"}', values: "0x3 1x3"}
      - {series: 'holdfast_foreign_peers{instance="a"}', values: "0x3 1x3"}
    alert_rule_test:
      - {eval_time: 10s, alertname: HoldfastQuarantine, exp_alerts: []}
      - {eval_time: 10s, alertname: HoldfastTwoClusters, exp_alerts: []}
      - eval_time: 25s
        alertname: HoldfastQuarantine
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "a leaves out work at which it has failed: run 'holdfast cluster status'"}
      - eval_time: 25s
        alertname: HoldfastTwoClusters
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "A peer of a belongs to another cluster with the same name"}
  - name: clients are busy, then idle, and then cut off from the leader
    interval: 15s
    input_series:
      - {series: 'holdfast_leader{instance="a"}', values: "1x26"}
      - {series: 'holdfast_received_bytes_total{instance="a"}', values: "0+900x8 7200x17"}
      - {series: 'holdfast_request_seconds_count{instance="b", op="NODE_STATUS"}', values: "0+15x8 120x8 120+15x8"}
    alert_rule_test:
      - {eval_time: 2m, alertname: HoldfastLeaderUnreachable, exp_alerts: []}
      - {eval_time: 4m, alertname: HoldfastLeaderUnreachable, exp_alerts: []}
      - eval_time: 6m
        alertname: HoldfastLeaderUnreachable
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "Clients reach the followers, but not the leader a"}
  - name: a disk fills up
    interval: 5s
    input_series:
      - {series: 'holdfast_disk_free_bytes{instance="a"}', values: "5368709120x5 536870912x20"}
    alert_rule_test:
      - {eval_time: 20s, alertname: HoldfastDiskNearlyFull, exp_alerts: []}
      - eval_time: 60s
        alertname: HoldfastDiskNearlyFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "a has 512MiB of disk space left"}
  - name: messages are late, and some are given up
    interval: 5s
    input_series:
      - {series: 'holdfast_overdue_milliseconds{instance="a"}', values: "0x5 4000x60"}
      - {series: 'holdfast_queue_dead_lettered_total{instance="a", queue="mail"}', values: "0x10 3x60"}
      - {series: 'holdfast_queue_dead_lettered_total{instance="a", queue="quiet"}', values: "9x70"}
    alert_rule_test:
      - eval_time: 2m
        alertname: HoldfastMessagesLate
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "Scheduled messages are overdue by 4000 ms"}
      - eval_time: 2m
        alertname: HoldfastDeadLetters
        exp_alerts: [{exp_labels: {severity: warning, queue: mail}, exp_annotations: {summary: "mail is dead-lettering messages"}}]
  - name: push targets fail in each way
    interval: 1m
    input_series:
      - {series: 'holdfast_push_target_state{instance="a", queue="failing"}', values: "2x3 3 2x3 3 2x5"}
      - {series: 'holdfast_push_target_state{instance="a", queue="recovers"}', values: "2x5 1 2x8"}
      - {series: 'holdfast_push_target_state{instance="a", queue="empty"}', values: "3x15"}
      - {series: 'holdfast_push_target_state{instance="a", queue="gone"}', values: "4x15"}
      - {series: 'holdfast_queue_messages{instance="a", queue="failing", state="ready"}', values: "7x15"}
      - {series: 'holdfast_queue_messages{instance="a", queue="empty", state="ready"}', values: "0x15"}
      - {series: 'holdfast_push_target_gateways{instance="a", queue="orphan"}', values: "0x15"}
      - {series: 'holdfast_push_target_gateways{instance="a", queue="restarted"}', values: "1 1 1 0 1x10"}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastPushHeld, exp_alerts: []}
      - eval_time: 11m
        alertname: HoldfastPushHeld
        exp_alerts:
          - exp_labels: {severity: warning, queue: failing}
            exp_annotations: {summary: "The endpoint of failing has been failing for 10 minutes"}
      - eval_time: 3m
        alertname: HoldfastPushNoGateway
        exp_alerts:
          - exp_labels: {severity: warning, queue: orphan}
            exp_annotations: {summary: "No gateway delivers the push target of orphan"}
      - eval_time: 1m
        alertname: HoldfastPushStopped
        exp_alerts:
          - exp_labels: {severity: warning, queue: gone}
            exp_annotations: {summary: "The push target of gone is stopped"}
  - name: backlogs age
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_oldest_ready_seconds{instance="a", queue="slow"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{instance="a", queue="fresh"}', values: "30x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{instance="a", queue="drained"}', values: "0+60x17 0x22"}
      - {series: 'holdfast_queue_oldest_ready_seconds{instance="a", queue="dead"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{instance="a", queue="paused"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{instance="a", queue="both"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{instance="a", queue="closed"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{instance="a", queue="orders:.new"}', values: "0+60x40"}
      - {series: 'holdfast_queue_dead_letters_held{instance="a", queue="dead"}', values: "4x40"}
      - {series: 'holdfast_queue_dead_letters_held{instance="a", queue="slow"}', values: "0x40"}
      - {series: 'holdfast_queue_paused{instance="a", queue="slow"}', values: "0x40"}
      - {series: 'holdfast_queue_paused{instance="a", queue="paused"}', values: "1x40"}
      - {series: 'holdfast_queue_paused{instance="a", queue="closed"}', values: "2x40"}
      - {series: 'holdfast_queue_paused{instance="a", queue="both"}', values: "3x40"}
    alert_rule_test:
      - {eval_time: 19m, alertname: HoldfastBacklogAging, exp_alerts: []}
      - eval_time: 30m
        alertname: HoldfastBacklogAging
        exp_alerts:
          - exp_labels: {severity: warning, queue: slow}
            exp_annotations: {summary: "The oldest ready message of slow has waited for 30m 0s"}
          - exp_labels: {severity: warning, queue: closed}
            exp_annotations: {summary: "The oldest ready message of closed has waited for 30m 0s"}
  - name: a queue is frozen and thawed
    interval: 1m
    input_series:
      - {series: 'holdfast_frozen_queues{instance="a"}', values: "0x4 1x4 0x5"}
      - {series: 'holdfast_frozen_topics{instance="a"}', values: "0x15"}
      - {series: 'holdfast_frozen_features{instance="a"}', values: "0x15"}
    alert_rule_test:
      - {eval_time: 3m, alertname: HoldfastFrozen, exp_alerts: []}
      - eval_time: 7m
        alertname: HoldfastFrozen
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "Frozen queues, topics or features: 1"}
      - {eval_time: 14m, alertname: HoldfastFrozen, exp_alerts: []}
  - name: queues with and without consumers
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_messages{instance="a", queue="forgotten", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="deserted", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="waiting", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="busy", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="polled", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="limited", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="pushed", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="dead", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="paused", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="empty", state="ready"}', values: "0x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="shop/results/celery", state="ready"}', values: "2x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="orders:.new", state="ready"}', values: "2x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="orders:.b-1f", state="ready"}', values: "2x20"}
      - {series: 'holdfast_queue_consumers{instance="a", queue="forgotten"}', values: "0x20"}
      - {series: 'holdfast_queue_received_total{instance="a", queue="forgotten"}', values: "5x20"}
      - {series: 'holdfast_queue_consumers{instance="a", queue="deserted"}', values: "2x9 0x10"}
      - {series: 'holdfast_queue_consumers{instance="a", queue="waiting"}', values: "1x20"}
      - {series: 'holdfast_queue_messages{instance="a", queue="busy", state="leased"}', values: "1x20"}
      - {series: 'holdfast_queue_received_total{instance="a", queue="polled"}', values: "0+1x20"}
      - {series: 'holdfast_queue_rate_limited_seconds_total{instance="a", queue="limited"}', values: "0+60x20"}
      - {series: 'holdfast_push_target_state{instance="a", queue="pushed"}', values: "2x20"}
      - {series: 'holdfast_queue_dead_letters_held{instance="a", queue="dead"}', values: "7x20"}
      - {series: 'holdfast_queue_paused{instance="a", queue="paused"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 4m, alertname: HoldfastNoConsumer, exp_alerts: []}
      - eval_time: 12m
        alertname: HoldfastNoConsumer
        exp_alerts:
          - exp_labels: {severity: warning, queue: forgotten}
            exp_annotations: {summary: "forgotten has 7 ready messages and no consumer"}
      - eval_time: 18m
        alertname: HoldfastNoConsumer
        exp_alerts:
          - exp_labels: {severity: warning, queue: forgotten}
            exp_annotations: {summary: "forgotten has 7 ready messages and no consumer"}
          - exp_labels: {severity: warning, queue: deserted}
            exp_annotations: {summary: "deserted has 7 ready messages and no consumer"}
  - name: endpoints cannot be reached
    interval: 1m
    input_series:
      - {series: 'holdfast_push_target_state{instance="a", queue="down"}', values: "1 5x10"}
      - {series: 'holdfast_push_target_state{instance="a", queue="restarted"}', values: "1 5 1x9"}
      - {series: 'holdfast_push_target_state{instance="a", queue="emptied"}', values: "5x11"}
      - {series: 'holdfast_push_target_gateways{instance="a", queue="down"}', values: "1 0x10"}
      - {series: 'holdfast_queue_messages{instance="a", queue="down", state="ready"}', values: "3x11"}
      - {series: 'holdfast_queue_messages{instance="a", queue="emptied", state="ready"}', values: "0x11"}
    alert_rule_test:
      - {eval_time: 2m, alertname: HoldfastPushUnreachable, exp_alerts: []}
      - eval_time: 5m
        alertname: HoldfastPushUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, queue: down}
            exp_annotations: {summary: "No gateway can reach the endpoint of down"}
      - {eval_time: 5m, alertname: HoldfastPushNoGateway, exp_alerts: []}
  - name: only new dead letters count
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_dead_lettered_total{instance="a", queue="mail"}', values: "4x5 5x20"}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastDeadLetters, exp_alerts: []}
      - eval_time: 7m
        alertname: HoldfastDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, queue: mail}
            exp_annotations: {summary: "mail is dead-lettering messages"}
      - {eval_time: 20m, alertname: HoldfastDeadLetters, exp_alerts: []}
  - name: a certificate ends in a week
    interval: 5s
    input_series:
      - {series: 'holdfast_tls_certificate_expires_seconds{instance="a"}', values: "604800x20"}
      - {series: 'holdfast_tls_certificate_expires_seconds{instance="b"}', values: "0x20"}
      - {series: 'holdfast_tls_certificate_expires_seconds{instance="c"}', values: "9999999x20"}
    alert_rule_test:
      - eval_time: 30s
        alertname: HoldfastCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "The certificate of a expires within two weeks"}
  - name: a renewed certificate is rejected
    interval: 5s
    input_series:
      - {series: 'holdfast_tls_reload_failed{instance="a"}', values: "1x40"}
      - {series: 'holdfast_tls_reload_failed{instance="b"}', values: "0x40"}
    alert_rule_test:
      - eval_time: 3m
        alertname: HoldfastCertificateRejected
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "a cannot use its new TLS files"}
  - name: all nodes are gone
    interval: 5s
    input_series:
      - {series: 'holdfast_leader{instance="a"}', values: "1x5 stale"}
    alert_rule_test:
      - {eval_time: 20s, alertname: HoldfastNoLeader, exp_alerts: []}
      - eval_time: 60s
        alertname: HoldfastNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "0 leaders instead of one: the cluster is unavailable"}
  - name: a bundle is stuck, and is then repaired
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_bundles_stuck{queue="imports"}', values: "0 1x9 0x5"}
    alert_rule_test:
      - {eval_time: 3m, alertname: HoldfastBundleStuck, exp_alerts: []}
      - eval_time: 8m
        alertname: HoldfastBundleStuck
        exp_alerts:
          - exp_labels: {severity: warning, queue: imports}
            exp_annotations: {summary: "imports has bundles whose final job will not run unless somebody acts"}
      - {eval_time: 13m, alertname: HoldfastBundleStuck, exp_alerts: []}
  - name: a team comes near its budget
    interval: 1m
    input_series:
      - {series: 'holdfast_budget_used_bytes{pattern="shop-*",override="false"}', values: "700x5 900x10"}
      - {series: 'holdfast_budget_max_bytes{pattern="shop-*",override="false"}', values: "1000x16"}
      - {series: 'holdfast_budget_max_bytes{pattern="history-*",override="false"}', values: "1000x16"}
      - {series: 'holdfast_budget_used_bytes{pattern="history-*",override="false"}', values: "1000x16"}
      - {series: 'holdfast_budget_expendable_bytes{pattern="history-*",override="false"}', values: "600x16"}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastBudgetNearlyUsed, exp_alerts: []}
      - eval_time: 10m
        alertname: HoldfastBudgetNearlyUsed
        exp_alerts:
          - exp_labels: {severity: warning, pattern: "shop-*"}
            exp_annotations: {summary: "shop-* uses 90% of its budget"}
  - name: a prepared message has had its last check
    interval: 5s
    input_series:
      - {series: 'holdfast_topic_messages{topic="orders",state="prepared"}', values: "7x20"}
      - {series: 'holdfast_topic_messages{topic="orders",state="parked"}', values: "0x5 2x15"}
    alert_rule_test:
      - {eval_time: 20s, alertname: HoldfastUndecided, exp_alerts: []}
      - eval_time: 60s
        alertname: HoldfastUndecided
        exp_alerts:
          - exp_labels: {severity: warning, topic: orders}
            exp_annotations: {summary: "2 prepared messages of orders are undecided after their last check"}
  - name: the archiver stops, and later the nodes restart
    interval: 1m
    input_series:
      - {series: 'holdfast_archive_complete_seconds{instance="a"}', values: "0x30"}
      - {series: 'holdfast_archive_complete_seconds{instance="b"}', values: "0+60x5 300x9 0x15"}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastArchiveBehind, exp_alerts: []}
      - eval_time: 10m
        alertname: HoldfastArchiveBehind
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "The archive is 5m 0s behind"}
      - {eval_time: 10m, alertname: HoldfastArchiveAbsent, exp_alerts: []}
      - eval_time: 25m
        alertname: HoldfastArchiveAbsent
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "No archiver reads from the cluster any more"}
  - name: a cluster that never had an archive
    interval: 1m
    input_series:
      - {series: 'holdfast_archive_complete_seconds{instance="a"}', values: "0x30"}
    alert_rule_test:
      - {eval_time: 25m, alertname: HoldfastArchiveBehind, exp_alerts: []}
      - {eval_time: 25m, alertname: HoldfastArchiveAbsent, exp_alerts: []}
