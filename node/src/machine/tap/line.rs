//! A line of the tap, made from a log entry, its replies and its effects.
//!
//! The names and the JSON forms are those of `holdfast_jepsen::records`, which reads the lines.

use std::collections::BTreeMap;

use serde::Serialize;

use holdfast_codec::wire;
use holdfast_scheduler::{
    apply::Applied,
    effect::{Effect, Needs},
    entry::{Body, ClientCommand, Entry, Work},
    ids::{Fence, LogIndex, OperationNo, RequestId, RunId},
    reply::{Reply, Status},
    rows::{self, ReadRows, TypedRows},
    values::{ready_work::WorkClass, request::RequestOutcome},
};

use super::command::{self, AppliedCommand};

#[derive(Debug, Default, Serialize)]
pub(super) struct Line {
    pub t: u64,
    pub group: u32,
    pub index: u64,
    pub epoch: u64,
    pub in_force: u64,
    pub now: u64,
    pub commands: Vec<AppliedCommand>,
    pub events: Vec<TapEvent>,
    pub digest: String,
}

#[derive(Debug, Clone, Serialize)]
#[serde(tag = "work", rename_all = "kebab-case")]
pub(super) enum TapWork {
    Drive { run: String },
    Step { run: String, entry: u32 },
    Undo { run: String, entry: u32 },
}

impl From<&Work> for TapWork {
    fn from(work: &Work) -> Self {
        let run = work.run().to_string();
        match work {
            Work::Run(_) => Self::Drive { run },
            Work::Step(_, operation) => Self::Step {
                run,
                entry: operation.0,
            },
            Work::Undo(_, operation) => Self::Undo {
                run,
                entry: operation.0,
            },
        }
    }
}

#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(super) enum TapEvent {
    Ready {
        #[serde(flatten)]
        work: TapWork,
        needs: String,
        priority: i32,
        #[serde(skip_serializing_if = "Option::is_none")]
        tenant: Option<String>,
        exclusive: bool,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        refused_by: Vec<u64>,
    },
    WaitsForRoom {
        #[serde(flatten)]
        work: TapWork,
        session: u64,
    },
    NotReady {
        #[serde(flatten)]
        work: TapWork,
    },
    LeaseBegan {
        #[serde(flatten)]
        work: TapWork,
        session: u64,
        fence: u64,
        attempt: Option<u32>,
    },
    LeaseEnded {
        #[serde(flatten)]
        work: TapWork,
        session: u64,
        fence: u64,
    },
    Run {
        run: String,
        status: String,
    },
    SessionAttached {
        session: u64,
        process: String,
    },
    Serves {
        session: u64,
        needs: Vec<String>,
        protocol: u32,
        slots: u32,
    },
    Capacity {
        session: u64,
        total: u32,
        share: u32,
        stopping: u32,
    },
    SessionEnded {
        session: u64,
    },
    RequestSettled {
        run: String,
        request: String,
        outcome: &'static str,
    },
    Emitted {
        run: String,
    },
}

/// Describes an entry. The caller sets the time, the place and the digest of the line.
pub(super) fn describe(
    rows: &dyn ReadRows,
    at: LogIndex,
    entry: &Entry,
    applied: &Applied,
    admitted: &[(RunId, OperationNo)],
) -> Result<Line, rows::Fault> {
    let (epoch, commands) = match &entry.body {
        Body::BecomeLeader(claim) => (at.0, vec![AppliedCommand::become_leader(claim)]),
        Body::Batch {
            epoch, commands, ..
        } => {
            let commands = command::describe(rows, commands, applied, admitted)?;
            (epoch.0, commands)
        }
    };
    Ok(Line {
        epoch,
        commands,
        events: events(rows, entry, applied),
        ..Line::default()
    })
}

