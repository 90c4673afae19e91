//! The laws.
//!
//! Each exception has its sentence of the manual, which a test looks up there.

use std::collections::BTreeMap;

use holdfast::Status;
use serde::{Deserialize, Serialize};

use crate::{
    case::{Case, Event, Fault, Flag, Kind, Label, Op},
    evidence::{Announcement, Evidence},
};

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
#[serde(rename_all = "snake_case")]
pub enum Law {
    /// Two different effects never get one key.
    Key,
    /// No effect or booking stands twice, unless the product has announced it.
    Once,
    /// A refused request sends and starts nothing.
    Atomic,
    /// A client has a reply exactly if its request is booked once.
    Reply,
    /// What a completed run or a handled request has a receipt for stands.
    Kept,
    /// A mistake after an effect that stays is no plain refusal.
    Held,
    /// An effect with an undo stands only if code has seen its outcome, or it is reported.
    Undone,
    /// An effect without its booking, and a booking whose reply no code has seen, are reported.
    Seen,
    /// After the fix and the advised commands, only decisions and time limits remain as failures.
    Heals,
    /// Crashes, passing errors and harmless changes of types change neither ledger nor receipts.
    Crash,
}

impl Law {
    pub const ALL: [Self; 10] = [
        Self::Key,
        Self::Once,
        Self::Atomic,
        Self::Reply,
        Self::Kept,
        Self::Held,
        Self::Undone,
        Self::Seen,
        Self::Heals,
        Self::Crash,
    ];
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exception {
    Announced(Announcement),
    RetriedChild,
    InlineByPosition,
    UndoneBeforeFold,
    UndoneByRepeat,
}

impl Exception {
    pub const ALL: [Self; 9] = [
        Self::Announced(Announcement::DroppedWork),
        Self::Announced(Announcement::FromBeginning),
        Self::Announced(Announcement::OtherInput),
        Self::Announced(Announcement::InterruptedUndo),
        Self::Announced(Announcement::FoldedChild),
        Self::RetriedChild,
        Self::InlineByPosition,
        Self::UndoneBeforeFold,
        Self::UndoneByRepeat,
    ];

    /// What the manual says about it, in `docs/operate/second-tries.md` or `restart.md`.
    pub fn sentence(self) -> &'static str {
        match self {
            Self::Announced(Announcement::DroppedWork) => {
                "A restart repeats the completed work that it drops, with new keys, except under key names."
            }
            Self::Announced(Announcement::FromBeginning) => {
                "A restart from the beginning or from a step gives new keys to all that it repeats, except under key names."
            }
            Self::Announced(Announcement::OtherInput) => {
                "In a restart, an operation with another input gets a new key, although the old effect may stand."
            }
            Self::Announced(Announcement::InterruptedUndo) => {
                "An undo that a termination has interrupted gives its step a new key, so finish the undo by hand first."
            }
            Self::Announced(Announcement::FoldedChild) => {
                "A child that has folded repeats its rounds."
            }
            Self::RetriedChild => {
                "A retried child has new keys except under key names, and its parent gets a warning if an effect may happen twice."
            }
            Self::InlineByPosition => "Inline steps without an input match by position.",
            Self::UndoneBeforeFold => {
                "The state of a restarted loop still counts the undone steps from before the fold, and the run gets a warning."
            }
            Self::UndoneByRepeat => {
                "If a repeated request undoes a step with a key name, that undoes the effect of the first request too."
            }
        }
    }
}

/// What the laws have judged and excused.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    pub judged: BTreeMap<Law, u64>,
    pub excused: BTreeMap<(Law, Exception), u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub law: Law,
    pub what: String,
}

#[derive(Debug, Default)]
pub struct Verdict {
    /// In the order of the laws, in which causes come before their consequences.
    pub violations: Vec<Violation>,
    pub counts: Counts,
}

struct Court<'a> {
    case: &'a Case,
    evidence: &'a Evidence,
    verdict: Verdict,
}

