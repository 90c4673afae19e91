//! Declares the messages of `stored/rows.proto`: rows, and what they consist of.

use std::collections::BTreeMap;

use holdfast_scheduler::{
    ids::{Digest, FeatureLevel, OperationNo, RunId, Seq},
    reply::{AdvanceOutcome, Advanced, End, ItemOutcomes, JournalRow, Outcome, Status, StepGrant},
    time::Timestamp,
    values::{
        attribute::Attributes,
        child::{ChildrenToEnd, ParentRun},
        cluster_call::{ClusterCall, FirstReply},
        ended_runs::EndedRuns,
        failed_attempt::{AttemptKind, FailedAttempt},
        limit::{Limit, Scope, ServedTurn},
        limit_waiter::{Arrival, UndoLimits},
        map::Map,
        reason::Reason,
        run::{
            Answer, BufferedSignal, CachedWorkflow, Call, CallNumbers, ChildrenFields,
            DriverFields, DriverLease, EarlierGeneration, FailedStep, Failures, FinishedRun,
            FoldedJournal, InheritedFields, JournalFields, KeptOperations, KeySource, LastAdvance,
            LastFold, LostEntries, Mode, NumberedCall, NumberedSignal, OpenKind, OpenOperation,
            OpenOperations, PartitionRow, Question, Ramp, RecentFields, RestartData, ResumeState,
            Run, Session, SignalCountsFields, SignalNumbers, StepFailuresFields, TimeLimitFields,
            TriesFields, UnansweredStep, VersionRow, WorkerFailuresFields, Workflow,
        },
        run_order::SerialPlace,
        step::{
            AttemptState, Attempts, LostLease, PendingUndo, Phase, SavedValue, Step, StepLease,
        },
        stopping_attempt::StoppingAttempt,
    },
};

use crate::{
    DecodeError,
    fields::{Field, Message, Reader, Value, Writer},
    schedules::{timing, write_first_time, write_timing},
};

message_with_parts! {
    Run {
        1 => id,
        2 => generation,
        3 => workflow,
        4 => version,
        5 => queue,
        6 => digest,
        7 => started,
        8 => due,
        9 => mode,
        10 => ready_since,
        11 => drive,
        12 => newest_fence,
        13 => next_operation,
        14 => next_seq,
        15 => open,
        16 => undos,
        17 => last_advance,
        18 => cached,
        19 => suspects,
        20 => panics,
        21 => requests,
        22 => buffered,
        23 => buffered_bytes,
        24 => answers,
        25 => attributes,
        26 => parent_span,
        27 => protocol,
        28 => value_digest,
        29 => timeout,
        49 => kept,
        50 => parent_run,
        51 => open_children,
        52 => children_to_end,
        53 => withdrawn_children,
        54 => has_undoable_children,
        60 => failed_steps,
        70 => maps,
        72 => folded,
        _ => order,
        82 => serial_place,
        90 => warnings,
        95 => reports,
        96 => journal_bytes,
        97 => last_delivery,
        98 => refused_by,
        99 => withdraws_dropped,
        100 => unanswered,
        120 => failure_rows,
        121 => diverged_at,
        122 => lasting_signals,
        130 => open_requests,
        140 => entity,
        141 => stop_due,
        150 => merged_starts,
        151 => open_input,
        190 => is_second,
        191 => unmatched,
        192 => keyed_steps,
        193 => key_owner,
        194 => passed_mistake,
        200 => failed_function,
    }
    own {
        id, generation, workflow, version, queue, digest, started, mode, open, undos, attributes,
        parent_span, value_digest, parent_run, maps, order, serial_place, warnings, open_requests,
        entity, merged_starts, open_input,
    }
    parts {
        time_limit: TimeLimitFields { due, timeout, stop_due },
        driver: DriverFields { ready_since, lease: drive, newest_fence, last_advance, cached },
        journal: JournalFields {
            next_operation,
            next_seq,
            protocol,
            folded,
            bytes: journal_bytes,
            last_delivery,
            withdraws_dropped,
        },
        worker_failures: WorkerFailuresFields { suspects, panics, refused_by, diverged_at },
        recent: RecentFields { changes: requests, answers, reports },
        signals: SignalCountsFields { buffered, buffered_bytes, lasting: lasting_signals },
        inherited: InheritedFields { kept, unanswered },
        tries: TriesFields { is_second, unmatched, keyed_steps, key_owner, passed_mistake },
        children: ChildrenFields {
            open: open_children,
            to_end: children_to_end,
            withdrawn: withdrawn_children,
            has_undoable: has_undoable_children,
        },
        step_failures: StepFailuresFields { steps: failed_steps, rows: failure_rows, function: failed_function },
    }
}

