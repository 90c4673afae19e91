//! Reports on a recorded test run: a summary in text, and a page with tables.
//!
//! A report needs only the folder of the test run, so it can be made again at any time. The page
//! loads nothing from elsewhere.

mod html;
mod proof;
mod summary;
mod timeline;

use std::io;
use std::path::Path;

use crate::checker::recorded::Records;
use crate::checker::test_run::TestRun;
use crate::checker::{self, RESULTS, Report};

pub use self::proof::proof_summary;
pub use self::summary::summary;

/// The file name of the page.
pub const PAGE: &str = "report.html";

/// Checks a folder and writes the verdicts and the failover times into it.
pub fn check(folder: &Path) -> io::Result<Report> {
    let report = checker::check_folder(folder);
    write_results(folder, &report)?;
    Ok(report)
}

fn write_results(folder: &Path, report: &Report) -> io::Result<()> {
    let mut text = serde_json::to_string_pretty(report)?;
    text.push('\n');
    std::fs::write(folder.join(RESULTS), text)?;
    std::fs::write(folder.join("failover.csv"), failover_csv(report))
}

/// Checks a folder and writes the page as well.
pub fn write(folder: &Path) -> io::Result<Report> {
    let recorded = Records::read(folder);
    let report = checker::check(&recorded);
    let test = TestRun::new(&recorded);
    write_results(folder, &report)?;
    std::fs::write(folder.join(PAGE), html::page(&test, &report))?;
    Ok(report)
}

fn failover_csv(report: &Report) -> String {
    let mut text = "t,fault,target,ms,group,next,leader_ms\n".to_owned();
    let ms = |us: u64| format!("{}.{:03}", us / 1000, us % 1000);
    for failover in &report.failovers {
        let cells = [
            failover.t.to_string(),
            failover.fault.clone(),
            failover.target.clone(),
            failover.first_step_us.map_or_default(ms),
            failover.group.to_string(),
            failover.next.clone(),
            ms(failover.leader_us),
        ];
        text.push_str(&cells.join(","));
        text.push('\n');
    }
    text
}
