//! The command `jepsen sim`, which builds the program `jepsen-sim` and lets it simulate the core.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{self, Path, PathBuf};
use std::process::Command;

use super::{HARNESS_FAILED, print_error};

/// Simulate random histories from seeds, and check the core after each log entry
///
/// This first builds the simulator with cargo, from the sources that this program was built from.
#[derive(clap::Args)]
#[command(disable_help_flag = true)]
pub struct Sim {
    /// The options of the simulator, which `jepsen sim --help` lists
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<OsString>,
}

impl Sim {
    /// Replaces this process with the simulator, and returns only if that fails.
    pub fn run(&self) -> u8 {
        let cause = match build_simulator() {
            Ok(program) => Command::new(program).arg("core").args(&self.options).exec(),
            Err(cause) => cause,
        };
        print_error(&format!("cannot start the simulator: {cause}"));
        HARNESS_FAILED
    }
}

/// Builds `jepsen-sim`, with optimization if this program has it. A program that exists already could be older than the
/// sources, so cargo is always asked.
fn build_simulator() -> io::Result<PathBuf> {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let target = match std::env::var_os("CARGO_TARGET_DIR") {
        Some(folder) => path::absolute(folder)?,
        None => workspace.join("target"),
    };
    let mut cargo = Command::new("cargo");
    cargo
        .args(["build", "--bin", "jepsen-sim"])
        .current_dir(&workspace)
        .env("CARGO_TARGET_DIR", &target);
    let folder = if cfg!(debug_assertions) {
        // Libraries get the same features as in `scripts/build`, and are reused.
        cargo.args(["--workspace", "--all-features", "--test", "supervisor"]);
        "debug"
    } else {
        cargo.arg("--release");
        "release"
    };
    let status = cargo.status().map_err(|cause| {
        let workspace = workspace.display();
        io::Error::other(format!(
            "it needs cargo and the sources in {workspace}: {cause}"
        ))
    })?;
    if !status.success() {
        return Err(io::Error::other("it cannot be built; see the errors above"));
    }
    Ok(target.join(folder).join("jepsen-sim"))
}
