//! Plants each violation in correct books, and tries the bounds of each excuse.

use super::*;
use crate::bank::records::{Booking, Call, Loss, Order, ReceivedOrder, Wire};
use crate::bank::sites::Outage;

const BEFORE: u64 = 5;
const LOST: u64 = 15;
const AFTER: u64 = 25;
const ACCEPTED: Outcome = Outcome::Accepted { fee: 0 };

fn refused(code: &str) -> Outcome {
    Outcome::Refused { code: code.into() }
}

/// Books with one loss. Each payment takes 10 cents from ada, and the methods add to the newest one.
struct Story(Books);

impl Story {
    fn of(kind: PaymentKind) -> Self {
        let books = Books {
            partitions: 1,
            losses: vec![Loss {
                from: 10,
                until: 20,
            }],
            statements: Some(Statements::new()),
            ..Books::default()
        };
        Self(books).then(kind)
    }

    fn then(mut self, kind: PaymentKind) -> Self {
        let payment = Payment {
            id: format!("p{}", self.0.payments.len()),
            kind,
            account: "ada".into(),
            payee: "bob".into(),
            cents: 10,
            declined: false,
        };
        self.0.payments.push(PaymentRecord::new(payment));
        self
    }

    fn newest(&mut self) -> &mut PaymentRecord {
        self.0.payments.last_mut().unwrap()
    }

    fn statement(&mut self, account: &str) -> &mut Statement {
        let statements = self.0.statements.as_mut().unwrap();
        statements.entry(account.into()).or_default()
    }

    fn answer(mut self, t: u64, outcome: Outcome) -> Self {
        self.newest().payment.declined |= outcome == refused(DECLINED);
        self.newest().calls.push(Call {
            began: t,
            ended: t,
            answer: Ok(outcome),
        });
        self
    }

    fn book(mut self, account: &str, cents: i64) -> Self {
        let payment = self.newest().payment.id.clone();
        let statement = self.statement(account);
        statement.cents += cents;
        statement.bookings.push(Booking { payment, cents });
        self
    }

    fn wire(mut self, t: u64, key: &str) -> Self {
        let wire = Wire {
            payment: self.newest().payment.id.clone(),
            part: 0,
            cents: 10,
        };
        let order = Order {
            wire,
            key: key.into(),
            recalls: None,
        };
        self.0.orders.push(ReceivedOrder { t, order });
        self
    }

    fn recall(mut self, t: u64, key: &str) -> Self {
        self = self.wire(t, &format!("{key}:undo"));
        self.0.orders.last_mut().unwrap().order.recalls = Some(key.into());
        self
    }

    fn paid(self, t: u64, key: &str) -> Self {
        self.book("ada", -10).wire(t, key).answer(t, ACCEPTED)
    }

    /// Changes the amount of the newest order.
    fn of_cents(mut self, cents: i64) -> Self {
        self.0.orders.last_mut().unwrap().order.wire.cents = cents;
        self
    }

    fn credit_seen(mut self, t: u64) -> Self {
        self.newest().credit_seen_at = Some(t);
        self
    }

    fn partitions(mut self, partitions: u32) -> Self {
        self.0.partitions = partitions;
        self
    }

    /// The overall verdict, followed by the violated invariants.
    fn verdict(&self) -> String {
        let audit = audit(&self.0);
        let mut words = vec![audit.overall().name()];
        for (name, verdict) in &audit.verdicts {
            if matches!(verdict, Verdict::Violated { .. }) {
                words.extend(name.split(' ').next());
            }
        }
        words.join(" ")
    }
}

fn pay() -> Story {
    Story::of(PaymentKind::Pay)
}

#[test]
fn an_order_that_is_repeated_with_its_key_is_paid_once() {
    assert_eq!(pay().wire(LOST, "k").paid(AFTER, "k").verdict(), "valid");
}

#[test]
fn a_recall_takes_back_an_order_in_whichever_order_they_arrive() {
    let declined = || pay().answer(AFTER, refused(DECLINED));
    assert_eq!(
        declined().wire(AFTER, "k").recall(AFTER, "k").verdict(),
        "valid"
    );
    assert_eq!(
        declined().recall(AFTER, "k").wire(AFTER, "k").verdict(),
        "valid"
    );
    assert_eq!(declined().wire(AFTER, "k").verdict(), "violated B1 B3");
}

