//! `holdfast cluster set`, `unset` and `settings`: change and list the settings that all nodes share.

use std::time::Duration;

use holdfast::{Client, wire};
use holdfast_proto::{forms, resources::cluster::ClusterSetting};

use crate::{
    output::{self, Exit, Failure, Format},
    terminal,
};

/// Hardly any operator wants to delete finished runs or backups sooner than this, and a question costs little.
const ASK_BELOW: Duration = Duration::from_hours(24);
/// Scripts cannot answer. One that sets some hours does so on purpose.
const REFUSE_BELOW: Duration = Duration::from_hours(1);

pub(super) async fn set(client: &Client, setting: &str, is_confirmed: bool) -> Result<(), Failure> {
    let invalid = || Failure::usage(format!("{setting:?} is not KEY=VALUE"));
    let (name, value) = setting.split_once('=').ok_or_else(invalid)?;
    let (name, value) = (name.trim(), value.trim());
    if value.is_empty() {
        // Usually a variable with the value is not set.
        return Err(Failure::usage(format!(
            "{name} needs a value; to remove the setting: holdfast cluster unset {}",
            output::shell_operand(name)
        )));
    }
    if !is_confirmed && !confirm_lifetime(name, value)? {
        return Ok(());
    }
    let request = wire::SetSettingRequest {
        name: name.to_owned(),
        value: value.to_owned(),
        request_id: Client::request_id(),
    };
    output::eprint(client.cluster_set(request).await?.done);
    Ok(())
}

pub(super) async fn unset(client: &Client, name: String) -> Result<(), Failure> {
    let known = client.cluster_settings(wire::SettingsRequest {}).await?;
    let known = known.settings.iter().find(|setting| setting.name == name);
    // The settings of single workflows are listed only if they are set.
    let is_of_workflow = of_workflow(&name).is_some() || name.starts_with("trouble.workflow.");
    if known.map_or(is_of_workflow, |setting| !setting.is_set) {
        let message = format!(
            "not found: {name} is not set in the cluster; `holdfast cluster settings` lists the settings"
        );
        return Err(Failure::new(Exit::NotFound, message));
    }
    let request = wire::SetSettingRequest {
        name,
        value: String::new(),
        request_id: Client::request_id(),
    };
    output::eprint(client.cluster_set(request).await?.done);
    Ok(())
}

/// Asks for confirmation before a short time deletes data of the whole cluster. An operator who types `7s` may mean
/// `7d`, and `3m` three months.
fn confirm_lifetime(name: &str, value: &str) -> Result<bool, Failure> {
    let is_interactive = terminal::is_interactive();
    let short = if is_interactive {
        ASK_BELOW
    } else {
        REFUSE_BELOW
    };
    let lifetime = forms::duration(value).ok();
    // The node refuses zero, and explains it.
    let lifetime = lifetime.filter(|lifetime| !lifetime.is_zero() && *lifetime < short);
    let Some(deleted) = lifetime.and_then(|lifetime| deleted_after(name, lifetime)) else {
        return Ok(true);
    };
    if !is_interactive {
        return Err(Failure::usage(format!(
            "{name}={value} would delete {deleted}; confirm with --yes"
        )));
    }
    terminal::confirm(&format!("{name}={value} deletes {deleted}. Continue?"))
}

/// Splits a name such as `retention.completed.order` into the setting and the workflow.
fn of_workflow(name: &str) -> Option<(&str, &str)> {
    let (_, workflow) = name.strip_prefix("retention.")?.split_once('.')?;
    Some((&name[..name.len() - workflow.len() - 1], workflow))
}

/// Describes what a setting deletes after this time.
fn deleted_after(name: &str, lifetime: Duration) -> Option<String> {
    if let Some((setting, workflow)) = of_workflow(name) {
        return deleted_after(setting, lifetime).map(|runs| format!("{runs}, of {workflow}"));
    }
    let age = forms::duration_in_words(lifetime);
    match name {
        "retention.completed" => Some(format!("all runs that completed more than {age} ago")),
        "retention.failed" => Some(format!(
            "all runs that failed, timed out, or were cancelled or terminated more than {age} ago"
        )),
        "retention.ids" => Some(
            "the ids of all finished runs that retention.completed and retention.failed do not keep"
                .to_owned(),
        ),
        "backup.keep" => Some(format!(
            "all backups that are older than {age}, except for the newest one"
        )),
        _ => None,
    }
}

pub(super) async fn print(client: &Client, format: Format) -> Result<(), Failure> {
    let reply = client.cluster_settings(wire::SettingsRequest {}).await?;
    let header = ["SETTING", "VALUE", "SOURCE", "MEANING"];
    output::print_resources::<ClusterSetting, _>(format, &header, &reply.settings, |setting| {
        let source = if setting.is_set {
            "cluster"
        } else if matches!(
            setting.name.split_once('.'),
            Some(("backup" | "trouble" | "upgrade", _))
        ) {
            "default"
        } else {
            "nodes"
        };
        vec![
            setting.name.clone(),
            setting_values(setting),
            source.to_owned(),
            setting.about.clone(),
        ]
    });
    Ok(())
}

/// `None` if some node has not reported its own value yet.
fn setting_value(setting: &wire::ClusterSetting) -> Option<&str> {
    Some(setting.value.as_str()).filter(|value| !value.is_empty())
}

/// The value, with the nodes that use another one until they restart.
fn setting_values(setting: &wire::ClusterSetting) -> String {
    let others = setting.others.iter();
    let others = others.map(|other| format!("node {}: {}", other.node, other.value));
    let others: Vec<String> = others.collect();
    match (setting_value(setting), others.join(", ")) {
        (Some(value), others) if others.is_empty() => value.to_owned(),
        (Some(value), others) => format!("{value} ({others} until it restarts)"),
        (None, others) if others.is_empty() => "unknown".to_owned(),
        (None, others) => others,
    }
}
