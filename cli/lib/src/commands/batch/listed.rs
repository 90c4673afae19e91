//! Checks the runs that `--runs` lists, so that the preview and the command say the same about them.

use futures::{StreamExt, TryStreamExt, stream};
use holdfast::{Client, ClientError};

use super::{PRINTED_REFUSALS_MAX, is_refused_by_run};
use crate::{output, words};

/// Runs whose status is requested at the same time.
const CHECKED_AT_ONCE: usize = 32;

#[derive(Default)]
pub(super) struct Checked {
    /// The runs that exist, and that the change makes sense for.
    pub matching: Vec<String>,
    /// Each other run, with the reason.
    others: Vec<String>,
}

impl Checked {
    /// A filter finds only runs that match.
    pub(super) fn of_filter(matching: Vec<String>) -> Self {
        Self {
            matching,
            ..Self::default()
        }
    }

    pub(super) async fn of_list(
        client: &Client,
        batch: &holdfast::Batch,
        runs: &[String],
    ) -> Result<Self, ClientError> {
        let checks = stream::iter(runs).map(|id| why_not_matching(client, batch, id));
        let reasons: Vec<Option<String>> = checks.buffered(CHECKED_AT_ONCE).try_collect().await?;
        let mut checked = Self::default();
        for (id, reason) in runs.iter().zip(reasons) {
            match reason {
                None => checked.matching.push(id.clone()),
                Some(reason) => checked
                    .others
                    .push(format!("{id} does not match: {reason}")),
            }
        }
        Ok(checked)
    }

    /// Names the runs that do not match.
    pub(super) fn describe_others(&self) -> Vec<String> {
        let first = self.others.iter().take(PRINTED_REFUSALS_MAX);
        let mut lines: Vec<String> = first.cloned().collect();
        let more = self.others.len() - lines.len();
        if more > 0 {
            lines.push(format!("… and {more} more that do not match"));
        }
        lines
    }
}

async fn why_not_matching(
    client: &Client,
    batch: &holdfast::Batch,
    id: &str,
) -> Result<Option<String>, ClientError> {
    match client.run_json(id).status().await {
        Ok(status) if batch.fits(status) => Ok(None),
        Ok(status) => Ok(Some(format!("its status is {}", words::status(status)))),
        Err(ClientError::NotFound(_)) => Ok(Some("there is no such run".to_owned())),
        Err(error) if is_refused_by_run(&error) || matches!(error, ClientError::NotAllowed(_)) => {
            Ok(Some(output::one_line(error)))
        }
        Err(error) => Err(error),
    }
}
