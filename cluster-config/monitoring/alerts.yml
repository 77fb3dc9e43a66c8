# Alert rules for Prometheus. They expect the nodes in a job named `weir`. Each `expr` is one line that ends with its
# threshold, and `runbook` is its place in the manual.
groups:
  - name: weir
    rules:
      - alert: WeirNodeDown
        expr: up{job="weir"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          runbook: docs/operations/recovery.md#a-node-is-down
      - alert: WeirNoTargets
        expr: (count by (job) (up{job="weir"}) or 0 * absent(up{job="weir"})) < 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus knows no node of this job, so no other alert can fire."
          runbook: docs/operations/recovery.md#a-node-is-down
      - alert: WeirNodeRestarting
        expr: changes(weir_start_timestamp_seconds[15m]) > 2
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting."
          runbook: docs/operations/recovery.md#exit-codes
      - alert: WeirNodeNotReady
        expr: weir_node_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs, but is not ready."
          runbook: docs/operations/recovery.md#a-node-is-down
      - alert: WeirNodeSick
        # A slow node may look healthy again as soon as it leads nothing.
        expr: max_over_time(weir_node_sick[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is sick: it waits for its {{ $labels.cause }}."
          runbook: docs/operations/recovery.md#a-node-or-a-link-is-sick
      - alert: WeirLinkSick
        expr: avg_over_time(weir_link_sick[1m]) > 0.5
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Messages between {{ $labels.instance }} and node {{ $labels.node }} do not arrive."
          runbook: docs/operations/recovery.md#a-node-or-a-link-is-sick
      - alert: WeirShardWithoutLeader
        expr: max by (job, shard) (weir_shard_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Shard {{ $labels.shard }} has no leader."
          runbook: docs/operations/recovery.md#a-node-is-down
      - alert: WeirReplicaMissing
        expr: min by (job, shard) (weir_shard_replicas_wanted_count - weir_shard_replicas_live_count) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} lacks a replica."
          runbook: docs/operations/recovery.md#replace-a-lost-node
      - alert: WeirFrequentElections
        expr: max by (job, shard) (increase(weir_shard_elections_total[10m])) > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} keeps changing its leader."
          runbook: docs/operations/recovery.md#writes-are-slow-or-refused
      - alert: WeirWritesRefused
        expr: rate(weir_refusals_total{reason!~"backlog_full|connections"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses writes: {{ $labels.reason }}."
          runbook: docs/operations/recovery.md#writes-are-slow-or-refused
      - alert: WeirConnectionsRefused
        expr: increase(weir_refusals_total{reason="connections"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has too many connections, and has refused clients."
          runbook: docs/operations/recovery.md#writes-are-slow-or-refused
      - alert: WeirRequestsRefused
        expr: weir_problems_count{kind="requests_refused"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing requests for lack of room. `weir status` names the reason."
          runbook: docs/operations/recovery.md#writes-are-slow-or-refused
      - alert: WeirWritesUnknown
        expr: increase(weir_writes_unknown_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} do not know whether writes have happened."
          runbook: docs/operations/recovery.md#writes-are-slow-or-refused
      - alert: WeirSlowSyncs
        expr: (histogram_quantile(0.99, rate(weir_journal_sync_seconds_bucket[5m])) unless on (job, instance) max_over_time(weir_node_sick{cause="processor"}[5m]) == 1) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} syncs slowly."
          runbook: docs/operations/recovery.md#writes-are-slow-or-refused
      - alert: WeirDiskFilling
        expr: weir_disk_free_bytes / weir_disk_size_bytes < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has less than 15 % of its disk left."
          runbook: docs/operations/recovery.md#free-disk-space
      - alert: WeirDiskFull
        expr: max by (job, kind) (weir_problems_count{kind=~"disk_full|appends_refused"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "A disk is full: {{ $labels.kind }}."
          runbook: docs/operations/recovery.md#free-disk-space
      - alert: WeirMemoryFilling
        expr: weir_state_memory_bytes / weir_state_memory_limit_bytes > 0.6
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The shards of {{ $labels.instance }} hold over 60 % of their memory. `weir status` names the largest keys."
          runbook: docs/operations/recovery.md#free-memory
      - alert: WeirMemoryFull
        expr: max_over_time(weir_state_memory_bytes[2m]) / weir_state_memory_limit_bytes > 0.79
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is so short of memory that writes are refused. `weir status` names the largest keys."
          runbook: docs/operations/recovery.md#free-memory
      - alert: WeirArchiveDamaged
        expr: increase(weir_archive_damaged_files_total[1h]) + weir_archive_lost_blocks > 0
        labels: {severity: critical}
        annotations:
          summary: "The archive of {{ $labels.instance }} has a damaged file."
          runbook: docs/operations/recovery.md#a-file-of-the-archive-is-damaged
      - alert: WeirUnsupportedRequests
        expr: weir_unsupported_requests_count > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has refused {{ $labels.request }}."
          runbook: docs/operations/recovery.md#a-client-needs-what-weir-lacks
      - alert: WeirDebeziumDropsEvents
        expr: increase(weir_debezium_events_dropped_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Debezium has dropped events that {{ $labels.instance }} had refused."
          runbook: docs/operations/recovery.md#a-client-needs-what-weir-lacks
      - alert: WeirProblem
        expr: weir_problems_count{kind!~"unreachable|link_stalled|disk_hung|node_slow|no_leader|disk_full|appends_refused|memory_low|memory_full|archive_damage|shard_clock|standby_behind|fenced|other_cluster|retention_held|unsupported|connections_refused|requests_refused|entries_lost|events_dropped|backlog_full"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees a problem: {{ $labels.kind }}."
          runbook: docs/operations/recovery.md#recovery
      - alert: WeirCertificateExpiring
        expr: ((weir_certificate_expiry_timestamp_seconds > 0) - time()) / 86400 < 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 30 days."
          runbook: docs/operations/recovery.md#a-certificate-expires
      - alert: WeirBackupOld
        expr: (time() - (max by (job) (max_over_time(weir_backup_success_timestamp_seconds[14d])) > 0)) / 3600 > 26
        labels: {severity: warning}
        annotations:
          summary: "The last good backup is more than a day old."
          runbook: docs/operations/recovery.md#the-last-backup-is-old
      - alert: WeirStandbyBehind
        # Every node reports the lag, so this also fires while the standby is silent.
        expr: min by (job, node) (weir_standby_lag_seconds) > 30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby node {{ $labels.node }} is behind, or silent."
          runbook: docs/operations/recovery.md#a-standby-is-behind
      - alert: WeirTwoClusters
        expr: max by (job) (weir_problems_count{kind=~"fenced|other_cluster"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A promoted cluster and its former one both run."
          runbook: docs/operations/recovery.md#two-clusters-run
      - alert: WeirShardClockAhead
        expr: max by (job, shard) (weir_shard_clock_ahead_milliseconds) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The time of shard {{ $labels.shard }} stands still, because it is ahead of the nodes' clocks."
          runbook: docs/operations/recovery.md#a-clock-was-wrong
      - alert: WeirScheduledOverdue
        expr: max by (job, shard) (weir_shard_scheduled_overdue_milliseconds) / 1000 > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Scheduled entries of shard {{ $labels.shard }} are more than a minute late."
          runbook: docs/operations/recovery.md#scheduled-entries-are-late
      - alert: WeirGroupStuck
        expr: max by (job, stream, group) (weir_group_oldest_unacknowledged_milliseconds) / 60000 > 15
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.stream }} has an entry that waits for more than 15 minutes."
          runbook: docs/operations/recovery.md#a-group-is-stuck
      - alert: WeirRetentionHeld
        expr: max by (job, stream, group, entry) (weir_retention_held) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} has not finished entry {{ $labels.entry }}, and holds back the retention of {{ $labels.stream }}."
          runbook: docs/operations/recovery.md#a-group-is-stuck
      - alert: WeirBacklogFull
        # A backlog that hovers at its limit is seldom full at the moment of a scrape.
        expr: max by (job, stream, group) (weir_group_appends_refused or weir_group_backlog_full) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Appends to {{ $labels.stream }} are refused, because group {{ $labels.group }} has reached its MAXBACKLOG."
          runbook: docs/operations/recovery.md#a-group-is-stuck
      - alert: WeirDeadLetters
        # Until a group's own letters are counted, all those of its dead-letter stream count.
        expr: max by (job, stream, group) ((weir_group_own_dead_letter_entries or weir_group_dead_letter_entries) + weir_group_dead_letter_blocked) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.stream }} has given up entries."
          runbook: docs/operations/recovery.md#a-group-is-stuck
      - alert: WeirEntriesLost
        # A group's series may begin with its loss, or move to another node. A group without an earlier value had 0.
        expr: max by (job, stream, group) (weir_group_lost_entries) - (max by (job, stream, group) (last_over_time(weir_group_lost_entries[1h] offset 10m)) or 0 * max by (job, stream, group) (weir_group_lost_entries)) > 0
        labels: {severity: critical}
        annotations:
          summary: "Entries of {{ $labels.stream }} were removed before group {{ $labels.group }} had handled them."
          runbook: docs/operations/recovery.md#a-group-is-stuck
