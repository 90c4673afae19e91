//! The table of client commands: what each of them changes, how the audit log calls it, and how a repeat is recognized.
//!
//! Who may send a command follows from the route, because a node decides that before it reads the request:
//! `node/src/api/access/permissions.rs`.

use std::borrow::Cow;

use crate::{
    commands::{calls::idempotency::digest, starts::change_schedule::digest_of},
    entry::{
        AnswerKind, ChangeDeadLetters, ChangePeople, ChangeRun, ChangeSchedule, Choice,
        ClientCommand, CompleteStep, EntityRepair, KeyChange, LetterAction, LimitSpec, MarkCause,
        MoveRun, PauseWorkflow, PeopleChange, RampVersion, RepairEntity, RestartRun, RetryNow,
        ScheduleChange, SetLimit, StatedOutcome,
    },
    ids::{Digest, Name, RequestId, RunId, Version},
    large_payload,
    values::{cause_mark::Mark, cluster_call::ClusterPart},
};

impl ClientCommand {
    /// The row of a command. Its words and digests must not change, because replicas of all releases have to store the
    /// same ones.
    #[rustfmt::skip] // so that most rows have one line
    pub fn info(&self) -> CommandInfo<'_> {
        match self {
            // Clients start and change runs. The key of a start depends on the feature level: see `commands/starts/start.rs`.
            Self::Start(start) => of_run("start", &start.run).recorded(start.workflow.as_str()).starts_runs(),
            Self::Signal(signal) => of_run("signal", &signal.run).recorded(signal.name.as_str()),
            // An entity gets requests without end, and its audit records would never expire.
            Self::SendRequest(send) if send.start.is_some() => of_run("request", &send.run).starts_runs(),
            Self::SendRequest(send) => of_run("request", &send.run),
            Self::WithdrawRequest(withdrawal) => of_run("withdraw-request", &withdrawal.run),
            Self::AnswerWait(beat) if beat.kind == Some(AnswerKind::Heartbeat) => of_run("heartbeat", &beat.run),
            Self::AnswerWait(answer) => of_run("answer", &answer.run).recorded(answer.by.as_str()),
            Self::ChangeRun(action, change) => of_change(*action, change),
            Self::RepairEntity(repair) => of_repair(repair),
            Self::ChangeDeadLetters(change) => of_dead_letters(change),
            Self::SettleOutgoing(settled) => of_run("settle-outgoing", &settled.sender),
            Self::RetryNow(retry) => of_retry(retry),
            Self::CompleteStep(completion) => of_completed_step(completion),
            Self::RestartRun(restart) => of_restart(restart).starts_runs(),
            Self::MoveRun(moved) => of_move(moved),

            // Operators change the cluster.
            Self::Deploy(deploy) => of_workflow("deploy", &deploy.workflow)
                .with_version(deploy.version, CallKind::Deploy, &deploy.request),
            Self::RetireVersion(retire) => of_workflow("retire-version", &retire.workflow)
                .with_version(retire.version, CallKind::RetireVersion, retire.request.as_ref()).frees_space(),
            Self::RampVersion(ramp) => of_ramp(ramp),
            Self::PauseWorkflow(pause) => of_pause(pause).frees_space(),
            Self::MarkCause(mark) => of_mark(mark),
            Self::SetLimit(set) => of_limit(set).frees_space(),
            Self::SetSetting(set) => of_part("set-setting", ClusterPart::Setting(set.name.clone()))
                .recorded(set.value.as_str())
                .once(CallKind::SetSetting, &set.request, &[set.value.as_bytes()]).frees_space(),
            Self::ChangeKeys(change) => of_keys(change),
            Self::ChangeSchedule(change) => of_schedule(change),

            // Nodes have made these changes already.
            Self::RecordChange(text) => of_other("change-cluster").recorded(text.as_str()).frees_space(),
            Self::RememberCall(call) => of_part("remember-call", ClusterPart::NodeChange(call.name.clone()))
                .with_key(CallKind::NodeChange, &call.request, call.digest).frees_space(),

            // Workers do their work. Fences say what counts, and the journal has the results.
            Self::Attach(_) => of_other("attach"),
            Self::Advance(advance) => of_run("advance", &advance.run),
            Self::Report(report) => of_run("report", &report.run),
            Self::Progress(progress) => of_run("progress", &progress.run),
            Self::SaveValue(save) => of_run("save-value", &save.run),
            Self::Emit(emit) => of_run("emit", &emit.run),
            Self::StorePart(part) => of_run("store-part", &part.run),
            Self::ReturnLeases(_) => of_other("return").frees_space(),
            Self::SetShare(_) => of_other("set-share").frees_space(),
            Self::Detach(_) => of_other("detach").frees_space(),
            Self::Noop(_) => of_other("noop"),
        }
    }

    /// The run that the command is about, if it is about a single one.
    pub fn run(&self) -> Option<&RunId> {
        match self.info().target {
            Target::Run(run) => Some(run),
            Target::Part(_) | Target::Other => None,
        }
    }
}

