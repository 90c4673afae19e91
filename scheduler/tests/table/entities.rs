//! The scenes and events of entities, and of requests that a run has sent.

use super::*;
use holdfast_scheduler::values::outgoing::FailureOrigin;

/// The ID of the request that has started the entity. The events `request` and `withdraw request` have another one.
const FIRST: &str = "first";

/// What the line of an entity has besides that of other runs.
pub fn describe(run: &Run) -> String {
    let Some(entity) = &run.entity else {
        return String::new();
    };
    let begun = usize::from(run.request_in_progress().is_some());
    let queued = run.open_requests.list.len() - begun;
    format!(
        "; {begun} begun, {queued} queued, {} parts",
        entity.state.parts
    )
}

fn reply() -> RequestReply {
    RequestReply::Value(bytes("1"))
}

fn commit_first(state: StateChange) -> OperationKind {
    commit(vec![handled(FIRST, Some(reply()))], Some(state))
}

fn settle(scene: &Scene, reply: RequestReply) -> Command {
    let key = scene.story.outgoing().first().map(|(key, _)| *key);
    client(ClientCommand::SettleOutgoing(SettleOutgoing {
        sender: id(),
        key: key.unwrap_or_default(),
        reply,
        is_dead_letter: false,
        origin: FailureOrigin::Decision,
    }))
}

fn repair(repair: EntityRepair) -> Command {
    client(ClientCommand::RepairEntity(RepairEntity {
        run: id(),
        repair,
        reason: "because".into(),
        request: request("event"),
    }))
}

fn change_letter(action: LetterAction) -> Command {
    client(ClientCommand::ChangeDeadLetters(ChangeDeadLetters {
        run: id(),
        action,
        ids: vec![request(FIRST)],
        reason: String::new(),
    }))
}

pub fn events() -> Vec<Event> {
    let advance = |scene: &Scene, operations| {
        client(ClientCommand::Advance(
            scene.next_advance(vec![], operations),
        ))
    };
    vec![
        event("advance, handle", move |s| {
            advance(s, vec![handle(FIRST), charge()])
        }),
        event("advance, commit", move |s| {
            advance(s, vec![commit_first(StateChange::Whole(bytes("1")))])
        }),
        event("replace state", |s| {
            let entity = s.live_run().and_then(|run| run.entity.clone());
            repair(EntityRepair::ReplaceState {
                state: bytes("2"),
                revision: entity.map_or(0, |entity| entity.state.revision),
            })
        }),
        event("refuse request", |_| {
            repair(EntityRepair::RefuseRequest(request(FIRST)))
        }),
        event("retry dead letter", |_| change_letter(LetterAction::Retry)),
        event("discard dead letter", |_| {
            change_letter(LetterAction::Discard)
        }),
        event("sent, replied", |s| settle(s, reply())),
        event("sent, refused", |s| settle(s, refusal("NO"))),
    ]
}

fn with_entity_worker() -> Scene {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    Scene {
        story,
        worker,
        driver: None,
    }
}

fn requested() -> Scene {
    let start = Start {
        workflow: name("account"),
        ..start("r", "null")
    };
    with_entity_worker().with(|_| {
        client(ClientCommand::SendRequest(SendRequest {
            run: id(),
            name: name("add"),
            id: request(FIRST),
            input: bytes("1"),
            digest: Digest(1),
            start: Some(Box::new(start)),
            entity: None,
            sender: None,
            parent: None,
        }))
    })
}

fn by_person(action: RunAction) -> impl Fn(&Scene) -> Command {
    move |scene| client(action.command(scene.story.change(&id(), "before")))
}

pub fn scenes() -> Vec<(&'static str, Scene)> {
    let driving = |operations| {
        let mut scene = requested();
        scene.drive();
        scene.advanced(vec![], operations)
    };
    let idle = driving(vec![commit_first(StateChange::Whole(bytes("1")))]);
    let handling = driving(vec![handle(FIRST), charge()]);
    let done = handling.done(1);
    vec![
        ("entity, request queued", requested()),
        ("entity, driven", driving(vec![])),
        (
            "entity, request postponed",
            driving(vec![commit(vec![handled(FIRST, None)], None)]),
        ),
        ("entity, step in flight", handling.clone()),
        (
            "entity, request failed",
            handling.advanced(vec![done], vec![fail("NO")]),
        ),
        (
            "entity, dead letter",
            driving(vec![commit(
                vec![handled(FIRST, Some(refusal("HANDLER_BUG")))],
                None,
            )]),
        ),
        ("entity, idle", idle.clone()),
        (
            "entity, paused",
            requested().with(by_person(RunAction::Pause)),
        ),
        (
            "entity, terminated",
            idle.with(by_person(RunAction::Terminate)),
        ),
        (
            "entity, ended itself",
            driving(vec![commit_first(StateChange::Delete)]),
        ),
    ]
}

pub fn sent_requests() -> Vec<(&'static str, Scene)> {
    let mut scene = with_entity_worker();
    scene.story.start("r");
    scene.drive();
    let spec = StepSpec {
        undo: Some(name("remove")),
        ..request_step("other", None)
    };
    let sent = scene.advanced(vec![], vec![OperationKind::Step(spec)]);
    let cancelled = sent.clone().with(by_person(RunAction::Cancel));
    let undoing = cancelled.clone().with(|s| settle(s, reply()));
    vec![
        ("request sent", sent),
        ("request sent, run cancelled", cancelled),
        ("undo sent", undoing.clone()),
        (
            "undo sent and refused",
            undoing.with(|s| settle(s, refusal("NO"))),
        ),
    ]
}
