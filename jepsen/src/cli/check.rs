//! `jepsen check STORE` and `jepsen report STORE`: judge a stored test run again, from its files alone.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use holdfast_jepsen::bank::BOOKS;
use holdfast_jepsen::checker::Report;
use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::report;

use super::bank::print_audit;
use super::{HARNESS_FAILED, print_error, print_line, print_results};

#[derive(Debug, clap::Args)]
pub struct CheckArgs {
    /// The folder of a test run, e.g. store/latest
    pub store: PathBuf,
}

/// Runs the checkers and writes `results.json`, or audits the books of a bank.
pub fn check(args: &CheckArgs) -> ExitCode {
    if args.store.join(BOOKS).exists() {
        return ExitCode::from(print_audit(&args.store));
    }
    print_verdict(&args.store, report::check(&args.store))
}

/// Runs the checkers, and writes the page of the report as well.
pub fn report(args: &CheckArgs) -> ExitCode {
    let code = print_verdict(&args.store, report::write(&args.store));
    let page = args.store.join(report::PAGE);
    print_line(&format!("report: {}", page.display()));
    code
}

fn print_verdict(folder: &Path, report: io::Result<Report>) -> ExitCode {
    match report {
        Ok(report) => {
            print_results(&report::summary(&Records::read(folder), &report));
            ExitCode::from(report.overall.exit_code())
        }
        Err(cause) => {
            print_error(&format!("cannot write to {}: {cause}", folder.display()));
            ExitCode::from(HARNESS_FAILED)
        }
    }
}
