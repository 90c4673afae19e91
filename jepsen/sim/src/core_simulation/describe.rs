//! Describes a history as text: the commands with their replies, and what nodes and workers did.

use std::fmt::Write as _;

use holdfast_scheduler::{
    entry::{
        Advance, Attach, Body, ChangeRun, ClientCommand, Command, Commit, Emit, ExpireLeases,
        LeaderCommand, MoveRun, OperationKind, RampVersion, RestartPoint, RestartRun,
        RetireVersion, ReturnLeases, RunAction, SaveValue, ScheduleChange, SendRequest, Start,
        StepResult, StepSpec, Work,
    },
    ids::{LimitName, Name},
    reply::Reply,
    rows::{Key, Row},
};

use super::{Event, Violation, group::AppliedEntry, nodes::NodeEvent, play_without_checks, replay};

/// Replays events and describes them, with the violation if it occurs again.
pub fn describe_history(events: &[Event], replay_every: usize) -> (String, Option<Violation>) {
    let (violation, history) = replay(events, replay_every);
    let mut entries = history.group.log.iter();
    let mut text = String::new();
    for event in events {
        match event {
            Event::Apply { index, .. } => match entries.next() {
                Some(entry) => add_entry(&mut text, entry),
                None => add_line(&mut text, &format!("{index:>4}  was not applied")),
            },
            Event::Restart => add_line(&mut text, "      the process restarts from a snapshot"),
            Event::Node(event) => {
                add_line(&mut text, &format!("      {}", describe_node_event(event)));
            }
        }
    }
    if let Some(violation) = &violation {
        add_line(&mut text, &format!("\n{violation}"));
    }
    (text, violation)
}

/// Describes all entries of a seed, and the state of each run at the end.
pub fn describe_seed(seed: u64) -> String {
    let (violation, history) = play_without_checks(seed);
    let mut text = String::new();
    for entry in &history.group.log {
        add_entry(&mut text, entry);
    }
    for (key, row) in history.group.rows().iter() {
        let state = match (key, row) {
            (Key::Run(id), Row::Run(run)) => {
                let (status, open) = (run.status(), run.open.len());
                format!("run {id}: {status:?}, {open} open operations")
            }
            (Key::Finished(id), Row::Finished(run)) => {
                format!("run {id}: {:?}", run.end.status())
            }
            _ => continue,
        };
        add_line(&mut text, &state);
    }
    if let Some(violation) = violation {
        add_line(&mut text, &format!("\n{violation}"));
    }
    text
}

fn add_line(text: &mut String, line: &str) {
    text.push_str(line);
    text.push('\n');
}

fn add_entry(text: &mut String, entry: &AppliedEntry) {
    let index = entry.index;
    match &entry.entry.body {
        Body::BecomeLeader(leader) => {
            let (node, anchor) = (leader.node, leader.anchor);
            add_line(
                text,
                &format!("{index:>4}  node {node} becomes leader, time {anchor}"),
            );
        }
        Body::Batch {
            epoch,
            proposed_at,
            commands,
        } => {
            let panics = if entry.panic_at_read.is_some() {
                ", the command panics"
            } else {
                ""
            };
            add_line(
                text,
                &format!("{index:>4}  time {proposed_at}, epoch {epoch}{panics}"),
            );
            for (command, reply) in commands.iter().zip(&entry.applied.replies) {
                let command = match command {
                    Command::Client(command) => describe_client_command(command),
                    Command::Leader(command) => describe_leader_command(command),
                    Command::Audited(audited) => {
                        let command = describe_client_command(&audited.command);
                        format!("{command}, by {}", audited.requester.by)
                    }
                };
                let reply = describe_reply(reply);
                add_line(text, &format!("        {command}  ->  {reply}"));
            }
        }
    }
}

