//! Settings that apply to all nodes as soon as they are set: retention, the speed of snapshots, logs, backups and upgrades.
//!
//! Until the cluster sets how long runs are kept, the longest value of any node applies. So neither an upgrade nor the
//! settings of a single node can shorten the history. While the value of a member is unknown, nothing is deleted.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use holdfast_proto::{
    flag::flag,
    forms::{duration, duration_in_words, format_duration, lenient_duration},
};
use holdfast_raft::Replica;
use holdfast_scheduler::{
    ids::Name,
    rows::{Fault, ReadRows, TypedRows},
    time::Timestamp,
    trouble,
};

use super::{
    KEYS, Retention, Settings, at_start, backups, kept, lifetime_in_cluster, log_filter, logs_link,
    sites, snapshot_rate, workflow_retention::WorkflowRetention,
};
use crate::machine::Engine;

/// The name under which a node announces the address at which clients reach it.
pub const API_ADDRESS: &str = "advertise.api";

/// The setting for the speed at which a node sends snapshots. Without a value in the cluster, each node uses its own.
pub const SNAPSHOT_RATE: &str = "raft.snapshot_rate";

/// The setting for what nodes log. Without a value in the cluster, each node uses its own.
pub const LOG_FILTER: &str = "telemetry.log";

/// Holds the feature level, so that nodes can return to an older release. Nodes store this, and not the log.
pub const LEVEL_HOLD: &str = "upgrade.hold";

/// A setting, with the function that reads it from the retention of a node.
type Setting = (&'static str, fn(&Retention) -> Duration);

/// The time up to which a person lets the clock of the cluster jump, although no node knows whether its own is right.
pub const CLOCK_JUMP: &str = "clock.jump_to";

/// How long nodes and leaders stay as they are before the leaders spread over the nodes.
pub const SPREAD_AFTER: &str = "leaders.spread_after";
pub const SPREAD_AFTER_DEFAULT: &str = "30s";
const NEVER: &str = "never";

const SETTINGS: [Setting; 3] = [
    ("retention.completed", |retention| retention.completed),
    ("retention.failed", |retention| retention.failed),
    ("retention.ids", |retention| retention.ids),
];

pub fn names() -> [&'static str; 3] {
    SETTINGS.map(|(name, _)| name)
}

pub fn description(name: &str) -> &'static str {
    if trouble::is_setting(name) {
        return super::trouble::about(name);
    }
    if let Some(own) = WorkflowRetention::of(name) {
        return description(own.replaced);
    }
    if name == LEVEL_HOLD {
        return "whether nodes can return to the older release after all of them are upgraded";
    }
    if name == logs_link::SETTING {
        return logs_link::ABOUT;
    }
    if name == CLOCK_JUMP {
        return "the clock of the cluster may jump forward up to this time, although the nodes do not know whether theirs are right";
    }
    if name == sites::PREFERRED {
        return "the site to which the leaders of all partitions go, and return after a failure";
    }
    if name == SPREAD_AFTER {
        return "leaders spread over the nodes when neither has changed for this time; never: they stay where they are";
    }
    let key = KEYS.iter().find(|key| key.name == name);
    key.map_or(backups::describe(name).0, |key| key.about)
}

