//! Every metric of a node, with the help text for `/metrics` and for `docs/reference/metrics.md`.

/// The type of a metric in Prometheus.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Counter,
    Gauge,
    Histogram,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Metric {
    pub name: &'static str,
    pub kind: Kind,
    /// The help text in Markdown.
    pub about: &'static str,
}

impl Metric {
    /// The help text without Markdown: the text of a link remains, and its address does not.
    pub fn help(&self) -> String {
        let (mut text, mut rest) = (String::new(), self.about);
        while let Some((before, link)) = rest.split_once('[') {
            let (link_text, after) = link.split_once("](").unwrap_or((link, ""));
            text += before;
            text += link_text;
            rest = after.split_once(')').map_or("", |(_, after)| after);
        }
        (text + rest).replace('`', "")
    }
}

const fn counter(name: &'static str, about: &'static str) -> Metric {
    let kind = Kind::Counter;
    Metric { name, kind, about }
}

const fn gauge(name: &'static str, about: &'static str) -> Metric {
    let kind = Kind::Gauge;
    Metric { name, kind, about }
}

const fn histogram(name: &'static str, about: &'static str) -> Metric {
    let kind = Kind::Histogram;
    Metric { name, kind, about }
}

/// All metrics, by the heading under which `docs/reference/metrics.md` lists them.
pub static SECTIONS: [(&str, &[Metric]); 6] = [
    (
        "Raft, by `group`",
        &[
            gauge(
                "holdfast_raft_is_leader",
                "1 if this node considers itself the leader of the group",
            ),
            gauge(
                "holdfast_raft_leader_outside_site",
                "1 if this node leads the group, although leaders prefer [another site](../operate/sites.md)",
            ),
            gauge(
                "holdfast_raft_has_leader",
                "1 if this node knows a leader that is up; alert if the maximum of the group is 0 for 10 s",
            ),
            gauge(
                "holdfast_raft_has_quorum",
                "1 if this node sees a majority of the voters; alert if the maximum of the group is 0, because a node that was removed while it was down always reports 0",
            ),
            gauge("holdfast_raft_term", "current term"),
            counter(
                "holdfast_raft_leader_changes_total",
                "number of times that this node has become leader",
            ),
            gauge(
                "holdfast_feature_level",
                "feature level of the group, reported by its leader (0 on other nodes); it rises when all members run a release that supports a newer level",
            ),
            gauge(
                "holdfast_raft_last_log_index",
                "index of the last log entry on this node",
            ),
            gauge(
                "holdfast_raft_committed_index",
                "index of the last entry that this node knows to be committed",
            ),
            gauge(
                "holdfast_raft_applied_index",
                "index of the last entry that this node has applied",
            ),
            gauge(
                "holdfast_raft_replication_lag_entries",
                "by `node`, on the leader: number of entries that the follower is known to lack",
            ),
            gauge(
                "holdfast_raft_quorum_ack_age_seconds",
                "on the leader: time since the last acknowledgement by a quorum",
            ),
            counter(
                "holdfast_raft_proposals_total",
                "by `result` (applied, not_leader, unknown): entries that this node has proposed",
            ),
            gauge(
                "holdfast_raft_proposals_pending",
                "commands that wait to become part of an entry",
            ),
            histogram(
                "holdfast_raft_commit_duration_seconds",
                "time from the proposal of an entry until its commands are answered",
            ),
            histogram(
                "holdfast_raft_stage_duration_seconds",
                "by `stage`: time that an entry spends in a stage. `queued`: its first command waits to become part of an entry; `synced`: from the log to the disk of this node; `committed`: from the log until it is on a quorum of disks and ready to be applied, including `synced`; `applied`: until it is applied and answered",
            ),
            histogram("holdfast_raft_entry_commands", "commands in an entry"),
            histogram(
                "holdfast_raft_snapshot_duration_seconds",
                "duration of a flush of the state, after which the log can be purged",
            ),
            gauge(
                "holdfast_raft_snapshot_size_bytes",
                "approximate size of the rows of the group on disk, which is the size of a snapshot",
            ),
            gauge(
                "holdfast_raft_snapshot_pending_bytes",
                "approximate number of bytes that this node still has to send to nodes which copy the state of the group; 0 if there are none",
            ),
            counter(
                "holdfast_raft_snapshot_sent_bytes_total",
                "bytes of snapshots that this node has sent, before compression",
            ),
            counter(
                "holdfast_raft_snapshots_installed_total",
                "snapshots that this node has received from a leader and installed",
            ),
            counter(
                "holdfast_raft_stream_reconnects_total",
                "by `node`: number of times that the stream to this follower was opened",
            ),
        ],
    ),
    (
        "Storage",
        &[
            histogram(
                "holdfast_log_fsync_duration_seconds",
                "duration of a sync of the log, which all groups share",
            ),
            counter(
                "holdfast_log_written_bytes_total",
                "bytes written to the log, without the overhead of the database",
            ),
            histogram(
                "holdfast_log_group_commit_entries",
                "entries that were synced together",
            ),
            histogram(
                "holdfast_state_apply_duration_seconds",
                "duration of applying a batch of committed entries",
            ),
            gauge(
                "holdfast_rocksdb_live_bytes",
                "by `db` (log, state): estimate of the flushed data that is in use, which can be far less than the files",
            ),
            gauge(
                "holdfast_rocksdb_file_bytes",
                "by `db`: space that all files of the database take on the disk, including deleted data",
            ),
            gauge(
                "holdfast_rocksdb_l0_files",
                "by `db`: files that were flushed and not yet compacted",
            ),
            counter(
                "holdfast_rocksdb_stall_seconds_total",
                "by `db`: time for which writes were stalled since the start, in whole seconds",
            ),
            gauge(
                "holdfast_rocksdb_compaction_pending_bytes",
                "by `db`: approximate number of bytes that compaction still has to rewrite",
            ),
            gauge(
                "holdfast_disk_free_bytes",
                "free space on the disk of the data folder",
            ),
            gauge(
                "holdfast_disk_watermark",
                "by `level`: 1 if the free space is below the soft mark (another node should lead) or the hard mark (no changes)",
            ),
            gauge(
                "holdfast_backup_age_seconds",
                "age of the data in the last backup; infinite without a backup",
            ),
            gauge(
                "holdfast_backup_place_failed",
                "1 if this node cannot use the backup location, or does not find there what another node has stored",
            ),
            counter(
                "holdfast_backup_failures_total",
                "scheduled backups, and parts of the archived log, that this node could not store",
            ),
            gauge(
                "holdfast_replica_digest_disputed",
                "by `group`: 1 if replicas have different rows after the same entry. The log names the replica that is wrong and has stopped ([HF6002](errors/HF6002.md)), or reports that no majority agrees",
            ),
            gauge(
                "holdfast_replica_failed",
                "by `group`: 1 if the replica of this node has stopped, or if its data cannot be read. `/readyz` and the log name the reason",
            ),
            gauge(
                "holdfast_group_clock_ahead_seconds",
                "by `group`, on the leader: difference between the group clock and the median of the clocks of the nodes. If it stays below -10, the group clock [does not follow them](../operate/configure.md#clocks)",
            ),
            gauge(
                "holdfast_node_clock_synchronized",
                "1 if a time service has kept the clock of this node right for a minute, as its kernel says",
            ),
            gauge(
                "holdfast_node_clock_rate_ratio",
                "rate of the monotonic clock of this node, divided by that of most other nodes. It is 1 if no difference can be measured, and [has to be](../operate/configure.md#clock-rates) between 0.909 and 1.1",
            ),
            gauge(
                "holdfast_node_clock_offset_seconds",
                "by `node`: difference between the wall clock of that node and the one of this node",
            ),
        ],
    ),
    (
        "Runs",
        &[
            counter(
                "holdfast_runs_started_total",
                "by `workflow`: runs that were started through this node, without those that report trouble",
            ),
            counter(
                "holdfast_runs_finished_total",
                "by `workflow` and `outcome`: runs that ended while this node was leader",
            ),
            gauge(
                "holdfast_runs_open",
                "by `group` and `state`: runs that have not ended",
            ),
            gauge(
                "holdfast_runs_paused",
                "by `group` and `reason` (system, person): paused runs, counted up to 1,000; alert if `system` is above 0",
            ),
            gauge(
                "holdfast_runs_quarantined",
                "by `group`: runs that crashed their workers, no longer match their code, or violated an internal invariant; alert above 0",
            ),
            gauge(
                "holdfast_runs_stranded",
                "by `group`, `workflow` and `version`: open runs of a version that no worker serves; alert above 0",
            ),
            gauge(
                "holdfast_runs_without_workflow",
                "by `group`, `workflow` and `nearest`: child runs that wait for a workflow which no worker has registered, with the most similar name that is; alert above 0",
            ),
            gauge(
                "holdfast_workflow_failures_in_a_row",
                "by `group` and `workflow`: consecutive runs that failed or timed out; reset by a completed run, or after two days without a failure; alert from 3",
            ),
            gauge(
                "holdfast_dead_letters",
                "by `group` and `workflow`: refused requests that entities keep until they are retried or discarded; alert above 0",
            ),
            gauge(
                "holdfast_dropped_recently",
                "by `group` and `workflow`: requests, signals and other work that runs have dropped; reset after a day without any; alert above 0",
            ),
            gauge(
                "holdfast_schedule_overdue_seconds",
                "by `group` and `schedule`: time since a schedule should have started a run, usually because its last one is still open; alert above 15 minutes",
            ),
            gauge(
                "holdfast_runs_without_wake_source",
                "by `group`: runs that nothing would wake up. This is a bug if it is not 0; please report it",
            ),
            histogram(
                "holdfast_run_duration_seconds",
                "by `workflow`: time from the start of a run to its end",
            ),
            histogram(
                "holdfast_journal_entries",
                "rows in the journal of a run at its end",
            ),
            counter(
                "holdfast_run_requests_total",
                "by `outcome` (replied, refused, withdrawn, not_received, unanswered, pending): requests to runs that were sent through this node, including repeats. `pending`: the call has returned before the request had an outcome",
            ),
            counter(
                "holdfast_stream_batches_total",
                "batches that steps have emitted while this node was leader",
            ),
            counter(
                "holdfast_stream_bytes_total",
                "size of the pieces in these batches",
            ),
        ],
    ),
    (
        "Steps and leases",
        &[
            counter(
                "holdfast_step_attempts_total",
                "by `step` and `outcome`: attempts that have ended. `completed`; `failed`: not retried; `retried`: failed, and tried again; `held`: a person has to decide; `withdrawn`: the run has ended; `returned`: no failure, because the worker was lost or left, or a limit was throttled; `not_yet`: the step polls",
            ),
            histogram(
                "holdfast_step_duration_seconds",
                "by `step`: time from the lease of an attempt to its end",
            ),
            histogram(
                "holdfast_step_queue_wait_seconds",
                "by `queue`: time that a step waited for a worker; 0 if the driver of its run executes it immediately",
            ),
            histogram(
                "holdfast_step_commit_seconds",
                "time from the arrival of results from a worker at the leader until they are committed and applied",
            ),
            counter(
                "holdfast_undo_total",
                "by `outcome`, as for steps: attempts to undo a step",
            ),
            counter(
                "holdfast_advances_total",
                "by `outcome`: messages with which workers report the progress of a run",
            ),
            gauge(
                "holdfast_leases_live",
                "by `group` and `kind`: leases to drive runs (`drive`) and to execute steps, probes and undos (`step`)",
            ),
            counter(
                "holdfast_leases_expired_total",
                "by `group`: runs that lost a lease because their worker was silent for too long",
            ),
            counter(
                "holdfast_leases_carried_over_total",
                "by `group`: leases that were live when this node became leader, and continued",
            ),
            counter(
                "holdfast_stale_fence_total",
                "messages under a lease that had ended; they changed nothing",
            ),
        ],
    ),
    (
        "Queues, timers and limits",
        &[
            gauge(
                "holdfast_queue_depth",
                "by `group` and `queue`: runs and steps that wait for a worker",
            ),
            gauge(
                "holdfast_oldest_ready_age_seconds",
                "by `group` and `queue`: time for which the oldest of them has waited",
            ),
            gauge(
                "holdfast_queue_local_steps",
                "by `group` and `queue`: the part of the depth that waits for room at the worker of its run, where more workers do not help",
            ),
            gauge(
                "holdfast_queue_steps_at_limits",
                "by `group` and `queue`: steps that wait at limits, which are not part of the depth",
            ),
            gauge(
                "holdfast_queue_capacity",
                "by `group` and `queue`: sum of the capacities of the workers; only group 1 has it, because all partitions share it",
            ),
            gauge(
                "holdfast_queue_places_in_use",
                "by `group` and `queue`: places of this capacity that are in use, and attempts at workers without a capacity",
            ),
            gauge(
                "holdfast_queues_reported",
                "by `group`: 1 on the node that reports the queues; if there is none, their zeros mean nothing",
            ),
            gauge(
                "holdfast_workers_connected",
                "by `group` and `queue`: workers with a live session",
            ),
            gauge(
                "holdfast_workers_troubled",
                "by `group`: workers that are [failing or stalled](../operate/monitor.md#failing-and-stalled-workers); alert above 0",
            ),
            gauge(
                "holdfast_worker_slots",
                "by `group` and `state` (busy, free): attempts in progress, and the slots that exceed them; slots do not bound the steps of a worker's own runs",
            ),
            gauge(
                "holdfast_timers_pending",
                "by `group`: timers that have not fired, counted about once a minute",
            ),
            histogram(
                "holdfast_timer_lateness_seconds",
                "delay between the due time of a timer and its firing",
            ),
            gauge(
                "holdfast_signals_buffered",
                "by `group`: signals that no run has waited for yet, counted about once a minute",
            ),
            gauge(
                "holdfast_limit_waiting",
                "by `group` and `limit`: steps that wait for the limit",
            ),
            gauge(
                "holdfast_limit_closed",
                "by `group` and `limit`: 1 while the limit is closed after a throttle; for a limit with keys, the number of closed keys",
            ),
            counter(
                "holdfast_limit_throttled_total",
                "by `limit`: number of times that a throttled step has closed the limit",
            ),
        ],
    ),
    (
        "API and process",
        &[
            counter(
                "holdfast_grpc_requests_total",
                "by `method` and `code`: gRPC calls, counted when their response starts; a work stream is one call",
            ),
            histogram(
                "holdfast_http_request_duration_seconds",
                "by `route` and `status`: time from an HTTP request to the start of its response",
            ),
            counter(
                "holdfast_access_refused_total",
                "by `code`: requests that were refused because of their API key, or because they had none",
            ),
            gauge(
                "holdfast_gate_limit",
                "by `group`: starts, signals and requests that may be on their way to a commit; it falls while commits are slow",
            ),
            gauge(
                "holdfast_gate_waiting",
                "by `group`: starts, signals and requests that wait for room at the leader",
            ),
            counter(
                "holdfast_gate_refused_total",
                "by `group`: starts, signals and requests that have found no room, and were refused with HF1005",
            ),
            gauge(
                "holdfast_workflows_multiplying",
                "by `group`: workflows whose open runs [keep multiplying](../operate/overload.md#a-workflow-that-multiplies); alert above 0",
            ),
            gauge("holdfast_sse_clients", "open event streams of this node"),
            gauge(
                "holdfast_stream_readers",
                "calls and connections that read the stream of a run at this node",
            ),
            gauge(
                "holdfast_forwarded_work_streams",
                "work streams that this node forwards, because their workers do not reach the leader",
            ),
            gauge(
                "holdfast_api_connections",
                "open connections to the API; idle ones are closed before the limit of open files is reached",
            ),
            gauge(
                "holdfast_certificate_expiry_seconds",
                "time until the certificate of the node or its CA expires, negative afterwards; only [with TLS](../operate/security.md#certificates); alert if it is less than 14 days and a quarter of the lifetime",
            ),
            gauge(
                "holdfast_certificate_lifetime_seconds",
                "time for which the certificate that expires first is valid in total",
            ),
            counter(
                "holdfast_client_certificates_expiring_total",
                "connections of clients whose certificate expires within 14 days and a quarter of its lifetime; the log names them; alert on any increase",
            ),
            gauge(
                "holdfast_api_keys_expiring",
                "on the leader of partition 1: API keys that programs use, and that have just expired, or expire within a week and a quarter of their lifetime; alert above 0",
            ),
            gauge(
                "holdfast_node_delay_seconds",
                "by `stage`: how long this work takes while it makes the node [slow](../operate/monitor.md#slow-nodes), and otherwise 0; alert above 0",
            ),
            gauge(
                "holdfast_node_unfit",
                "1 if this node is so much slower than a majority that it is not ready, and gives up its leadership",
            ),
            counter(
                "holdfast_log_lines_dropped_total",
                "log lines that standard error did not take in time",
            ),
            gauge(
                "holdfast_build_info",
                "always 1; the labels are the `version`, the `revision` from `HOLDFAST_REVISION` at build time, and the `protocol` of work streams",
            ),
            counter(
                "process_cpu_seconds_total",
                "processor time of this process, in whole seconds",
            ),
            gauge("process_open_fds", "open files and connections"),
            gauge("process_max_fds", "limit of open files and connections"),
            gauge("process_resident_memory_bytes", "memory in use"),
            gauge("process_virtual_memory_bytes", "size of the address space"),
            gauge(
                "process_start_time_seconds",
                "start time, in seconds since 1970",
            ),
        ],
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> impl Iterator<Item = &'static Metric> {
        SECTIONS.iter().flat_map(|(_, metrics)| *metrics)
    }

    #[test]
    fn names_of_counters_alone_end_in_total() {
        for metric in all() {
            let is_total = metric.name.ends_with("_total");
            assert_eq!(is_total, metric.kind == Kind::Counter, "{}", metric.name);
        }
    }

    #[test]
    fn help_is_plain_text() {
        let about = "by `group`: see [HF6002](errors/HF6002.md), or [the log](log.md)";
        let help = gauge("x", about).help();
        assert_eq!(help, "by group: see HF6002, or the log");
        assert!(all().all(|metric| !metric.help().is_empty()));
    }
}