/// Whether the command with this name changes a run by hand. A limit or a schedule may have the same name as a run.
pub fn changes_run(name: &str) -> bool {
    let others = [
        "answer",
        "retry",
        "complete-step",
        "fail-step",
        "restart",
        "move",
        "replace-state",
        "refuse-request",
        "retry-dead-letters",
        "discard-dead-letters",
    ];
    others.contains(&name) || RunAction::ALL.iter().any(|action| action.name() == name)
}

/// The kinds of calls that are remembered. For each target, one idempotency key can be used once for
/// each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CallKind {
    /// With `IfEnded::ReturnResult`, only starts that have begun a run are remembered. The others change nothing.
    Start = 1,
    Cancel = 2,
    Terminate = 3,
    Pause = 4,
    Resume = 5,
    Retry = 6,
    CompleteStep = 7,
    Move = 8,
    Restart = 9,
    ReplaceState = 10,
    RefuseRequest = 11,
    SetLimit = 20,
    SetSetting = 21,
    Deploy = 22,
    RampVersion = 23,
    RetireVersion = 24,
    CreateSchedule = 25,
    PauseSchedule = 26,
    ResumeSchedule = 27,
    TriggerSchedule = 28,
    BackfillSchedule = 29,
    DeleteSchedule = 30,
    RevokeKey = 31,
    /// Nodes have made the change, and not a command.
    NodeChange = 32,
    UpdateSchedule = 33,
    PauseWorkflow = 34,
    ResumeWorkflow = 35,
    MarkCause = 36,
}

/// A change of a run that needs nothing but a reason. All layers handle these alike, so a new one needs little more
/// than its effect and its row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunAction {
    /// The run undoes its completed steps and ends.
    Cancel,
    /// The run ends at once, and nothing is undone.
    Terminate,
    Pause,
    /// Continues a paused or quarantined run.
    Resume,
    /// Deletes a finished run and its children before their retention period has passed.
    Delete,
}

impl RunAction {
    pub const ALL: &[Self] = &[
        Self::Cancel,
        Self::Terminate,
        Self::Pause,
        Self::Resume,
        Self::Delete,
    ];

    /// Its name, how a repeat is recognized, and what it does to the space of the cluster.
    #[rustfmt::skip]
    fn row(self) -> (&'static str, Option<CallKind>, Growth) {
        match self {
            Self::Cancel => ("cancel", Some(CallKind::Cancel), Growth::Relief),
            Self::Terminate => ("terminate", Some(CallKind::Terminate), Growth::Relief),
            Self::Pause => ("pause", Some(CallKind::Pause), Growth::Relief),
            Self::Resume => ("resume", Some(CallKind::Resume), Growth::Change),
            // Nothing of the run may be remembered. Its ID cannot be used again, so a repeat has no effect anyway.
            Self::Delete => ("delete", None, Growth::Relief),
        }
    }

    /// Its word on the command line, in routes and in the audit log.
    pub fn name(self) -> &'static str {
        self.row().0
    }

    pub fn command(self, change: ChangeRun) -> ClientCommand {
        ClientCommand::ChangeRun(self, change)
    }
}

fn of_change(action: RunAction, change: &ChangeRun) -> CommandInfo<'_> {
    let (name, kind, growth) = action.row();
    let choice = change.choice.map(|choice| match choice {
        Choice::SameAs(number) => format!("same as leftover {number}"),
        Choice::New => "as a new effect".to_owned(),
    });
    let reason = match choice {
        None => change.reason.clone(),
        Some(choice) if change.reason.is_empty() => choice,
        Some(choice) => format!("{choice}: {}", change.reason),
    };
    let info = CommandInfo {
        growth,
        ..of_run(name, &change.run).recorded(reason.clone())
    };
    match kind {
        Some(kind) => info.once(kind, &change.request, &[reason.as_bytes()]),
        None => info,
    }
}

