//! Notices code that requests the recorded operations, but would have shown its callers something else.
//!
//! The state of a loop is whatever its replay computes. So such code applies its new rules to old requests.

use holdfast_proto::v1;
use serde_json::Value;

use super::Inner;
use crate::journal::{self, Divergence, OperationKey, Shown};

const OUTCOME_ADVICE: &str = "the code decides an old request differently; apply new rules with a new version and `holdfast deploy move --at-fold`, or use `holdfast deploy move --accept outcomes`";
const VALUE_ADVICE: &str =
    "if the state differs too, move with `--at-fold`, and otherwise use `--accept values`";

/// What the node lets the code change. The fields are those of `v1::Drive`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PastRules {
    pub(super) guards_state: bool,
    compares_values: bool,
    outcomes_accepted_below: u32,
}

impl PastRules {
    pub(super) fn new(drive: &v1::Drive) -> Self {
        Self {
            guards_state: drive.guards_state,
            compares_values: drive.compares_values,
            outcomes_accepted_below: drive.outcomes_accepted_below,
        }
    }
}

impl Inner {
    /// Compares a recorded reply or view with the one that the code requests in its place. The texts quote no values,
    /// because a codec may hide them.
    pub(super) fn compare_shown(
        &mut self,
        key: &OperationKey,
        entry: u32,
        recorded: &Shown,
        kind: &v1::intent::Kind,
    ) {
        let (Some(requested), rules) = (Shown::of(kind), self.settings.past_rules) else {
            return;
        };
        let operation =
            || journal::describe_operation(journal::kind_name(kind), &key.name, key.occurrence);
        let describe = |shown: &Shown| match shown {
            Shown::Refusal(code) => format!("the refusal {code} as {}", operation()),
            Shown::Value(_) | Shown::LostReply => operation(),
        };
        let difference = |got: String, advice: &str| Divergence {
            key: key.clone(),
            expected: describe(recorded),
            got,
            cause: Some(advice.to_owned()),
        };
        let is_refusal = |shown: &Shown| matches!(shown, Shown::Refusal(_));
        if is_refusal(recorded) == is_refusal(&requested) {
            self.findings.find_changed_value(|| {
                let has_changed = rules.compares_values && differs(recorded, &requested);
                has_changed.then(|| {
                    let got = format!("{} with a different value", operation());
                    difference(got, VALUE_ADVICE)
                })
            });
        } else if entry >= rules.outcomes_accepted_below {
            self.findings
                .diverge(difference(describe(&requested), OUTCOME_ADVICE));
        }
    }
}

/// The order of keys does not count, and neither does a reply that could not be recorded.
fn differs(recorded: &Shown, requested: &Shown) -> bool {
    let read = |json: &[u8]| serde_json::from_slice::<Value>(json).ok();
    match (recorded, requested) {
        (Shown::LostReply, _) | (_, Shown::LostReply) => false,
        (Shown::Value(old), Shown::Value(new)) if old != new => {
            read(old).is_none_or(|old| Some(old) != read(new))
        }
        _ => recorded != requested,
    }
}
