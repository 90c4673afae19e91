//! Checks that runs with the same serial key run one after the other, in the order of their starts.

use std::collections::BTreeMap;

use crate::checker::evidence;
use crate::checker::final_states::final_status;
use crate::checker::findings::Findings;
use crate::checker::log::{EventKind, Timeline};
use crate::checker::test_run::TestRun;
use crate::records::{TapEvent, Verdict, Work};

/// The time from the first worker of a run to its end, as log indexes.
struct WorkTime<'a> {
    run: &'a str,
    group: u32,
    /// The command that started the run: log index and slot.
    started: (u64, u32),
    /// When a worker first drove the run.
    began: u64,
    /// `u64::MAX` if the run did not end.
    ended: u64,
}

pub fn turns(test: &TestRun<'_>) -> Verdict {
    if !test.log.is_complete() {
        return Verdict::NotExercised;
    }
    let mut findings = Findings::default();
    let mut times_by_key: BTreeMap<&str, Vec<WorkTime<'_>>> = BTreeMap::new();
    for ((run, generation), final_run) in test.runs() {
        if let Some(key) = &final_run.serial_key
            && let Some(timeline) = test.timelines.get(&(run.to_owned(), generation))
            && let Some(time) = WorkTime::of(run, timeline)
        {
            times_by_key.entry(key).or_default().push(time);
        }
    }
    for (key, mut times) in times_by_key {
        times.sort_by_key(|time| time.began);
        for pair in times.windows(2) {
            findings.checked();
            let [first, second] = pair else { continue };
            let problem = if second.group != first.group {
                "is in another partition"
            } else if second.began < first.ended {
                "began before it had ended"
            } else if second.started < first.started {
                "had been started before it"
            } else {
                continue;
            };
            let headline = format!(
                "turns: {} had the turn of serial key {key}, but {} {problem}",
                first.run, second.run
            );
            findings.violation(|| evidence::about_run(test, &headline, second.run));
        }
    }
    findings.verdict()
}

impl<'a> WorkTime<'a> {
    /// `None` if the run ended before it had a worker.
    fn of(run: &'a str, timeline: &Timeline<'_>) -> Option<Self> {
        let mut commands = timeline.events.iter();
        let started = commands.find_map(|event| match event.kind {
            EventKind::Command(command) if command.kind == "start" && command.answer == "ok" => {
                Some((event.index(), command.slot))
            }
            _ => None,
        });
        let is_drive = |event: &TapEvent| {
            matches!(
                event,
                TapEvent::LeaseBegan {
                    work: Work::Drive { .. },
                    ..
                }
            )
        };
        let mut changes = timeline.events.iter();
        let began = changes
            .find(|event| matches!(event.kind, EventKind::Change(change) if is_drive(change)))?;
        Some(Self {
            run,
            group: timeline.group,
            started: started?,
            began: began.index(),
            ended: final_status(timeline).map_or(u64::MAX, |(_, index)| index),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::recorded::Records;
    use crate::records::{AppliedCommand, AppliedEntry, FinalRun};

    /// What happens to a run in a log entry.
    enum Event {
        Starts,
        GetsWorker,
        Ends,
    }

    fn entry(index: u64, (run, event): &(&str, Event)) -> AppliedEntry {
        let run = (*run).to_owned();
        let command = AppliedCommand {
            kind: "start".to_owned(),
            answer: "ok".to_owned(),
            run: Some(run.clone()),
            ..AppliedCommand::default()
        };
        let (commands, events) = match event {
            Event::Starts => (vec![command], vec![]),
            Event::GetsWorker => {
                let drive = TapEvent::LeaseBegan {
                    work: Work::Drive { run },
                    session: 1,
                    fence: index << 16,
                    attempt: None,
                };
                (vec![], vec![drive])
            }
            Event::Ends => {
                let status = "COMPLETED".to_owned();
                (vec![], vec![TapEvent::Run { run, status }])
            }
        };
        AppliedEntry {
            t: index,
            group: 1,
            index,
            epoch: 1,
            in_force: 1,
            now: index,
            commands,
            events,
            digest: String::new(),
        }
    }

    fn verdict(events: &[(&str, Event)]) -> Verdict {
        let entries = (1..).zip(events).map(|(index, event)| entry(index, event));
        let run = |run: &str| FinalRun {
            run: run.to_owned(),
            generation: 1,
            workflow: "play".to_owned(),
            version: 1,
            status: "COMPLETED".to_owned(),
            serial: None,
            result: None,
            serial_key: Some("account-7".to_owned()),
            journal: Vec::new(),
        };
        let mut recorded = Records::default();
        recorded.taps.insert("n1".to_owned(), entries.collect());
        recorded
            .journals
            .insert("n1".to_owned(), vec![run("a"), run("b")]);
        turns(&TestRun::new(&recorded))
    }

    #[test]
    fn runs_of_one_key_begin_in_their_order_and_when_the_one_before_has_ended() {
        use Event::{Ends, GetsWorker, Starts};
        let in_turn = [
            ("a", Starts),
            ("b", Starts),
            ("a", GetsWorker),
            ("a", Ends),
            ("b", GetsWorker),
            ("b", Ends),
        ];
        assert_eq!(
            verdict(&in_turn),
            Verdict::Valid {
                judged: 1,
                excused: 0
            }
        );
        let overlapping = [
            ("a", Starts),
            ("b", Starts),
            ("a", GetsWorker),
            ("b", GetsWorker),
            ("a", Ends),
            ("b", Ends),
        ];
        assert!(matches!(verdict(&overlapping), Verdict::Violated { .. }));
        let in_wrong_order = [
            ("b", Starts),
            ("a", Starts),
            ("a", GetsWorker),
            ("a", Ends),
            ("b", GetsWorker),
            ("b", Ends),
        ];
        assert!(matches!(verdict(&in_wrong_order), Verdict::Violated { .. }));
    }
}
