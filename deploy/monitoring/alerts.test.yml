# Tests that each alert fires when it should, and none in a healthy cluster: `promtool test rules deploy/monitoring/alerts.test.yml`.
rule_files: [alerts.yml]
evaluation_interval: 5s

tests:
  - name: a healthy cluster causes no alerts
    interval: 5s
    input_series:
      - { series: 'up{job="holdfast", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_raft_has_leader{group="1", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_raft_has_quorum{group="1", instance="n1"}', values: "1x240" }
      # This node has just started, and is not connected to the others yet.
      - { series: 'holdfast_raft_has_quorum{group="1", instance="n2"}', values: "0x240" }
      - { series: 'holdfast_raft_is_leader{group="1", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_raft_is_leader{group="1", instance="n2"}', values: "0x240" }
      # The leader has changed three times, as in an upgrade of all nodes.
      - { series: 'holdfast_raft_term{group="1", instance="n1"}', values: "5x80 6x10 7x10 8x140" }
      - { series: 'holdfast_raft_replication_lag_entries{group="1", instance="n1", node="2"}', values: "3x240" }
      # n2 was the leader before. Its old value must not count.
      - { series: 'holdfast_raft_replication_lag_entries{group="1", instance="n2", node="3"}', values: "99999x240" }
      - { series: 'holdfast_replica_digest_disputed{group="1", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_replica_failed{group="1", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_log_fsync_duration_seconds_bucket{instance="n1", le="0.005"}', values: "0+10x240" }
      - { series: 'holdfast_log_fsync_duration_seconds_bucket{instance="n1", le="+Inf"}', values: "0+10x240" }
      - { series: 'holdfast_certificate_expiry_seconds{instance="n1"}', values: "31536000x240" }
      # This node gets a new certificate every day.
      - { series: 'holdfast_certificate_expiry_seconds{instance="n2"}', values: "43200x240" }
      - { series: 'holdfast_certificate_lifetime_seconds{instance="n2"}', values: "86400x240" }
      - { series: 'holdfast_api_keys_expiring{instance="n1"}', values: "0x240" }
      - { series: 'holdfast_disk_watermark{level="soft", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_disk_watermark{level="hard", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_backup_age_seconds{instance="n1"}', values: "3600x240" }
      - { series: 'holdfast_backup_place_failed{instance="n1"}', values: "0x240" }
      - { series: 'holdfast_backup_failures_total{instance="n1"}', values: "2x240" }
      - { series: 'holdfast_queue_depth{group="1", queue="orders", instance="n1"}', values: "7x240" }
      - { series: 'holdfast_workers_connected{group="1", queue="orders", instance="n1"}', values: "1x240" }
      # Followers do not count workers.
      - { series: 'holdfast_workers_connected{group="1", queue="orders", instance="n2"}', values: "0x240" }
      - { series: 'holdfast_runs_stranded{group="1", workflow="order", version="1", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_runs_without_workflow{group="1", workflow="shipmnet", nearest="shipment", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_runs_paused{group="1", reason="system", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_runs_paused{group="1", reason="person", instance="n1"}', values: "4x240" }
      - { series: 'holdfast_runs_quarantined{group="1", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_dead_letters{group="1", instance="n1", workflow="account"}', values: "0x240" }
      - { series: 'holdfast_dropped_recently{group="1", instance="n1", workflow="account"}', values: "0x240" }
      - { series: 'holdfast_runs_without_wake_source{group="1", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_timer_lateness_seconds_bucket{instance="n1", le="0.05"}', values: "0+10x240" }
      - { series: 'holdfast_timer_lateness_seconds_bucket{instance="n1", le="+Inf"}', values: "0+10x240" }
      # Some attempts fail, and their steps succeed later.
      - { series: 'holdfast_step_attempts_total{step="charge", outcome="retried", instance="n1"}', values: "0+3x240" }
      - { series: 'holdfast_step_attempts_total{step="charge", outcome="completed", instance="n1"}', values: "0+1x240" }
      - { series: 'holdfast_limit_waiting{group="1", limit="bank", instance="n1"}', values: "9x240" }
      - { series: 'holdfast_limit_closed{group="1", limit="bank", instance="n1"}', values: "0x240" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 15m, exp_samples: [] }

  - name: each problem causes its alert
    interval: 5s
    input_series:
      - { series: 'up{job="holdfast", instance="n1"}', values: "1x240" }
      - { series: 'up{job="holdfast", instance="n3"}', values: "0x240" }
      - { series: 'holdfast_raft_has_leader{group="1", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_raft_has_leader{group="1", instance="n2"}', values: "0x240" }
      - { series: 'holdfast_raft_has_quorum{group="1", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_raft_is_leader{group="2", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_raft_term{group="2", instance="n1"}', values: "1+1x240" }
      - { series: 'holdfast_raft_replication_lag_entries{group="2", instance="n1", node="3"}', values: "20000x240" }
      - { series: 'holdfast_replica_digest_disputed{group="2", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_replica_failed{group="2", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_node_delay_seconds{stage="log", instance="n1"}', values: "0.6x240" }
      - { series: 'holdfast_log_lines_dropped_total{instance="n1"}', values: "0+10x240" }
      - { series: 'holdfast_gate_refused_total{group="2", instance="n1"}', values: "0+10x240" }
      - { series: 'holdfast_workflows_multiplying{group="2", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_workers_troubled{group="2", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_log_fsync_duration_seconds_bucket{instance="n1", le="0.05"}', values: "0x240" }
      - { series: 'holdfast_log_fsync_duration_seconds_bucket{instance="n1", le="0.1"}', values: "0+10x240" }
      - { series: 'holdfast_log_fsync_duration_seconds_bucket{instance="n1", le="+Inf"}', values: "0+10x240" }
      - { series: 'holdfast_certificate_expiry_seconds{instance="n1"}', values: "86400x240" }
      - { series: 'holdfast_certificate_lifetime_seconds{instance="n1"}', values: "31536000x240" }
      - { series: 'holdfast_certificate_expiry_seconds{instance="n2"}', values: "3600x240" }
      - { series: 'holdfast_certificate_lifetime_seconds{instance="n2"}', values: "86400x240" }
      - { series: 'holdfast_api_keys_expiring{instance="n1"}', values: "1x240" }
      - { series: 'holdfast_client_certificates_expiring_total{instance="n1"}', values: "0x60 1x180" }
      - { series: 'holdfast_disk_watermark{level="soft", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_disk_watermark{level="hard", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_disk_watermark{level="soft", instance="n2"}', values: "1x240" }
      - { series: 'holdfast_disk_watermark{level="hard", instance="n2"}', values: "1x240" }
      - { series: 'holdfast_backup_age_seconds{instance="n1"}', values: "100000x240" }
      - { series: 'holdfast_backup_place_failed{instance="n1"}', values: "1x240" }
      - { series: 'holdfast_backup_failures_total{instance="n1"}', values: "0+1x240" }
      - { series: 'holdfast_queue_depth{group="2", queue="orders", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_workers_connected{group="2", queue="orders", instance="n1"}', values: "0x240" }
      - { series: 'holdfast_runs_stranded{group="2", workflow="order", version="1", instance="n1"}', values: "2x240" }
      - { series: 'holdfast_runs_without_workflow{group="2", workflow="shipmnet", nearest="shipment", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_runs_paused{group="2", reason="system", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_runs_quarantined{group="2", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_dead_letters{group="2", instance="n1", workflow="account"}', values: "1x240" }
      - { series: 'holdfast_dropped_recently{group="2", instance="n1", workflow="account"}', values: "1x240" }
      - { series: 'holdfast_runs_without_wake_source{group="2", instance="n1"}', values: "1x240" }
      - { series: 'holdfast_timer_lateness_seconds_bucket{instance="n1", le="5"}', values: "0x240" }
      - { series: 'holdfast_timer_lateness_seconds_bucket{instance="n1", le="10"}', values: "0+10x240" }
      - { series: 'holdfast_timer_lateness_seconds_bucket{instance="n1", le="+Inf"}', values: "0+10x240" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="HoldfastNodeDown"}', value: 1 }
          - { labels: '{alertname="HoldfastNoQuorum"}', value: 1 }
          - { labels: '{alertname="HoldfastNoLeader"}', value: 1 }
          - { labels: '{alertname="HoldfastLeaderChangesOften"}', value: 1 }
          - { labels: '{alertname="HoldfastFollowerLags"}', value: 1 }
          - { labels: '{alertname="HoldfastReplicasDisagree"}', value: 1 }
          - { labels: '{alertname="HoldfastReplicaFailed"}', value: 1 }
          - { labels: '{alertname="HoldfastSlowSync"}', value: 1 }
          - { labels: '{alertname="HoldfastNodeSlow"}', value: 1 }
          - { labels: '{alertname="HoldfastLogLinesDropped"}', value: 1 }
          - { labels: '{alertname="HoldfastOverloaded"}', value: 1 }
          - { labels: '{alertname="HoldfastWorkflowMultiplies"}', value: 1 }
          - { labels: '{alertname="HoldfastWorkerTrouble"}', value: 1 }
          - { labels: '{alertname="HoldfastDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="HoldfastCertificateExpires"}', value: 2 }
          - { labels: '{alertname="HoldfastClientCertificateExpires"}', value: 1 }
          - { labels: '{alertname="HoldfastKeyExpires"}', value: 1 }
          - { labels: '{alertname="HoldfastDiskFull"}', value: 1 }
          - { labels: '{alertname="HoldfastBackupOld"}', value: 1 }
          - { labels: '{alertname="HoldfastBackupPlace"}', value: 1 }
          - { labels: '{alertname="HoldfastBackupFails"}', value: 1 }
          - { labels: '{alertname="HoldfastQueueWithoutWorker"}', value: 1 }
          - { labels: '{alertname="HoldfastRunsStranded"}', value: 1 }
          - { labels: '{alertname="HoldfastWorkflowMissing"}', value: 1 }
          - { labels: '{alertname="HoldfastRunsPaused"}', value: 1 }
          - { labels: '{alertname="HoldfastRunsQuarantined"}', value: 1 }
          - { labels: '{alertname="HoldfastDeadLetters"}', value: 1 }
          - { labels: '{alertname="HoldfastWorkDropped"}', value: 1 }
          - { labels: '{alertname="HoldfastRunsWithoutWakeSource"}', value: 1 }
          - { labels: '{alertname="HoldfastTimersLate"}', value: 1 }
      # The alert fires exactly after ten seconds without a leader.
      - { expr: 'ALERTS{alertname="HoldfastNoLeader", alertstate="firing"}', eval_time: 5s, exp_samples: [] }
      - expr: 'ALERTS{alertname="HoldfastNoLeader", alertstate="firing"}'
        eval_time: 10s
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastNoLeader", alertstate="firing", group="1", severity="critical"}', value: 1 }

  - name: an old backlog causes an alert that outlasts a failover, and so do steps at limits without a worker
    interval: 5s
    input_series:
      - { series: 'holdfast_oldest_ready_age_seconds{group="1", queue="books"}', values: "1000x100 0x3 1000x100" }
      - { series: 'holdfast_workers_connected{group="1", queue="books"}', values: "2x100 0x3 2x100" }
      - { series: 'holdfast_oldest_ready_age_seconds{group="1", queue="orders"}', values: "600x240" }
      - { series: 'holdfast_workers_connected{group="1", queue="orders"}', values: "2x240" }
      - { series: 'holdfast_queue_steps_at_limits{group="1", queue="mail"}', values: "3x240" }
      - { series: 'holdfast_workers_connected{group="1", queue="mail"}', values: "0x240" }
    promql_expr_test:
      - expr: count by (alertname, queue) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="HoldfastBacklogOld", queue="books"}', value: 1 }
          - { labels: '{alertname="HoldfastQueueWithoutWorker", queue="mail"}', value: 1 }

  - name: a service that fails or refuses all calls causes alerts, although no run is paused
    interval: 5s
    input_series:
      - { series: 'holdfast_step_attempts_total{step="charge", outcome="retried", instance="n1"}', values: "0+3x240" }
      - { series: 'holdfast_step_attempts_total{step="charge", outcome="completed", instance="n1"}', values: "7x240" }
      - { series: 'holdfast_step_attempts_total{step="ship", outcome="completed", instance="n1"}', values: "0+1x240" }
      - { series: 'holdfast_undo_total{outcome="retried", instance="n1"}', values: "0+1x240" }
      - { series: 'holdfast_limit_waiting{group="1", limit="bank", instance="n1"}', values: "9x240" }
      - { series: 'holdfast_limit_closed{group="1", limit="bank", instance="n1"}', values: "1x240" }
    promql_expr_test:
      - expr: count by (alertname, step, limit) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="HoldfastStepFails", step="charge"}', value: 1 }
          - { labels: '{alertname="HoldfastUndoFails"}', value: 1 }
          - { labels: '{alertname="HoldfastLimitClosed", limit="bank"}', value: 1 }

  - name: when two of three nodes have stopped, alerts fire within 30 seconds
    interval: 5s
    input_series:
      - { series: 'holdfast_raft_has_quorum{group="1", instance="n1"}', values: "1x12 0x60" }
      - { series: 'holdfast_raft_has_quorum{group="1", instance="n2"}', values: "1x12 stale" }
      - { series: 'holdfast_raft_has_quorum{group="1", instance="n3"}', values: "1x12 stale" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="HoldfastNoQuorum", alertstate="firing"}', eval_time: 60s, exp_samples: [] }
      - expr: 'ALERTS{alertname="HoldfastNoQuorum", alertstate="firing"}'
        eval_time: 90s
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastNoQuorum", alertstate="firing", group="1", severity="critical"}', value: 1 }

  - name: when all nodes have stopped, a critical alert fires within a minute
    interval: 5s
    input_series:
      - { series: 'up{job="holdfast", instance="n1"}', values: "1x12 0x60" }
      - { series: 'up{job="holdfast", instance="n2"}', values: "1x12 0x60" }
      - { series: 'holdfast_raft_has_quorum{group="1", instance="n1"}', values: "1x12 stale" }
      - { series: 'holdfast_raft_has_quorum{group="1", instance="n2"}', values: "1x12 stale" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="HoldfastAllNodesDown", alertstate="firing"}', eval_time: 60s, exp_samples: [] }
      - expr: 'ALERTS{alertstate="firing", severity="critical"}'
        eval_time: 120s
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastAllNodesDown", alertstate="firing", severity="critical"}', value: 1 }

  - name: leaders that die again and again cause an alert, although each process counts only its own leadership
    interval: 5s
    input_series:
      - { series: 'holdfast_raft_leader_changes_total{group="1", instance="n1"}', values: "1x3 stale _x3 1x3 stale _x3 1x3" }
      - { series: 'holdfast_raft_is_leader{group="1", instance="n1"}', values: "1x3 stale 0x3 1x3 stale 0x3 1x3" }
      - { series: 'holdfast_raft_term{group="1", instance="n1"}', values: "5x3 stale 6x3 7x3 stale 8x3 9x3" }
      - { series: 'holdfast_raft_leader_changes_total{group="1", instance="n2"}', values: "_x4 1x3 stale _x3 1x3 stale _x3" }
      - { series: 'holdfast_raft_is_leader{group="1", instance="n2"}', values: "0x4 1x3 stale 0x3 1x3 stale 0x3" }
      - { series: 'holdfast_raft_term{group="1", instance="n2"}', values: "5x4 6x3 stale 7x3 8x3 stale 9x3" }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 100s
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastLeaderChangesOften", alertstate="firing", group="1", severity="warning"}', value: 1 }

  - name: when the first backup fails again and again, an alert fires, however long each attempt takes
    interval: 5m
    input_series:
      - { series: 'holdfast_backup_age_seconds{instance="n1"}', values: "+Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf" }
      - { series: 'holdfast_backup_failures_total{instance="n1"}', values: "0 0 0 0 1 1 1 1 2 2" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="HoldfastBackupFails"}', eval_time: 35m, exp_samples: [] }
      - expr: 'ALERTS{alertname="HoldfastBackupFails", alertstate="firing"}'
        eval_time: 45m
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastBackupFails", alertstate="firing", severity="warning"}', value: 1 }

  - name: a cluster without any backup causes an alert after an hour
    interval: 4m
    input_series:
      - { series: 'holdfast_backup_age_seconds{instance="n1"}', values: "+Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="HoldfastNoBackup", alertstate="firing"}', eval_time: 50m, exp_samples: [] }
      - expr: 'ALERTS{alertname="HoldfastNoBackup", alertstate="firing"}'
        eval_time: 70m
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastNoBackup", alertstate="firing", severity="warning"}', value: 1 }

  - name: when most nodes show another time than the clock of the cluster, an alert fires, but not for a moment after a suspend
    interval: 30s
    input_series:
      - { series: 'holdfast_group_clock_ahead_seconds{group="1", instance="n1"}', values: "0 -30000 -30000 0 -30000x10" }
      - { series: 'holdfast_group_clock_ahead_seconds{group="1", instance="n2"}', values: "0x14" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="HoldfastClockWrong", alertstate="firing"}', eval_time: 3m, exp_samples: [] }
      - expr: 'ALERTS{alertname="HoldfastClockWrong", alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastClockWrong", alertstate="firing", group="1", severity="warning"}', value: 1 }

  - name: when leaders stay outside the preferred site, an alert fires, but not if they return
    interval: 1m
    input_series:
      - { series: 'holdfast_raft_leader_outside_site{group="1", instance="n1"}', values: "1x10 0x14" }
      - { series: 'holdfast_raft_leader_outside_site{group="1", instance="n2"}', values: "0x10 1x14" }
      - { series: 'holdfast_raft_leader_outside_site{group="2", instance="n1"}', values: "1x10 0x14" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="HoldfastLeaderOutsideSite", alertstate="firing"}'
        eval_time: 22m
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastLeaderOutsideSite", alertstate="firing", group="1", severity="warning"}', value: 1 }

  - name: when the clock of a node runs too fast or too slowly, an alert fires, but not at a tolerated rate
    interval: 30s
    input_series:
      - { series: 'holdfast_node_clock_rate_ratio{instance="n1"}', values: "1.11x6" }
      - { series: 'holdfast_node_clock_rate_ratio{instance="n2"}', values: "0.9x6" }
      - { series: 'holdfast_node_clock_rate_ratio{instance="n3"}', values: "1.1x6" }
      - { series: 'holdfast_node_clock_rate_ratio{instance="n4"}', values: "0.909x6" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="HoldfastClockRateWrong", alertstate="firing"}'
        eval_time: 2m
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastClockRateWrong", alertstate="firing", instance="n1", severity="warning"}', value: 1 }
          - { labels: 'ALERTS{alertname="HoldfastClockRateWrong", alertstate="firing", instance="n2", severity="warning"}', value: 1 }

  - name: when all runs of a workflow fail, an alert fires also after an election, but not if some complete
    interval: 1m
    input_series:
      - { series: 'holdfast_workflow_failures_in_a_row{group="1", instance="n1", workflow="report"}', values: "3x3 0x6" }
      - { series: 'holdfast_workflow_failures_in_a_row{group="1", instance="n2", workflow="report"}', values: "0x3 3x6" }
      - { series: 'holdfast_workflow_failures_in_a_row{group="1", instance="n1", workflow="order"}', values: "4 3 5 0 3 4 3 3 0 4" }
      - { series: 'holdfast_workflow_failures_in_a_row{group="1", instance="n1", workflow="refund"}', values: "2x10" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="HoldfastWorkflowFails", alertstate="firing"}'
        eval_time: 7m
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastWorkflowFails", alertstate="firing", severity="warning", workflow="report"}', value: 1 }

  - name: when the run of a schedule is stuck, an alert fires, but not if it takes a few minutes too long
    interval: 5m
    input_series:
      - { series: 'holdfast_schedule_overdue_seconds{group="1", instance="n1", schedule="daily"}', values: "0+300x5" }
      - { series: 'holdfast_schedule_overdue_seconds{group="1", instance="n1", schedule="sync"}', values: "0 300 600 0 300 600" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="HoldfastScheduleOverdue", alertstate="firing"}', eval_time: 14m, exp_samples: [] }
      - expr: 'ALERTS{alertname="HoldfastScheduleOverdue", alertstate="firing"}'
        eval_time: 21m
        exp_samples:
          - { labels: 'ALERTS{alertname="HoldfastScheduleOverdue", alertstate="firing", schedule="daily", severity="warning"}', value: 1 }
