//! The journal of a run as a driver reads it: recorded intents, and events in the order of their replay.
//!
//! Invariant: a replay shows events in the same order as the original execution. Each Advance names the last delivery
//! that the function had seen. Deliveries after that one are replayed after the Advance, even if they were recorded
//! before it.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};

use holdfast_proto::{HIDDEN_TOKEN, names, v1};
use twox_hash::XxHash3_64;

use crate::digest::Encoded;

/// Begins the names of the entries that [`Cx::patched`](crate::Cx::patched) records.
pub(crate) const PATCHED: &str = "cx.patched.";

/// The name of the entries that close the waits of a function before it folds. The driver adds them, so a replayed
/// function does not request them.
pub(crate) const CLOSED_BY_FOLD: &str = "cx.fold";

/// The name of the entries that close waits which the function has dropped, and withdraw what it has dropped after a
/// race. The driver adds them, like those of a fold.
pub(crate) const CLOSED_BY_DROP: &str = "cx.drop";

/// The name of the entries that wait for requests.
pub(crate) const RECEIVE: &str = "cx.receive";

/// The codes of the refusals that stand in place of replies which cannot be recorded.
pub(crate) const REPLY_TYPE: &str = "REPLY_TYPE";
pub(crate) const REPLY_TOO_LARGE: &str = "REPLY_TOO_LARGE";

/// Begins the text that is recorded in place of a view, an attribute or a batch.
const LEFT_OUT: &str = "left out: ";

/// The digest of a map whose items are not known.
pub(crate) const ANY_ITEMS: u64 = 0;

/// Events that the function sees at the same time. The function is polled after each batch.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct EventBatch {
    pub(crate) outcomes: Vec<v1::Outcome>,
    /// The reason, if the run was cancelled here.
    pub(crate) cancel: Option<String>,
}

impl EventBatch {
    /// Puts the outcomes of items before that of their map, so that the function finds them when the map ends.
    pub(crate) fn new(
        outcomes: Vec<v1::Outcome>,
        items: Option<v1::ItemOutcomes>,
        cancel: Option<v1::Failure>,
    ) -> Self {
        let items = items.map(|items| items.outcomes);
        Self {
            outcomes: items.into_iter().flatten().chain(outcomes).collect(),
            cancel: cancel.map(|cancel| cancel.message),
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RecordedIntent {
    pub(crate) entry: u32,
    pub(crate) digest: u64,
    pub(crate) kind: &'static str,
    /// The recorded value of `cx.now()` and similar calls, the token of a wait, or the id of a child run.
    pub(crate) value: Option<bytes::Bytes>,
    /// The input of a step, a child run or the first item of a map, until the replayed function has requested it.
    pub(crate) input: bytes::Bytes,
    pub(crate) target: Option<Target>,
    /// What callers have got from a reply or a view, until the replayed function has requested it.
    pub(crate) shown: Option<Shown>,
    /// Whether the replayed function has requested this operation.
    pub(crate) is_matched: bool,
}

/// What the digest of a request stands for besides its input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Target {
    /// The digest of the ID of the receiver.
    run: u64,
    is_awaited: bool,
}

impl Target {
    pub(crate) fn of(kind: &v1::intent::Kind) -> Option<Self> {
        let v1::intent::Kind::Step(step) = kind else {
            return None;
        };
        step.request.as_ref().map(|target| Self {
            run: XxHash3_64::oneshot(names::normalize(&target.run_id).as_bytes()),
            is_awaited: target.send_after_ms.is_none(),
        })
    }
}

/// What a function has shown to its callers.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Shown {
    /// A reply, or the value of a view.
    Value(bytes::Bytes),
    /// A refusal of the function, with its code.
    Refusal(String),
    /// A reply that the SDK has replaced by a refusal of its own.
    LostReply,
}

impl Shown {
    pub(crate) fn of(kind: &v1::intent::Kind) -> Option<Self> {
        use v1::reply_intent::Kind::{Refusal, Value};
        match kind {
            v1::intent::Kind::Publish(publish) => Some(Self::Value(publish.value.clone())),
            v1::intent::Kind::Reply(reply) => Some(match reply.kind.as_ref()? {
                Value(value) => Self::Value(value.clone()),
                Refusal(refusal) => match refusal.code.as_str() {
                    REPLY_TYPE | REPLY_TOO_LARGE => Self::LostReply,
                    code => Self::Refusal(code.to_owned()),
                },
            }),
            _ => None,
        }
    }
}

/// Identifies an operation in the code of a workflow function: the nth call with this name.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct OperationKey {
    pub(crate) scope: String,
    pub(crate) name: String,
    pub(crate) occurrence: u32,
}

