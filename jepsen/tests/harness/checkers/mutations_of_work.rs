//! Violations in leases, effects, limits and undos.

use holdfast_jepsen::checker::log::index_of_grant;
use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::dice::Dice;
use holdfast_jepsen::records::{
    Answer, AppliedCommand, AttemptEvent, AttemptEventKind, Call, FinalRun, IntentDetail,
    JournalLine, SinkResponse, TapEvent, TapLimit, TapResult, Work,
};

use super::mutations::{
    any, change_entry, change_run, entries_with_command, entries_with_event, entry,
    grants_second_attempt, grants_step, keeps, last_index, runs, violates,
};

/// The places of the effects with this response.
fn effects(recorded: &Records, response: SinkResponse) -> Vec<usize> {
    (0..recorded.effects.len())
        .filter(|i| recorded.effects[*i].response == response)
        .collect()
}

/// Adds an effect to the end of the records of the sink.
fn add_effect(recorded: &mut Records, place: usize, response: SinkResponse, t: u64) {
    let mut effect = recorded.effects[place].clone();
    (effect.response, effect.t) = (response, t);
    effect.seq = recorded.effects.len() as u64;
    recorded.effects.push(effect);
}

#[test]
fn a_completed_step_that_is_granted_again_violates_s5a() {
    violates("S5a", "idempotent", |recorded, dice| {
        let completes_step = |command: &AppliedCommand| {
            let mut results = command.results.iter();
            results.any(|result| matches!(result.work, Work::Step { .. }))
        };
        let index = any(dice, entries_with_command(recorded, completes_step))?;
        let work = entry(recorded, index)?.commands[0].results[0].work.clone();
        let last = last_index(recorded);
        change_entry(recorded, last, |record| {
            record.events.push(TapEvent::LeaseBegan {
                work: work.clone(),
                session: 1,
                fence: last << 16 | 9,
                attempt: Some(7),
            });
        });
        Some(())
    });
}

/// Moves an effect to the end of the test run, when its step had long completed.
fn delay_effect(recorded: &mut Records, dice: &mut Dice) -> Option<()> {
    let completed = runs(recorded, |run| run.status == "COMPLETED");
    let effects = effects(recorded, SinkResponse::Acted).into_iter();
    let effects = effects.filter(|i| completed.contains(&recorded.effects[*i].run));
    let effect = any(dice, effects.collect())?;
    recorded.effects[effect].t = recorded.setup.phases[3];
    Some(())
}

#[test]
fn an_effect_of_a_completed_step_violates_s5b_at_a_fenced_sink() {
    violates("S5b", "fenced", delay_effect);
}

#[test]
fn an_effect_of_a_completed_step_violates_s5c_at_any_sink() {
    violates("S5c", "naive", delay_effect);
}

#[test]
fn two_attempts_at_the_same_time_violate_s5c() {
    violates("S5c", "idempotent", |recorded, dice| {
        let second_attempts: Vec<usize> = (0..recorded.attempt_events.len())
            .filter(|i| {
                recorded.attempt_events[*i].attempt == 2
                    && recorded.attempt_events[*i].what == AttemptEventKind::Began
            })
            .collect();
        let second = recorded.attempt_events[any(dice, second_attempts)?].clone();
        let mut attempts = recorded.attempt_events.iter();
        let first = attempts.find(|first| first.run == second.run && first.step == second.step)?;
        let mut end = first.clone();
        (end.t, end.what) = (second.t + 1, AttemptEventKind::Stopped);
        recorded.attempt_events.push(end);
        Some(())
    });
}

#[test]
fn two_live_leases_of_one_step_violate_s6() {
    violates("S6", "idempotent", |recorded, dice| {
        let index = any(dice, entries_with_event(recorded, grants_second_attempt))?;
        let mut events = entry(recorded, index)?.events.iter();
        let grant = events.find(|event| grants_second_attempt(event))?.clone();
        let TapEvent::LeaseBegan { work, .. } = grant else {
            return None;
        };
        let records = recorded.taps.values_mut().flatten();
        for record in records.filter(|record| record.index < index) {
            record.events.retain(|event| match event {
                TapEvent::LeaseEnded { work: ended, .. } => *ended != work,
                _ => true,
            });
        }
        Some(())
    });
}

