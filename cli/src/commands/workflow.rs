//! `holdfast workflow`: pauses and resumes all runs of a workflow.

use holdfast::{Client, wire};
use holdfast_proto::shell;

use crate::{
    output::{self, Failure},
    settings::Globals,
};

#[derive(clap::Subcommand)]
pub enum Workflow {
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
        let (name, paused) = match self {
            Self::Pause { name } => (name, true),
            Self::Resume { name } => (name, false),
        };
        let request = wire::SetPausedRequest {
            name: name.clone(),
            paused,
            request_id: Client::request_id(),
        };
        super::client(globals).await?.set_paused(request).await?;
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
