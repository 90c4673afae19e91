//! Samples of child runs, which feature level 4 added.

use std::{cmp::Reverse, sync::Arc};

use holdfast_scheduler::{
    entry::{ChildRefusal, ChildSpec, Command, Operation, OperationKind},
    ids::{Digest, Generation, OperationNo, RunId, Seq},
    reply::JournalRow,
    rows::{Key, NewestFirst, RetentionClass, Row},
    values::{
        child::{ChildrenToEnd, ParentRun},
        run::{Children, ChildrenFields, FinishedRun, Mode, Run, RunPart},
    },
};

use super::{
    bytes,
    commands::advance,
    name, parent, run,
    runs::{AT, bare_run, finished, journal},
    step_key,
};

fn child() -> RunId {
    RunId::new("order-1~charge").unwrap()
}

fn operations() -> Vec<Operation> {
    let spec = ChildSpec {
        run: child(),
        workflow: name("charge"),
        input: bytes("1001"),
        detached: false,
        parent: Some(parent()),
        refusal: None,
        timeout: None,
    };
    let detached = ChildSpec {
        detached: true,
        parent: None,
        ..spec.clone()
    };
    let refused = ChildSpec {
        refusal: Some(ChildRefusal::new("CHILD_NOT_ALLOWED", "ask for a key")),
        ..spec.clone()
    };
    let operation = |(number, spec)| Operation {
        number: OperationNo(number),
        key: step_key(),
        digest: Digest(9),
        kind: OperationKind::Child(spec),
    };
    (3..)
        .zip([spec, detached, refused])
        .map(operation)
        .collect()
}

pub fn command() -> Command {
    Command::Client(advance(vec![], operations(), None))
}

pub fn rows() -> Vec<(Key, Row)> {
    let link = |detached| ParentRun {
        run: run(),
        generation: Generation(2),
        operation: OperationNo(3),
        detached,
        depth: u32::from(!detached),
        withdrawn: (!detached).then_some(AT),
    };
    let ending = |after| Run {
        id: child(),
        parent_run: Some(link(false)),
        children: Children::from_stored(ChildrenFields {
            open: 300,
            withdrawn: 2,
            to_end: Some(ChildrenToEnd { since: AT, after }),
            ..ChildrenFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let after = Some((AT, RunId::new("order-1~charge~ship").unwrap()));
    let ended = FinishedRun {
        id: child(),
        parent_run: Some(link(true)),
        ..finished().remove(0)
    };
    let requested = JournalRow {
        operations: operations(),
        ..journal(None)
    };
    vec![
        (Key::Run(child()), Row::Run(Arc::new(ending(None)))),
        (Key::Run(child()), Row::Run(Arc::new(ending(after)))),
        (Key::Finished(child()), Row::Finished(Arc::new(ended))),
        (
            Key::Journal(run(), Generation(2), Seq(6)),
            Row::Journal(Arc::new(requested)),
        ),
        (
            Key::ByParent(run(), NewestFirst::from_time(AT), child()),
            Row::Mark,
        ),
    ]
}

/// A completed child whose parent may still have to undo it, which feature level 5 added.
pub fn undoable_rows() -> Vec<(Key, Row)> {
    let link = ParentRun {
        run: run(),
        generation: Generation(2),
        operation: OperationNo(3),
        detached: false,
        depth: 1,
        withdrawn: None,
    };
    let child_run = Run {
        id: child(),
        parent_run: Some(link.clone()),
        children: Children::from_stored(ChildrenFields {
            has_undoable: true,
            ..ChildrenFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let ended = FinishedRun {
        id: child(),
        parent_run: Some(link),
        kept_for_parent: true,
        ..finished().remove(0)
    };
    let key = Key::UndoableChild(run(), Generation(2), Reverse(OperationNo(3)));
    vec![
        (key, Row::UndoableChild(Arc::new(child_run))),
        (Key::Finished(child()), Row::Finished(Arc::new(ended))),
        (
            Key::ByEnd(RetentionClass::WithParent, AT, child()),
            Row::Mark,
        ),
    ]
}
