//! `Stage`: moves a test cluster one event at a time, for the judge of generated programs in `jepsen/judge`.

use std::{io, sync::Arc, time::Duration};

use holdfast_codec::wire;
use holdfast_proto::v1::{self, to_worker::Message as ToWorker};
use holdfast_scheduler::{
    entry::{ClientCommand, MoveRun},
    ids::{Fence, Version},
    rows::TypedRows,
    time::Millis,
};
use tokio::io::DuplexStream;

use super::{
    TestCluster,
    commits::Moment,
    node::Node,
    state::{ProcessState, READABLE, State},
};
use crate::{debug::show_fields, time::millis};

/// What only the tests of Holdfast itself do with a test cluster. It may change in any release.
#[derive(Clone)]
pub struct Stage(Arc<Node>);

show_fields!(Stage, |stage| now: stage.0.now());

impl Stage {
    /// The stage of this cluster.
    pub fn of(cluster: &TestCluster) -> Self {
        Self(Arc::clone(&cluster.node))
    }

    /// Opens a connection for a worker in another process.
    ///
    /// # Errors
    /// The cluster was dropped.
    pub fn connect(&self) -> io::Result<DuplexStream> {
        self.0.connections.open()
    }

    /// Waits for a worker in another process, which can crash from then on. It keeps its leases if it loses its connection.
    ///
    /// # Errors
    /// No worker connects.
    pub async fn adopt_worker(&self) -> Result<(), String> {
        let adopted = self.0.wait_for(|state| {
            let process = state.links.values().next()?.process.clone();
            state.outside.insert(process.clone());
            state.processes.insert(process, ProcessState::Started);
            Some(())
        });
        adopted.await
    }

    /// Notes that the attempt with this fence waits until it is released. Returns whether it still has its lease.
    pub fn hold(&self, fence: u64) -> bool {
        self.0.with(|state| {
            let fence = Fence::from_wire(fence);
            let is_leased = state.is_leased(fence);
            if is_leased {
                state.waiting_steps.push((fence, Arc::new(|_| false)));
                state.note_change();
            }
            is_leased
        })
    }

    /// Notes that a held attempt goes on.
    pub fn release(&self, fence: u64) {
        let fence = Fence::from_wire(fence);
        self.0
            .with(|state| state.waiting_steps.retain(|(held, _)| *held != fence));
    }

    /// Whether the attempt with this fence belongs to a worker that is alive.
    pub fn is_leased(&self, fence: u64) -> bool {
        self.0
            .with(|state| state.is_leased(Fence::from_wire(fence)))
    }

    /// Waits until all workers are connected, and only held attempts and timers are left.
    ///
    /// # Errors
    /// Says what does not come to rest.
    pub async fn rest(&self) -> Result<(), String> {
        let rested = self.0.wait_for(|state| {
            let has_no_work = state.leader.view().ready_count() == 0;
            (state.is_at_rest() || (has_no_work && !state.is_any_worker_busy())).then_some(())
        });
        rested.await
    }

    /// The time until the next timer fires, or the leases of a dead worker end.
    pub fn next_event(&self) -> Option<Duration> {
        self.0.with(|state| {
            let span = state.next_event()?.since(state.now);
            Some(Duration::from_millis(span.0))
        })
    }

    /// Moves the clock to the next event, but at most by this duration.
    pub fn jump(&self, at_most: Duration) {
        self.0
            .with(|state| state.jump_toward(state.now.after(Millis(millis(at_most)))));
    }

    /// Kills all workers.
    pub fn crash(&self) {
        self.0.with(|state| {
            let links = state.links.values();
            let processes: Vec<String> = links.map(|link| link.process.clone()).collect();
            for process in processes {
                state.kill(&process);
            }
        });
    }

    /// Kills the worker that is about to make this commit, counted from 1.
    pub fn crash_before(&self, commit: usize) {
        self.0
            .with(|state| state.commits.crash_at(commit, Moment::Before));
    }

    /// Kills the worker that has just made this commit, counted from 1.
    pub fn crash_after(&self, commit: usize) {
        self.0
            .with(|state| state.commits.crash_at(commit, Moment::After));
    }

    /// Takes back a crash whose commit has not come.
    pub fn cancel_crash(&self) {
        self.0.with(|state| state.commits.cancel_crash());
    }

    /// Moves a run to another version, as `holdfast deploy move` does after it has replayed the journal.
    ///
    /// # Errors
    /// The run is not open, or the cluster refuses the move.
    pub fn move_run(&self, id: &str, version: u32) -> Result<(), String> {
        let id = wire::run_id(id).map_err(|bad| bad.to_string())?;
        self.0.with(|state| {
            let run = state.rows.run(&id).expect(READABLE);
            let run = run.ok_or_else(|| format!("run {id} is not open"))?;
            let moved = state.apply_change(ClientCommand::MoveRun(MoveRun {
                run: id,
                version: Version(version),
                generation: run.generation,
                journal_rows: run.journal.next_seq,
                request: None,
                option: None,
            }));
            moved
                .map(drop)
                .map_err(|refused| refused.message().to_owned())
        })
    }
}

impl State {
    fn is_leased(&self, fence: Fence) -> bool {
        self.leases().any(|(leased, _)| leased == fence)
    }

    /// A worker that loses its session drops its functions and its steps as in a crash, but is back much sooner.
    pub(super) fn end_session_of(&mut self, process: &str) {
        let mut links = self.links.iter();
        let Some((&session, link)) = links.find(|(_, link)| link.process == process) else {
            return;
        };
        link.send(ToWorker::SessionEnded(v1::SessionEnded {
            session: session.0,
            why: "the test lets this worker crash".to_owned(),
        }));
        self.close(session, link.stream);
        self.let_leases_expire(session);
    }
}
