//! Sends granted work to workers, in the order in which the leader decided it.

use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    path::Path,
    sync::Arc,
};

use holdfast_codec::wire::offers::{HeldLease, Offers, is_recent_drive};
use holdfast_proto::v1::to_worker::Message as ToWorker;
use holdfast_raft::failpoints;
use holdfast_scheduler::{
    ids::{Fence, RunId, SessionId},
    leader::Output,
    memory_indexes::MemoryIndexes,
    rows::{Fault, Key, KeyRange, ReadRows, Row, TypedRows},
    time::Timestamp,
};
use tracing::field::display;

use super::{LeaderTask, command_done};
use crate::{
    machine::SnapshotRows,
    partitions::Partition,
    workers::streams::{Outgoing, Streams},
};

/// The most messages that are made in one read of the rows. No entry is applied meanwhile.
pub(super) const OFFERS_PER_READ: usize = 32;

/// Something to send to a worker, for which messages have to be made from rows.
pub(super) enum Offer {
    /// At most one lease is offered again in each output.
    Output(Output),
    /// The run with its whole journal, for a worker that does not have the function in memory.
    WholeJournal(SessionId, RunId, Fence),
    /// The end of a lease that a worker still had when it attached.
    Ended(SessionId, HeldLease),
}

impl Offer {
    /// Whether the message can be made without disk access. The row of a run was just written, and news bring their
    /// rows of the journal with them.
    fn is_in_memory<R: ReadRows + ?Sized>(&self, rows: &R, partition: &Partition) -> bool {
        match self {
            Self::Output(
                Output::Stop { .. }
                | Output::Demand { .. }
                | Output::ConfirmStop { .. }
                | Output::SessionEnded(_)
                | Output::News { .. },
            ) => true,
            Self::Output(Output::Drive { session, run, .. }) => {
                let stream = partition.streams.of(*session);
                let held = stream.as_ref().map(|stream| &stream.worker().leases);
                matches!(rows.run(run), Ok(Some(run)) if is_recent_drive(&run, held))
            }
            Self::Ended(_, HeldLease::Attempt(..)) => true,
            Self::Output(_) | Self::WholeJournal(..) | Self::Ended(_, HeldLease::Drive(..)) => {
                false
            }
        }
    }

    /// The run whose rows the message needs.
    fn run(&self) -> Option<&RunId> {
        match self {
            Self::WholeJournal(_, run, _)
            | Self::Output(Output::Drive { run, .. } | Output::News { run, .. }) => Some(run),
            Self::Output(Output::Execute { work, .. } | Output::Stop { work, .. }) => {
                Some(work.run())
            }
            Self::Output(Output::Reoffer { leases, .. }) => {
                leases.first().map(|(work, _)| work.run())
            }
            Self::Output(
                Output::Propose { .. }
                | Output::Echo { .. }
                | Output::Demand { .. }
                | Output::ConfirmStop { .. }
                | Output::SessionEnded(_),
            ) => None,
            Self::Ended(_, lease) => Some(lease.run()),
        }
    }

    fn make<R: ReadRows + ?Sized>(
        &self,
        offers: &Offers<'_, R>,
        streams: &Streams,
    ) -> Result<Vec<(SessionId, Outgoing)>, Fault> {
        let (session, messages) = match self {
            Self::WholeJournal(session, run, fence) => (*session, offers.drive(run, *fence, None)?),
            Self::Ended(session, lease) => {
                let stop = offers.stop_ended(lease)?;
                (*session, stop.into_iter().collect())
            }
            Self::Output(output) => {
                let session = output.session();
                let stream = session.and_then(|session| streams.of(session));
                let (Some(session), Some(stream)) = (session, stream) else {
                    return Ok(Vec::new());
                };
                let held = &stream.worker().leases;
                (session, offers.of_output(output, held)?)
            }
        };
        let messages = messages.into_iter();
        Ok(messages
            .map(|message| (session, Outgoing::from(message)))
            .collect())
    }
}

impl LeaderTask {
    /// What a worker still had when it opened its stream, and whose lease had ended by then.
    pub(super) fn ended_leases(&self, session: SessionId) -> Vec<Offer> {
        let Some(stream) = self.partition.streams.of(session) else {
            return Vec::new();
        };
        // The worker has attached, so this replica has applied every grant that the worker knows.
        let indexes = self.partition.indexes.read();
        let is_live = |fence: Fence| indexes.is_live(session, fence);
        let ended = stream.worker().leases.ended(is_live).into_iter();
        ended.map(|lease| Offer::Ended(session, lease)).collect()
    }

