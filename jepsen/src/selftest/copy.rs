//! Copies the workspace, plants all bugs in the copy, and builds its programs.
//!
//! The copy keeps its place, and files that have not changed are not written again. So cargo
//! compiles only what has changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs, io,
    path::{self, Path, PathBuf},
    process::{Command, Stdio},
};

use serde::Deserialize;

use super::table::{FOLDER, Table, Test};

/// Files by their path in the workspace.
type Files = BTreeMap<PathBuf, Vec<u8>>;

#[derive(Debug)]
pub struct PlantedCopy {
    sources: PathBuf,
    target: PathBuf,
}

/// A test program as `cargo test` describes it in JSON.
#[derive(Debug, Deserialize)]
pub struct TestProgram {
    manifest_path: PathBuf,
    target: Target,
    pub executable: PathBuf,
}

#[derive(Debug, Deserialize)]
struct Target {
    name: String,
}

impl TestProgram {
    /// Whether the program contains this test.
    pub fn has(&self, test: &Test) -> bool {
        let manifest = Path::new(&test.package).join("Cargo.toml");
        self.target.name == test.program && self.manifest_path.ends_with(manifest)
    }

    /// The folder in which cargo runs the program.
    pub fn folder(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(&self.manifest_path)
    }
}

impl PlantedCopy {
    /// Makes the copy in the target folder of the workspace.
    pub fn create(workspace: &Path, table: &Table) -> Result<Self, String> {
        let target = match env::var_os("CARGO_TARGET_DIR") {
            Some(folder) => PathBuf::from(folder),
            None => workspace.join("target"),
        };
        let target = path::absolute(target.join("selftest"))
            .map_err(|cause| format!("cannot find the target folder: {cause}"))?;
        let copy = Self {
            sources: target.join("workspace"),
            target,
        };
        let mut files = read_sources(workspace)?;
        plant_bugs(&mut files, table)?;
        copy.write(&files)
            .map_err(|cause| format!("cannot write to {}: {cause}", copy.sources.display()))?;
        Ok(copy)
    }

    fn write(&self, files: &Files) -> io::Result<()> {
        fs::create_dir_all(&self.sources)?;
        self.remove_old_files(&self.sources, files)?;
        for (name, content) in files {
            let path = self.sources.join(name);
            if fs::read(&path).is_ok_and(|existing| existing == *content) {
                continue;
            }
            if let Some(folder) = path.parent() {
                fs::create_dir_all(folder)?;
            }
            fs::write(&path, content)?;
        }
        Ok(())
    }

    /// Removes files that are no longer in the workspace.
    fn remove_old_files(&self, folder: &Path, files: &Files) -> io::Result<()> {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let path = entry.path();
            if entry.file_type()?.is_dir() {
                self.remove_old_files(&path, files)?;
            } else if path
                .strip_prefix(&self.sources)
                .is_ok_and(|name| !files.contains_key(name))
            {
                fs::remove_file(&path)?;
            }
        }
        Ok(())
    }

    /// Builds `jepsen-sim`, which simulates the core and whole clusters.
    pub fn build_simulator(&self) -> Result<PathBuf, String> {
        let target = self.target.join("sim");
        let mut cargo = self.cargo();
        cargo
            .args(["build", "--profile", "sim", "-p", "holdfast-sim"])
            .args(["--bin", "jepsen-sim"])
            .env("CARGO_TARGET_DIR", &target)
            .env("RUSTFLAGS", "--cfg holdfast_sim --cfg tokio_unstable");
        build(cargo)?;
        Ok(target.join("sim/jepsen-sim"))
    }

    /// Builds `holdfast` with failpoints, and with a clock that tests can move.
    pub fn build_holdfast(&self) -> Result<PathBuf, String> {
        let mut cargo = self.cargo();
        cargo.args(["build", "--workspace", "--all-features"]);
        // With a test among the targets, Cargo chooses the same features of dependencies as for all tests, and reuses
        // them.
        cargo.args(["--bin", "holdfast", "--test", "supervisor"]);
        build(cargo)?;
        Ok(self.target.join("debug/holdfast"))
    }

    /// Builds the test programs that contain these tests.
    pub fn build_tests(&self, tests: &[&Test]) -> Result<Vec<TestProgram>, String> {
        let mut cargo = self.cargo();
        cargo.args(["test", "--no-run", "--workspace", "--all-features"]);
        cargo.args(["--message-format", "json-render-diagnostics"]);
        let names: BTreeSet<&str> = tests.iter().map(|test| test.program.as_str()).collect();
        for name in names {
            cargo.args(["--test", name]);
        }
        let messages = build(cargo)?;
        // Messages about anything else than a program have no `executable` and are skipped.
        let programs = messages
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok());
        Ok(programs.collect())
    }

    fn cargo(&self) -> Command {
        let mut cargo = Command::new("cargo");
        cargo
            .current_dir(&self.sources)
            .env("CARGO_TARGET_DIR", &self.target);
        // A debug assertion would stop many bugs before the invariant that has to prove itself.
        for profile in ["dev", "sim"] {
            let setting =
                format!("profile.{profile}.package.holdfast-scheduler.debug-assertions=false");
            cargo.args(["--config", &setting]);
        }
        cargo
    }
}