fn describe_node_event(event: &NodeEvent) -> String {
    match event {
        NodeEvent::Create(count) => format!("there are {count} nodes"),
        NodeEvent::Time { node, mono_ms } => {
            format!("node {}: the monotonic clock is at {mono_ms} ms", node + 1)
        }
        NodeEvent::Tick { node } => format!("node {}: checks its timers", node + 1),
        NodeEvent::StreamOpened { node, session } => {
            format!("node {}: session {session} opens its stream", node + 1)
        }
        NodeEvent::StreamClosed { node, session } => {
            format!("node {}: session {session} closes its stream", node + 1)
        }
        NodeEvent::Heartbeat {
            node,
            session,
            number,
            ack_age_ms,
        } => format!(
            "node {}: heartbeat {number} of session {session}, {ack_age_ms} ms after the last quorum",
            node + 1
        ),
        NodeEvent::Credit {
            node,
            session,
            total,
        } => format!(
            "node {}: session {session} accepts {total} pieces of work in total",
            node + 1
        ),
        NodeEvent::Polled {
            node,
            session,
            steps,
        } => format!(
            "node {}: session {session} asks for {steps} steps",
            node + 1
        ),
        NodeEvent::Proposed { node, id, outcome } => {
            format!(
                "node {}: the result of proposal {id} is {outcome:?}",
                node + 1
            )
        }
        NodeEvent::Starting { node, run, .. } => {
            format!("node {}: the start of {run} was proposed", node + 1)
        }
        NodeEvent::Waking { node, run } => {
            format!(
                "node {}: a command was proposed that wakes {}",
                node + 1,
                run.id
            )
        }
        NodeEvent::FallBehind { node } => format!("node {}: applies no more entries", node + 1),
        NodeEvent::CatchUp { node } => format!("node {}: applies what it has missed", node + 1),
    }
}

fn describe_saved_value(save: &SaveValue) -> String {
    format!(
        "save {} as value {} of {} operation {} with fence {}",
        String::from_utf8_lossy(&save.value),
        save.number,
        save.run,
        save.operation,
        save.fence
    )
}

fn describe_start(start: &Start) -> String {
    let signal = start
        .signal
        .as_ref()
        .map(|(name, id, _)| format!(" with signal {name} {id}"));
    let rule = start.order.overlap.zip(start.order.serial_key.as_ref());
    let rule = rule.map(|(rule, key)| format!(" with rule {} on key {key}", rule.name()));
    format!(
        "start {} ({}, input {}, {:?}){}{}",
        start.run,
        start.workflow,
        start.digest,
        start.if_ended,
        rule.unwrap_or_default(),
        signal.unwrap_or_default()
    )
}

fn describe_try(number: u32) -> String {
    if number == 0 {
        return String::new();
    }
    format!(" (try {number})")
}

fn describe_request(send: &SendRequest) -> String {
    let start = send.start.as_deref().map(describe_start);
    let start = start.map(|start| format!(", with {start}"));
    format!(
        "request {} {} (input {}, {} bytes) to {}{}",
        send.name,
        send.id,
        send.digest,
        send.input.len(),
        send.run,
        start.unwrap_or_default()
    )
}

fn describe_emit(emit: &Emit) -> String {
    format!(
        "emit batch {} ({} bytes) to {} of {} operation {} with fence {}",
        emit.number,
        emit.pieces.len(),
        emit.stream,
        emit.run,
        emit.operation,
        emit.fence
    )
}

