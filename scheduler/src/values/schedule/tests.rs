//! Tests of the times of schedules: their texts, their delays, and which of them start runs.

use bytes::Bytes;

use super::*;
use crate::{
    entry::{IfEnded, RunOrder},
    ids::ParentSpan,
    values::attribute::Attribute,
};

/// 2026-12-21T08:00:00Z.
const MONDAY: u64 = 1_797_840_000_000;
const HOUR: u64 = 3_600_000;

fn time(hours: u64) -> ScheduledTime {
    ScheduledTime {
        at: Timestamp(MONDAY + hours * HOUR),
        offset_min: 60,
    }
}

fn schedule(overlap: Overlap) -> Schedule {
    let start = Start {
        run: RunId::from_stored("report"),
        workflow: Name::from_stored("order"),
        input: Bytes::from_static(b"1"),
        digest: Digest(1),
        value_digest: None,
        at: None,
        timeout: None,
        if_ended: IfEnded::ReturnResult,
        signal: None,
        attributes: Vec::new(),
        warnings: Vec::new(),
        parent: None,
        request: None,
        order: RunOrder::default(),
    };
    let spec = ScheduleSpec {
        start,
        timing: Timing::Every(Millis(HOUR)),
        overlap,
        catch_up: Millis(HOUR),
        jitter: Millis(0),
        input_is_template: false,
        is_partitioned: false,
    };
    Schedule::new(spec, time(0), Timestamp(0))
}

/// Passes a time on time, and returns whether the newest run has to be cancelled.
fn pass(schedule: &mut Schedule, hours: u64, is_open: bool) -> bool {
    let passed = PassedTime {
        time: time(hours),
        next: time(hours + 1),
        caught_up: Vec::new(),
    };
    schedule.pass(&passed, is_open, time(hours).at)
}

/// A schedule whose first run is open when the next two times pass.
fn with_two_more(overlap: Overlap) -> Schedule {
    let mut schedule = schedule(overlap);
    assert!(!pass(&mut schedule, 0, false));
    schedule.newest = schedule.take_first();
    for hours in [1, 2] {
        let must_cancel = pass(&mut schedule, hours, true);
        assert_eq!(must_cancel, overlap == Overlap::Cancel);
    }
    schedule
}

#[test]
fn times_are_written_with_the_clock_and_the_offset_of_their_zone() {
    let text = |at, offset_min| {
        let at = Timestamp(at);
        ScheduledTime { at, offset_min }.to_string()
    };
    assert_eq!(text(MONDAY, 60), "2026-12-21T09:00:00+01:00");
    assert_eq!(text(MONDAY, 0), "2026-12-21T08:00:00+00:00");
    assert_eq!(text(MONDAY, -570), "2026-12-20T22:30:00-09:30");
    assert_eq!(text(1_709_164_799_000, 0), "2024-02-28T23:59:59+00:00");
    assert_eq!(text(1_709_164_800_000, 0), "2024-02-29T00:00:00+00:00");
    assert_eq!(text(951_868_799_000, 0), "2000-02-29T23:59:59+00:00");
    assert_eq!(text(4_107_542_400_000, 0), "2100-03-01T00:00:00+00:00");
    assert_eq!(text(0, -60), "1969-12-31T23:00:00-01:00");
    assert_eq!(text(MONDAY + 7, 60), "2026-12-21T09:00:00.007+01:00");
    assert_eq!([text(0, 0).len(), text(7, 0).len()], TIME_TEXT_BYTES);
    let _ = text(u64::MAX, i32::MAX); // does not overflow
}

#[test]
fn the_id_of_a_run_leads_to_its_schedule() {
    let schedule = schedule(Overlap::Skip);
    let run = schedule.run_id(time(0));
    assert_eq!(run.as_str(), "report/2026-12-21T09:00:00+01:00");
    assert_eq!(schedule_of(&run), Some(schedule.name()));
    let requested = ScheduledTime {
        at: Timestamp(MONDAY + 512),
        offset_min: 60,
    };
    let run = schedule.run_id(requested);
    assert_eq!(run.as_str(), "report/2026-12-21T09:00:00.512+01:00");
    assert_eq!(schedule_of(&run), Some(schedule.name()));
    for other in ["report", "order/17", "order/abcdefghijklmnopqrstuvwxy"] {
        assert_eq!(schedule_of(&RunId::from_stored(other)), None, "{other}");
    }
}

#[test]
fn a_run_is_not_part_of_the_trace_in_which_its_schedule_was_created() {
    let mut schedule = schedule(Overlap::Skip);
    schedule.spec.start.parent = Some(ParentSpan([7; 25]));
    assert_eq!(schedule.start_of(time(0)).parent, None);
}

