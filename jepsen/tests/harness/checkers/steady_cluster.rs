//! The records of a cluster that completes a step every 100 ms for a minute, and ways to disturb it.
//!
//! They have only what the checks of liveness read. All times are in milliseconds, and n1 is the first leader.

use std::ops::Range;

use holdfast_jepsen::checker::check;
use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::records::{
    Answer, AppliedCommand, AppliedEntry, Call, Fault, FaultStatus, Op, Outcome, Position, Setup,
    TapEvent, Verdict, Work,
};

use super::builders::{command, done, lease_began};
use super::generator::MS;

pub const END: u64 = 60_000;
const INTERVAL: u64 = 100;

pub struct SteadyCluster {
    pub recorded: Records,
}

fn entry(index: u64) -> AppliedEntry {
    let work = Work::Step {
        run: format!("r{index}"),
        entry: 0,
    };
    let fence = index << 16;
    AppliedEntry {
        t: index * INTERVAL * MS,
        group: 1,
        index,
        epoch: 1,
        in_force: 1,
        now: index * INTERVAL,
        commands: vec![AppliedCommand {
            results: vec![done(work.clone(), fence)],
            ..command("report")
        }],
        events: vec![lease_began(work, fence, Some(1), 1)],
        digest: String::new(),
    }
}

fn stale_read(node: &str, index: u64) -> Op {
    Op {
        id: index,
        client: 0,
        node: node.into(),
        call: Call::Get {
            run: "r".into(),
            stale: true,
            at_least: None,
        },
        t_inv: (index * INTERVAL + 10) * MS,
        t_ret: (index * INTERVAL + 20) * MS,
        outcome: Outcome::Ok,
        answer: Some(Answer::NoRun),
        error: None,
        position: Some(Position {
            group: 1,
            index,
            slot: 0,
        }),
    }
}

impl SteadyCluster {
    pub fn new() -> Self {
        let setup = Setup {
            nodes: 3,
            workers: 2,
            term_ms: 5_000,
            deadline_ms: 5_000,
            phases: [1, 1, END * MS, END * MS],
            ..Setup::default()
        };
        let mut recorded = Records {
            setup,
            ..Records::default()
        };
        let indexes = 1..=END / INTERVAL;
        for node in ["n1", "n2", "n3"] {
            let entries = indexes.clone().map(entry).collect();
            recorded.taps.insert(node.into(), entries);
            recorded.journals.insert(node.into(), Vec::new());
            let reads = indexes.clone().map(|index| stale_read(node, index));
            recorded.history.extend(reads);
        }
        Self { recorded }.elect(1, INTERVAL)
    }

    /// Adds a fault with its beginning and its end.
    pub fn fault(mut self, name: &str, target: &str, time: Range<u64>) -> Self {
        let id = self.recorded.faults.len() as u64;
        let ends = [
            (time.start, FaultStatus::Installed),
            (time.end, FaultStatus::Healed),
        ];
        self.recorded.faults.extend(ends.map(|(ms, status)| Fault {
            id: Some(id),
            t: ms * MS,
            fault: name.into(),
            targets: vec![target.into()],
            status,
            note: String::new(),
        }));
        self
    }

    /// Changes the entries of this time on all nodes.
    pub fn change(mut self, time: Range<u64>, change: impl Fn(&mut AppliedEntry)) -> Self {
        let records = self.recorded.taps.values_mut().flatten();
        let records = records.filter(|record| time.contains(&(record.index * INTERVAL)));
        records.for_each(change);
        self
    }

    pub fn elect(self, node: u64, at: u64) -> Self {
        let epoch = at / INTERVAL;
        let elected = self.change(at..at + 1, |record| {
            record.events.clear();
            record.commands = vec![AppliedCommand {
                number: Some(node),
                ..command("become-leader")
            }];
        });
        elected.change(at..END + 1, |record| {
            (record.epoch, record.in_force) = (epoch, epoch);
        })
    }

    /// Steps are granted in this time, but none completes.
    pub fn without_results(self, time: Range<u64>) -> Self {
        self.change(time, |record| record.commands[0].results.clear())
    }

    /// No step is granted or completes in this time.
    pub fn without_steps(self, time: Range<u64>) -> Self {
        let idle = self.without_results(time.clone());
        idle.change(time, |record| record.events.clear())
    }

    pub fn with_event(self, at: u64, event: &TapEvent) -> Self {
        self.change(at..at + 1, |record| record.events.push(event.clone()))
    }

    /// A node applies the entries of this time only at its end.
    pub fn lag(mut self, node: &str, time: Range<u64>) -> Self {
        let records = self.recorded.taps.get_mut(node).unwrap().iter_mut();
        for record in records.filter(|record| time.contains(&(record.t / MS))) {
            record.t = time.end * MS;
        }
        self
    }

    /// Changes the request that a node gets right after this time.
    pub fn request(mut self, node: &str, at: u64, change: impl FnOnce(&mut Op)) -> Self {
        let mut ops = self.recorded.history.iter_mut();
        change(
            ops.find(|op| op.node == node && op.t_inv > at * MS)
                .unwrap(),
        );
        self
    }

    pub fn verdict(mut self, invariant: &str) -> Verdict {
        self.recorded.sort();
        let mut results = check(&self.recorded).invariants.into_iter();
        let result = results.find(|result| result.id == invariant);
        result.unwrap().verdict
    }

    /// Expects a violation whose description has this text.
    #[track_caller]
    pub fn assert_violates(self, invariant: &str, text: &str) {
        let verdict = self.verdict(invariant);
        let Verdict::Violated { descriptions } = &verdict else {
            panic!("{verdict:?}");
        };
        let is_described = descriptions.iter().any(|found| found.contains(text));
        assert!(is_described, "{descriptions:#?}");
    }

    /// Expects no violation, and some excused cases.
    #[track_caller]
    pub fn assert_excuses(self, invariant: &str) {
        let verdict = self.verdict(invariant);
        let is_excused = verdict.cases().is_some_and(|cases| cases.excused > 0);
        assert!(is_excused, "{verdict:#?}");
    }
}
