//! Moves the simulated time, and takes a seed through its phases.
//!
//! The phases are: form the cluster, inject faults, heal, and make the checks at the end.
//!
//! Everything in a millisecond has a fixed order: nodes that start, messages, running processes,
//! checks, clients and workers.

use std::cell::RefCell;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use holdfast_raft::NodeId;
use holdfast_raft::groups::InitMember;
use holdfast_raft::platform::sim::disk::{self, End};
use holdfast_raft::platform::sim::{self, Dice, net};

use super::checks::Checks;
use super::clients::Clients;
use super::disk_faults::{self, DiskNemesis};
use super::faults::Nemesis;
use super::node::{Node, peer_address};
use super::plan::Plan;
use super::scenarios::Scenario;
use super::{Bug, Judged, SeedOptions, SeedResult};

/// A new cluster has a leader within this time.
const FORM_TIME_LIMIT_MS: u64 = 15_000;
const STATE_CHECK_INTERVAL_MS: u64 = 500;

pub struct World {
    pub plan: Plan,
    pub nodes: Vec<Node>,
    pub clients: Clients,
    pub nemesis: Nemesis,
    pub disk_nemesis: DiskNemesis,
    pub checks: Checks,
    pub rng: Dice,
    pub bug: Option<Bug>,
    pub judged: Judged,
    /// Whether clients send requests by themselves.
    pub has_load: bool,
    /// False in a scenario.
    pub has_random_faults: bool,
}

pub fn run(options: &SeedOptions) -> Result<SeedResult, String> {
    if options.bug == Some(Bug::FolderSyncLies) {
        disk::ignore_folder_syncs();
    }
    #[cfg(target_os = "linux")]
    let _clock = super::system_clock::SimulatedClock::start();
    start_trace(options)?;
    let mut rng = Dice::new(options.seed ^ 0x0068_6f6c_6466_6173);
    let scenario = match &options.scenario {
        Some(name) => Some(Scenario::by_name(name)?),
        None => None,
    };
    let plan = match &scenario {
        Some(scenario) => scenario.plan(),
        None => Plan::draw(options.seed, &mut rng),
    };
    record_panics();
    sim::trace(&format!("seed {} {}", options.seed, plan.describe()));
    let mut world = World::new(plan, rng, options.bug);
    world.play(scenario);
    let result = world.finish();
    sim::trace(&format!("end {result:?}"));
    sim::set_trace(None);
    Ok(result)
}

fn start_trace(options: &SeedOptions) -> Result<(), String> {
    let Some(path) = &options.trace else {
        return Ok(());
    };
    let mut output: Box<dyn Write> = if path.as_os_str() == "-" {
        Box::new(std::io::stdout())
    } else {
        let file = std::fs::File::create(path)
            .map_err(|cause| format!("cannot write to {}: {cause}", path.display()))?;
        Box::new(std::io::BufWriter::new(file))
    };
    sim::set_trace(Some(Box::new(move |line: &str| {
        // A reader that has closed the pipe must not change what happens.
        drop(writeln!(output, "{:>7} {line}", sim::now_ms()));
    })));
    Ok(())
}

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Records panics in place of printing them. Each is a violation, because no node may panic.
fn record_panics() {
    std::panic::set_hook(Box::new(|panic| {
        PANICS.with_borrow_mut(|panics| panics.push(panic.to_string()));
    }));
}

impl World {
    fn new(plan: Plan, mut rng: Dice, bug: Option<Bug>) -> Self {
        net::reset(rng.next_u64(), plan.link);
        sim::set_now_ms(0);
        let offset_max = plan.clock_offset_ms_max;
        let nodes = (1..=plan.voters)
            .map(|id| {
                let offset = rng.below(2 * offset_max + 1).cast_signed();
                Node::new(id, offset - offset_max.cast_signed())
            })
            .collect();
        let checks = Checks::new(!plan.faults.membership_change);
        Self {
            nodes,
            clients: Clients::new(rng.next_u64(), plan.partitions, bug),
            nemesis: Nemesis::new(rng.next_u64()),
            disk_nemesis: DiskNemesis::new(plan.disk_faults),
            checks,
            rng,
            plan,
            bug,
            judged: Judged::default(),
            has_load: false,
            has_random_faults: false,
        }
    }

