//! `holdfast dead-letter`: lists, retries and discards the requests that entities have refused, or have sent in vain.

mod outcomes;

use std::{collections::BTreeMap, time::Duration};

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, ClientError, wire};
use holdfast_proto::{forms, resources::dead_letters};

use self::outcomes::Retries;
use super::{completions::run_id_completer, leftovers, listing::Limit};
use crate::{
    output::{self, Failure, Format, one_line, shell_operand, shell_word},
    progress::Progress,
    settings::Globals,
    terminal, time, words,
};

const IDS_PER_CALL: usize = 256;
/// Inputs of the largest size fit into a reply.
const PAGE_WITH_INPUTS: u32 = 10;

#[derive(clap::Subcommand)]
pub enum DeadLetter {
    /// List dead letters, by entity and in the order of their arrival
    #[command(
        after_help = "Examples:\n  holdfast dead-letter list\n  holdfast dead-letter list account-ada -o json"
    )]
    List(List),
    /// Queue dead letters again, behind all open requests, and print the outcomes of those with ids
    #[command(
        after_help = "Examples:\n  holdfast dead-letter retry account-ada salary-3\n  holdfast dead-letter retry --cause 5f0c…"
    )]
    Retry {
        #[command(flatten)]
        selection: Selection,
        /// Maximum time to wait for the outcomes
        #[arg(long, default_value = "5s", conflicts_with = "cause", value_parser = forms::duration)]
        within: Duration,
    },
    /// Make the refusals of dead letters final
    #[command(
        after_help = "Examples:\n  holdfast dead-letter discard account-ada click-2 click-3\n  holdfast dead-letter discard --cause 5f0c… --yes"
    )]
    Discard {
        #[command(flatten)]
        selection: Selection,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

#[derive(clap::Args)]
pub struct List {
    /// Only those of the entity with this full id
    #[arg(add = run_id_completer(), value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// Only those of this kind of entity
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    workflow: Option<String>,
    /// Only those with this cause
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    cause: Option<String>,
    /// Include inputs, and with -o json also tracebacks
    #[arg(long)]
    payloads: bool,
    #[command(flatten)]
    limit: Limit,
}

#[derive(clap::Args)]
pub struct Selection {
    /// The full id of the entity
    #[arg(required_unless_present = "cause", add = run_id_completer(), value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// The ids of its requests
    #[arg(required_unless_present = "cause", value_name = "REQUEST_ID", value_parser = NonEmptyStringValueParser::new())]
    request_ids: Vec<String>,
    /// All with this cause instead; a retry leaves out those from clients
    #[arg(long, value_name = "KEY", conflicts_with = "request_ids", value_parser = NonEmptyStringValueParser::new())]
    cause: Option<String>,
    /// Stored in the audit log
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

impl DeadLetter {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        match self {
            Self::List(list) => list.print(&client, globals.output).await,
            Self::Retry { selection, within } => {
                selection.retry(&client, within, globals.output).await
            }
            Self::Discard { selection, yes } => {
                if !yes && !selection.confirm_discard()? {
                    return Ok(());
                }
                selection
                    .change("Discarded", |request| client.discard_dead_letters(request))
                    .await
                    .map(drop)
            }
        }
    }
}

impl List {
    async fn print(self, client: &Client, format: Format) -> Result<(), Failure> {
        let mut request = wire::ListDeadLettersRequest {
            run_id: self.id.unwrap_or_default(),
            workflow: self.workflow.unwrap_or_default(),
            cause: self.cause.unwrap_or_default(),
            payloads: self.payloads,
            page_size: if self.payloads {
                PAGE_WITH_INPUTS
            } else {
                self.limit.page_size()
            },
            page_token: String::new(),
        };
        let mut letters = Vec::new();
        loop {
            let page = client.list_dead_letters(request.clone()).await?;
            letters.extend(page.dead_letters);
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() || self.limit.is_exceeded_by(letters.len()) {
                break;
            }
        }
        let has_more = self.limit.truncate(&mut letters);
        let header = [
            "REQUEST", "ENTITY", "NAME", "FROM", "REFUSED", "CODE", "RETRY", "INPUT",
        ];
        let columns = header.len() - usize::from(!self.payloads);
        let row = |letter: &wire::DeadLetter| cells(letter).into_iter().take(columns).collect();
        output::print_resources::<dead_letters::DeadLetter, _>(
            format,
            &header[..columns],
            &letters,
            row,
        );
        if has_more {
            self.limit.report_more();
        }
        if format == Format::Table {
            advice(&letters, self.payloads)
                .iter()
                .for_each(output::eprint);
        }
        Ok(())
    }
}

fn cells(letter: &wire::DeadLetter) -> Vec<String> {
    let sender = match (letter.sender_run_id.as_str(), letter.target_run_id.as_str()) {
        ("", _) => "a client".to_owned(),
        (sender, "") => sender.to_owned(),
        (_, target) => format!("itself, sent to {target}"),
    };
    vec![
        letter.request_id.clone(),
        letter.run_id.clone(),
        letter.name.clone(),
        sender,
        time::display(letter.refused_unix_ms),
        letter.refusal.clone().unwrap_or_default().code,
        if letter.automatic_retry {
            "with other code"
        } else {
            "by hand"
        }
        .to_owned(),
        crate::json::payload_text(&letter.input),
    ]
}

/// Each cause, with the commands for its dead letters.
fn advice(letters: &[wire::DeadLetter], payloads: bool) -> Vec<String> {
    let mut by_cause: BTreeMap<(&str, bool), Vec<&wire::DeadLetter>> = BTreeMap::new();
    for letter in letters {
        let is_sent = !letter.target_run_id.is_empty();
        by_cause
            .entry((&letter.cause, is_sent))
            .or_default()
            .push(letter);
    }
    let mut lines = Vec::new();
    for ((cause, is_sent), letters) in by_cause {
        let wire::DeadLetter {
            workflow,
            version,
            name,
            refusal,
            lasting_steps,
            ..
        } = letters[0];
        let wire::Failure { code, message } = refusal.clone().unwrap_or_default();
        let what = if is_sent {
            format!("has sent {name}, and no run has taken it")
        } else {
            format!("has refused {name}")
        };
        lines.push(one_line(format!(
            "{workflow}@v{version} {what}: [{code}] {message}"
        )));
        let mut add = |line: String| lines.push(format!("  {}", one_line(line)));
        if !lasting_steps.is_empty() {
            add(format!("not undone: {}", lasting_steps.join(", ")));
        }
        if is_sent {
            add("a retry sends it again".to_owned());
        } else {
            inheritance(&letters, payloads)
                .into_iter()
                .for_each(&mut add);
        }
        if letters
            .iter()
            .any(|letter| !letter.sender_run_id.is_empty() && !letter.automatic_retry)
        {
            add(format!(
                "to retry all sends once the cause is fixed: holdfast dead-letter retry --cause {cause}"
            ));
        }
        if let Some(letter) = letters
            .iter()
            .find(|letter| letter.sender_run_id.is_empty())
        {
            let operands = operands(&letter.run_id, &letter.request_id);
            add(format!(
                "to retry one that its client has not sent again: holdfast dead-letter retry {operands}"
            ));
            add(format!(
                "to discard it instead: holdfast dead-letter discard {operands}"
            ));
        }
    }
    lines
}

/// What a retry takes over and what it repeats, for the first of these dead letters that has leftovers.
fn inheritance(letters: &[&wire::DeadLetter], payloads: bool) -> Vec<String> {
    let mut inheriting = letters.iter().filter(|letter| !letter.leftovers.is_empty());
    let Some(first) = inheriting.next() else {
        return vec!["a retry runs the whole handler again".to_owned()];
    };
    let (id, run) = (&first.request_id, &first.run_id);
    let mut lines = vec![format!(
        "a retry of {id} at {run} takes over these leftovers, and repeats everything else:"
    )];
    for leftover in &first.leftovers {
        lines.push(format!("  {}", leftovers::describe(leftover)));
        if payloads {
            lines.push(format!("    input  {}", leftovers::input(&leftover.input)));
        }
    }
    if first.leftovers.len() >= leftovers::LISTED_MAX {
        lines.push("  there may be more".to_owned());
    }
    let others = inheriting.count();
    if others > 0 {
        let others = words::count(others, "more dead letter");
        lines.push(format!("to see the leftovers of {others}, add -o json"));
    }
    lines
}

/// An entity and one of its requests, as they can be copied into a shell.
fn operands(run: &str, id: &str) -> String {
    let dashes = if run.starts_with('-') || id.starts_with('-') {
        "-- "
    } else {
        ""
    };
    format!("{dashes}{} {}", shell_word(run), shell_word(id))
}

impl Selection {
    async fn retry(self, client: &Client, within: Duration, format: Format) -> Result<(), Failure> {
        let run = self.id.clone().unwrap_or_default();
        let call = |request| client.retry_dead_letters(request);
        if self.cause.is_none() {
            let retries = Retries::read(client, &run, &self.request_ids).await?;
            self.change("Retried", call).await?;
            retries.print_outcomes(within, format).await;
            return Ok(());
        }
        if self.change("Retried", call).await? > 0 {
            // The list has no filter for the cause, because another code gives a dead letter another one.
            let list = match run.as_str() {
                "" => "holdfast dead-letter list".to_owned(),
                run => format!("holdfast dead-letter list {}", shell_operand(run)),
            };
            output::eprint(format!(
                "Those that are refused again stay dead letters: {list}"
            ));
            output::eprint("Entities that wait for a person: holdfast run list --stuck");
        }
        Ok(())
    }

    fn confirm_discard(&self) -> Result<bool, Failure> {
        let Some(cause) = &self.cause else {
            return Ok(true);
        };
        if !terminal::is_interactive() {
            let check = format!("`holdfast dead-letter list --cause {}`", shell_word(cause));
            return Err(Failure::usage(format!(
                "this would discard all dead letters with this cause; check them with {check}, then confirm with --yes"
            )));
        }
        terminal::confirm("This will discard all dead letters with this cause. Continue?")
    }

    /// Returns how many dead letters were changed.
    async fn change<F>(
        self,
        done: &str,
        call: impl Fn(wire::ChangeDeadLettersRequest) -> F,
    ) -> Result<usize, Failure>
    where
        F: Future<Output = Result<wire::ChangeDeadLettersReply, ClientError>>,
    {
        let mut request = wire::ChangeDeadLettersRequest {
            run_id: self.id.unwrap_or_default(),
            cause: self.cause.unwrap_or_default(),
            reason: self.reason,
            ..Default::default()
        };
        let mut parts = self.request_ids.chunks(IDS_PER_CALL);
        let (mut changed, mut left) = (0, 0);
        let progress = Progress::spinner("Changing dead letters");
        loop {
            request.request_ids = parts.next().unwrap_or_default().to_vec();
            let reply = call(request.clone()).await?;
            changed += reply.changed as usize;
            left += reply.left_to_ids as usize;
            progress.set_message(format!("{done} {changed} dead letters"));
            request.page_token = reply.next_page_token;
            if request.page_token.is_empty() && parts.len() == 0 {
                break;
            }
        }
        drop(progress);
        output::eprint(format!("{done} {}", words::count(changed, "dead letter")));
        if changed < self.request_ids.len() {
            output::eprint("The other requests are no dead letters any more");
        }
        if left > 0 {
            output::eprint(format!(
                "Left out {left} from clients, which may have sent them again. Retry those by their ids"
            ));
        }
        Ok(changed)
    }
}
