//! Prints the resources of the HTTP API as JSON.

use std::collections::BTreeMap;

use holdfast::{Status, wire};
use holdfast_proto::resources::{
    cluster::{DiskMark, Group},
    cluster_warnings, format,
    payload::Payload,
};
use serde::{Serialize, Serializer, ser::Error};
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};

/// The status as in the API: `timed_out`.
pub fn status(status: Status) -> String {
    let mut word = String::new();
    for letter in format!("{status:?}").chars() {
        if letter.is_uppercase() && !word.is_empty() {
            word.push('_');
        }
        word.extend(letter.to_lowercase());
    }
    word
}

/// A message as the HTTP API returns it. Only [`Sorted`] prints payloads exactly.
pub fn resource<R: From<M> + Serialize, M: Clone>(message: &M) -> Value {
    json!(R::from(message.clone()))
}

/// The fields with payloads.
const PAYLOADS: [&str; 7] = [
    "input", "output", "pieces", "reply", "saved", "state", "value",
];

/// Prints the fields of objects sorted by name, and payloads exactly as they were recorded.
pub struct Sorted<T>(pub T);

impl<T: Serialize> Serialize for Sorted<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let json = to_raw_value(&self.0).map_err(S::Error::custom)?;
        Part::Other(&json).serialize(serializer)
    }
}

enum Part<'a> {
    Payload(&'a RawValue),
    Other(&'a RawValue),
}

impl Serialize for Part<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let json = match self {
            Self::Payload(payload) => return payload.serialize(serializer),
            Self::Other(json) => json,
        };
        if json.get().starts_with('{') {
            let fields: BTreeMap<String, &RawValue> =
                serde_json::from_str(json.get()).map_err(S::Error::custom)?;
            return serializer.collect_map(fields.into_iter().map(|(name, value)| {
                let value = if PAYLOADS.contains(&name.as_str()) {
                    Part::Payload(value)
                } else {
                    Part::Other(value)
                };
                (name, value)
            }));
        }
        if json.get().starts_with('[') {
            let items: Vec<&RawValue> =
                serde_json::from_str(json.get()).map_err(S::Error::custom)?;
            return serializer.collect_seq(items.into_iter().map(Part::Other));
        }
        json.serialize(serializer)
    }
}

/// The text of a payload in one line, with its numbers and texts exactly as they were recorded.
pub fn payload_text(bytes: &[u8]) -> String {
    without_white_space(Payload::from_stored(bytes).text())
}

/// Removes what is between the parts of a JSON text, such as the line breaks of a file.
pub fn without_white_space(json: &str) -> String {
    let (mut in_text, mut is_escaped) = (false, false);
    let parts = json.chars().filter(|c| {
        let is_part = in_text || !c.is_ascii_whitespace();
        in_text ^= *c == '"' && !is_escaped;
        is_escaped = in_text && *c == '\\' && !is_escaped;
        is_part
    });
    parts.collect()
}

/// Indents a JSON text without changing its numbers and texts.
pub fn indented(json: &str) -> String {
    let (mut output, mut depth) = (String::with_capacity(json.len()), 0_usize);
    let (mut in_text, mut is_escaped, mut is_empty) = (false, false, false);
    let new_line = |output: &mut String, depth: usize| {
        output.push('\n');
        output.push_str(&"  ".repeat(depth));
    };
    for c in json.chars() {
        if in_text {
            in_text = is_escaped || c != '"';
            is_escaped = c == '\\' && !is_escaped;
            output.push(c);
            continue;
        }
        if c.is_ascii_whitespace() {
            continue;
        }
        let closes = matches!(c, '}' | ']');
        depth -= usize::from(closes);
        // Break the line after the opening bracket of a filled value, and before its closing one.
        if is_empty != closes {
            new_line(&mut output, depth);
        }
        output.push(c);
        is_empty = matches!(c, '{' | '[');
        depth += usize::from(is_empty);
        match c {
            ',' => new_line(&mut output, depth),
            ':' => output.push(' '),
            '"' => in_text = true,
            _ => {}
        }
    }
    output
}

/// The partitions as under `/cluster`, with the nodes as under `/cluster/nodes`.
pub fn cluster(cluster: &wire::ClusterStatusReply) -> Value {
    let nodes = cluster.nodes.iter().map(|node| {
        json!({
            "node": node.node.to_string(), "api": node.api, "peer": node.peer, "voter": node.voter,
            "site": format::optional_text(node.site.clone()),
            "version": format::optional_text(node.version.clone()),
            "feature_level": (node.newest_level > 0).then_some(node.newest_level),
            "disk_free_percent": node.disk_free_percent, "disk_mark": DiskMark::new(node.disk_mark()),
        })
    });
    let held_by = cluster.level_held_by.iter().map(ToString::to_string);
    json!({
        "cluster": cluster.cluster, "cluster_id": cluster.cluster_id, "partitions": cluster.partitions,
        "version": cluster.version, "level_held_by": held_by.collect::<Vec<_>>(), "nodes": nodes.collect::<Vec<_>>(),
        "last_backup": format::optional_time(cluster.last_backup_unix_ms()),
        "preferred_site": format::optional_text(cluster.preferred_site.clone()),
        "warnings": cluster_warnings::of(cluster),
        "groups": cluster.groups.iter().map(resource::<Group, _>).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use holdfast_proto::resources::runs::Run;

    use super::*;

    #[test]
    fn a_status_is_in_snake_case() {
        assert_eq!(status(Status::TimedOut), "timed_out");
        assert_eq!(status(Status::Waiting), "waiting");
    }

    #[test]
    fn a_payload_that_is_not_json_is_shown_in_base64() {
        assert_eq!(payload_text(b"[1]"), "[1]");
        let in_lines = b"{\n  \"a \\\" b\": 1.50,\r\n  \"c\": \" \"\n}";
        assert_eq!(payload_text(in_lines), r#"{"a \" b":1.50,"c":" "}"#);
        assert_eq!(payload_text(b""), "null");
        assert_eq!(payload_text(b"\xff"), r#"{"$base64":"/w=="}"#);
    }

    #[test]
    fn fields_are_sorted_and_payloads_are_printed_as_they_were_recorded() {
        let long = r#"{"b":117.63331139400017,"a":[1500000000000000000001]}"#;
        let run = wire::RunDescription {
            input: long.as_bytes().into(),
            journal_rows: 7,
            ..Default::default()
        };
        let printed = serde_json::to_string(&Sorted(Run::from(run))).unwrap();
        let input = format!(r#","input":{long},"input_bytes":0,"journal_rows":7,"#);
        assert!(printed.contains(&input), "{printed}");
        assert_eq!(
            indented(r#"{"a":[],"b":{ },"c":[1.50,"x\":{"],"d":{"e":null}}"#),
            "{\n  \"a\": [],\n  \"b\": {},\n  \"c\": [\n    1.50,\n    \"x\\\":{\"\n  ],\n  \"d\": {\n    \"e\": null\n  }\n}"
        );
        assert_eq!(indented("\"a b\""), "\"a b\"");
    }
}
