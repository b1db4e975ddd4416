# Alarms for Prometheus: list this file under `rule_files`. docs/operations/monitoring.md says what to do about each.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastNodeSilent
        expr: max(holdfast_members_unreachable) > 0
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: "Nodes that do not work: {{ $value }}"
      - alert: HoldfastNoNodeMayFail
        expr: min(holdfast_may_fail) == 0 and count(holdfast_may_fail) > 1 # a single node never has another
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "The next node that fails stops the service"
      - alert: HoldfastNoLeader
        expr: (sum(holdfast_leader) or vector(0)) != 1 # also when no node answers at all
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes serve as leader, not one: programs are not served"
      - alert: HoldfastDiskNearlyFull
        expr: holdfast_disk_free_bytes < 1073741824
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left"
      - alert: HoldfastSendsRefused
        expr: holdfast_disk_low == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses sends for lack of space"
      - alert: HoldfastMessagesLate
        expr: max(holdfast_overdue_milliseconds) > 1000
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Messages are due and not delivered for {{ $value }} ms"
      - alert: HoldfastCommitsSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(holdfast_commit_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred commands takes more than {{ $value | humanizeDuration }}"
      - alert: HoldfastNodeBehind
        expr: holdfast_commit_index - holdfast_applied_index > 10000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind"
      - alert: HoldfastDeadLetters
        expr: max by (queue) (increase(holdfast_queue_dead_lettered_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.queue }} gives messages up"
      - alert: HoldfastUnreadIsDeleted
        expr: >-
          max by (queue) (holdfast_queue_first_deletion_seconds) > 0
          and max by (queue) (holdfast_queue_first_deletion_seconds) - time() < 86400
        labels: {severity: warning}
        annotations:
          summary: "Messages of {{ $labels.queue }} that nobody took are deleted within a day"
      - alert: HoldfastClockWrong
        expr: abs(holdfast_clock_gap_milliseconds) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value }} ms away from those of the others"
      - alert: HoldfastCertificateExpires
        expr: >-
          holdfast_tls_certificate_expires_seconds > 0
          and holdfast_tls_certificate_expires_seconds - time() < 1209600
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends within two weeks"