    fn play(&mut self, scenario: Option<Scenario>) {
        if !self.form_cluster() {
            return;
        }
        self.has_load = true;
        self.has_random_faults = scenario.is_none();
        match scenario {
            Some(scenario) => scenario.play(self),
            None => {
                self.run_for(2_000);
                let end_ms = sim::now_ms() + self.plan.fault_phase_ms;
                while sim::now_ms() < end_ms && self.is_valid() {
                    self.nemesis.step(&mut self.nodes, &self.plan);
                    let faults = self.plan.disk_faults;
                    self.nemesis.ends += self.disk_nemesis.step(&mut self.nodes, faults);
                    self.tick();
                }
            }
        }
        self.heal();
    }

    /// The simulation ends with the first violation.
    pub fn is_valid(&self) -> bool {
        self.checks.violations.is_empty()
    }

    pub fn run_for(&mut self, ms: u64) {
        let end_ms = sim::now_ms() + ms;
        while sim::now_ms() < end_ms && self.is_valid() {
            self.tick();
        }
    }

    /// Runs until the condition is true, but not longer than this time. Returns whether it is true.
    pub fn run_until(&mut self, ms: u64, condition: impl Fn(&Self) -> bool) -> bool {
        let end_ms = sim::now_ms() + ms;
        while sim::now_ms() < end_ms && self.is_valid() {
            if condition(self) {
                return true;
            }
            self.tick();
        }
        condition(self)
    }

    /// Lets a long time pass in steps of a second. Messages between nodes would take as long, so this
    /// is for a single node.
    pub fn skip_to(&mut self, end_ms: u64) {
        while sim::now_ms() + 1_000 <= end_ms && self.is_valid() {
            sim::set_now_ms(sim::now_ms() + 1_000);
            (0..self.nodes.len()).for_each(|at| self.run_node(at));
        }
    }

    /// Simulates the next millisecond.
    pub fn tick(&mut self) {
        for node in &mut self.nodes {
            if node.back_at_ms.is_some_and(|at| at <= sim::now_ms()) {
                node.start(&self.plan, &mut self.rng);
            }
        }
        sim::set_now_ms(sim::now_ms() + 1);
        net::deliver();
        for at in 0..self.nodes.len() {
            self.run_node(at);
        }
        self.checks.check(&self.nodes);
        for panic in PANICS.take() {
            self.checks.add_violation(format!("a panic: {panic}"));
        }
        if self.has_load {
            let (interval_ms, burst_max) = (self.plan.request_interval_ms, self.plan.burst_max);
            self.clients
                .step(&self.nodes, interval_ms, burst_max, &mut self.checks);
        }
        let workers = self.plan.workers.max(1);
        self.clients.start_workers(&self.nodes, workers);
        if sim::now_ms().is_multiple_of(STATE_CHECK_INTERVAL_MS) {
            self.checks.check_state(&self.nodes);
        }
    }

    /// Runs the process of a node until now. If it ends or cannot start, it is started again later,
    /// as by a supervisor.
    fn run_node(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if let Some(why) = node.run_until_now() {
            sim::trace(&format!("n{} ended itself: {why}", node.id));
            self.nemesis.ends += 1;
            let how = match why {
                sim::AT_A_SYNC => self.disk_nemesis.end_during_sync(self.plan.disk_faults),
                _ => End::Killed,
            };
            node.end(how, &mut self.rng);
            node.back_at_ms = Some(sim::now_ms() + self.rng.between(1, 500));
            self.disk_nemesis.remove_if_damaged(node);
        }
        let process = node.process.as_ref();
        let failed = process.and_then(|process| process.parts.failed.lock().clone());
        if let Some(cause) = failed {
            let is_out = self.disk_nemesis.remove_if_damaged(node);
            let is_expected = cause.contains("Input/output error")
                || disk_faults::explains(&cause, self.plan.disk_faults, is_out);
            if !is_expected {
                let id = node.id;
                self.checks
                    .add_violation(format!("n{id} cannot start: {cause}"));
            }
            node.end(End::Killed, &mut self.rng);
            node.back_at_ms = (!is_out).then(|| sim::now_ms() + 500);
        }
    }

