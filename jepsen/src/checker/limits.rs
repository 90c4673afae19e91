//! Checks that limits are never exceeded (S14).
//!
//! Times are those of the group clock. A limit is left out if no file says how it is set. Fairness
//! between waiting steps is not checked.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use crate::checker::findings::Findings;
use crate::checker::log::LogEntry;
use crate::checker::test_run::TestRun;
use crate::records::{Call, TapEvent, TapLimit, Verdict, Work};

/// Admissions that a violation of a rate lists.
const LISTED_MAX: usize = 40;

/// A command in the log. One entry may admit steps and then change their limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct LogPosition {
    index: u64,
    slot: u32,
}

/// How a limit is set from some command on.
#[derive(Debug, Clone, Copy, Default)]
struct Setting {
    from: LogPosition,
    rate: Option<Rate>,
    concurrency: Option<u32>,
}

impl Setting {
    /// What a group may admit. Of a limit for the whole cluster, that is its share, and the shares add up to the limit.
    fn of(limit: &TapLimit, group: u32, from: LogPosition) -> Self {
        let share = |all: u32| match limit.partitions {
            Some(partitions) => (all + partitions - group) / partitions,
            None => all,
        };
        let rate = limit.rate_count.map(|count| Rate {
            count,
            per_ms: limit.rate_per_ms.max(1) * u64::from(limit.partitions.unwrap_or(1)),
            burst: share(limit.burst).max(1),
        });
        Self {
            from,
            rate,
            concurrency: limit.concurrency.map(share),
        }
    }
}

/// `count` admissions in each `per_ms`, and up to `burst` at once.
#[derive(Debug, Clone, Copy)]
struct Rate {
    count: u32,
    per_ms: u64,
    burst: u32,
}

/// A step that a limit admitted.
struct Admission<'a> {
    place: LogPosition,
    /// The group clock in milliseconds.
    clock_ms: u64,
    run: &'a str,
    entry: u32,
}

/// The limits of each step, by run and number of its intent.
type LimitsOfSteps<'a> = BTreeMap<(&'a str, u32), BTreeSet<&'a str>>;

/// The entries of one group's log.
type GroupLog<'a> = BTreeMap<u64, LogEntry<'a>>;

/// One limit in one group.
struct Limit<'t, 'a> {
    test: &'t TestRun<'a>,
    name: &'t str,
    log: &'t GroupLog<'a>,
    limits_of_steps: &'t LimitsOfSteps<'a>,
}

pub fn s14(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let limits_of_steps = limits_of_steps(test);
    for log in test.log.groups.values() {
        let mut settings = settings(test, log);
        apply_families(&mut settings, &limits_of_steps);
        for (name, settings) in settings {
            let limit = Limit {
                test,
                name,
                log,
                limits_of_steps: &limits_of_steps,
            };
            limit.check_rate(&settings, &mut findings);
            limit.check_concurrency(&settings, &mut findings);
            limit.check_closed(&mut findings);
        }
    }
    findings.verdict()
}

/// The limits of a group, each with its settings in log order. A setting whose numbers no file has
/// allows everything.
fn settings<'a>(test: &TestRun<'a>, log: &GroupLog<'a>) -> BTreeMap<&'a str, Vec<Setting>> {
    let set_by_clients = settings_of_clients(test);
    let mut settings: BTreeMap<&str, Vec<Setting>> = BTreeMap::new();
    for (index, entry) in log {
        let commands = entry.record.commands.iter();
        for command in commands.filter(|command| command.answer == "ok") {
            let is_set = command.kind == "set-limit";
            let (index, slot) = (*index, command.slot);
            let from = LogPosition { index, slot };
            for limit in &command.limits {
                let of_limit = settings.entry(&limit.name).or_default();
                // A worker that attaches declares a limit only if it does not exist yet.
                if is_set || of_limit.is_empty() {
                    of_limit.push(Setting::of(limit, entry.record.group, from));
                }
            }
            if let Some(name) = &command.name
                && is_set
                && command.limits.is_empty()
            {
                let position = (entry.record.group, index, slot);
                let setting = set_by_clients.get(&position).copied();
                settings.entry(name).or_default().push(Setting {
                    from,
                    ..setting.unwrap_or_default()
                });
            }
        }
    }
    settings
}

/// Adds the limits with a key, such as `stripe:acct_42`, whose family has a setting.
fn apply_families<'a>(
    settings: &mut BTreeMap<&'a str, Vec<Setting>>,
    limits_of_steps: &LimitsOfSteps<'a>,
) {
    let used: BTreeSet<&str> = limits_of_steps.values().flatten().copied().collect();
    for name in used {
        let Some((family, key)) = name.split_once(':') else {
            continue;
        };
        let family = format!("{family}:*");
        if let Some(of_family) = settings.get(family.as_str())
            && !["", "*"].contains(&key)
        {
            let own = settings.get(name).map_or_default(Vec::as_slice);
            let combined = settings_of_member(own, of_family);
            settings.insert(name, combined);
        }
    }
}

