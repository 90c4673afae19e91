//! Finds runs by their id, or by a unique prefix of it for commands that only read, on a terminal.

use std::{collections::HashSet, io::Read, num::NonZeroU32, path::Path};

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, ClientError, Run, RunHistory};
use holdfast_proto::{json, names};

use super::completions::run_id_completer;
use crate::{
    output::{self, Exit, Failure},
    terminal, words,
};

/// How many runs are searched for a prefix.
const SEARCHED_MAX: usize = 10_000;
/// How many runs are searched for a hint beside an error.
const SEARCHED_FOR_HINT_MAX: usize = 1_000;
const PAGE_SIZE: u32 = 500;
const LISTED_MAX: usize = 5;

/// A run of any workflow.
pub type AnyRun = Run<serde_json::Value>;

/// For commands that only read.
#[derive(clap::Args)]
pub struct RunIdOrPrefix {
    /// Run id; on a terminal a unique prefix is enough
    #[arg(add = run_id_completer(), value_parser = NonEmptyStringValueParser::new())]
    id: String,
}

impl RunIdOrPrefix {
    pub async fn find(self, client: &Client) -> Result<AnyRun, Failure> {
        Ok(client.run_json(&expand(client, self.id).await?))
    }
}

/// For commands that can read the generation before a restart.
#[derive(clap::Args)]
pub struct Generation {
    /// Generation of the run: the current one, or the one before the last restart [default: the current one]
    #[arg(long = "generation", value_name = "NUMBER")]
    pub number: Option<NonZeroU32>,
}

impl Generation {
    pub fn of(&self, run: &AnyRun) -> RunHistory {
        run.history(self.number.map(NonZeroU32::get))
    }
}

/// For commands that change a run: a prefix might change the wrong one.
#[derive(clap::Args)]
pub struct FullRunId {
    /// Full run id
    #[arg(add = run_id_completer(), value_parser = NonEmptyStringValueParser::new())]
    pub id: String,
}

/// The only run id that begins with `typed`; `typed` itself if there is none.
async fn expand(client: &Client, typed: String) -> Result<String, Failure> {
    if !terminal::is_interactive() {
        return Ok(typed);
    }
    let status = client.run_json(&typed).status().await;
    if !matches!(status, Err(ClientError::NotFound(_))) {
        return Ok(typed); // The command itself reports any other error.
    }
    let (found, searched_all) = find_by_prefix(client, &typed, SEARCHED_MAX).await?;
    match found.as_slice() {
        [] => Ok(typed),
        [id] if searched_all => {
            output::eprint(format!("Using run {id}"));
            Ok(id.clone())
        }
        [id] => Err(Failure::usage(format!(
            "{typed} may stand for {id}, but there are more than {SEARCHED_MAX} runs; type the full id"
        ))),
        several => Err(Failure::usage(format!(
            "{typed} is ambiguous: {}; type more of the id",
            words::first_names(several, LISTED_MAX)
        ))),
    }
}

/// Adds runs with similar ids to a "not found" error.
pub(crate) async fn with_hint(client: &Client, typed: &str, failure: Failure) -> Failure {
    if failure.exit != Exit::NotFound {
        return failure;
    }
    let found = find_by_prefix(client, typed, SEARCHED_FOR_HINT_MAX).await;
    let (found, _) = found.unwrap_or_default();
    // If the run itself exists, the error is about something else.
    if found.is_empty() || found.iter().any(|id| id == typed) {
        return failure;
    }
    let similar = words::first_names(&found, LISTED_MAX);
    let message = format!("{}; did you mean {similar}?", failure.message);
    Failure::new(failure.exit, message)
}

/// The ids that begin with `prefix` in any letter case, newest run first, and whether all runs were searched.
pub(crate) async fn find_by_prefix(
    client: &Client,
    prefix: &str,
    searched_max: usize,
) -> Result<(Vec<String>, bool), ClientError> {
    let prefix = &*names::normalize(prefix);
    let mut runs = client.runs().page_size(PAGE_SIZE);
    let (mut found, mut searched) = (Vec::new(), 0);
    while searched < searched_max {
        let Some(page) = runs.page().await? else {
            return Ok((found, true));
        };
        searched += page.len();
        let ids = page.into_iter().map(|run| run.id);
        found.extend(ids.filter(|id| {
            let start = id.get(..prefix.len());
            start.is_some_and(|start| start.eq_ignore_ascii_case(prefix))
        }));
    }
    Ok((found, false))
}

/// The ids in a file, or in stdin for `-`.
pub fn ids_in_file(file: &Path) -> Result<Vec<String>, Failure> {
    let (name, bytes) = if file == Path::new("-") {
        let mut bytes = Vec::new();
        let read = std::io::stdin().read_to_end(&mut bytes);
        ("stdin".to_owned(), read.map(|_| bytes))
    } else {
        (file.display().to_string(), std::fs::read(file))
    };
    let ids = bytes.map_err(|cause| cause.to_string());
    let ids = ids.and_then(|bytes| ids_in(&bytes));
    ids.map_err(|why| Failure::usage(format!("{name}: {why}")))
}

/// The ids in a text with one on each line, as `holdfast run list -o id` prints them. The text may come from a file in any
/// encoding that editors use, and a line such as `# from Monday` is a comment.
fn ids_in(bytes: &[u8]) -> Result<Vec<String>, String> {
    let text = json::decode(bytes)?;
    let lines = (1..).zip(text.lines().map(str::trim));
    let ids = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with("# "));
    let ids = ids.map(|(number, id)| {
        let id = names::parse("a run id", id).map(String::from);
        id.map_err(|why| format!("line {number}: {why}"))
    });
    ids.collect()
}

/// Lists of several filters may name a run twice.
pub fn without_repeats(mut ids: Vec<String>) -> Vec<String> {
    let mut known = HashSet::new();
    ids.retain(|id| known.insert(id.clone()));
    ids
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_may_have_a_byte_order_mark_and_windows_line_ends() {
        let ids = ids_in(b"\xef\xbb\xbforder-1\r\norder-2\r\n\r\n");
        assert_eq!(ids.unwrap(), ["order-1", "order-2"]);
    }

    #[test]
    fn a_list_of_ids_may_have_comments_and_nothing_else_that_is_no_id() {
        let ids = ids_in(b"# from Monday\norder-1\n#2\n");
        assert_eq!(ids.unwrap(), ["order-1", "#2"]);
        let refused = ids_in(b"order-1\norder\t2\n").unwrap_err();
        assert!(refused.starts_with("line 2: a run id may"), "{refused}");
    }

    #[test]
    fn a_run_that_is_named_twice_counts_once() {
        let ids = ["order-2", "order-1", "order-2"].map(str::to_owned);
        assert_eq!(without_repeats(ids.to_vec()), ["order-2", "order-1"]);
    }
}
