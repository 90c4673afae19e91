//! Declares the messages of `stored/log.proto`: log entries, and the commands in them.

use holdfast_scheduler::{
    entry::{
        AdmitWaiters, Advance, AnswerKind, AnswerWait, Attach, AttemptOutcome, BecomeLeader,
        Certainty, ChangeRun, ChildSpec, ClientCommand, CollectExpiredRuns, CompleteStep, Deploy,
        Emit, ExpireLeases, Fallible, GiveUp, GrantLease, IfEnded, LeaderCommand, LimitSpec,
        MapSpec, MoveOption, MoveRun, Operation, OperationKind, PauseWorkflow, Progress,
        RampVersion, RememberCall, Report, RequestReply, RestartPoint, RestartRun, RetireVersion,
        RetryNow, RetryPolicy, ReturnLeases, RunAction, RunOrder, SaveValue, SendRequest, SetLimit,
        SetSetting, SetShare, Signal, Start, StatedOutcome, StepResult, StepSelector, StepSpec,
        StorePart, TimerSpec, Warning, WithdrawRequest, Withdrawal, Work, WorkflowCutoff,
        WorkflowFailure,
    },
    ids::{Fence, LimitName, Name, OperationNo, RequestId, RunId, StepKey, Version},
    values::{
        attribute::Attribute,
        capacity::{Capacity, Share},
        child::ChildRefusal,
        limit::LimitShare,
    },
};

use bytes::Bytes;

use crate::{
    DecodeError,
    fields::{Field, Message, Part, Reader, Value, Writer},
    required,
};

message! {
    BecomeLeader { 1 => node, 2 => incarnation, 3 => boot, (4, 5) => levels, 6 => anchor }
}

one_of! {
    ClientCommand {
        1 => Start(start),
        2 => Signal(signal),
        3 => ChangeRun[RunAction::Cancel](change),
        4 => ChangeRun[RunAction::Terminate](change),
        5 => ChangeRun[RunAction::Pause](change),
        6 => ChangeRun[RunAction::Resume](change),
        7 => RetryNow(retry),
        8 => Attach(attach),
        9 => Advance(advance),
        10 => Report(report),
        11 => Progress(progress),
        12 => ReturnLeases(returned),
        13 => Detach(session),
        14 => Deploy(deploy),
        15 => SetLimit(limit),
        16 => Noop(bytes),
        17 => AnswerWait(resolve),
        18 => CompleteStep(completion),
        19 => SetSetting(setting),
        21 => SaveValue(save),
        26 => ChangeKeys(change),
        27 => RecordChange(text),
        30 => ChangeSchedule(change),
        40 => MoveRun(run),
        41 => RestartRun(run),
        42 => RampVersion(ramp),
        43 => RetireVersion(version),
        60 => StorePart(part),
        100 => RememberCall(call),
        111 => ChangeRun[RunAction::Delete](change),
        130 => SendRequest(request),
        131 => WithdrawRequest(request),
        132 => Emit(emit),
        140 => RepairEntity(repair),
        141 => SettleOutgoing(settled),
        170 => ChangeDeadLetters(settled),
        150 => SetShare(share),
        190 => PauseWorkflow(pause),
        200 => MarkCause(mark),
    }

    LeaderCommand {
        31 => RunSchedule(run),
        32 => GrantLease(grant),
        33 => AdmitWaiters(admit),
        _ => ExpireLeases(expire),
        37 => FireDue { 1 => up_to, 2 => max_runs },
        38 => Repair(run),
        39 => CollectExpiredRuns(collect),
        70 => TidyLimits({ 1 => limits }),
        110 => JumpClock(to),
        201 => RecordDurations(record),
    }

    ExpireLeases {
        34 => Session { 1 => session, 2 => max_runs },
        35 => Attempt { 1 => work, 2 => fence },
        36 => Drive { 1 => run, 2 => fence },
    }
}