fn describe_client_command(command: &ClientCommand) -> String {
    match command {
        ClientCommand::Start(start) => describe_start(start),
        ClientCommand::SendRequest(send) => {
            let tried = send.sender.as_ref().map(|sender| sender.this_try);
            describe_request(send) + &describe_try(tried.unwrap_or_default().number)
        }
        ClientCommand::WithdrawRequest(withdrawal) => {
            let (id, run) = (&withdrawal.id, &withdrawal.run);
            format!("withdraw request {id} to {run}") + &describe_try(withdrawal.try_number)
        }
        ClientCommand::ChangeDeadLetters(change) => format!("{change:?}"),
        ClientCommand::RepairEntity(repair) => {
            format!("repair {}: {:?}", repair.run, repair.repair)
        }
        ClientCommand::SettleOutgoing(sent) => format!(
            "settle the request of {} with ticket {:?}: {:?}",
            sent.sender, sent.key.ticket, sent.reply
        ),
        ClientCommand::Emit(emit) => describe_emit(emit),
        ClientCommand::Signal(signal) => {
            format!("signal {} {} to {}", signal.name, signal.id, signal.run)
        }
        ClientCommand::AnswerWait(resolve) => {
            let answer = String::from_utf8_lossy(&resolve.payload);
            format!(
                "answer {answer} to token {} of {}",
                resolve.token, resolve.run
            )
        }
        ClientCommand::ChangeRun(action, change) => describe_change(*action, change),
        ClientCommand::RetryNow(retry) => format!("retry {} ({})", retry.run, retry.request),
        ClientCommand::Attach(attach) => describe_attach(attach),
        ClientCommand::Advance(advance) => describe_advance(advance),
        ClientCommand::Report(report) => {
            format!("report {}, {}", report.run, describe_result(&report.result))
        }
        ClientCommand::Progress(progress) => format!(
            "progress of {} operation {} with fence {}",
            progress.run, progress.operation, progress.fence
        ),
        ClientCommand::SaveValue(save) => describe_saved_value(save),
        ClientCommand::StorePart(part) => format!("part {} of {}", part.number, part.run),
        ClientCommand::ReturnLeases(leases) => describe_return(leases),
        ClientCommand::SetShare(set) => format!("session {} gives {:?}", set.session, set.share),
        ClientCommand::Detach(session) => format!("session {session} leaves"),
        ClientCommand::Deploy(deploy) => format!("deploy {}@v{}", deploy.workflow, deploy.version),
        ClientCommand::PauseWorkflow(pause) if pause.is_paused => {
            format!("pause {}", pause.workflow)
        }
        ClientCommand::PauseWorkflow(pause) => format!("resume {}", pause.workflow),
        ClientCommand::MarkCause(mark) => format!("mark cause {} as {:?}", mark.cause, mark.mark),
        ClientCommand::RampVersion(ramp) => describe_ramp(ramp),
        ClientCommand::RetireVersion(retire) => describe_retire(retire),
        ClientCommand::MoveRun(moved) => describe_move(moved),
        ClientCommand::RestartRun(restart) => describe_restart(restart),
        ClientCommand::SetLimit(set) => format!("set limit {} to {:?}", set.name, set.spec),
        ClientCommand::CompleteStep(settle) => {
            format!(
                "settle {} of {} ({})",
                settle.step, settle.run, settle.request
            )
        }
        ClientCommand::SetSetting(set) => format!("set setting {} to {:?}", set.name, set.value),
        ClientCommand::ChangeKeys(change) => format!("change keys: {change:?}"),
        ClientCommand::ChangeSchedule(command) => describe_schedule_change(&command.change),
        ClientCommand::RememberCall(call) => {
            format!("remember {} ({})", call.name, call.request)
        }
        ClientCommand::RecordChange(_) | ClientCommand::Noop(_) => "changes nothing".to_owned(),
    }
}

fn describe_change(action: RunAction, change: &ChangeRun) -> String {
    let (action, run, request) = (action.name(), &change.run, &change.request);
    let choice = change.choice.map(|choice| format!(": {choice:?}"));
    format!("{action} {run} ({request}){}", choice.unwrap_or_default())
}

fn describe_return(leases: &ReturnLeases) -> String {
    let begun = if leases.unbegun { "never" } else { "maybe" };
    let (runs, steps) = (&leases.runs, &leases.steps);
    let rest = leases
        .rest_of
        .map(|session| format!(", and all others of session {session}"));
    let rest = rest.unwrap_or_default();
    let stopped = &leases.stopped;
    format!("return leases {runs:?} {steps:?}{rest}, {begun} begun; stopped {stopped:?}")
}

fn describe_schedule_change(change: &ScheduleChange) -> String {
    let schedule = change.schedule();
    match change {
        ScheduleChange::Create(new) => {
            format!("create schedule {schedule}, {:?}", new.spec.overlap)
        }
        ScheduleChange::Update(update) => {
            format!(
                "update schedule {schedule}, {:?}, next at {}",
                update.spec.overlap, update.next
            )
        }
        ScheduleChange::Pause { .. } => format!("pause schedule {schedule}"),
        ScheduleChange::Resume { next, .. } => format!("resume schedule {schedule} at {next}"),
        ScheduleChange::Request { times, .. } => {
            let times: Vec<String> = times.iter().map(ToString::to_string).collect();
            format!(
                "request runs of schedule {schedule} for {}",
                times.join(", ")
            )
        }
        ScheduleChange::Delete(_) => format!("delete schedule {schedule}"),
    }
}

fn describe_ramp(ramp: &RampVersion) -> String {
    let (percent, workflow, version) = (ramp.percent, &ramp.workflow, ramp.version);
    format!("{percent} % of the new runs take {workflow}@v{version}")
}