    /// The index of the node that leads the first group.
    pub fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(|node| {
            let Some(groups) = node.groups() else {
                return false;
            };
            let replicas = groups.replicas();
            let replicas = replicas.borrow();
            let first = replicas.first();
            first.is_some_and(|replica| replica.watch_leader().borrow().is_self)
        })
    }

    /// Forms the cluster. Returns whether it has a leader.
    fn form_cluster(&mut self) -> bool {
        if !self.run_until(FORM_TIME_LIMIT_MS, Self::are_all_open) {
            let description = "a node does not open an empty folder";
            self.checks.add_violation(description.to_owned());
            return false;
        }
        if !self.cut_power_before_forming() {
            return false;
        }
        // A fault may interrupt this when only some partitions have a log. So it is repeated until it succeeds, as a person
        // would do.
        let has_succeeded = Arc::new(AtomicBool::new(false));
        let is_formed =
            |world: &Self| has_succeeded.load(Ordering::Relaxed) && world.leader().is_some();
        for round in 0..5 {
            self.request_init(Arc::clone(&has_succeeded));
            let has_power_cuts = self.plan.disk_faults.loses_names && round < 2;
            if has_power_cuts && self.disk_nemesis.cuts_power_again() {
                let wait_ms = self.disk_nemesis.time_to_power_cut_ms();
                self.run_for(wait_ms);
                self.nemesis.ends += self.disk_nemesis.cut_power(&mut self.nodes);
            }
            if self.run_until(FORM_TIME_LIMIT_MS, is_formed) {
                return true;
            }
        }
        let description = "L2: the new cluster has no leader";
        self.checks.add_violation(description.to_owned());
        false
    }

    fn are_all_open(&self) -> bool {
        self.nodes.iter().all(|node| node.groups().is_some())
    }

    /// Requests a new cluster of all nodes from the first one.
    fn request_init(&self, has_succeeded: Arc<AtomicBool>) {
        let (Some(process), Some(groups)) = (&self.nodes[0].process, self.nodes[0].groups()) else {
            return;
        };
        let members = self.nodes.iter().map(|node| InitMember {
            node: Some(NodeId(node.id)),
            peer_address: peer_address(node.id),
            api_address: None,
        });
        let (members, partitions): (Vec<InitMember>, u32) =
            (members.collect(), self.plan.partitions);
        process.runtime.spawn(async move {
            let formed = groups.init("sim", partitions, members).await;
            has_succeeded.fetch_or(formed.is_ok(), Ordering::Relaxed);
            sim::trace(&format!("init: {:?}", formed.map(|formed| formed.already)));
        });
    }

    /// If power cuts lose names, there are some before the cluster is formed. Returns whether all
    /// nodes open their folders afterwards.
    fn cut_power_before_forming(&mut self) -> bool {
        while self.plan.disk_faults.loses_names && self.disk_nemesis.cuts_power_again() {
            self.nemesis.ends += self.disk_nemesis.cut_power(&mut self.nodes);
            let wait_ms = self.disk_nemesis.time_to_power_cut_ms();
            self.run_for(wait_ms);
        }
        if !self.run_until(FORM_TIME_LIMIT_MS, Self::are_all_open) && self.is_valid() {
            let description = "a node does not open its folder after a power cut";
            self.checks.add_violation(description.to_owned());
        }
        self.is_valid()
    }

    /// Ends all processes and returns the result.
    fn finish(&mut self) -> SeedResult {
        let result = SeedResult {
            violations: self.checks.violations.clone(),
            plan: self.plan.describe(),
            simulated_ms: sim::now_ms(),
            applied: self.checks.applied,
            acknowledged: self.clients.acknowledged,
            unknown: self.clients.unknown,
            finished: self.clients.find_runs(&self.nodes).finished,
            leaders: self.checks.leaders(),
            ends: self.nemesis.ends,
            installed: self.checks.installed,
            out: self.disk_nemesis.out,
            judged: self.judged,
        };
        for node in &mut self.nodes {
            node.end(End::Killed, &mut self.rng);
        }
        result
    }
}