#[test]
fn a_session_that_a_new_leader_expires_at_once_violates_s6() {
    violates("S6", "idempotent", |recorded, _| {
        let elections = entries_with_command(recorded, |command| command.kind == "become-leader");
        let next = entry(recorded, *elections.last()? + 1)?.index;
        change_entry(recorded, next, |record| {
            record.commands.push(AppliedCommand {
                slot: 9,
                kind: "expire".into(),
                answer: "ok".into(),
                session: Some(110),
                ..AppliedCommand::default()
            });
        });
        Some(())
    });
}

#[test]
fn a_fence_that_does_not_grow_violates_s7() {
    violates("S7", "idempotent", |recorded, dice| {
        let index = any(dice, entries_with_event(recorded, grants_second_attempt))?;
        change_entry(recorded, index, |record| {
            for event in &mut record.events {
                if let TapEvent::LeaseBegan {
                    fence,
                    attempt: Some(2),
                    ..
                } = event
                {
                    *fence = 5 << 16;
                }
            }
        });
        Some(())
    });
}

#[test]
fn a_fenced_sink_that_accepts_an_older_fence_violates_s7() {
    violates("S7", "fenced", |recorded, dice| {
        let effects = effects(recorded, SinkResponse::Acted).into_iter();
        let second_attempts = effects.filter(|i| recorded.effects[*i].attempt == 2);
        let second = any(dice, second_attempts.collect())?;
        let (key, t) = (&recorded.effects[second].key, recorded.effects[second].t);
        let mut effects = recorded.effects.iter();
        let first = effects.position(|effect| effect.key == *key)?;
        add_effect(recorded, first, SinkResponse::Acted, t + 1);
        Some(())
    });
}

#[test]
fn an_idempotent_sink_that_repeats_an_effect_violates_s8() {
    violates("S8", "idempotent", |recorded, dice| {
        let repeated = any(dice, effects(recorded, SinkResponse::Repeated))?;
        recorded.effects[repeated].response = SinkResponse::Acted;
        Some(())
    });
}

#[test]
fn a_duplicate_effect_without_a_reason_violates_s8_at_a_naive_sink() {
    violates("S8", "naive", |recorded, dice| {
        let effect = any(dice, effects(recorded, SinkResponse::Acted))?;
        let t = recorded.effects[effect].t + 1;
        add_effect(recorded, effect, SinkResponse::Acted, t);
        Some(())
    });
}

#[test]
fn a_completed_step_without_an_effect_violates_s8() {
    violates("S8", "idempotent", |recorded, dice| {
        let effects = effects(recorded, SinkResponse::Acted).into_iter();
        let of_steps = effects.filter(|i| !recorded.effects[*i].undo);
        let effect = any(dice, of_steps.collect())?;
        let key = recorded.effects[effect].key.clone();
        recorded
            .effects
            .retain(|effect| effect.key != key || effect.response == SinkResponse::Registered);
        Some(())
    });
}

#[test]
fn an_effect_without_a_grant_violates_s9() {
    violates("S9", "idempotent", |recorded, dice| {
        let effect = dice.index(recorded.effects.len());
        recorded.effects[effect].fence += 1 << 20;
        Some(())
    });
}

#[test]
fn an_effect_before_its_grant_violates_s9() {
    violates("S9", "idempotent", |recorded, dice| {
        let effect = dice.index(recorded.effects.len());
        let index = index_of_grant(recorded.effects[effect].fence);
        recorded.effects[effect].t = entry(recorded, index)?.t - 1;
        Some(())
    });
}