/// The settings of a limit with a key. It has those of its family while it has none of its own.
fn settings_of_member(own: &[Setting], of_family: &[Setting]) -> Vec<Setting> {
    let changes: BTreeSet<LogPosition> = own
        .iter()
        .chain(of_family)
        .map(|setting| setting.from)
        .collect();
    let latest = |settings: &[Setting], place| {
        let mut earlier = settings.iter().rev();
        let latest = earlier.find(|setting| setting.from <= place).copied();
        latest.filter(|setting| setting.rate.is_some() || setting.concurrency.is_some())
    };
    let at = |from| {
        let setting = latest(own, from).or_else(|| latest(of_family, from));
        Setting {
            from,
            ..setting.unwrap_or_default()
        }
    };
    changes.into_iter().map(at).collect()
}

/// What clients set, by group, log index and slot.
fn settings_of_clients(test: &TestRun<'_>) -> BTreeMap<(u32, u64, u32), Setting> {
    let mut settings = BTreeMap::new();
    for op in test.successful_ops() {
        if let Call::SetLimit {
            rate,
            burst,
            concurrency,
            ..
        } = &op.call
            && let Some(at) = op.position
        {
            let setting = Setting {
                from: LogPosition::default(), // the log says where it applies
                rate: rate.map(|count| Rate {
                    count,
                    per_ms: 1000,
                    burst: burst.unwrap_or(1).max(1),
                }),
                concurrency: *concurrency,
            };
            settings.insert((at.group, at.index, at.slot), setting);
        }
    }
    settings
}

fn limits_of_steps<'a>(test: &TestRun<'a>) -> LimitsOfSteps<'a> {
    let mut limits_of_steps = LimitsOfSteps::new();
    for ((run, _), final_run) in test.runs() {
        for detail in final_run.journal.iter().flat_map(|row| &row.details) {
            let limits = limits_of_steps.entry((run, detail.entry)).or_default();
            limits.extend(detail.limits.iter().map(String::as_str));
        }
    }
    limits_of_steps
}

