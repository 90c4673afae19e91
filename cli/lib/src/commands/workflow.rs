//! `holdfast workflow`: shows what fails and how long steps take, and pauses and resumes all runs of a workflow.

mod errors;
mod history;

use holdfast::{Client, wire};
use holdfast_proto::shell;

use crate::{
    output::{self, Failure},
    settings::Globals,
};

#[derive(clap::Subcommand)]
pub enum Workflow {
    /// List the causes of errors, and the builds with which they began
    #[command(
        after_help = "Examples:\n  holdfast workflow errors\n  holdfast workflow errors order --all"
    )]
    Errors(errors::List),
    /// Say that the errors with one cause need no repair
    #[command(
        after_help = "Examples:\n  holdfast workflow mark order 5c1d0a7e93b2f648 expected\n  holdfast workflow mark order 5c1d0a7e93b2f648 none"
    )]
    Mark(errors::Mark),
    /// Show the durations and failures of its steps, and its builds
    #[command(
        after_help = "Examples:\n  holdfast workflow history order\n  holdfast workflow history order --last week -o json"
    )]
    History(history::History),
    /// Give its runs no workers except for undos; starts are kept
    #[command(
        after_help = "Examples:\n  holdfast workflow pause import\n  holdfast batch cancel --workflow import"
    )]
    Pause {
        /// Name of the workflow
        name: String,
    },
    /// Let its runs continue
    #[command(after_help = "Examples:\n  holdfast workflow resume import\n  holdfast deploy list")]
    Resume {
        /// Name of the workflow
        name: String,
    },
}

impl Workflow {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        let (name, paused) = match self {
            Self::Errors(list) => return list.call(&client, globals.output).await,
            Self::Mark(mark) => return mark.call(&client).await,
            Self::History(history) => return history.call(&client, globals.output).await,
            Self::Pause { name } => (name, true),
            Self::Resume { name } => (name, false),
        };
        let request = wire::SetPausedRequest {
            name: name.clone(),
            paused,
            request_id: Client::request_id(),
        };
        client.set_paused(request).await?;
        output::eprint(if paused {
            let operand = shell::operand(&name);
            format!(
                "Paused {name}. Steps that have begun will finish. Revert with: holdfast workflow resume {operand}"
            )
        } else {
            format!("Resumed {name}")
        });
        Ok(())
    }
}
