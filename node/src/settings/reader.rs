//! Reads settings from their sources, checks each value, and collects all errors.

mod sign_in;
mod tls;

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use holdfast_proto::{
    address::{self, split_list},
    api_key::unhex,
    blanks, forms, json, path,
};
use holdfast_raft::{LogRetention, Profile, log::Durability, platform::Users};
use holdfast_scheduler::entry::KeyHash;

use super::{
    Advertise, ClockSettings, DiskMarks, ENVIRONMENT_PREFIX, KEYS, LeaseSettings, Listen,
    LogFormat, Overrides, Retention, STOP_MARGIN_ABOVE_LEASE, Settings, SettingsError, Source,
    Sources, at_start,
    backups::{self, S3Settings},
    cluster::{LEVEL_HOLD, SNAPSHOT_RATE},
    log_filter, sites, timings,
};
use crate::time::clock::millis;

const BEAT_MIN: Duration = Duration::from_millis(50);
/// The retention of a node whose own value is unclear.
const CENTURY: Duration = Duration::from_hours(24 * 36_500);
/// The lowest rate in bytes per second. A receiver gives up if a block of a snapshot takes too long.
const SNAPSHOT_RATE_MIN: u64 = 1_000_000;

#[derive(Default)]
pub(super) struct Reader {
    values: Sources,
    errors: Vec<String>,
    unclear: Vec<String>,
    /// Whether the file could not be read. Settings that seem to be missing may be in it.
    lacks_file: bool,
}

impl Reader {
    /// Reads the defaults and everything that replaces them, from the weakest source to the strongest.
    pub(super) fn read(&mut self, overrides: &Overrides) {
        for key in &KEYS {
            self.values
                .insert(key.name, (key.default.to_owned(), Source::Default));
        }
        if let Some(path) = &overrides.file {
            self.read_file(path);
        }
        for (variable, value) in &overrides.environment {
            let Some(name) = variable.strip_prefix(ENVIRONMENT_PREFIX) else {
                continue;
            };
            // A name without a double underscore belongs to another program, such as HOLDFAST_ENDPOINTS to the client.
            let name = name.to_ascii_lowercase().replace("__", ".");
            let is_setting = name.contains('.') || name == "insecure";
            if is_setting && !(value.is_empty() && has_default(&name)) {
                self.set(&name, value.clone(), Source::Environment(variable.clone()));
            } else if !value.is_empty() {
                self.refuse_if_misspelled(variable, &name);
            }
        }
        for (name, value) in &overrides.flags {
            self.set(name, value.clone(), Source::Flag);
        }
    }

    /// Refuses the variable of a setting that has one underscore instead of two. `name` is in lower case, without the prefix.
    fn refuse_if_misspelled(&mut self, variable: &str, name: &str) {
        let Some(key) = KEYS.iter().find(|key| key.name.replace('.', "_") == name) else {
            return;
        };
        let right = key.name.replace('.', "__").to_ascii_uppercase();
        self.error(format!(
            "unknown variable {variable}; the one for {} has two underscores: {ENVIRONMENT_PREFIX}{right}",
            key.name
        ));
    }

    fn read_file(&mut self, path: &Path) {
        match json::read_text(path) {
            Ok(text) => self.read_toml(&text, path),
            Err(cause) => {
                self.lacks_file = true;
                self.error(format!(
                    "cannot read the settings file {}: {cause}",
                    path.display()
                ));
            }
        }
    }

    pub(super) fn read_toml(&mut self, text: &str, path: &Path) {
        match text.parse::<toml::Table>() {
            Ok(table) => self.read_table("", &table, path),
            Err(cause) => {
                self.lacks_file = true;
                let cause = blanks::explain(text, cause.span(), &cause);
                self.error(format!("{} is not valid TOML: {cause}", path.display()));
            }
        }
    }

