//! Tests of the times of cron expressions and intervals, and of the refusals of wrong ones.

use holdfast_codec::wire;
use holdfast_proto::v1;
use holdfast_scheduler::{
    entry::PassedTime,
    time::Millis,
    values::schedule::{NewestRun, Schedule, TimeOutcome},
};

use super::*;

fn cron(text: &str, zone: &str) -> Result<ScheduleTimes, BadTiming> {
    let (text, zone) = (text.to_owned(), zone.to_owned());
    ScheduleTimes::new(&Timing::Cron { text, zone })
}

fn at(text: &str) -> Timestamp {
    let at: jiff::Timestamp = text.parse().unwrap();
    Timestamp(u64::try_from(at.as_millisecond()).unwrap())
}

/// The first times of a cron expression in Berlin after this moment.
fn in_berlin(text: &str, after: &str, count: usize) -> Vec<String> {
    let times = cron(text, "Europe/Berlin").unwrap();
    let next = times.next(at(after), count);
    next.iter().map(ToString::to_string).collect()
}

#[test]
fn times_follow_the_clock_of_their_zone() {
    let weekdays = in_berlin("0 9 * * MON-FRI", "2026-12-18T08:00:00Z", 2);
    assert_eq!(
        weekdays,
        ["2026-12-21T09:00:00+01:00", "2026-12-22T09:00:00+01:00"]
    );
    let summer = in_berlin("0 9 1 7 *", "2026-01-01T00:00:00Z", 1);
    assert_eq!(summer, ["2026-07-01T09:00:00+02:00"]);
}

#[test]
fn an_hour_that_is_skipped_delays_a_fixed_time_and_leaves_out_the_others() {
    let eve = "2026-03-28T12:00:00Z"; // clocks go from 02:00 to 03:00 that night
    let fixed = in_berlin("30 2 * * *", eve, 2);
    assert_eq!(
        fixed,
        ["2026-03-29T03:00:00+02:00", "2026-03-30T02:30:00+02:00"]
    );
    let every_half_hour = in_berlin("*/30 * * * *", "2026-03-29T00:00:00Z", 2);
    let expected = ["2026-03-29T01:30:00+01:00", "2026-03-29T03:00:00+02:00"];
    assert_eq!(every_half_hour, expected);
}

#[test]
fn an_hour_that_is_repeated_runs_a_fixed_time_once_and_the_others_twice() {
    let eve = "2026-10-24T12:00:00Z"; // clocks go from 03:00 back to 02:00 that night
    let fixed = in_berlin("30 2 * * *", eve, 2);
    assert_eq!(
        fixed,
        ["2026-10-25T02:30:00+02:00", "2026-10-26T02:30:00+01:00"]
    );
    let list = in_berlin("0 2,3 * * *", eve, 2);
    assert_eq!(
        list,
        ["2026-10-25T02:00:00+02:00", "2026-10-25T03:00:00+01:00"]
    );
    let hourly = in_berlin("0 * * * *", "2026-10-24T23:30:00Z", 3);
    let expected = [
        "2026-10-25T02:00:00+02:00",
        "2026-10-25T02:00:00+01:00",
        "2026-10-25T03:00:00+01:00",
    ];
    assert_eq!(hourly, expected);
}

#[test]
fn a_cron_expression_is_the_same_however_it_is_written() {
    for text in ["0 9 * * mon-fri", "00 09 * * 1-5", " 0  9 * * MON-FRI"] {
        assert!(is_same_cron("0 9 * * MON-FRI", text), "{text}");
    }
    assert!(is_same_cron("0 0 * * *", "@Daily"));
    assert!(!is_same_cron("0 9 * * MON-FRI", "0 9 * * MON-SAT"));
}

#[test]
fn intervals_begin_at_midnight_utc_whatever_the_time_of_their_creation() {
    let times = ScheduleTimes::new(&Timing::Every(Millis(900_000))).unwrap();
    let next = times.next(at("2026-12-21T08:07:30.5Z"), 2);
    assert_eq!(next[0].at, at("2026-12-21T08:15:00Z"));
    assert_eq!(next[1].at, at("2026-12-21T08:30:00Z"));
    assert_eq!(
        times.after(next[0].at).unwrap(),
        next[1],
        "not the same again"
    );
}

