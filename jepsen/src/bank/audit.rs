//! The audit of the bank: compares what callers were told with what the accounts and the outside bank hold.

mod excuses;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use self::excuses::Excuse;
use super::broken_deploys::{
    STANDING, deploys_are_reported_and_repaired, standing_orders_are_alive,
};
use super::outside::cents_by_payment;
use super::records::{Books, Outcome, Payment, PaymentKind, PaymentRecord, Statement};
use super::sites::SiteRecords;
use crate::checker::Overall;
use crate::checker::findings::Findings;
use crate::records::Verdict;

/// The outside bank, as a holder of money beside the accounts.
const OUTSIDE: &str = "outside";
/// The refusal that follows from the payment alone.
const DECLINED: &str = "DECLINED";
/// The refusals that only a broken deploy explains.
pub(super) const MISTAKES: [&str; 5] = [
    "HANDLER_BUG",
    "INPUT_TYPE",
    "NO_HANDLER",
    "REPLY_TYPE",
    "STATE_TYPE",
];

/// The cents that one payment has added to each holder. Holders without a change are left out.
type Changes<'a> = BTreeMap<&'a str, i64>;
type Statements = BTreeMap<String, Statement>;

#[derive(Debug)]
pub struct Audit {
    verdicts: Vec<(&'static str, Verdict)>,
    /// The number of payments with each outcome.
    outcomes: BTreeMap<String, usize>,
    sites: SiteRecords,
}

pub fn audit(books: &Books) -> Audit {
    let (mut conserved, mut accepted, mut refused) = Default::default();
    if let Some(statements) = &books.statements {
        let changes = changes_by_payment(books, statements);
        let comparisons = compare(books, &changes);
        conserved = money_is_conserved(&comparisons, statements);
        find_unknown_payments(books, &changes, &mut conserved);
        accepted = changes_are_as_expected(comparisons.iter().filter(|c| c.is_accepted()));
        refused = changes_are_as_expected(comparisons.iter().filter(|c| !c.is_accepted()));
    }
    let findings = [
        ("B1 money is conserved", conserved),
        ("B2 each accepted payment has happened once", accepted),
        ("B3 no refused payment has happened", refused),
        (
            "B4 no key stands for two payments",
            each_has_one(keys_and_purposes(books)),
        ),
        (
            "B5 no payment has two keys",
            each_has_one(keys_and_purposes(books).map(|(key, purpose)| (purpose, key))),
        ),
        ("B6 each payment has one outcome", outcomes_are_final(books)),
        ("B7 work goes on without a site", books.sites.work_goes_on()),
        (
            "B8 leaders return to the preferred site",
            books.sites.leaders_return(),
        ),
        (
            "B9 each standing order is alive",
            standing_orders_are_alive(books),
        ),
        (
            "B10 broken deploys are seen and repaired",
            deploys_are_reported_and_repaired(books),
        ),
        ("H1 the harness saw nothing go wrong", observed(books)),
    ];
    Audit {
        verdicts: findings.map(|(name, found)| (name, found.verdict())).into(),
        outcomes: count_outcomes(books),
        sites: books.sites.clone(),
    }
}

/// What a payment should have changed, and what it has changed.
struct Comparison<'a> {
    payment: &'a Payment,
    outcome: Option<&'a Outcome>,
    expected: Changes<'a>,
    actual: Changes<'a>,
    excuses: Vec<Excuse<'a>>,
}

impl Comparison<'_> {
    fn is_accepted(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Accepted { .. }))
    }

    /// Whether each holder has the expected change or an excused one. A payment without an outcome cannot be judged,
    /// and makes the verdict unknown.
    fn is_explained(&self) -> bool {
        let mut holders = self.expected.keys().chain(self.actual.keys());
        self.outcome.is_none()
            || holders.all(|holder| {
                let actual = self.actual.get(holder);
                let cents = actual.copied().unwrap_or(0);
                actual == self.expected.get(holder)
                    || self.excuses.contains(&Excuse { holder, cents })
            })
    }
}

fn changes_by_payment<'a>(
    books: &'a Books,
    statements: &'a Statements,
) -> BTreeMap<&'a str, Changes<'a>> {
    let mut changes: BTreeMap<&str, Changes<'_>> = BTreeMap::new();
    for (account, statement) in statements {
        for booking in &statement.bookings {
            let of_payment = changes.entry(&booking.payment).or_default();
            *of_payment.entry(account).or_default() += booking.cents;
        }
    }
    for (payment, cents) in cents_by_payment(&books.orders) {
        changes.entry(payment).or_default().insert(OUTSIDE, cents);
    }
    changes
}

