//! `holdfast man`: writes manual pages, for packages.

use std::path::PathBuf;

use clap::CommandFactory;
use holdfast_cli_lib::output::Failure;

use crate::Cli;

#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast man /usr/local/share/man/man1\n  holdfast man ./man1"
)]
pub struct Man {
    /// Output folder; created if missing
    folder: PathBuf,
}

impl Man {
    pub fn call(self) -> Result<(), Failure> {
        let failed = |cause| Failure::error(format!("{}: {cause}", self.folder.display()));
        std::fs::create_dir_all(&self.folder).map_err(failed)?;
        clap_mangen::generate_to(Cli::command(), &self.folder).map_err(failed)
    }
}
