# For `promtool test rules`. Each alert is silent at first, and fires once its condition has held.
rule_files: [alerts.yml]
tests:
  - input_series:
      - {series: 'up{job="weir",instance="a"}', values: '1 0x20'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirNodeDown, eval_time: 1m}
      - alertname: WeirNodeDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'a does not answer.'
              runbook: docs/operations/recovery.md#a-node-is-down
  - input_series:
      - {series: 'weir_node_ready{job="weir",instance="a"}', values: '1 0x20'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirNodeNotReady, eval_time: 1m}
      - alertname: WeirNodeNotReady
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'a runs, but is not ready.'
              runbook: docs/operations/recovery.md#a-node-is-down
  - input_series:
      - {series: 'weir_shard_leader{job="weir",instance="a",shard="0"}', values: '1 0x20'}
      - {series: 'weir_shard_leader{job="weir",instance="a",shard="1"}', values: '0x21'}
      - {series: 'weir_shard_leader{job="weir",instance="b",shard="1"}', values: '2x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirShardWithoutLeader, eval_time: 1m}
      - alertname: WeirShardWithoutLeader
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir", shard: "0"}
            exp_annotations:
              summary: 'Shard 0 has no leader.'
              runbook: docs/operations/recovery.md#a-node-is-down
  - input_series:
      - {series: 'weir_shard_replicas_wanted_count{job="weir",instance="a",shard="0"}', values: '3x21'}
      - {series: 'weir_shard_replicas_live_count{job="weir",instance="a",shard="0"}', values: '3 2x20'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirReplicaMissing, eval_time: 1m}
      - alertname: WeirReplicaMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", shard: "0"}
            exp_annotations:
              summary: 'Shard 0 lacks a replica.'
              runbook: docs/operations/recovery.md#replace-a-lost-node
  - input_series:
      - {series: 'weir_shard_elections_total{job="weir",instance="a",shard="0"}', values: '1+1x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirFrequentElections, eval_time: 1m}
      - alertname: WeirFrequentElections
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", shard: "0"}
            exp_annotations:
              summary: 'Shard 0 keeps changing its leader.'
              runbook: docs/operations/recovery.md#writes-are-slow-or-refused
  - input_series:
      - {series: 'weir_refusals_total{job="weir",instance="a",reason="overloaded"}', values: '0+9x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirWritesRefused, eval_time: 1m}
      - alertname: WeirWritesRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a", reason: "overloaded"}
            exp_annotations:
              summary: 'a refuses writes: overloaded.'
              runbook: docs/operations/recovery.md#writes-are-slow-or-refused
  - input_series:
      - {series: 'weir_writes_unknown_total{job="weir",instance="a"}', values: '0x15 1x5'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirWritesUnknown, eval_time: 1m}
      - alertname: WeirWritesUnknown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'Clients of a do not know whether writes have happened.'
              runbook: docs/operations/recovery.md#writes-are-slow-or-refused
  - input_series:
      - {series: 'weir_journal_sync_seconds_bucket{job="weir",instance="a",le="0.25"}', values: '0+1x21'}
      - {series: 'weir_journal_sync_seconds_bucket{job="weir",instance="a",le="1"}', values: '0+9x21'}
      - {series: 'weir_journal_sync_seconds_bucket{job="weir",instance="a",le="+Inf"}', values: '0+9x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirSlowSyncs, eval_time: 1m}
      - alertname: WeirSlowSyncs
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'The disk of a syncs slowly.'
              runbook: docs/operations/recovery.md#writes-are-slow-or-refused
  - input_series:
      - {series: 'weir_disk_free_bytes{job="weir",instance="a"}', values: '16 14x20'}
      - {series: 'weir_disk_size_bytes{job="weir",instance="a"}', values: '100x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirDiskFilling, eval_time: 1m}
      - alertname: WeirDiskFilling
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'a has less than 15 % of its disk left.'
              runbook: docs/operations/recovery.md#free-disk-space
  - input_series:
      - {series: 'weir_problems_count{job="weir",instance="a",kind="disk_full"}', values: '0 1x20'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirDiskFull, eval_time: 1m}
      - alertname: WeirDiskFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir", kind: "disk_full"}
            exp_annotations:
              summary: 'A disk is full: disk_full.'
              runbook: docs/operations/recovery.md#free-disk-space
  - input_series:
      - {series: 'weir_archive_damaged_files_total{job="weir",instance="a"}', values: '0x15 1x5'}
      - {series: 'weir_archive_lost_blocks{job="weir",instance="a"}', values: '0x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirArchiveDamaged, eval_time: 1m}
      - alertname: WeirArchiveDamaged
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'The archive of a has a damaged file.'
              runbook: docs/operations/recovery.md#a-file-of-the-archive-is-damaged
  - input_series:
      - {series: 'weir_problems_count{job="weir",instance="a",kind="clock"}', values: '0 1x20'}
      - {series: 'weir_problems_count{job="weir",instance="a",kind="unreachable"}', values: '1x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirProblem, eval_time: 1m}
      - alertname: WeirProblem
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a", kind: "clock"}
            exp_annotations:
              summary: 'a sees a problem: clock.'
              runbook: docs/operations/recovery.md#recovery
  - input_series:
      - {series: 'weir_certificate_expiry_timestamp_seconds{job="weir",instance="a"}', values: '2592100x21'}
      - {series: 'weir_certificate_expiry_timestamp_seconds{job="weir",instance="plain"}', values: '0x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirCertificateExpiring, eval_time: 1m}
      - alertname: WeirCertificateExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'A certificate of a expires within 30 days.'
              runbook: docs/operations/recovery.md#a-certificate-expires
  - input_series:
      - {series: 'weir_backup_success_timestamp_seconds{job="weir",instance="a"}', values: '60x10 0x1700'}
      - {series: 'weir_backup_success_timestamp_seconds{job="weir",instance="b"}', values: '0x1710'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirBackupOld, eval_time: 1m}
      - alertname: WeirBackupOld
        eval_time: 27h
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir"}
            exp_annotations:
              summary: 'The last good backup is more than a day old.'
              runbook: docs/operations/recovery.md#the-last-backup-is-old
  - input_series:
      - {series: 'weir_shard_clock_ahead_milliseconds{job="weir",instance="a",shard="0"}', values: '0 0 86400000x20'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirShardClockAhead, eval_time: 1m}
      - alertname: WeirShardClockAhead
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir", shard: "0"}
            exp_annotations:
              summary: "The time of shard 0 stands still, because it is ahead of the nodes' clocks."
              runbook: docs/operations/recovery.md#a-clock-was-wrong
  - input_series:
      - {series: 'weir_group_oldest_unacknowledged_milliseconds{job="weir",instance="a",stream="s",group="g"}', values: '0+60000x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirGroupStuck, eval_time: 1m}
      - alertname: WeirGroupStuck
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", stream: "s", group: "g"}
            exp_annotations:
              summary: 'Group g of s has an entry that waits for more than 15 minutes.'
              runbook: docs/operations/recovery.md#a-group-is-stuck
  - input_series:
      - {series: 'weir_shard_scheduled_overdue_milliseconds{job="weir",instance="a",shard="0"}', values: '0+60000x20'}
      - {series: 'weir_shard_scheduled_overdue_milliseconds{job="weir",instance="b",shard="1"}', values: '900x20'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirScheduledOverdue, eval_time: 2m}
      - alertname: WeirScheduledOverdue
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", shard: "0"}
            exp_annotations:
              summary: 'Scheduled entries of shard 0 are more than a minute late.'
              runbook: docs/operations/recovery.md#scheduled-entries-are-late
  - input_series:
      - {series: 'weir_standby_lag_seconds{job="weir",instance="a",node="4"}', values: '0.3 0.3 60+60x10'}
      - {series: 'weir_standby_lag_seconds{job="weir",instance="d",node="4"}', values: '0.3 0.3 stale'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirStandbyBehind, eval_time: 1m}
      - alertname: WeirStandbyBehind
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", node: "4"}
            exp_annotations:
              summary: 'The standby node 4 is behind, or silent.'
              runbook: docs/operations/recovery.md#a-standby-is-behind
  - input_series:
      - {series: 'weir_problems_count{job="weir",instance="a",kind="other_cluster"}', values: '0 0 1x10'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirTwoClusters, eval_time: 1m}
      - alertname: WeirTwoClusters
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir"}
            exp_annotations:
              summary: 'A promoted cluster and its former one both run.'
              runbook: docs/operations/recovery.md#two-clusters-run
  - input_series:
      - {series: 'weir_state_memory_bytes{job="weir",instance="a"}', values: '10x4 70x9 80x9'}
      - {series: 'weir_state_memory_limit_bytes{job="weir",instance="a"}', values: '100x24'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirMemoryFilling, eval_time: 3m}
      - {alertname: WeirMemoryFull, eval_time: 10m}
      - alertname: WeirMemoryFilling
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'The shards of a hold over 60 % of their memory. `weir status` names the largest keys.'
              runbook: docs/operations/recovery.md#free-memory
      - alertname: WeirMemoryFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'a is so short of memory that writes are refused. `weir status` names the largest keys.'
              runbook: docs/operations/recovery.md#free-memory
  - input_series:
      - {series: 'weir_retention_held{job="weir",instance="a",stream="s",group="g",entry="7-0"}', values: '1x10'}
      - {series: 'weir_retention_held{job="weir",instance="b",stream="s",group="g",entry="7-0"}', values: '1x10'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirRetentionHeld, eval_time: 3m}
      - alertname: WeirRetentionHeld
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", stream: "s", group: "g", entry: "7-0"}
            exp_annotations:
              summary: 'Group g has not finished entry 7-0, and holds back the retention of s.'
              runbook: docs/operations/recovery.md#a-group-is-stuck
  - input_series:
      - {series: 'weir_node_sick{job="weir",instance="a",cause="processor"}', values: '0 0 1x40'}
      - {series: 'weir_journal_sync_seconds_bucket{job="weir",instance="a",le="1"}', values: '0+10x40'}
      - {series: 'weir_journal_sync_seconds_bucket{job="weir",instance="a",le="+Inf"}', values: '0+10x40'}
      - {series: 'weir_link_sick{job="weir",instance="a",node="2"}', values: '0 0 1x40'}
      - {series: 'weir_link_sick{job="weir",instance="a",node="3"}', values: '0x8 1 0x30'}
    interval: 30s
    alert_rule_test:
      - {alertname: WeirNodeSick, eval_time: 0m}
      - {alertname: WeirLinkSick, eval_time: 1m}
      - {alertname: WeirSlowSyncs, eval_time: 18m}
      - alertname: WeirNodeSick
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a", cause: "processor"}
            exp_annotations:
              summary: 'a is sick: it waits for its processor.'
              runbook: docs/operations/recovery.md#a-node-or-a-link-is-sick
      - alertname: WeirLinkSick
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a", node: "2"}
            exp_annotations:
              summary: 'Messages between a and node 2 do not arrive.'
              runbook: docs/operations/recovery.md#a-node-or-a-link-is-sick
  - input_series:
      - {series: 'weir_debezium_events_dropped_total{job="weir",instance="a"}', values: '0 0 1x10'}
      - {series: 'weir_unsupported_requests_count{job="weir",instance="a",request="the command BLPOP"}', values: '0 0 1x10'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirDebeziumDropsEvents, eval_time: 1m}
      - alertname: WeirDebeziumDropsEvents
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'Debezium has dropped events that a had refused.'
              runbook: docs/operations/recovery.md#a-client-needs-what-weir-lacks
      - {alertname: WeirUnsupportedRequests, eval_time: 1m}
      - alertname: WeirUnsupportedRequests
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a", request: "the command BLPOP"}
            exp_annotations:
              summary: 'a has refused the command BLPOP.'
              runbook: docs/operations/recovery.md#a-client-needs-what-weir-lacks
  - input_series:
      - {series: 'weir_group_dead_letter_entries{job="weir",instance="a",stream="s",group="g"}', values: '0 2x20'}
      - {series: 'weir_group_own_dead_letter_entries{job="weir",instance="a",stream="s",group="g"}', values: '0 2x20'}
      - {series: 'weir_group_dead_letter_blocked{job="weir",instance="a",stream="s",group="g"}', values: '0x21'}
      - {series: 'weir_group_dead_letter_entries{job="weir",instance="a",stream="s",group="sharing"}', values: '0 2x20'}
      - {series: 'weir_group_own_dead_letter_entries{job="weir",instance="a",stream="s",group="sharing"}', values: '0x21'}
      - {series: 'weir_group_dead_letter_blocked{job="weir",instance="a",stream="s",group="sharing"}', values: '0x21'}
      - {series: 'weir_group_dead_letter_entries{job="weir",instance="a",stream="s",group="uncounted"}', values: '0 2x20'}
      - {series: 'weir_group_dead_letter_blocked{job="weir",instance="a",stream="s",group="uncounted"}', values: '0x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirDeadLetters, eval_time: 1m}
      - alertname: WeirDeadLetters
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", stream: "s", group: "g"}
            exp_annotations:
              summary: 'Group g of s has given up entries.'
              runbook: docs/operations/recovery.md#a-group-is-stuck
          - exp_labels: {severity: "warning", job: "weir", stream: "s", group: "uncounted"}
            exp_annotations:
              summary: 'Group uncounted of s has given up entries.'
              runbook: docs/operations/recovery.md#a-group-is-stuck
  - input_series:
      - {series: 'weir_group_lost_entries{job="weir",instance="a",stream="s",group="g"}', values: '0x15 5x25'}
      - {series: 'weir_group_lost_entries{job="weir",instance="a",stream="s",group="unseen"}', values: '_x16 5x25'}
      - {series: 'weir_group_lost_entries{job="weir",instance="a",stream="s",group="moved"}', values: '0x14 stale'}
      - {series: 'weir_group_lost_entries{job="weir",instance="b",stream="s",group="moved"}', values: '_x16 5x25'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirEntriesLost, eval_time: 1m}
      - {alertname: WeirEntriesLost, eval_time: 30m}
      - alertname: WeirEntriesLost
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir", stream: "s", group: "g"}
            exp_annotations:
              summary: 'Entries of s were removed before group g had handled them.'
              runbook: docs/operations/recovery.md#a-group-is-stuck
          - exp_labels: {severity: "critical", job: "weir", stream: "s", group: "unseen"}
            exp_annotations:
              summary: 'Entries of s were removed before group unseen had handled them.'
              runbook: docs/operations/recovery.md#a-group-is-stuck
          - exp_labels: {severity: "critical", job: "weir", stream: "s", group: "moved"}
            exp_annotations:
              summary: 'Entries of s were removed before group moved had handled them.'
              runbook: docs/operations/recovery.md#a-group-is-stuck
  - input_series:
      - {series: 'weir_group_backlog_full{job="weir",instance="a",stream="s",group="g"}', values: '0 1x20'}
      - {series: 'weir_group_backlog_full{job="weir",instance="a",stream="s",group="hovering"}', values: '0x21'}
      - {series: 'weir_group_appends_refused{job="weir",instance="a",stream="s",group="hovering"}', values: '_ 1x20'}
      - {series: 'weir_group_backlog_full{job="weir",instance="a",stream="s",group="well"}', values: '0x21'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirBacklogFull, eval_time: 1m}
      - alertname: WeirBacklogFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", stream: "s", group: "g"}
            exp_annotations:
              summary: 'Appends to s are refused, because group g has reached its MAXBACKLOG.'
              runbook: docs/operations/recovery.md#a-group-is-stuck
          - exp_labels: {severity: "warning", job: "weir", stream: "s", group: "hovering"}
            exp_annotations:
              summary: 'Appends to s are refused, because group hovering has reached its MAXBACKLOG.'
              runbook: docs/operations/recovery.md#a-group-is-stuck
  - input_series:
      - {series: 'up{job="weir",instance="a"}', values: '1x5 stale'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirNoTargets, eval_time: 5m}
      - alertname: WeirNoTargets
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir"}
            exp_annotations:
              summary: 'Prometheus knows no node of this job, so no other alert can fire.'
              runbook: docs/operations/recovery.md#a-node-is-down
  - input_series:
      - {series: 'weir_start_timestamp_seconds{job="weir",instance="a"}', values: '0x10 60+60x10'}
      - {series: 'weir_start_timestamp_seconds{job="weir",instance="upgraded"}', values: '0x10 60x10'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirNodeRestarting, eval_time: 10m}
      - alertname: WeirNodeRestarting
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "critical", job: "weir", instance: "a"}
            exp_annotations:
              summary: 'a keeps restarting.'
              runbook: docs/operations/recovery.md#exit-codes
  - input_series:
      - {series: 'weir_refusals_total{job="weir",instance="a",reason="connections"}', values: '0x17 341x10'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirConnectionsRefused, eval_time: 10m}
      - {alertname: WeirConnectionsRefused, eval_time: 25m}
      - alertname: WeirConnectionsRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a", reason: "connections"}
            exp_annotations:
              summary: 'a has too many connections, and has refused clients.'
              runbook: docs/operations/recovery.md#writes-are-slow-or-refused
  - input_series:
      - {series: 'weir_problems_count{job="weir",instance="a",kind="requests_refused"}', values: '0 1x20'}
    interval: 1m
    alert_rule_test:
      - {alertname: WeirRequestsRefused, eval_time: 1m}
      - alertname: WeirRequestsRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "weir", instance: "a", kind: "requests_refused"}
            exp_annotations:
              summary: 'a keeps refusing requests for lack of room. `weir status` names the reason.'
              runbook: docs/operations/recovery.md#writes-are-slow-or-refused