message! {
    FinishedRun {
        1 => id,
        2 => generation,
        3 => workflow,
        4 => version,
        5 => digest,
        6 => started,
        7 => ended,
        8 => end,
        9 => journal_rows,
        10 => last_advance,
        11 => forgotten,
        12 => answers,
        13 => attributes,
        14 => parent_span,
        15 => value_digest,
        16 => timeout,
        36 => restart,
        50 => parent_run,
        51 => kept_for_parent,
        60 => failed_step,
        _ => order,
        90 => warnings,
        95 => reports,
        110 => jumped,
        120 => failure_rows,
        140 => entity_state,
        150 => merged_starts,
        170 => kept_longer,
        190 => key_owner,
        200 => failed_function,
    }
    EarlierGeneration { 1 => run, 2 => payloads }
    RestartData { 1 => undos, 2 => kept, 3 => protocol, 4 => unanswered, 120 => fold, 190 => keyed_steps }
    LastFold { 1 => journal, 2 => has_undoable_children }
    FailedStep { 1 => step, 2 => code, 3 => since }
    KeptOperations { 1 => below, 2 => generation }
    KeySource { 1 => generation, 2 => operation, 3 => named, 4 => owner }
    ParentRun {
        1 => run,
        2 => generation,
        3 => operation,
        4 => detached,
        5 => depth,
        6 => withdrawn,
    }
    ChildrenToEnd { 1 => since, 2 => after }
    SerialPlace { (1, 2) => ticket, 3 => is_first }
    Answer { 1 => signal, 2 => by, 3 => at, 4 => digest, 5 => folded_token }
    DriverLease {
        1 => session,
        2 => fence,
        3 => since,
        4 => delivery,
        5 => seen,
        6 => unseen_from,
        7 => shown_from,
    }
    CachedWorkflow { 1 => session, 2 => shown_from }
    StepGrant {
        1 => operation,
        2 => fence,
        3 => attempt,
        4 => timeout,
        5 => progress,
        6 => saved,
        7 => key_source,
    }
}

numbered! {
    AdvanceOutcome {
        1 => GoesOn,
        2 => Suspended,
        3 => Finished,
        4 => DeliveriesWait,
        5 => Interrupted,
        6 => Superseded,
    }
}

one_of! {
    ResumeState { 1 => Scheduled.at, 2 => Live {}, 3 => Undoing.end }

    End {
        1 => Completed(output),
        2 => Failed { 1 => code, 2 => message },
        3 => Cancelled(reason),
        4 => Terminated { 1 => reason, 2 => not_undone },
        5 => TimedOut({ 1 => activity }),
    }

    OpenKind {
        3 => Step(step),
        4 => Timer.due,
        5 => Wait {
            1 => signal,
            2 => due,
            3 => ask,
            4 => since,
            5 => token,
            6 => yes_or_no,
            7 => shape,
            8 => fallible,
            9 => last_heartbeat,
        },
        6 => Receive { 1 => names, 2 => due, 3 => since },
        60 => UndoTo(mark),
    }
}

