//! Samples of maps and folds, which feature level 4 added.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::{Advance, ClientCommand, Command, GiveUp, MapSpec, Operation, OperationKind, StepSpec},
    ids::{AdvanceNo, DeliveryNo, Digest, Generation, OperationNo, Protocol, Seq},
    reply::{ItemOutcomes, JournalRow, Outcome},
    rows::{Key, Row},
    time::Millis,
    values::{
        map::Map,
        outgoing::FailureOrigin,
        run::{FoldedJournal, Journal, JournalFields, Mode, Run, RunPart},
    },
};

use super::{
    bytes, fence, limit, name, retry_policy, run,
    runs::{bare_run, journal},
    step_key,
};

pub fn map_spec() -> MapSpec {
    let step = StepSpec {
        retry: retry_policy(GiveUp::Fail),
        timeout: Some(Millis(30_000)),
        limits: vec![limit("erp")],
        ..StepSpec::new(name("charge"), bytes("1001"))
    };
    MapSpec {
        step,
        items: 500,
        in_flight_max: 20,
        settle: true,
        enough: None,
        tolerated: None,
        inherited_keys: Vec::new(),
    }
}

fn operation(kind: OperationKind) -> Operation {
    Operation {
        number: OperationNo(3),
        key: step_key(),
        digest: Digest(9),
        kind,
    }
}

fn kinds() -> [OperationKind; 2] {
    [
        OperationKind::Map(Box::new(map_spec())),
        OperationKind::Fold(bytes("{\"round\":1000}")),
    ]
}

pub fn commands() -> Vec<Command> {
    kinds().into_iter().map(command).collect()
}

fn command(kind: OperationKind) -> Command {
    Command::Client(ClientCommand::Advance(Advance {
        run: run(),
        fence: fence(77 << 16),
        number: AdvanceNo(4),
        seen: DeliveryNo(2),
        results: Vec::new(),
        operations: vec![operation(kind)],
        free_slots: 8,
        failure: None,
        protocol: Protocol(3),
        unreadable: Vec::new(),
        warnings: Vec::new(),
        more: false,
        receives: Vec::new(),
        upgrades: false,
        has_had_effect: false,
    }))
}

/// Returns a run with a map that continues after failures and one that has failed, and the rows of
/// the journal that belong to a map.
pub fn rows() -> Vec<(Key, Row)> {
    let failed = Outcome::Failed {
        code: "CARD".into(),
        message: "declined".into(),
        attempts: 3,
        origin: FailureOrigin::Decision,
    };
    let outcomes = vec![
        (OperationNo(5), Outcome::Done(bytes("\"ok\""))),
        (OperationNo(4), failed.clone()),
    ];
    let settling = Map {
        begun: 4,
        done: 1,
        failed: 1,
        outcomes: outcomes.clone(),
        ..Map::new(OperationNo(3), step_key(), map_spec())
    };
    let stopping = Map {
        begun: 2,
        failed: 1,
        failure: Some(failed),
        ..Map::new(OperationNo(600), step_key(), map_spec())
    };
    let mapping = Run {
        maps: vec![settling, stopping],
        ..bare_run(Mode::Live)
    };
    let folded = Run {
        journal: Journal::from_stored(JournalFields {
            folded: FoldedJournal {
                first_row: Seq(900),
                kept_rows: vec![Seq(0), Seq(17)],
                ..FoldedJournal::default()
            },
            ..JournalFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let opened = JournalRow {
        outcomes: Vec::new(),
        operations: kinds().into_iter().map(operation).collect(),
        ..journal(None)
    };
    let map = OperationNo(3);
    let ended = JournalRow {
        seq: Seq(7),
        items: Some(ItemOutcomes { map, outcomes }),
        ..journal(Some(DeliveryNo(3)))
    };
    let runs = [mapping, folded].into_iter();
    let mut rows: Vec<(Key, Row)> = runs
        .map(|live| (Key::Run(run()), Row::Run(Arc::new(live))))
        .collect();
    for row in [opened, ended] {
        let key = Key::Journal(run(), Generation(1), row.seq);
        rows.push((key, Row::Journal(Arc::new(row))));
    }
    rows
}
