//! Reports the rows that start no run: the first ones on stderr, and all of them in a file.

use std::path::Path;

use super::plan::Refusal;
use crate::{
    commands::batch::PRINTED_REFUSALS_MAX,
    output::{self, Failure},
    words,
};

pub(super) struct Report<'a> {
    file: Option<&'a Path>,
}

impl<'a> Report<'a> {
    /// The report replaces an earlier one, because the command may be repeated. It must not replace the rows.
    pub(super) fn new(file: Option<&'a Path>, rows: &Path) -> Result<Self, Failure> {
        let existing = file.and_then(|file| file.canonicalize().ok());
        if existing.is_some() && existing == rows.canonicalize().ok() {
            return Err(Failure::usage(
                "--report names the file with the rows; choose another one",
            ));
        }
        Ok(Self { file })
    }

    pub(super) fn print(&self, refused: &[Refusal]) {
        for Refusal { line, why, .. } in refused.iter().take(PRINTED_REFUSALS_MAX) {
            output::eprint(output::one_line(format!("line {line} is refused: {why}")));
        }
        let more = refused.len().saturating_sub(PRINTED_REFUSALS_MAX);
        if more > 0 {
            let file = self.file.map(|file| file.display().to_string());
            let file = file.unwrap_or_else(|| "--report FILE".to_owned());
            output::eprint(format!("… and {more} more; {file} lists all refused rows"));
        }
    }

    pub(super) fn save(&self, refused: &[Refusal]) -> Result<(), Failure> {
        let Some(file) = self.file else {
            return Ok(());
        };
        write(file, refused).map_err(|cause| {
            let file = file.display();
            Failure::error(format!(
                "cannot write {file}: {cause}; choose another file with --report"
            ))
        })
    }
}

fn write(file: &Path, refused: &[Refusal]) -> csv::Result<()> {
    let mut refused: Vec<&Refusal> = refused.iter().collect();
    refused.sort_by_key(|refusal| refusal.line);
    let mut writer = csv::Writer::from_path(file)?;
    writer.write_record(["line", "id", "reason"])?;
    for Refusal { line, id, why } in refused {
        writer.write_record([&line.to_string(), id, why])?;
    }
    Ok(writer.flush()?)
}

/// Fails if rows were refused.
pub(super) fn verdict(refused: &[Refusal]) -> Result<(), Failure> {
    if refused.is_empty() {
        return Ok(());
    }
    Err(Failure::error(format!(
        "start: refused {}; after a correction, repeat the command with the whole file: no run starts twice",
        words::count(refused.len(), "row")
    )))
}