fn describe_retire(retire: &RetireVersion) -> String {
    format!("retire {}@v{}", retire.workflow, retire.version)
}

fn describe_restart(restart: &RestartRun) -> String {
    let (run, request) = (&restart.run, &restart.request);
    match &restart.from {
        RestartPoint::Beginning => format!("restart {run} from the beginning ({request})"),
        from => format!("restart {run} from {from} ({request})"),
    }
}

fn describe_move(moved: &MoveRun) -> String {
    let (rows, generation) = (moved.journal_rows, moved.generation);
    let replayed = format!("replayed {rows} rows of generation {generation}");
    format!("move {} to v{}, {replayed}", moved.run, moved.version)
}

fn describe_advance(advance: &Advance) -> String {
    let mut text = format!(
        "advance {} with fence {}, number {}, seen {}",
        advance.run, advance.fence, advance.number, advance.seen
    );
    for result in &advance.results {
        let _ = write!(text, ", {}", describe_result(result));
    }
    for operation in &advance.operations {
        let kind = describe_operation(&operation.kind);
        let _ = write!(text, ", operation {}: {kind}", operation.number);
    }
    for (operation, _) in &advance.unreadable {
        let _ = write!(text, ", cannot read the outcome of {operation}");
    }
    if let Some(trouble) = &advance.failure {
        let _ = write!(text, ", {trouble:?}");
    }
    text
}

fn describe_attach(attach: &Attach) -> String {
    let session = match attach.session {
        Some(session) => format!("again as session {session}"),
        None => format!("to queue {}", attach.queue),
    };
    let limits = if attach.limits.is_empty() {
        String::new()
    } else {
        format!(", sets limits {:?}", attach.limits)
    };
    let capacity = attach
        .capacity
        .map_or(String::new(), |capacity| format!(", with {capacity:?}"));
    format!("{} attaches {session}{limits}{capacity}", attach.process)
}

fn describe_leader_command(command: &LeaderCommand) -> String {
    match command {
        LeaderCommand::GrantLease(grant) => format!(
            "grant {} to session {} with {} free slots",
            describe_work(&grant.work),
            grant.session,
            grant.free_slots
        ),
        LeaderCommand::AdmitWaiters(admit) => format!("admit steps at limit {}", admit.limit),
        LeaderCommand::ExpireLeases(ExpireLeases::Session {
            session,
            max_runs: at_most,
        }) => {
            format!("expire session {session}, at most {at_most} runs")
        }
        LeaderCommand::ExpireLeases(ExpireLeases::Attempt { work, fence }) => {
            format!("expire {} with fence {fence}", describe_work(work))
        }
        LeaderCommand::ExpireLeases(ExpireLeases::Drive { run, fence }) => {
            format!("expire the drive of {run} with fence {fence}")
        }
        LeaderCommand::FireDue {
            up_to,
            max_runs: at_most,
        } => {
            format!("fire what is due until {up_to}, at most {at_most} runs")
        }
        LeaderCommand::CollectExpiredRuns(collect) => format!(
            "collect runs that completed before {}, ended otherwise before {}, and ids before {}, at most {} runs; exceptions: {:?}",
            collect.completed_before,
            collect.failed_before,
            collect.ids_before,
            collect.max_runs,
            collect.of_workflows
        ),
        LeaderCommand::Repair(run) => format!("repair {run}"),
        LeaderCommand::RunSchedule(run) => match &run.passed {
            Some(passed) => format!("run schedule {}, after {}", run.schedule, passed.newest()),
            None => format!("run schedule {}", run.schedule),
        },
        LeaderCommand::JumpClock(to) => format!("jump to the time {to}"),
        LeaderCommand::RecordDurations(record) => {
            format!("record durations up to {}", record.up_to)
        }
        LeaderCommand::TidyLimits(limits) => {
            let limits: Vec<&str> = limits.iter().map(LimitName::as_str).collect();
            format!("tidy limits {limits:?}")
        }
    }
}

fn describe_work(work: &Work) -> String {
    match work {
        Work::Run(run) => format!("run {run}"),
        Work::Step(run, operation) => format!("step {operation} of {run}"),
        Work::Undo(run, operation) => format!("undo {operation} of {run}"),
    }
}

fn describe_result(result: &StepResult) -> String {
    let (operation, outcome) = (result.operation, result.outcome.name());
    format!(
        "operation {operation} {outcome} with fence {}",
        result.fence
    )
}