impl From<v1::StepKey> for OperationKey {
    fn from(key: v1::StepKey) -> Self {
        Self {
            scope: key.scope,
            name: key.name,
            occurrence: key.occurrence,
        }
    }
}

impl From<OperationKey> for v1::StepKey {
    fn from(key: OperationKey) -> Self {
        Self {
            scope: key.scope,
            name: key.name,
            occurrence: key.occurrence,
        }
    }
}

/// Two digests of the same arguments. The first is recorded, and a replay accepts both: released workers recorded the
/// second one if a library of their program had enabled `serde_json/preserve_order`.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Digests(pub(crate) [u64; 2]);

impl Digests {
    /// The digests of a list of arguments.
    pub(crate) fn joined(arguments: &[Self]) -> Self {
        let join = |form: usize| {
            let digests = arguments
                .iter()
                .flat_map(|argument| argument.0[form].to_le_bytes());
            XxHash3_64::oneshot(&digests.collect::<Vec<u8>>())
        };
        Self([join(0), join(1)])
    }
}

impl From<u64> for Digests {
    fn from(digest: u64) -> Self {
        Self([digest; 2])
    }
}

impl From<&Encoded> for Digests {
    fn from(value: &Encoded) -> Self {
        Self([value.digest, value.digest_in_written_order])
    }
}

/// The code requests another operation than the journal has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Divergence {
    pub(crate) key: OperationKey,
    pub(crate) expected: String,
    pub(crate) got: String,
    /// Why an operation has another input. None: the code has changed.
    pub(crate) cause: Option<String>,
}

impl RecordedIntent {
    /// Compares the recorded intent with the operation that the code requests under the same key. Durations, views,
    /// attributes and batches may differ: the recorded ones stay in force. So may the names of a receive.
    pub(crate) fn find_divergence(
        &self,
        key: &OperationKey,
        requested: &'static str,
        digests: Digests,
    ) -> Option<Divergence> {
        let describe = |kind| describe_operation(kind, &key.name, key.occurrence);
        let (expected, got) = if self.kind == requested {
            let may_change = matches!(
                requested,
                "sleep" | "wait" | "receive" | "record" | "publish" | "emit" | "set attribute"
            ) || (requested == "map" && self.digest == ANY_ITEMS);
            if may_change || digests.0.contains(&self.digest) {
                return None;
            }
            let operation = describe(requested);
            let difference = match requested {
                "reply" => "for another caller",
                _ => "with a different input",
            };
            (operation.clone(), format!("{operation} {difference}"))
        } else {
            if is_placeholder_of_label(self.kind, requested)
                || is_placeholder_of_label(requested, self.kind)
            {
                return None;
            }
            (describe(self.kind), describe(requested))
        };
        let key = key.clone();
        let cause = None;
        Some(Divergence {
            key,
            expected,
            got,
            cause,
        })
    }
}

/// The intent that is recorded in place of a view, an attribute or a batch that cannot be recorded. It holds the
/// reason, for people.
pub(crate) fn placeholder_of_label(reason: &str) -> v1::intent::Kind {
    let reason = serde_json::to_vec(&format!("{LEFT_OUT}{reason}")).unwrap_or_default();
    v1::intent::Kind::Record(reason.into())
}

/// The warning that belongs to such a placeholder, or to a refusal that stands in place of a reply.
pub(crate) fn warning_of(intent: &v1::Intent) -> Option<v1::Warning> {
    use v1::{intent::Kind, reply_intent::Kind::Refusal};
    let (label, name) = intent.key.as_ref()?.name.split_once('.')?;
    let (left_out, reason) = match (label, intent.kind.as_ref()?) {
        ("view" | "attribute" | "stream", Kind::Record(placeholder)) => {
            let text: String = serde_json::from_slice(placeholder).ok()?;
            let reason = text.strip_prefix(LEFT_OUT)?.to_owned();
            (format!("{label} {name}"), reason)
        }
        (_, Kind::Reply(reply)) => match reply.kind.as_ref()? {
            Refusal(refusal) if matches!(refusal.code.as_str(), REPLY_TYPE | REPLY_TOO_LARGE) => {
                (format!("reply to request {name}"), refusal.message.clone())
            }
            _ => return None,
        },
        _ => return None,
    };
    Some(v1::Warning { left_out, reason })
}

