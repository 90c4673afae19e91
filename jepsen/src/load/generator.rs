//! Chooses the calls of a client.
//!
//! The n-th call depends only on the seed, the workload, the client's number and n. The names of runs follow a rule, so
//! that clients can refer to each other's runs without communication.

use super::Workload;
use super::play::PLAY;
use super::program::{LIMIT, SIGNALS, generate_program};
use super::worker::{REGISTER_VALUES, REGISTERS};
use super::workload::{PRIORITIES, ProgramShape, TURNS};
use crate::dice::Dice;
use crate::records::Call;

/// The range of serials of each client, which is larger than any client needs.
const SERIALS_PER_CLIENT: u64 = 100_000_000;
/// The range of serials of each run. The last one is for starts that conflict with the run.
const SERIALS_PER_RUN: u64 = 1000;
/// Calls refer to one of this many newest runs.
const RECENT_RUNS: u64 = 8;
/// How many operations a client makes on one register before it takes the next. Short histories can be judged quickly.
const OPERATIONS_PER_REGISTER: u64 = 40;
/// Signals that may be sent again.
const REPEATABLE_SIGNALS_MAX: usize = 32;

/// The runs of the workload `turns` share this many serial keys.
const SERIAL_KEYS: u64 = 8;
const SERIAL_KEY_PREFIX: &str = "key-";
/// The tenant of the fault `flood`, and the beginning of the IDs of its runs.
pub(crate) const FLOOD: &str = "flood";
const WORKLOADS_WITH_TENANTS: [&str; 4] = [PRIORITIES, "ratelimit", "fanout", "children"];

/// The serial key and the priority of a run, if its workload has them. They follow from its id, so that a repeated
/// start has the same.
pub(super) fn order_of(run: &str) -> Option<(Option<String>, i32)> {
    let (workload, rest) = without_serial_key(run).split_once('-')?;
    let (client, number) = rest.split_once('-')?;
    let (client, number): (u64, u64) = (client.parse().ok()?, number.parse().ok()?);
    let priority = i32::try_from(number % 3).ok()? * 50 - 50;
    match workload {
        TURNS => Some((Some(serial_key(client, number)), priority)),
        PRIORITIES => Some((None, priority)),
        _ => None,
    }
}

/// The tenant of a run follows from its id as well.
pub(crate) fn tenant_of(run: &str) -> Option<&'static str> {
    let mut parts = run.split('-');
    let workload = parts.next()?;
    if !WORKLOADS_WITH_TENANTS.contains(&workload) {
        return (workload == FLOOD).then_some(FLOOD);
    }
    match parts.next_back()?.parse::<u64>().ok()? % 5 {
        1 => None,
        2 => Some("small"),
        _ => Some("large"),
    }
}

fn serial_key(client: u64, run: u64) -> String {
    format!("{SERIAL_KEY_PREFIX}{}", (client + run) % SERIAL_KEYS)
}

/// With several partitions, an ID begins with its serial key, so that the runs of the key share one.
fn without_serial_key(run: &str) -> &str {
    match run.split_once('~') {
        Some((key, rest)) if key.starts_with(SERIAL_KEY_PREFIX) => rest,
        _ => run,
    }
}

/// The run that a client or a schedule has started. The ID of a child continues that of its parent after a `~`.
pub(crate) fn root_of(run: &str) -> &str {
    let own = match run.split_once("~/") {
        Some((_, time)) => time,
        None => without_serial_key(run),
    };
    let children = own.find('~').map_or(0, |at| own.len() - at);
    &run[..run.len() - children]
}

/// The first serial of a client. The ones after it belong to the same run.
pub(crate) fn first_serial(client: u32) -> u64 {
    u64::from(client) * SERIALS_PER_CLIENT
}

/// A call, and what the history does not say about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedCall {
    /// The index of the node, modulo the number of nodes.
    pub node: usize,
    pub call: Call,
    /// The input of a start as JSON, or the payload of a signal if that is not its serial.
    pub input: Option<String>,
    /// Whether a read must be at least as new as everything that the client has seen.
    pub needs_fresh_read: bool,
}

