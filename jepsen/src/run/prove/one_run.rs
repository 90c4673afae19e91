//! One run of a proof: starts it, kills a process at its moment, and waits for its end.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use holdfast::ClientError;
use parking_lot::Mutex;

use super::plan::{Plan, PlannedKill, Victim};
use super::{KILL_LEADER, KILL_WORKER, Prover};
use crate::checker::log::is_final;
use crate::clock::monotonic_ns;
use crate::nemesis::{Half, kill_half, repair_half};
use crate::proxy::{Direction, HeldMessage, Moment, Trap};
use crate::records::FaultStatus::{Healed, Installed, Unrepaired};
use crate::records::{Answer, Call};

/// Stands for the id of the run in its input and its signals.
const RUN_PLACEHOLDER: &str = "{run}";
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The cluster holds a run after this many of its workers have died in a row.
const DEATHS_MAX: u32 = 3;
/// Kills in other runs can also hit a worker of this one, but not again and again.
const RESUMES_MAX: u32 = 3;

impl Prover {
    /// Makes one run after the other, until the plan is complete. `moments` are those of a run that nothing disturbs.
    pub(super) async fn make_runs(&self, plan: &Mutex<Plan>, moments: &[Moment]) {
        while !*self.interrupted.borrow() {
            let next = plan.lock().next_kill();
            let Some(planned) = next else {
                return;
            };
            let moment = moments.get(planned.moment - 1).cloned();
            let was_killed = Box::pin(self.make_run(&planned, moment)).await;
            let has_failed = self.reasons.lock().contains_key(&planned.run);
            let progress = {
                let mut plan = plan.lock();
                if was_killed {
                    plan.count_kill(&planned);
                } else {
                    plan.count_miss();
                }
                // A run that waits for a person is no reason to stop: its step may forbid another attempt.
                if has_failed && self.commits.status(&planned.run) != "PAUSED" {
                    plan.count_failure();
                }
                plan.progress()
            };
            (self.options.on_progress)(&progress);
        }
    }

    /// Makes one run. Returns whether a process was killed in it.
    async fn make_run(&self, planned: &PlannedKill, moment: Option<Moment>) -> bool {
        let run = &planned.run;
        let deadline = Instant::now() + self.options.run_timeout;
        let Some(trap) = self.testbed.network.trap(run, moment) else {
            return false;
        };
        let kill = self.kill_at_moment(planned, trap, deadline);
        let (started, was_killed) = tokio::join!(self.start(run, deadline), kill);
        self.wait_for_end(run, deadline).await;
        if self.commits.status(run) != self.options.expected {
            let reason = match started {
                Ok(()) => self.explain(run).await,
                Err(cause) => format!("its start failed: {cause}"),
            };
            self.reasons.lock().insert(run.clone(), reason);
        }
        was_killed
    }

    /// Starts a run and sends its signals. Each call is repeated until it is answered.
    pub(super) async fn start(&self, run: &str, deadline: Instant) -> Result<(), ClientError> {
        let Some((workflow, input)) = &self.options.test.user_workflow else {
            return Ok(());
        };
        let input = input.replace(RUN_PLACEHOLDER, run);
        let start = Call::Start {
            run: run.to_string(),
            workflow: workflow.clone(),
            serial: 0,
        };
        let started = Answer::Started {
            created: true,
            generation: 1,
        };
        self.call(start, started, deadline, async || {
            self.client
                .start_text(workflow, run, &input)
                .await
                .map(drop)
        })
        .await?;
        for (number, (name, payload)) in self.options.signals.iter().enumerate() {
            let payload = payload.replace(RUN_PLACEHOLDER, run);
            let signal_id = format!("{run}-{number}");
            let signal = Call::Signal {
                run: run.to_string(),
                name: name.clone(),
                signal_id: signal_id.clone(),
                serial: payload.parse().unwrap_or_default(),
            };
            let sent = Answer::Done { already: false };
            let result = self
                .call(signal, sent, deadline, async || {
                    let signal = self.client.run_json(run).signal_text(name, &payload);
                    signal.id(signal_id.as_str()).await
                })
                .await;
            match result {
                // The run did not need this signal to end.
                Err(ClientError::Refused { code, .. }) if code == "HF2002" => {}
                result => result?,
            }
        }
        Ok(())
    }

