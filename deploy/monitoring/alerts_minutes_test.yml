# The cases of alerts_test.yml that last for minutes. They are apart because a file has one evaluation interval.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a problem lasts on one node, passes on the second, and is a quarantine on the third
    interval: 1m
    input_series:
      - {series: 'holdfast_problem{job="prod", instance="a"}', values: "1x7 0"}
      - {series: 'holdfast_problem{job="prod", instance="b"}', values: "1x2 0x5"}
      - {series: 'holdfast_problem{job="prod", instance="c"}', values: "1x8"}
      - {series: 'holdfast_quarantined{job="prod", instance="c"}', values: "1x8"}
    alert_rule_test:
      - {eval_time: 2m, alertname: HoldfastNodeProblem, exp_alerts: []}
      - eval_time: 6m
        alertname: HoldfastNodeProblem
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, instance: a}
            exp_annotations: {summary: "prod: the node at a has a problem that has not gone away: run 'holdfast cluster status'"}
      - {eval_time: 8m, alertname: HoldfastNodeProblem, exp_alerts: []}
  - name: push targets fail in each way
    interval: 1m
    input_series:
      - {series: 'holdfast_push_target_state{job="prod", instance="a", queue="failing"}', values: "2x3 3 2x3 3 2x5"}
      - {series: 'holdfast_push_target_state{job="prod", instance="a", queue="recovers"}', values: "2x5 1 2x8"}
      - {series: 'holdfast_push_target_state{job="prod", instance="a", queue="empty"}', values: "3x15"}
      - {series: 'holdfast_push_target_state{job="prod", instance="a", queue="gone"}', values: "4x15"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="failing", state="ready"}', values: "7x15"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="empty", state="ready"}', values: "0x15"}
      - {series: 'holdfast_push_target_gateways{job="prod", instance="a", queue="orphan"}', values: "0x15"}
      - {series: 'holdfast_push_target_gateways{job="prod", instance="a", queue="restarted"}', values: "1 1 1 0 1x10"}
    alert_rule_test:
      - {eval_time: 9m, alertname: HoldfastPushHeld, exp_alerts: []}
      - eval_time: 11m
        alertname: HoldfastPushHeld
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: failing}
            exp_annotations: {summary: "prod: the endpoint of queue failing has been failing for 10 minutes"}
      - eval_time: 3m
        alertname: HoldfastPushNoGateway
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: orphan}
            exp_annotations: {summary: "prod: no gateway delivers the push target of queue orphan"}
      - eval_time: 1m
        alertname: HoldfastPushStopped
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: gone}
            exp_annotations: {summary: "prod: the push target of queue gone is stopped"}
  - name: backlogs age
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_oldest_ready_seconds{job="prod", instance="a", queue="slow"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{job="prod", instance="a", queue="fresh"}', values: "30x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{job="prod", instance="a", queue="drained"}', values: "0+60x17 0x22"}
      - {series: 'holdfast_queue_oldest_ready_seconds{job="prod", instance="a", queue="dead"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{job="prod", instance="a", queue="paused"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{job="prod", instance="a", queue="both"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{job="prod", instance="a", queue="closed"}', values: "0+60x40"}
      - {series: 'holdfast_queue_oldest_ready_seconds{job="prod", instance="a", queue="orders:.new"}', values: "0+60x40"}
      - {series: 'holdfast_queue_dead_letters_held{job="prod", instance="a", queue="dead"}', values: "4x40"}
      - {series: 'holdfast_queue_dead_letters_held{job="prod", instance="a", queue="slow"}', values: "0x40"}
      - {series: 'holdfast_queue_paused{job="prod", instance="a", queue="slow"}', values: "0x40"}
      - {series: 'holdfast_queue_paused{job="prod", instance="a", queue="paused"}', values: "1x40"}
      - {series: 'holdfast_queue_paused{job="prod", instance="a", queue="closed"}', values: "2x40"}
      - {series: 'holdfast_queue_paused{job="prod", instance="a", queue="both"}', values: "3x40"}
    alert_rule_test:
      - {eval_time: 19m, alertname: HoldfastBacklogAging, exp_alerts: []}
      - eval_time: 30m
        alertname: HoldfastBacklogAging
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: slow}
            exp_annotations: {summary: "prod: the oldest ready message of queue slow has waited for 30m 0s"}
          - exp_labels: {job: prod, severity: warning, queue: closed}
            exp_annotations: {summary: "prod: the oldest ready message of queue closed has waited for 30m 0s"}
  - name: a queue is frozen and thawed
    interval: 1m
    input_series:
      - {series: 'holdfast_frozen_queues{job="prod", instance="a"}', values: "0x4 1x4 0x5"}
      - {series: 'holdfast_frozen_topics{job="prod", instance="a"}', values: "0x15"}
      - {series: 'holdfast_frozen_features{job="prod", instance="a"}', values: "0x15"}
    alert_rule_test:
      - {eval_time: 3m, alertname: HoldfastFrozen, exp_alerts: []}
      - eval_time: 7m
        alertname: HoldfastFrozen
        exp_alerts:
          - exp_labels: {job: prod, severity: critical}
            exp_annotations: {summary: "prod: 1 queue(s), topic(s) or feature(s) are frozen"}
      - {eval_time: 14m, alertname: HoldfastFrozen, exp_alerts: []}
  - name: queues with and without consumers
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="forgotten", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="deserted", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="waiting", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="busy", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="polled", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="limited", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="pushed", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="dead", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="paused", state="ready"}', values: "7x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="empty", state="ready"}', values: "0x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="shop/results/celery", state="ready"}', values: "2x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="orders:.new", state="ready"}', values: "2x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="orders:.b-1f", state="ready"}', values: "2x20"}
      - {series: 'holdfast_queue_consumers{job="prod", instance="a", queue="forgotten"}', values: "0x20"}
      - {series: 'holdfast_queue_received_total{job="prod", instance="a", queue="forgotten"}', values: "5x20"}
      - {series: 'holdfast_queue_consumers{job="prod", instance="a", queue="deserted"}', values: "2x9 0x10"}
      - {series: 'holdfast_queue_consumers{job="prod", instance="a", queue="waiting"}', values: "1x20"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="busy", state="leased"}', values: "1x20"}
      - {series: 'holdfast_queue_received_total{job="prod", instance="a", queue="polled"}', values: "0+1x20"}
      - {series: 'holdfast_queue_rate_limited_seconds_total{job="prod", instance="a", queue="limited"}', values: "0+60x20"}
      - {series: 'holdfast_push_target_state{job="prod", instance="a", queue="pushed"}', values: "2x20"}
      - {series: 'holdfast_queue_dead_letters_held{job="prod", instance="a", queue="dead"}', values: "7x20"}
      - {series: 'holdfast_queue_paused{job="prod", instance="a", queue="paused"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 4m, alertname: HoldfastNoConsumer, exp_alerts: []}
      - eval_time: 12m
        alertname: HoldfastNoConsumer
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: forgotten}
            exp_annotations: {summary: "prod: queue forgotten has 7 ready messages and no consumer"}
      - eval_time: 18m
        alertname: HoldfastNoConsumer
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: forgotten}
            exp_annotations: {summary: "prod: queue forgotten has 7 ready messages and no consumer"}
          - exp_labels: {job: prod, severity: warning, queue: deserted}
            exp_annotations: {summary: "prod: queue deserted has 7 ready messages and no consumer"}
  - name: endpoints cannot be reached
    interval: 1m
    input_series:
      - {series: 'holdfast_push_target_state{job="prod", instance="a", queue="down"}', values: "1 5x10"}
      - {series: 'holdfast_push_target_state{job="prod", instance="a", queue="restarted"}', values: "1 5 1x9"}
      - {series: 'holdfast_push_target_state{job="prod", instance="a", queue="emptied"}', values: "5x11"}
      - {series: 'holdfast_push_target_gateways{job="prod", instance="a", queue="down"}', values: "1 0x10"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="down", state="ready"}', values: "3x11"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="emptied", state="ready"}', values: "0x11"}
    alert_rule_test:
      - {eval_time: 2m, alertname: HoldfastPushUnreachable, exp_alerts: []}
      - eval_time: 5m
        alertname: HoldfastPushUnreachable
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: down}
            exp_annotations: {summary: "prod: no gateway can reach the endpoint of queue down"}
      - {eval_time: 5m, alertname: HoldfastPushNoGateway, exp_alerts: []}
  - name: only new dead letters count
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_dead_lettered_total{job="prod", instance="a", queue="mail"}', values: "4x5 5x20"}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastDeadLetters, exp_alerts: []}
      - eval_time: 7m
        alertname: HoldfastDeadLetters
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: mail}
            exp_annotations: {summary: "prod: queue mail is dead-lettering messages"}
      - {eval_time: 20m, alertname: HoldfastDeadLetters, exp_alerts: []}
  - name: a bundle is stuck, and is then repaired
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_bundles_stuck{job="prod", queue="imports"}', values: "0 1x9 0x5"}
    alert_rule_test:
      - {eval_time: 3m, alertname: HoldfastBundleStuck, exp_alerts: []}
      - eval_time: 8m
        alertname: HoldfastBundleStuck
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: imports}
            exp_annotations: {summary: "prod: queue imports has bundles whose final job will not run unless somebody acts"}
      - {eval_time: 13m, alertname: HoldfastBundleStuck, exp_alerts: []}
  - name: a team comes near its budget
    interval: 1m
    input_series:
      - {series: 'holdfast_budget_used_bytes{job="prod", pattern="shop-*",override="false"}', values: "700x5 900x10"}
      - {series: 'holdfast_budget_max_bytes{job="prod", pattern="shop-*",override="false"}', values: "1000x16"}
      - {series: 'holdfast_budget_max_bytes{job="prod", pattern="history-*",override="false"}', values: "1000x16"}
      - {series: 'holdfast_budget_used_bytes{job="prod", pattern="history-*",override="false"}', values: "1000x16"}
      - {series: 'holdfast_budget_expendable_bytes{job="prod", pattern="history-*",override="false"}', values: "600x16"}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastBudgetNearlyUsed, exp_alerts: []}
      - eval_time: 10m
        alertname: HoldfastBudgetNearlyUsed
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, pattern: "shop-*"}
            exp_annotations: {summary: "prod: the budget of shop-* is 90% used"}
  - name: the archiver stops, and later the nodes restart
    interval: 1m
    input_series:
      - {series: 'holdfast_archive_complete_seconds{job="prod", instance="a"}', values: "0x30"}
      - {series: 'holdfast_archive_complete_seconds{job="prod", instance="b"}', values: "0+60x5 300x9 0x15"}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastArchiveBehind, exp_alerts: []}
      - eval_time: 10m
        alertname: HoldfastArchiveBehind
        exp_alerts:
          - exp_labels: {job: prod, severity: warning}
            exp_annotations: {summary: "prod: the archive is 5m 0s behind"}
      - {eval_time: 10m, alertname: HoldfastArchiveAbsent, exp_alerts: []}
      - eval_time: 25m
        alertname: HoldfastArchiveAbsent
        exp_alerts:
          - exp_labels: {job: prod, severity: warning}
            exp_annotations: {summary: "prod: no archiver reads from the cluster any more"}
  - name: a cluster that never had an archive
    interval: 1m
    input_series:
      - {series: 'holdfast_archive_complete_seconds{job="prod", instance="a"}', values: "0x30"}
    alert_rule_test:
      - {eval_time: 25m, alertname: HoldfastArchiveBehind, exp_alerts: []}
      - {eval_time: 25m, alertname: HoldfastArchiveAbsent, exp_alerts: []}
  - name: the leader is not scraped
    interval: 1m
    input_series:
      - {series: 'up{job="prod", instance="b"}', values: "1x10"}
      - {series: 'holdfast_node_info{job="prod", instance="b", node="2"}', values: "1x10"}
      - {series: 'holdfast_leader{job="prod", instance="b"}', values: "0x10"}
      - {series: 'holdfast_leader_id{job="prod", instance="b"}', values: "1x10"}
      - {series: 'holdfast_member_condition{job="prod", instance="b", member="1", state="ok"}', values: "1x10"}
      - {series: 'holdfast_member_condition{job="prod", instance="b", member="2", state="ok"}', values: "1x10"}
    alert_rule_test:
      - {eval_time: 7m, alertname: HoldfastNoLeader, exp_alerts: []}
      - eval_time: 7m
        alertname: HoldfastNodeNotScraped
        exp_alerts:
          - exp_labels: {job: prod, severity: warning}
            exp_annotations: {summary: "prod: Prometheus does not scrape 1 running node(s)"}
  - name: every job of a queue fails until it is repaired, while its namesake in another cluster works
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_failed_total{job="prod", instance="a", queue="mail"}', values: "0+40x20 800x10"}
      - {series: 'holdfast_queue_acked_total{job="prod", instance="a", queue="mail"}', values: "9x20 39x10"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="mail", state="scheduled"}', values: "30x30"}
      - {series: 'holdfast_queue_failed_total{job="staging", instance="s", queue="mail"}', values: "0+40x30"}
      - {series: 'holdfast_queue_acked_total{job="staging", instance="s", queue="mail"}', values: "0+1x30"}
      - {series: 'holdfast_queue_messages{job="staging", instance="s", queue="mail", state="ready"}', values: "30x30"}
      - {series: 'holdfast_queue_failed_total{job="prod", instance="a", queue="given-up"}', values: "0 5x30"}
      - {series: 'holdfast_queue_messages{job="prod", instance="a", queue="given-up", state="ready"}', values: "0x30"}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastJobsFailing, exp_alerts: []}
      - eval_time: 10m
        alertname: HoldfastJobsFailing
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: mail}
            exp_annotations: {summary: "prod: jobs of queue mail keep failing, and none succeeds"}
      - {eval_time: 23m, alertname: HoldfastJobsFailing, exp_alerts: []}
  - name: a worker acks every job as failed, beside a queue whose last jobs failed and a node that restarts
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_acks_failed_total{job="prod", instance="a", queue="celery"}', values: "0+40x20 800x10"}
      - {series: 'holdfast_queue_acks_done_total{job="prod", instance="a", queue="celery"}', values: "9x20 39x10"}
      - {series: 'holdfast_queue_acks_failed_total{job="prod", instance="b", queue="celery"}', values: "0+40x7 0+40x22"}
      - {series: 'holdfast_queue_acks_done_total{job="prod", instance="b", queue="celery"}', values: "9x7 0x22"}
      - {series: 'holdfast_queue_acks_failed_total{job="prod", instance="a", queue="nightly"}', values: "0 0 5x28"}
      - {series: 'holdfast_queue_acks_done_total{job="prod", instance="a", queue="nightly"}', values: "0 99x29"}
      - {series: 'holdfast_queue_acks_failed_total{job="staging", instance="s", queue="celery"}', values: "0+40x30"}
      - {series: 'holdfast_queue_acks_done_total{job="staging", instance="s", queue="celery"}', values: "0+1x30"}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastJobsFailing, exp_alerts: []}
      - eval_time: 11m
        alertname: HoldfastJobsFailing
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: celery}
            exp_annotations: {summary: "prod: jobs of queue celery keep failing, and none succeeds"}
      - {eval_time: 22m, alertname: HoldfastJobsFailing, exp_alerts: []}
  - name: jobs run for long in a queue of short jobs, in a new queue, and in one of long jobs
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_oldest_lease_seconds{job="prod", instance="a", queue="mail"}', values: "0+60x40 0x9"}
      - {series: 'holdfast_queue_run_seconds_sum{job="prod", instance="a", queue="mail"}', values: "0+60x50"}
      - {series: 'holdfast_queue_run_seconds_count{job="prod", instance="a", queue="mail"}', values: "0+600x50"}
      - {series: 'holdfast_queue_oldest_lease_seconds{job="prod", instance="a", queue="new"}', values: "0+60x40 0x9"}
      - {series: 'holdfast_queue_oldest_lease_seconds{job="prod", instance="a", queue="videos"}', values: "0+60x50"}
      - {series: 'holdfast_queue_run_seconds_sum{job="prod", instance="a", queue="videos"}', values: "7200x50"}
      - {series: 'holdfast_queue_run_seconds_count{job="prod", instance="a", queue="videos"}', values: "4x50"}
    alert_rule_test:
      - {eval_time: 29m, alertname: HoldfastJobHangs, exp_alerts: []}
      - eval_time: 35m
        alertname: HoldfastJobHangs
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: mail}
            exp_annotations: {summary: "prod: a job of queue mail has been running for 35m 0s"}
          - exp_labels: {job: prod, severity: warning, queue: new}
            exp_annotations: {summary: "prod: a job of queue new has been running for 35m 0s"}
      - {eval_time: 45m, alertname: HoldfastJobHangs, exp_alerts: []}
  - name: one token expires in three days, and another in a month
    interval: 1m
    input_series:
      - {series: 'holdfast_token_expires_seconds{job="prod", instance="a", user="shop", token="web"}', values: "259800x10"}
      - {series: 'holdfast_token_expires_seconds{job="prod", instance="a", user="ci", token="web"}', values: "2592000x10"}
    alert_rule_test:
      - eval_time: 10m
        alertname: HoldfastTokenExpires
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, user: shop, token: web}
            exp_annotations: {summary: "prod: the token web of user shop expires in 3d 0h 0m 0s"}
  - name: retention will delete a job, and the control commands and events of killed Celery processes
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_first_deletion_seconds{job="prod", instance="a", queue="shop/celery"}', values: "300x2"}
      - {series: 'holdfast_queue_first_deletion_seconds{job="prod", instance="a", queue="shop/w1:40pod.celery.pidbox"}', values: "300x2"}
      - {series: 'holdfast_queue_first_deletion_seconds{job="prod", instance="a", queue="shop/e3ed7d0a.reply.celery.pidbox"}', values: "300x2"}
      - {series: 'holdfast_queue_first_deletion_seconds{job="prod", instance="a", queue="shop/celeryev.e3ed7d0a"}', values: "300x2"}
      - {series: 'holdfast_queue_first_deletion_seconds{job="prod", instance="a", queue="celeryev.e3ed7d0a"}', values: "300x2"}
    alert_rule_test:
      - eval_time: 1m
        alertname: HoldfastUnreadIsDeleted
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: shop/celery}
            exp_annotations: {summary: "prod: retention will delete unprocessed messages from queue shop/celery within a day"}
  - name: messages and logins keep being rejected, and a gateway is down
    interval: 1m
    input_series:
      - {series: 'holdfast_rejected_messages_total{job="prod", instance="a", queue="mail", cause="QueueFull"}', values: "1+1x20"}
      - {series: 'holdfast_rejected_messages_total{job="prod", instance="a", topic="news", cause="Paused"}', values: "1+1x20"}
      - {series: 'holdfast_rejected_messages_total{job="prod", instance="a", queue="typo", cause="QueueNotFound"}', values: "1+1x20"}
      - {series: 'holdfast_rejected_messages_total{job="prod", instance="a", queue="tube", cause="QueueNotFound"}', values: "1+1x20"}
      - {series: 'holdfast_rejected_messages_total{job="prod", instance="a", queue="short", cause="Paused"}', values: "0+50x5 250x15"}
      - {series: 'holdfast_queue_sent_total{job="prod", instance="a", queue="tube"}', values: "1x20"}
      - {series: 'holdfast_queue_sent_total{job="prod", instance="a", queue="mail"}', values: "1x20"}
      - series: 'holdfast_rejected_logins_total{job="prod", instance="a", user="shop", credential="token:web", cause="expired"}'
        values: "1+1x20"
      - {series: 'holdfast_gateway_connections{job="prod", instance="gateway"}', values: "1 stale"}
      - {series: 'up{job="prod", instance="gateway"}', values: "1 0x19"}
      - {series: 'up{job="prod", instance="node"}', values: "1 0x19"}
    alert_rule_test:
      - {eval_time: 14m, alertname: HoldfastMessagesRejected, exp_alerts: []}
      - eval_time: 17m
        alertname: HoldfastMessagesRejected
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: mail, cause: QueueFull}
            exp_annotations: {summary: "prod: messages for queue mail keep being rejected (cause: QueueFull)"}
          - exp_labels: {job: prod, severity: warning, topic: news, cause: Paused}
            exp_annotations: {summary: "prod: messages for topic news keep being rejected (cause: Paused)"}
          - exp_labels: {job: prod, severity: warning, queue: typo, cause: QueueNotFound}
            exp_annotations: {summary: "prod: messages for queue typo keep being rejected (cause: QueueNotFound)"}
      - eval_time: 17m
        alertname: HoldfastLoginsRejected
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, user: shop, credential: "token:web", cause: expired}
            exp_annotations: {summary: "prod: logins of user shop with token:web keep being rejected (cause: expired)"}
      - eval_time: 17m
        alertname: HoldfastGatewayDown
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, instance: gateway}
            exp_annotations: {summary: "prod: the gateway at gateway is down, or Prometheus cannot reach it"}
  - name: jobs keep coming back in two queues, while a busy queue retries a few of its many
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_retrying{job="prod", instance="a", queue="failing"}', values: "500x20"}
      - {series: 'holdfast_queue_received_total{job="prod", instance="a", queue="failing"}', values: "0+400x20"}
      - {series: 'holdfast_queue_failed_total{job="prod", instance="a", queue="failing"}', values: "0+398x20"}
      - {series: 'holdfast_queue_acked_total{job="prod", instance="a", queue="failing"}', values: "0+2x20"}
      - {series: 'holdfast_queue_retrying{job="prod", instance="a", queue="later"}', values: "0x20"}
      - {series: 'holdfast_queue_postponed{job="prod", instance="a", queue="later"}', values: "180x20"}
      - {series: 'holdfast_queue_received_total{job="prod", instance="a", queue="later"}', values: "0+180x20"}
      - {series: 'holdfast_queue_failed_total{job="prod", instance="a", queue="later"}', values: "0x20"}
      - {series: 'holdfast_queue_acked_total{job="prod", instance="a", queue="later"}', values: "0x20"}
      - {series: 'holdfast_queue_retrying{job="prod", instance="a", queue="busy"}', values: "200x20"}
      - {series: 'holdfast_queue_received_total{job="prod", instance="a", queue="busy"}', values: "0+1200x20"}
      - {series: 'holdfast_queue_failed_total{job="prod", instance="a", queue="busy"}', values: "0+200x20"}
      - {series: 'holdfast_queue_acked_total{job="prod", instance="a", queue="busy"}', values: "0+1000x20"}
    alert_rule_test:
      - eval_time: 18m
        alertname: HoldfastRetriesPileUp
        exp_alerts:
          - exp_labels: {job: prod, severity: warning, queue: failing, cause: failures}
            exp_annotations: {summary: "prod: 500 jobs of queue failing keep waiting for a retry (cause: failures)"}
          - exp_labels: {job: prod, severity: warning, queue: later, cause: postponements}
            exp_annotations: {summary: "prod: 180 jobs of queue later keep waiting for a retry (cause: postponements)"}
