//! What a restore or a recovery can do to a payment, although all keys are right.
//!
//! An excuse names holders and amounts. Everything else about the payment is judged as usual.

use super::{OUTSIDE, is_changeable_refusal};
use crate::bank::records::{Books, Loss, Outcome, Payment, PaymentKind, PaymentRecord};

/// A change that a holder may have in place of the one that the outcome demands.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Excuse<'a> {
    pub holder: &'a str,
    pub cents: i64,
}

pub(super) fn of_payment<'a>(books: &Books, record: &'a PaymentRecord) -> Vec<Excuse<'a>> {
    let losses = losses_in_progress(books, record);
    let (Some(outcome), Some(last_loss)) = (record.outcome(&books.losses), losses.last()) else {
        return Vec::new();
    };
    let mut excuses = Vec::new();
    if has_lost_orders(books, &record.payment, outcome, *last_loss) {
        excuses.extend(of_outside_bank(&record.payment));
    }
    if books.partitions > 1 {
        // A second loss can take the refusal with it, and keep its undo.
        let may_have_failed = !record.is_accepted(&books.losses) || losses.len() > 1;
        let may_have_undone = may_have_failed && record.payment.kind != PaymentKind::Send;
        for (holder, cents) in changes_in_other_runs(&record.payment) {
            // An undo also arrives if the account has lost the request that it takes back.
            let only_undo = may_have_undone.then_some(-cents);
            let amounts = [0, cents].into_iter().chain(only_undo);
            excuses.extend(amounts.map(|cents| Excuse { holder, cents }));
        }
    }
    excuses
}

/// The losses that may have hit a payment before its end.
fn losses_in_progress(books: &Books, record: &PaymentRecord) -> Vec<Loss> {
    let Some(binding) = record.binding_calls(&books.losses).next() else {
        return Vec::new();
    };
    let has_sent = record.payment.kind == PaymentKind::Send && record.is_accepted(&books.losses);
    let ended = match (has_sent, record.credit_seen_at) {
        // Both sides are known, and no later loss reaches back to them.
        (true, Some(_)) => return Vec::new(),
        (true, None) => u64::MAX,
        (false, Some(seen_at)) => binding.ended.min(seen_at),
        (false, None) => binding.ended,
    };
    let losses = books.losses.iter().copied();
    losses
        .filter(|loss| loss.overlaps(record.calls[0].began, ended))
        .collect()
}

/// Whether the outside bank has got orders before the end of a loss that contradict the final outcome.
fn has_lost_orders(books: &Books, payment: &Payment, outcome: &Outcome, loss: Loss) -> bool {
    let orders = books.orders.iter();
    let mut earlier = orders.filter(|o| o.t <= loss.until && o.order.wire.payment == payment.id);
    match outcome {
        // The repeat may have been decided differently, before it reached the step that had paid.
        Outcome::Refused { code } => {
            is_changeable_refusal(payment.kind, code) && earlier.next().is_some()
        }
        // An undo was lost, so the repeat has used a key that the outside bank had taken back.
        Outcome::Accepted { .. } => earlier.any(|o| o.order.recalls.is_some()),
    }
}

/// The outside bank holds each part of the payment once or not at all.
fn of_outside_bank(payment: &Payment) -> impl Iterator<Item = Excuse<'_>> {
    let amounts = match payment.kind {
        PaymentKind::Pay | PaymentKind::Express | PaymentKind::Remit => vec![0, payment.cents],
        PaymentKind::Payout => vec![0, payment.cents / 2, payment.cents],
        PaymentKind::Deposit
        | PaymentKind::Withdraw
        | PaymentKind::Call
        | PaymentKind::Send
        | PaymentKind::Transfer => Vec::new(),
    };
    let holder = OUTSIDE;
    amounts
        .into_iter()
        .map(move |cents| Excuse { holder, cents })
}

/// The changes that are not committed together with the outcome. Their partitions may come back at other times.
fn changes_in_other_runs(payment: &Payment) -> Vec<(&str, i64)> {
    let debit = (payment.account.as_str(), -payment.cents);
    let credit = (payment.payee.as_str(), payment.cents);
    match payment.kind {
        PaymentKind::Deposit
        | PaymentKind::Withdraw
        | PaymentKind::Pay
        | PaymentKind::Express
        | PaymentKind::Remit => Vec::new(),
        // A handler that fails sends nothing, and this one fails each time.
        PaymentKind::Send if payment.declined => Vec::new(),
        PaymentKind::Call | PaymentKind::Send => vec![credit],
        PaymentKind::Transfer => vec![debit, credit],
        PaymentKind::Payout => vec![debit],
    }
}