fn of_retry(retry: &RetryNow) -> CommandInfo<'_> {
    let step = retry.step.as_ref().map_or("", Name::as_str);
    let arguments = [step.as_bytes()];
    of_run("retry", &retry.run)
        .recorded(step)
        .once(CallKind::Retry, &retry.request, &arguments)
}

/// The number of journal rows is no argument, because the run may have continued before a repeat.
fn of_move(moved: &MoveRun) -> CommandInfo<'_> {
    let (info, request) = (of_run("move", &moved.run), moved.request.as_ref());
    let Some(option) = moved.option else {
        return info.with_version(moved.version, CallKind::Move, request);
    };
    let detail = format!("v{}, {}", moved.version, option.words());
    info.once(CallKind::Move, request, &[detail.as_bytes()])
        .recorded(detail)
}

fn of_repair(command: &RepairEntity) -> CommandInfo<'_> {
    let RepairEntity {
        run,
        repair,
        reason,
        request,
    } = command;
    match repair {
        EntityRepair::ReplaceState { state, revision } => {
            let arguments = [
                &large_payload::stored_form(state)[..],
                &revision.to_be_bytes(),
            ];
            of_run("replace-state", run).recorded(reason.as_str()).once(
                CallKind::ReplaceState,
                request,
                &arguments,
            )
        }
        EntityRepair::RefuseRequest(id) => of_run("refuse-request", run)
            .recorded(format!("{id}: {reason}"))
            .once(CallKind::RefuseRequest, request, &[id.as_str().as_bytes()])
            .frees_space(),
    }
}

fn of_dead_letters(change: &ChangeDeadLetters) -> CommandInfo<'_> {
    let ids: Vec<&str> = change.ids.iter().map(RequestId::as_str).collect();
    let detail = match change.reason.as_str() {
        "" => ids.join(", "),
        reason => format!("{reason}: {}", ids.join(", ")),
    };
    match change.action {
        LetterAction::Retry => of_run("retry-dead-letters", &change.run).recorded(detail),
        LetterAction::Discard => of_run("discard-dead-letters", &change.run)
            .recorded(detail)
            .frees_space(),
    }
}

fn of_restart(restart: &RestartRun) -> CommandInfo<'_> {
    let from = restart.from.to_string();
    let arguments = [from.as_bytes()];
    of_run("restart", &restart.run)
        .once(CallKind::Restart, &restart.request, &arguments)
        .recorded(from)
}

fn of_completed_step(completion: &CompleteStep) -> CommandInfo<'_> {
    let step = completion.step.to_string();
    let (name, kind, code, text): (_, &[u8], &[u8], &[u8]) = match &completion.outcome {
        StatedOutcome::Done(output) => ("complete-step", b"done", b"", output),
        StatedOutcome::Failed { code, message } => {
            let (code, message) = (code.as_bytes(), message.as_bytes());
            ("fail-step", b"failed", code, message)
        }
    };
    let (by, reason) = (completion.by.as_bytes(), completion.reason.as_bytes());
    let arguments = [step.as_bytes(), kind, code, text, by, reason];
    of_run(name, &completion.run)
        .once(CallKind::CompleteStep, &completion.request, &arguments)
        .recorded(step)
}

fn of_ramp(ramp: &RampVersion) -> CommandInfo<'_> {
    let (version, percent) = (ramp.version.0.to_be_bytes(), ramp.percent.to_be_bytes());
    let arguments = [&version[..], &percent[..]];
    of_workflow("ramp-version", &ramp.workflow)
        .recorded(format!("v{} for {} %", ramp.version, ramp.percent))
        .once(CallKind::RampVersion, ramp.request.as_ref(), &arguments)
}

fn of_pause(pause: &PauseWorkflow) -> CommandInfo<'_> {
    let (name, kind) = if pause.is_paused {
        ("pause-workflow", CallKind::PauseWorkflow)
    } else {
        ("resume-workflow", CallKind::ResumeWorkflow)
    };
    of_workflow(name, &pause.workflow)
        .recorded("")
        .once(kind, pause.request.as_ref(), &[])
}