fn compare<'a>(books: &'a Books, changes: &BTreeMap<&str, Changes<'a>>) -> Vec<Comparison<'a>> {
    let comparisons = books.payments.iter().map(|record| {
        let (payment, outcome) = (&record.payment, record.outcome(&books.losses));
        let mut actual = changes
            .get(payment.id.as_str())
            .cloned()
            .unwrap_or_default();
        actual.retain(|_, cents| *cents != 0);
        Comparison {
            payment,
            outcome,
            expected: expected_changes(payment, outcome),
            actual,
            excuses: excuses::of_payment(books, record),
        }
    });
    comparisons.collect()
}

fn expected_changes<'a>(payment: &'a Payment, outcome: Option<&Outcome>) -> Changes<'a> {
    let Some(Outcome::Accepted { fee }) = outcome else {
        return Changes::new();
    };
    let (account, cents) = (payment.account.as_str(), payment.cents);
    let debit = (account, -cents - fee);
    match payment.kind {
        PaymentKind::Deposit => [(account, cents)].into(),
        PaymentKind::Withdraw => [debit].into(),
        PaymentKind::Pay | PaymentKind::Express | PaymentKind::Payout | PaymentKind::Remit => {
            [debit, (OUTSIDE, cents)].into()
        }
        PaymentKind::Call | PaymentKind::Send | PaymentKind::Transfer => {
            [debit, (payment.payee.as_str(), cents)].into()
        }
    }
}

/// Whether more than one result of this payment would pass the audit.
pub(super) fn is_excused(books: &Books, record: &PaymentRecord) -> bool {
    record.outcome(&books.losses).is_none() || !excuses::of_payment(books, record).is_empty()
}

/// Whether the order of payments, the version or an operator can cause this refusal.
fn is_changeable_refusal(kind: PaymentKind, code: &str) -> bool {
    match code {
        "NO_FUNDS" | "OVER_LIMIT" => kind != PaymentKind::Deposit,
        "TIMED_OUT" => kind == PaymentKind::Call,
        "CANCELLED" => true,
        _ => false,
    }
}

fn find_unknown_payments(
    books: &Books,
    changes: &BTreeMap<&str, Changes<'_>>,
    findings: &mut Findings,
) {
    let known: BTreeSet<&str> = books
        .payments
        .iter()
        .map(|r| r.payment.id.as_str())
        .collect();
    for (id, changed) in changes {
        if !known.contains(id) && !id.starts_with(STANDING) {
            findings
                .violation(|| format!("no caller has made {id}, which has changed {changed:?}"));
        }
    }
}

/// Only cash, fees and excused changes alter the sum of all money.
fn money_is_conserved(comparisons: &[Comparison<'_>], statements: &Statements) -> Findings {
    let mut findings = Findings::default();
    let (mut held, mut due) = (0, 0);
    for (account, statement) in statements {
        let booked: i64 = statement.bookings.iter().map(|booking| booking.cents).sum();
        let cents = statement.cents;
        held += cents;
        findings.checked();
        if cents != booked {
            findings.violation(|| {
                format!("{account} has {cents} cents, but its bookings add up to {booked}")
            });
        }
    }
    for comparison in comparisons {
        held += comparison.actual.get(OUTSIDE).unwrap_or(&0);
        let changes = if comparison.is_explained() {
            &comparison.actual
        } else {
            &comparison.expected
        };
        due += changes.values().sum::<i64>();
    }
    findings.checked();
    if held != due {
        findings.violation(|| {
            format!("the accounts and the outside bank have {held} cents instead of {due}")
        });
    }
    findings
}

fn changes_are_as_expected<'a>(comparisons: impl Iterator<Item = &'a Comparison<'a>>) -> Findings {
    let mut findings = Findings::default();
    for comparison in comparisons {
        let Comparison {
            payment,
            expected,
            actual,
            ..
        } = comparison;
        if !comparison.is_explained() {
            let (id, kind, outcome) = (&payment.id, payment.kind, name_of(comparison.outcome));
            findings.violation(|| {
                format!("{id} ({kind:?}, {outcome}) has changed {actual:?} instead of {expected:?}")
            });
        } else if comparison.outcome.is_some() && comparison.excuses.is_empty() {
            findings.checked();
        } else {
            findings.excused();
        }
    }
    findings
}

