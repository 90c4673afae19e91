//! `holdfast workflow errors` and `holdfast workflow mark`: the causes of errors that are left to repair.

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, wire};
use holdfast_proto::resources::errors::ErrorKind;

use crate::{
    output::{self, Failure, Format},
    time, words,
};

#[derive(clap::Args)]
pub struct List {
    /// Name of the workflow [default: all]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: Option<String>,
    /// Include the causes that are dismissed or expected
    #[arg(long)]
    all: bool,
}

impl List {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let workflow = self.name.unwrap_or_default();
        let reply = client.list_errors(wire::ListErrorsRequest { workflow });
        let reply = reply.await?;
        // Those without a cause are the earlier failures of runs that were restarted.
        let causes = reply.errors.into_iter().filter(|one| !one.cause.is_empty());
        let (shown, marked): (Vec<_>, Vec<_>) =
            causes.partition(|one| self.all || one.mark() == wire::CauseMark::Unspecified);
        let header = [
            "CAUSE", "WORKFLOW", "STEP", "RUNS", "SINCE", "BUILD", "ERROR",
        ];
        output::print_resources::<ErrorKind, _>(format, &header, &shown, cells);
        if !marked.is_empty() {
            let count = words::count(marked.len(), "cause");
            output::eprint(format!("Left out {count} with a mark; use --all"));
        }
        if !reply.complete {
            let count = reply.looked_at;
            output::eprint(format!("Only the newest {count} runs were examined"));
        }
        Ok(())
    }
}

fn cells(error: &wire::ErrorInfo) -> Vec<String> {
    let mark = match error.mark() {
        wire::CauseMark::Unspecified => "",
        wire::CauseMark::Dismissed => " (dismissed)",
        wire::CauseMark::Expected => " (expected)",
    };
    let build = match (error.build.as_str(), error.build_arrived_unix_ms) {
        ("", _) => "-".to_owned(),
        (build, 0) => build.to_owned(),
        (build, arrived) => format!("{build}, arrived {}", time::display(arrived)),
    };
    vec![
        error.cause.clone(),
        error.workflow.clone(),
        words::or_dash(&error.step),
        format!("{}{mark}", error.count),
        time::display(error.first_unix_ms),
        build,
        words::short_error("", &error.code, &error.message),
    ]
}

#[derive(clap::Args)]
pub struct Mark {
    /// Name of the workflow
    name: String,
    /// Key from `workflow errors`
    cause: String,
    /// What to say about its errors
    #[arg(ignore_case = true)]
    #[expect(clippy::struct_field_names, reason = "its name in the help")]
    mark: CauseMark,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum CauseMark {
    /// The errors until now need no repair
    Dismissed,
    /// Later errors need none either
    Expected,
    /// Remove the mark
    None,
}

impl Mark {
    pub async fn call(self, client: &Client) -> Result<(), Failure> {
        let (mark, done) = match self.mark {
            CauseMark::Dismissed => (
                wire::CauseMark::Dismissed,
                "is dismissed until its next error",
            ),
            CauseMark::Expected => (wire::CauseMark::Expected, "is expected"),
            CauseMark::None => (wire::CauseMark::Unspecified, "has no mark"),
        };
        let request = wire::MarkCauseRequest {
            workflow: self.name,
            cause: self.cause.clone(),
            mark: mark.into(),
            request_id: Client::request_id(),
        };
        client.mark_cause(request).await?;
        output::eprint(format!("Cause {} {done}", self.cause));
        Ok(())
    }
}