#[test]
fn two_attempts_under_one_fence_violate_s9() {
    violates("S9", "idempotent", |recorded, dice| {
        let attempt = dice.index(recorded.attempt_events.len());
        let mut second = recorded.attempt_events[attempt].clone();
        (second.t, second.what) = (second.t + 1, AttemptEventKind::Began);
        recorded.attempt_events.push(second);
        Some(())
    });
}

#[test]
fn an_attempt_number_that_is_left_out_violates_s9() {
    violates("S9", "idempotent", |recorded, dice| {
        let index = any(dice, entries_with_event(recorded, grants_step))?;
        change_entry(recorded, index, |record| {
            for event in &mut record.events {
                if let TapEvent::LeaseBegan {
                    attempt: Some(attempt),
                    ..
                } = event
                {
                    *attempt += 1;
                }
            }
        });
        Some(())
    });
}

/// Says of a step with two attempts that it runs at most once. Returns its run and the fence of the first attempt, and
/// the log index at which that lease ended.
fn forbid_second_attempt(recorded: &mut Records, dice: &mut Dice) -> Option<(String, u64, u64)> {
    let index = any(dice, entries_with_event(recorded, grants_second_attempt))?;
    let mut events = entry(recorded, index)?.events.iter();
    let grant = events.find(|event| grants_second_attempt(event))?.clone();
    let TapEvent::LeaseBegan { work, .. } = grant else {
        return None;
    };
    let (fence, ended_at) = recorded.taps["n1"].iter().find_map(|record| {
        let mut events = record.events.iter();
        events.find_map(|event| match event {
            TapEvent::LeaseEnded {
                work: ended, fence, ..
            } if *ended == work => Some((*fence, record.index)),
            _ => None,
        })
    })?;
    let Work::Step { run, entry: step } = work else {
        return None;
    };
    change_run(recorded, &run, |run| {
        let details = run.journal.iter_mut().flat_map(|row| &mut row.details);
        for detail in details.filter(|detail| detail.entry == step) {
            detail.certainty = Some("at-most-once".to_owned());
        }
    });
    Some((run, fence, ended_at))
}

/// Lets a worker return leases in this log entry.
fn return_leases(recorded: &mut Records, index: u64) {
    change_entry(recorded, index, |record| {
        record.commands.push(AppliedCommand {
            slot: 9,
            kind: "return".into(),
            answer: "ok".into(),
            ..AppliedCommand::default()
        });
    });
}

#[test]
fn an_at_most_once_step_that_is_repeated_violates_s9_even_if_its_worker_returned_it() {
    violates("S9", "idempotent", |recorded, dice| {
        forbid_second_attempt(recorded, dice).map(drop)
    });
    violates("S9", "idempotent", |recorded, dice| {
        let (_, _, ended_at) = forbid_second_attempt(recorded, dice)?;
        return_leases(recorded, ended_at);
        Some(())
    });
}

#[test]
fn an_at_most_once_step_that_was_returned_before_it_began_may_be_granted_again() {
    keeps("S9", "idempotent", |recorded, dice| {
        let (run, fence, ended_at) = forbid_second_attempt(recorded, dice)?;
        return_leases(recorded, ended_at);
        let attempts = &mut recorded.attempt_events;
        attempts.retain(|event| event.run != run || event.fence != fence);
        let effects = &mut recorded.effects;
        effects.retain(|effect| effect.run != run || effect.fence != fence);
        Some(())
    });
}

fn attaches(command: &AppliedCommand) -> bool {
    command.kind == "attach"
}

fn admits(command: &AppliedCommand) -> bool {
    !command.admitted.is_empty()
}

/// Changes how the workers declared the limit.
fn change_limit(recorded: &mut Records, change: impl Fn(&mut TapLimit)) {
    for index in entries_with_command(recorded, attaches) {
        change_entry(recorded, index, |record| {
            change(&mut record.commands[0].limits[0]);
        });
    }
}

