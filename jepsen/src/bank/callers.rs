//! The callers of the bank.
//!
//! They make new payments, and repeat in a random order those whose outcome is missing or lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use holdfast::{Client, Request, RequestError, RunError, Workflow};
use tokio::time::{MissedTickBehavior, timeout};

use super::ACCOUNT;
use super::audit::{MISTAKES, is_excused};
use super::conduct::Bank;
use super::records::{Books, Call, Outcome, Payment, PaymentKind, PaymentRecord, Statement};
use crate::clock::monotonic_ns;
use crate::dice::Dice;

/// A request with this start reaches an entity as well as a loop.
const START: Workflow<(), ()> = Workflow::new(ACCOUNT);
const STATEMENT: Request<(), Statement> = Request::new("statement");
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// A slow cluster gets fewer payments, because no more than these calls are in progress.
const CALLS_MAX: usize = 16;
const OPEN_PAYMENTS_MAX: usize = 40;
/// The accounts refuse more than 300 cents, and their newest version more than 350.
const CENTS_MAX: u64 = 380;
/// Deposits are this much larger than other payments, so that most of those are covered.
const DEPOSIT_FACTOR: u64 = 4;
/// How often the statements are read while money that was sent has not arrived.
const STATEMENT_ROUNDS: u32 = 60;
const STATEMENT_INTERVAL: Duration = Duration::from_millis(500);