    /// Sends all offers in order. Thousands of them follow from a burst of timers, so the next timers are fired in
    /// between, and heartbeats are answered.
    pub(super) async fn dispatch(&mut self, offers: Vec<Offer>) {
        let mut offers = VecDeque::from(offers);
        while !offers.is_empty() {
            let count = offers.len().min(OFFERS_PER_READ);
            let part = offers.drain(..count).collect();
            let messages = self.make_messages(part).await;
            for _ in messages.iter().filter_map(|(_, message)| lease_of(message)) {
                drop(failpoints::reach_at("grant::before-send", Path::new(""))); // nothing here can fail
            }
            send(
                messages,
                &self.partition.indexes.read(),
                &self.partition.streams,
            );
            if self.is_round_due() && !offers.is_empty() {
                tokio::task::yield_now().await; // The streams of the workers may need this thread.
            }
            self.answer_heartbeats();
            while let Ok((id, result)) = self.fired.try_recv() {
                let outputs = self.decide(command_done(id, &result));
                offers.extend(self.perform_at_once(outputs));
            }
        }
    }

    /// Makes the messages on this thread if they need no disk access, and on the read pool otherwise.
    async fn make_messages(&self, offers: Vec<Offer>) -> Vec<(SessionId, Outgoing)> {
        let (partition, now) = (Arc::clone(&self.partition), self.now());
        let replica = &self.partition.replica;
        let made = replica.look(|rows| {
            let rows = DecodedRuns::new(SnapshotRows(rows));
            let is_in_memory = |offer: &Offer| offer.is_in_memory(&rows, &partition);
            let all_in_memory = offers.iter().all(is_in_memory);
            all_in_memory.then(|| make(&offers, &rows, &partition, now))
        });
        let made = match made {
            Some(made) => made,
            None => {
                let read = self.read_rows(move |rows| Ok(make(&offers, rows, &partition, now)));
                read.await.unwrap_or_default()
            }
        };
        for (run, fault) in &made.faults {
            let (group, run) = (self.partition.number, run.as_ref().map(display));
            tracing::error!(group, run, %fault, "cannot decode the rows of a run, so its worker does not get a message");
        }
        made.messages
    }
}

/// Sends the messages, except for runs and attempts whose leases have ended since the rows were read.
///
/// A worker forgets a fence when the report or the Advance that ends its lease is answered. An attempt that arrived after
/// the answer would run again, and so would the steps that are granted with a run. No command is applied, and so none is
/// answered, while the indexes are locked.
fn send(messages: Vec<(SessionId, Outgoing)>, indexes: &MemoryIndexes, streams: &Streams) {
    for (session, message) in messages {
        if lease_of(&message).is_none_or(|fence| indexes.is_live(session, fence)) {
            streams.send(session, message);
        }
    }
}

/// The fence of the lease that a message gives to its worker.
fn lease_of(message: &Outgoing) -> Option<Fence> {
    match message {
        Outgoing::DriverLease(_, drive) => Some(Fence::from_wire(drive.fence)),
        Outgoing::Message(ToWorker::Execute(execute)) => Some(Fence::from_wire(execute.fence)),
        _ => None,
    }
}

/// Decodes each run once, because the message and the check before it both need the run.
struct DecodedRuns<R> {
    rows: R,
    runs: RefCell<BTreeMap<RunId, Option<Row>>>,
}

impl<R> DecodedRuns<R> {
    fn new(rows: R) -> Self {
        let runs = RefCell::default();
        Self { rows, runs }
    }
}

impl<R: ReadRows> ReadRows for DecodedRuns<R> {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        let Key::Run(run) = key else {
            return self.rows.get(key);
        };
        if let Some(row) = self.runs.borrow().get(run) {
            return Ok(row.clone());
        }
        let row = self.rows.get(key)?;
        self.runs.borrow_mut().insert(run.clone(), row.clone());
        Ok(row)
    }

    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        self.rows.scan(range, each)
    }
}

/// The messages for some offers, and the runs of those offers whose rows cannot be decoded.
#[derive(Default)]
struct MessagesAndFaults {
    messages: Vec<(SessionId, Outgoing)>,
    faults: Vec<(Option<RunId>, Fault)>,
}

fn make(
    part: &[Offer],
    rows: &dyn ReadRows,
    partition: &Partition,
    now: Timestamp,
) -> MessagesAndFaults {
    let offers = Offers {
        rows,
        group: partition.number,
        namespace: &partition.namespace,
        now,
    };
    make_each(part, &offers, &partition.streams)
}