#[test]
fn a_wrong_value_is_refused_with_its_field_and_what_to_write_instead() {
    let problem = |text: &str, zone: &str| {
        let times = cron(text, zone);
        let after = times.and_then(|times| times.after(Timestamp(0)));
        after.unwrap_err().to_string()
    };
    let never = problem("0 9 30 2 *", "UTC");
    assert!(never.starts_with("cron: no date ever matches"), "{never}");
    let short = problem("0 9 * *", "UTC");
    assert!(
        short.contains("4 fields") && short.contains("day of the week"),
        "{short}"
    );
    let hour = problem("0 25 * * *", "UTC");
    assert_eq!(
        hour,
        "cron: `0 25 * * *` is not valid: hours go from 0 to 23"
    );
    let city = problem("0 9 * * *", "berlin");
    assert_eq!(
        city,
        "zone: there is no time zone `berlin`; is it `Europe/Berlin`?"
    );
    for other_time in ["PST", "CEST", "GMT+2", "+02:00"] {
        let unknown = problem("0 9 * * *", other_time);
        assert!(unknown.ends_with("such as `Europe/Berlin`"), "{unknown}");
    }
    let long = problem("0 9 * * *", &"berlin".repeat(100_000));
    assert!(long.starts_with("zone: this is too long"), "{long}");
    let word = problem("daily", "UTC");
    assert!(word.contains("1 field instead of 5"), "{word}");
    let step = problem("0,*/90 * * * *", "UTC");
    assert!(
        step.starts_with("cron: the step `*/90` is longer"),
        "{step}"
    );
    for text in ["@every 15m", "@every"] {
        let interval = problem(text, "UTC");
        assert!(interval.contains("set `every` to `15m`"), "{interval}");
    }
    let interval = ScheduleTimes::new(&Timing::Every(Millis(1_500)));
    assert_eq!(interval.unwrap_err().field, "every");
    assert!(
        cron("*/60 */24 * * *", "UTC").is_ok(),
        "the first value is meant"
    );
    let million_weeks = Timing::Every(Millis(1_000_000 * 7 * 86_400_000));
    let never = ScheduleTimes::new(&million_weeks)
        .unwrap()
        .after(Timestamp(0));
    assert_eq!(never.unwrap_err().field, "every");
}

#[test]
fn an_expression_that_only_other_programs_accept_is_refused_with_what_to_write() {
    let problem = |text: &str| cron(text, "UTC").unwrap_err().problem;
    let with_zone = problem("CRON_TZ=Europe/Berlin 0 9 * * *");
    assert!(
        with_zone.ends_with("set `zone` to `Europe/Berlin` instead"),
        "{with_zone}"
    );
    for text in ["0 9 * * FRI-MON", "0 9 * * 1,5-1", "0 22-6/2 * * *"] {
        let reversed = problem(text);
        assert!(reversed.contains("ends before it begins"), "{reversed}");
    }
    assert!(cron("0 9 * * FRI-SAT,SUN-MON", "UTC").is_ok());
    assert!(problem("0 9-24/2 * * *").ends_with("hours go from 0 to 23"));
    for text in ["0 9 L-3 * *", "0/10 * * * *", "0 9 * * MOO"] {
        let other = problem(text);
        assert!(other.ends_with(FIELDS), "{other}");
    }
}

#[test]
fn zones_are_found_in_any_case_and_keep_their_proper_names() {
    let (text, zone) = ("@daily".to_owned(), "europe/berlin".to_owned());
    let mut timing = Timing::Cron { text, zone };
    normalize(&mut timing).unwrap();
    assert_eq!(timing.zone(), "Europe/Berlin");
    let times = ScheduleTimes::new(&timing).unwrap();
    let now = times.at(at("2026-12-21T08:07:30.5Z")).unwrap();
    assert_eq!(now.to_string(), "2026-12-21T09:07:30.500+01:00");
}

