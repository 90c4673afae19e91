//! Tests of limits: their rates, how they reopen after a throttle, and when they admit the next step.

use super::*;

const T0: Timestamp = Timestamp(1_000_000);

fn per_second(count: u32, burst: u32) -> LimitSpec {
    LimitSpec {
        rate: Some((count, Millis(1000))),
        burst,
        concurrency: None,
        share: None,
    }
}

fn declared(spec: LimitSpec) -> Limit {
    let mut limit = Limit::undeclared(T0);
    limit.declare(Some(spec), T0);
    limit
}

/// Takes every admission as soon as the limit grants it, and returns the times.
fn admit_all(limit: &mut Limit, from: Timestamp, span: u64) -> Vec<Timestamp> {
    let mut taken = Vec::new();
    for ms in 0..span {
        let now = from.after(Millis(ms));
        while limit.admits(now) {
            limit.take(now);
            limit.release();
            taken.push(now);
        }
    }
    taken
}

#[test]
fn a_rate_is_never_exceeded_in_any_window() {
    let mut limit = declared(per_second(10, 3));
    let taken = admit_all(&mut limit, T0, 5_000);
    for (i, first) in taken.iter().enumerate() {
        for (j, last) in taken.iter().enumerate().skip(i) {
            let window = last.since(*first).0;
            let allowed = 3 + window * 10 / 1000 + 1;
            assert!(
                (j - i + 1) as u64 <= allowed,
                "{} in {window} ms",
                j - i + 1
            );
        }
    }
    assert_eq!(taken.len(), 3 + 49);
}

#[test]
fn a_rate_of_one_step_an_hour_loses_nothing_to_rounding() {
    let spec = LimitSpec {
        rate: Some((1, Millis(3_600_000))),
        burst: 1,
        concurrency: None,
        share: None,
    };
    let mut limit = declared(spec);
    limit.take(T0);
    let mut now = T0;
    for _ in 0..3_599 {
        now = now.after(Millis(1000));
        assert!(!limit.admits(now));
        limit.refill(now);
    }
    assert!(limit.admits(now.after(Millis(5_000))));
}

#[test]
fn a_concurrency_limit_admits_the_next_step_once_a_place_is_released() {
    let spec = LimitSpec {
        rate: None,
        burst: 1,
        concurrency: Some(2),
        share: None,
    };
    let mut limit = declared(spec);
    limit.take(T0);
    limit.take(T0);
    assert!(!limit.admits(T0));
    assert_eq!(limit.next_admission(T0), None);
    limit.release();
    assert!(limit.admits(T0));
}

#[test]
fn a_throttled_limit_admits_nothing_and_reopens_at_a_quarter_of_its_rate() {
    let mut limit = declared(per_second(100, 10));
    limit.close(T0, Millis(2_000));
    assert_eq!(limit.open_percent(T0), 0);
    assert!(admit_all(&mut limit, T0, 2_000).is_empty());
    let reopened = T0.after(Millis(2_000));
    assert_eq!(limit.open_percent(reopened), 25);
    let first = admit_all(&mut limit, reopened, 5_000).len();
    let second = admit_all(&mut limit, reopened.after(Millis(5_000)), 5_000).len();
    let third = admit_all(&mut limit, reopened.after(Millis(10_000)), 5_000).len();
    assert!((120..=125).contains(&first), "{first}");
    assert!((240..=252).contains(&second), "{second}");
    assert!((490..=510).contains(&third), "{third}");
}

#[test]
fn an_undeclared_limit_reopens_at_one_step_a_second_and_is_open_after_a_minute() {
    let mut limit = Limit::undeclared(T0);
    assert!(limit.admits(T0));
    limit.close(T0, Millis(1_000));
    let reopened = T0.after(Millis(1_000));
    assert_eq!(limit.open_percent(reopened), 1);
    let first = admit_all(&mut limit, reopened, 5_000).len();
    assert!((4..=5).contains(&first), "{first}");
    let second_stage = reopened.after(Millis(5_000));
    assert_eq!(limit.open_percent(second_stage), 2);
    let second = admit_all(&mut limit, second_stage, 5_000).len();
    assert!((9..=11).contains(&second), "{second}");
    let later = reopened.after(Millis(60_000));
    assert!(limit.can_be_deleted(later));
}

#[test]
fn closing_again_never_shortens_the_first_closing() {
    let mut limit = declared(per_second(100, 10));
    limit.close(T0, Millis(10_000));
    limit.close(T0.after(Millis(10)), Millis(1));
    assert!(!limit.admits(T0.after(Millis(9_999))));
}