message! {
    Start {
        1 => run,
        2 => workflow,
        3 => input,
        4 => digest,
        5 => at,
        6 => timeout,
        7 => if_ended,
        8 => signal,
        9 => attributes,
        10 => parent,
        11 => request,
        12 => value_digest,
        _ => order,
        90 => warnings,
    }
    Warning { 1 => left_out, 2 => reason }
    Signal { 1 => run, 2 => name, 3 => id, 4 => payload }
    SendRequest { 1 => run, 2 => name, 3 => id, 4 => input, 5 => digest, 6 => start, 7 => sender, 8 => entity, 9 => parent }
    WithdrawRequest { 1 => run, 2 => id, 3 => try_number }
    AnswerWait { 1 => run, 2 => token, 3 => by, 4 => payload, _ => kind }
    ChangeRun { 1 => run, 2 => reason, 3 => request, _ => choice }
    RetryNow { 1 => run, 2 => step, 3 => request }
    CompleteStep {
        1 => run,
        _ => step,
        _ => outcome,
        6 => by,
        7 => reason,
        8 => request,
    }
    SetSetting { 1 => name, 2 => value, 3 => request, 4 => partitions }
    RememberCall { 1 => name, 2 => request, 3 => digest, 4 => reply }
    MoveRun { 1 => run, 2 => version, 3 => generation, 4 => journal_rows, 5 => request, 120 => option }
    RestartRun { 1 => run, _ => from, 4 => request }
    PauseWorkflow { 1 => workflow, 2 => is_paused, 3 => request }
    RampVersion { 1 => workflow, 2 => version, 3 => percent, 4 => request }
    RetireVersion { 1 => workflow, 2 => version, 3 => request }
    Deploy { 1 => workflow, 2 => version, 3 => request }
    SetLimit { 1 => name, 2 => spec, 3 => request }
}

numbered! {
    IfEnded { 1 => ReturnResult, 2 => Reject, 3 => NewGeneration, 4 => RetryFailed }
    MoveOption { 1 => AtFold, 2 => AcceptData, 3 => AcceptOutcomes }
}

one_of! {
    AnswerKind { 5 => Failure { 1 => code, 2 => message }, 6 => Heartbeat {} }
    StepSelector { 2 => Name(name), 3 => Entry(entry) }
    StatedOutcome { 4 => Done(output), 5 => Failed { 1 => code, 2 => message } }
}

// The commands of workers.
message! {
    Advance {
        1 => run,
        2 => fence,
        3 => number,
        4 => seen,
        5 => results,
        6 => operations,
        7 => free_slots,
        _ => failure,
        10 => protocol,
        11 => unreadable,
        12 => more,
        90 => warnings,
        120 => receives,
        121 => upgrades,
        180 => has_had_effect,
    }
    StepKey { 1 => scope, 2 => name, 3 => occurrence }
    StepResult { 1 => operation, 2 => fence, 3 => outcome, 4 => traceback, 5 => has_read_key }
    Report { 1 => run, 2 => result }
    Progress { 1 => run, 2 => operation, 3 => fence, 4 => progress }
    SaveValue { 1 => run, 2 => operation, 3 => fence, 4 => number, 5 => value }
    Emit { 1 => run, 2 => operation, 3 => fence, 4 => number, 5 => stream, 6 => pieces }
    StorePart { 1 => run, 2 => payload, 3 => number, 4 => bytes, 5 => of_client }
    ReturnLeases { 1 => runs, 2 => steps, 3 => unbegun, 4 => rest_of, 5 => stopped }
}

one_of! {
    WorkflowFailure {
        8 => Diverged { 1 => key, 2 => expected, 3 => got },
        9 => Panicked(text),
    }

    AttemptOutcome {
        1 => Done(output),
        2 => Retryable { 1 => message, 2 => after, 3 => not_yet },
        3 => Terminal { 1 => code, 2 => message },
        4 => Throttled { 1 => limit, 2 => after, 3 => message },
        5 => Panicked(text),
        6 => Stopped {},
        7 => Absent {},
        8 => Unsure(why),
    }
}

message! {
    Operation { 1 => number, 2 => key, 3 => digest, _ => kind }
    Withdrawal { 1 => operations, 2 => waits, 3 => children }
    ChildSpec {
        1 => run,
        2 => workflow,
        3 => input,
        4 => detached,
        5 => parent,
        6 => refusal,
        7 => timeout,
    }
    ChildRefusal { 1 => code, 2 => message }
    MapSpec { 1 => step, 2 => items, 3 => in_flight_max, 4 => settle, 5 => enough, 6 => tolerated, 190 => inherited_keys }
    Fallible { 1 => heartbeat }
    StepSpec {
        1 => step,
        2 => queue,
        3 => input,
        4 => retry,
        5 => timeout,
        6 => heartbeat,
        7 => limits,
        8 => certainty,
        9 => undo,
        10 => inline,
        11 => output_shape,
        100 => key_name,
        101 => request,
        110 => movable,
        190 => inherited_key,
    }
    RetryPolicy {
        1 => initial,
        2 => factor_percent,
        3 => cap,
        4 => max_attempts,
        5 => give_up_after,
        6 => give_up,
        7 => without_jitter,
    }
}

