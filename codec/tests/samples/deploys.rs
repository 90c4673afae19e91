//! Samples of ramps, moves and restarts, which feature level 4 added.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::{
        Advance, ClientCommand, Command, MoveOption, MoveRun, PauseWorkflow, RampVersion,
        RestartPoint, RestartRun, RetireVersion, StepSelector,
    },
    ids::{
        AdvanceNo, DeliveryNo, Digest, Generation, OperationNo, Protocol, RequestId, Seq, Version,
    },
    rows::{Key, Row},
    values::{
        map::Map,
        run::{
            FinishedRun, FoldedJournal, Inherited, InheritedFields, KeptOperations, KeySource,
            LastFold, Mode, Ramp, RestartData, Run, RunPart, UnansweredStep, Workflow,
        },
    },
};

use super::{
    maps::map_spec,
    name, request, run,
    runs::{bare_run, finished, full_run},
    step_key,
};

fn restart(from: RestartPoint) -> ClientCommand {
    ClientCommand::RestartRun(RestartRun {
        run: run(),
        from,
        request: request(),
    })
}

pub fn restart_from_the_beginning() -> Command {
    Command::Client(restart(RestartPoint::Beginning))
}

pub fn restart_from_a_failure() -> Command {
    Command::Client(restart(RestartPoint::Failure))
}

pub fn pause_workflow() -> Command {
    Command::Client(ClientCommand::PauseWorkflow(PauseWorkflow {
        workflow: name("order"),
        is_paused: true,
        request: Some(request()),
    }))
}

/// A move, a ramp and a retirement, with this idempotency key.
pub fn version_changes(request: Option<RequestId>) -> [ClientCommand; 3] {
    [
        ClientCommand::MoveRun(MoveRun {
            run: run(),
            version: Version(3),
            generation: Generation(2),
            journal_rows: Seq(7),
            request: request.clone(),
            option: None,
        }),
        ClientCommand::RampVersion(RampVersion {
            workflow: name("order"),
            version: Version(3),
            percent: 10,
            request: request.clone(),
        }),
        ClientCommand::RetireVersion(RetireVersion {
            workflow: name("order"),
            version: Version(1),
            request,
        }),
    ]
}

pub fn commands() -> Vec<Command> {
    let [moved, ramp, retired] = version_changes(None);
    let commands = [
        moved,
        restart(RestartPoint::Step(StepSelector::Name(name("charge")))),
        restart(RestartPoint::Step(StepSelector::Entry(OperationNo(3)))),
        ramp,
        retired,
    ];
    commands.into_iter().map(Command::Client).collect()
}

pub fn rows() -> Vec<(Key, Row)> {
    let kept = || {
        let below = |below, generation| KeptOperations {
            below: OperationNo(below),
            generation: Generation(generation),
        };
        vec![below(2, 1), below(5, 3)]
    };
    let restarted = Run {
        inherited: Inherited::from_stored(InheritedFields {
            kept: kept(),
            ..InheritedFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let ended = FinishedRun {
        restart: Some(RestartData {
            undos: full_run().undos,
            kept: kept(),
            unanswered: Vec::new(),
            protocol: Protocol(2),
            fold: None,
            keyed_steps: Vec::new(),
        }),
        ..finished().remove(0)
    };
    let workflow = Workflow {
        name: name("order"),
        current: Version(2),
        ramp: Some(Ramp {
            version: Version(3),
            percent: 10,
        }),
        failures: None,
        rolled_back_from: None,
        paused_since: None,
    };
    vec![
        (Key::Run(run()), Row::Run(Arc::new(restarted))),
        (Key::Finished(run()), Row::Finished(Arc::new(ended))),
        (Key::Workflow(name("order")), Row::Workflow(workflow)),
    ]
}

/// An open run that goes on with a map and a step without a clear answer, and one that has ended since.
pub fn rows_restarted_from_a_failure() -> [(Key, Row); 2] {
    let source = KeySource {
        generation: Generation(1),
        operation: OperationNo(3),
        named: None,
        owner: None,
    };
    let unanswered = |again| UnansweredStep {
        key: step_key(),
        digest: Digest(9),
        source: source.clone(),
        again,
    };
    let mut open = full_run();
    let steps = vec![unanswered(Some(OperationNo(7))), unanswered(None)];
    open.inherited = Inherited::new(Vec::new(), steps);
    open.driver.forge(|driver| {
        let last = driver.last_advance.as_mut().unwrap();
        last.reply.grants[0].key_source = Some(source.clone());
    });
    let map = Map {
        begun: 9,
        again: vec![0, 4],
        ..Map::new(OperationNo(8), step_key(), map_spec())
    };
    open.maps = vec![map];
    let ended = FinishedRun {
        restart: Some(RestartData {
            undos: Vec::new(),
            kept: Vec::new(),
            unanswered: vec![unanswered(None)],
            protocol: Protocol(3),
            fold: None,
            keyed_steps: Vec::new(),
        }),
        ..finished().remove(0)
    };
    [
        (Key::Run(run()), Row::Run(Arc::new(open))),
        (Key::Finished(run()), Row::Finished(Arc::new(ended))),
    ]
}

/// How a loop takes another version, and goes back to an earlier state.
pub fn commands_of_loops() -> Vec<Command> {
    let moves = [
        MoveOption::AtFold,
        MoveOption::AcceptData,
        MoveOption::AcceptOutcomes,
    ]
    .map(|option| {
        ClientCommand::MoveRun(MoveRun {
            run: run(),
            version: Version(3),
            generation: Generation(2),
            journal_rows: Seq(7),
            request: None,
            option: Some(option),
        })
    });
    let advance = ClientCommand::Advance(Advance {
        run: run(),
        fence: super::fence(9),
        number: AdvanceNo(1),
        seen: DeliveryNo(0),
        results: Vec::new(),
        operations: Vec::new(),
        free_slots: 0,
        failure: None,
        protocol: Protocol::ENTITIES,
        unreadable: Vec::new(),
        warnings: Vec::new(),
        more: false,
        receives: vec![(OperationNo(4), vec![name("add"), name("remove")])],
        upgrades: true,
        has_had_effect: false,
    });
    let others = [advance, restart(RestartPoint::EarlierFailure)];
    moves
        .into_iter()
        .chain(others)
        .map(Command::Client)
        .collect()
}

pub fn row_with_a_last_fold() -> (Key, Row) {
    let journal = FoldedJournal {
        first_row: Seq(8),
        next_version: Some(Version(3)),
        guards_state: true,
        outcomes_accepted_below: OperationNo(12),
        ..FoldedJournal::default()
    };
    let ended = FinishedRun {
        restart: Some(RestartData {
            undos: Vec::new(),
            kept: Vec::new(),
            unanswered: Vec::new(),
            protocol: Protocol::ENTITIES,
            fold: Some(LastFold {
                journal,
                has_undoable_children: true,
            }),
            keyed_steps: Vec::new(),
        }),
        ..finished().remove(0)
    };
    (Key::Finished(run()), Row::Finished(Arc::new(ended)))
}
