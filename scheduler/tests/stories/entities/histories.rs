//! Random histories of one entity, whose state lists the requests that got a reply.

mod ledger;
mod worker;

use holdfast_scheduler::values::outgoing::FailureOrigin;
use std::collections::BTreeSet;

use holdfast_scheduler::values::run::Run;

use self::{ledger::Ledger, worker::Lease};
use super::*;

const SEEDS: u64 = 30;
const EVENTS_PER_SEED: usize = 250;

struct History {
    story: Story,
    random: u64,
    worker: SessionId,
    /// The last lease on the entity. The worker does not notice at once that it has ended.
    lease: Option<Lease>,
    /// The number of requests so far.
    requests: usize,
    /// Set at the end, when nothing fails any more.
    is_calm: bool,
    ledger: Ledger,
}

#[test]
fn the_state_is_that_of_the_replied_requests_in_random_histories() {
    let (mut reached, mut failed) = (BTreeSet::new(), Vec::new());
    for seed in 0..SEEDS {
        match std::panic::catch_unwind(|| History::new(seed).play()) {
            Ok(milestones) => reached.extend(milestones),
            Err(_) => failed.push(seed),
        }
    }
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
    assert_eq!(reached, BTreeSet::from(ledger::MILESTONES));
}

impl History {
    fn new(seed: u64) -> Self {
        let mut story = Story::new();
        Self {
            worker: story.entity_worker("w1"),
            story,
            random: seed,
            lease: None,
            requests: 0,
            is_calm: false,
            ledger: Ledger::default(),
        }
    }