#[test]
fn more_admissions_than_the_rate_allows_violate_s14() {
    violates("S14", "idempotent", |recorded, _| {
        if entries_with_command(recorded, admits).len() < 2 {
            return None;
        }
        change_limit(recorded, |limit| {
            (limit.rate_count, limit.rate_per_ms, limit.burst) = (Some(1), 60_000, 1);
        });
        Some(())
    });
}

#[test]
fn a_partition_that_admits_more_than_its_share_of_a_limit_violates_s14() {
    violates("S14", "idempotent", |recorded, _| {
        if entries_with_command(recorded, admits).len() < 2 {
            return None;
        }
        change_limit(recorded, |limit| limit.partitions = Some(10_000));
        Some(())
    });
}

#[test]
fn a_lower_rate_does_not_apply_to_an_earlier_admission_in_the_same_entry() {
    keeps("S14", "idempotent", |recorded, _| {
        let attached = *entries_with_command(recorded, attaches).first()?;
        let mut lower = entry(recorded, attached)?.commands[0].clone();
        (lower.kind, lower.slot) = ("set-limit".into(), u32::MAX);
        let limit = lower.limits.first_mut()?;
        (limit.rate_count, limit.rate_per_ms, limit.burst) = (Some(1), 60_000, 1);
        let last = *entries_with_command(recorded, admits).last()?;
        change_limit(recorded, |limit| limit.burst += 1_000);
        change_entry(recorded, last, |record| {
            let admitting = record.commands.iter_mut().filter(|command| admits(command));
            for command in admitting {
                command.admitted.extend_from_within(..);
            }
            record.commands.push(lower.clone());
        });
        Some(())
    });
}

#[test]
fn more_admissions_than_a_client_allowed_violate_s14() {
    violates("S14", "idempotent", |recorded, _| {
        if entries_with_command(recorded, admits).len() < 2 {
            return None;
        }
        let attached = entries_with_command(recorded, attaches);
        for index in &attached {
            change_entry(recorded, *index, |record| record.commands[0].limits.clear());
        }
        // The log does not have the numbers of the new setting, but the client that made it does.
        let set_at = *attached.first()?;
        change_entry(recorded, set_at, |record| {
            record.commands[0].kind = "set-limit".into();
            record.commands[0].name = Some("api".into());
        });
        let mut op = recorded.history[0].clone();
        op.call = Call::SetLimit {
            limit: "api".into(),
            rate: Some(1),
            burst: None,
            concurrency: None,
            whole_cluster: false,
        };
        op.answer = Some(Answer::Done { already: false });
        op.position.as_mut()?.index = set_at;
        recorded.history.push(op);
        Some(())
    });
}

/// Gives the limit a key, and lets the workers declare its family.
fn add_key_to_limit(recorded: &mut Records) {
    change_limit(recorded, |limit| limit.name = "api:*".into());
    for run in recorded.journals.values_mut().flatten() {
        for detail in run.journal.iter_mut().flat_map(|line| &mut line.details) {
            for limit in &mut detail.limits {
                *limit = "api:a".into();
            }
        }
    }
}

#[test]
fn more_admissions_than_a_family_of_limits_allows_violate_s14() {
    keeps("S14", "idempotent", |recorded, _| {
        add_key_to_limit(recorded);
        Some(())
    });
    violates("S14", "idempotent", |recorded, _| {
        if entries_with_command(recorded, admits).len() < 2 {
            return None;
        }
        add_key_to_limit(recorded);
        change_limit(recorded, |limit| {
            (limit.rate_count, limit.rate_per_ms, limit.burst) = (Some(1), 60_000, 1);
        });
        Some(())
    });
}

#[test]
fn more_running_steps_than_a_limit_allows_violate_s14() {
    violates("S14", "idempotent", |recorded, _| {
        if entries_with_command(recorded, admits).is_empty() {
            return None;
        }
        change_limit(recorded, |limit| limit.concurrency = Some(0));
        Some(())
    });
}

