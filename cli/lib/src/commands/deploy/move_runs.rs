//! `holdfast deploy move`: moves open runs to another version, if its code fits them.

use std::path::Path;

use holdfast::{Client, wire};
use holdfast_proto::resources::workflows::MovedRun;

use super::check::Accept;
use crate::{
    commands::run_id::{ids_in_file, with_hint, without_repeats},
    output::{self, Exit, Failure, Format},
    progress::Progress,
    terminal, words,
};

const RUNS_PER_REQUEST: usize = 500;
/// Runs listed before the confirmation.
const LISTED_MAX: usize = 3;

#[derive(clap::Args)]
pub struct MoveOptions {
    /// Move each run at its next fold, where only its state has to fit
    #[arg(long, conflicts_with = "accept")]
    at_fold: bool,
    #[command(flatten)]
    accept: Accept,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn move_runs(
    client: &Client,
    ids: Vec<String>,
    (name, version): (String, u32),
    options: &MoveOptions,
    format: Format,
) -> Result<(), Failure> {
    let ids = match ids.as_slice() {
        [stdin] if stdin == "-" => ids_in_file(Path::new(stdin))?,
        _ => ids,
    };
    let ids = without_repeats(ids);
    let target = format!("{name}@v{version}");
    if ids.len() > 1 {
        let first = words::first_names(&ids, LISTED_MAX);
        output::eprint(format!("move: {} runs to {target}: {first}", ids.len()));
        let check = format!("`holdfast deploy check {target}`");
        if !options.yes && !terminal::confirm_runs("move", ids.len(), &check)? {
            print(format, &[]);
            return Ok(());
        }
    }
    let (mut runs, mut error) = (Vec::new(), None);
    let progress = Progress::spinner("Moving runs");
    for part in ids.chunks(RUNS_PER_REQUEST) {
        let request = wire::MoveRunsRequest {
            name: name.clone(),
            version,
            run_ids: part.to_vec(),
            request_id: Client::request_id(),
            accept: Some(options.accept.to_wire()),
            at_fold: options.at_fold,
        };
        match client.move_runs(request).await {
            Ok(reply) => runs.extend(reply.runs),
            Err(cause) => {
                error = Some(Failure::from(cause));
                break;
            }
        }
        progress.set_message(format!("Moving runs: {} of {} done", runs.len(), ids.len()));
    }
    drop(progress);
    print(format, &runs);
    let refused = runs.iter().filter(|run| !run.code.is_empty()).count();
    let moved = words::count(runs.len() - refused, "run");
    output::eprint(if options.at_fold {
        format!("{moved} will move to {target} at the next fold")
    } else {
        format!("Moved {moved} to {target}")
    });
    if refused < runs.len() && entities_would_leave(client, &name, version).await {
        output::eprint(format!(
            "An entity takes the default version before each request. Set it with: holdfast deploy set {target}"
        ));
    }
    let first_refused = runs.iter().find(|run| !run.code.is_empty());
    match (error, first_refused) {
        (Some(error), _) => Err(error),
        (None, None) => Ok(()),
        (None, Some(first)) => {
            let exit = Exit::from_error_code(&first.code);
            let message = format!("{} did not move", words::count(refused, "run"));
            let failure = Failure::new(exit, message);
            if refused > 1 {
                return Err(failure);
            }
            Err(with_hint(client, &first.run_id, failure).await)
        }
    }
}

/// The table has the runs that have not moved, and the list of ids has the others.
fn print(format: Format, runs: &[wire::MovedRun]) {
    let is_listed = |run: &&wire::MovedRun| match format {
        Format::Table => !run.code.is_empty(),
        Format::Id => run.code.is_empty(),
        Format::Json | Format::Jsonl => true,
    };
    let listed: Vec<wire::MovedRun> = runs.iter().filter(is_listed).cloned().collect();
    if format == Format::Table && listed.is_empty() {
        return;
    }
    let header = ["RUN", "DID NOT MOVE BECAUSE"];
    output::print_resources::<MovedRun, _>(format, &header, &listed, |run| {
        vec![run.run_id.clone(), run.detail.clone()]
    });
}

/// Whether this version of an entity is not its default one. The hint is not worth an error.
async fn entities_would_leave(client: &Client, name: &str, version: u32) -> bool {
    let reply = client.list_workflows(wire::ListWorkflowsRequest {}).await;
    let workflows = reply.unwrap_or_default().workflows.into_iter();
    workflows
        .filter(|known| known.name == name && known.current != version)
        .flat_map(|workflow| workflow.versions)
        .any(|known| known.version == version && known.entity)
}