#[test]
fn an_opened_limit_has_its_full_rate_at_once_and_no_token_more_than_before() {
    let mut limit = declared(per_second(100, 10));
    limit.close(T0, Millis(u64::MAX));
    let opened = T0.after(Millis(2_000));
    limit.open(opened);
    assert_eq!(limit.open_percent(opened), 100);
    assert_eq!(admit_all(&mut limit, opened, 1_000).len(), 99);
}

#[test]
fn declaring_a_closed_limit_again_does_not_fill_its_bucket() {
    let mut limit = declared(per_second(100, 10));
    limit.close(T0, Millis(2_000));
    limit.declare(Some(per_second(100, 10)), T0.after(Millis(100)));
    let mut undeclared = Limit::undeclared(T0);
    undeclared.close(T0, Millis(2_000));
    undeclared.declare(Some(per_second(100, 10)), T0.after(Millis(100)));
    for limit in [&mut limit, &mut undeclared] {
        assert!(admit_all(limit, T0, 2_001).is_empty());
        let reopened = T0.after(Millis(2_001));
        assert_eq!(admit_all(limit, reopened, 1_000).len(), 25);
    }
}

#[test]
fn declaring_an_open_limit_again_does_not_fill_its_bucket_and_applies_a_smaller_burst() {
    let mut limit = declared(per_second(10, 5));
    assert_eq!(admit_all(&mut limit, T0, 1).len(), 5);
    limit.declare(Some(per_second(10, 8)), T0);
    assert!(!limit.admits(T0));
    let later = T0.after(Millis(60_000));
    limit.declare(Some(per_second(10, 2)), later);
    assert_eq!(admit_all(&mut limit, later, 1).len(), 2);
}

#[test]
fn a_member_with_a_full_bucket_behaves_like_one_without_a_row() {
    let mut limit = Limit::undeclared(T0);
    limit.declare_as(Scope::Member, Some(per_second(10, 2)), T0);
    assert_eq!(admit_all(&mut limit, T0, 1).len(), 2);
    let soon = T0.after(Millis(100));
    assert!(!limit.can_be_deleted(soon), "it has used its burst");
    let mut changed = limit.clone();
    changed.declare_as(Scope::Member, Some(per_second(10, 8)), soon);
    assert_eq!(admit_all(&mut changed, soon, 1).len(), 1);

    let later = T0.after(Millis(200));
    assert!(limit.can_be_deleted(later));
    for (before, after, admitted) in [
        (Scope::Member, Scope::Member, 8),
        (Scope::Member, Scope::Single, 8),
        (Scope::Single, Scope::Member, 8),
        (Scope::Single, Scope::Single, 2),
    ] {
        let mut changed = limit.clone();
        changed.scope = before;
        changed.declare_as(after, Some(per_second(10, 8)), later);
        assert_eq!(admit_all(&mut changed, later, 1).len(), admitted);
    }
}

#[test]
fn a_limit_that_is_fully_open_again_stays_open_without_its_declaration() {
    for (later, open_percent) in [(10_999, 2), (11_000, 100)] {
        let mut limit = declared(per_second(100, 10));
        limit.close(T0, Millis(1_000));
        let removed = T0.after(Millis(later));
        limit.declare(None, removed);
        assert_eq!(limit.open_percent(removed), open_percent);
    }
}

#[test]
fn a_throttled_member_keeps_its_row_until_it_is_fully_open() {
    let one_at_a_time = LimitSpec {
        concurrency: Some(1),
        burst: 1,
        rate: None,
        share: None,
    };
    for spec in [per_second(100, 1), one_at_a_time] {
        let mut limit = Limit::undeclared(T0);
        limit.declare_as(Scope::Member, Some(spec), T0);
        limit.close(T0, Millis(1_000));
        assert!(!limit.can_be_deleted(T0.after(Millis(10_999))));
        assert!(limit.can_be_deleted(T0.after(Millis(11_000))));
    }
}

#[test]
fn next_admission_is_the_first_time_at_which_a_step_passes() {
    let mut limit = declared(per_second(10, 1));
    limit.take(T0);
    limit.release();
    let next = limit.next_admission(T0).expect("no place is taken");
    assert_eq!(next, T0.after(Millis(100)));
    assert!(!limit.admits(Timestamp(next.0 - 1)));
    assert!(limit.admits(next));
}