#[test]
fn a_run_starts_later_than_its_time_by_at_most_the_jitter_and_always_by_the_same() {
    let mut schedule = schedule(Overlap::Skip);
    assert_eq!(schedule.start_time(time(0)), time(0).at);
    schedule.spec.jitter = Millis(600_000);
    let delays = (0..100).map(|hours| schedule.start_time(time(hours)).since(time(hours).at).0);
    let delays: BTreeSet<u64> = delays.collect();
    assert!(delays.len() > 90, "they are spread");
    assert!(delays.iter().all(|delay| *delay <= 600_000));
    let first_delay = schedule.start_time(time(0)).since(time(0).at);
    assert_eq!(first_delay, Millis(156_139), "all releases have to agree");
    schedule.spec.jitter = Millis(u64::MAX);
    assert!(schedule.start_time(time(0)) >= time(0).at);
}

#[test]
fn a_time_starts_no_run_once_its_catch_up_window_is_over() {
    let passed = PassedTime {
        time: time(0),
        next: time(5),
        caught_up: Vec::new(),
    };
    let mut late = schedule(Overlap::Skip);
    late.pass(&passed, false, time(1).at);
    assert_eq!(late.waiting, [time(0)], "the window ends after this moment");
    let mut too_late = schedule(Overlap::Skip);
    too_late.pass(&passed, false, Timestamp(time(1).at.0 + 1));
    assert!(!too_late.has_waiting());
    assert_eq!(too_late.history[0].outcome, TimeOutcome::Missed);
    assert_eq!(too_late.history[0].missed_before, Some(time(5).at));
    assert_eq!(too_late.state, ScheduleState::Active(time(5)));
}

#[test]
fn times_that_come_before_the_delayed_run_of_an_earlier_one_are_not_missed() {
    let mut schedule = schedule(Overlap::Allow);
    schedule.spec.catch_up = Millis(60_000);
    schedule.spec.jitter = Millis(5 * HOUR);
    let now = time(5).at;
    assert!(schedule.missed_before(now) < time(0).at);
    for hours in 0..5 {
        let passed = PassedTime {
            time: time(hours),
            next: time(hours + 1),
            caught_up: Vec::new(),
        };
        schedule.pass(&passed, false, now);
    }
    assert_eq!(schedule.waiting.len(), 5);
    assert!(schedule.history.is_empty());
}

#[test]
fn the_overlap_policy_decides_about_times_that_come_while_a_run_is_open() {
    let left_out = |schedule: &Schedule| -> Vec<ScheduledTime> {
        let past = schedule.history.iter();
        let past = past.filter(|past| past.outcome == TimeOutcome::Overlapped);
        past.map(|past| past.time).collect()
    };
    let skip = with_two_more(Overlap::Skip);
    assert_eq!((skip.waiting.len(), left_out(&skip).len()), (0, 2));
    let queue = with_two_more(Overlap::Queue);
    assert_eq!(queue.waiting, [time(1)]);
    assert_eq!(left_out(&queue), [time(2)]);
    let allow = with_two_more(Overlap::Allow);
    assert_eq!(allow.waiting, [time(1), time(2)]);
    let cancel = with_two_more(Overlap::Cancel);
    assert_eq!(cancel.waiting, [time(2)]);
    assert_eq!(left_out(&cancel), [time(1)]);
}

#[test]
fn requested_runs_delay_the_times_of_the_clock_but_displace_none() {
    let mut schedule = schedule(Overlap::Cancel);
    schedule.request(&[time(7), time(8)]).unwrap();
    schedule.newest = schedule.take_first();
    assert!(schedule.newest.is_some_and(|run| run.is_requested));
    assert!(
        !pass(&mut schedule, 0, true),
        "a requested run is not cancelled"
    );
    let next = schedule.take_first().map(|run| run.time);
    assert_eq!(next, Some(time(0)), "before the second requested run");
    schedule.waiting.push(time(1));
    schedule.pause("holidays".to_owned());
    assert_eq!(schedule.waiting, []);
    assert_eq!(schedule.requested, [time(8)]);
}

#[test]
fn a_schedule_keeps_what_became_of_its_last_ten_times() {
    let mut schedule = schedule(Overlap::Skip);
    for hours in 0..=bounds::SCHEDULE_HISTORY_MAX as u64 {
        schedule.record(time(hours), TimeOutcome::Started);
    }
    assert_eq!(schedule.history.len(), bounds::SCHEDULE_HISTORY_MAX);
    assert_eq!(schedule.history[0].time, time(1));
}

#[test]
fn a_repeated_request_adds_no_time_and_too_many_are_refused() {
    let mut schedule = schedule(Overlap::Skip);
    let most: Vec<ScheduledTime> = (0..bounds::REQUESTED_TIMES_MAX as u64).map(time).collect();
    for has_new in [true, false] {
        assert_eq!(schedule.request(&most), Ok(has_new));
        assert_eq!(schedule.requested.len(), most.len());
    }
    let refused = schedule.request(&[time(5_000)]).unwrap_err().to_string();
    assert!(
        refused.contains("report") && refused.contains("1000"),
        "{refused}"
    );
}

