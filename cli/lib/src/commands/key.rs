//! `holdfast key`: creates, lists and revokes API keys.

use std::{
    path::PathBuf,
    time::{Duration, SystemTime},
};

use holdfast::{Client, ClientError, wire};
use holdfast_proto::{forms, resources::access::ApiKey};
use serde_json::json;

use super::{create_private, not_created};
use crate::{
    output::{self, Failure, Format},
    parse,
    settings::Globals,
    time,
};

#[derive(clap::Subcommand)]
pub enum Key {
    /// Create an API key, and print it this one time
    #[command(
        after_help = "Examples:\n  holdfast key create ada --role admin --grace 1h --to ada.key\n  holdfast key create ci --role operator --workflow order --expires 90d\n\nFrom the first key on, requests without one are refused."
    )]
    Create(NewKey),
    /// List the API keys, without their secrets
    #[command(after_help = "Examples:\n  holdfast key list\n  holdfast key list -o json")]
    List,
    /// Revoke a key; every node refuses it within a second
    #[command(after_help = "Examples:\n  holdfast key revoke ci\n  holdfast key list")]
    Revoke {
        /// Name of the key
        name: String,
    },
}

#[derive(clap::Args)]
pub struct NewKey {
    /// Name of the key, which `holdfast audit` shows
    name: String,
    /// What the key permits
    #[arg(long, value_enum, ignore_case = true)]
    role: Role,
    /// Only for these workflows, comma-separated
    #[arg(long, value_delimiter = ',')]
    workflow: Vec<String>,
    /// With the role worker: only for these queues, comma-separated
    #[arg(long, value_delimiter = ',')]
    queue: Vec<String>,
    /// Let a viewer see payloads; the other roles always do
    #[arg(long)]
    payloads: bool,
    /// Time until the key expires, e.g. 90d, or the date, e.g. 2027-01-01
    #[arg(long, value_parser = parse::end_time)]
    expires: Option<SystemTime>,
    /// With the first key: time in which requests without a key stay allowed, e.g. 1h
    #[arg(long, value_parser = forms::duration)]
    grace: Option<Duration>,
    /// File to create for the key, instead of printing it
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Role {
    /// Reads
    Viewer,
    /// Reads, starts runs and changes them
    Operator,
    /// Executes workflows and steps, and starts runs
    Worker,
    /// Does everything
    Admin,
    /// Starts runs, and waits for their results
    Starter,
    /// Does what a starter does, and reads views and the state of entities
    Client,
}

impl From<Role> for wire::Role {
    fn from(role: Role) -> Self {
        match role {
            Role::Viewer => Self::Viewer,
            Role::Operator => Self::Operator,
            Role::Worker => Self::Worker,
            Role::Admin => Self::Admin,
            Role::Starter => Self::Starter,
            Role::Client => Self::Client,
        }
    }
}

impl Key {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        match self {
            Self::Create(key) => create(&client, key, globals.output).await,
            Self::List => list(&client, globals.output).await,
            Self::Revoke { name } => {
                // The revoked key may be that of this client.
                let known = client.list_api_keys(wire::ListKeysRequest {}).await?;
                let request = wire::RevokeKeyRequest {
                    name: name.clone(),
                    request_id: Client::request_id(),
                };
                client.revoke_api_key(request).await?;
                output::eprint(format!("Revoked key {name}"));
                report_keys_made_by(&name, &known.keys);
                Ok(())
            }
        }
    }
}

/// Names the valid keys that a key or a person has created, also through other keys.
pub(super) fn report_keys_made_by(maker: &str, keys: &[wire::KeyInfo]) {
    let (mut makers, mut others, mut valid) = (vec![maker], Vec::from_iter(keys), Vec::new());
    let now = time::to_unix_ms(std::time::SystemTime::now());
    while let Some(next) = makers.pop() {
        for key in others.extract_if(.., |key| key.created_by == next && key.name != maker) {
            makers.push(&key.name);
            if key.revoked_unix_ms == 0 && !(1..=now).contains(&key.expires_unix_ms) {
                valid.push(key.name.as_str());
            }
        }
    }
    if !valid.is_empty() {
        let valid = valid.join(", ");
        output::eprint(format!(
            "These keys come from {maker}, and stay valid until you revoke them: {valid}"
        ));
    }
}

