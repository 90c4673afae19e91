//! Journals that a worker replays without a lease.

use super::*;

/// The journal row that a driver has added.
fn row_of(advance: wire::Advance) -> wire::JournalRow {
    wire::JournalRow {
        seen: Some(advance.delivery),
        intents: advance.intents,
        ..Default::default()
    }
}

async fn next_replayed(stream: &mut WorkStream) -> wire::Replayed {
    match stream.next().await {
        Some(From::Replayed(replayed)) => replayed,
        other => panic!("{other:?} is not a Replayed"),
    }
}

#[tokio::test]
async fn a_worker_names_the_runs_that_its_code_does_not_fit_and_executes_nothing() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.attached().await;
    stream.welcome(3);
    stream.send(To::Drive(drive("order-1", 5)));
    let advance = stream.advance().await;
    stream.answer_advance(&advance, AdvanceOutcome::StaleFence, vec![]);
    let fits = row_of(advance);
    let mut diverges = fits.clone();
    let key = diverges.intents[0].key.as_mut().unwrap();
    key.name = "weigh".to_owned();
    let replay_of = |run: &str, version, rows| wire::Drive {
        version,
        rows,
        ..drive(run, 0)
    };
    let runs = vec![
        replay_of("order-1", 1, vec![fits]),
        replay_of("order-2", 1, vec![diverges]),
        replay_of("order-3", 2, vec![]),
    ];
    stream.send(To::Replay(wire::Replay {
        number: 7,
        runs,
        more: false,
    }));
    let replayed = next_replayed(&mut stream).await;
    assert_eq!(replayed.number, 7);
    let runs: Vec<&str> = replayed.misfits.iter().map(|m| m.run.as_str()).collect();
    assert_eq!(runs, ["order-2", "order-3"]);
    let diverged = replayed.misfits[0].diverged.as_ref().unwrap();
    assert_eq!(diverged.got, "step charge");
    let failure = replayed.misfits[1].failure.as_ref().unwrap();
    assert!(failure.message.contains("order@v2"), "{failure:?}");
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_replay_that_has_arrived_in_part_ends_with_its_stream() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let replay_of = |run: &str, more| {
        let not_registered = wire::Drive {
            version: 2,
            ..drive(run, 0)
        };
        To::Replay(wire::Replay {
            number: 1,
            runs: vec![not_registered],
            more,
        })
    };
    let stream = node.welcomed(3).await;
    stream.send(replay_of("order-1", true));
    heartbeats(&stream, 3).await;
    drop(stream);
    let mut stream = node.welcomed(3).await;
    stream.send(replay_of("order-2", false));
    let replayed = next_replayed(&mut stream).await;
    let runs = replayed.misfits.iter().map(|misfit| misfit.run.as_str());
    assert!(runs.eq(["order-2"]), "{replayed:?}");
    tokio::join!(running.end(), answer_until_goodbye(stream));
}