fn is_placeholder_of_label(placeholder: &str, label: &str) -> bool {
    placeholder == "record" && matches!(label, "publish" | "emit" | "set attribute")
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Journal {
    pub(crate) intents: HashMap<OperationKey, RecordedIntent>,
    pub(crate) next_entry: u32,
    /// The events that a replay has not shown yet, in the order in which the function has to see them.
    pub(crate) events: VecDeque<EventBatch>,
    /// Deliveries by number, until a later row says when the function saw them.
    unplaced: BTreeMap<u32, EventBatch>,
    last_delivery: u32,
    unmatched: usize,
    /// Whether this is an exported journal, in which `HIDDEN_TOKEN` stands for the tokens of waits.
    pub(crate) hides_tokens: bool,
    /// The operations that were closed because the function had dropped them or was about to fold.
    pub(crate) closed: BTreeSet<u32>,
    /// The ID of the request, if this is the journal of a handler.
    pub(crate) request: Option<String>,
    /// The number of folds, and what the last one has left.
    folds: u32,
    pub(crate) state: Option<bytes::Bytes>,
    /// Where the function has returned. Only the journal of a run that has ended contains this, and workers do not
    /// drive such runs.
    pub(crate) end: Option<OperationKey>,
}

impl Journal {
    /// Adds the rows of a `Drive` message, in order.
    pub(crate) fn add_rows(&mut self, rows: Vec<v1::JournalRow>) {
        for row in rows {
            self.add_row(row);
        }
        self.place_deliveries(u32::MAX);
        self.last_delivery = 0;
        self.drop_superseded_outcomes();
    }

    /// Keeps the last outcome of each entry. A wait has several if the function could not read the earlier ones and
    /// ignored them.
    fn drop_superseded_outcomes(&mut self) {
        let mut seen = HashSet::new();
        for events in self.events.iter_mut().rev() {
            events.outcomes.retain(|outcome| seen.insert(outcome.entry));
        }
    }

    fn add_row(&mut self, row: v1::JournalRow) {
        if row.delivery != 0 && row.delivery <= self.last_delivery {
            // Deliveries are numbered from 1 again, so another driver took over here. What its predecessor did not see
            // comes first.
            self.place_deliveries(u32::MAX);
        }
        let seen = row.seen;
        let delivery = row.delivery;
        for intent in row.intents {
            self.add_intent(intent);
        }
        let events = EventBatch::new(row.outcomes, row.items, row.cancel);
        if delivery != 0 {
            self.last_delivery = delivery;
            self.unplaced.insert(delivery, events);
        } else if let Some(seen) = seen {
            self.place_deliveries(seen);
            self.events.push_back(events);
        } else {
            // The row was written while no worker drove the run.
            self.place_deliveries(u32::MAX);
            self.last_delivery = 0;
            self.events.push_back(events);
        }
    }

    /// Places all deliveries up to this number at the end of the events.
    fn place_deliveries(&mut self, last: u32) {
        while let Some(first) = self
            .unplaced
            .first_entry()
            .filter(|first| *first.key() <= last)
        {
            self.events.push_back(first.remove());
        }
    }

    fn add_intent(&mut self, intent: v1::Intent) {
        let next = intent.entry.saturating_add(1);
        self.next_entry = self.next_entry.max(next);
        let (Some(key), Some(kind)) = (intent.key, intent.kind) else {
            return;
        };
        self.next_entry = self.next_entry.max(next.saturating_add(items_of(&kind)));
        let value = match &kind {
            v1::intent::Kind::Fold(state) => {
                self.folds = key.scope.parse().unwrap_or(0_u32).saturating_add(1);
                self.state = Some(state.clone());
                self.intents.clear(); // the row may have what the function did right before
                self.unmatched = 0;
                self.closed.clear();
                return;
            }
            v1::intent::Kind::Withdraw(closed)
                if matches!(key.name.as_str(), CLOSED_BY_FOLD | CLOSED_BY_DROP) =>
            {
                self.closed
                    .extend(closed.waits.iter().chain(&closed.operations));
                return;
            }
            v1::intent::Kind::Commit(_)
            | v1::intent::Kind::Complete(_)
            | v1::intent::Kind::Fail(_) => {
                self.end = Some(key.into());
                return;
            }
            v1::intent::Kind::Record(value) => Some(value.clone()),
            v1::intent::Kind::Wait(wait) if !wait.token.is_empty() => {
                self.hides_tokens |= wait.token == HIDDEN_TOKEN;
                Some(wait.token.clone().into())
            }
            v1::intent::Kind::Child(child) => Some(child.run_id.clone().into()),
            _ => None,
        };
        let recorded = RecordedIntent {
            entry: intent.entry,
            digest: intent.digest,
            kind: kind_name(&kind),
            value,
            input: input_of(&kind),
            target: Target::of(&kind),
            shown: Shown::of(&kind),
            is_matched: false,
        };
        if self.intents.insert(key.into(), recorded).is_none() {
            self.unmatched += 1;
        }
    }

    /// The scope of all keys. It counts the folds, or names the request of a handler.
    pub(crate) fn scope(&self) -> String {
        match &self.request {
            Some(id) => format!("@{id}"),
            None => self.folds.to_string(),
        }
    }

    /// Finds the recorded intent of an operation that the code requests, and marks it as matched.
    pub(crate) fn match_intent(&mut self, key: &OperationKey) -> Option<&mut RecordedIntent> {
        let recorded = self.intents.get_mut(key)?;
        if !std::mem::replace(&mut recorded.is_matched, true) {
            self.unmatched -= 1;
        }
        Some(recorded)
    }

    /// Whether the journal has this input for another call of the same operation.
    pub(crate) fn has_other_call(&self, key: &OperationKey, digests: Digests) -> bool {
        let mut intents = self.intents.iter();
        intents.any(|(other, recorded)| {
            other.name == key.name && other != key && digests.0.contains(&recorded.digest)
        })
    }

    /// Whether the function is being replayed: the journal has operations that the code has not requested yet.
    pub(crate) fn is_replaying(&self) -> bool {
        self.unmatched > 0
    }

    /// Whether the original execution has requested more than the code so far, or has returned.
    pub(crate) fn has_passed(&self) -> bool {
        self.is_replaying() || self.end.is_some()
    }

    /// The number of recorded operations that the code has not requested.
    #[cfg(feature = "host")]
    pub(crate) fn unmatched(&self) -> usize {
        self.unmatched
    }

    /// The recorded values and the tokens of waits that the code has not requested, by name and in their order.
    #[cfg(feature = "host")]
    pub(crate) fn unmatched_values(&self) -> impl Iterator<Item = (&str, Option<&bytes::Bytes>)> {
        let mut intents: Vec<_> = self.intents.iter().collect();
        intents.retain(|(_, one)| !one.is_matched && matches!(one.kind, "record" | "wait"));
        intents.sort_by_key(|(key, _)| key.occurrence);
        let intents = intents.into_iter();
        intents.map(|(key, intent)| (key.name.as_str(), intent.value.as_ref()))
    }

    /// The first recorded intent that the code has not requested.
    pub(crate) fn first_unmatched(&self) -> Option<(&OperationKey, &RecordedIntent)> {
        self.intents
            .iter()
            .filter(|(_, intent)| !intent.is_matched)
            .min_by_key(|(_, intent)| intent.entry)
    }
}

/// Names an operation in the words of the workflow's author.
pub(crate) fn describe_operation(kind: &str, name: &str, occurrence: u32) -> String {
    let without = |prefix: &str| name.strip_prefix(prefix).unwrap_or(name);
    let operation = match kind {
        "step" => format!("step {name}"),
        "child" => format!("a child run of workflow {}", without("child.")),
        "map" => format!("a map over step {name}"),
        "race" if name == "cx.withdraw" => "undo".to_owned(), // of child runs
        "wait" => format!("a wait for signal {name}"),
        "receive" => "a receive of a request".to_owned(),
        "reply" => format!("a reply to request {}", without("reply.")),
        "emit" => format!("a batch of stream {}", without("stream.")),
        "publish" => format!("a value of view {}", without("view.")),
        "set attribute" => format!("attribute {}", without("attribute.")),
        "record" => name.to_owned(),
        other => other.to_owned(),
    };
    if occurrence == 0 {
        return operation;
    }
    format!("{operation} (call {})", occurrence.saturating_add(1))
}

/// Names the operation that an intent requests. None: a field is missing, which no worker leaves out.
pub(crate) fn describe_intent(intent: &v1::Intent) -> Option<String> {
    let (kind, key) = (intent.kind.as_ref()?, intent.key.as_ref()?);
    Some(describe_operation(
        kind_name(kind),
        &key.name,
        key.occurrence,
    ))
}

/// The input of a step, a child run or the first item of a map. Empty for all other operations.
pub(crate) fn input_of(kind: &v1::intent::Kind) -> bytes::Bytes {
    match kind {
        v1::intent::Kind::Step(step)
        | v1::intent::Kind::Map(v1::MapIntent {
            step: Some(step), ..
        }) => step.input.clone(),
        v1::intent::Kind::Child(child) => child.input.clone(),
        _ => bytes::Bytes::new(),
    }
}

/// The number of entries that belong to the items of an operation.
pub(crate) fn items_of(kind: &v1::intent::Kind) -> u32 {
    match kind {
        v1::intent::Kind::Map(map) => map.items,
        _ => 0,
    }
}

pub(crate) fn kind_name(kind: &v1::intent::Kind) -> &'static str {
    use v1::intent::Kind;
    match kind {
        Kind::Step(_) => "step",
        Kind::Child(_) => "child",
        Kind::Map(_) => "map",
        Kind::Timer(_) => "sleep",
        Kind::Wait(_) => "wait",
        Kind::Receive(_) => "receive",
        Kind::Reply(_) => "reply",
        Kind::Emit(_) => "emit",
        Kind::Record(_) => "record",
        Kind::Publish(_) => "publish",
        Kind::SetAttribute(_) => "set attribute",
        Kind::Withdraw(_) => "race",
        Kind::UndoTo(_) => "undo",
        Kind::Fold(_) => "fold",
        Kind::Handle(_) => "handle",
        Kind::Commit(_) => "commit",
        Kind::Complete(_) => "complete",
        Kind::Fail(_) => "fail",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fired(entry: u32) -> v1::Outcome {
        v1::Outcome {
            entry,
            kind: Some(v1::outcome::Kind::Fired(v1::Empty {})),
        }
    }

    fn delivery(number: u32, entry: u32) -> v1::JournalRow {
        v1::JournalRow {
            delivery: number,
            outcomes: vec![fired(entry)],
            ..Default::default()
        }
    }

    fn advance(seen: u32, entry: u32) -> v1::JournalRow {
        let intent = v1::Intent {
            entry: 90 + entry,
            ..Default::default()
        };
        let (outcomes, intents) = (vec![fired(entry)], vec![intent]);
        v1::JournalRow {
            seen: Some(seen),
            outcomes,
            intents,
            ..Default::default()
        }
    }

    /// The entries of all outcomes, in the order of the replay.
    fn replay_order(rows: Vec<v1::JournalRow>) -> Vec<u32> {
        let mut journal = Journal::default();
        journal.add_rows(rows);
        journal
            .events
            .iter()
            .flat_map(|events| events.outcomes.iter().map(|outcome| outcome.entry))
            .collect()
    }

    #[test]
    fn a_delivery_that_an_advance_did_not_see_stands_after_it() {
        assert_eq!(
            replay_order(vec![delivery(1, 1), delivery(2, 2), advance(1, 3)]),
            [1, 3, 2]
        );
        let only_results = v1::JournalRow {
            intents: vec![],
            ..advance(0, 3)
        };
        assert_eq!(replay_order(vec![delivery(1, 1), only_results]), [3, 1]);
    }

    #[test]
    fn deliveries_that_a_dead_driver_did_not_see_come_before_the_next_driver() {
        let rows = vec![delivery(1, 1), advance(0, 2), delivery(1, 3), advance(1, 4)];
        assert_eq!(replay_order(rows), [2, 1, 3, 4]);
    }

    #[test]
    fn only_the_last_outcome_of_a_wait_is_replayed() {
        let rows = vec![delivery(1, 1), delivery(2, 2), delivery(3, 1)];
        assert_eq!(replay_order(rows), [2, 1]);
    }

    #[test]
    fn rows_that_were_written_without_a_driver_keep_their_place() {
        let without_driver = v1::JournalRow {
            outcomes: vec![fired(7)],
            ..Default::default()
        };
        let rows = vec![delivery(1, 1), without_driver, advance(0, 2)];
        assert_eq!(replay_order(rows), [1, 7, 2]);
    }
}