#[derive(Debug, Clone)]
pub struct Generator {
    dice: Dice,
    workload: &'static Workload,
    programs: ProgramShape,
    /// A user's own workflow and its input, instead of generated programs.
    user_workflow: Option<(String, String)>,
    client: u64,
    clients: u64,
    partitions: u32,
    /// The number of runs that this client has started.
    runs: u64,
    /// The number of calls so far.
    calls: u64,
    sent_signals: Vec<Call>,
}

impl Generator {
    /// The generator of one of `clients` clients, which are numbered from 0.
    pub fn new(seed: u64, workload: &'static Workload, client: u32, clients: u32) -> Self {
        Self {
            dice: Dice::new(seed).stream(&format!("client-{client}")),
            workload,
            programs: workload.programs,
            user_workflow: None,
            client: u64::from(client),
            clients: u64::from(clients),
            partitions: 1,
            runs: 0,
            calls: 0,
            sent_signals: Vec::new(),
        }
    }

    /// Chooses IDs for a cluster with this number of partitions.
    #[must_use]
    pub fn with_partitions(mut self, partitions: u32) -> Self {
        self.partitions = partitions;
        self
    }

    /// Starts a user's own workflow, always with the same input.
    #[must_use]
    pub fn with_user_workflow(mut self, workflow: &str, input: &str) -> Self {
        self.user_workflow = Some((workflow.to_string(), input.to_string()));
        self
    }

    /// Lets some steps move to other workers.
    #[must_use]
    pub fn with_movable_steps(mut self) -> Self {
        self.programs.movable = 30;
        self
    }

    /// Starts only programs that never wait for signals or timers, so that they end soon.
    #[must_use]
    pub fn with_short_programs(mut self) -> Self {
        self.programs = self.programs.without_waits();
        self
    }

    pub fn next_call(&mut self) -> PlannedCall {
        self.calls += 1;
        let node = usize::try_from(self.dice.below(1 << 16)).unwrap_or_default();
        let weights = self.workload.calls;
        let kind = self.dice.weighted(&[
            weights.start,
            weights.repeated_start,
            weights.conflicting_start,
            weights.signal,
            weights.cancel,
            weights.terminate,
            weights.get,
            weights.result,
            weights.set_current,
            weights.get_current,
            weights.set_limit,
        ]);
        let mut input = None;
        let mut needs_fresh_read = false;
        let call = match kind {
            0 => self.start_new_run(&mut input),
            1 | 2 if self.runs == 0 => self.start_new_run(&mut input),
            1 => self.start_recent_run(0, &mut input),
            2 => self.start_recent_run(SERIALS_PER_RUN - 1, &mut input),
            3 => self.signal(),
            4 => Call::Cancel {
                run: self.recent_run(),
                request: self.request_id("cancel"),
            },
            5 => Call::Terminate {
                run: self.recent_run(),
                request: self.request_id("terminate"),
            },
            6 => {
                let stale = self.dice.chance(25);
                needs_fresh_read = self.dice.chance(40);
                Call::Get {
                    run: self.recent_run(),
                    stale,
                    at_least: None,
                }
            }
            7 => Call::Result {
                run: self.recent_run(),
            },
            8 => Call::SetCurrent {
                workflow: self.register(),
                version: self.number(1, REGISTER_VALUES),
            },
            9 => Call::GetCurrent {
                workflow: self.register(),
            },
            _ => self.set_limit(),
        };
        PlannedCall {
            node,
            call,
            input,
            needs_fresh_read,
        }
    }

    fn set_limit(&mut self) -> Call {
        let (rate, burst) = (self.limit_rate(), self.number(1, 10));
        Call::SetLimit {
            limit: LIMIT.to_string(),
            rate: Some(rate),
            burst: Some(burst),
            concurrency: self.dice.chance(50).then_some(8),
            // A smaller burst cannot be divided among the partitions.
            whole_cluster: burst > 5,
        }
    }

    /// A rate that keeps steps waiting, but lets them all pass soon after the load has ended. Throttled steps keep the limit
    /// at a quarter of its rate, so the rate has to grow with the share of the steps that use it.
    fn limit_rate(&mut self) -> u32 {
        let share = u32::try_from(self.workload.programs.limit).unwrap_or_default();
        let lowest = share.max(20);
        self.number(lowest, 3 * lowest)
    }

    fn number(&mut self, from: u32, to: u32) -> u32 {
        let number = self.dice.between(u64::from(from), u64::from(to));
        u32::try_from(number).unwrap_or(from)
    }

