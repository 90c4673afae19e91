//! Completes run ids for a shell.

use std::{ffi::OsStr, time::Duration};

use clap::{Args, Command, FromArgMatches};
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate};

use super::run_id::find_by_prefix;
use crate::{
    parse,
    runtime::block_on,
    settings::{Flags, Settings},
};

/// Without an answer in time the shell completes nothing.
const TIMEOUT: Duration = Duration::from_secs(1);
const SEARCHED_MAX: usize = 1_000;
const CANDIDATES_MAX: usize = 50;

pub fn run_id_completer() -> ArgValueCompleter {
    ArgValueCompleter::new(|typed: &OsStr| {
        let typed = typed.to_string_lossy();
        let ids = block_on(async { Ok(find(&typed).await.unwrap_or_default()) });
        let ids = ids.unwrap_or_default().into_iter().take(CANDIDATES_MAX);
        ids.map(CompletionCandidate::new).collect()
    })
}

/// Run ids of the cluster that the environment and the profile name. Flags of the line being typed are not known here.
async fn find(prefix: &str) -> Option<Vec<String>> {
    let command = Flags::augment_args(Command::new("holdfast"));
    let matches = parse::without_variables(command, OsStr::is_empty)
        .try_get_matches_from(["holdfast"])
        .ok()?;
    let flags = Flags::from_arg_matches(&matches).ok()?;
    let globals = Settings::load(&flags, &matches).ok()?.globals();
    let client = super::client(&globals).await.ok()?;
    let search = find_by_prefix(&client, prefix, SEARCHED_MAX);
    let (ids, _) = tokio::time::timeout(TIMEOUT, search).await.ok()?.ok()?;
    Some(ids)
}
