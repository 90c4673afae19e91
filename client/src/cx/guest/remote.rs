//! `Remote`: a function in the memory of the guest, which may report between turns that it is broken.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;

use super::messages::ToGuest;
use crate::{cx::WorkflowState, host::Host};

/// A function in the memory of the guest. Its inline steps need it even after it has folded.
pub(super) struct Remote {
    pub(super) host: Arc<Host>,
    pub(super) id: u64,
}

/// The functions that have a driver, by their ids.
#[derive(Default)]
pub(crate) struct Functions(Mutex<HashMap<u64, DriverOf>>);

struct DriverOf {
    broken: Arc<OnceLock<String>>,
    wake: Arc<dyn Fn() + Send + Sync>,
    keep_lease: Option<Arc<dyn Fn() + Send + Sync>>,
}

impl Remote {
    pub(super) fn new(host: Arc<Host>, state: &WorkflowState) -> Self {
        let id = host.pipe.new_id();
        // A check waits for nothing, so it learns of a broken function with the next turn.
        if let Some(wake) = state.wake_driver.clone() {
            let mut inner = state.inner.borrow_mut();
            let broken = Arc::clone(&inner.guest.get_or_insert_default().broken);
            let driver = DriverOf {
                broken,
                wake,
                keep_lease: state.keep_lease.clone(),
            };
            host.functions.0.lock().insert(id, driver);
        }
        Self { host, id }
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        self.host.functions.0.lock().remove(&self.id);
        self.host.pipe.notify(&ToGuest::Drop { function: self.id });
    }
}

impl Functions {
    pub(crate) fn keep_lease(&self, function: u64) {
        let functions = self.0.lock();
        let keep_lease = functions
            .get(&function)
            .and_then(|driver| driver.keep_lease.clone());
        drop(functions);
        if let Some(keep_lease) = keep_lease {
            keep_lease();
        }
    }

    /// Lets the driver fail the function with this text. The guest may name one that was dropped in the meantime.
    pub(crate) fn report_broken(&self, function: u64, why: String) {
        let driver = self.0.lock().remove(&function);
        if let Some(driver) = driver {
            driver.broken.get_or_init(|| why);
            (driver.wake)();
        }
    }
}