one_of! {
    OperationKind {
        4 => Step(spec),
        _ => Timer(timer),
        7 => Wait {
            1 => signal,
            2 => timeout,
            3 => ask,
            4 => token,
            5 => yes_or_no,
            6 => shape,
            7 => fallible,
        },
        8 => Record(value),
        9 => Publish { 1 => view, 2 => value },
        10 => Complete(output),
        11 => Fail { 1 => code, 2 => message },
        12 => SetAttribute { 1 => name, _ => value },
        50 => Child(spec),
        60 => Withdraw(withdrawal),
        61 => UndoTo(mark),
        70 => Map(spec),
        71 => Fold(state),
        80 => Receive { 1 => names, 2 => timeout },
        81 => Reply { 1 => id, _ => reply },
        82 => Emit { 1 => stream, 2 => pieces },
        100 => Handle(request),
        101 => Commit(commit),
    }
    RequestReply { 2 => Value(value), 3 => Refusal { 1 => code, 2 => message } }
    TimerSpec { 5 => After(span), 6 => At(time) }
}

numbered! {
    GiveUp { 1 => Pause, 2 => Fail, 3 => Compensate }
}

// The commands of leaders.
message! {
    GrantLease { 1 => work, 2 => session, 3 => free_slots }
    AdmitWaiters { 1 => limit, 2 => waiters }
    CollectExpiredRuns {
        1 => completed_before,
        2 => failed_before,
        3 => ids_before,
        4 => max_runs,
        5 => of_workflows,
    }
    WorkflowCutoff { 1 => class, 2 => workflow, 3 => before }
}

message! {
    (Name, RequestId, Bytes) as (name, id, payload) { 1 => name, 2 => id, 3 => payload }
    (Name, Attribute) as (name, value) { 1 => name, _ => value }
    (Name, Version) as (name, version) { 1 => name, 2 => version }
    (LimitName, LimitSpec) as (name, spec) { 1 => name, 2 => spec }
    (OperationNo, String) as (operation, why) { 1 => operation, 2 => why }
    (OperationNo, Vec<Name>) as (operation, names) { 1 => operation, 2 => names }
    (RunId, Fence) as (run, fence) { 1 => run, 2 => fence }
    (RunId, OperationNo, Fence) as (run, operation, fence) { 1 => run, 2 => operation, 3 => fence }
}

impl Part for Attribute {
    fn read(value: &mut Option<Self>, number: u32, field: Field<'_>) -> Result<(), DecodeError> {
        *value = Some(match number {
            2 => Self::Flag(bool::read(field)?),
            3 => Self::Number(field.number()?.cast_signed()),
            4 => {
                let text = Self::text(field.text()?);
                text.map_err(|bad| DecodeError::new("attribute", bad.to_string()))?
            }
            _ => return Ok(()),
        });
        Ok(())
    }

    fn write(&self, out: &mut Writer) {
        match self {
            Self::Flag(flag) => out.uint(2, *flag),
            Self::Number(number) => out.uint(3, number.cast_unsigned()),
            Self::Text(text) => text.write(4, out),
        }
    }
}

/// Starts, open runs and finished runs have the same fields for it.
impl Part for RunOrder {
    fn read(order: &mut Option<Self>, number: u32, field: Field<'_>) -> Result<(), DecodeError> {
        let order = order.get_or_insert_default();
        match number {
            77 => order.handles_trouble = Value::read(field)?,
            78 => order.overlap = Value::read(field)?,
            79 => order.tenant = Value::read(field)?,
            80 => order.serial_key = Value::read(field)?,
            81 => order.priority = Value::read(field)?,
            _ => {}
        }
        Ok(())
    }

    fn write(&self, out: &mut Writer) {
        out.field(77, &self.handles_trouble);
        out.field(78, &self.overlap);
        out.field(79, &self.tenant);
        out.field(80, &self.serial_key);
        out.field(81, &self.priority);
    }

    fn if_missing() -> Option<Self> {
        Some(Self::default())
    }
}

