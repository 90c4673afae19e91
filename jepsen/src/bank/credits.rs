//! Looks for the money of sends before a loss, because their callers do not learn when it arrives.
//!
//! Without this, a loss would excuse each earlier send that never arrived.

use std::time::{Duration, Instant};

use futures::future::join_all;
use holdfast::Entity;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::ACCOUNT;
use super::audit::is_excused;
use super::conduct::{Bank, PATIENCE};
use super::records::{Booking, PaymentKind};
use crate::clock::monotonic_ns;

const ANY_VERSION: Entity<Bookings> = Entity::new(ACCOUNT);
const READ_TIMEOUT: Duration = Duration::from_secs(5);
const READ_INTERVAL: Duration = Duration::from_millis(200);

/// The part of an account's state that all versions have.
#[derive(Default, Serialize, Deserialize)]
struct Bookings {
    bookings: Vec<Booking>,
}

impl Bank {
    /// Waits for the credits of the sends that are accepted by now. Payments go on, so the loss still hits newer ones.
    ///
    /// The caller has reserved all nodes, so no other loss can take back what is seen here.
    pub(super) async fn wait_for_credits(&self) -> Result<(), String> {
        // One partition loses both sides of a send or neither.
        if self.testbed.options.partitions == 1 {
            return Ok(());
        }
        let began = Instant::now();
        let mut awaited = self.sends_on_their_way();
        while !awaited.is_empty() {
            let reads = self.accounts.iter().map(|id| self.record_credits(id));
            for error in join_all(reads).await.into_iter().filter_map(Result::err) {
                self.testbed.log(&error);
            }
            let on_their_way = self.sends_on_their_way();
            awaited.retain(|id| on_their_way.contains(id));
            // After the fault phase, accounts that were rolled back wait until this loss is over.
            if awaited.is_empty() || !self.testbed.is_fault_phase() {
                break;
            }
            if began.elapsed() > PATIENCE {
                let sends = awaited.join(", ");
                return Err(format!(
                    "the money of {sends} was sent, but does not arrive"
                ));
            }
            sleep(READ_INTERVAL).await;
        }
        Ok(())
    }

    fn sends_on_their_way(&self) -> Vec<String> {
        let books = self.books.lock();
        let sends = books.accepted(PaymentKind::Send);
        sends
            .filter(|record| record.credit_seen_at.is_none() && !is_excused(&books, record))
            .map(|record| record.payment.id.clone())
            .collect()
    }

    /// Reads the stored state, because a request for a statement would wait behind all payments.
    async fn record_credits(&self, account: &str) -> Result<(), String> {
        let entity = self.client.entity(ANY_VERSION, account);
        let Bookings { bookings } = timeout(READ_TIMEOUT, Box::pin(entity.state()))
            .await
            .map_err(|_| format!("the state of {account} was not read in time"))?
            .map_err(|cause| format!("the state of {account} was not read: {cause}"))?;
        let now = monotonic_ns();
        for record in &mut self.books.lock().payments {
            let payment = &record.payment;
            if payment.kind == PaymentKind::Send
                && payment.payee == account
                && bookings.iter().any(|booking| booking.payment == payment.id)
            {
                record.credit_seen_at.get_or_insert(now);
            }
        }
        Ok(())
    }
}