/// `calm` is the evidence of the same case without crashes and passing errors, if that has to be the same.
pub(crate) fn judge(case: &Case, evidence: &Evidence, calm: Option<&Evidence>) -> Verdict {
    let mut court = Court {
        case,
        evidence,
        verdict: Verdict::default(),
    };
    court.key();
    court.held();
    court.heals();
    // A play that has broken off lacks the bookings.
    if evidence.trouble.is_none() {
        court.once();
        court.atomic();
        court.reply();
        court.kept();
        court.undone();
        court.seen();
    }
    if let Some(calm) = calm {
        court.crash(calm);
    }
    let violations = &mut court.verdict.violations;
    violations.sort_by_key(|violation| violation.law);
    court.verdict
}

/// The case without its crashes and passing errors. `None` if it has none, or if they may change what time decides.
pub(crate) fn without_crashes(case: &Case) -> Option<Case> {
    let mut calm = case.clone();
    calm.faults
        .retain(|_, fault| !matches!(fault, Fault::DownOnce | Fault::LostOnce));
    calm.history.retain(|moment| {
        !matches!(
            moment.event,
            Event::Crash | Event::CrashBefore(_) | Event::CrashAfter(_) | Event::ChangeType
        )
    });
    let has = |kind| case.ops().any(|op| op.op == kind);
    let has_flag = |flag| case.ops().any(|op| op.has(flag));
    let time_decides = has(Kind::Race)
        || has(Kind::IfOdd)
        || has(Kind::Signal)
        || has(Kind::Parallel) && has(Kind::Fail)
        || has_flag(Flag::Timeout)
        || has_flag(Flag::AtMostOnce);
    let is_quiet = calm.faults.is_empty() && calm.history.len() == calm.roots().count();
    // Three of them use up the attempts of a step.
    let disturbances =
        case.history.len() - calm.history.len() + usize::from(!case.faults.is_empty());
    (is_quiet && !time_decides && (1..3).contains(&disturbances)).then_some(calm)
}

impl<'a> Court<'a> {
    fn check(&mut self, law: Law, holds: bool, label: Label, what: impl FnOnce() -> String) {
        *self.verdict.counts.judged.entry(law).or_default() += 1;
        if holds {
            return;
        }
        match self.exception(law, label) {
            Some(exception) => self.excuse(law, exception),
            None => self
                .verdict
                .violations
                .push(Violation { law, what: what() }),
        }
    }

    fn excuse(&mut self, law: Law, exception: Exception) {
        let excused = &mut self.verdict.counts.excused;
        *excused.entry((law, exception)).or_default() += 1;
    }

    fn exception(&self, law: Law, label: Label) -> Option<Exception> {
        let (evidence, path) = (self.evidence, self.case.path_to(label));
        let is_inline = path
            .last()
            .is_some_and(|op| op.has(Flag::Inline) && !op.has(Flag::KeyName));
        let unit = self.unit_of(label).map(|unit| unit.label);
        let has_namesake = self.case.ops().any(|op| {
            op.has(Flag::Inline)
                && op.label != label
                && self.unit_of(op.label).map(|unit| unit.label) == unit
        });
        let has_restarted_fold = |op: &&Op| {
            evidence.restarted.contains(&op.label)
                && op.script().iter().any(|inner| inner.op == Kind::Fold)
        };
        match law {
            Law::Key | Law::Once | Law::Kept if is_inline && has_namesake => {
                Some(Exception::InlineByPosition)
            }
            Law::Kept if path.iter().any(has_restarted_fold) => Some(Exception::UndoneBeforeFold),
            Law::Kept if self.is_undone_by_repeat(label) => Some(Exception::UndoneByRepeat),
            _ => None,
        }
    }