#[test]
fn an_admission_by_a_closed_limit_violates_s14() {
    violates("S14", "idempotent", |recorded, _| {
        let admissions = entries_with_command(recorded, admits);
        let (first, last) = (*admissions.first()?, *admissions.last()?);
        let mut commands = entry(recorded, first)?.commands.iter();
        let (run, step) = commands.find(|command| admits(command))?.admitted[0].clone();
        let throttled = TapResult {
            work: Work::Step { run, entry: step },
            fence: 1,
            outcome: "throttled".into(),
            limit: Some("api".into()),
            closed_ms: Some(60_000),
        };
        if first + 1 >= last {
            return None;
        }
        change_entry(recorded, first + 1, |record| {
            record.commands[0].results.push(throttled.clone());
        });
        Some(())
    });
}

#[test]
fn a_step_that_is_granted_after_a_cancel_violates_s17() {
    violates("S17", "idempotent", |recorded, dice| {
        let cancels = entries_with_command(recorded, |command| command.kind == "cancel");
        let index = any(dice, cancels)?;
        let run = entry(recorded, index)?.commands[0].run.clone()?;
        let next = entry(recorded, index + 1)?.index;
        change_entry(recorded, next, |record| {
            record.events.push(TapEvent::LeaseBegan {
                work: Work::Step {
                    run: run.clone(),
                    entry: 0,
                },
                session: 1,
                fence: next << 16 | 5,
                attempt: Some(9),
            });
        });
        Some(())
    });
}

fn completes_undo(command: &AppliedCommand) -> bool {
    let mut results = command.results.iter();
    results.any(|result| matches!(result.work, Work::Undo { .. }))
}

#[test]
fn a_step_that_is_not_undone_violates_s23() {
    violates("S23", "idempotent", |recorded, dice| {
        let undos = entries_with_command(recorded, completes_undo);
        change_entry(recorded, any(dice, undos)?, |record| {
            record.commands[0].results.clear();
        });
        Some(())
    });
}

#[test]
fn a_completed_child_that_keeps_its_effects_although_its_parent_was_cancelled_violates_s23() {
    violates("S23", "idempotent", |recorded, dice| {
        let has_undo = |run: &FinalRun| {
            let mut details = run.journal.iter().flat_map(|row| &row.details);
            run.status == "COMPLETED" && details.any(|detail| detail.undo.is_some())
        };
        let child = any(dice, runs(recorded, has_undo))?;
        let cancelled = runs(recorded, |run| run.status == "CANCELLED");
        change_run(recorded, &any(dice, cancelled)?, |run| {
            if let Some(last) = run.journal.last_mut() {
                last.intents.push((99, "child".to_owned(), child.clone()));
            }
        });
        Some(())
    });
}

/// Swaps the first and the last undo of run r-3, which is always cancelled after at least two steps with an undo.
/// Returns the log indexes of both.
fn swap_undos(recorded: &mut Records) -> Option<(u64, u64)> {
    let undos = entries_with_command(recorded, |command| {
        command.run.as_deref() == Some("r-3") && completes_undo(command)
    });
    let (first, last) = (*undos.first()?, *undos.last()?);
    let results = |index| Some(entry(recorded, index)?.commands[0].results.clone());
    let (first_results, last_results) = (results(first)?, results(last)?);
    change_entry(recorded, first, |record| {
        record.commands[0].results.clone_from(&last_results);
    });
    change_entry(recorded, last, |record| {
        record.commands[0].results.clone_from(&first_results);
    });
    (first != last).then_some((first, last))
}

#[test]
fn undos_in_the_wrong_order_violate_s23() {
    violates("S23", "idempotent", |recorded, _| {
        swap_undos(recorded).map(drop)
    });
}

#[test]
fn a_run_that_has_completed_may_undo_a_newer_step_than_before() {
    keeps("S23", "idempotent", |recorded, _| {
        let (first, last) = swap_undos(recorded)?;
        for index in first..last {
            change_entry(recorded, index, |record| {
                let (run, status) = ("r-3".to_owned(), "COMPLETED".to_owned());
                record.events.push(TapEvent::Run { run, status });
            });
        }
        Some(())
    });
}