#[test]
fn a_balance_that_a_renamed_field_has_reset_is_found() {
    let mut story = Story::of(PaymentKind::Deposit)
        .book("ada", 10)
        .answer(BEFORE, ACCEPTED);
    assert_eq!(story.verdict(), "valid");
    story.statement("ada").cents = 0;
    assert_eq!(story.verdict(), "violated B1");
    story.statement("bob").cents = 10;
    assert_eq!(story.verdict(), "violated B1");
}

#[test]
fn a_transfer_has_to_happen_once_and_as_a_whole() {
    let story = Story::of(PaymentKind::Transfer).answer(BEFORE, ACCEPTED);
    assert_eq!(story.verdict(), "violated B2");
    let story = story.book("ada", -10);
    assert_eq!(story.verdict(), "violated B1 B2");
    let story = story.book("bob", 10);
    assert_eq!(story.verdict(), "valid");
    assert_eq!(
        story.book("ada", -10).book("bob", 10).verdict(),
        "violated B2"
    );
}

#[test]
fn only_the_fee_in_the_reply_may_be_charged() {
    let charged = |fee| {
        pay()
            .book("ada", -11)
            .wire(AFTER, "k")
            .answer(AFTER, Outcome::Accepted { fee })
    };
    assert_eq!(charged(1).verdict(), "valid");
    assert_eq!(charged(0).verdict(), "violated B1 B2");
}

#[test]
fn a_refused_withdrawal_that_new_code_carries_out_is_found() {
    let story = Story::of(PaymentKind::Withdraw).answer(BEFORE, refused("OVER_LIMIT"));
    assert_eq!(story.book("ada", -10).verdict(), "violated B1 B3");
}

#[test]
fn a_credit_that_is_handled_after_its_timeout_is_found() {
    let story = Story::of(PaymentKind::Call).answer(BEFORE, refused("TIMED_OUT"));
    assert_eq!(story.book("bob", 10).verdict(), "violated B1 B3");
}

#[test]
fn a_payment_that_gets_the_key_of_another_one_is_found() {
    let story = pay()
        .paid(BEFORE, "k")
        .then(PaymentKind::Pay)
        .paid(AFTER, "k");
    assert_eq!(story.verdict(), "violated B1 B2 B4");
}

#[test]
fn a_payment_that_gets_another_key_after_a_loss_is_found() {
    let story = pay()
        .wire(LOST, "old")
        .answer(LOST, ACCEPTED)
        .paid(AFTER, "new");
    assert_eq!(story.verdict(), "violated B1 B2 B5");
}

#[test]
fn only_a_lost_outcome_may_change() {
    let changed = |t| {
        pay()
            .answer(t, refused("NO_FUNDS"))
            .answer(AFTER, refused("OVER_LIMIT"))
    };
    assert_eq!(changed(LOST).verdict(), "valid");
    assert_eq!(changed(BEFORE).verdict(), "violated B6");
}

#[test]
fn a_refusal_that_the_rules_of_the_bank_do_not_have_is_found() {
    assert_eq!(
        pay().answer(AFTER, refused("HANDLER_BUG")).verdict(),
        "violated B6"
    );
}

#[test]
fn a_loss_excuses_a_refused_repeat_only_if_order_or_version_can_decide_it() {
    let repeated = |t, code| {
        pay()
            .answer(LOST, ACCEPTED)
            .wire(t, "k")
            .answer(AFTER, refused(code))
    };
    assert_eq!(repeated(LOST, "NO_FUNDS").verdict(), "valid");
    assert_eq!(repeated(LOST, DECLINED).verdict(), "violated B1 B3");
    assert_eq!(repeated(AFTER, "NO_FUNDS").verdict(), "violated B1 B3");
}

#[test]
fn a_lost_undo_excuses_the_money_but_never_the_keys() {
    let undone = |t| {
        pay()
            .wire(LOST, "k")
            .answer(LOST, refused("CANCELLED"))
            .recall(t, "k")
    };
    assert_eq!(undone(LOST).paid(AFTER, "k").verdict(), "valid");
    assert_eq!(undone(LOST).paid(AFTER, "new").verdict(), "violated B5");
    assert_eq!(undone(AFTER).paid(AFTER, "k").verdict(), "violated B1 B2");
}