/// Checks a setting before it is stored in the cluster. An empty value removes it.
pub fn verify(name: &str, value: &str) -> Result<(), String> {
    if trouble::is_setting(name) {
        return super::trouble::verify(name, value);
    }
    if let Some(own) = WorkflowRetention::of(name) {
        let valid = Name::new(own.workflow).and(Name::new(name));
        valid.map_err(|why| format!("{name}: {why}"))?;
        return verify(own.replaced, value);
    }
    let names = [
        &names()[..],
        &at_start::NAMES[..],
        &[
            SNAPSHOT_RATE,
            LOG_FILTER,
            LEVEL_HOLD,
            CLOCK_JUMP,
            SPREAD_AFTER,
            sites::PREFERRED,
            logs_link::SETTING,
            trouble::SETTING,
            trouble::LOSSES_SETTING,
        ],
        &backups::NAMES[..],
    ]
    .concat();
    if !names.contains(&name) {
        if KEYS.iter().any(|key| key.name == name) {
            return Err(format!(
                "{name} is a setting of each node, so change it in the settings file of the node; the cluster has the settings {}",
                names.join(", ")
            ));
        }
        let typed = name.trim().to_lowercase();
        let nearest = names
            .iter()
            .min_by_key(|known| strsim::levenshtein(known, &typed));
        let nearest = nearest.copied().unwrap_or_default();
        return Err(format!("unknown setting {name}; did you mean {nearest}?"));
    }
    let checked = match name {
        _ if value.is_empty() => Ok(()),
        "raft.profile" => Ok(()),
        sites::PREFERRED => sites::parse(value).map(drop),
        SNAPSHOT_RATE => snapshot_rate(value).map(drop),
        LOG_FILTER => log_filter::parse_strictly(value).map(drop),
        logs_link::SETTING => logs_link::verify(value),
        LEVEL_HOLD => flag(value).map(drop),
        CLOCK_JUMP => point_in_time(value).map(drop),
        SPREAD_AFTER if value.eq_ignore_ascii_case(NEVER) => Ok(()),
        name if backups::NAMES.contains(&name) => backups::verify(name, value),
        name if SETTINGS.iter().any(|(known, _)| *known == name) => {
            lifetime_in_cluster(value).map(drop)
        }
        _ => duration(value).map(drop),
    };
    checked.map_err(|why| format!("{name}: {why}"))
}

/// Whether this value of [`LEVEL_HOLD`] holds the feature level.
pub fn is_level_held(value: &str) -> bool {
    flag(value).unwrap_or_default()
}

/// Describes the effect of a change, for the operator who made it.
pub fn describe_change(name: &str, value: &str) -> String {
    if trouble::is_setting(name) {
        return super::trouble::describe_change(name, value);
    }
    if let Some(described) = sites::describe_change(name, value) {
        return described;
    }
    if let Some(own) = WorkflowRetention::of(name).filter(|_| value.is_empty()) {
        return format!(
            "{name} is no longer set; {} applies to {}",
            own.replaced, own.workflow
        );
    }
    match value {
        value if name == LEVEL_HOLD && is_level_held(value) => format!(
            "the feature level stays as it is, so nodes can return to any release that supports it, see `holdfast cluster status`; `holdfast cluster set {LEVEL_HOLD}=false` lets it rise"
        ),
        _ if name == LEVEL_HOLD => {
            "the feature level rises as soon as all nodes are up and support a newer one; older releases cannot read the data from then on".to_owned()
        }
        "" if name == logs_link::SETTING => "attempts have no link to their logs".to_owned(),
        value if name == logs_link::SETTING => format!("attempts link to their logs at {value}"),
        "" if name == CLOCK_JUMP => {
            "the clock of the cluster jumps only if the nodes know that their clocks are right".to_owned()
        }
        value if name == CLOCK_JUMP => {
            format!("the clock of the cluster may follow the clocks of most nodes up to {value}")
        }
        value if name == SPREAD_AFTER && value.eq_ignore_ascii_case(NEVER) => {
            "leaders stay where they are".to_owned()
        }
        value if name == SPREAD_AFTER => {
            let time = if value.is_empty() { SPREAD_AFTER_DEFAULT } else { value };
            format!("leaders spread over the nodes when neither has changed for {time}")
        }
        value if name.starts_with("backup.") => backups::describe_change(name, value),
        value if name == LOG_FILTER && !value.is_empty() => {
            format!("{name} is {value} on all nodes, until you run `holdfast cluster unset {name}`")
        }
        "" if name == SNAPSHOT_RATE || name == LOG_FILTER => {
            format!("{name} is no longer set in the cluster; each node uses its own value")
        }
        "" if at_start::NAMES.contains(&name) => format!(
            "{name} is no longer set in the cluster; each node uses its own value when it restarts"
        ),
        "" => {
            format!("{name} is no longer set in the cluster; the longest value of any node applies")
        }
        value if name == "lease.term" => format!(
            "{name} is {value} for all nodes; a longer term applies now, a shorter one after each node has restarted"
        ),
        value if at_start::NAMES.contains(&name) => {
            format!("{name} is {value} for all nodes; each node applies it when it restarts")
        }
        value if name == "retention.ids" => format!(
            "{name} is {} on all nodes; an id is kept at least as long as its run",
            lifetime_in_words(value)
        ),
        value => format!("{name} is {} on all nodes", lifetime_in_words(value)),
    }
}