fn events(rows: &dyn ReadRows, entry: &Entry, applied: &Applied) -> Vec<TapEvent> {
    let attempts = attempts(applied);
    let processes = processes(entry, applied);
    let event = |effect: &Effect| match effect {
        Effect::Ready(work, ready) => Some(waiting(work.into(), &ready.class)),
        Effect::NotReady(work) => Some(TapEvent::NotReady { work: work.into() }),
        Effect::LeaseBegan {
            work,
            session,
            fence,
            ..
        } => Some(TapEvent::LeaseBegan {
            work: work.into(),
            session: session.0,
            fence: fence.number(),
            attempt: attempts.get(fence).copied(),
        }),
        Effect::LeaseEnded {
            work,
            session,
            fence,
            ..
        } => Some(TapEvent::LeaseEnded {
            work: work.into(),
            session: session.0,
            fence: fence.number(),
        }),
        Effect::RunChanged { run, status, .. } => Some(changed(run, *status)),
        Effect::SessionAttached { session, .. } => Some(TapEvent::SessionAttached {
            session: session.0,
            process: processes.get(&session.0).cloned().unwrap_or_default(),
        }),
        Effect::CapacityChanged(session, capacity) => Some(TapEvent::Capacity {
            session: session.0,
            total: capacity.total,
            share: capacity.share.places,
            stopping: capacity.stopping,
        }),
        Effect::SessionEnded(session) => Some(TapEvent::SessionEnded { session: session.0 }),
        Effect::RequestSettled { run, id } => Some(settled(rows, run, id)),
        Effect::Emitted(run) => Some(TapEvent::Emitted {
            run: run.to_string(),
        }),
        _ => None,
    };
    let effects = applied.effects.iter();
    let events = effects.flat_map(|effect| [event(effect), served_needs(effect)]);
    events.flatten().collect()
}

fn changed(run: &RunId, status: Status) -> TapEvent {
    let name = wire::status_to_wire(status).as_str_name();
    let status = name.strip_prefix("RUN_STATUS_").unwrap_or(name).to_owned();
    let run = run.to_string();
    TapEvent::Run { run, status }
}

/// The rows are those after the whole entry, in which a later command may have sent the request again.
fn settled(rows: &dyn ReadRows, run: &RunId, id: &RequestId) -> TapEvent {
    let record = rows.request(run, id).ok().flatten();
    let outcome = match record.as_ref().and_then(|record| record.outcome.as_ref()) {
        Some(RequestOutcome::Replied(_)) => "replied",
        Some(RequestOutcome::Refused { .. }) => "refused",
        Some(RequestOutcome::Withdrawn) => "withdrawn",
        Some(RequestOutcome::NotReceived(_)) | None => "not-received",
        Some(RequestOutcome::Unanswered(_) | RequestOutcome::UnansweredAtFold) => "unanswered",
    };
    TapEvent::RequestSettled {
        run: run.to_string(),
        request: id.to_string(),
        outcome,
    }
}

fn waiting(work: TapWork, class: &WorkClass) -> TapEvent {
    // Work with the same text waits for the same workers.
    let needs = match &class.needs {
        Needs::Workflow(name, version, protocol) => {
            format!("{name}@v{version}, protocol {protocol}")
        }
        Needs::Step { queue, step } => format!("{step} on {queue}"),
        Needs::Session(driver) => {
            let session = driver.0;
            return TapEvent::WaitsForRoom { work, session };
        }
    };
    TapEvent::Ready {
        work,
        needs,
        priority: class.priority.0,
        tenant: class.tenant.as_ref().map(ToString::to_string),
        exclusive: class.exclusive,
        refused_by: class.refused_by.iter().map(|session| session.0).collect(),
    }
}

fn served_needs(effect: &Effect) -> Option<TapEvent> {
    let Effect::SessionAttached {
        session,
        queue,
        workflows,
        steps,
        slots,
        protocol,
    } = effect
    else {
        return None;
    };
    let workflows = workflows
        .iter()
        .map(|(name, version)| format!("{name}@v{version}"));
    let steps = steps.iter().map(|step| format!("{step} on {queue}"));
    Some(TapEvent::Serves {
        session: session.0,
        needs: workflows.chain(steps).collect(),
        protocol: protocol.0,
        slots: *slots,
    })
}

/// The number of the attempt for each new lease of a step or an undo.
fn attempts(applied: &Applied) -> BTreeMap<Fence, u32> {
    let from_effects = applied.effects.iter().map(|effect| match effect {
        Effect::Granted { grants, .. } => grants.as_slice(),
        _ => &[],
    });
    let from_replies = applied.replies.iter().map(|reply| match reply {
        Reply::Advanced(advanced) => advanced.grants.as_slice(),
        _ => &[],
    });
    let grants = from_effects.chain(from_replies).flatten();
    grants.map(|grant| (grant.fence, grant.attempt)).collect()
}

/// The worker process of each session that has attached.
fn processes(entry: &Entry, applied: &Applied) -> BTreeMap<u64, String> {
    let Body::Batch { commands, .. } = &entry.body else {
        return BTreeMap::new();
    };
    let replies = commands.iter().zip(&applied.replies);
    replies
        .filter_map(|(command, reply)| match (command.of_client(), reply) {
            (Some(ClientCommand::Attach(attach)), Reply::Attached { session, .. }) => {
                Some((session.0, attach.process.to_string()))
            }
            _ => None,
        })
        .collect()
}