#[test]
fn several_partitions_excuse_only_payments_of_several_runs_that_a_loss_has_hit() {
    let half = |kind, t| {
        Story::of(kind)
            .answer(t, ACCEPTED)
            .answer(AFTER, ACCEPTED)
            .book("ada", -10)
    };
    assert_eq!(
        half(PaymentKind::Call, LOST).partitions(3).verdict(),
        "valid"
    );
    for story in [
        half(PaymentKind::Call, LOST),
        half(PaymentKind::Call, BEFORE).partitions(3),
        half(PaymentKind::Send, AFTER).partitions(3),
        half(PaymentKind::Pay, LOST).partitions(3),
    ] {
        assert_eq!(story.verdict(), "violated B1 B2");
    }
}

/// A payment whose first outcome was lost in a cluster with several partitions.
fn hit_by_loss(kind: PaymentKind, outcome: Outcome) -> Story {
    let story = Story::of(kind).partitions(3);
    story
        .answer(LOST, refused("CANCELLED"))
        .answer(AFTER, outcome)
}

/// The amounts, up to ten times the payment in both directions, with which a story passes the audit.
fn valid_amounts(story: impl Fn(i64) -> Story) -> Vec<i64> {
    (-100..=100)
        .filter(|cents| story(*cents).verdict() == "valid")
        .collect()
}

#[test]
fn no_loss_excuses_a_tenfold_credit() {
    for kind in [PaymentKind::Send, PaymentKind::Call, PaymentKind::Transfer] {
        let credited = |cents| {
            hit_by_loss(kind, ACCEPTED)
                .book("ada", -10)
                .book("bob", cents)
        };
        assert_eq!(credited(100).verdict(), "violated B1 B2");
        assert_eq!(valid_amounts(credited), [0, 10], "{kind:?}");
    }
}

#[test]
fn no_loss_excuses_a_holder_that_has_no_part_in_the_payment() {
    let transfer = || hit_by_loss(PaymentKind::Transfer, refused("CANCELLED"));
    assert_eq!(transfer().book("eve", 10).verdict(), "violated B1 B3");
    assert_eq!(transfer().wire(LOST, "k").verdict(), "violated B1 B3");
}

#[test]
fn only_the_debit_of_a_workflow_can_be_lost_without_its_outcome() {
    let debits = |kind| valid_amounts(|cents| hit_by_loss(kind, ACCEPTED).book("ada", cents));
    assert_eq!(debits(PaymentKind::Send), [-10]);
    assert_eq!(debits(PaymentKind::Call), [-10]);
    assert_eq!(debits(PaymentKind::Transfer), [-10, 0]);
}

#[test]
fn a_refused_payment_may_leave_one_request_or_one_undo_in_another_partition() {
    let credits =
        |kind, code| valid_amounts(|cents| hit_by_loss(kind, refused(code)).book("bob", cents));
    assert_eq!(credits(PaymentKind::Call, DECLINED), [-10, 0, 10]);
    assert_eq!(credits(PaymentKind::Send, "NO_FUNDS"), [0, 10]);
    assert_eq!(credits(PaymentKind::Send, DECLINED), [0]);
}

#[test]
fn an_accepted_payment_may_leave_only_its_undo_after_two_losses() {
    let mut story = hit_by_loss(PaymentKind::Transfer, ACCEPTED).book("bob", -10);
    assert_eq!(story.verdict(), "violated B1 B2");
    story.0.losses.push(Loss {
        from: AFTER - 2,
        until: AFTER - 1,
    });
    assert_eq!(story.verdict(), "valid");
}

#[test]
fn a_send_ends_when_its_credit_is_seen() {
    let sent = || {
        let story = Story::of(PaymentKind::Send).partitions(3);
        story.answer(BEFORE, ACCEPTED).book("ada", -10)
    };
    assert_eq!(sent().verdict(), "valid");
    assert_eq!(sent().credit_seen(BEFORE).verdict(), "violated B1 B2");
    assert_eq!(sent().credit_seen(AFTER).verdict(), "violated B1 B2");
    assert_eq!(
        sent().credit_seen(BEFORE).book("bob", 10).verdict(),
        "valid"
    );
}

#[test]
fn a_send_cannot_be_refused_if_its_credit_was_seen_before_the_loss() {
    let mut story = hit_by_loss(PaymentKind::Send, refused("NO_FUNDS")).book("bob", 10);
    story.newest().calls[0].began = BEFORE;
    assert_eq!(story.verdict(), "valid");
    assert_eq!(story.credit_seen(BEFORE).verdict(), "violated B1 B3");
}