/// Any other value stays as it is.
pub(super) fn lifetime_in_words(value: &str) -> String {
    lifetime_in_cluster(value).map_or_else(|_| value.to_owned(), duration_in_words)
}

/// What a node announces about itself to the other members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// The start of its process, by its wall clock.
    pub started_unix_ms: u64,
    /// The values in effect on the node, of all settings that the cluster can decide.
    #[serde(default)]
    settings: BTreeMap<String, String>,
}

impl Notice {
    pub fn new(started_unix_ms: u64, settings: at_start::Values) -> Self {
        Self {
            started_unix_ms,
            settings,
        }
    }

    pub fn bytes(&self) -> Bytes {
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    /// Reads the notice of another node. Returns nothing if this release does not understand it.
    pub fn read(bytes: &Bytes) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    /// The value of a setting, if the node announces it.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str)
    }

    pub fn duration(&self, name: &str) -> Option<Duration> {
        duration(self.text(name)?).ok()
    }
}

/// The values that a node announces: its settings, and the address at which clients reach it. It listens for them on
/// `api`.
pub fn announced_values(settings: &Settings, api: SocketAddr) -> at_start::Values {
    let mut values = at_start::effective_values(settings);
    values.extend(retention_values(&settings.retention));
    values.insert(LOG_FILTER.to_owned(), settings.log.clone());
    values.insert(API_ADDRESS.to_owned(), settings.api_address(api));
    values.insert(
        SNAPSHOT_RATE.to_owned(),
        format_size(settings.snapshot_rate),
    );
    values
}

fn retention_values(retention: &Retention) -> at_start::Values {
    let values = SETTINGS.map(|(name, value_in)| {
        let value = format_duration(value_in(retention));
        (name.to_owned(), value)
    });
    at_start::Values::from(values)
}

/// The notice of each member, as this node has received it. It is missing if none has arrived, or if the member runs an
/// older release.
pub fn notices(replica: &Replica<Engine>) -> Vec<Option<Notice>> {
    let notices = notices_by_node(replica).into_iter();
    notices.map(|(_, notice)| notice).collect()
}

pub fn notices_by_node(replica: &Replica<Engine>) -> Vec<(u64, Option<Notice>)> {
    let members = replica.member_health().into_iter();
    let notices = members.map(|member| {
        let notice = member.notice.as_ref().and_then(Notice::read);
        (member.node.0, notice)
    });
    notices.collect()
}

/// Reads the values that are set in the cluster, in the order of [`names`].
pub fn stored<R: ReadRows + ?Sized>(rows: &R) -> Result<[Option<String>; 3], Fault> {
    let mut values = [None, None, None];
    for (value, name) in values.iter_mut().zip(names()) {
        let bytes = rows.setting(&Name::from_stored(name))?;
        *value = bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    }
    Ok(values)
}

/// Reads the time up to which the clock of the cluster may jump.
pub fn accepted_jump<R: ReadRows + ?Sized>(rows: &R) -> Result<Timestamp, Fault> {
    let accepted = stored_value(rows, CLOCK_JUMP)?;
    let accepted = accepted.and_then(|value| point_in_time(&value).ok());
    Ok(accepted.unwrap_or_default())
}

/// Reads the time after which leaders spread. `None` if they never do.
pub fn spread_after<R: ReadRows + ?Sized>(rows: &R) -> Result<Option<Duration>, Fault> {
    let stored = stored_value(rows, SPREAD_AFTER)?;
    Ok(lenient_duration(stored.as_deref().unwrap_or(SPREAD_AFTER_DEFAULT)).ok())
}

/// Reads the log filter of the cluster, in the form of the logger. One that only a newer release can read does not count.
pub fn stored_log_filter<R: ReadRows + ?Sized>(rows: &R) -> Result<Option<String>, Fault> {
    let stored = stored_value(rows, LOG_FILTER)?;
    Ok(stored.and_then(|filter| log_filter::parse(&filter).ok()))
}