    /// Makes a call until it is answered, and records it.
    async fn call(
        &self,
        call: Call,
        answer: Answer,
        deadline: Instant,
        send: impl AsyncFn() -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        let sent_at = monotonic_ns();
        let result = loop {
            match send().await {
                Err(ClientError::Unavailable(_) | ClientError::TimedOut)
                    if Instant::now() < deadline =>
                {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                result => break result,
            }
        };
        let span = (sent_at, monotonic_ns());
        let answer = result.is_ok().then_some(answer);
        let client = self.clients.new_client();
        self.clients.record_call(client, call, span, answer);
        result
    }

    /// Kills a process when the moment of the run comes. Returns whether it came.
    async fn kill_at_moment(&self, planned: &PlannedKill, trap: Trap, deadline: Instant) -> bool {
        let held = tokio::select! {
            biased;
            held = trap.wait() => held,
            () = self.wait_for_end(&planned.run, deadline) => None,
        };
        let Some(held) = held else {
            return false;
        };
        let commits = self.commits.count(&planned.run);
        let moment = match held.direction {
            Direction::ToNode => format!("right before commit {} of {}", commits + 1, planned.run),
            Direction::ToWorker => format!("right after commit {commits} of {}", planned.run),
        };
        match planned.victim {
            Victim::Worker(half) => self.kill_worker(held, half, &moment).await,
            Victim::Leader => self.kill_leader(held, &moment).await,
        }
    }

    /// Kills the worker that has sent a message or was to receive it, and starts it again. One that has a host loses
    /// only this half.
    async fn kill_worker(&self, held: HeldMessage, half: Half, moment: &str) -> bool {
        let testbed = &self.testbed;
        let workers = testbed.workers();
        let Some(worker) = workers.iter().find(|worker| worker.name() == held.worker) else {
            return false;
        };
        let fault = testbed.injection(half.fault());
        if kill_half(testbed, &fault, worker, half, moment).await {
            drop(held);
            repair_half(testbed, &fault, worker).await;
            return true;
        }
        // A worker can end by itself at any time.
        if worker.kill9().is_err() {
            return false;
        }
        drop(held);
        let targets = [worker.name()];
        let fault = testbed.injection(KILL_WORKER);
        fault.record(&targets, Installed, moment);
        match worker.restart() {
            Ok(()) => fault.record(&targets, Healed, "restarted"),
            Err(cause) => {
                fault.record(&targets, Unrepaired, &cause.to_string());
            }
        }
        true
    }

    /// Kills the leader while a message is held back, and starts it again. Returns whether that was possible.
    async fn kill_leader(&self, held: HeldMessage, moment: &str) -> bool {
        let testbed = &self.testbed;
        let Some(leader) = testbed.leader(1).await else {
            return false;
        };
        let member = &leader.member;
        // Without a reservation, the node that was killed before is not back yet.
        let Some(_reservation) = testbed.reserve(&[member.id]) else {
            return false;
        };
        if member.process.kill9().is_err() {
            return false;
        }
        drop(held);
        let targets = [member.name.as_str()];
        let fault = testbed.injection(KILL_LEADER);
        fault.record(&targets, Installed, moment);
        match testbed.restart_member(member).await {
            Ok(()) => fault.record(&targets, Healed, "restarted"),
            Err(cause) => {
                fault.record(&targets, Unrepaired, &cause.to_string());
            }
        }
        true
    }

    /// Waits until a run has ended, or until only a person can continue it.
    pub(super) async fn wait_for_end(&self, run: &str, deadline: Instant) {
        let mut resumes: HashMap<String, u32> = HashMap::new();
        while Instant::now() < deadline {
            for held in self.commits.quarantined(run) {
                let resumes = resumes.entry(held.clone()).or_default();
                *resumes += 1;
                let is_resumed =
                    *resumes <= RESUMES_MAX && Box::pin(self.resume_after_kills(&held)).await;
                // The run may not need this child to end.
                if !is_resumed && held == run {
                    return;
                }
            }
            let status = self.commits.status(run);
            if status == "PAUSED" || is_final(&status) {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Resumes a run that is held because its workers died. Returns false if it is held for another reason.
    async fn resume_after_kills(&self, run: &str) -> bool {
        let run = self.client.run_json(run);
        let crashes = run.describe().await.map_or(0, |run| run.crashes);
        let reason = "its workers were killed on purpose";
        crashes >= DEATHS_MAX && run.resume_because(reason).await.is_ok()
    }

    /// What a run is doing, or how it has ended, in the words of the cluster.
    pub(super) async fn explain(&self, run: &str) -> String {
        let explained = Box::pin(self.client.run_json(run).explain()).await;
        explained.unwrap_or_else(|cause| cause.to_string())
    }
}