#[test]
fn next_admission_is_exact_after_a_throttle_too() {
    let one_at_a_time = LimitSpec {
        rate: None,
        burst: 1,
        concurrency: Some(1),
        share: None,
    };
    let one_an_hour = LimitSpec {
        rate: Some((1, Millis(3_600_000))),
        ..one_at_a_time
    };
    for spec in [
        None,
        Some(per_second(100, 10)),
        Some(one_at_a_time),
        Some(one_an_hour),
    ] {
        let mut limit = Limit::undeclared(T0);
        limit.declare(spec, T0);
        limit.close(T0, Millis(2_000));
        let mut skipping = limit.clone();
        skipping.skip_stages_if_slow();
        for limit in [limit, skipping] {
            let next = limit.next_admission(T0).expect("no place is taken");
            assert!(!limit.admits(Timestamp(next.0 - 1)), "{spec:?}");
            assert!(limit.admits(next), "{spec:?}");
        }
    }
}

#[test]
fn a_limit_without_a_rate_needs_no_token_once_it_is_fully_open_again() {
    let mut limit = declared(LimitSpec {
        rate: None,
        burst: 1,
        concurrency: Some(1),
        share: None,
    });
    limit.close(T0, Millis(2_000));
    let now = T0.after(Millis(11_900));
    limit.take(now);
    limit.release();
    assert_eq!(limit.next_admission(now), Some(T0.after(Millis(12_000))));
}

#[test]
fn a_slow_limit_that_loses_its_rate_while_it_reopens_admits_steps_once_it_is_fully_open() {
    let mut limit = declared(LimitSpec {
        rate: Some((1, Millis(3_600_000))),
        burst: 1,
        concurrency: None,
        share: None,
    });
    limit.close(T0, Millis(2_000));
    limit.skip_stages_if_slow();
    let now = T0.after(Millis(3_000));
    let one_at_a_time = LimitSpec {
        rate: None,
        burst: 1,
        concurrency: Some(1),
        share: None,
    };
    limit.declare(Some(one_at_a_time), now);
    let opened = T0.after(Millis(12_000));
    assert_eq!(limit.next_admission(now), Some(opened));
    assert!(limit.admits(opened) && !limit.admits(Timestamp(opened.0 - 1)));
}

#[test]
fn the_same_rate_in_other_units_has_the_same_reduced_form() {
    let reduced = |count, per| {
        let rate = Some((count, Millis(per)));
        let spec = LimitSpec {
            rate,
            ..LimitSpec::default()
        };
        spec.reduced_rate()
    };
    assert_eq!([reduced(10, 1_000), reduced(600, 60_000)], [(1, 100); 2]);
    assert_eq!(reduced(7, 1_000), (7, 1_000));
}

#[test]
fn the_next_token_comes_no_earlier_because_the_bucket_was_full_for_a_while() {
    let hour = Millis(3_600_000);
    let mut limit = declared(LimitSpec {
        rate: Some((1, hour)),
        burst: 1,
        concurrency: None,
        share: None,
    });
    let now = T0.after(Millis(3_000));
    limit.take(now);
    limit.release();
    assert_eq!(limit.next_admission(now), Some(now.after(hour)));
}

#[test]
fn an_admission_is_estimated_only_if_the_declared_rate_alone_decides() {
    let mut limit = declared(per_second(2, 1));
    limit.take(T0);
    limit.release();
    let third = |limit: &Limit| limit.estimated_admission(3, T0);
    assert_eq!(third(&limit), Some(T0.after(Millis(1_500))));
    let mut throttled = limit.clone();
    throttled.close(T0, Millis(1_000));
    assert_eq!(third(&throttled), None);
    let with_concurrency = LimitSpec {
        concurrency: Some(5),
        ..per_second(2, 1)
    };
    limit.declare(Some(with_concurrency), T0);
    assert_eq!(third(&limit), None);
}

#[test]
fn the_shares_of_all_partitions_add_up_to_a_limit_for_the_whole_cluster() {
    for partitions in 2..=8 {
        for number in partitions..=40 {
            let shares = (1..=partitions).map(|partition| {
                let whole = LimitSpec {
                    concurrency: Some(number),
                    share: Some(LimitShare {
                        partition,
                        partitions,
                    }),
                    ..per_second(10, number)
                };
                whole.enforced()
            });
            let shares: Vec<LimitSpec> = shares.collect();
            let bursts = shares.iter().map(|share| share.burst);
            let places = shares.iter().map(|share| share.concurrency.unwrap());
            assert_eq!((bursts.sum(), places.sum()), (number, number));
            let rate = Some((10, Millis(1000 * u64::from(partitions))));
            assert!(shares.iter().all(|share| share.rate == rate));
        }
    }
}
