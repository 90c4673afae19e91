//! Replays a journal for the tests of a program, without a lease and without the thread of a running worker.

use std::{
    cell::Cell,
    rc::Rc,
    sync::{Arc, mpsc},
    time::Duration,
};

use bytes::Bytes;
use futures::FutureExt;
use holdfast_proto::v1;

use super::{Worker, driver::Driver, registry::Registry, undecodable};
use crate::{Fail, cx::WorkflowState};

/// A function that takes longer blocks its thread, because a replay waits for nothing.
const REPLAYED_WITHIN: Duration = Duration::from_secs(10);

/// What a replay has found.
pub(crate) struct Replayed {
    /// Why the function does not fit the journal.
    pub(crate) misfit: Option<v1::Misfit>,
    pub(crate) returned: Option<Result<Bytes, Fail>>,
    /// A mistake of the function that does not stop a run.
    pub(crate) mistake: Option<String>,
    pub(crate) is_in_guest: bool,
}

/// Why there is no result of a replay.
pub(crate) enum NotReplayed {
    /// The registered versions of all workflows.
    NotRegistered(Vec<String>),
    /// The function has blocked its thread.
    Blocked,
}

impl Worker {
    /// Decodes the payloads of an exported run with the codec of this worker. Fails with the reason why this is
    /// impossible.
    pub(crate) fn decode_exported(&self, drive: &mut v1::Drive) -> Result<(), String> {
        let decoded = self.client.caller().payloads().decode_drive(drive);
        decoded.map_err(|reason| undecodable::explain(&reason))
    }

    /// Replays a run, and returns why the registered function does not fit it.
    pub(crate) fn replay(&self, drive: v1::Drive) -> Result<Option<v1::Misfit>, NotReplayed> {
        Ok(self.registry.replay(drive)?.misfit)
    }
}

impl Registry {
    pub(super) fn replay(&self, drive: v1::Drive) -> Result<Replayed, NotReplayed> {
        let key = (drive.workflow.clone(), drive.version);
        let Some(workflow) = self.workflows.get(&key) else {
            let registered = self.workflows.keys();
            let mut registered: Vec<String> = registered
                .map(|(name, version)| format!("{name}@v{version}"))
                .collect();
            registered.sort();
            return Err(NotReplayed::NotRegistered(registered));
        };
        let call = Arc::clone(&workflow.call);
        let (queue, steps) = (self.queue.clone(), self.steps.clone());
        let (result, replayed) = mpsc::channel();
        // A workflow function runs outside of any async runtime, and may block its thread.
        std::thread::spawn(move || {
            let find_step_body =
                Box::new(move |step: &str, input| steps.get(step).map(|create| create(input)));
            let state = WorkflowState::new(drive.run.clone(), queue, find_step_body);
            let state = Rc::new(state);
            let function = call(Rc::clone(&state), drive.input.clone());
            let returned = Rc::new(Cell::new(None));
            let noted = Rc::clone(&returned);
            let function = function.inspect(move |returned| noted.set(Some(returned.clone())));
            let misfit = Driver::new(Rc::clone(&state), Box::pin(function)).find_misfit(drive);
            let inner = state.inner.borrow();
            let found = Replayed {
                misfit,
                returned: returned.take(),
                mistake: inner.findings.mistake(),
                is_in_guest: inner.guest.is_some(),
            };
            drop(result.send(found)); // the test may have given up
        });
        replayed
            .recv_timeout(REPLAYED_WITHIN)
            .map_err(|_| NotReplayed::Blocked)
    }
}