#[test]
fn a_workflow_may_undo_an_older_step_and_continue() {
    keeps("S23", "idempotent", |recorded, _| {
        let is_of_run = |command: &AppliedCommand| command.run.as_deref() == Some("r-3");
        let undos = entries_with_command(recorded, |command| {
            is_of_run(command) && completes_undo(command)
        });
        let oldest_step = entry(recorded, *undos.last()?)?.commands[0].results.clone();
        let cancels = entries_with_command(recorded, |command| {
            is_of_run(command) && command.kind == "cancel"
        });
        change_entry(recorded, *cancels.first()?, |record| {
            record.commands[0].results.clone_from(&oldest_step);
        });
        Some(())
    });
}

#[test]
fn a_key_of_another_step_violates_s25() {
    violates("S25", "idempotent", |recorded, dice| {
        let effect = dice.index(recorded.effects.len());
        let (run, step) = (
            &recorded.effects[effect].run,
            &recorded.effects[effect].step,
        );
        let mut others = recorded.effects.iter();
        let other = others.find(|other| other.run != *run || other.step != *step)?;
        let key = other.key.clone();
        recorded.effects[effect].key = key;
        Some(())
    });
}

/// Lets the first attempt at a step save a value, and the second one read this value.
fn save_and_read(recorded: &mut Records, dice: &mut Dice, read: Option<u64>) -> Option<()> {
    let events = &recorded.attempt_events;
    let second_attempts = (0..events.len())
        .filter(|i| events[*i].attempt == 2 && events[*i].what == AttemptEventKind::Began);
    let second = events[any(dice, second_attempts.collect())?].clone();
    let mut firsts = events.iter();
    let first = firsts.find(|first| first.run == second.run && first.step == second.step)?;
    let saved = AttemptEvent {
        t: first.t + 1,
        what: AttemptEventKind::Saved,
        value: Some(7),
        ..first.clone()
    };
    let read = AttemptEvent {
        t: second.t + 1,
        what: AttemptEventKind::Read,
        value: read,
        ..second
    };
    recorded.attempt_events.extend([saved, read]);
    Some(())
}

#[test]
fn an_attempt_without_the_saved_value_violates_s28() {
    for read in [None, Some(8)] {
        violates("S28", "idempotent", |recorded, dice| {
            save_and_read(recorded, dice, read)
        });
    }
}

#[test]
fn an_attempt_with_the_saved_value_keeps_s28() {
    keeps("S28", "idempotent", |recorded, dice| {
        save_and_read(recorded, dice, Some(7))
    });
}

/// Lets a run request the undo of all of its steps, and continue as if that had happened.
fn request_undos(recorded: &mut Records, dice: &mut Dice) -> Option<()> {
    let has_kept_undo = |run: &FinalRun| {
        let mut details = run.journal.iter().flat_map(|row| &row.details);
        run.status == "COMPLETED" && details.any(|detail| detail.undo.is_some())
    };
    let id = any(dice, runs(recorded, has_kept_undo))?;
    change_run(recorded, &id, |run| {
        let Some(last) = run.journal.last_mut() else {
            return;
        };
        // The entry of the end of the run stands for the request.
        let entry = last.intents.last().map_or(0, |(entry, _, _)| *entry);
        last.details.push(IntentDetail {
            entry,
            mark: Some(0),
            ..IntentDetail::default()
        });
        let ended = JournalLine {
            seq: last.seq + 1,
            position: last.position,
            outcomes: vec![(entry, "done".to_owned())],
            ..JournalLine::default()
        };
        run.journal.push(ended);
    });
    Some(())
}

#[test]
fn a_requested_undo_that_never_ran_violates_s23() {
    violates("S23", "idempotent", request_undos);
}