impl Part for RestartPoint {
    fn read(from: &mut Option<Self>, number: u32, field: Field<'_>) -> Result<(), DecodeError> {
        let mut step = None;
        Part::read(&mut step, number, field)?;
        if let Some(step) = step {
            *from = Some(Self::Step(step));
        } else if number == 5 {
            *from = Some(Self::Failure);
        } else if number == 120 {
            *from = Some(Self::EarlierFailure);
        }
        Ok(())
    }

    fn write(&self, out: &mut Writer) {
        match self {
            Self::Beginning => {}
            Self::Step(step) => Part::write(step, out),
            Self::Failure => out.uint(5, true),
            Self::EarlierFailure => out.uint(120, true),
        }
    }

    fn if_missing() -> Option<Self> {
        Some(Self::Beginning)
    }
}

impl Message for Attach {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "attach", {
            1 => session,
            2 => process,
            3 => worker,
            4 => queue,
            5 => workflows,
            6 => steps,
            7 => limits,
            8 => slots,
            9 => protocol,
            10 => shapes,
            100 => entities,
            110 => capacity,
            200 => build
        });
        let mut shapes: Vec<String> = shapes;
        if shapes.iter().all(String::is_empty) {
            shapes.clear(); // as `write_fields` does
        }
        Ok(Self {
            session,
            process,
            worker,
            queue,
            workflows,
            shapes,
            steps,
            limits,
            slots,
            capacity,
            protocol,
            entities,
            build,
        })
    }

    fn write_fields(&self, out: &mut Writer) {
        out.field(1, &self.session);
        out.field(2, &self.process);
        out.field(3, &self.worker);
        out.field(4, &self.queue);
        out.field(5, &self.workflows);
        out.field(6, &self.steps);
        out.field(7, &self.limits);
        out.field(8, &self.slots);
        out.field(9, &self.protocol);
        // Shapes are matched to workflows by their position, so empty ones are written, too. If all of
        // them are empty, the field is left out.
        if self.shapes.iter().any(|shape| !shape.is_empty()) {
            out.field(10, &self.shapes);
        }
        out.field(100, &self.entities);
        out.field(110, &self.capacity);
        out.field(200, &self.build);
    }
}

message! {
    Capacity { 1 => total, 2 => share, 3 => stopping }
    Share { 1 => places, 2 => number }
    SetShare { 1 => session, 2 => share }
}

impl Message for LimitSpec {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "limit", { 1 => count, 2 => per, 3 => burst, 4 => concurrency, 5 => share });
        let count: Option<u32> = count;
        Ok(Self {
            rate: count.map(|count| (count, per)),
            burst,
            concurrency,
            share,
        })
    }

    fn write_fields(&self, out: &mut Writer) {
        let (count, per) = self.rate.unzip();
        out.field(1, &count);
        out.field(2, &per.unwrap_or_default());
        out.field(3, &self.burst);
        out.field(4, &self.concurrency);
        out.field(5, &self.share);
    }
}

message! {
    LimitShare { 1 => partition, 2 => partitions }
}

impl Message for Certainty {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "certainty", { 1 => mode, 2 => probe });
        match mode {
            1_u32 => Ok(Self::AtLeastOnce),
            2 => Ok(Self::AtMostOnce),
            3 => Ok(Self::Reconcile(required(probe, "certainty")?)),
            other => {
                let reason = format!("unknown mode {other}");
                Err(DecodeError::new("certainty", reason))
            }
        }
    }

    fn write_fields(&self, out: &mut Writer) {
        match self {
            Self::AtLeastOnce => out.uint(1, 1_u32),
            Self::AtMostOnce => out.uint(1, 2_u32),
            Self::Reconcile(probe) => {
                out.uint(1, 3_u32);
                out.field(2, probe);
            }
        }
    }
}

impl Message for Work {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "work", { 1 => run, 2 => kind, 3 => operation });
        match kind {
            1_u32 => Ok(Self::Run(run)),
            2 => Ok(Self::Step(run, operation)),
            3 => Ok(Self::Undo(run, operation)),
            other => Err(DecodeError::new("work", format!("unknown kind {other}"))),
        }
    }

    fn write_fields(&self, out: &mut Writer) {
        let (kind, operation) = match self {
            Self::Run(_) => (1_u32, OperationNo(0)),
            Self::Step(_, operation) => (2, *operation),
            Self::Undo(_, operation) => (3, *operation),
        };
        out.field(1, self.run());
        out.field(2, &kind);
        out.field(3, &operation);
    }
}
