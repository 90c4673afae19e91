//! Reads the calls and actions of a guest that speaks protocol 1, such as the Python package of 0.2.0.
//!
//! That protocol has a bare word for a call without fields, a bare value for one field, and a list for several.

use serde_json::{Map, Value, json};

/// The names of the fields, in their order, for the calls that protocol 1 writes without them.
type Fields = &'static [(&'static str, &'static [&'static str])];

const OF_HOST: Fields = &[
    ("attempt", &["attempt", "call"]),
    ("client", &["call"]),
    ("in_step", &["fence", "call"]),
    ("test", &["call"]),
];
const OF_ATTEMPT: Fields = &[("heartbeat", &["progress"]), ("save", &["value"])];
const OF_CLIENT: Fields = &[("schedule", &["name", "call"])];
const OF_RUN: Fields = &[
    ("result", &["timeout_ms"]),
    ("signal", &["name", "value"]),
    ("view", &["name"]),
    ("describe", &["generation"]),
    ("journal", &["generation"]),
    ("failed_attempts", &["generation"]),
    ("cancel", &["reason"]),
    ("terminate", &["reason"]),
    ("pause", &["reason"]),
    ("resume", &["reason"]),
    ("delete", &["reason"]),
    ("retry", &["step"]),
    ("restart", &["step", "from_failure"]),
    ("complete_step", &["step", "output", "by", "reason"]),
    ("fail_step", &["step", "failure", "by", "reason"]),
];
const OF_ANSWER: Fields = &[
    ("value", &["value"]),
    ("reject", &["reason"]),
    ("fail", &["code", "message"]),
];
const OF_SCHEDULE: Fields = &[("pause", &["reason"]), ("backfill", &["from_ms", "to_ms"])];
const OF_TEST: Fields = &[
    ("advance", &["duration_ms"]),
    ("journal", &["run"]),
    ("crash_after", &["step"]),
    ("crash_at", &["commit", "moment"]),
    ("replay", &["worker", "exported"]),
];
const OF_ACTION: Fields = &[
    ("sleep", &["duration_ms"]),
    ("sleep_until", &["time_ms"]),
    ("undo_to", &["mark"]),
    ("record", &["name", "value"]),
    ("publish", &["view", "value"]),
    ("attribute", &["name", "value"]),
    ("leave_out", &["label", "why"]),
    ("withdraw", &["ops"]),
    ("unreadable", &["why"]),
    ("complete", &["output"]),
    ("fold", &["state"]),
    ("unreadable_input", &["why"]),
];

/// Rewrites a call in the current protocol. What is malformed stays as it is, and is refused when it is read.
pub(super) fn upgrade_call(call: &mut Value) {
    let Some((name, fields)) = name_fields(call, OF_HOST) else {
        return;
    };
    match name.as_str() {
        "attempt" => upgrade_field(fields, "call", OF_ATTEMPT),
        "test" => upgrade_field(fields, "call", OF_TEST),
        "client" => upgrade_client_call(fields),
        "in_step" => {
            upgrade_client_call(fields);
            let fence = fields.get("fence").map(Value::to_string);
            *call = json!({ "client": { "fence": fence, "call": fields.remove("call") } });
        }
        _ => {}
    }
}

/// Rewrites the action of a request in the current protocol.
pub(crate) fn upgrade_action(action: &mut Value) {
    name_fields(action, OF_ACTION);
}

fn upgrade_client_call(outer: &mut Map<String, Value>) {
    let call = outer.get_mut("call");
    let Some((name, fields)) = call.and_then(|call| name_fields(call, OF_CLIENT)) else {
        return;
    };
    match name.as_str() {
        "run" | "batch" => upgrade_field(fields, "call", OF_RUN),
        "answer" => upgrade_field(fields, "answer", OF_ANSWER),
        "schedule" => upgrade_field(fields, "call", OF_SCHEDULE),
        _ => {}
    }
}

fn upgrade_field(fields: &mut Map<String, Value>, field: &str, known: Fields) {
    if let Some(call) = fields.get_mut(field) {
        name_fields(call, known);
    }
}

/// Gives a call the form `{NAME: {FIELD: …}}`, and returns its name and its fields.
fn name_fields(call: &mut Value, known: Fields) -> Option<(String, &mut Map<String, Value>)> {
    let is_word = call.is_string();
    if let Value::String(word) = call {
        *call = json!({ word.as_str(): {} });
    }
    let (name, fields) = call.as_object_mut()?.iter_mut().next()?;
    let names = known.iter().find(|(known, _)| known == name && !is_word);
    *fields = match (names.map(|(_, names)| *names), fields.take()) {
        (Some([only]), value) => json!({ *only: value }),
        (Some(names), Value::Array(values)) => names.iter().copied().zip(values).collect(),
        (None, Value::Null) => json!({}),
        (_, other) => other,
    };
    Some((name.clone(), fields.as_object_mut()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgraded(mut call: Value) -> Value {
        upgrade_call(&mut call);
        call
    }

    #[test]
    fn a_word_a_value_and_a_list_become_named_fields() {
        assert_eq!(
            upgraded(json!({ "test": "now" })),
            json!({ "test": { "call": { "now": {} } } })
        );
        assert_eq!(
            upgraded(json!({ "attempt": [7, { "save": "1" }] })),
            json!({ "attempt": { "attempt": 7, "call": { "save": { "value": "1" } } } })
        );
    }

    #[test]
    fn a_fence_keeps_all_of_its_digits() {
        let call = upgraded(json!({ "in_step": [(1_u64 << 62) + 1, "schedules"] }));
        let fields = json!({ "fence": "4611686018427387905", "call": { "schedules": {} } });
        assert_eq!(call, json!({ "client": fields }));
    }

    #[test]
    fn a_malformed_call_stays_as_it_is() {
        for call in [json!(7), json!({}), json!({ "attempt": "seven" })] {
            assert_eq!(upgraded(call.clone()), call);
        }
    }
}
