//! Fixed samples of shares of limits, schedules of clusters with several partitions, and counts of ended runs.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::*,
    rows::{Key, Row},
    time::Timestamp,
    values::{
        ended_runs::EndedRuns,
        limit::{Limit, LimitShare, LimitSpec},
        schedule::Schedule,
    },
};

use super::{limit, limit_spec, schedules::hourly};

pub fn rows() -> Vec<(Key, Row)> {
    let share = LimitShare {
        partition: 2,
        partitions: 3,
    };
    let shared = Limit {
        spec: Some(LimitSpec {
            share: Some(share),
            ..limit_spec()
        }),
        ..Limit::undeclared(Timestamp(1_000))
    };
    let spec = ScheduleSpec {
        is_partitioned: true,
        ..hourly(Overlap::Skip)
    };
    let next = ScheduledTime {
        at: Timestamp(3_600_000),
        offset_min: 0,
    };
    let schedule = Schedule::new(spec, next, Timestamp(1_000));
    let ended = EndedRuns {
        minute: Timestamp(120_000),
        completed: 5,
        failed: 4,
        cancelled: 3,
        terminated: 2,
        timed_out: 1,
    };
    vec![
        (Key::Limit(limit("erp")), Row::Limit(shared)),
        (
            Key::Schedule(schedule.name()),
            Row::Schedule(Arc::new(schedule)),
        ),
        (
            Key::EndedRuns(2, Name::from_stored("order")),
            Row::EndedRuns(ended),
        ),
    ]
}