    fn read_table(&mut self, prefix: &str, table: &toml::Table, path: &Path) {
        for (name, value) in table {
            let name = if prefix.is_empty() {
                name.clone()
            } else {
                format!("{prefix}.{name}")
            };
            match value {
                toml::Value::Table(inner) => self.read_table(&name, inner, path),
                value => match text_of(value) {
                    Some(text) => self.set(&name, text, Source::File(path.to_owned())),
                    None => self.error(format!(
                        "{name}: a setting cannot be a date or a list of tables"
                    )),
                },
            }
        }
    }

    fn set(&mut self, name: &str, value: String, source: Source) {
        let name = choice(name);
        let name = name.as_str();
        if let Some(key) = KEYS.iter().find(|key| key.name == name) {
            self.values.insert(key.name, (value, source));
            return;
        }
        if backups::NAMES.contains(&name) || [LEVEL_HOLD, sites::PREFERRED].contains(&name) {
            self.error(format!(
                "{name} ({source}) is a setting of the whole cluster; remove it here, and use `holdfast cluster set {name}=…`"
            ));
            return;
        }
        // In TOML, a line below a table belongs to it.
        let in_table = KEYS
            .iter()
            .find(|key| name.ends_with(&format!(".{}", key.name)));
        let nearest = in_table.or_else(|| {
            KEYS.iter()
                .min_by_key(|key| strsim::levenshtein(key.name, name))
        });
        let nearest = nearest.map_or("", |key| key.name);
        let remedy = if in_table.is_some() && matches!(source, Source::File(_)) {
            " Write it above the first table."
        } else {
            ""
        };
        self.error(format!(
            "unknown setting {name} ({source}); did you mean {nearest}?{remedy}"
        ));
    }

    fn error(&mut self, error: String) {
        self.errors.push(error);
    }

    fn text(&self, name: &'static str) -> String {
        self.values
            .get(name)
            .map_or_default(|(value, _)| value.clone())
    }

    fn seeds(&mut self) -> Vec<String> {
        self.parse("cluster.seeds", Vec::new(), |text| {
            let parse = |seed| {
                address::parse(seed, address::PEER_PORT).map_err(|_| format!(
                    "{seed:?} cannot be used; expected peer addresses with commas between them, such as 10.0.0.1:7101,10.0.0.2:7101"
                ))
            };
            split_list(text).map(parse).collect()
        })
    }