#[test]
fn the_same_definition_is_recognized_although_its_input_is_encrypted_differently() {
    let schedule = schedule(Overlap::Skip);
    let mut same = schedule.spec.clone();
    same.start.input = Bytes::from_static(b"other bytes");
    assert_eq!(schedule.check_repeat(&same), Ok(()));
    let changes: [fn(&mut ScheduleSpec); 3] = [
        |spec| spec.start.digest = Digest(2),
        |spec| spec.timing = Timing::Every(Millis(1_000)),
        |spec| spec.overlap = Overlap::Allow,
    ];
    for change in changes {
        let mut other = same.clone();
        change(&mut other);
        let exists = Rejected::ScheduleExists(schedule.name());
        assert_eq!(schedule.check_repeat(&other), Err(exists));
    }
}

#[test]
fn the_digest_of_the_value_alone_decides_whether_two_definitions_have_the_same_input() {
    let mut schedule = schedule(Overlap::Skip);
    schedule.spec.start.value_digest = Some(Digest(7));
    let mut other = schedule.spec.clone();
    other.start.digest = Digest(2);
    assert_eq!(schedule.check_repeat(&other), Ok(()));
    other.start.value_digest = Some(Digest(8));
    assert!(schedule.check_repeat(&other).is_err());
}

#[test]
fn the_same_definition_is_recognized_although_its_attributes_are_in_another_order() {
    let mut schedule = schedule(Overlap::Skip);
    let attribute = |name, number| (Name::from_stored(name), Attribute::Number(number));
    let attributes = vec![attribute("cents", 4_200), attribute("shop", 7)];
    schedule.spec.start.attributes = attributes;
    let mut same = schedule.spec.clone();
    same.start.attributes.reverse();
    assert_eq!(schedule.check_repeat(&same), Ok(()));
    same.start.attributes.pop();
    assert!(schedule.check_repeat(&same).is_err());
}

/// The times from hour 0 to this one are due, and those from `oldest` on are within the window.
fn after_outage(schedule: &mut Schedule, oldest: u64, newest: u64) {
    let passed = PassedTime {
        time: time(0),
        next: time(newest + 1),
        caught_up: (oldest..=newest).map(time).collect(),
    };
    schedule.pass(&passed, false, time(newest).at);
}

fn past(first: u64, end: u64, outcome: TimeOutcome) -> PastTime {
    PastTime {
        time: time(first),
        outcome,
        missed_before: Some(time(end).at),
    }
}

#[test]
fn after_an_outage_skip_and_cancel_run_the_newest_time_and_say_why_not_the_others() {
    for overlap in [Overlap::Skip, Overlap::Cancel] {
        let mut schedule = schedule(overlap);
        after_outage(&mut schedule, 2, 5);
        assert_eq!(schedule.waiting, [time(5)]);
        let left_out = [
            past(0, 2, TimeOutcome::Missed),
            past(2, 5, TimeOutcome::Superseded),
        ];
        assert_eq!(schedule.history, left_out);
    }
}

#[test]
fn after_an_outage_queue_runs_all_times_in_order_and_one_further_time_may_wait_behind_them() {
    let mut schedule = schedule(Overlap::Queue);
    after_outage(&mut schedule, 0, 3);
    schedule.newest = schedule.take_first();
    pass(&mut schedule, 4, true);
    assert_eq!(schedule.history, []);
    pass(&mut schedule, 5, true);
    assert_eq!(schedule.waiting, [1, 2, 3, 4].map(time));
    assert_eq!(schedule.history[0].outcome, TimeOutcome::Overlapped);
}

#[test]
fn outages_add_no_times_to_a_schedule_that_has_the_maximum_of_waiting_ones() {
    let mut schedule = schedule(Overlap::Queue);
    schedule.waiting = vec![time(0); bounds::CAUGHT_UP_TIMES_MAX - 1];
    after_outage(&mut schedule, 0, 3);
    assert_eq!(schedule.waiting.len(), bounds::CAUGHT_UP_TIMES_MAX);
    assert_eq!(schedule.history, [past(1, 4, TimeOutcome::Overlapped)]);
}

#[test]
fn only_a_template_gets_the_time_of_each_run() {
    let mut schedule = schedule(Overlap::Skip);
    let text = br#"{"a":"{{month}}/{{date}}","b":"{{time}}"}"#;
    schedule.spec.start.input = Bytes::from_static(text);
    assert_eq!(schedule.start_of(time(0)).input, text[..]);
    schedule.spec.input_is_template = true;
    let filled = r#"{"a":"2026-12/2026-12-22","b":"2026-12-22T00:00:00+01:00"}"#;
    assert_eq!(schedule.start_of(time(15)).input, filled);
    assert_eq!(template::check(text), Ok(()));
    let misspelled = template::check(br#""{{date}} {{day}}""#).unwrap_err();
    assert!(
        misspelled.contains("unknown placeholder at byte 10"),
        "{misspelled}"
    );
}