    fn play(mut self) -> BTreeSet<&'static str> {
        for _ in 0..EVENTS_PER_SEED {
            match self.below(20) {
                0..3 => self.call(),
                3..12 => self.work(),
                12..14 => self.settle_outgoing(),
                14..16 => self.pass_time(),
                16 => self.continue_run(),
                _ => self.disturb(),
            }
        }
        self.finish_requests();
        self.delete_entity();
        self.ledger.reached
    }

    fn below(&mut self, bound: usize) -> usize {
        self.random = self
            .random
            .wrapping_add(1)
            .wrapping_mul(6_364_136_223_846_793_005);
        usize::try_from(self.random >> 33).unwrap() % bound
    }

    /// Decides whether something unusual happens.
    fn one_in(&mut self, count: usize) -> bool {
        !self.is_calm && self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, options: &[T]) -> Option<T> {
        options.get(self.below(options.len().max(1))).cloned()
    }

    fn entity(&self) -> Option<Arc<Run>> {
        self.story.rows.run(&ada()).unwrap()
    }

    fn send(&mut self, command: ClientCommand) -> Reply {
        self.apply(&Command::Client(command))
    }

    fn propose(&mut self, command: LeaderCommand) -> Reply {
        self.apply(&Command::Leader(command))
    }

    fn apply(&mut self, command: &Command) -> Reply {
        let before = self.story.rows.clone();
        let reply = match command.clone() {
            Command::Client(command) => send_in_parts(&mut self.story, command),
            Command::Leader(command) => self.story.propose(command),
            Command::Audited(_) => unreachable!("the histories have none"),
        };
        assert_ne!(reply, Reply::Quarantined, "{command:?}");
        self.ledger.record(&before, command, &reply);
        self.ledger.check(&self.story);
        if self.entity().is_some() {
            assert_ne!(self.story.explain(&ada()), "");
        }
        reply
    }

    fn call(&mut self) {
        self.requests += 1;
        self.send(send_request("ada", &format!("r{}", self.requests)));
    }

    fn settle_outgoing(&mut self) {
        for (key, request) in self.story.outgoing() {
            if self.one_in(3) {
                continue;
            }
            let reply = if self.one_in(4) {
                refusal(self.pick(&["NO", "TIMED_OUT"]).unwrap())
            } else {
                RequestReply::Value(bytes("1"))
            };
            let sender = request.sender.clone();
            let command = ClientCommand::SettleOutgoing(SettleOutgoing {
                sender,
                key,
                reply,
                is_dead_letter: false,
                origin: FailureOrigin::Decision,
            });
            if self.one_in(5) {
                self.send(command.clone());
            }
            self.send(command);
        }
    }

    fn pass_time(&mut self) {
        let span = self.pick(&[1, 2_000, 700_000]).unwrap();
        self.story.wait(span);
        self.propose(LeaderCommand::FireDue {
            up_to: self.story.now,
            max_runs: 100,
        });
    }

    /// Does what a person does about runs that have stopped.
    fn continue_run(&mut self) {
        if self.entity().is_none() {
            self.send(restart(&self.story));
        }
        for run in self.open_runs() {
            if run.is_paused_or_quarantined() {
                let change = self
                    .story
                    .change(&run.id, self.story.next_request().as_str());
                self.send(RunAction::Resume.command(change));
            }
        }
    }

    fn open_runs(&self) -> Vec<Arc<Run>> {
        let runs = self.story.rows.iter().filter_map(|(_, row)| match row {
            Row::Run(run) => Some(run.clone()),
            _ => None,
        });
        runs.collect()
    }

    fn disturb(&mut self) {
        let age = self.below(4);
        let recent = format!("r{}", self.requests.saturating_sub(age));
        match self.below(17) {
            0 | 1 => _ = self.send(withdraw_request(&recent)),
            2 => _ = self.send(send_request("ada", &recent)),
            3 | 4 => _ = self.repair(EntityRepair::RefuseRequest(request_id(&recent))),
            5 => _ = self.replace_state(),
            6 | 7 => _ = self.send(change_run(&self.story, RunAction::Cancel)),
            8 => _ = self.send(change_run(&self.story, RunAction::Pause)),
            9 => _ = self.send(change_run(&self.story, RunAction::Terminate)),
            10 => _ = self.send(change_run(&self.story, RunAction::Delete)),
            11 => _ = self.send(deploy(&self.story, 1)),
            12 => _ = self.send(deploy(&self.story, 2)),
            13 => _ = self.propose(collect(&self.story)),
            14 => _ = self.replace_worker(),
            15 => self.story.elect_leader(),
            _ => self.continue_run(),
        }
    }

    fn repair(&mut self, repair: EntityRepair) -> Reply {
        self.send(ClientCommand::RepairEntity(RepairEntity {
            run: ada(),
            repair,
            reason: "because".into(),
            request: self.story.next_request(),
        }))
    }

    fn replace_state(&mut self) -> Reply {
        let entity = self.entity().and_then(|run| run.entity.clone());
        let revision = entity.map_or(0, |entity| entity.state.revision);
        let state = self.maybe_large(ledger::REPLACED);
        self.repair(EntityRepair::ReplaceState { state, revision })
    }

    fn maybe_large(&mut self, state: &str) -> Bytes {
        if self.one_in(6) {
            large(state).into()
        } else {
            bytes(state)
        }
    }

    fn replace_worker(&mut self) -> Reply {
        let session = self.worker;
        self.worker = self
            .story
            .entity_worker(&format!("w{}", self.story.last_index));
        self.propose(LeaderCommand::ExpireLeases(ExpireLeases::Session {
            session,
            max_runs: 100,
        }))
    }

    /// Once nothing fails any more, every request gets its outcome.
    fn finish_requests(&mut self) {
        self.is_calm = true;
        let is_idle =
            |run: Arc<Run>| run.is_between_requests() && run.open_requests.list.is_empty();
        for _ in 0..200 {
            if self.entity().is_none_or(is_idle) {
                return self.ledger.check_all_settled();
            }
            self.continue_run();
            self.work();
            self.settle_outgoing();
            self.pass_time();
        }
        panic!("the entity is stuck: {:?}", self.entity());
    }

    fn delete_entity(&mut self) {
        self.send(change_run(&self.story, RunAction::Terminate));
        for _ in 0..4 {
            self.story.wait(86_400_000);
            self.pass_time();
            self.propose(collect(&self.story));
        }
        // Dead letters and IDs keep it for 30 days. The ledger does not know that outcomes expire then.
        for _ in 0..4 {
            self.story.wait(31 * 86_400_000);
            self.story.propose(collect(&self.story));
        }
        assert_eq!(keys_of_ada(&self.story), Vec::<String>::new());
    }
}