fn of_mark(command: &MarkCause) -> CommandInfo<'_> {
    let mark = command.mark.map_or("none", Mark::name);
    let detail = format!("{}: {mark}", command.cause);
    of_workflow("mark-cause", &command.workflow)
        .once(
            CallKind::MarkCause,
            command.request.as_ref(),
            &[detail.as_bytes()],
        )
        .recorded(detail)
}

fn of_limit(set: &SetLimit) -> CommandInfo<'_> {
    let (count, per) = set.spec.reduced_rate();
    let concurrency = set.spec.concurrency.unwrap_or_default();
    let (count, per) = (count.to_be_bytes(), per.to_be_bytes());
    let (burst, concurrency) = (set.spec.burst.to_be_bytes(), concurrency.to_be_bytes());
    let mut arguments = vec![&count[..], &per[..], &burst[..], &concurrency[..]];
    // Left out unless it was chosen, so that earlier calls keep their digests.
    arguments.extend(set.spec.share.map(|_| &b"whole cluster"[..]));
    of_part("set-limit", ClusterPart::Limit(set.name.clone()))
        .recorded(describe_limit(&set.spec))
        .once(CallKind::SetLimit, &set.request, &arguments)
}

fn describe_limit(spec: &LimitSpec) -> String {
    let rate = spec.rate.map(|(count, per)| {
        let (per_ms, burst) = (per.0, spec.burst);
        format!("{count} in {per_ms} ms, burst {burst}")
    });
    let concurrency = spec.concurrency.map(|count| format!("{count} at a time"));
    let scope = spec.share.map(|_| "for the whole cluster".to_owned());
    let parts: Vec<String> = rate.into_iter().chain(concurrency).chain(scope).collect();
    if parts.is_empty() {
        "removed".to_owned()
    } else {
        parts.join(", ")
    }
}

fn of_keys(change: &KeyChange) -> CommandInfo<'_> {
    match change {
        KeyChange::Create(new) => of_part("create-key", ClusterPart::ApiKey(new.name.clone()))
            .recorded(new.role.to_string()),
        KeyChange::Revoke { name, request } => {
            of_part("revoke-key", ClusterPart::ApiKey(name.clone()))
                .recorded("")
                .once(CallKind::RevokeKey, request.as_ref(), &[])
                .frees_space()
        }
        KeyChange::MarkUsed(_) => of_other("mark-keys-used"),
        KeyChange::People(people) => of_people(people),
    }
}

/// People have to sign in before they can free space, and must lose their access even if disks are full.
fn of_people(command: &ChangePeople) -> CommandInfo<'_> {
    let (name, detail) = match &command.change {
        PeopleChange::Grant(role) => ("grant-role", role.to_string()),
        PeopleChange::Revoke(group) => ("revoke-role", group.clone()),
        PeopleChange::SignIn(sign_in) => ("sign-in", sign_in.groups.join(", ")),
        PeopleChange::SignOut(_) => ("sign-out", String::new()),
        PeopleChange::EndSessions { person } => (
            "end-sessions",
            person.as_deref().unwrap_or("everybody").to_owned(),
        ),
    };
    let arguments = [name.as_bytes(), detail.as_bytes()];
    of_part(name, ClusterPart::Setting(Name::from_stored("people")))
        .once(CallKind::SetSetting, command.request.as_ref(), &arguments)
        .recorded(detail)
        .frees_space()
}