// Steps and undos.
message! {
    Step {
        1 => step,
        2 => queue,
        3 => input_seq,
        4 => retry,
        5 => timeout,
        6 => heartbeat,
        7 => limits,
        8 => certainty,
        9 => undo,
        10 => phase,
        11 => admitted,
        12 => attempts,
        60 => withdrawn,
        100 => key,
        101 => turns,
        102 => called,
        103 => missed_calls,
        190 => inherited_key,
    }
    Arrival { 1 => since, (2, 3) => ticket }
    PendingUndo {
        1 => operation,
        2 => step,
        3 => undo,
        4 => queue,
        5 => input_seq,
        6 => output_seq,
        7 => withdrawn,
        8 => attempts,
        9 => saved_by_step,
        60 => requested,
        100 => key,
        101 => is_request,
        190 => inherited_key,
        191 => is_unclear,
        192 => limits,
    }
    UndoLimits { 1 => names, 2 => admitted, 3 => called, 4 => missed_calls }
    Attempts {
        _ => state,
        6 => count,
        7 => failures,
        8 => spent,
        9 => last_error,
        10 => progress,
        11 => saved,
        12 => lost,
        60 => failing_since,
        120 => failure_rows,
    }
    FailedAttempt {
        1 => operation,
        2 => kind,
        3 => name,
        4 => number,
        5 => started,
        6 => ended,
        7 => wait,
        8 => worker,
        9 => code,
        10 => message,
        11 => traceback,
        200 => build,
    }
    StepLease { 1 => session, 2 => fence, 3 => since }
    SavedValue { 1 => value, 2 => fence, 3 => number }
    LostLease { 1 => fence, 2 => phase, 3 => is_failure }
}

numbered! {
    Phase { 0 => Body, 1 => Probe }
    AttemptKind { 0 => Step, 1 => Probe, 2 => Undo }
}

one_of! {
    AttemptState {
        1 => WaitingForLimit { 1 => since, (2, 3) => ticket },
        2 => Scheduled.since,
        3 => Leased(lease),
        4 => Backoff { 1 => until, 2 => since },
        5 => Held {},
        100 => Sent(key),
    }
}

// The journal.
message! {
    JournalRow {
        1 => seq,
        2 => at,
        (3, 4) => position,
        5 => delivery,
        6 => seen,
        7 => outcomes,
        8 => operations,
        9 => cancel,
        _ => note,
        71 => items,
        (140, 141) => signal_ticket,
    }
    ItemOutcomes { 1 => map, 2 => outcomes }
}

one_of! {
    Outcome {
        2 => Done(output),
        3 => Failed { 1 => code, 2 => message, 3 => attempts, 4 => origin },
        4 => Fired {},
        5 => TimedOut {},
        6 => Cancelled(reason),
        7 => Request { 1 => name, 2 => id, 3 => input },
    }
}

// The other rows.
message! {
    BufferedSignal { 1 => id, 2 => payload }
    Question { 1 => run, 2 => generation, 3 => operation, 4 => answer }
    Session {
        1 => id,
        2 => process,
        3 => worker,
        4 => queue,
        5 => workflows,
        6 => steps,
        7 => slots,
        8 => since,
        9 => leaving,
        10 => protocol,
        110 => capacity,
        190 => limits,
        200 => build,
    }
    Limit {
        1 => spec,
        2 => tokens_milli,
        3 => refilled,
        4 => held,
        5 => closed_until,
        6 => waiting,
        7 => oldest,
        8 => scope,
        100 => served,
        190 => has_served_undo_last,
        191 => declared_by,
    }
    ServedTurn { 1 => priority, 2 => turn }
    Workflow { 1 => name, 2 => current, 23 => ramp, 24 => failures, 25 => rolled_back_from, 26 => paused_since }
    Failures { 1 => count, 2 => last }
    Ramp { 1 => version, 2 => percent }
    VersionRow { 1 => name, 2 => version, 3 => queue, 4 => open, 5 => shape, 100 => entity }
    Call { 1 => at, 2 => digest, 3 => generation, 4 => version }
    CallNumbers { 1 => oldest, 2 => next }
    NumberedCall { 1 => at, 2 => request, 3 => kind }
    SignalNumbers { 1 => oldest, 2 => next }
    NumberedSignal { 1 => at, 2 => generation, 3 => identity }
    StoppingAttempt { 1 => session, 2 => limits, 3 => since, 4 => lease_ends, 5 => can_be_confirmed }
    EndedRuns { 1 => minute, 2 => completed, 3 => failed, 4 => cancelled, 5 => terminated, 6 => timed_out }
}

numbered! {
    Scope { 0 => Single, 1 => Family, 2 => Member }
}

map! {
    Attributes as (name, value) { 1 => name, _ => value }
    BTreeMap<Status, u64> as (status, runs) { 1 => status, 2 => runs }
    OpenOperations as (operation, OpenOperation { key, kind }) { 1 => operation, 2 => key, _ => kind }
}