/// The key of each order, and what the order is for.
fn keys_and_purposes(books: &Books) -> impl Iterator<Item = (String, String)> {
    books.orders.iter().map(|received| {
        let order = &received.order;
        let action = if order.recalls.is_some() {
            "recall"
        } else {
            "wire"
        };
        let purpose = format!("{action} {} of {}", order.wire.part, order.wire.payment);
        (order.key.clone(), purpose)
    })
}

/// Checks that pairs with the same first item have the same second item.
fn each_has_one(pairs: impl Iterator<Item = (String, String)>) -> Findings {
    let mut partners: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (item, partner) in pairs {
        partners.entry(item).or_default().insert(partner);
    }
    let mut findings = Findings::default();
    for (item, partners) in partners {
        findings.checked();
        if partners.len() > 1 {
            findings.violation(|| format!("{item} came with {partners:?}"));
        }
    }
    findings
}

fn outcomes_are_final(books: &Books) -> Findings {
    let mut findings = Findings::default();
    for record in &books.payments {
        let id = &record.payment.id;
        let Some(outcome) = record.outcome(&books.losses) else {
            let last = record.calls.last().map(|call| &call.answer);
            findings.undecided(format!("{id} has no outcome; its last answer is {last:?}"));
            continue;
        };
        findings.checked();
        let mut repeats = record
            .binding_calls(&books.losses)
            .flat_map(|call| &call.answer);
        if let Some(other) = repeats.find(|other| *other != outcome) {
            findings.violation(|| format!("{id} got {outcome:?}, and then {other:?}"));
        }
        if let Outcome::Refused { code } = outcome {
            let is_declined = code == DECLINED && record.payment.declined;
            let is_mistake = MISTAKES.contains(&code.as_str()) && !books.broken.deploys.is_empty();
            if !is_declined && !is_mistake && !is_changeable_refusal(record.payment.kind, code) {
                findings.violation(|| format!("nothing explains the refusal of {id}: {code}"));
            }
        }
    }
    findings
}

fn observed(books: &Books) -> Findings {
    let mut findings = Findings::default();
    findings.checked();
    for violation in &books.observed_violations {
        findings.violation(|| violation.clone());
    }
    if !books.harness_errors.is_empty() {
        findings.undecided(books.harness_errors.join("; "));
    }
    if books.statements.is_none() {
        findings.undecided("the statements of the accounts are missing");
    }
    findings
}

fn count_outcomes(books: &Books) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for record in &books.payments {
        let name = name_of(record.outcome(&books.losses));
        *counts.entry(name.to_owned()).or_default() += 1;
    }
    counts
}

fn name_of(outcome: Option<&Outcome>) -> &str {
    match outcome {
        Some(Outcome::Accepted { .. }) => "accepted",
        Some(Outcome::Refused { code }) => code,
        None => "open",
    }
}

impl Audit {
    pub fn overall(&self) -> Overall {
        let verdicts = || self.verdicts.iter().map(|(_, verdict)| verdict);
        if verdicts().any(|verdict| matches!(verdict, Verdict::Violated { .. })) {
            Overall::Violated
        } else if verdicts().any(|verdict| matches!(verdict, Verdict::Unknown { .. })) {
            Overall::Unknown
        } else {
            Overall::Valid
        }
    }
}

impl fmt::Display for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcomes = self.outcomes.iter();
        let outcomes: Vec<String> = outcomes
            .map(|(name, count)| format!("{count} {name}"))
            .collect();
        write!(f, "{}", self.sites)?;
        writeln!(f, "payments: {}", outcomes.join(", "))?;
        for (name, verdict) in &self.verdicts {
            write!(f, "{name:<44}")?;
            match verdict {
                Verdict::Valid { judged, excused } => {
                    writeln!(f, "valid: {judged} judged, {excused} excused")
                }
                Verdict::NotJudged { excused } => writeln!(f, "not judged: {excused} excused"),
                Verdict::NotExercised => writeln!(f, "not exercised"),
                Verdict::Unknown { why } => writeln!(f, "unknown: {why}"),
                Verdict::Violated { descriptions } => {
                    writeln!(f, "violated\n    {}", descriptions.join("\n    "))
                }
            }?;
        }
        write!(f, "verdict: {}", self.overall().name())
    }
}