impl<'a> Limit<'_, 'a> {
    fn applies_to(&self, run: &str, entry: u32) -> bool {
        let limits = self.limits_of_steps.get(&(run, entry));
        limits.is_some_and(|limits| limits.contains(self.name))
    }

    fn admissions(&self) -> Vec<Admission<'a>> {
        let mut admissions = Vec::new();
        for log_entry in self.log.values() {
            let record = log_entry.record;
            for command in &record.commands {
                let (index, slot) = (record.index, command.slot);
                let admitted = command.admitted.iter();
                let admitted = admitted.filter(|(run, entry)| self.applies_to(run, *entry));
                admissions.extend(admitted.map(|(run, entry)| Admission {
                    place: LogPosition { index, slot },
                    clock_ms: record.now,
                    run,
                    entry: *entry,
                }));
            }
        }
        admissions
    }

    /// In any time span, at most `burst + rate × span` steps are admitted.
    fn check_rate(&self, settings: &[Setting], findings: &mut Findings) {
        let admissions = self.admissions();
        for (number, setting) in settings.iter().enumerate() {
            let until = settings.get(number + 1).map(|next| next.from);
            if let Some(rate) = setting.rate {
                let in_force = admissions.iter();
                let in_force = in_force.filter(|admission| {
                    setting.from <= admission.place
                        && until.is_none_or(|until| admission.place < until)
                });
                let in_force: Vec<_> = in_force.collect();
                findings.checked_many(in_force.len());
                self.check_one_rate(rate, &in_force, findings);
            }
        }
    }

    fn check_one_rate(&self, rate: Rate, admissions: &[&Admission<'_>], findings: &mut Findings) {
        // Let level(i) = per_ms · i − count · clock(i). The span from admission i to j has too many
        // of them if and only if level(j) − level(i) > per_ms · (burst − 1). So it is enough to
        // remember the lowest level so far.
        let allowed = i128::from(rate.per_ms) * i128::from(rate.burst - 1);
        let mut lowest: Option<(i128, usize)> = None;
        for (last, admission) in admissions.iter().enumerate() {
            let number = i128::try_from(last).unwrap_or(i128::MAX);
            let level = i128::from(rate.per_ms) * number
                - i128::from(rate.count) * i128::from(admission.clock_ms);
            if lowest.is_none_or(|(lowest, _)| level < lowest) {
                lowest = Some((level, last));
            }
            let Some((lowest_level, first)) = lowest else {
                continue;
            };
            if level - lowest_level > allowed {
                findings.violation(|| self.describe_excess(rate, &admissions[first..=last]));
                lowest = Some((level, last)); // reports each excess once
            }
        }
    }

    fn describe_excess(&self, rate: Rate, admissions: &[&Admission<'_>]) -> String {
        let span_ms = match admissions {
            [first, .., last] => last.clock_ms.saturating_sub(first.clock_ms),
            _ => 0,
        };
        let mut text = format!(
            "S14: limit {} allows {} steps in {} ms and a burst of {}, but it admitted {} steps within {span_ms} ms",
            self.name,
            rate.count,
            rate.per_ms,
            rate.burst,
            admissions.len()
        );
        for admission in admissions.iter().take(LISTED_MAX) {
            let _ = write!(
                text,
                "\n    log index {}, group clock {} ms: step {} of {}",
                admission.place.index, admission.clock_ms, admission.entry, admission.run
            );
        }
        text
    }

    /// At each log entry, the number of admitted steps with a live lease is within the limit.
    fn check_concurrency(&self, settings: &[Setting], findings: &mut Findings) {
        let mut live: BTreeSet<(&str, u32)> = BTreeSet::new();
        for log_entry in self.log.values() {
            let record = log_entry.record;
            let mut has_grown = false;
            for event in &record.events {
                match event {
                    TapEvent::LeaseBegan {
                        work: Work::Step { run, entry },
                        ..
                    } if self.applies_to(run, *entry) => {
                        live.insert((run, *entry));
                        has_grown = true;
                    }
                    TapEvent::LeaseEnded {
                        work: Work::Step { run, entry },
                        ..
                    } => {
                        live.remove(&(run.as_str(), *entry));
                    }
                    _ => {}
                }
            }
            // A lower setting does not end steps that were admitted before it, so the highest one
            // so far counts.
            let so_far = settings
                .iter()
                .filter(|setting| setting.from.index <= record.index);
            let allowed = so_far.map(|setting| setting.concurrency.unwrap_or(u32::MAX));
            let allowed = allowed.max().filter(|allowed| *allowed < u32::MAX);
            let Some(allowed) = allowed.filter(|_| has_grown) else {
                continue;
            };
            findings.checked();
            if live.len() > allowed as usize {
                findings.violation(|| {
                    let steps: Vec<String> = live
                        .iter()
                        .map(|(run, entry)| format!("step {entry} of {run}"))
                        .collect();
                    format!(
                        "S14: limit {} allows {allowed} steps at the same time, but {} were running at {} (log index {}): {}",
                        self.name,
                        steps.len(),
                        self.test.time(log_entry.applied_at),
                        record.index,
                        steps.join(", ")
                    )
                });
            }
        }
    }

    /// After a callee throttled a step, the limit admits nothing until the time that the callee
    /// named, or until a client sets the limit.
    fn check_closed(&self, findings: &mut Findings) {
        let mut undoing: BTreeSet<&str> = BTreeSet::new();
        let mut closed_until = 0;
        for log_entry in self.log.values() {
            let record = log_entry.record;
            undoing.extend(record.events.iter().filter_map(|event| match event {
                TapEvent::Run { run, status } if status == "UNDOING" => Some(run.as_str()),
                _ => None,
            }));
            for command in &record.commands {
                if command.kind == "set-limit" && command.name.as_deref() == Some(self.name) {
                    closed_until = 0;
                }
                for (run, entry) in &command.admitted {
                    if self.applies_to(run, *entry) && record.now < closed_until {
                        findings.violation(|| {
                            format!(
                                "S14: limit {} was closed until {closed_until} ms on the group clock, but it admitted step {entry} of {run} at {} ms ({}, log index {})",
                                self.name,
                                record.now,
                                self.test.time(log_entry.applied_at),
                                record.index
                            )
                        });
                    }
                }
                // The results come after the admissions, because a command may admit steps before
                // it closes the limit.
                for result in &command.results {
                    let (Work::Step { run, entry }, Some(closed_ms)) =
                        (&result.work, result.closed_ms)
                    else {
                        continue;
                    };
                    // A throttled step of a run that is ending does not close the limit.
                    let closes = result.outcome == "throttled"
                        && result.limit.as_deref() == Some(self.name)
                        && self.applies_to(run, *entry)
                        && !undoing.contains(run.as_str());
                    if closes {
                        findings.checked();
                        closed_until = closed_until.max(record.now + closed_ms);
                    }
                }
            }
        }
    }
}
