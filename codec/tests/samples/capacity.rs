//! Fixed samples of a worker with a capacity, and of a movable step.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    rows::{Key, Row},
    values::{
        capacity::{Capacity, Share},
        run::Session,
    },
};

use super::{entities, rows::session};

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