fn point_in_time(value: &str) -> Result<Timestamp, String> {
    let time: Result<jiff::Timestamp, _> = value.parse();
    let time = time.map_err(|_| "expected a time such as 2027-03-01T09:30:00Z".to_owned())?;
    Ok(Timestamp(
        time.as_millisecond().try_into().unwrap_or_default(),
    ))
}

/// Reads the value of a setting in the cluster.
pub fn stored_value<R: ReadRows + ?Sized>(rows: &R, name: &str) -> Result<Option<String>, Fault> {
    let bytes = rows.setting(&Name::from_stored(name))?;
    Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Writes a size as settings have it, such as `64MB`.
fn format_size(bytes: u64) -> String {
    let units = [(1_000_000_000, "GB"), (1_000_000, "MB"), (1_000, "kB")];
    let unit = units.iter().find(|(unit, _)| bytes.is_multiple_of(*unit));
    let (unit, name) = unit.copied().unwrap_or((1, "B"));
    format!("{}{name}", bytes / unit)
}

/// The retention that applies in the cluster. A value that is not known yet is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EffectiveRetention {
    pub completed: Option<Duration>,
    pub failed: Option<Duration>,
    /// Never shorter than the other two.
    pub ids: Option<Duration>,
}

impl EffectiveRetention {
    /// Combines the values that are set in the cluster with the notices of its members. If the cluster has begun as a
    /// folder, what that has `kept` counts like the value of a member.
    pub fn new(
        stored: &[Option<String>; 3],
        kept: &at_start::Values,
        members: &[Option<Notice>],
    ) -> Self {
        let mut settings = stored.iter().zip(names());
        let mut next = || {
            let (stored, name) = settings.next()?;
            match (stored, kept.get(name)) {
                // A value that only a newer release can read is unknown here.
                (Some(stored), _) => duration(stored).ok(),
                (None, Some(kept)) => Some(longest(name, members)?.max(duration(kept).ok()?)),
                (None, None) => longest(name, members),
            }
        };
        let (completed, failed, ids) = (next(), next(), next());
        let ids = match (completed, failed, ids) {
            (Some(completed), Some(failed), Some(ids)) => Some(ids.max(completed).max(failed)),
            _ => None,
        };
        Self {
            completed,
            failed,
            ids,
        }
    }

    pub fn read<R: ReadRows + ?Sized>(rows: &R, members: &[Option<Notice>]) -> Result<Self, Fault> {
        Ok(Self::new(&stored(rows)?, &kept::in_cluster(rows)?, members))
    }

    /// The values in the order of [`names`].
    pub fn values(&self) -> [Option<Duration>; 3] {
        [self.completed, self.failed, self.ids]
    }
}

