//! Samples of withdrawn operations and requested undos, which feature level 4 added.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::*,
    reply::JournalRow,
    rows::{Key, Row},
    values::run::{OpenKind, OpenOperation},
};

use super::{
    commands::advance,
    run,
    runs::{full_run, journal},
    step_key,
};

fn operations() -> Vec<Operation> {
    let withdrawal = Withdrawal {
        operations: vec![OperationNo(0), OperationNo(300)],
        waits: vec![OperationNo(1)],
        children: vec![RunId::new("order-1~charge").unwrap()],
    };
    let kinds = [
        OperationKind::Withdraw(withdrawal),
        OperationKind::UndoTo(OperationNo(0)),
    ];
    let operation = |(number, kind)| Operation {
        number: OperationNo(number),
        key: step_key(),
        digest: Digest(0),
        kind,
    };
    (301..).zip(kinds).map(operation).collect()
}

pub fn command() -> Command {
    Command::Client(advance(vec![], operations(), None))
}

/// Returns a run with a withdrawn step and a requested undo, and the journal row of their requests.
pub fn rows() -> [(Key, Row); 2] {
    let mut undoing = full_run();
    if let Some(step) = undoing.step_mut(OperationNo(0)) {
        step.withdrawn = true;
    }
    undoing.undos[0].requested = true;
    let open = OpenOperation {
        key: step_key(),
        kind: OpenKind::UndoTo(OperationNo(0)),
    };
    undoing.open.insert(OperationNo(302), open);
    let row = JournalRow {
        operations: operations(),
        ..journal(None)
    };
    let key = Key::Journal(run(), Generation(1), row.seq);
    [
        (Key::Run(run()), Row::Run(Arc::new(undoing))),
        (key, Row::Journal(Arc::new(row))),
    ]
}