/// What a caller addresses. Each replies with the fee.
pub(super) enum Target {
    Handler(&'static str),
    Workflow(&'static str),
}

impl PaymentKind {
    pub(super) fn target(self) -> Target {
        match self {
            Self::Deposit => Target::Handler("credit"),
            Self::Withdraw => Target::Handler("debit"),
            Self::Pay => Target::Handler("pay"),
            Self::Express => Target::Handler("express"),
            Self::Remit => Target::Handler("remit"),
            Self::Call => Target::Handler("call"),
            Self::Send => Target::Handler("send"),
            Self::Transfer => Target::Workflow("transfer"),
            Self::Payout => Target::Workflow("payout"),
        }
    }
}

impl Bank {
    /// Makes payments during the fault phase, and returns after the repair when all of them have an outcome.
    pub(super) async fn make_payments(&self) {
        let mut dice = self.dice("callers");
        let mut ticks = tokio::time::interval(Duration::from_secs(1) / self.testbed.options.rate);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut calls = FuturesUnordered::new();
        let mut busy = BTreeSet::new();
        while !self.is_repaired.get() || self.books.lock().open_payments().next().is_some() {
            tokio::select! {
                Some(index) = calls.next() => {
                    busy.remove(&index);
                }
                _ = ticks.tick(), if busy.len() < CALLS_MAX => {
                    if let Some(index) = self.choose_payment(&busy, &mut dice) && busy.insert(index) {
                        calls.push(self.call(index));
                    }
                }
            }
        }
    }

    fn choose_payment(&self, busy: &BTreeSet<usize>, dice: &mut Dice) -> Option<usize> {
        let mut books = self.books.lock();
        let waiting: Vec<usize> = books
            .open_payments()
            .filter(|i| !busy.contains(i))
            .collect();
        let has_room =
            self.testbed.is_fault_phase() && waiting.len() + busy.len() < OPEN_PAYMENTS_MAX;
        if !has_room || (!waiting.is_empty() && dice.chance(70)) {
            return dice.choose(&waiting).copied();
        }
        let count = books.payments.len();
        if count > 0 && dice.chance(10) {
            return Some(dice.index(count));
        }
        let payment = self.new_payment(count);
        books.payments.push(PaymentRecord::new(payment));
        Some(count)
    }

    /// A payment depends only on the seed and on its number. The first ones put money into each account.
    fn new_payment(&self, number: usize) -> Payment {
        let id = format!("payment-{number}");
        let mut dice = self.dice(&id);
        let accounts = self.accounts.len();
        let (kind, account) = if number < accounts {
            (PaymentKind::Deposit, number)
        } else {
            (*dice.pick(&self.kinds), dice.index(accounts))
        };
        let payee = (account + 1 + dice.index(accounts - 1)) % accounts;
        let factor = if kind == PaymentKind::Deposit {
            DEPOSIT_FACTOR
        } else {
            1
        };
        Payment {
            id,
            kind,
            account: self.accounts[account].clone(),
            payee: self.accounts[payee].clone(),
            cents: (dice.between(1, CENTS_MAX / 2) * 2 * factor).cast_signed(),
            declined: dice.chance(15),
        }
    }

    /// Sends a payment once, records the answer, and returns the index again.
    async fn call(&self, index: usize) -> usize {
        let payment = self.books.lock().payments[index].payment.clone();
        let began = monotonic_ns();
        let answer = match payment.kind.target() {
            Target::Handler(name) => request(&self.client, name, payment).await,
            Target::Workflow(name) => Box::pin(start(&self.client, name, payment)).await,
        };
        let call = Call {
            began,
            ended: monotonic_ns(),
            answer,
        };
        let mut books = self.books.lock();
        let record = &mut books.payments[index];
        let is_first_outcome = record.calls.iter().all(|call| call.answer.is_err());
        let is_mistake = matches!(&call.answer, Ok(Outcome::Refused { code }) if MISTAKES.contains(&code.as_str()));
        record.calls.push(call);
        // Some callers pay again under a new ID.
        if is_first_outcome && is_mistake && self.dice(&record.payment.id).chance(50) {
            let id = format!("{}-again", record.payment.id);
            let again = PaymentRecord::new(Payment {
                id,
                ..record.payment.clone()
            });
            books.payments.push(again);
        }
        index
    }

    pub(super) async fn read_statements(
        &self,
        within: Duration,
    ) -> Result<BTreeMap<String, Statement>, String> {
        let reads = self.accounts.iter().map(async |account| {
            let request = self.client.start(START, account, ()).request(STATEMENT, ());
            let reply = request.timeout(within).await;
            let statement =
                reply.map_err(|cause| format!("{account} gives no statement: {cause}"))?;
            Ok((account.clone(), statement))
        });
        futures::future::join_all(reads).await.into_iter().collect()
    }

    /// Records the statements of all accounts, once the money that was sent has arrived or has had its time.
    pub(super) async fn collect_statements(&self, within: Duration) -> Result<(), String> {
        for _ in 0..STATEMENT_ROUNDS {
            tokio::time::sleep(STATEMENT_INTERVAL).await;
            let statements = self.read_statements(within).await?;
            let mut books = self.books.lock();
            let is_complete = has_sent_money_arrived(&books, &statements);
            books.statements = Some(statements);
            if is_complete {
                break;
            }
        }
        Ok(())
    }
}

fn has_sent_money_arrived(books: &Books, statements: &BTreeMap<String, Statement>) -> bool {
    books.accepted(PaymentKind::Send).all(|record| {
        let mut bookings = statements[&record.payment.payee].bookings.iter();
        bookings.any(|booking| booking.payment == record.payment.id) || is_excused(books, record)
    })
}

pub(super) async fn request(
    client: &Client,
    name: &'static str,
    payment: Payment,
) -> Result<Outcome, String> {
    let (account, id) = (
        client.start(START, &payment.account, ()),
        payment.id.clone(),
    );
    let request = account.request(Request::new(name), payment).id(id);
    let code = match request.timeout(CALL_TIMEOUT).await {
        Ok(fee) => return Ok(Outcome::Accepted { fee }),
        Err(RequestError::Refused { code, .. }) => code,
        Err(error) => return Err(error.to_string()),
    };
    Ok(Outcome::Refused { code })
}

async fn start(client: &Client, name: &'static str, payment: Payment) -> Result<Outcome, String> {
    let start = client.start(Workflow::new(name), payment.id.clone(), payment);
    let code = match timeout(CALL_TIMEOUT, start.result()).await {
        Ok(Ok(fee)) => return Ok(Outcome::Accepted { fee }),
        Ok(Err(RunError::Failed(fail))) => fail.code,
        Ok(Err(RunError::Cancelled)) => "CANCELLED".to_owned(),
        Ok(Err(error)) => return Err(error.to_string()),
        Err(_) => return Err("the run has not ended in time".to_owned()),
    };
    Ok(Outcome::Refused { code })
}
