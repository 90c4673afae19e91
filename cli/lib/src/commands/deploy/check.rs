//! `holdfast deploy check`: lists the open runs and stored values that the code of a version does not fit.

mod values;

use holdfast::{Client, wire};

use crate::{
    commands::diverging,
    output::{self, Exit, Failure, Format},
    progress::Progress,
    words,
};

#[derive(clap::Args)]
pub struct Accept {
    /// Let the code change this about the past of a run
    #[arg(
        long,
        value_enum,
        ignore_case = true,
        value_delimiter = ',',
        value_name = "CHANGES"
    )]
    accept: Vec<Change>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Change {
    /// Replies and views have other values
    Values,
    /// Fields of the folded state are not read, and get lost
    Fields,
    /// A refusal becomes a reply, or the reverse
    Outcomes,
}

impl Accept {
    pub(super) fn to_wire(&self) -> wire::AcceptedChanges {
        wire::AcceptedChanges {
            values: self.accept.contains(&Change::Values),
            fields: self.accept.contains(&Change::Fields),
            outcomes: self.accept.contains(&Change::Outcomes),
        }
    }
}

pub(crate) async fn check(
    client: &Client,
    (name, version): (String, u32),
    accept: &Accept,
    format: Format,
) -> Result<(), Failure> {
    let checked = format!("{name}@v{version}");
    let mut request = wire::CheckVersionRequest {
        name,
        version,
        page_token: String::new(),
        accept: Some(accept.to_wire()),
    };
    let (mut replayed, mut runs, mut changed_prompts) = (0, Vec::new(), Vec::new());
    let mut findings = values::Findings::default();
    let progress = Progress::spinner("Replaying open runs");
    let worker = loop {
        let mut page = client.check_version(request.clone()).await?;
        findings.take_from(&mut page);
        replayed += page.replayed;
        runs.extend(page.diverging);
        changed_prompts.extend(page.changed_prompts);
        progress.set_message(format!("Replaying open runs: {replayed} done"));
        if page.next_page_token.is_empty() {
            break page.worker;
        }
        request.page_token = page.next_page_token;
    };
    drop(progress);
    diverging::print(format, &runs);
    if let Some(first) = changed_prompts.first() {
        let count = words::count(changed_prompts.len(), "open run");
        output::eprint(format!(
            "{checked} changes a prompt in {count}, such as {first}; recorded answers stay, and only later calls use the new prompts"
        ));
    }
    let values_fit = findings.report(&checked);
    if runs.is_empty() {
        values_fit?;
        output::eprint(describe_fit(&checked, &request.name, replayed, &worker));
        return Ok(());
    }
    let advice = if super::has_handlers(client, &request.name, version).await? {
        "entities take a new version at once, so that version has to read their states; use `migrate` or `dropped`"
    } else {
        "let these finish with their own version"
    };
    let message = format!(
        "{checked} does not fit {} of {}; {advice}",
        runs.len(),
        words::count(usize::try_from(replayed).unwrap_or(usize::MAX), "open run")
    );
    Err(Failure::new(Exit::Conflict, message))
}

fn describe_fit(version: &str, workflow: &str, replayed: u64, worker: &str) -> String {
    let runs = match replayed {
        0 => return format!("{version} fits, because {workflow} has no open runs"),
        1 => "the only open run".to_owned(),
        _ => format!("all {replayed} open runs"),
    };
    format!("{version} fits {runs}, which worker {worker} has replayed")
}

#[cfg(test)]
mod tests {
    use super::describe_fit;

    #[test]
    fn a_version_fits_no_run_one_run_or_all_of_them() {
        let text = |replayed| describe_fit("order@v2", "order", replayed, "shop");
        assert_eq!(text(0), "order@v2 fits, because order has no open runs");
        let one = "order@v2 fits the only open run, which worker shop has replayed";
        assert_eq!(text(1), one);
        let all = "order@v2 fits all 2 open runs, which worker shop has replayed";
        assert_eq!(text(2), all);
    }
}
