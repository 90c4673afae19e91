# Generated from deploy/monitoring/alerts.yml and pod-alerts.yml by `make kubernetes-alerts`. Change those files, and not this one.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: holdfast
  labels: { app.kubernetes.io/name: holdfast }
spec:
  groups:
    - name: holdfast-cluster
      interval: 5s
      rules:
        - alert: HoldfastNodeDown
          expr: up{job="holdfast"} == 0
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "Node {{ $labels.instance }} does not respond; runs continue while a majority of the nodes is up"
        # Nodes that are down report neither a missing quorum nor a missing leader.
        - alert: HoldfastAllNodesDown
          expr: max(up{job="holdfast"}) == 0
          for: 30s
          labels: { severity: critical }
          annotations:
            summary: "No node responds, and no run continues"
        - alert: HoldfastNoQuorum
          expr: max by (group) (holdfast_raft_has_quorum) == 0
          for: 10s
          labels: { severity: critical }
          annotations:
            summary: "Partition {{ $labels.group }} has no majority of its nodes, and accepts no changes until more of them are up"
        - alert: HoldfastNoLeader
          expr: max by (group) (holdfast_raft_has_leader) == 0
          for: 10s
          labels: { severity: critical }
          annotations:
            summary: "Partition {{ $labels.group }} has no leader, and its runs do not continue"
        - alert: HoldfastNodeSlow
          expr: max by (instance) (holdfast_node_delay_seconds) > 0
          for: 30s
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.instance }} hangs or is slow; `holdfast cluster status` names the cause"
        - alert: HoldfastOverloaded
          expr: sum by (group) (increase(holdfast_gate_refused_total[2m])) > 0
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "Partition {{ $labels.group }} gets more starts, signals and requests than it can commit, and refuses some"
        - alert: HoldfastWorkflowMultiplies
          expr: max by (group) (holdfast_workflows_multiplying) > 0
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "The open runs of a workflow keep multiplying in partition {{ $labels.group }}; `holdfast cluster status` names it"
        - alert: HoldfastLogLinesDropped
          expr: increase(holdfast_log_lines_dropped_total[10m]) > 0
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.instance }} drops log lines, because its standard error does not take them"
        - alert: HoldfastLeaderChangesOften
          # The term also grows if each leader dies. Counters begin again with each process, and would not show that.
          expr: |
            changes((
              max by (group) (holdfast_raft_term and on (instance, group) holdfast_raft_is_leader == 1)
            )[10m:5s]) > 3
          labels: { severity: warning }
          annotations:
            summary: "Partition {{ $labels.group }} changed its leader {{ $value | humanize }} times in 10 minutes"
        - alert: HoldfastClockWrong
          # After a suspend or a long stop, the clock of the cluster follows within about a minute.
          expr: max by (group) (abs(holdfast_group_clock_ahead_seconds)) > 10
          for: 3m
          labels: { severity: warning }
          annotations:
            summary: "The clock of partition {{ $labels.group }}, which timers follow, differs by {{ $value | humanizeDuration }} from the clocks of most nodes"
        - alert: HoldfastClockRateWrong
          expr: holdfast_node_clock_rate_ratio > 1.1 or holdfast_node_clock_rate_ratio < 0.909
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "The monotonic clock of {{ $labels.instance }} runs at {{ $value | humanizePercentage }} of the rate of the other nodes"
        - alert: HoldfastLeaderOutsideSite
          expr: max by (group) (holdfast_raft_leader_outside_site) == 1
          for: 20m
          labels: { severity: warning }
          annotations:
            summary: "The leader of partition {{ $labels.group }} is not in the preferred site"
        - alert: HoldfastFollowerLags
          expr: |
            max by (group, node) (
              holdfast_raft_replication_lag_entries and on (instance, group) holdfast_raft_is_leader == 1
            ) > 10000
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "Node {{ $labels.node }} is {{ $value | humanize }} log entries behind in partition {{ $labels.group }}"
        - alert: HoldfastReplicasDisagree
          expr: max by (group) (holdfast_replica_digest_disputed) > 0
          labels: { severity: critical }
          annotations:
            summary: "Replicas of partition {{ $labels.group }} have different data after the same log entry (HF6002)"
        - alert: HoldfastReplicaFailed
          expr: max by (instance, group) (holdfast_replica_failed) > 0
          for: 10s
          labels: { severity: warning }
          annotations:
            summary: "Node {{ $labels.instance }} has stopped its replica of partition {{ $labels.group }}, or cannot read its data"
        - alert: HoldfastCertificateExpires
          # Certificates that live for a day are replaced every day.
          expr: |
            holdfast_certificate_expiry_seconds < 14 * 86400
              unless holdfast_certificate_expiry_seconds > holdfast_certificate_lifetime_seconds / 4
          labels: { severity: warning }
          annotations:
            summary: "The certificate of {{ $labels.instance }}, or its CA, expires in {{ $value | humanizeDuration }}"
        - alert: HoldfastClientCertificateExpires
          # Such a client connects again every ten minutes.
          expr: increase(holdfast_client_certificates_expiring_total[30m]) > 0
          labels: { severity: warning }
          annotations:
            summary: "The certificate of a client expires soon; the log of {{ $labels.instance }} names it"
        - alert: HoldfastKeyExpires
          expr: sum(holdfast_api_keys_expiring) > 0
          labels: { severity: warning }
          annotations:
            summary: "{{ $value }} API keys that programs use expire soon, or have expired"

    - name: holdfast-disk
      interval: 5s
      rules:
        - alert: HoldfastSlowSync
          expr: histogram_quantile(0.99, sum by (instance, le) (rate(holdfast_log_fsync_duration_seconds_bucket[5m]))) > 0.05
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "On {{ $labels.instance }}, 1 % of the syncs of the log take longer than {{ $value | humanizeDuration }}"
        - alert: HoldfastDiskFillsUp
          expr: holdfast_disk_watermark{level="soft"} == 1 unless on (instance) holdfast_disk_watermark{level="hard"} == 1
          labels: { severity: warning }
          annotations:
            summary: "The disk of {{ $labels.instance }} has less free space than its soft mark: if no other node can lead, new runs are refused"
        - alert: HoldfastDiskFull
          expr: holdfast_disk_watermark{level="hard"} == 1
          labels: { severity: critical }
          annotations:
            summary: "The disk of {{ $labels.instance }} has less free space than its hard mark: if no other node can lead, all changes are refused"
        - alert: HoldfastBackupOld
          expr: max(holdfast_backup_age_seconds < +Inf) > 86400
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "The last backup is {{ $value | humanizeDuration }} old"
        - alert: HoldfastNoBackup
          expr: min(holdfast_backup_age_seconds) == +Inf
          for: 1h
          labels: { severity: warning }
          annotations:
            summary: "The cluster has no backup"
        - alert: HoldfastBackupPlace
          expr: holdfast_backup_place_failed == 1
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.instance }} cannot use the place of the backups, or has a folder of its own there"
        - alert: HoldfastBackupFails
          # Without any backup, HoldfastBackupOld never fires, and each attempt can take hours.
          expr: |
            sum(increase(holdfast_backup_failures_total[30m])) > 5
              or (sum(increase(holdfast_backup_failures_total[1d])) >= 2 and max(holdfast_backup_age_seconds) == +Inf)
          labels: { severity: warning }
          annotations:
            summary: "Backups could not be stored {{ $value | humanize }} times"

    - name: holdfast-runs
      interval: 5s
      rules:
        - alert: HoldfastQueueWithoutWorker
          expr: |
            (sum by (queue) (holdfast_queue_depth) > 0 or sum by (queue) (holdfast_queue_steps_at_limits) > 0)
              and sum by (queue) (holdfast_workers_connected) == 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "Work waits in queue {{ $labels.queue }}, and no worker serves it"
        - alert: HoldfastWorkerTrouble
          expr: max(holdfast_workers_troubled) > 0
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "A worker is failing or stalled; `holdfast worker list` shows which"
        - alert: HoldfastBacklogOld
          # The last minute counts, so that a failover does not end the alert.
          expr: |
            max by (queue) (max_over_time(holdfast_oldest_ready_age_seconds[1m])) > 900
              and max by (queue) (max_over_time(holdfast_workers_connected[1m])) > 0
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "Work has waited in queue {{ $labels.queue }} for {{ $value | humanizeDuration }}, although the queue has workers"
        - alert: HoldfastRunsStranded
          expr: sum by (workflow, version) (holdfast_runs_stranded) > 0
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.workflow }}@v{{ $labels.version }} has {{ $value }} open runs, and no worker has registered it"
        - alert: HoldfastWorkflowMissing
          expr: sum by (workflow, nearest) (holdfast_runs_without_workflow) > 0
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "{{ $value }} child runs wait for workflow {{ $labels.workflow }}, which no worker has registered; the most similar name is {{ $labels.nearest }}"
        - alert: HoldfastRunsPaused
          expr: sum by (group) (holdfast_runs_paused{reason="system"}) > 0
          labels: { severity: warning }
          annotations:
            summary: "{{ $value }} runs were paused by Holdfast and need a person"
        - alert: HoldfastRunsQuarantined
          expr: sum by (group) (holdfast_runs_quarantined) > 0
          labels: { severity: warning }
          annotations:
            summary: "{{ $value }} runs are quarantined: they crashed their workers, or their code does not fit their journal"
        - alert: HoldfastDeadLetters
          expr: sum by (workflow) (holdfast_dead_letters) > 0
          labels: { severity: warning }
          annotations:
            summary: "Entities of {{ $labels.workflow }} have refused {{ $value }} requests, and keep them as dead letters"
        - alert: HoldfastWorkDropped
          expr: sum by (workflow) (holdfast_dropped_recently) > 0
          labels: { severity: warning }
          annotations:
            summary: "Runs of {{ $labels.workflow }} have dropped requests, signals or other work, last within a day"
        - alert: HoldfastStepFails
          expr: |
            sum by (step) (increase(holdfast_step_attempts_total{outcome="retried"}[10m])) > 0
              unless sum by (step) (increase(holdfast_step_attempts_total{outcome="completed"}[10m])) > 0
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "Step {{ $labels.step }} fails and is retried, and has not succeeded for 15 minutes; its runs stand still"
        - alert: HoldfastWorkflowFails
          # With many runs, three may fail in a row by chance, but not for long.
          expr: max by (workflow) (holdfast_workflow_failures_in_a_row) >= 3
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "The last {{ $value }} runs of workflow {{ $labels.workflow }} have failed or timed out"
        - alert: HoldfastScheduleOverdue
          expr: max by (schedule) (holdfast_schedule_overdue_seconds) > 900
          labels: { severity: warning }
          annotations:
            summary: "Schedule {{ $labels.schedule }} should have started a run {{ $value | humanizeDuration }} ago; usually its last run is still open"
        - alert: HoldfastUndoFails
          expr: |
            sum(increase(holdfast_undo_total{outcome="retried"}[10m])) > 0
              unless sum(increase(holdfast_undo_total{outcome="completed"}[10m])) > 0
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "Undos fail and are retried, and none has succeeded for 15 minutes"
        - alert: HoldfastLimitClosed
          expr: sum by (limit) (holdfast_limit_waiting) > 0 and sum by (limit) (holdfast_limit_closed) > 0
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: "{{ $value }} steps wait for limit {{ $labels.limit }}, which has been closed for 15 minutes"
        - alert: HoldfastRunsWithoutWakeSource
          expr: sum by (group) (holdfast_runs_without_wake_source) > 0
          labels: { severity: critical }
          annotations:
            summary: "{{ $value }} runs had nothing that would wake them; this is a bug in Holdfast, please report it"
        - alert: HoldfastTimersLate
          expr: histogram_quantile(0.99, sum by (le) (rate(holdfast_timer_lateness_seconds_bucket[5m]))) > 5
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "1 % of the timers fire more than {{ $value | humanizeDuration }} late"
    # A pod that was deleted or finds no machine is no target of Prometheus, so it is not reported as down.
    - name: holdfast-pods
      interval: 5s
      rules:
        - alert: HoldfastPodMissing
          expr: max by (instance) (max_over_time(up{job="holdfast"}[1d])) unless on (instance) up{job="holdfast"}
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "Pod {{ $labels.instance }} does not run any more; `kubectl describe pod` says why"
        - alert: HoldfastNoPods
          expr: absent(up{job="holdfast"})
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "No pod of Holdfast runs, or Prometheus does not select the PodMonitor"
