//! The retention periods of single workflows, which are settings of the cluster such as `retention.completed.ping`.

use holdfast_scheduler::{
    ids::Name,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, RetentionClass, Row},
};

const PREFIXES: [(&str, RetentionClass); 3] = [
    ("retention.completed.", RetentionClass::Completed),
    ("retention.failed.", RetentionClass::Failed),
    ("retention.ids.", RetentionClass::Id),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkflowRetention<'a> {
    /// The setting that it replaces for its workflow.
    pub replaced: &'static str,
    pub class: RetentionClass,
    pub workflow: &'a str,
}

impl<'a> WorkflowRetention<'a> {
    /// `None` if the setting with this name is another one.
    pub fn of(setting: &'a str) -> Option<Self> {
        PREFIXES.into_iter().find_map(|(prefix, class)| {
            Some(Self {
                replaced: prefix.trim_end_matches('.'),
                class,
                workflow: setting.strip_prefix(prefix)?,
            })
        })
    }
}

/// The names and values of all such settings.
pub fn stored<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<(Name, String)>, Fault> {
    let mut found = Vec::new();
    let first = Key::Setting(Name::from_stored(""));
    let settings = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&settings, &mut |key, row| {
        if let (Key::Setting(name), Row::Bytes(value)) = (key, row)
            && WorkflowRetention::of(name.as_str()).is_some()
        {
            found.push((name, String::from_utf8_lossy(&value).into_owned()));
        }
        true
    })?;
    Ok(found)
}