#[test]
fn a_refused_send_ends_with_its_refusal() {
    let story = Story::of(PaymentKind::Send).partitions(3);
    let story = story.answer(BEFORE, refused("NO_FUNDS"));
    assert_eq!(story.book("bob", 10).verdict(), "violated B1 B3");
}

#[test]
fn several_partitions_do_not_excuse_the_outside_bank() {
    let payout = || hit_by_loss(PaymentKind::Payout, ACCEPTED);
    assert_eq!(
        valid_amounts(|cents| payout().wire(LOST, "k").of_cents(cents)),
        [10]
    );
}

#[test]
fn lost_orders_excuse_only_whole_parts_at_the_outside_bank() {
    let wired = |kind| hit_by_loss(kind, refused("NO_FUNDS")).wire(LOST, "k");
    let held = |kind| valid_amounts(|cents| wired(kind).of_cents(cents));
    assert_eq!(held(PaymentKind::Pay), [0, 10]);
    assert_eq!(held(PaymentKind::Payout), [0, 5, 10]);
}

#[test]
fn lost_orders_excuse_no_account() {
    let wired = |outcome| hit_by_loss(PaymentKind::Pay, outcome).wire(LOST, "k");
    let refused_repeat = |cents| wired(refused("NO_FUNDS")).book("ada", cents);
    assert_eq!(valid_amounts(refused_repeat), [0]);
    let lost_undo = |cents| wired(ACCEPTED).recall(LOST, "k").book("ada", cents);
    assert_eq!(valid_amounts(lost_undo), [-10]);
}

#[test]
fn a_refusal_has_to_fit_the_kind_of_its_payment() {
    for (kind, code) in [
        (PaymentKind::Deposit, "NO_FUNDS"),
        (PaymentKind::Transfer, "TIMED_OUT"),
    ] {
        let story = Story::of(kind).answer(AFTER, refused(code));
        assert_eq!(story.verdict(), "violated B6");
    }
}

#[test]
fn money_that_moves_without_a_payment_is_found() {
    for mut story in [
        pay().wire(AFTER, "k"),
        pay().book("ada", -10).book("bob", 10),
    ] {
        story.0.payments.clear();
        assert_eq!(story.verdict(), "violated B1");
    }
}

#[test]
fn incomplete_books_are_never_valid() {
    assert_eq!(pay().paid(LOST, "k").verdict(), "unknown");
    let mut story = pay().paid(AFTER, "k");
    story.0.harness_errors.push("no leader was killed".into());
    assert_eq!(story.verdict(), "unknown");
    story.0.harness_errors.clear();
    story.0.statements = None;
    assert_eq!(story.verdict(), "unknown");
    story
        .0
        .observed_violations
        .push("n1 ended by itself".into());
    assert_eq!(story.verdict(), "violated H1");
}

/// Correct books with one loss of the leaders' site, after a change.
fn with_outage(change: fn(&mut Outage)) -> Story {
    let mut outage = Outage {
        site: "a".into(),
        dropped_packets: 1,
        new_work_us: Some(60_000_000),
        held_runs_us: Some(90_000_000),
        leaders_back_us: Some(90_000_000),
        accepted_payments: 5,
        ..Outage::default()
    };
    change(&mut outage);
    let mut story = Story::of(PaymentKind::Pay).paid(AFTER, "key");
    story.0.sites.round_trips_us.push(40_000);
    story.0.sites.outages.push(outage);
    story
}

#[test]
fn work_has_to_go_on_without_a_site_however_slowly() {
    assert_eq!(with_outage(|_| {}).verdict(), "valid");
    for story in [
        with_outage(|outage| outage.new_work_us = None),
        with_outage(|outage| outage.held_runs_us = None),
        with_outage(|outage| outage.accepted_payments = 0),
        with_outage(|outage| outage.unfinished_runs.push("hold-0-0".into())),
    ] {
        assert_eq!(story.verdict(), "violated B7");
    }
}

#[test]
fn leaders_have_to_return_to_the_preferred_site() {
    let story = with_outage(|outage| outage.leaders_back_us = None);
    assert_eq!(story.verdict(), "violated B8");
}

#[test]
fn sites_that_were_not_cut_off_or_not_apart_prove_nothing() {
    let connected = with_outage(|outage| outage.dropped_packets = 0);
    assert_eq!(connected.verdict(), "unknown");
    let mut close = with_outage(|_| {});
    close.0.sites.round_trips_us.push(39_999);
    assert_eq!(close.verdict(), "unknown");
}