/// Runs cargo and returns its standard output. Its progress and errors are printed.
fn build(mut cargo: Command) -> Result<String, String> {
    let output = cargo
        .stdin(Stdio::null())
        .stderr(Stdio::inherit())
        .output()
        .map_err(|cause| format!("cannot run cargo: {cause}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err("the copy with the planted bugs cannot be built; see the errors above".to_owned())
    }
}

/// Reads all files of the workspace that git tracks or would track.
fn read_sources(workspace: &Path) -> Result<Files, String> {
    let output = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others"])
        .arg("--exclude-standard")
        .current_dir(workspace)
        .stderr(Stdio::inherit())
        .output()
        .map_err(|cause| format!("cannot run git: {cause}"))?;
    if !output.status.success() {
        let workspace = workspace.display();
        return Err(format!("git cannot list the files of {workspace}"));
    }
    let names = String::from_utf8_lossy(&output.stdout);
    let mut files = Files::new();
    for name in names.split_terminator('\0') {
        match fs::read(workspace.join(name)) {
            Ok(content) => drop(files.insert(name.into(), content)),
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => {} // deleted, but not committed
            Err(cause) if cause.kind() == io::ErrorKind::IsADirectory => {} // a link to a folder
            Err(cause) => return Err(format!("cannot read {name}: {cause}")),
        }
    }
    Ok(files)
}

/// Makes all changes of the table, and adds the module `planted` to each crate that they concern.
fn plant_bugs(files: &mut Files, table: &Table) -> Result<(), String> {
    let module = text_of(files, &format!("{FOLDER}/planted.rs"))?;
    let mut packages = BTreeSet::new();
    for file in table.files() {
        let planted = table.plant(file, &text_of(files, file)?)?;
        files.insert(file.into(), planted.into_bytes());
        let (package, _) = file
            .split_once("/src/")
            .ok_or_else(|| format!("{file} is not a source file of a crate"))?;
        packages.insert(package);
    }
    for package in packages {
        let root = format!("{package}/src/lib.rs");
        let planted = text_of(files, &root)? + "\npub mod planted;\n";
        files.insert(root.into(), planted.into_bytes());
        let file = format!("{package}/src/planted.rs");
        files.insert(file.into(), module.clone().into_bytes());
    }
    Ok(())
}

fn text_of(files: &Files, name: &str) -> Result<String, String> {
    let content = files
        .get(Path::new(name))
        .ok_or_else(|| format!("{name} is not in the workspace"))?;
    String::from_utf8(content.clone()).map_err(|cause| format!("{name}: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_are_read_without_links_to_folders() {
        let workspace = tempfile::tempdir().unwrap();
        let workspace = workspace.path();
        fs::create_dir(workspace.join("folder")).unwrap();
        fs::write(workspace.join("folder/file"), "text").unwrap();
        std::os::unix::fs::symlink("folder", workspace.join("link")).unwrap();
        let git = Command::new("git").arg("init").arg(workspace).output();
        assert!(git.unwrap().status.success());

        let expected = Files::from([("folder/file".into(), b"text".to_vec())]);
        assert_eq!(read_sources(workspace), Ok(expected));
    }
}
