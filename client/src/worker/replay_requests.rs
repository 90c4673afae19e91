//! Replays journals at the request of a node, to find out whether the workflow functions of this worker fit them.
//!
//! `holdfast deploy check` and `holdfast replay` need this, for example. The worker has no lease for these runs.

use std::{
    collections::HashMap,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use bytes::Bytes;
use holdfast_proto::v1;

use super::{driver::Driver, registry::Registry};
use crate::{codec::Payloads, cx::WorkflowState, error, notice};

/// The threads that may replay runs at the same time. A workflow function may block its thread forever.
const THREADS_MAX: usize = 8;

static THREADS: AtomicUsize = AtomicUsize::new(0);

/// Permits a thread to replay runs, until it is dropped.
struct ThreadPermit;

impl ThreadPermit {
    fn take() -> Option<Self> {
        let add = |threads: usize| (threads < THREADS_MAX).then_some(threads + 1);
        let added = THREADS.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
        added.ok().map(|_| Self) // A permit exists only if it was taken, because its drop returns it.
    }
}

impl Drop for ThreadPermit {
    fn drop(&mut self) {
        THREADS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Requests of which only a part has arrived, by number.
#[derive(Default)]
pub(super) struct IncompleteReplays(HashMap<u64, Vec<v1::Drive>>);

impl IncompleteReplays {
    /// Adds a message. Returns the runs of its request once all of them have arrived.
    pub(super) fn add(&mut self, replay: v1::Replay) -> Option<Vec<v1::Drive>> {
        let mut runs = self.0.remove(&replay.number).unwrap_or_default();
        for part in replay.runs {
            match runs.last_mut() {
                Some(run) if run.more => {
                    run.rows.extend(part.rows);
                    run.more = part.more;
                }
                _ => runs.push(part),
            }
        }
        if replay.more {
            self.0.insert(replay.number, runs);
            return None;
        }
        Some(runs)
    }
}

/// What a thread needs to replay runs.
pub(super) struct Replayer {
    pub(super) registry: Arc<Registry>,
    pub(super) payloads: Payloads,
    /// Sends the warnings about a run that was cancelled.
    pub(super) warn: Box<dyn Fn(Arc<v1::Advance>) + Send>,
}

impl Replayer {
    /// Replays runs on a thread of their own, and passes on those that do not fit. A workflow function may block the
    /// thread. The node then gives up, and the other runs of this worker are not affected.
    pub(super) fn start(
        self,
        runs: Vec<v1::Drive>,
        answer: impl FnOnce(v1::Replayed) + Send + 'static,
    ) {
        let Some(permit) = ThreadPermit::take() else {
            let why = format!(
                "workflow functions have blocked the {THREADS_MAX} threads with which this worker replays runs; restart it"
            );
            let misfits = runs.into_iter();
            let misfits = misfits.map(|run| failed(run.run, "BLOCKED", why.clone()));
            return answer(v1::Replayed {
                misfits: misfits.collect(),
                ..Default::default()
            });
        };
        let replay = move || {
            let _permit = permit;
            let mut replayed = v1::Replayed::default();
            for run in runs {
                let value = run.checked_value.as_ref().map_or(0, |value| value.number);
                let misfit = self.replay(run, &mut replayed.changed_prompts);
                replayed
                    .misfits
                    .extend(misfit.map(|misfit| v1::Misfit { value, ..misfit }));
            }
            answer(replayed);
        };
        let thread = std::thread::Builder::new().name("holdfast-replay".to_owned());
        if let Err(cause) = thread.spawn(replay) {
            tracing::warn!(%cause, "no thread could be started to replay runs"); // the node gives up
        }
    }

    /// Returns why the run does not fit the function of its version. If it fits with changed prompts, it joins that list.
    fn replay(&self, drive: v1::Drive, changed_prompts: &mut Vec<String>) -> Option<v1::Misfit> {
        let run = drive.run.clone();
        let replayed = catch_unwind(AssertUnwindSafe(|| {
            self.replay_decoded(drive, changed_prompts)
        }));
        replayed.unwrap_or_else(|panic| {
            let why = format!("its function panicked: {}", error::panic_text(&*panic));
            Some(failed(run, "PANICKED", why))
        })
    }

    fn replay_decoded(
        &self,
        mut drive: v1::Drive,
        changed_prompts: &mut Vec<String>,
    ) -> Option<v1::Misfit> {
        let run = drive.run.clone();
        if let Err(why) = self.payloads.decode_drive(&mut drive) {
            let why = format!("this worker cannot decode the payloads of the run: {why}");
            return Some(failed(run, "INPUT_TYPE", why));
        }
        let version = (drive.workflow.clone(), drive.version);
        let Some(workflow) = self.registry.workflows.get(&version) else {
            let (name, version) = version;
            let why = format!("this worker has not registered {name}@v{version}");
            return Some(failed(run, "NOT_REGISTERED", why));
        };
        if let Some(value) = drive
            .checked_value
            .as_ref()
            .filter(|value| !value.signal.is_empty())
        {
            return self.check_signal(&version, &value.signal, &drive);
        }
        let no_steps = Box::new(|_: &str, _: Bytes| None); // nothing is executed
        let queue = self.registry.queue.clone();
        let state = WorkflowState::new(run, queue, no_steps);
        let state = Rc::new(state.with_payloads(self.payloads.clone()));
        let function = (workflow.call)(Rc::clone(&state), drive.input.clone());
        let driver = Driver::new(Rc::clone(&state), function);
        if drive.fence == 0 {
            state
                .value_check
                .borrow_mut()
                .get_or_insert_default()
                .is_about_input = drive.checked_value.is_some();
            let misfit = driver.find_misfit(drive);
            let check = state.value_check.take().unwrap_or_default();
            self.registry.signal_shapes.learn(version, check.signals);
            if check.is_about_input {
                // All that follows may differ from a real call, which has a state and a journal.
                return check
                    .problem
                    .map(|problem| failed(state.run.clone(), &problem.code, problem.message));
            }
            if misfit.is_none() && state.inner.borrow().findings.has_changed_prompt {
                changed_prompts.push(state.run.clone());
            }
            return misfit;
        }
        (self.warn)(driver.replay_cancelled(drive)?);
        None
    }

    fn check_signal(
        &self,
        version: &(String, u32),
        signal: &str,
        drive: &v1::Drive,
    ) -> Option<v1::Misfit> {
        let run = drive.run.clone();
        let Some(shape) = self.registry.signal_shapes.of(version, signal) else {
            return Some(failed(run, "NOT_CHECKED", String::new()));
        };
        let mismatch = shape.check(&drive.input).err()?;
        let why = self.payloads.hide_cause(mismatch.to_string(), |why| {
            notice::warning(&format!(
                "signal {signal} of run {run} cannot be read: {why}"
            ));
        });
        Some(failed(run, "INPUT_TYPE", why))
    }
}

fn failed(run: String, code: &str, mut message: String) -> v1::Misfit {
    error::cut(&mut message);
    v1::Misfit {
        run,
        diverged: None,
        value: 0,
        failure: Some(v1::Failure {
            code: code.to_owned(),
            message,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(run: &str, seqs: &[u32], more: bool) -> v1::Drive {
        let row = |seq: &u32| v1::JournalRow {
            seq: *seq,
            ..Default::default()
        };
        v1::Drive {
            run: run.to_owned(),
            rows: seqs.iter().map(row).collect(),
            more,
            ..Default::default()
        }
    }

    #[test]
    fn a_long_journal_that_comes_in_several_messages_is_replayed_as_one() {
        let mut incomplete = IncompleteReplays::default();
        let replay = |runs, more| v1::Replay {
            number: 7,
            runs,
            more,
        };
        let first = vec![part("a", &[0], false), part("b", &[0, 1], true)];
        assert!(incomplete.add(replay(first, true)).is_none());
        let rest = vec![part("b", &[2], false), part("c", &[], false)];
        let runs = incomplete.add(replay(rest, false)).unwrap();
        let runs = runs.iter().map(|run| (run.run.as_str(), run.rows.len()));
        assert!(runs.eq([("a", 1), ("b", 3), ("c", 0)]));
        assert!(incomplete.0.is_empty());
    }

    #[test]
    fn a_worker_replays_nothing_more_once_too_many_threads_are_blocked() {
        let blocked: Vec<ThreadPermit> = (0..THREADS_MAX)
            .map_while(|_| ThreadPermit::take())
            .collect();
        assert_eq!(blocked.len(), THREADS_MAX);
        let replayer = Replayer {
            registry: Arc::new(Registry::new("orders")),
            payloads: Payloads::default(),
            warn: Box::new(drop),
        };
        let (answer, answered) = std::sync::mpsc::channel();
        replayer.start(vec![part("order-7", &[0], false)], move |replayed| {
            answer.send(replayed.misfits).unwrap();
        });
        let misfits = answered.recv().unwrap();
        let why = misfits[0].failure.as_ref().unwrap();
        assert!(why.message.contains("restart it"), "{}", why.message);
        drop(blocked);
        assert!(ThreadPermit::take().is_some());
    }
}