message! {
    (OperationNo, Outcome) as (operation, outcome) { 1 => operation, _ => outcome }
    (Seq, Seq) as (first, last) { 1 => first, 2 => last }
    (Timestamp, RunId) as (started, run) { 1 => started, 2 => run }
}

/// The feature level is not in the message, but in the byte before it.
pub(super) fn read_partition(
    level: FeatureLevel,
    reader: Reader<'_>,
) -> Result<PartitionRow, DecodeError> {
    read_fields!(reader, "group", {
        1 => clock,
        2 => epoch,
        3 => boot,
        4 => incarnation,
        5 => jumped,
        130 => lost
    });
    Ok(PartitionRow {
        level,
        clock,
        jumped,
        epoch,
        boot,
        incarnation,
        lost,
    })
}

pub(super) fn write_partition(out: &mut Writer, partition: &PartitionRow) {
    out.field(1, &partition.clock);
    out.field(2, &partition.epoch);
    out.field(3, &partition.boot);
    out.field(4, &partition.incarnation);
    out.field(5, &partition.jumped);
    out.field(130, &partition.lost);
}

message! {
    LostEntries { 1 => after, 2 => next_epoch }
}

impl Message for Mode {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "run mode", { 1 => kind, 2 => state, 3 => text, 4 => by_system, 5 => facts });
        let facts: Option<Box<Reason>> = facts;
        let reason = || facts.unwrap_or_else(|| Box::new(Reason::Text(text)));
        Ok(match (kind, state) {
            (1_u32, ResumeState::Scheduled { at }) => Self::Scheduled { at },
            (2, ResumeState::Live) => Self::Live,
            (3, ResumeState::Undoing { end }) => Self::Undoing { end },
            (4, resume_state) => Self::Paused {
                reason: reason(),
                by_system,
                resume_state,
            },
            (5, resume_state) => Self::Quarantined {
                evidence: reason(),
                resume_state,
            },
            // The state may contain an output or an error, and logs must not.
            (kind, _) => {
                let reason = format!("kind {kind} does not go with its resume state");
                return Err(DecodeError::new("run mode", reason));
            }
        })
    }

    fn write_fields(&self, out: &mut Writer) {
        let kind = match self {
            Self::Scheduled { .. } => 1_u32,
            Self::Live => 2,
            Self::Undoing { .. } => 3,
            Self::Paused { .. } => 4,
            Self::Quarantined { .. } => 5,
        };
        out.field(1, &kind);
        out.message(2, |out| match self {
            Self::Scheduled { at } => at.write(1, out),
            Self::Live => out.message(2, |_| {}),
            Self::Undoing { end } => end.write(3, out),
            Self::Paused { resume_state, .. } | Self::Quarantined { resume_state, .. } => {
                resume_state.write_fields(out);
            }
        });
        let (reason, by_system) = match self {
            Self::Scheduled { .. } | Self::Live | Self::Undoing { .. } => return,
            Self::Paused {
                reason, by_system, ..
            } => (reason, by_system),
            Self::Quarantined { evidence, .. } => (evidence, &true),
        };
        if let Reason::Text(text) = &**reason {
            out.field(3, text);
            out.field(4, by_system);
        } else {
            out.field(4, by_system);
            out.field(5, reason);
        }
    }
}

impl Message for LastAdvance {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "last Advance", {
            1 => fence,
            2 => number,
            3 => outcome,
            4 => grants,
            5 => deliveries,
            6 => delivered
        });
        let reply = Advanced {
            number,
            outcome,
            grants,
            deliveries,
        };
        Ok(Self {
            fence,
            number,
            reply,
            delivered,
        })
    }

    fn write_fields(&self, out: &mut Writer) {
        out.field(1, &self.fence);
        out.field(2, &self.number);
        out.field(3, &self.reply.outcome);
        out.field(4, &self.reply.grants);
        out.field(5, &self.reply.deliveries);
        out.field(6, &self.delivered);
    }
}

/// The digest is a `uint64`, unlike others.
impl Message for UnansweredStep {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "unanswered step", { 1 => key, 2 => digest, 3 => source, 4 => again });
        Ok(Self {
            key,
            digest: Digest(digest),
            source,
            again,
        })
    }

    fn write_fields(&self, out: &mut Writer) {
        out.field(1, &self.key);
        out.field(2, &self.digest.0);
        out.field(3, &self.source);
        out.field(4, &self.again);
    }
}