#[test]
fn the_id_of_a_run_contains_its_time() {
    let moment = at("2026-12-21T08:07:30.5Z");
    for zone in ["UTC", "Asia/Kathmandu", "America/St_Johns"] {
        let times = cron("0 9 * * *", zone).unwrap();
        for time in [times.after(moment).unwrap(), times.at(moment).unwrap()] {
            assert_eq!(time_in(&time.run_id("reports/daily")), Some(time), "{zone}");
        }
    }
    for other in ["daily", "daily/1", "daily/2026-12-21", "daily/+01:00"] {
        assert_eq!(time_in(&RunId::from_stored(other)), None, "{other}");
    }
}

#[test]
fn times_that_were_missed_together_have_a_last_one() {
    let last = |text: &str, first: &str, end: &str| {
        let timing = Timing::Cron {
            text: text.to_owned(),
            zone: "Europe/Berlin".to_owned(),
        };
        let past = PastTime {
            time: ScheduledTime {
                at: at(first),
                offset_min: 60,
            },
            outcome: TimeOutcome::Missed,
            missed_before: Some(at(end)),
        };
        let of_interval = last_missed(&Timing::Every(Millis(3_600_000)), &past);
        let last = last_missed(&timing, &past);
        assert_eq!(of_interval.map(|time| time.at), last.map(|time| time.at));
        last.map(|time| time.to_string())
    };
    let hourly = "0 * * * *";
    let several = last(hourly, "2026-12-21T08:00:00Z", "2026-12-21T12:00:00Z");
    assert_eq!(several.as_deref(), Some("2026-12-21T12:00:00+01:00"));
    let only_one = last(hourly, "2026-12-21T08:00:00Z", "2026-12-21T09:00:00Z");
    assert_eq!(only_one, None);
}

#[test]
fn a_range_has_both_of_its_ends_and_a_maximum_of_times() {
    let hourly = cron("0 * * * *", "UTC").unwrap();
    let day = hourly.between(at("2026-12-21T00:00:00Z"), at("2026-12-22T00:00:00Z"));
    assert_eq!(day.unwrap().len(), 25);
    let year = hourly.between(at("2026-01-01T00:00:00Z"), at("2027-01-01T00:00:00Z"));
    assert!(year.unwrap_err().problem.contains("more than 1000"));
    let nothing = hourly.between(at("2026-12-21T00:10:00Z"), at("2026-12-21T00:20:00Z"));
    assert_eq!(nothing.unwrap_err().field, "to");
    let reversed = hourly.between(at("2026-12-22T00:00:00Z"), at("2026-12-21T00:00:00Z"));
    assert!(reversed.unwrap_err().problem.contains("before `from`"));
}

#[test]
fn old_names_of_zones_are_found_on_a_machine_that_lacks_them() {
    let winter = "2027-01-08T12:00:00Z".parse::<jiff::Timestamp>().unwrap();
    for (name, clock) in [("US/Eastern", "07:00:00"), ("Asia/Calcutta", "17:30:00")] {
        let zone = find_zone_in(&TimeZoneDatabase::none(), name).unwrap();
        assert_eq!(zone.iana_name(), Some(name));
        assert_eq!(zone.to_datetime(winter).time().to_string(), clock);
    }
}

#[test]
fn an_expression_with_two_meanings_is_refused_with_a_text_for_each() {
    let in_march = |text: &str| {
        let times = cron(text, "UTC").unwrap();
        let times = times.between(at("2027-03-01T00:00:00Z"), at("2027-04-01T00:00:00Z"));
        times.unwrap().len()
    };
    for (text, expected) in [("0 9 */2 * MON", [3, 18]), ("0 9 1-7 * */7", [1, 10])] {
        let problem = verify_unambiguous(text).unwrap_err().problem;
        let offered: Vec<&str> = problem.split('`').skip(3).step_by(2).collect();
        assert!(offered.iter().all(|text| verify_unambiguous(text).is_ok()));
        let runs: Vec<usize> = offered.into_iter().map(in_march).collect();
        assert_eq!(runs, expected, "{problem}");
    }
    for clear in [
        "0 9 */2 * *",
        "0 9 * * */2",
        "0 9 1 * MON",
        "*/5 9 1 */2 MON",
        "@daily",
    ] {
        assert_eq!(verify_unambiguous(clear), Ok(()), "{clear}");
    }
}

