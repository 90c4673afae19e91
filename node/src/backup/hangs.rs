//! Reports a place of backups that neither stores nor fails, such as a network folder whose server is gone.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{jobs::Backups, schedule::show_place_failed};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A round of the schedule stores the entries of a few seconds.
const ROUND_WITHIN: Duration = Duration::from_secs(30);
/// A backup counts its bytes after each file.
const FILE_WITHIN: Duration = Duration::from_mins(5);
const PROBLEM: &str =
    "the place of the backups hangs, or is very slow; check its disk, its mount or its server";

/// `round_began` is set while the schedule works. Never ends.
pub(super) async fn report(backups: &Backups, round_began: &Mutex<Option<Instant>>) {
    let (mut bytes, mut bytes_since) = (None, Instant::now());
    loop {
        sleep(CHECK_INTERVAL).await;
        let before = std::mem::replace(&mut bytes, backups.bytes_of_open_job());
        if bytes.is_none() || bytes != before {
            bytes_since = Instant::now();
        }
        let is_round_late = round_began
            .lock()
            .is_some_and(|began| began.elapsed() >= ROUND_WITHIN);
        let is_hanging = is_round_late || bytes_since.elapsed() >= FILE_WITHIN;
        let mut problems = backups.problems.lock();
        if is_hanging && problems.hang.is_none() {
            tracing::warn!("{PROBLEM}");
        }
        problems.hang = is_hanging.then(|| PROBLEM.to_owned());
        show_place_failed(&problems);
    }
}

#[cfg(test)]
mod tests {
    use tokio::{sync::watch, time::timeout};

    use super::*;
    use crate::settings::Settings;

    #[tokio::test(start_paused = true)]
    async fn a_round_that_does_not_end_is_reported_until_it_does() {
        let settings = Settings::parse("node.id = 1").unwrap();
        let backups = Backups::new(&settings, watch::channel(false).1);
        let round_began = Mutex::new(Some(Instant::now()));
        let problem_after = async |time| {
            timeout(time, report(&backups, &round_began))
                .await
                .unwrap_err();
            backups.problem()
        };
        assert_eq!(problem_after(ROUND_WITHIN / 2).await, None);
        assert_eq!(problem_after(ROUND_WITHIN).await.as_deref(), Some(PROBLEM));
        *round_began.lock() = None;
        assert_eq!(problem_after(CHECK_INTERVAL * 2).await, None);
    }
}
