//! `Bank`: the ledger that the steps of all languages call.
//!
//! It holds each answer back until the play releases it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use holdfast::testing::Stage;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::case::{Case, Fault, Flag, Label};

#[derive(Debug, Clone, Deserialize)]
pub struct Call {
    pub verb: Verb,
    pub label: Label,
    pub key: String,
    pub fence: u64,
    pub run: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verb {
    Pay,
    Refund,
    Find,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case", tag = "answer", content = "label")]
pub enum Answer {
    /// The label of the payment that has the key, which need not be that of the call.
    Done(Label),
    Absent,
    Declined,
    Error,
}

#[derive(Debug, Clone)]
pub struct Payment {
    pub label: Label,
    pub key: String,
    /// The run whose step has made it.
    pub run: String,
    pub is_refunded: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Ledger {
    pub payments: Vec<Payment>,
    /// The labels for which each key was used.
    pub keys: BTreeMap<String, BTreeSet<Label>>,
}

impl Ledger {
    pub fn standing(&self, label: Label) -> impl Iterator<Item = &Payment> {
        let payments = self.payments.iter();
        payments.filter(move |payment| payment.label == label && !payment.is_refunded)
    }

    pub fn stands(&self, label: Label) -> bool {
        self.standing(label).next().is_some()
    }

    fn find(&self, key: &str) -> Option<Label> {
        let found = self.payments.iter().find(|payment| payment.key == key);
        found.map(|payment| payment.label)
    }
}

struct Held {
    call: Call,
    answer: Answer,
    sender: oneshot::Sender<Answer>,
}

#[derive(Default)]
struct Books {
    ledger: Ledger,
    faults: BTreeMap<Label, Fault>,
    ignores_key: BTreeSet<Label>,
    held: Vec<Held>,
}

#[derive(Clone)]
pub struct Bank {
    stage: Stage,
    books: Arc<Mutex<Books>>,
}

impl Bank {
    pub fn new(stage: Stage) -> Self {
        let books = Arc::default();
        Self { stage, books }
    }

    /// Begins with an empty ledger.
    pub fn open_for(&self, case: &Case) {
        let at_most_once = case.ops().filter(|op| op.has(Flag::AtMostOnce));
        *self.books.lock() = Books {
            faults: case.faults.clone(),
            ignores_key: at_most_once.map(|op| op.label).collect(),
            ..Books::default()
        };
    }

    pub fn fix(&self) {
        self.books.lock().faults.clear();
    }

    pub fn ledger(&self) -> Ledger {
        self.books.lock().ledger.clone()
    }

    /// The effect happens at once. A call of an attempt that has lost its lease never arrives.
    pub async fn call(&self, call: Call) -> Answer {
        let (sender, released) = oneshot::channel();
        {
            let mut books = self.books.lock();
            if !self.stage.hold(call.fence) {
                return Answer::Error;
            }
            let answer = books.answer(&call);
            books.held.push(Held {
                call,
                answer,
                sender,
            });
        }
        released.await.unwrap_or(Answer::Error)
    }

    /// The number of calls that wait for their answers.
    pub fn count_held(&self) -> usize {
        let held = &mut self.books.lock().held;
        for ended in held.extract_if(.., |held| !self.stage.is_leased(held.call.fence)) {
            self.stage.release(ended.call.fence);
        }
        held.sort_by_key(|held| (held.call.label, held.call.verb));
        held.len()
    }

    /// Answers the call at this position among the waiting ones.
    pub fn release(&self, position: usize) {
        let held = self.books.lock().held.remove(position);
        self.stage.release(held.call.fence);
        _ = held.sender.send(held.answer); // the attempt may have stopped
    }
}

impl Books {
    fn answer(&mut self, call: &Call) -> Answer {
        match call.verb {
            Verb::Pay => self.pay(call),
            Verb::Find => self
                .ledger
                .find(&call.key)
                .map_or(Answer::Absent, Answer::Done),
            Verb::Refund => {
                let payments = self.ledger.payments.iter_mut();
                for payment in payments.filter(|payment| payment.key == call.key) {
                    payment.is_refunded = true;
                }
                Answer::Done(call.label)
            }
        }
    }

    fn pay(&mut self, call: &Call) -> Answer {
        let (ledger, label) = (&mut self.ledger, call.label);
        ledger
            .keys
            .entry(call.key.clone())
            .or_default()
            .insert(label);
        let known = ledger.find(&call.key);
        let known = known.filter(|_| !self.ignores_key.contains(&label));
        let fault = self.faults.get(&label).copied();
        if matches!(fault, Some(Fault::DownOnce | Fault::LostOnce)) {
            self.faults.remove(&label);
        }
        match fault {
            Some(Fault::Declined) => return known.map_or(Answer::Declined, Answer::Done),
            Some(Fault::Down | Fault::DownOnce) => return Answer::Error,
            Some(Fault::Lost | Fault::LostOnce) | None => {}
        }
        if known.is_none() {
            ledger.payments.push(Payment {
                label,
                key: call.key.clone(),
                run: call.run.clone(),
                is_refunded: false,
            });
        }
        match fault {
            Some(_) => Answer::Error,
            None => Answer::Done(known.unwrap_or(label)),
        }
    }
}
