//! Writes the settings of a node as TOML, with the source of each value.

use std::fmt::Write as _;

use holdfast_proto::address::split_list;

use super::{
    Settings,
    keys::{KEYS, Key},
};
use crate::diagnostics::redact;

impl Settings {
    /// The settings as TOML. A comment behind each value names its source and describes it.
    pub fn dump(&self) -> String {
        let mut text = String::new();
        let mut current_table = "";
        // TOML requires keys without a table to come first.
        let is_in_table = |key: &&Key| key.name.contains('.');
        let keys = KEYS
            .iter()
            .filter(|key| !is_in_table(key))
            .chain(KEYS.iter().filter(is_in_table));
        for key in keys {
            let Some((value, source)) = self.sources.get(key.name) else {
                continue;
            };
            let (table, name) = key.name.rsplit_once('.').unwrap_or(("", key.name));
            if table != current_table {
                current_table = table;
                writeln!(text, "\n[{table}]").expect("a String takes all text");
            }
            let value = as_toml(key.name, value);
            writeln!(text, "{name} = {value}  # {source}; {}", key.about)
                .expect("a String takes all text");
        }
        text
    }

    /// Like [`Settings::dump`], without secrets.
    pub fn redacted_dump(&self) -> String {
        let mut settings = self.clone();
        for (name, (value, _)) in &mut settings.sources {
            *value = if redact::is_secret_setting(name) && !value.is_empty() {
                redact::REDACTED.to_owned()
            } else {
                redact::text(value)
            };
        }
        settings.dump()
    }
}

fn as_toml(name: &str, value: &str) -> String {
    let text = |value: &str| toml::Value::String(value.to_owned());
    let value = match name {
        "cluster.seeds" | "listen.hosts" => {
            toml::Value::Array(split_list(value).map(text).collect())
        }
        "node.id"
        | "disk.soft"
        | "disk.hard"
        | "insecure"
        | "testing.demo"
        | "testing.unsynced"
        | "raft.takeover"
        | "raft.snapshot_entries"
        | "raft.keep_entries" => {
            let number = value.parse().map(toml::Value::Integer);
            let truth = value.parse().map(toml::Value::Boolean);
            number
                .or(truth)
                .unwrap_or_else(|_: std::str::ParseBoolError| text(value))
        }
        _ => text(value),
    };
    value.to_string()
}
