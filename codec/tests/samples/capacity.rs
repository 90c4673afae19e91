//! Fixed samples of a worker with a capacity, and of a movable and a called step.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::{LimitName, Priority},
    rows::{Key, Row},
    time::Timestamp,
    values::{
        capacity::{Capacity, Share},
        limit::{Limit, ServedTurn},
        run::Session,
    },
};

use super::{entities, rows::session, runs::full_run};

const CAPACITY: Capacity = Capacity {
    total: 8,
    share: Share {
        places: 3,
        number: 5,
    },
    stopping: 1,
};

pub fn commands() -> Vec<Command> {
    let mut commands = vec![ClientCommand::SetShare(SetShare {
        session: session(false).id,
        share: CAPACITY.share,
    })];
    for command in entities::commands() {
        match command {
            Command::Client(ClientCommand::Attach(mut attach)) => {
                attach.capacity = Some(CAPACITY);
                commands.push(ClientCommand::Attach(attach));
            }
            Command::Client(ClientCommand::Advance(mut advance)) => {
                advance.operations.retain_mut(|operation| {
                    let OperationKind::Step(step) = &mut operation.kind else {
                        return false;
                    };
                    step.movable = true;
                    true
                });
                commands.push(ClientCommand::Advance(advance));
            }
            _ => {}
        }
    }
    commands.into_iter().map(Command::Client).collect()
}

pub fn row() -> (Key, Row) {
    let session = Session {
        capacity: Some(CAPACITY),
        ..session(false)
    };
    (Key::Session(session.id), Row::Session(Arc::new(session)))
}

pub fn row_with_a_served_turn() -> (Key, Row) {
    let limit = Limit {
        served: vec![ServedTurn {
            priority: Priority(-1),
            turn: 7,
        }],
        ..Limit::undeclared(Timestamp(1_000))
    };
    (
        Key::Limit(LimitName::from_stored("mail")),
        Row::Limit(limit),
    )
}

pub fn row_with_a_called_step() -> (Key, Row) {
    let mut run = full_run();
    let waiting = run.steps().find(|(_, step)| step.arrival().is_some());
    let (operation, _) = waiting.unwrap();
    let step = run.step_mut(operation).unwrap();
    step.begin_call(Timestamp(9_000));
    step.turns = vec![7];
    step.missed_calls = 2;
    (Key::Run(run.id.clone()), Row::Run(Arc::new(run)))
}
