//! `Meter`: how long the recent operations of one stage have taken, and for how long they have been slow.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Quicker operations are not remembered.
const NOTABLE: Duration = Duration::from_millis(25);
const REMEMBERED_MAX: usize = 128;
/// Slow operations belong together unless there is a longer gap between them. Probes come more often.
const GAP_MAX: Duration = Duration::from_secs(1);
/// An operation counts for the delay for this time after its end. This is longer than a series lasts, so the last node to
/// recover from a common fault does not seem to be the only slow one.
const COUNTS_FOR: Duration = Duration::from_millis(1_500);

/// Measures operations that follow each other.
#[derive(Debug, Default)]
pub struct Meter(Mutex<Operations>);

#[derive(Debug, Default)]
struct Operations {
    running_since: Option<Instant>,
    last_end: Option<Instant>,
    ended: VecDeque<Operation>,
}

#[derive(Debug, Clone, Copy)]
struct Operation {
    end: Instant,
    took: Duration,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Reading {
    /// The longest of the recent operations, and of the one that runs.
    pub(crate) delay: Duration,
    pub(crate) unfinished: Duration,
    /// How long the current series of slow operations has taken.
    pub(crate) slow_for: Duration,
}

impl Meter {
    /// If the last operation has not ended, this one continues it.
    pub fn begin(&self) {
        self.0.lock().running_since.get_or_insert_with(Instant::now);
    }

    pub fn end(&self) {
        let (mut operations, end) = (self.0.lock(), Instant::now());
        let took = end - operations.running_since.take().unwrap_or(end);
        operations.last_end = Some(end);
        if took < NOTABLE {
            return;
        }
        if operations.ended.len() == REMEMBERED_MAX {
            operations.ended.pop_front();
        }
        operations.ended.push_back(Operation { end, took });
    }

    /// Forgets the time up to now, which says nothing about this stage.
    pub(crate) fn restart(&self) {
        let mut operations = self.0.lock();
        operations.ended.clear();
        operations.running_since = operations.running_since.map(|_| Instant::now());
    }

    pub(crate) fn is_idle_for(&self, time: Duration) -> bool {
        let operations = self.0.lock();
        let has_rested = operations.last_end.is_none_or(|end| end.elapsed() >= time);
        operations.running_since.is_none() && has_rested
    }

    /// Operations are slow from `limit` on.
    pub(crate) fn read(&self, limit: Duration) -> Reading {
        let (operations, now) = (self.0.lock(), Instant::now());
        let mut series_began = operations.running_since.unwrap_or(now);
        let unfinished = now - series_began;
        let mut reading = Reading {
            delay: unfinished,
            unfinished,
            slow_for: if unfinished >= limit {
                unfinished
            } else {
                Duration::ZERO
            },
        };
        for &Operation { end, took } in operations.ended.iter().rev() {
            let is_in_series = took >= limit && series_began - end <= GAP_MAX;
            if is_in_series {
                reading.slow_for += took;
                series_began = end - took;
            }
            // While the series goes on, the next operation needs as long to show its delay.
            let extension = if is_in_series { took } else { Duration::ZERO };
            if now - end <= COUNTS_FOR + extension {
                reading.delay = reading.delay.max(took);
            }
        }
        reading
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const LIMIT: Duration = Duration::from_millis(200);

    async fn work(meter: &Meter, took: Duration) {
        meter.begin();
        advance(took).await;
        meter.end();
    }

    #[tokio::test(start_paused = true)]
    async fn an_operation_counts_while_it_hangs_and_a_retry_continues_it() {
        let meter = Meter::default();
        for _ in 0..3 {
            meter.begin();
            advance(LIMIT).await;
        }
        let reading = meter.read(LIMIT);
        assert_eq!(
            [reading.delay, reading.unfinished, reading.slow_for],
            [LIMIT * 3; 3]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn slow_operations_add_up_although_quick_ones_come_between_them() {
        let meter = Meter::default();
        for _ in 0..4 {
            work(&meter, LIMIT).await;
            work(&meter, LIMIT / 2).await;
        }
        assert_eq!(meter.read(LIMIT).slow_for, LIMIT * 4);
        assert_eq!(meter.read(LIMIT).delay, LIMIT);
    }

    #[tokio::test(start_paused = true)]
    async fn a_series_ends_after_a_good_second_and_its_delay_counts_a_little_longer() {
        let meter = Meter::default();
        work(&meter, LIMIT * 10).await;
        advance(COUNTS_FOR).await;
        assert_eq!(meter.read(LIMIT).slow_for, Duration::ZERO);
        assert_eq!(meter.read(LIMIT).delay, LIMIT * 10);
        advance(LIMIT).await;
        assert_eq!(meter.read(LIMIT), Reading::default());
    }
}