/// The longest value that any member has in its own settings, or nothing while one is unknown.
fn longest(name: &str, members: &[Option<Notice>]) -> Option<Duration> {
    let values = members.iter().map(|notice| notice.as_ref()?.duration(name));
    let values: Option<Vec<Duration>> = values.collect();
    values?.into_iter().max()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_hours(24);

    fn member(completed: Duration) -> Option<Notice> {
        let retention = Retention {
            completed,
            failed: 30 * DAY,
            ids: 90 * DAY,
        };
        Notice::read(&Notice::new(1, retention_values(&retention)).bytes())
    }

    fn effective(stored: [Option<&str>; 3], members: &[Option<Notice>]) -> EffectiveRetention {
        let stored = stored.map(|value| value.map(str::to_owned));
        EffectiveRetention::new(&stored, &at_start::Values::new(), members)
    }

    #[test]
    fn one_node_with_a_short_retention_deletes_no_history() {
        let members = [
            member(Duration::from_mins(1)),
            member(7 * DAY),
            member(7 * DAY),
        ];
        let retention = effective([None; 3], &members);
        assert_eq!(retention.completed, Some(7 * DAY));
        assert_eq!(retention.ids, Some(90 * DAY));
    }

    #[test]
    fn nothing_is_deleted_while_the_value_of_a_member_is_unknown() {
        let members = [member(DAY), None];
        let unknown = effective([None; 3], &members);
        assert_eq!(unknown.values(), [None; 3]);
        assert_eq!(effective([None; 3], &[]).values(), [None; 3]);
        // A value of the cluster applies without the values of the members.
        let set = effective([Some("2d"), None, None], &members);
        assert_eq!(set.values(), [Some(2 * DAY), None, None]);
    }

    #[test]
    fn values_of_the_cluster_apply_and_ids_are_kept_at_least_as_long_as_their_runs() {
        let members = [member(7 * DAY)];
        let set = effective([Some("1d"), Some("2d"), Some("1h")], &members);
        assert_eq!(set.values(), [Some(DAY), Some(2 * DAY), Some(2 * DAY)]);
        let newer = effective([Some("until Tuesday"), None, None], &members);
        assert_eq!(
            newer.completed, None,
            "the value of a newer release is unknown, not missing"
        );
    }

    #[test]
    fn a_setting_of_the_cluster_is_checked_before_it_is_stored() {
        assert_eq!(verify("retention.completed", "7d"), Ok(()));
        assert_eq!(verify("retention.completed", ""), Ok(()));
        assert_eq!(verify("lease.term", "10s"), Ok(()));
        assert!(verify("retention.completed", "long").is_err());
        assert_eq!(verify("raft.snapshot_rate", "20MB"), Ok(()));
        assert_eq!(verify("raft.snapshot_rate", "20 MB/s"), Ok(()));
        assert!(verify("raft.snapshot_rate", "20s").is_err());
        assert!(verify("raft.snapshot_rate", "20kB").is_err(), "too slow");
        assert_eq!(verify("upgrade.hold", "Yes"), Ok(()));
        assert!(verify("upgrade.hold", "4").is_err());
        let typo = verify("retention.complete", "7d").unwrap_err();
        assert!(typo.contains("did you mean retention.completed?"), "{typo}");
        let upper = verify("LEASE.TERM", "6s").unwrap_err();
        assert!(upper.contains("did you mean lease.term?"), "{upper}");
        let own = verify("node.data", "/data").unwrap_err();
        assert!(own.contains("a setting of each node"), "{own}");
    }

    #[test]
    fn a_retention_that_would_delete_the_history_of_everybody_by_mistake_is_refused() {
        for value in ["7", "0", "0d", " 30 "] {
            assert!(verify("retention.completed", value).is_err(), "{value}");
            assert!(verify("backup.keep", value).is_err(), "{value}");
        }
        for value in ["7d", "1s", "P7D", "2 weeks"] {
            assert_eq!(verify("retention.completed", value), Ok(()), "{value}");
            assert_eq!(verify("backup.keep", value), Ok(()), "{value}");
        }
        assert_eq!(verify("backup.keep", "forever"), Ok(()));
    }

    #[test]
    fn a_lifetime_cannot_be_minutes_by_mistake_for_months() {
        for name in ["retention.completed", "backup.keep"] {
            for value in ["3M", "1d 3 M"] {
                let refused = verify(name, value).unwrap_err();
                assert!(refused.contains("minutes or months"), "{refused}");
            }
            for value in ["3m", "3MIN", "PT3M"] {
                assert_eq!(verify(name, value), Ok(()), "{value}");
                let described = describe_change(name, value);
                assert!(described.contains("is 3 minutes"), "{described}");
            }
        }
        let described = describe_change(SNAPSHOT_RATE, "20MB");
        assert!(described.contains("is 20MB on all nodes"), "{described}");
    }

    #[test]
    fn a_removed_value_is_replaced_by_what_the_description_says() {
        let removed = |name| describe_change(name, "");
        assert!(removed("retention.completed").contains("the longest value of any node"));
        for name in ["lease.term", "raft.profile", SNAPSHOT_RATE] {
            let text = removed(name);
            assert!(text.contains("each node uses its own value"), "{text}");
        }
    }

    #[test]
    fn sizes_are_written_as_people_type_them() {
        let sizes = [64_000_000, 1_500_000, 2_000_000_001].map(format_size);
        assert_eq!(sizes, ["64MB", "1500kB", "2000000001B"]);
    }
}
