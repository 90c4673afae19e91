//! `holdfast new`: creates a project with a workflow, a step, a worker and tests.

mod python;
mod rust;
mod sdk;
mod tarball;
mod typescript;
mod wheels;

use std::path::{Path, PathBuf};

use crate::output::{self, Exit, Failure};

const NAME_BYTES_MAX: usize = 64;
/// Where `make wheel` and `make npm` write in the source that this binary was built from.
const PACKAGES_OF_SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/package");

#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast new greeter\n  holdfast new greeter --sdk ~/holdfast/client\n  holdfast new greeter --git https://example.com/holdfast.git\n  holdfast new shop --lang python\n  holdfast new shop --lang ts"
)]
pub struct New {
    /// Project name; a folder of this name is created here
    name: String,
    /// Language of the project
    #[arg(long, value_enum, ignore_case = true, default_value = "rust")]
    lang: Language,
    /// Build with the Rust SDK in this folder (`client` in Holdfast's source) [default: that of this binary]
    #[arg(long, value_name = "DIR")]
    sdk: Option<PathBuf>,
    /// URL of Holdfast's git repository, to build with instead of a folder
    #[arg(long, value_name = "URL", conflicts_with = "sdk")]
    git: Option<String>,
    /// Wheel of Holdfast, for a project in Python; an installed program prefers its own [default: the one that `make wheel` has built]
    #[arg(long, value_name = "FILE")]
    wheel: Option<PathBuf>,
    /// npm package of Holdfast, for a project in TypeScript; an installed program prefers its own [default: the one that `make npm` has built]
    #[arg(long, value_name = "FILE")]
    tarball: Option<PathBuf>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Language {
    #[value(alias = "rs")]
    Rust,
    #[value(alias = "py", alias = "python3")]
    Python,
    #[value(name = "typescript", alias = "ts")]
    TypeScript,
}

struct Project {
    /// The path of each file in the folder of the project, with its text.
    files: Vec<(PathBuf, String)>,
    /// The path of each further file in the folder of the project, with that of its original.
    copies: Vec<(PathBuf, PathBuf)>,
    /// Says where the project gets Holdfast from.
    dependency: String,
    /// Says what is special about this machine, such as why the project would not work on another one.
    warning: Option<String>,
    /// Commands, each with its purpose.
    next_steps: Vec<(String, &'static str)>,
}

impl New {
    pub fn call(self) -> Result<(), Failure> {
        let name = self.name;
        let project = match self.lang {
            Language::Rust | Language::TypeScript if self.wheel.is_some() => Err(Failure::usage(
                "--wheel is for a project in Python; add --lang python",
            )),
            Language::Rust | Language::Python if self.tarball.is_some() => Err(Failure::usage(
                "--tarball is for a project in TypeScript; add --lang ts",
            )),
            Language::TypeScript if self.sdk.is_some() || self.git.is_some() => {
                Err(Failure::usage(
                    "--sdk and --git are for a project in Rust; one in TypeScript takes --tarball FILE, which `make npm` builds",
                ))
            }
            Language::Python if self.sdk.is_some() || self.git.is_some() => Err(Failure::usage(
                "--sdk and --git are for a project in Rust; one in Python takes --wheel FILE, which `make wheel` builds",
            )),
            Language::Rust => rust::project(&name, self.git, self.sdk),
            Language::Python => python::project(&name, self.wheel),
            Language::TypeScript => typescript::project(&name, self.tarball),
        }?;
        project.write(&name)?;
        output::eprint(format!("Created {name}, {}. Next:", project.dependency));
        project.print_next_steps();
        if let Some(warning) = &project.warning {
            output::eprint(format!("holdfast: warning: {warning}"));
        }
        Ok(())
    }
}

impl Project {
    fn write(&self, name: &str) -> Result<(), Failure> {
        let folder = Path::new(name);
        std::fs::create_dir(folder).map_err(|cause| match cause.kind() {
            std::io::ErrorKind::AlreadyExists => Failure::new(
                Exit::Conflict,
                format!("{name} already exists; choose another name"),
            ),
            _ => Failure::error(format!("{name}: {cause}")),
        })?;
        let prepare = |path: &Path| {
            let path = folder.join(path);
            std::fs::create_dir_all(path.parent().unwrap_or(folder)).map(|()| path)
        };
        for (path, text) in &self.files {
            std::fs::write(prepare(path)?, text)?;
        }
        for (path, original) in &self.copies {
            std::fs::copy(original, prepare(path)?)?;
        }
        Ok(())
    }

    fn print_next_steps(&self) {
        let lengths = self.next_steps.iter().map(|(command, _)| command.len());
        let width = lengths.max().unwrap_or_default();
        for (command, purpose) in &self.next_steps {
            output::eprint(format!("  {command:<width$}   # {purpose}"));
        }
    }
}

/// The folders with built packages: in the target folder that contains this binary, and in that of its source. The
/// unoptimized ones of `make demo-python` and `make demo-typescript` come last.
fn package_folders() -> impl Iterator<Item = PathBuf> {
    let binary = std::env::current_exe().ok();
    let folder = binary.as_deref().and_then(Path::parent);
    let optimized = folder.map(|folder| folder.with_file_name("package"));
    let unoptimized = folder.map(|folder| folder.join("package"));
    let folders = [optimized, Some(PACKAGES_OF_SOURCE.into()), unoptimized];
    folders.into_iter().flatten()
}

/// The step that starts a run on the folder of a project. `holdfast` is what has to be typed for this program.
fn start_a_run(holdfast: &str, name: &str) -> (String, &'static str) {
    let endpoint = format!("file:{name}/{name}-data");
    let command = format!("{holdfast} run start {name}-hello ada --wait --endpoints {endpoint}");
    (command, "start a run, in another terminal")
}

/// Whether a name needs no quotes in a shell and no escapes in code, and can begin the name of a workflow.
fn is_plain_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(is_allowed)
        && name.len() <= NAME_BYTES_MAX
}