const MINUTE: u64 = 60_000;
const DAY: u64 = 1_440 * MINUTE;

fn every_in_berlin(interval_ms: u64, from: &str) -> Result<ScheduleTimes, BadTiming> {
    let mut timing = Timing::EveryFrom {
        interval: Millis(interval_ms),
        from: from.to_owned(),
        zone: "Europe/Berlin".to_owned(),
    };
    normalize(&mut timing)?;
    ScheduleTimes::new(&timing)
}

/// The first times after this moment. `before` has to find the same ones.
fn times_after(times: &ScheduleTimes, moment: &str, count: usize) -> Vec<String> {
    let next = times.next(at(moment), count);
    for pair in next.windows(2) {
        assert_eq!(times.before(pair[1].at), Some(pair[0]));
    }
    next.iter().map(ToString::to_string).collect()
}

#[test]
fn every_second_friday_stays_at_nine_when_clocks_change() {
    for from in ["2027-01-08 09:00", "2027-01-08T08:00Z"] {
        let times = every_in_berlin(14 * DAY, from).unwrap();
        let first = times_after(&times, "2026-01-01T00:00:00Z", 1);
        assert_eq!(
            first,
            ["2027-01-08T09:00:00+01:00"],
            "none before the first time"
        );
        let spring = times_after(&times, "2027-03-10T00:00:00Z", 2);
        assert_eq!(
            spring,
            ["2027-03-19T09:00:00+01:00", "2027-04-02T09:00:00+02:00"]
        );
        let autumn = times_after(&times, "2027-10-29T06:59:59Z", 2);
        assert_eq!(
            autumn,
            ["2027-10-29T09:00:00+02:00", "2027-11-12T09:00:00+01:00"]
        );
    }
}

#[test]
fn a_daily_interval_runs_once_on_the_days_of_clock_changes_and_a_shorter_one_ignores_them() {
    let daily = every_in_berlin(DAY, "2027-03-28 02:30").unwrap(); // clocks skip this time
    let spring = times_after(&daily, "2027-03-27T00:00:00Z", 2);
    assert_eq!(
        spring,
        ["2027-03-28T03:30:00+02:00", "2027-03-29T02:30:00+02:00"]
    );
    let autumn = times_after(&daily, "2027-10-30T12:00:00Z", 2);
    assert_eq!(
        autumn,
        ["2027-10-31T02:30:00+02:00", "2027-11-01T02:30:00+01:00"]
    );
    let six_hours = every_in_berlin(360 * MINUTE, "2027-03-28").unwrap();
    let night = times_after(&six_hours, "2027-03-27T00:00:00Z", 2);
    assert_eq!(
        night,
        ["2027-03-28T00:00:00+01:00", "2027-03-28T07:00:00+02:00"]
    );
}

#[test]
fn a_first_time_that_is_not_one_fixed_second_is_refused() {
    let second_of_two = "2027-10-31T02:30+01:00";
    for from in [
        "now",
        "2h",
        "9:00",
        "Friday",
        "1969-01-01",
        "2027-01-08 09:00:00.5",
        second_of_two,
    ] {
        let refused = every_in_berlin(DAY, from).unwrap_err();
        assert_eq!(refused.field, "from", "{from}");
    }
}

fn minute(number: u64) -> Timestamp {
    Timestamp(1_797_840_000_000 + number * MINUTE)
}

