//! `holdfast run state`, `replace-state` and `refuse`: read and repair an entity.

use clap::builder::NonEmptyStringValueParser;
use holdfast::Client;
use holdfast_proto::resources::{entities::EntityState, payload::Payload};

use super::print_payload;
use crate::{
    commands::run_id::{AnyRun, FullRunId, RunIdOrPrefix, with_hint},
    json,
    output::{self, Failure, Format},
    parse,
};

#[derive(clap::Subcommand)]
pub enum Entity {
    /// Print the state of an entity, and its revision
    #[command(
        after_help = "Examples:\n  holdfast run state account-ada > ada.json\n  holdfast run state account-ada -o json"
    )]
    State(RunIdOrPrefix),
    /// Replace the state of an entity, if it has not changed since it was read
    #[command(
        after_help = "Examples:\n  holdfast run state account-ada > ada.json\n  holdfast run replace-state account-ada @ada.json --revision 4711 --reason 'ticket 12'"
    )]
    ReplaceState {
        #[command(flatten)]
        run: FullRunId,
        /// The whole new state: JSON, @FILE, or - for stdin
        #[arg(allow_negative_numbers = true)]
        state: String,
        /// The revision that `holdfast run state` has printed
        #[arg(long)]
        revision: u64,
        /// Stored in the journal and the audit log
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        reason: String,
    },
    /// Refuse an open request of an entity, and undo its completed steps
    #[command(
        after_help = "Examples:\n  holdfast run requests account-ada\n  holdfast run refuse account-ada bill-17 --reason 'wrong amount'"
    )]
    Refuse {
        #[command(flatten)]
        run: FullRunId,
        /// The id of the request
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        request_id: String,
        /// The message for its caller, which is also stored in the audit log
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
    },
}

impl Entity {
    pub(super) async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let (id, repaired, message) = match self {
            Self::State(run) => return print_state(&run.find(client).await?, format).await,
            Self::ReplaceState {
                run: FullRunId { id },
                state,
                revision,
                reason,
            } => {
                let json = whole_state(&state).map_err(Failure::usage)?;
                let replaced = client
                    .run_json(&id)
                    .replace_state(&json, revision, &reason)
                    .await;
                let message = format!("Replaced the state of {id}");
                (id, replaced, message)
            }
            Self::Refuse {
                run: FullRunId { id },
                request_id,
                reason,
            } => {
                let run = client.run_json(&id);
                let lasting = lasting_steps_of(&run, &request_id).await;
                let refused = run.refuse_request(&request_id, &reason).await;
                let message = format!(
                    "{id} refuses request {request_id}, after any undos of its steps{lasting}"
                );
                (id, refused, message)
            }
        };
        if let Err(error) = repaired {
            return Err(with_hint(client, &id, error.into()).await);
        }
        output::eprint(message);
        Ok(())
    }
}

/// The end of the message about a refusal. The refusal itself reports an error.
async fn lasting_steps_of(run: &AnyRun, request: &str) -> String {
    let description = run.describe_without_large().await.unwrap_or_default();
    let is_in_progress = description
        .entity
        .as_ref()
        .is_some_and(|entity| entity.request_in_progress == request);
    let steps = super::show::lasting_steps(&description).filter(|_| is_in_progress);
    steps.map_or(String::new(), |steps| {
        output::escaped(&format!(
            ". These stay done, and its state does not show them: {steps}"
        ))
    })
}

/// Other commands take a plain word for a string. Here a file name without `@` would overwrite the state.
fn whole_state(typed: &str) -> Result<String, String> {
    if typed != "-"
        && !typed.starts_with('@')
        && let Err(why) = holdfast_proto::json::value(typed)
    {
        return Err(format!("{typed}: {why}; write @ before the name of a file"));
    }
    parse::json(typed)
}

/// Without `-o`, stdout gets only the state, so that it can be edited in a file.
async fn print_state(run: &AnyRun, format: Format) -> Result<(), Failure> {
    let stored = run.raw_state().await?;
    if format != Format::Table {
        output::print_item(format, run.id(), &json::Sorted(EntityState::from(stored)));
        return Ok(());
    }
    let id = run.id();
    match stored.parts.as_slice() {
        [] => output::eprint(format!(
            "{id} has its initial state, which only its workers know"
        )),
        [whole] if whole.first() != Some(&0) => {
            print_payload(Payload::from_stored(whole).text(), format);
        }
        _ => {
            return Err(Failure::error(format!(
                "the state of {id} is encoded; read it with a client that has the codec, or see its parts with -o json"
            )));
        }
    }
    output::eprint(format!("revision {}", stored.revision));
    Ok(())
}