/// It is absent before the first fold or pause for the size of the journal.
impl Value for FoldedJournal {
    fn read(field: Field<'_>) -> Result<Self, DecodeError> {
        read_fields!(field.message()?, "folded journal", {
            1 => first_row,
            2 => kept_rows,
            3 => idle_folds,
            4 => rows_at_pause,
            5 => bytes_at_pause,
            120 => next_version,
            121 => guards_state,
            122 => outcomes_accepted_below
        });
        let kept_rows: Vec<KeptRow> = kept_rows;
        Ok(Self {
            first_row,
            kept_rows: kept_rows.into_iter().map(|row| row.seq).collect(),
            idle_folds,
            rows_at_pause,
            bytes_at_pause,
            next_version,
            guards_state,
            outcomes_accepted_below,
        })
    }

    fn write(&self, number: u32, out: &mut Writer) {
        out.message(number, |out| {
            out.field(1, &self.first_row);
            for seq in &self.kept_rows {
                out.field(2, &KeptRow { seq: *seq });
            }
            out.field(3, &self.idle_folds);
            out.field(4, &self.rows_at_pause);
            out.field(5, &self.bytes_at_pause);
            out.field(120, &self.next_version);
            out.field(121, &self.guards_state);
            out.field(122, &self.outcomes_accepted_below);
        });
    }

    fn if_missing() -> Option<Self> {
        Some(Self::default())
    }

    fn is_left_out(&self) -> bool {
        *self == Self::default()
    }
}

struct KeptRow {
    seq: Seq,
}

message! {
    KeptRow { 1 => seq }
}

impl Message for Map {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "map", {
            1 => operation,
            2 => key,
            3 => spec,
            4 => begun,
            5 => done,
            6 => failed,
            7 => outcomes,
            8 => failure,
            9 => again
        });
        let failure: Option<(OperationNo, Outcome)> = failure;
        Ok(Self {
            begun,
            again,
            done,
            failed,
            outcomes,
            failure: failure.map(|(_, outcome)| outcome),
            ..Self::new(operation, key, spec)
        })
    }

    fn write_fields(&self, out: &mut Writer) {
        out.field(1, &self.operation);
        out.field(2, &self.key);
        out.field(3, &self.spec);
        out.field(4, &self.begun);
        out.field(5, &self.done);
        out.field(6, &self.failed);
        out.field(7, &self.outcomes);
        let failure = self
            .failure
            .clone()
            .map(|outcome| (self.operation, outcome));
        out.field(8, &failure);
        out.field(9, &self.again);
    }
}

impl Message for ClusterCall {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "remembered call", {
            1 => at,
            2 => digest,
            3 => reply,
            4 => version,
            5 => limit,
            6 => cron,
            7 => every,
            8 => zone,
            9 => reply_of_node,
            10 => from
        });
        let reply = match reply {
            0_u32 => FirstReply::Done,
            1 => FirstReply::Deployed { previous: version },
            2 => FirstReply::LimitSet { previous: limit },
            3 => FirstReply::RunsRequested(timing(cron, every, zone, from)?),
            4 => FirstReply::OfNode(reply_of_node),
            other => {
                let reason = format!("unknown reply {other}");
                return Err(DecodeError::new("remembered call", reason));
            }
        };
        Ok(Self { at, digest, reply })
    }

    fn write_fields(&self, out: &mut Writer) {
        out.field(1, &self.at);
        out.field(2, &self.digest);
        match &self.reply {
            FirstReply::Done => {}
            FirstReply::Deployed { previous } => {
                out.uint(3, 1_u32);
                out.field(4, previous);
            }
            FirstReply::LimitSet { previous } => {
                out.uint(3, 2_u32);
                out.field(5, previous);
            }
            FirstReply::RunsRequested(timing) => {
                out.uint(3, 3_u32);
                write_timing(out, 6, timing);
                write_first_time(out, 10, timing);
            }
            FirstReply::OfNode(reply) => {
                out.uint(3, 4_u32);
                out.field(9, reply);
            }
        }
    }
}
