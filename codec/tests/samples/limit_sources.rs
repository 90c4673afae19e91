//! Fixed samples of the limits that workers declare, and of those that undos inherit.

use std::sync::Arc;

use holdfast_scheduler::{
    ids::LimitName,
    rows::{Key, Row},
    time::Timestamp,
    values::{
        limit::Limit,
        limit_waiter::{Arrival, UndoLimits},
        run::Session,
    },
};

use super::{limit_spec, name, rows::session, runs::full_run};

pub fn rows() -> [(Key, Row); 3] {
    let mail = LimitName::from_stored("mail");
    let session = Session {
        limits: vec![(mail.clone(), limit_spec())],
        ..session(false)
    };
    let limit = Limit {
        spec: Some(limit_spec()),
        has_served_undo_last: true,
        declared_by: Some(name("worker-1")),
        ..Limit::undeclared(Timestamp(1_000))
    };
    let mut run = full_run();
    run.undos[0].limits = Some(Box::new(UndoLimits {
        names: vec![mail.clone()],
        admitted: true,
        called: Some(Arrival {
            since: Timestamp(9_000),
            ticket: (7, 1),
        }),
        missed_calls: 2,
    }));
    [
        (Key::Session(session.id), Row::Session(Arc::new(session))),
        (Key::Limit(mail), Row::Limit(limit)),
        (Key::Run(run.id.clone()), Row::Run(Arc::new(run))),
    ]
}