fn make_each<R: ReadRows + ?Sized>(
    part: &[Offer],
    offers: &Offers<'_, R>,
    streams: &Streams,
) -> MessagesAndFaults {
    let mut made = MessagesAndFaults::default();
    for offer in part {
        match offer.make(offers, streams) {
            Ok(messages) => made.messages.extend(messages),
            Err(fault) => made.faults.push((offer.run().cloned(), fault)),
        }
    }
    made
}

#[cfg(test)]
mod tests {
    use holdfast_proto::v1;
    use holdfast_scheduler::values::run::RunPart;
    use holdfast_scheduler::{
        entry::Work,
        ids::{DeliveryNo, Generation, Name, OperationNo, Seq, Version},
        rows::{MemRows, Rows},
        values::run::{DriverLease, LiveLease, Run, VersionRow},
    };

    use super::*;
    use crate::workers::streams::{AttachedWorker, Stream};

    /// Rows of which one cannot be decoded.
    struct DamagedRows {
        rows: MemRows,
        damaged: Key,
    }

    impl ReadRows for DamagedRows {
        fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
            if *key == self.damaged {
                return Err(Fault("its last field is cut off".to_owned()));
            }
            self.rows.get(key)
        }

        fn scan(
            &self,
            range: &KeyRange,
            each: &mut dyn FnMut(Key, Row) -> bool,
        ) -> Result<(), Fault> {
            self.rows.scan(range, each)
        }
    }

    /// A run that the worker of a session drives.
    fn driven_run(id: &RunId, session: SessionId, fence: Fence) -> Run {
        let version = VersionRow {
            name: Name::from_stored("order"),
            version: Version(1),
            queue: Name::from_stored("default"),
            open: BTreeMap::new(),
            shape: "".into(),
            entity: None,
        };
        let mut run = Run::new(id.clone(), Generation(1), &version, Timestamp(0));
        let lease = DriverLease {
            session,
            fence,
            since: Timestamp(0),
            delivery: DeliveryNo(0),
            seen: DeliveryNo(0),
            unseen_from: Seq(0),
            shown_from: Seq(0),
        };
        run.driver.forge(|driver| driver.lease = Some(lease));
        run
    }

    #[test]
    fn an_attempt_whose_report_was_applied_after_its_message_was_made_is_not_sent() {
        let (session, reported, live) = (SessionId(7), 9, 10);
        let (stream, mut queue) = Stream::open(AttachedWorker::default());
        let streams = Streams::default();
        streams.insert(session, stream);
        let lease = LiveLease {
            session,
            fence: Fence::from_wire(live),
            timeout: None,
            heartbeat: None,
        };
        let work = Work::Step(RunId::from_stored("order-1"), OperationNo(0));
        let mut indexes = MemoryIndexes::default();
        let leases = BTreeMap::from([(lease.fence, (work, lease))]);
        indexes.leases.insert(session, leases);
        let messages = [reported, live].map(|fence| {
            let execute = v1::Execute {
                fence,
                ..v1::Execute::default()
            };
            (session, Outgoing::Message(ToWorker::Execute(execute)))
        });
        send(messages.into(), &indexes, &streams);
        let sent = std::iter::from_fn(|| queue.try_recv().ok()).map(|message| match message {
            Outgoing::Message(ToWorker::Execute(execute)) => execute.fence,
            _ => panic!("only attempts were to be sent"),
        });
        assert_eq!(sent.collect::<Vec<_>>(), [live]);
    }

    #[test]
    fn a_row_that_cannot_be_decoded_costs_no_other_run_its_message() {
        let (session, fence) = (SessionId(7), Fence::from_wire(9));
        let ids = ["order-1", "order-2", "order-3"].map(RunId::from_stored);
        let mut rows = MemRows::default();
        for id in &ids {
            let run = driven_run(id, session, fence);
            rows.put(Key::Run(id.clone()), Row::Run(Arc::new(run)));
        }
        let damaged = Key::Run(ids[1].clone());
        let offers = Offers {
            rows: &DamagedRows { rows, damaged },
            group: 1,
            namespace: "test",
            now: Timestamp(0),
        };
        let part = ids
            .clone()
            .map(|id| Offer::WholeJournal(session, id, fence));
        let made = make_each(&part, &offers, &Streams::default());
        let messages = made.messages.iter();
        let driven = messages.filter_map(|(_, message)| match message {
            Outgoing::DriverLease(_, drive) => Some(drive.run.as_str()),
            _ => None,
        });
        assert_eq!(driven.collect::<Vec<_>>(), ["order-1", "order-3"]);
        let without_message: Vec<_> = made.faults.iter().map(|(run, _)| run.as_ref()).collect();
        assert_eq!(without_message, [Some(&ids[1])]);
    }
}