/// Times that the node has computed are no arguments, because they differ when the call is repeated.
fn of_schedule(command: &ChangeSchedule) -> CommandInfo<'_> {
    let (change, request) = (&command.change, command.request.as_ref());
    let part = ClusterPart::Schedule(Name::from_stored(change.schedule()));
    match change {
        ScheduleChange::Create(new) => of_part("create-schedule", part)
            .recorded(new.spec.start.workflow.as_str())
            .with_key(CallKind::CreateSchedule, request, digest_of(&new.spec)),
        ScheduleChange::Update(update) => {
            let (kind, digest) = match update.changes {
                Some(changes) => (CallKind::UpdateSchedule, changes),
                None => (CallKind::CreateSchedule, digest_of(&update.spec)),
            };
            of_part("update-schedule", part)
                .recorded(update.spec.start.workflow.as_str())
                .with_key(kind, request, digest)
        }
        ScheduleChange::Pause { reason, .. } => of_part("pause-schedule", part)
            .recorded(reason.as_str())
            .once(CallKind::PauseSchedule, request, &[reason.as_bytes()])
            .frees_space(),
        ScheduleChange::Resume { .. } => {
            let info = of_part("resume-schedule", part).recorded("");
            info.once(CallKind::ResumeSchedule, request, &[])
        }
        ScheduleChange::Request { times, range, .. } => {
            let info = of_part("run-schedule", part).starts_runs();
            let info = match range {
                Some((from, to)) => {
                    let arguments = [&from.0.to_be_bytes()[..], &to.0.to_be_bytes()[..]];
                    info.once(CallKind::BackfillSchedule, request, &arguments)
                }
                None => {
                    let time = times.first().map_or(0, |time| time.at.0);
                    info.once(CallKind::TriggerSchedule, request, &[&time.to_be_bytes()])
                }
            };
            info.recorded(match &times[..] {
                [first, .., last] => format!("{} times, {first} to {last}", times.len()),
                [time] => time.to_string(),
                [] => String::new(),
            })
        }
        ScheduleChange::Delete(_) => of_part("delete-schedule", part)
            .recorded("")
            .once(CallKind::DeleteSchedule, request, &[])
            .frees_space(),
    }
}

/// What applies to a client command besides its effect.
#[derive(Debug)]
pub struct CommandInfo<'a> {
    pub target: Target<'a>,
    /// The word for the command in the audit log and in the tap.
    pub name: &'static str,
    /// What the audit log says besides. `None` if it does not contain such commands.
    pub detail: Option<Cow<'a, str>>,
    /// `None` if the caller has sent no key, or if the command itself says whether it counts, as signals do with their
    /// ids and answers with their tokens.
    pub key: Option<CallKey>,
    pub growth: Growth,
}

#[derive(Debug)]
pub enum Target<'a> {
    Run(&'a RunId),
    Part(ClusterPart),
    /// Something without a name, or several runs.
    Other,
}

impl Target<'_> {
    /// The name of what is changed. May be empty.
    pub fn name(&self) -> &str {
        match self {
            Self::Run(run) => run.as_str(),
            Self::Part(part) => part.name(),
            Self::Other => "",
        }
    }
}

/// An idempotency key, with what it was used for.
#[derive(Debug, Clone)]
pub struct CallKey {
    pub request: RequestId,
    pub kind: CallKind,
    /// The digest of the arguments.
    pub digest: Digest,
}

/// What a command does to the space that the cluster needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Growth {
    /// It starts runs, which need space until their retention period has passed.
    NewRuns,
    Change,
    /// It ends work, deletes something or lets it be deleted earlier. Without such commands, nobody could free space.
    Relief,
}

fn of_run<'a>(name: &'static str, run: &'a RunId) -> CommandInfo<'a> {
    CommandInfo::new(name, Target::Run(run))
}