fn describe_operation(kind: &OperationKind) -> String {
    match kind {
        OperationKind::Step(spec) => describe_step(spec),
        OperationKind::Handle(request) => format!("handle {}", request.id),
        OperationKind::Commit(commit) => describe_commit(commit),
        OperationKind::Child(spec) => {
            let detached = if spec.detached { ", detached" } else { "" };
            format!("child {} of {}{detached}", spec.run, spec.workflow)
        }
        OperationKind::Map(spec) => format!(
            "map over {} items, {} at a time, settle {}: {}",
            spec.items,
            spec.in_flight_max,
            spec.settle,
            describe_step(&spec.step)
        ),
        OperationKind::Timer(timer) => format!("timer {timer:?}"),
        OperationKind::Wait {
            signal,
            timeout,
            token,
            ..
        } => {
            let token = token.map(|token| format!(", token {token}"));
            let token = token.unwrap_or_default();
            format!("wait for {signal}, timeout {timeout:?}{token}")
        }
        OperationKind::Receive { names, timeout } => {
            let names: Vec<&str> = names.iter().map(Name::as_str).collect();
            format!("receive {}, timeout {timeout:?}", names.join(" or "))
        }
        OperationKind::Reply { id, .. } => format!("reply to {id}"),
        OperationKind::Emit { stream, .. } => format!("emit to {stream}"),
        OperationKind::Record(_) => "record".to_owned(),
        OperationKind::Publish { .. } => "publish".to_owned(),
        OperationKind::SetAttribute { name, value } => format!("set {name} to {value}"),
        OperationKind::Withdraw(withdrawal) => {
            let all: Vec<String> = withdrawal
                .all()
                .map(|operation| operation.to_string())
                .collect();
            format!("withdraw {}", all.join(", "))
        }
        OperationKind::UndoTo(mark) => format!("undo to {mark}"),
        OperationKind::Fold(_) => "fold".to_owned(),
        OperationKind::Complete(_) => "complete".to_owned(),
        OperationKind::Fail { .. } => "fail".to_owned(),
    }
}

fn describe_commit(commit: &Commit) -> String {
    let mut text = format!("commit the state {:?}", commit.state);
    for request in &commit.requests {
        let _ = write!(text, "; {} gets {:?}", request.id, request.reply);
        for send in &request.sends {
            let _ = write!(text, " and sends {}", describe_step(send));
        }
    }
    text
}

fn describe_step(spec: &StepSpec) -> String {
    let place = match &spec.queue {
        Some(queue) => format!("step on queue {queue}"),
        None => "local step".to_owned(),
    };
    let limits: Vec<&str> = spec.limits.iter().map(LimitName::as_str).collect();
    let undo = if spec.undo.is_some() {
        ", with undo"
    } else {
        ""
    };
    let key = spec
        .key_name
        .as_ref()
        .map_or(String::new(), |name| format!(", key name {name}"));
    let Some(request) = &spec.request else {
        return format!(
            "{place}, {:?}, limits {limits:?}{undo}{key}",
            spec.certainty
        );
    };
    let time = match request.send_after {
        Some(delay) => format!("sent after {} ms", delay.0),
        None => format!("timeout {:?}", spec.timeout),
    };
    let input = String::from_utf8_lossy(&spec.input);
    format!(
        "request {} {input} to {}, {time}{undo}{key}",
        request.name, request.run
    )
}

fn describe_reply(reply: &Reply) -> String {
    match reply {
        Reply::Advanced(advanced) => {
            let grants = advanced.grants.iter();
            let grants: Vec<String> = grants
                .map(|grant| format!("{} with fence {}", grant.operation, grant.fence))
                .collect();
            let (outcome, deliveries) = (&advanced.outcome, advanced.deliveries.len());
            format!("{outcome:?}, granted {grants:?}, {deliveries} deliveries")
        }
        Reply::Merged { run, .. } => format!("merged into {run}"),
        Reply::Started {
            generation,
            version,
            created,
        } => {
            let result = if *created { "created" } else { "attached" };
            format!("{result}, generation {generation}, v{version}")
        }
        Reply::Attached { session, .. } => format!("session {session}"),
        Reply::Rejected(rejected) => format!("refused: {rejected}"),
        other => format!("{other:?}"),
    }
}
