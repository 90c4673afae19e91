//! What calls share that a node holds until it has something new.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// How long a node may hold one such call.
pub(super) const POLL_WAIT: Duration = Duration::from_secs(20);
/// A node that answers at once, for example because it shuts down, is asked at most this often.
const POLL_EVERY: Duration = Duration::from_millis(50);

/// Waits until a call that has brought nothing new may be repeated.
pub(super) async fn pause_after(began: Instant) {
    sleep_until(began + POLL_EVERY).await;
}
