//! Samples of changes of the cluster with idempotency keys, and of what is remembered of them.

use holdfast_scheduler::{
    entry::*,
    ids::{Digest, Name, Version},
    rows::{Key, Row},
    time::{Millis, Timestamp},
    values::cluster_call::{ClusterCall, ClusterPart, Day, FirstReply},
};

use super::{bytes, deploys, limit, limit_spec, name, named, request};

const AT: Timestamp = Timestamp(1_700_000_000_000);

named!(PARTS, part(ClusterPart),
    ClusterPart::Limit(_) => "call about a limit",
    ClusterPart::Setting(_) => "call about a setting",
    ClusterPart::Workflow(_) => "call about a workflow",
    ClusterPart::Schedule(_) => "call about a schedule",
    ClusterPart::ApiKey(_) => "call about an API key",
    ClusterPart::NodeChange(_) => "call about an operation",
);
named!(FIRST_REPLIES, first_reply(FirstReply),
    FirstReply::Done => "first reply done",
    FirstReply::Deployed { .. } => "first reply deployed",
    FirstReply::LimitSet { .. } => "first reply limit set",
    FirstReply::RunsRequested(_) => "first reply runs requested",
    FirstReply::OfNode(_) => "first reply of a node",
);

pub fn commands() -> Vec<Command> {
    let request = || Some(request());
    let others = [
        ClientCommand::ChangeKeys(KeyChange::Revoke {
            name: name("ci"),
            request: request(),
        }),
        ClientCommand::ChangeSchedule(ChangeSchedule {
            change: ScheduleChange::Request {
                schedule: name("report"),
                times: Vec::new(),
                range: Some((Timestamp(0), AT)),
                must_be_new: false,
            },
            request: request(),
        }),
    ];
    let commands = deploys::version_changes(request())
        .into_iter()
        .chain(others);
    commands.map(Command::Client).collect()
}

fn call(part: ClusterPart, kind: CallKind, reply: FirstReply) -> (Key, Row) {
    let call = ClusterCall {
        at: AT,
        digest: Digest(9),
        reply,
    };
    let key = Key::ClusterCall(Day::of(AT), part, request(), kind);
    (key, Row::ClusterCall(call))
}

pub fn rows() -> Vec<(Key, Row)> {
    let deployed = |previous| FirstReply::Deployed { previous };
    let limit_set = |previous| FirstReply::LimitSet { previous };
    let (stripe, order) = (limit("stripe:*"), name("order"));
    let (stripe, order) = (ClusterPart::Limit(stripe), ClusterPart::Workflow(order));
    let setting = ClusterPart::Setting(name("retention.completed"));
    let schedule = ClusterPart::Schedule(name("report"));
    let key = ClusterPart::ApiKey(name("ci"));
    let counter = Key::ClusterCallCount(Day::of(AT), stripe.clone());
    vec![
        call(stripe.clone(), CallKind::SetLimit, limit_set(None)),
        call(stripe, CallKind::SetLimit, limit_set(Some(limit_spec()))),
        call(order.clone(), CallKind::Deploy, deployed(None)),
        call(order, CallKind::Deploy, deployed(Some(Version(2)))),
        call(setting, CallKind::SetSetting, FirstReply::Done),
        call(schedule, CallKind::DeleteSchedule, FirstReply::Done),
        call(key, CallKind::RevokeKey, FirstReply::Done),
        (counter, Row::Count(2)),
    ]
}

/// A change that no command has made.
pub fn node_change() -> (Command, (Key, Row)) {
    let operation = Name::from_stored("the removal of node 3");
    let remember = RememberCall {
        name: operation.clone(),
        request: request(),
        digest: Digest(9),
        reply: bytes("ok"),
    };
    let part = ClusterPart::NodeChange(operation);
    let reply = FirstReply::OfNode(bytes("ok"));
    let command = Command::Client(ClientCommand::RememberCall(remember));
    (command, call(part, CallKind::NodeChange, reply))
}

/// What is remembered of requests for runs of schedules.
pub fn rows_with_timings() -> [(Key, Row); 2] {
    let nightly = Timing::Cron {
        text: "30 2 * * *".to_owned(),
        zone: "Europe/Berlin".to_owned(),
    };
    let hourly = Timing::Every(Millis(3_600_000));
    [
        (nightly, CallKind::TriggerSchedule),
        (hourly, CallKind::BackfillSchedule),
    ]
    .map(|(timing, kind)| {
        let part = ClusterPart::Schedule(name("report"));
        call(part, kind, FirstReply::RunsRequested(timing))
    })
}
