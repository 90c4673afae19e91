//! Lets a call wait for a change in the rows of this node, as long as the node can learn of one.

use std::{future::pending, time::Duration};

use tokio::time::{Instant, sleep, sleep_until};
use tonic::Status;

use holdfast_raft::ReadError;

use super::{Api, access::Caller, status};
use crate::partitions::{Partition, watchers::NextChange};

/// The longest time that a call waits. Clients that want to wait longer repeat the call.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// How often a call that waits makes sure that its node still follows the cluster.
const CONTACT_INTERVAL: Duration = Duration::from_secs(1);
/// The call ends if this fails so often in a row. An election takes less time.
const CONTACT_FAILURES_MAX: u32 = 3;

/// The time at which a call that waits has to return. `None` if it does not wait.
pub(super) fn deadline(wait_ms: u64) -> Option<Instant> {
    (wait_ms > 0).then(|| Instant::now() + Duration::from_millis(wait_ms).min(WAIT_MAX))
}

impl Api {
    /// Returns whether the change has come before the deadline. Fails if the API key of the client does not count any
    /// more, or if the client has to call another node.
    pub(super) async fn changes_before(
        &self,
        partition: &Partition,
        change: NextChange,
        deadline: Option<Instant>,
    ) -> Result<bool, Status> {
        let Some(deadline) = deadline.filter(|deadline| Instant::now() < *deadline) else {
            return Ok(false);
        };
        tokio::select! {
            biased;
            refusal = self.refusal_of_caller() => Err(refusal),
            () = change => Ok(true),
            () = sleep_until(deadline) => Ok(false),
            error = partition.replica.out_of_service() => Err(status::read(&error)),
            error = loss_of_contact(partition) => Err(status::read(&error)),
        }
    }

    async fn refusal_of_caller(&self) -> Status {
        let caller = Caller::current();
        if caller.is_forwarded() {
            return pending().await; // the node that the client has called knows its key
        }
        let key = caller.key().map(AsRef::as_ref);
        self.access.keyring.refusal(key).await
    }
}

async fn loss_of_contact(partition: &Partition) -> ReadError {
    let mut failures = 0;
    loop {
        sleep(CONTACT_INTERVAL).await;
        let Err(error) = partition.contact.verify(&partition.replica).await else {
            failures = 0;
            continue;
        };
        failures += 1;
        if failures == CONTACT_FAILURES_MAX {
            return error;
        }
    }
}