/// Its next time is minute 0.
fn every_minute(catch_up_minutes: u64, jitter_minutes: u64) -> Schedule {
    let spec = wire::schedule(v1::CreateScheduleRequest {
        name: "tick".to_owned(),
        start: Some(v1::StartRequest {
            workflow: "order".to_owned(),
            input: "1".into(),
            ..Default::default()
        }),
        cron: "* * * * *".to_owned(),
        catch_up_ms: catch_up_minutes * MINUTE,
        jitter_ms: jitter_minutes * MINUTE,
        ..Default::default()
    });
    let next = ScheduledTime {
        at: minute(0),
        offset_min: 0,
    };
    Schedule::new(spec.unwrap(), next, Timestamp(0))
}

/// The minutes that are caught up, and the next one.
fn minutes(passed: &PassedTime) -> (Vec<u64>, u64) {
    let number = |time: &ScheduledTime| time.at.since(minute(0)).0 / MINUTE;
    (
        passed.caught_up.iter().map(number).collect(),
        number(&passed.next),
    )
}

#[test]
fn after_an_outage_the_newest_thousand_times_within_the_window_are_caught_up() {
    let due = |catch_up, now| {
        let now = minute(now).after(Millis(500));
        minutes(&due_times(&every_minute(catch_up, 0), now).unwrap().unwrap())
    };
    assert_eq!(due(10, 0), (vec![], 1), "on time");
    assert_eq!(due(10, 3), (vec![0, 1, 2, 3], 4));
    assert_eq!(due(2, 30), (vec![29, 30], 31));
    let newest = (4_001..=5_000).collect();
    assert_eq!(due(9_000, 5_000), (newest, 5_001));
}

#[test]
fn times_that_pass_during_the_jitter_of_an_earlier_one_are_no_outage() {
    let schedule = every_minute(10, 600);
    let now = schedule.start_time(ScheduledTime {
        at: minute(0),
        offset_min: 0,
    });
    assert!(now > minute(2));
    let passed = due_times(&schedule, now).unwrap().unwrap();
    assert_eq!(minutes(&passed), (vec![], 1));
}

#[test]
fn an_update_of_the_times_lets_those_count_that_wait_for_their_jitter() {
    let schedule = every_minute(10, 600);
    let mut new = schedule.spec.clone();
    new.start.timeout = Some(Millis(1));
    let (passed, next) = times_of_update(&schedule, &new, minute(2)).unwrap();
    assert_eq!(
        (passed, next.at),
        (None, minute(0)),
        "the times stay as they are"
    );
    new.timing = Timing::Every(Millis(60 * MINUTE));
    let (passed, next) = times_of_update(&schedule, &new, minute(2)).unwrap();
    assert_eq!(minutes(&passed.unwrap()), (vec![0, 1, 2], 3));
    assert_eq!(next.at, minute(60));
}

#[test]
fn a_schedule_is_overdue_since_the_first_time_that_its_open_run_holds_back() {
    let mut schedule = every_minute(10, 0);
    let overdue = |schedule: &Schedule, open_since, now| {
        let overdue = Overdue::of(schedule, open_since, minute(now))?;
        Some((overdue.since, overdue.blocking_run.is_some()))
    };
    assert_eq!(overdue(&schedule, None, 1), None);
    assert_eq!(
        overdue(&schedule, None, 2),
        Some((minute(0), false)),
        "no leader runs it"
    );
    let time = ScheduledTime {
        at: minute(0),
        offset_min: 0,
    };
    let is_requested = false;
    schedule.newest = Some(NewestRun { time, is_requested });
    assert_eq!(
        overdue(&schedule, Some(minute(0)), 1),
        None,
        "it has left out no time"
    );
    for now in 0..=30 {
        let passed = due_times(&schedule, minute(now));
        schedule.pass(&passed.unwrap().unwrap(), true, minute(now));
    }
    assert_eq!(
        overdue(&schedule, Some(minute(0)), 30),
        Some((minute(1), true))
    );
    assert_eq!(overdue(&schedule, None, 30), None, "the run has ended");
    schedule.pause("holidays".to_owned());
    assert_eq!(overdue(&schedule, Some(minute(0)), 30), None);
}