    fn optional(&self, name: &'static str) -> Option<String> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    /// Parses a value. If it is invalid, records the error and returns `fallback`, so that the other values are checked
    /// as well.
    fn parse<T>(
        &mut self,
        name: &'static str,
        fallback: T,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> T {
        let (value, source) = self
            .values
            .get(name)
            .cloned()
            .expect("every key has a value");
        parse(&value).unwrap_or_else(|why| {
            self.error(format!("{name} = {value:?} ({source}): {why}"));
            fallback
        })
    }

    /// Parses an address to listen on. If it is not `open`, only loopback is allowed.
    fn address(&mut self, name: &'static str, open: bool) -> SocketAddr {
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        self.parse(name, loopback, |text| {
            let address: SocketAddr = text
                .replace("localhost", "127.0.0.1")
                .parse()
                .map_err(|_| "expected an address and a port, such as 127.0.0.1:7100".to_owned())?;
            if !open && !is_loopback(address.ip()) {
                return Err(
                    "a node that does not require TLS listens on loopback only; create certificates with `holdfast cert` and set \
                     tls.mode = require, or add --insecure in a closed network"
                        .to_owned(),
                );
            }
            Ok(address)
        })
    }

    /// Reads the address at which others reach one on which this node listens.
    fn advertised(
        &mut self,
        name: &'static str,
        listens: SocketAddr,
        usual_port: u16,
    ) -> Option<String> {
        let Some(value) = self.optional(name) else {
            if listens.ip().is_unspecified() {
                self.error(format!(
                    "set {name} to HOST:PORT, because others cannot connect to {listens}"
                ));
            }
            return None;
        };
        let address = address::parse_complete(address::without_scheme(&value), usual_port)
            .and_then(|address| address::parse_reachable(&address, usual_port));
        address
            .inspect_err(|why| self.error(format!("{name} = {value:?}: expected HOST:PORT; {why}")))
            .ok()
    }

    /// An error does not repeat the value, which may be the key itself by mistake.
    fn recovery_key(&mut self) -> Option<KeyHash> {
        let text = self.optional("access.recovery_key")?;
        let hash = unhex(&text).map(KeyHash);
        if hash.is_none() {
            self.error(
                "access.recovery_key: expected the SHA-256 of the key, as 64 hexadecimal digits"
                    .to_owned(),
            );
        }
        hash
    }

    /// The URL becomes a part of the console's content security policy.
    fn decoder(&mut self) -> Option<String> {
        self.parse("console.decoder", None, |text| {
            let is_url = text.starts_with("http://") || text.starts_with("https://");
            let has_signs = text.contains([';', ',', '\'', '"']);
            match text {
                "" => Ok(None),
                _ if is_url && !has_signs && text.bytes().all(|byte| byte.is_ascii_graphic()) => {
                    Ok(Some(text.to_owned()))
                }
                _ => Err("expected a URL such as https://decoder.example/decode".to_owned()),
            }
        })
    }

    /// A stored value such as `10` or `3M` keeps the meaning with which an earlier release has accepted it.
    fn duration(&mut self, name: &'static str) -> Duration {
        let Some(why) = self.doubt_about(name) else {
            return self.parse(name, Duration::from_secs(1), forms::duration);
        };
        let duration = self.parse(name, Duration::from_secs(1), forms::lenient_duration);
        let taken = forms::duration_in_words(duration);
        self.unclear.push(format!(
            "{name}: {why}; until then, this node takes it for {taken}"
        ));
        duration
    }

    /// As `duration`, for the time after which data is deleted. An unclear one deletes nothing.
    fn lifetime(&mut self, name: &'static str) -> Duration {
        let Some(why) = self.doubt_about(name) else {
            return self.parse(name, Duration::from_secs(1), lifetime);
        };
        self.unclear.push(format!(
            "{name}: {why}; until then, nothing is deleted by this setting, unless the cluster has a value for it"
        ));
        CENTURY
    }

    /// Says why a stored duration can be read in several ways. It must not prevent a start, unlike one that a person gives.
    fn doubt_about(&self, name: &'static str) -> Option<String> {
        let (text, Source::Cluster | Source::Kept(_)) = self.values.get(name)? else {
            return None;
        };
        forms::lenient_duration(text).ok()?;
        forms::duration(text).err()
    }

    /// `None` for an empty value. An earlier release may have created a folder with a name such as `~`, which stays in use.
    fn path(&mut self, name: &'static str) -> Option<PathBuf> {
        let text = self.optional(name)?;
        let found = self.parse(name, PathBuf::new(), |text| path::parse(text));
        if found.as_os_str() == text.as_str() && !path::is_literal(&text) {
            let whole = std::path::absolute(&found).unwrap_or_default();
            self.unclear.push(format!(
                "{name}: {:?} exists under exactly this name, which a shell reads in another way; stop the node, move it, and set the new path",
                whole.display().to_string()
            ));
        }
        Some(found)
    }

    fn profile(&mut self) -> Profile {
        let custom = Profile::Custom {
            heartbeat_ms: millis(self.duration("raft.heartbeat")),
            election_min_ms: millis(self.duration("raft.election_min")),
            election_max_ms: millis(self.duration("raft.election_max")),
        };
        let profile = self.parse("raft.profile", Profile::Lan, |text| {
            match choice(text).as_str() {
                "lan" => Ok(Profile::Lan),
                "region" => Ok(Profile::Region),
                "wan" => Ok(Profile::Wan),
                "custom" => Ok(custom),
                _ => Err("expected lan, region, wan or custom".to_owned()),
            }
        });
        if let Err(cause) = profile.verify() {
            self.error(cause.to_string());
        }
        profile
    }

    fn retention(&mut self) -> Retention {
        let completed = self.lifetime("retention.completed");
        let failed = self.lifetime("retention.failed");
        let ids = self.lifetime("retention.ids");
        Retention {
            completed,
            failed,
            ids: ids.max(completed).max(failed),
        }
    }

    fn lease(&mut self, profile: Profile) -> LeaseSettings {
        let default = timings::default_lease(profile);
        for (name, time) in [("lease.beat", default.beat), ("lease.term", default.term)] {
            if let Some((value, Source::Default)) = self.values.get_mut(name) {
                *value = forms::format_duration(time);
            }
        }
        let (beat, term) = (self.duration("lease.beat"), self.duration("lease.term"));
        if beat < BEAT_MIN {
            self.error(format!("lease.beat = {beat:?} is less than {BEAT_MIN:?}"));
        }
        // A worker stops its steps some time before its term ends. Two heartbeats have to fit before that.
        let term_min = beat * 2 + profile.lease() + STOP_MARGIN_ABOVE_LEASE;
        if term < term_min {
            self.error(format!(
                "lease.term = {term:?} is too short: two beats, the election lease and {STOP_MARGIN_ABOVE_LEASE:?} make {term_min:?}"
            ));
        }
        LeaseSettings { beat, term }
    }

    fn log_retention(&mut self) -> LogRetention {
        let default = LogRetention::default();
        LogRetention {
            snapshot_entries: self.parse("raft.snapshot_entries", 1, entries),
            entries: self.parse("raft.keep_entries", 1, entries),
            bytes: self.parse("raft.keep_bytes", default.bytes, log_bytes),
            age: self.parse("raft.keep_age", default.age, time_in_files),
            compact_after: self.parse("disk.compact_after", default.compact_after, time_in_files),
            ..default
        }
    }

    fn disk(&mut self) -> DiskMarks {
        let percent = |text: &str| match text.trim_end_matches(['%', ' ']).parse::<u8>() {
            Ok(percent) if percent <= 90 => Ok(percent),
            _ => Err("expected a percentage from 0 to 90".to_owned()),
        };
        let soft_percent = self.parse("disk.soft", 15, percent);
        let hard_percent = self.parse("disk.hard", 5, percent);
        if hard_percent > soft_percent {
            self.error(format!(
                "disk.hard = {hard_percent} is larger than disk.soft = {soft_percent}; make it smaller"
            ));
        }
        DiskMarks {
            soft_percent,
            hard_percent,
        }
    }

    fn listen(&mut self, open: bool) -> Listen {
        let listen = Listen {
            api: self.address("listen.api", open),
            peer: self.address("listen.peer", open),
            admin: self.address("listen.admin", open),
            idle: self.duration("listen.idle"),
            users: if self.parse("listen.private", false, forms::flag) {
                Users::Own
            } else {
                Users::All
            },
        };
        let addresses = [
            ("listen.api", listen.api),
            ("listen.peer", listen.peer),
            ("listen.admin", listen.admin),
        ];
        for (first, second) in [(0, 1), (0, 2), (1, 2)] {
            let ((name, address), (other, other_address)) = (addresses[first], addresses[second]);
            if address == other_address && address.port() != 0 {
                self.error(format!(
                    "{name} and {other} are both {address}; give each its own port"
                ));
            }
        }
        listen
    }

    /// With an explicit `tls.mode = off`, the other values may be there for later.
    fn refuse_tls_without_mode(&mut self) {
        let given = self.values.iter().filter(|(name, (value, source))| {
            name.starts_with("tls.") && !value.is_empty() && *source != Source::Default
        });
        let names: Vec<&str> = given.map(|(name, _)| *name).collect();
        if !names.is_empty() && !names.contains(&"tls.mode") {
            self.error(format!(
                "{}: no effect without tls.mode; set tls.mode = require, accept while you change a cluster to TLS, or off",
                names.join(", ")
            ));
        }
    }

    fn settings(&mut self) -> Settings {
        let insecure = self.parse("insecure", false, forms::flag);
        self.refuse_tls_without_mode();
        let tls = self.tls();
        let requires_tls = tls.as_ref().is_some_and(|tls| tls.is_required);
        let listen = self.listen(insecure || requires_tls);
        let advertise = Advertise {
            api: self.advertised("advertise.api", listen.api, address::API_PORT),
            peer: self.advertised("advertise.peer", listen.peer, address::PEER_PORT),
        };
        let profile = self.profile();
        let node = self.parse("node.id", 1, |text| match text.parse::<u64>() {
            Ok(id) if id > 0 => Ok(id),
            _ if text.is_empty() => Err("give this node a number, such as --node-id 1".to_owned()),
            _ => Err("expected a number from 1".to_owned()),
        });
        Settings {
            node,
            site: self.parse("node.site", None, sites::parse),
            data: self.path("node.data").unwrap_or_default(),
            listen,
            advertise,
            cluster_name: self.optional("cluster.name"),
            hosts: self.parse("listen.hosts", Vec::new(), hosts),
            seeds: self.seeds(),
            recovery_key: self.recovery_key(),
            decoder: self.decoder(),
            console_url: self.console_url(),
            sign_in: self.sign_in(),
            profile,
            takeover: self.parse("raft.takeover", true, forms::flag),
            keep: self.log_retention(),
            snapshot_rate: self.parse(SNAPSHOT_RATE, SNAPSHOT_RATE_MIN, snapshot_rate),
            lease: self.lease(profile),
            retention: self.retention(),
            disk: self.disk(),
            backup: S3Settings {
                endpoint: self.optional("backup.endpoint"),
                region: self.optional("backup.region"),
                credentials: self.path("backup.credentials"),
            },
            log: self.parse("telemetry.log", String::new(), log_filter::parse),
            log_format: self.parse("telemetry.format", LogFormat::Auto, |text| {
                match choice(text).as_str() {
                    "auto" => Ok(LogFormat::Auto),
                    "text" => Ok(LogFormat::Text),
                    "json" => Ok(LogFormat::Json),
                    _ => Err("expected auto, text or json".to_owned()),
                }
            }),
            insecure,
            tls,
            demo: self.parse("testing.demo", false, forms::flag),
            demo_show: self.parse("testing.demo_show", None, optional_loopback),
            clock: ClockSettings {
                is_trusted: self.parse("clock.trusted", false, forms::flag),
                ahead: self.duration("testing.clock_ahead"),
            },
            chaos_tap: self.path("testing.chaos_tap"),
            sync: if self.parse("testing.unsynced", false, forms::flag) {
                Durability::Unsynced
            } else {
                Durability::Synced
            },
            sources: self.values.clone(),
            own_sources: self.values.clone(),
            unclear: self.unclear.clone(),
        }
    }

    /// Checks all values, and returns the settings or every error.
    pub(super) fn finish(mut self) -> Result<Settings, SettingsError> {
        if self.lacks_file {
            return Err(SettingsError(self.errors));
        }
        let settings = self.settings();
        if self.errors.is_empty() {
            Ok(settings)
        } else {
            Err(SettingsError(self.errors))
        }
    }
}

/// The values in a file, without defaults. Only their names are checked.
pub(super) fn values_in(file: &Path) -> Result<Sources, SettingsError> {
    let mut reader = Reader::default();
    reader.read_file(file);
    if reader.errors.is_empty() {
        Ok(reader.values)
    } else {
        Err(SettingsError(reader.errors))
    }
}

/// Checks the values of a node together with those that its cluster has set.
pub(super) fn apply_cluster_values(
    own: Sources,
    cluster: &at_start::Values,
) -> Result<Settings, SettingsError> {
    let mut reader = Reader {
        values: own,
        ..Reader::default()
    };
    for (name, value) in cluster {
        reader.set(name, value.clone(), Source::Cluster);
    }
    reader.finish()
}

pub(super) fn is_loopback(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_loopback(),
        IpAddr::V6(address) => {
            address.is_loopback() || address.to_ipv4_mapped().is_some_and(|v4| v4.is_loopback())
        }
    }
}

/// A TOML value as the text that a flag would have. A list becomes a text with commas.
fn text_of(value: &toml::Value) -> Option<String> {
    match value {
        toml::Value::String(text) => Some(text.clone()),
        toml::Value::Integer(number) => Some(number.to_string()),
        toml::Value::Float(number) => Some(number.to_string()),
        toml::Value::Boolean(truth) => Some(truth.to_string()),
        toml::Value::Array(items) => {
            let items: Option<Vec<String>> = items.iter().map(text_of).collect();
            Some(items?.join(","))
        }
        toml::Value::Datetime(_) | toml::Value::Table(_) => None,
    }
}

/// Parses host names, which may be URLs or end with a dot. Requests name them without both.
fn hosts(text: &str) -> Result<Vec<String>, String> {
    let hosts = split_list(text).map(|typed| {
        let host = address::without_scheme(typed).trim_end_matches('.');
        // A host may have a port, but needs none.
        let address = address::parse(host, 0);
        address
            .map(|address| address.strip_suffix(":0").unwrap_or(&address).to_owned())
            .map_err(|_| {
                format!("{typed:?} is not a host name; write for example a.example,b.example")
            })
    });
    hosts.collect()
}

/// Whether a setting cannot be empty. Docker Compose passes on a variable that is not set as an empty one.
fn has_default(name: &str) -> bool {
    let mut keys = KEYS.iter();
    keys.any(|key| key.name == name && !key.default.is_empty())
}

/// One of several words, which may have any letter case.
fn choice(text: &str) -> String {
    text.trim().to_ascii_lowercase()
}

fn entries(text: &str) -> Result<u64, String> {
    match text.parse() {
        Ok(count) if count > 0 => Ok(count),
        _ => Err("expected a number of log entries from 1".to_owned()),
    }
}

fn log_bytes(text: &str) -> Result<u64, String> {
    let bytes = forms::size(text)?;
    if bytes < 1_000_000 {
        return Err(
            "expected at least 1MB, because followers would need snapshots all the time".to_owned(),
        );
    }
    Ok(bytes)
}

/// Parses how long data stays in files. RocksDB counts whole seconds, and subtracts them from the time since 1970.
fn time_in_files(text: &str) -> Result<Duration, String> {
    let time = lifetime(text)?;
    if !(Duration::from_secs(1)..=Duration::from_hours(3650 * 24)).contains(&time) {
        return Err("expected a time from 1s to 3650d, such as 12h".to_owned());
    }
    Ok(time)
}

/// Parses the speed at which a node sends snapshots, in bytes per second.
pub(crate) fn snapshot_rate(text: &str) -> Result<u64, String> {
    let rate = forms::size(text.trim_end().trim_end_matches("/s"))?;
    if rate < SNAPSHOT_RATE_MIN {
        return Err("expected at least 1MB, because slower transfers do not finish".to_owned());
    }
    Ok(rate)
}

/// Parses the time after which data is deleted. Even 0 needs a unit, because it stands for no limit elsewhere.
fn lifetime(text: &str) -> Result<Duration, String> {
    if text.trim().parse::<f64>().is_ok() {
        return Err("expected a number with a unit, such as 12h, 7d or 4w".to_owned());
    }
    forms::duration(text)
}

/// Parses a time after which the whole cluster deletes data. Unlike the value of a single node, it applies to all nodes
/// at once.
pub(crate) fn lifetime_in_cluster(text: &str) -> Result<Duration, String> {
    let lifetime = lifetime(text)?;
    if lifetime.is_zero() {
        return Err(format!(
            "{text} would delete everything at once; use a longer time, such as 7d, or 3650d to keep it for ten years"
        ));
    }
    Ok(lifetime)
}

fn optional_loopback(text: &str) -> Result<Option<SocketAddr>, String> {
    match text.parse::<SocketAddr>() {
        Ok(address) if address.ip().is_loopback() => Ok(Some(address)),
        _ if text.is_empty() => Ok(None),
        _ => Err("expected a loopback address, such as 127.0.0.1:7400".to_owned()),
    }
}
