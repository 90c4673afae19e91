//! `holdfast cluster init --from-restore`: forms a cluster from restored nodes, after it has shown which steps run again.

use holdfast::{Client, wire};

use crate::{
    commands::step,
    output::{self, Exit, Failure, Format},
    terminal, time, words,
};

/// The default of `--name`, which stands for the name of the old cluster here.
const DEFAULT_NAME: &str = "holdfast";

pub(crate) async fn form(
    client: &Client,
    init: wire::InitRequest,
    is_confirmed: bool,
    format: Format,
) -> Result<wire::InitReply, Failure> {
    let restored = client.restored(wire::RestoredRequest {}).await?;
    // Without a backup the node either refuses the call, or has done it before.
    if !restored.backup.is_empty() {
        describe(&restored, format);
        if !is_confirmed {
            confirm(&restored)?;
        }
    }
    let name = Some(init.name).filter(|name| name != DEFAULT_NAME);
    let request = wire::FormRestoredRequest {
        name: name.unwrap_or_default(),
        members: init.members,
    };
    Ok(client.form_restored(request).await?)
}

fn describe(restored: &wire::RestoredReply, format: Format) {
    let until = time::rfc3339(restored.until_unix_ms).unwrap_or_default();
    output::eprint(format!(
        "Backup {} of cluster {} has everything up to {until}, with {}",
        restored.backup,
        restored.cluster,
        count(restored.open_runs, "open run"),
    ));
    if restored.steps_total == 0 {
        output::eprint("No step was in progress then");
        return;
    }
    output::eprint(format!(
        "{} in progress then. If the old cluster has executed them since, they run again:",
        match restored.steps_total {
            1 => "1 step was".to_owned(),
            steps => format!("{steps} steps were"),
        }
    ));
    step::print(format, &restored.steps);
    let listed = restored.steps.len() as u64;
    if listed < restored.steps_total {
        output::eprint(format!(
            "and {} more, which `holdfast step list` shows afterwards",
            restored.steps_total - listed
        ));
    }
}

fn count(number: u64, noun: &str) -> String {
    words::count(usize::try_from(number).unwrap_or(usize::MAX), noun)
}

fn confirm(restored: &wire::RestoredReply) -> Result<(), Failure> {
    if !terminal::is_interactive() {
        return Err(Failure::usage(
            "forming the cluster lets the runs of the backup continue; make sure that the old cluster is stopped, and add --yes",
        ));
    }
    let question = format!(
        "Is the old cluster stopped, and may {} continue?",
        count(restored.open_runs, "run")
    );
    if terminal::confirm(&question)? {
        return Ok(());
    }
    Err(Failure::new(Exit::GaveUp, "")) // the user knows why
}
