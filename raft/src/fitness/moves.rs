//! `Moves`: keeps the leadership from going round in circles when every leader becomes unfit, as under overload.

use std::time::Duration;

use tokio::time::Instant;

use holdfast_proto::v1::Stage;

use super::{Limits, doubled, verdict::Slowness};

/// The least time between two moves away from leaders that are only slow. Each further move doubles it.
pub(crate) const FIRST_WAIT: Duration = Duration::from_secs(30);
/// Moves are forgotten if none follows for this time after the next one was allowed.
const FORGOTTEN_AFTER: Duration = Duration::from_mins(10);

/// The recent moves of the leadership of one group. Each node counts them, whichever node has caused them.
pub(crate) struct Moves {
    limits: Limits,
    after_slowness: Option<Series>,
    after_hangs: Option<Series>,
}

#[derive(Clone, Copy)]
struct Series {
    count: u32,
    last: Instant,
}

impl Series {
    fn continued(earlier: Option<Self>) -> Self {
        Self {
            count: earlier.map_or(0, |series| series.count) + 1,
            last: Instant::now(),
        }
    }

    fn next_slow_move(self) -> Instant {
        self.last + doubled(FIRST_WAIT, self.count - 1)
    }
}

impl Moves {
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            limits,
            after_slowness: None,
            after_hangs: None,
        }
    }

    /// Whether an unfit leader should be replaced now.
    pub(crate) fn is_due(&self, leader: Slowness) -> bool {
        let has_waited = |series: Series| Instant::now() >= series.next_slow_move();
        self.is_hanging(leader) || self.after_slowness.is_none_or(has_waited)
    }

    /// An unfit leader was replaced, or that was tried.
    pub(crate) fn note(&mut self, leader: Slowness) {
        if self.is_hanging(leader) {
            self.after_hangs = Some(Series::continued(self.recent_hangs()));
            return;
        }
        let is_recent = |series: &Series| series.next_slow_move().elapsed() < FORGOTTEN_AFTER;
        self.after_slowness = Some(Series::continued(self.after_slowness.filter(is_recent)));
    }

    fn is_hanging(&self, leader: Slowness) -> bool {
        let Limits { timings, patience } = self.limits;
        match leader.stage {
            Stage::Unspecified | Stage::Log => leader.unfinished >= patience,
            // Such a leader keeps losing its quorum. But it still commits, and the next one may have another fault.
            Stage::Network => {
                let has_waited =
                    |series: Series| series.last.elapsed() >= doubled(patience, series.count);
                leader.unfinished >= patience
                    || (leader.delay >= timings.election_max
                        && self.recent_hangs().is_none_or(has_waited))
            }
            // A new leader has much to do in these stages. If its start stalls each one, the next gets more time.
            Stage::State | Stage::Scheduling | Stage::Api => {
                let earlier = self.recent_hangs().map_or(0, |series| series.count);
                leader.unfinished >= doubled(patience, earlier)
            }
        }
    }

    fn recent_hangs(&self) -> Option<Series> {
        let patience = self.limits.patience;
        self.after_hangs
            .filter(|series| series.last.elapsed() < doubled(patience * 2, series.count))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::Profile;

    fn moves() -> Moves {
        Moves::new(Limits::new(Profile::Lan, Duration::from_secs(5)))
    }

    fn unfit(stage: Stage, seconds: u64) -> Slowness {
        Slowness {
            stage,
            delay: Duration::from_secs(seconds),
            unfinished: Duration::from_secs(seconds),
            is_unfit: true,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn overload_moves_the_leader_five_times_in_ten_minutes_but_a_hanging_one_still_goes() {
        let (mut moves, mut moved_at) = (moves(), Vec::new());
        for second in 0..600 {
            if moves.is_due(unfit(Stage::Api, 1)) {
                moves.note(unfit(Stage::Api, 1));
                moved_at.push(second);
            }
            advance(Duration::from_secs(1)).await;
        }
        assert_eq!(moved_at, [0, 30, 90, 210, 450]);
        assert!(moves.is_due(unfit(Stage::Api, 2)));
    }

    #[tokio::test(start_paused = true)]
    async fn moves_away_from_late_networks_back_off_but_a_leader_that_answers_nothing_always_goes()
    {
        let (mut moves, mut count) = (moves(), 0);
        let late = Slowness {
            delay: Duration::from_millis(700),
            ..unfit(Stage::Network, 0)
        };
        for _ in 0..30 {
            if moves.is_due(late) {
                moves.note(late);
                count += 1;
            }
            advance(Duration::from_secs(1)).await;
        }
        assert_eq!(count, 5);
        assert!(moves.is_due(unfit(Stage::Network, 2)));
    }

    #[tokio::test(start_paused = true)]
    async fn if_its_start_stalls_each_leader_one_of_them_gets_the_time_to_finish_it() {
        let mut moves = moves();
        let mut stalled_for = 0;
        for _ in 0..30 {
            advance(Duration::from_secs(1)).await;
            stalled_for += 1;
            let leader = unfit(Stage::Scheduling, stalled_for);
            if stalled_for == 10 {
                return;
            }
            if stalled_for > 1 && moves.is_due(leader) {
                moves.note(leader);
                stalled_for = 0;
            }
        }
        panic!("no leader has had ten seconds");
    }
}
