//! Simulated workers, which complete each run with a single Advance.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;

use holdfast_node::{
    leader::{Heartbeat, ToLeader},
    machine::{Proposal, SnapshotRows},
    partitions::Partition,
    storage::disk::Disk,
    workers::streams::{AttachedWorker, Outgoing, Stream},
};
use holdfast_proto::v1;
use holdfast_raft::platform::sim;
use holdfast_scheduler::{
    entry::{Advance, Attach, ClientCommand, Operation, OperationKind},
    ids::{
        AdvanceNo, DeliveryNo, Digest, Fence, Name, ProcessId, Protocol, RunId, StepKey, Version,
    },
    reply::Reply,
    rows::TypedRows,
    values::capacity::Capacity,
};

use super::{Bug, clients::WORKFLOW};

/// The number of runs that a worker drives at the same time.
const DRIVES_MAX: u64 = 8;
/// The workers of every other epoch have this capacity.
const CAPACITY: u32 = 6;
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// How often a worker tries again while the disk of its node is full.
const DISK_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Runs a worker at a leader until its epoch ends. Each time the stream ends, the worker connects
/// again as a new process.
pub async fn run_worker(
    partition: Arc<Partition>,
    epoch: u64,
    name: String,
    disk: Option<Arc<Disk>>,
    bug: Option<Bug>,
) {
    let capacity = epoch
        .is_multiple_of(2)
        .then(|| Capacity::undivided(CAPACITY));
    let mut process = 0;
    while partition.clock.epoch() == Some(epoch) {
        process += 1;
        wait_for_disk(disk.as_deref()).await;
        let name = format!("{name}-{process}");
        run_worker_process(&partition, &name, capacity, disk.as_deref(), bug).await;
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
    }
}

/// Connects, sends heartbeats, and completes each run that it gets with a single Advance.
async fn run_worker_process(
    partition: &Partition,
    name: &str,
    capacity: Option<Capacity>,
    disk: Option<&Disk>,
    bug: Option<Bug>,
) {
    let attach = ClientCommand::Attach(Attach {
        session: None,
        process: ProcessId::new(name).expect("the process id is valid"),
        worker: Name::from_stored(name),
        queue: Name::from_stored("q"),
        workflows: vec![(Name::from_stored(WORKFLOW), Version(1))],
        shapes: Vec::new(),
        steps: Vec::new(),
        limits: Vec::new(),
        slots: 8,
        capacity,
        protocol: Protocol::FIRST,
        entities: Vec::new(),
        build: None,
    });
    let attached = partition.replica.propose(Proposal::from(attach)).await;
    let Ok((Reply::Attached { session, .. }, _)) = attached else {
        return;
    };
    sim::trace(&format!("worker {name} attached as {session:?}"));
    let (stream, mut queue) = Stream::open(AttachedWorker::default());
    let stream_id = stream.id();
    partition.streams.insert(session, stream);
    let leader = &partition.leader;
    let mut drives = DRIVES_MAX;
    let credit = |drives| ToLeader::Credit {
        session,
        stream: stream_id,
        drives,
        steps: 0,
    };
    let mut is_open = leader.send(ToLeader::Opened(session)).await.is_ok();
    is_open &= leader.send(credit(drives)).await.is_ok();
    let mut timer = tokio::time::interval(HEARTBEAT_INTERVAL);
    let mut heartbeats = 0;
    while is_open {
        tokio::select! {
            biased;
            _ = timer.tick() => {
                heartbeats += 1;
                let heartbeat = Heartbeat::Stream { session, number: heartbeats, is_delayed: false, is_stalled: false };
                is_open = partition.heartbeats.send(heartbeat).await.is_ok();
            }
            message = queue.recv() => match message {
                None | Some(Outgoing::End(_)) => return,
                Some(Outgoing::DriverLease(..)) if bug == Some(Bug::WorkersStall) => {}
                Some(Outgoing::DriverLease(_, drive)) => {
                    wait_for_disk(disk).await;
                    // Without an answer the worker ends. Its runs are free again when its session
                    // has expired.
                    if !complete_run(partition, &drive).await {
                        return;
                    }
                    drives += 1;
                    is_open = leader.send(credit(drives)).await.is_ok();
                }
                Some(
                    Outgoing::Message(_) | Outgoing::News(..) | Outgoing::Advanced(_) | Outgoing::Reported(_)
                    | Outgoing::PartConfirmed,
                ) => {}
            }
        }
    }
}

/// Waits until the node accepts commands of workers again. A full disk refuses them.
async fn wait_for_disk(disk: Option<&Disk>) {
    while disk.is_some_and(|disk| disk.verify_proposals().is_err()) {
        tokio::time::sleep(DISK_RETRY_INTERVAL).await;
    }
}

/// Completes a run. Returns whether there was an answer.
async fn complete_run(partition: &Partition, drive: &v1::Drive) -> bool {
    let Ok(id) = RunId::new(&drive.run) else {
        return true;
    };
    let next_operation = partition.replica.look(|rows| {
        let run = SnapshotRows(rows).run(&id).ok().flatten();
        run.map(|run| run.journal.next_operation)
    });
    let Some(number) = next_operation else {
        return true;
    };
    let advance = Advance {
        run: id,
        fence: Fence::from_wire(drive.fence),
        number: AdvanceNo(drive.advance + 1),
        seen: DeliveryNo(drive.delivery),
        results: Vec::new(),
        operations: vec![Operation {
            number,
            key: StepKey {
                scope: "0".into(),
                name: "end".into(),
                occurrence: 0,
            },
            digest: Digest(0),
            kind: OperationKind::Complete(Bytes::from_static(b"\"done\"")),
        }],
        free_slots: 0,
        failure: None,
        has_had_effect: false,
        protocol: Protocol::FIRST,
        unreadable: Vec::new(),
        warnings: Vec::new(),
        more: false,
        receives: Vec::new(),
        upgrades: false,
    };
    let advance = Proposal::from(ClientCommand::Advance(advance));
    let reply = partition.replica.propose(advance).await;
    let is_answered = reply.is_ok();
    sim::trace(&format!(
        "worker completes {}: {:?}",
        drive.run,
        reply.map(|(reply, position)| (reply, position.index))
    ));
    is_answered
}