async fn create(client: &Client, new: NewKey, format: Format) -> Result<(), Failure> {
    let known = client.list_api_keys(wire::ListKeysRequest {}).await?;
    // 0 would mean that the key never expires.
    let expires = new.expires.map(|at| time::to_unix_ms(at).max(1));
    let grace = new.grace.map_or(0, time::to_ms);
    let request = wire::CreateKeyRequest {
        name: new.name.clone(),
        role: wire::Role::from(new.role).into(),
        workflows: trimmed(&new.workflow),
        queues: trimmed(&new.queue),
        payloads: new.payloads,
        expires_unix_ms: expires.unwrap_or_default(),
        grace_ms: grace,
        ..Default::default()
    };
    let key = Client::random_api_key();
    if let Some(file) = &new.to {
        // Before the key exists, so that it cannot be lost.
        let created = create_private(file, format!("{key}\n").as_bytes());
        created.map_err(|cause| not_created(file, &cause))?;
    }
    let added = client.add_api_key(&key, request).await;
    let is_unknown = matches!(
        added,
        Err(ClientError::Unavailable(_) | ClientError::TimedOut)
    );
    match &new.to {
        Some(file) if added.is_err() && !is_unknown => drop(std::fs::remove_file(file)),
        // If the outcome is unknown, it may be the only key that the cluster accepts from now on.
        None if added.is_ok() || is_unknown => print_key(format, &new.name, &key)?,
        None | Some(_) => {}
    }
    if is_unknown {
        output::eprint(
            "The cluster did not answer, but may have created this key. Keep it until `holdfast key list` shows whether it exists.",
        );
    }
    added?;
    let variable = new.to.map_or("HOLDFAST_KEY", |_| "HOLDFAST_KEY_FILE");
    output::eprint(format!(
        "Keep this key: it is not shown again. Commands, clients and workers read it from {variable}."
    ));
    if known.keys.is_empty() {
        output::eprint(match grace {
            0 => "The cluster refuses requests without a key from now on.".to_owned(),
            grace => format!(
                "The cluster refuses requests without a key in {}.",
                time::rounded(grace)
            ),
        });
    }
    Ok(())
}

/// Names from a list such as `order, refund`.
pub(super) fn trimmed(names: &[String]) -> Vec<String> {
    names.iter().map(|name| name.trim().to_owned()).collect()
}

/// Prints the key. If that fails, for example because the disk is full, the error contains the key, which the cluster cannot show
/// again.
fn print_key(format: Format, name: &str, key: &str) -> Result<(), Failure> {
    let value = json!({ "name": name, "key": key });
    let printed = match format {
        Format::Table | Format::Id => output::try_print(key),
        Format::Json => output::try_print(format_args!("{value:#}")),
        Format::Jsonl => output::try_print(&value),
    };
    printed.map_err(|cause| {
        Failure::error(format!(
            "cannot write the output: {cause}; keep the key from here, because it is not shown again: {key}"
        ))
    })
}

async fn list(client: &Client, format: Format) -> Result<(), Failure> {
    let reply = client.list_api_keys(wire::ListKeysRequest {}).await?;
    let now = time::to_unix_ms(SystemTime::now());
    let header = ["KEY", "ROLE", "ONLY FOR", "CREATED", "LAST USED", "STATUS"];
    output::print_resources::<ApiKey, _>(format, &header, &reply.keys, |key| {
        vec![
            key.name.clone(),
            role_in_words(key.role(), key.payloads),
            limits(key),
            time::display(key.created_unix_ms),
            time::display_hourly(key.last_used_unix_ms),
            status(key, now),
        ]
    });
    if reply.open_until_unix_ms > now {
        let left = time::rounded(reply.open_until_unix_ms - now);
        output::eprint(format!(
            "Requests without a key are still accepted, for {left}"
        ));
    }
    Ok(())
}

pub(super) fn role_in_words(role: wire::Role, payloads: bool) -> String {
    let name = role
        .as_str_name()
        .trim_start_matches("ROLE_")
        .to_lowercase();
    if role == wire::Role::Viewer && payloads {
        format!("{name} with payloads")
    } else {
        name
    }
}

/// Writes what a key is limited to, such as `workflow order, refund; queue gpu`.
fn limits(key: &wire::KeyInfo) -> String {
    let limits = [("workflow", &key.workflows), ("queue", &key.queues)];
    let limits = limits.iter().filter(|(_, names)| !names.is_empty());
    let limits = limits.map(|(kind, names)| format!("{kind} {}", names.join(", ")));
    let limits: Vec<String> = limits.collect();
    if limits.is_empty() {
        "-".to_owned()
    } else {
        limits.join("; ")
    }
}

fn status(key: &wire::KeyInfo, now: u64) -> String {
    match (key.revoked_unix_ms, key.expires_unix_ms) {
        (0, 0) => "valid".to_owned(),
        (0, expires) if expires > now => format!("valid for {}", time::rounded(expires - now)),
        (0, expires) => format!("expired {}", time::display(expires)),
        (revoked, _) => format!("revoked {}", time::display(revoked)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_valid_until_it_expires_or_is_revoked() {
        let now = 86_400_000 * 20_000;
        let status = |expires_unix_ms, revoked_unix_ms| {
            let key = wire::KeyInfo {
                expires_unix_ms,
                revoked_unix_ms,
                ..Default::default()
            };
            status(&key, now)
        };
        assert_eq!(status(0, 0), "valid");
        assert_eq!(status(now + 7_200_000, 0), "valid for 2 h");
        assert!(status(now - 1, 0).starts_with("expired "));
        assert!(status(now + 7_200_000, now - 1).starts_with("revoked "));
    }

    #[test]
    fn the_limits_of_a_key_are_listed() {
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        let key = wire::KeyInfo {
            workflows: names(&["order", "refund"]),
            queues: names(&["gpu"]),
            ..Default::default()
        };
        assert_eq!(limits(&key), "workflow order, refund; queue gpu");
        assert_eq!(limits(&wire::KeyInfo::default()), "-");
    }
}