fn of_workflow(name: &'static str, workflow: &Name) -> CommandInfo<'static> {
    of_part(name, ClusterPart::Workflow(workflow.clone()))
}

fn of_part(name: &'static str, part: ClusterPart) -> CommandInfo<'static> {
    CommandInfo::new(name, Target::Part(part))
}

fn of_other(name: &'static str) -> CommandInfo<'static> {
    CommandInfo::new(name, Target::Other)
}

impl<'a> CommandInfo<'a> {
    fn new(name: &'static str, target: Target<'a>) -> Self {
        Self {
            target,
            name,
            detail: None,
            key: None,
            growth: Growth::Change,
        }
    }

    /// The audit log contains the command, with this detail.
    fn recorded(self, detail: impl Into<Cow<'a, str>>) -> Self {
        let detail = Some(detail.into());
        Self { detail, ..self }
    }

    /// A repeat with the same key and the same arguments has no effect.
    fn once<'k>(
        self,
        kind: CallKind,
        request: impl Into<Option<&'k RequestId>>,
        arguments: &[&[u8]],
    ) -> Self {
        self.with_key(kind, request, digest(arguments))
    }

    /// The command is about this version.
    fn with_version<'k>(
        self,
        version: Version,
        kind: CallKind,
        request: impl Into<Option<&'k RequestId>>,
    ) -> Self {
        let number = version.0.to_be_bytes();
        self.recorded(format!("v{version}"))
            .once(kind, request, &[&number[..]])
    }

    fn with_key<'k>(
        self,
        kind: CallKind,
        request: impl Into<Option<&'k RequestId>>,
        digest: Digest,
    ) -> Self {
        let key = request.into().map(|request| CallKey {
            request: request.clone(),
            kind,
            digest,
        });
        Self { key, ..self }
    }

    fn starts_runs(self) -> Self {
        let growth = Growth::NewRuns;
        Self { growth, ..self }
    }

    fn frees_space(self) -> Self {
        let growth = Growth::Relief;
        Self { growth, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        entry::{ScheduledTime, StepSelector},
        ids::{LimitName, OperationNo},
        time::{Millis, Timestamp},
    };

    fn key() -> RequestId {
        RequestId::from_stored("r")
    }

    fn set_limit(spec: LimitSpec) -> ClientCommand {
        ClientCommand::SetLimit(SetLimit {
            name: LimitName::from_stored("stripe"),
            spec,
            request: key(),
        })
    }

    fn request_runs(times: &[u64]) -> ClientCommand {
        let times = times.iter().map(|at| ScheduledTime {
            at: Timestamp(*at),
            offset_min: 0,
        });
        ClientCommand::ChangeSchedule(ChangeSchedule {
            change: ScheduleChange::Request {
                schedule: Name::from_stored("report"),
                times: times.collect(),
                range: None,
                must_be_new: false,
            },
            request: Some(key()),
        })
    }

    /// What rows contain of a command: its audit record, and the digest that recognizes a repeat.
    fn stored(command: &ClientCommand) -> (String, u64) {
        let info = command.info();
        let detail = info.detail.as_deref().expect("such changes are recorded");
        let record = format!("{}|{}|{detail}", info.name, info.target.name());
        (record, info.key.map_or(0, |key| key.digest.0))
    }

    #[test]
    fn all_releases_store_the_same_of_a_change_of_the_cluster() {
        let ramp = ClientCommand::RampVersion(RampVersion {
            workflow: Name::from_stored("order"),
            version: Version(2),
            percent: 10,
            request: Some(key()),
        });
        let limit = set_limit(LimitSpec {
            rate: Some((10, Millis(1_000))),
            burst: 20,
            concurrency: Some(5),
            share: None,
        });
        let expected = [
            (
                ramp,
                "ramp-version|order|v2 for 10 %",
                879_195_529_218_606_307,
            ),
            (
                limit,
                "set-limit|stripe|10 in 1000 ms, burst 20, 5 at a time",
                12_100_453_930_751_081_909,
            ),
            (
                request_runs(&[60_000]),
                "run-schedule|report|1970-01-01T00:01:00+00:00",
                18_123_726_025_162_671_684,
            ),
        ];
        for (command, record, digest) in expected {
            assert_eq!(stored(&command), (record.to_owned(), digest));
        }
        let (removed, _) = stored(&set_limit(LimitSpec::default()));
        assert_eq!(removed, "set-limit|stripe|removed");
        let (several, _) = stored(&request_runs(&[0, 60_000]));
        let times = "2 times, 1970-01-01T00:00:00+00:00 to 1970-01-01T00:01:00+00:00";
        assert_eq!(several, format!("run-schedule|report|{times}"));
    }

    #[test]
    fn all_releases_store_the_same_of_a_change_of_a_run() {
        let run = RunId::from_stored("order-1");
        let pause = RunAction::Pause.command(ChangeRun {
            run: run.clone(),
            reason: "lunch".to_owned(),
            request: key(),
            choice: None,
        });
        let expected = "pause|order-1|lunch".to_owned();
        assert_eq!(stored(&pause), (expected, 17_817_354_696_257_337_403));
        let completion = ClientCommand::CompleteStep(CompleteStep {
            run,
            step: StepSelector::Entry(OperationNo(3)),
            outcome: StatedOutcome::Failed {
                code: "DECLINED".to_owned(),
                message: "no money".to_owned(),
            },
            by: "mia".to_owned(),
            reason: "called".to_owned(),
            request: key(),
        });
        let expected = "fail-step|order-1|#3".to_owned();
        assert_eq!(stored(&completion), (expected, 10_166_865_828_206_407_685));
    }
}