    /// Whether this is a refunded payment with a key name, in a request that may be handled twice.
    fn is_undone_by_repeat(&self, label: Label) -> bool {
        let is_named = self.case.op(label).is_some_and(|op| op.has(Flag::KeyName));
        let mut payments = self.evidence.ledger.payments.iter();
        let is_refunded = payments.any(|payment| payment.label == label && payment.is_refunded);
        let request = self.unit_of(label).filter(|unit| unit.is_message());
        is_named
            && is_refunded
            && request.is_some_and(|request| !self.reasons_to_repeat(request).is_empty())
    }

    fn ops(&self, is_wanted: impl Fn(&Op) -> bool) -> Vec<&'a Op> {
        self.case.ops().filter(|op| is_wanted(op)).collect()
    }

    /// How often a payment or a booking stands.
    fn count(&self, op: &Op) -> usize {
        if op.is_message() {
            self.evidence.booked(op.label)
        } else {
            self.evidence.ledger.standing(op.label).count()
        }
    }

    /// The run or the request whose function has this operation.
    fn unit_of(&self, label: Label) -> Option<&'a Op> {
        let path = self.case.path_to(label);
        path.into_iter().rev().skip(1).find(|op| op.is_unit())
    }

    /// The same, or its topmost parent if it is a child.
    fn owner_of(&self, label: Label) -> Option<&'a Op> {
        let unit = self.unit_of(label)?;
        if unit.op == Kind::Child {
            self.owner_of(unit.label)
        } else {
            Some(unit)
        }
    }

    fn has_receipt(&self, receipt: Label) -> bool {
        self.evidence.receipts().any(|(_, other)| other == receipt)
    }

    fn is_payment_reported(&self, label: Label) -> bool {
        let evidence = self.evidence;
        let mut payments = evidence.ledger.standing(label);
        let owner = self.owner_of(label);
        payments.any(|payment| evidence.is_reported_at(&payment.run, "NOT_UNDONE"))
            || owner.is_some_and(|owner| evidence.is_dead_letter(owner.label))
    }

    fn key(&mut self) {
        for (key, labels) in &self.evidence.ledger.keys {
            let is_named =
                |label: &Label| self.case.op(*label).is_some_and(|op| op.has(Flag::KeyName));
            let first = labels
                .iter()
                .copied()
                .min_by_key(is_named)
                .unwrap_or_default();
            self.check(Law::Key, labels.len() == 1, first, || {
                format!("the payments {labels:?} have the key {key}")
            });
        }
    }

    fn once(&mut self) {
        for op in self.ops(|op| op.op == Kind::Pay || op.is_message()) {
            let count = self.count(op);
            let excuses = self.reasons_to_repeat(op);
            for exception in excuses.iter().take(count.saturating_sub(1)) {
                self.excuse(Law::Once, *exception);
            }
            self.check(Law::Once, count <= 1 + excuses.len(), op.label, || {
                format!("#{} stands {count} times", op.label)
            });
        }
    }

    /// One entry for each further time that this operation may have its effect.
    fn reasons_to_repeat(&self, op: &Op) -> Vec<Exception> {
        let announced = self.evidence.announced.iter();
        let announced = announced.filter(|(label, _)| *label == op.label);
        let mut reasons: Vec<Exception> = announced
            .map(|(_, why)| Exception::Announced(*why))
            .collect();
        let path = self.case.path_to(op.label);
        for (position, child) in path.iter().enumerate() {
            let mut below = path[position..].iter();
            let first_call =
                below.find(|op| op.op == Kind::Pay || op.is_unit() && op.op != Kind::Child);
            let mut inner_children = path[position + 1..]
                .iter()
                .take_while(|op| op.op != Kind::Pay);
            let has_other_input = |op: &Op| op.has(Flag::Stamp) || self.case.changes_type();
            let is_named = first_call.is_some_and(|call| call.has(Flag::KeyName))
                && !inner_children.any(|op| op.op == Kind::Child && has_other_input(op));
            // The receiver of a refused request reports what its handler has left.
            let is_warned = self.evidence.is_reported("STARTED_AGAIN")
                || first_call.is_some_and(|call| {
                    call.op == Kind::Request && self.evidence.is_reported("NOT_UNDONE")
                });
            if child.has(Flag::Retry) && !is_named && is_warned {
                reasons.extend(vec![
                    Exception::RetriedChild;
                    self.evidence.retries_of(child.label)
                ]);
            }
        }
        reasons
    }

    fn atomic(&mut self) {
        for op in self.ops(|op| matches!(op.op, Kind::Send | Kind::Start)) {
            let Some(request) = self.unit_of(op.label).filter(|unit| unit.is_message()) else {
                continue;
            };
            let evidence = self.evidence;
            let has_left = evidence.was_ever_booked(op.label)
                || evidence.is_dead_letter(op.label)
                || evidence.has_run(op.label);
            let holds = !has_left || evidence.was_ever_booked(request.label);
            self.check(Law::Atomic, holds, op.label, || {
                format!("#{} has left, but #{} was refused", op.label, request.label)
            });
        }
    }

    fn reply(&mut self) {
        for (label, has_reply) in &self.evidence.replies {
            let count = self.evidence.booked(*label);
            self.check(Law::Reply, count == usize::from(*has_reply), *label, || {
                let has = if *has_reply { "has" } else { "lacks" };
                format!("#{label} is booked {count} times, and its client {has} a reply")
            });
        }
    }

    fn kept(&mut self) {
        let evidence = self.evidence;
        for (owner, receipt) in evidence.receipts() {
            let label = receipt.abs();
            let Some(op) = self.case.op(label) else {
                continue;
            };
            if receipt < 0 && op.has(Flag::Undo) {
                continue;
            }
            let stands = match op.op {
                Kind::Send => self.count(op) > 0 || evidence.is_dead_letter(label),
                Kind::Start | Kind::Detach => evidence.has_run(label),
                _ => self.count(op) > 0,
            };
            self.check(Law::Kept, stands, label, || {
                format!("#{owner} has a receipt for #{label}, which does not stand")
            });
        }
    }

    fn held(&mut self) {
        let mut mistakes = self.evidence.refused_mistakes.iter();
        let first = mistakes.next();
        if self
            .case
            .ops()
            .any(|op| matches!(op.op, Kind::Bug | Kind::BadReply))
        {
            self.check(Law::Held, first.is_none(), 0, || {
                first.map_or(String::new(), |mistake| {
                    let (request, payment) = (mistake.request, mistake.payment);
                    format!("#{request} was refused for a mistake after it had paid #{payment}")
                })
            });
        }
    }

    fn undone(&mut self) {
        for op in self.ops(|op| op.has(Flag::Undo)) {
            let label = op.label;
            let is_reported = if op.is_message() {
                self.evidence.is_reported("NOT_UNDONE")
                    || self
                        .owner_of(label)
                        .is_some_and(|owner| self.evidence.is_dead_letter(owner.label))
            } else {
                self.is_payment_reported(label)
            };
            let holds = self.count(op) == 0 || self.has_receipt(label) || is_reported;
            self.check(Law::Undone, holds, label, || {
                format!("#{label} has an undo and stands, without a receipt or a report")
            });
        }
    }

    fn seen(&mut self) {
        let evidence = self.evidence;
        for op in self.ops(|op| op.op == Kind::Pay) {
            let (label, owner) = (op.label, self.owner_of(op.label));
            if let Some(request) = owner.filter(|owner| owner.is_message() && self.count(op) > 0) {
                let holds =
                    evidence.was_ever_booked(request.label) || self.is_payment_reported(label);
                self.check(Law::Seen, holds, label, || {
                    format!(
                        "#{label} stands without the booking of #{}, and without a report",
                        request.label
                    )
                });
            }
        }
        for op in self.ops(|op| op.op == Kind::Request && !op.has(Flag::Undo)) {
            let label = op.label;
            let Some(sender) = self.unit_of(label).filter(|_| self.count(op) > 0) else {
                continue;
            };
            // A sender that has failed has no receipts, and a child has given its own to its parent.
            let has_succeeded = evidence.was_ever_booked(sender.label)
                || evidence
                    .completed
                    .values()
                    .any(|(owner, _)| *owner == sender.label);
            let holds = !has_succeeded
                || self.has_receipt(label)
                || self.has_receipt(-label)
                || evidence.is_reported("UNSEEN_REPLY")
                || evidence.is_reported("NOT_UNDONE")
                || evidence
                    .announced
                    .iter()
                    .any(|(announced, _)| *announced == label);
            self.check(Law::Seen, holds, label, || {
                format!(
                    "#{label} is booked, but no code has seen its reply, and nothing reports that"
                )
            });
        }
    }

    fn heals(&mut self) {
        let trouble = self.evidence.trouble.clone();
        self.check(Law::Heals, trouble.is_none(), 0, || {
            trouble.unwrap_or_default()
        });
        if self.evidence.trouble.is_some() {
            return;
        }
        for run in &self.evidence.runs {
            let (id, description) = (&run.id, &run.description);
            let code = description
                .failure
                .as_ref()
                .map_or("", |failure| &failure.code);
            let is_child = run
                .label
                .and_then(|label| self.case.op(label))
                .is_some_and(|op| op.op == Kind::Child);
            let is_idle = description.open_requests.is_empty() && run.status == Status::Waiting;
            let is_well = match run.status {
                Status::Completed => true,
                _ if run.label.is_none() => is_idle,
                status if is_child => status.is_final(),
                _ => self.may_remain(code),
            };
            self.check(Law::Heals, is_well, 0, || {
                format!("{id} stays {} {code} {}", run.status, description.reason)
            });
            for letter in &run.letters {
                let may_remain = self.may_remain(&letter.code);
                self.check(Law::Heals, may_remain, 0, || {
                    format!("#{} stays a dead letter with {}", letter.label, letter.code)
                });
            }
        }
    }

    /// A program that is meant to run twice cannot give two children the same ID.
    fn may_remain(&mut self, code: &str) -> bool {
        if code == "CHILD_ID_IN_USE" {
            let children = self.ops(|op| op.has(Flag::OwnId)).into_iter();
            let reason = children
                .flat_map(|child| self.reasons_to_repeat(child))
                .next();
            return reason
                .map(|reason| self.excuse(Law::Heals, reason))
                .is_some();
        }
        ["DECIDED", "TIMED_OUT", "CHILD_TIMED_OUT"].contains(&code)
    }

    fn crash(&mut self, calm: &Evidence) {
        if self.evidence.has_person_acted || calm.has_person_acted {
            return;
        }
        let (stormy, calm) = (outcome_of(self.evidence), outcome_of(calm));
        self.check(Law::Crash, stormy == calm, 0, || {
            format!("with crashes the payments and receipts are {stormy:?}, and without {calm:?}")
        });
    }
}

/// The payments that stand and all receipts, in any order.
fn outcome_of(evidence: &Evidence) -> (Vec<Label>, Vec<(Label, Label)>) {
    let payments = evidence.ledger.payments.iter();
    let standing = payments.filter(|payment| !payment.is_refunded);
    let mut payments: Vec<Label> = standing.map(|payment| payment.label).collect();
    let bookings = evidence.bookings.iter().map(|booking| (booking.label, 0));
    let mut receipts: Vec<(Label, Label)> = evidence.receipts().chain(bookings).collect();
    payments.sort_unstable();
    receipts.sort_unstable();
    (payments, receipts)
}

impl Counts {
    pub fn add(&mut self, other: &Self) {
        for (law, count) in &other.judged {
            *self.judged.entry(*law).or_default() += count;
        }
        for (key, count) in &other.excused {
            *self.excused.entry(*key).or_default() += count;
        }
    }
}
