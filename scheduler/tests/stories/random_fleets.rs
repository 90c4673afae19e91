//! Random histories with limits, capacities, tenants, cancellations, lost workers and failovers.

use std::collections::BTreeSet;

use holdfast_scheduler::{
    commands::limits::limit_calls::MISSED_CALLS_MAX,
    values::{run::Run, step::Step},
};

use super::{
    fleet::*,
    limit_room::{at_a_time, limited_spec},
    limits::{set, stripe},
    maps::map,
    *,
};

const SEEDS: u64 = 6;

struct History {
    seed: u64,
    draws: u64,
    fleet: Fleet,
    /// The steps that have missed so many calls that they may have a place without room.
    starving: BTreeSet<Work>,
}

#[test]
fn no_limit_and_no_worker_is_idle_without_need_and_all_runs_end() {
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let mut history = History::new(seed);
        for _ in 0..50 {
            history.act();
            history.check();
        }
        history.finish_all();
    }
}

fn rate_limit() -> LimitName {
    LimitName::new("rate").unwrap()
}

impl History {
    fn new(seed: u64) -> Self {
        let mut history = Self {
            seed,
            draws: 0,
            fleet: Fleet::new(),
            starving: BTreeSet::new(),
        };
        let places = history.choose(&[1, 2, 4]);
        history.fleet.send(set(at_a_time(places), "1"));
        let burst = history.choose(&[1, 3]);
        history.fleet.send(ClientCommand::SetLimit(SetLimit {
            name: rate_limit(),
            spec: LimitSpec {
                rate: Some((2, Millis(1_000))),
                burst,
                ..LimitSpec::default()
            },
            request: RequestId::new("2").unwrap(),
        }));
        for queue in ["q", "q", "other"] {
            history.add_worker(queue);
        }
        history
    }

    fn below(&mut self, end: usize) -> usize {
        self.draws += 1;
        let hash = twox_hash::XxHash3_64::oneshot_with_seed(self.seed, &self.draws.to_le_bytes());
        usize::try_from(hash % end as u64).unwrap()
    }

    fn choose<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    fn open_runs(&self) -> Vec<Arc<Run>> {
        views::open_runs(&self.fleet.story.rows).unwrap()
    }

    fn add_worker(&mut self, queue: &str) {
        let capacity = self.choose(&[1, 1, 2, 3]);
        self.fleet.worker_on(queue, Some(capacity));
    }

    fn round(&mut self) -> Vec<OperationKind> {
        let limits = [
            vec![],
            vec![stripe()],
            vec![rate_limit()],
            vec![stripe(), rate_limit()],
        ];
        let mut step = StepSpec {
            limits: self.choose(&limits),
            ..limited_spec()
        };
        match self.below(5) {
            0 => return vec![OperationKind::Map(Box::new(MapSpec { step, ..map(4, 3) }))],
            1 => step.movable = true,
            2 => step.queue = Some(name("other")),
            _ => {}
        }
        vec![OperationKind::Step(step); self.choose(&[1, 1, 3])]
    }

    fn act(&mut self) {
        let runs = self.open_runs();
        match self.below(20) {
            0..=4 => {
                let mut start = start(&format!("r{}", self.draws), "1");
                let tenant = self.choose(&[None, Some("a"), Some("a"), Some("b")]);
                start.order.tenant = tenant.map(|tenant| Tenant::new(tenant).unwrap());
                start.order.priority = Priority(self.choose(&[0, 0, 0, 1]));
                let rounds = vec![[self.round(), self.round()].concat(), self.round()];
                self.fleet.start_as(start, rounds);
            }
            5 | 6 if !runs.is_empty() => {
                let action = self.choose(&[RunAction::Cancel, RunAction::Pause, RunAction::Resume]);
                let run = self.choose(&runs);
                self.change_run(&run.id, action);
            }
            7 => {
                let session = self.choose(&self.fleet.sessions.clone());
                let lost = self.fleet.story.rows.session(session).unwrap().unwrap();
                self.fleet.kill(session);
                self.check();
                self.add_worker(lost.queue.as_str());
            }
            8 => self.fleet.fail_over(),
            9 => self.fleet.wait_seconds(1),
            _ => self.make_progress(),
        }
    }

    fn change_run(&mut self, id: &RunId, action: RunAction) {
        let story = &self.fleet.story;
        let change = story.change(id, story.next_request().as_str());
        self.fleet.send(action.command(change));
    }

    fn make_progress(&mut self) {
        if self.fleet.running.is_empty() {
            return self.fleet.wait_seconds(1);
        }
        let nth = self.below(self.fleet.running.len());
        self.fleet.finish_nth(nth);
    }

    fn finish_all(&mut self) {
        for _ in 0..1_000 {
            let runs = self.open_runs();
            match runs.iter().find(|run| run.is_paused_or_quarantined()) {
                Some(run) => self.change_run(&run.id, RunAction::Resume),
                None if runs.is_empty() => return,
                None => self.make_progress(),
            }
            self.check();
        }
        panic!("runs do not end: {:#?}", self.open_runs());
    }

    fn check(&mut self) {
        self.check_places();
        if self.find_needless_wait().is_some() {
            self.fleet.wait_seconds(1); // an admission may be kept for a step that has just lost its room
            self.check_places();
            assert_eq!(self.find_needless_wait(), None);
        }
    }

    fn check_places(&mut self) {
        for run in self.open_runs() {
            for (operation, step) in run.steps() {
                let work = Work::Step(run.id.clone(), operation);
                if step.missed_calls >= MISSED_CALLS_MAX {
                    self.starving.insert(work);
                } else if step.admitted && step.attempts.lease().is_none() {
                    assert!(
                        self.starving.contains(&work),
                        "{work:?} has a place, and no room"
                    );
                }
            }
        }
    }

    /// A step that waits although its limits are open and one of its workers has room.
    fn find_needless_wait(&self) -> Option<Work> {
        let runs = self.open_runs();
        if runs.iter().any(|run| run.worker_failures.is_exclusive()) {
            return None; // such a run shares no worker
        }
        let mut runs = runs
            .iter()
            .filter(|run| run.is_live() && !run.is_drive_interrupted());
        runs.find_map(|run| {
            let (operation, _) = run.steps().find(|(_, step)| self.could_begin(run, step))?;
            Some(Work::Step(run.id.clone(), operation))
        })
    }

    fn could_begin(&self, run: &Run, step: &Step) -> bool {
        let story = &self.fleet.story;
        let is_open = |name| story.rows.limit(name).unwrap().unwrap().admits(story.now);
        let pool = run.worker_pool(step);
        let has_room = pool.members(&story.indexes.registry).any(|session| {
            let attempts = u32::try_from(self.fleet.attempts_at(session.id)).unwrap();
            session.capacity.unwrap().free(attempts) > 0
        });
        has_room
            && step.attempts.lease().is_none()
            && (step.admitted || step.limits.iter().all(is_open))
    }
}