    fn start_new_run(&mut self, input: &mut Option<String>) -> Call {
        let run = self.runs;
        self.runs += 1;
        self.start(run, 0, input)
    }

    fn start_recent_run(&mut self, serial_offset: u64, input: &mut Option<String>) -> Call {
        let age = self.dice.below(RECENT_RUNS.min(self.runs));
        self.start(self.runs - 1 - age, serial_offset, input)
    }

    /// The start of a run. With a `serial_offset` the input differs from that of the first start, so the node must
    /// refuse it.
    fn start(&self, run: u64, serial_offset: u64, input: &mut Option<String>) -> Call {
        let first_serial = self.client * SERIALS_PER_CLIENT + run * SERIALS_PER_RUN;
        // Each run has a stream of its own, so that a repeated start has the same program.
        let mut dice = self.dice.stream(&format!("run-{run}"));
        let mut program = generate_program(&mut dice, &self.programs, first_serial);
        let (workflow, json) = match &self.user_workflow {
            // The input is always the same, so no start can conflict.
            Some((workflow, json)) => (workflow.clone(), json.clone()),
            None => {
                program.serial += serial_offset;
                // The keys of a `Value` are sorted, so the same program always has the same text.
                let json = serde_json::to_value(&program).unwrap_or_default();
                (PLAY.name().to_string(), json.to_string())
            }
        };
        *input = Some(json);
        Call::Start {
            run: self.run_id(self.client, run),
            workflow,
            serial: program.serial,
        }
    }

    fn run_id(&self, client: u64, run: u64) -> String {
        let id = format!("{}-{client}-{run}", self.workload.name);
        if self.workload.name == TURNS && self.partitions > 1 {
            return format!("{}~{id}", serial_key(client, run));
        }
        id
    }

    /// A recent run of this client, or of another one that has probably started about as many.
    fn recent_run(&mut self) -> String {
        let client = if self.dice.chance(70) {
            self.client
        } else {
            self.dice.below(self.clients)
        };
        let age = self.dice.below(RECENT_RUNS);
        self.run_id(client, self.runs.saturating_sub(1 + age))
    }

    /// A new signal, or one that was sent before.
    fn signal(&mut self) -> Call {
        if !self.sent_signals.is_empty() && self.dice.chance(20) {
            return self.dice.pick(&self.sent_signals).clone();
        }
        // Serials of signals count down from the end of the client's range, and never meet those of its runs.
        let serial = (self.client + 1) * SERIALS_PER_CLIENT - self.calls;
        let call = Call::Signal {
            run: self.recent_run(),
            name: (*self.dice.pick(&SIGNALS)).to_string(),
            signal_id: format!("s-{}-{}", self.client, self.calls),
            serial,
        };
        if self.sent_signals.len() == REPEATABLE_SIGNALS_MAX {
            self.sent_signals.remove(0);
        }
        self.sent_signals.push(call.clone());
        call
    }

    fn request_id(&self, kind: &str) -> String {
        format!("{kind}-{}-{}", self.client, self.calls)
    }

    /// A workflow whose current version serves as a register.
    fn register(&mut self) -> String {
        let spread = self.dice.below(2);
        let register = self.calls / OPERATIONS_PER_REGISTER * 2 + spread;
        let index = usize::try_from(register % REGISTERS.len() as u64).unwrap_or_default();
        REGISTERS[index].to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_a_run_follows_from_its_id() {
        let key = |key: &str| Some(key.to_owned());
        assert_eq!(order_of("key-2~turns-3-7"), Some((key("key-2"), 0)));
        assert_eq!(order_of("turns-0-9"), Some((key("key-1"), -50)));
        assert_eq!(order_of("priorities-3-8"), Some((None, 50)));
        assert_eq!(order_of("key-2~turns-3-7~play"), None);
        assert_eq!(order_of("mix-3-7"), None);
    }

    #[test]
    fn a_serial_key_and_the_name_of_a_schedule_belong_to_the_root_of_a_run() {
        for root in [
            "mix-3-7",
            "key-2~turns-3-7",
            "second-7~/2026-12-21T09:00:00Z",
        ] {
            assert_eq!(root_of(root), root);
            assert_eq!(root_of(&format!("{root}~play~play")), root);
        }
    }
}
