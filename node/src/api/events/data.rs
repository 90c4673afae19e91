//! The data of each type of event.

use axum::response::sse;
use serde::Serialize;
use utoipa::{
    ToSchema,
    openapi::schema::{Object, ObjectBuilder, Type},
};

use holdfast_codec::wire;
use holdfast_proto::resources::runs::{Run, Status};
use holdfast_scheduler::time::Timestamp;

use crate::{
    api::{http::format, workflows::routes::Overview},
    events::{Change, RunRef},
};

/// The data of an event. It depends on the event type.
#[derive(Debug, Serialize, ToSchema)]
#[serde(untagged)]
#[schema(as = Data)]
pub(super) enum EventData {
    /// `stream.opened`
    Opened {
        /// ID of the node that sends the events.
        node: String,
    },
    /// `reset`: the node does not have all events since the requested position. Replace what you show with this data.
    Reset {
        /// ID of the node that sends the events.
        node: String,
        /// Why the events are missing.
        reason: String,
        overview: Box<Overview>,
        /// The run, if `run` was requested.
        run: Option<Box<Run>>,
    },
    /// `run.status`
    Status {
        run_id: String,
        generation: u32,
        workflow: String,
        version: u32,
        status: Status,
        #[schema(format = DateTime)]
        at: String,
    },
    /// `run.view`
    View {
        run_id: String,
        workflow: String,
        view: String,
        #[schema(format = DateTime)]
        at: String,
    },
    /// `step.attempt`
    Attempt {
        run_id: String,
        workflow: String,
        /// Number of the step in the run.
        entry: u32,
        step: String,
        attempt: u32,
        #[schema(schema_with = attempt_state)]
        state: String,
        #[schema(format = DateTime)]
        at: String,
    },
    /// `wait.opened` and `wait.closed`
    Wait {
        run_id: String,
        workflow: String,
        /// Number of the wait in the run.
        entry: u32,
        signal: String,
        /// When the wait times out.
        #[schema(format = DateTime)]
        due: Option<String>,
        #[schema(format = DateTime)]
        at: String,
    },
    /// `timer.fired`
    TimerFired {
        run_id: String,
        workflow: String,
        /// Number of the timer in the run.
        entry: u32,
        #[schema(format = DateTime)]
        at: String,
    },
    /// `leader.changed`: a node became leader of the partition at this position in the log.
    LeaderChanged {
        partition: u32,
        /// Node ID.
        leader: String,
        #[schema(format = DateTime)]
        at: String,
    },
    /// `limit.closed`
    LimitClosed {
        limit: String,
        #[schema(format = DateTime)]
        until: String,
        #[schema(format = DateTime)]
        at: String,
    },
    /// `worker.attached` and `worker.ended`
    Worker {
        /// Session ID.
        session: String,
        name: String,
        queue: String,
        #[schema(format = DateTime)]
        at: String,
    },
    /// `cluster.leader`: the leader as far as this node knows. These events have no ID.
    KnownLeader {
        partition: u32,
        /// Node ID. `null` if unknown.
        leader: Option<String>,
        term: String,
    },
}

impl EventData {
    #[expect(clippy::too_many_lines, reason = "one arm per kind of change")]
    pub(super) fn new(partition: u32, change: Change, at: Timestamp) -> Self {
        let at = format::time(at.0);
        let names = |run: &RunRef| (run.id.to_string(), run.workflow.to_string());
        let (run_id, workflow) = change.run().map_or_default(names);
        match change {
            Change::Status {
                generation,
                version,
                status,
                ..
            } => Self::Status {
                run_id,
                generation: generation.0,
                workflow,
                version: version.0,
                status: wire::status_to_wire(status).into(),
                at,
            },
            Change::View { view, .. } => Self::View {
                run_id,
                workflow,
                view: view.to_string(),
                at,
            },
            Change::Attempt {
                operation,
                step,
                attempt,
                state,
                ..
            } => Self::Attempt {
                run_id,
                workflow,
                entry: operation.0,
                step: step.to_string(),
                attempt,
                state: format::snake_case(state),
                at,
            },
            Change::Wait {
                operation,
                signal,
                due,
                ..
            } => Self::Wait {
                run_id,
                workflow,
                entry: operation.0,
                signal: signal.to_string(),
                due: due.map(|due| format::time(due.0)),
                at,
            },
            Change::TimerFired { operation, .. } => Self::TimerFired {
                run_id,
                workflow,
                entry: operation.0,
                at,
            },
            Change::LeaderChanged { node } => Self::LeaderChanged {
                partition,
                leader: node.to_string(),
                at,
            },
            Change::LimitClosed { limit, until } => Self::LimitClosed {
                limit: limit.to_string(),
                until: format::time(until.0),
                at,
            },
            Change::Worker {
                session,
                name,
                queue,
                ..
            } => Self::Worker {
                session: session.to_string(),
                name: name.to_string(),
                queue: queue.to_string(),
                at,
            },
        }
    }

    pub(super) fn into_event(self, event_type: &str) -> sse::Event {
        let data = serde_json::to_string(&self).expect("plain values have a JSON form");
        sse::Event::default().event(event_type).data(data)
    }
}

/// The states of `step.attempt`, as returned by `state_word` in the core, and `over`.
const ATTEMPT_STATES: [&str; 8] = [
    "scheduled",
    "leased",
    "backoff",
    "polling",
    "waits_for_limit",
    "held",
    "sent",
    "over",
];

fn attempt_state() -> Object {
    ObjectBuilder::new()
        .schema_type(Type::String)
        .enum_values(Some(ATTEMPT_STATES))
        .description(Some("`over` if there are no further attempts."))
        .build()
}
