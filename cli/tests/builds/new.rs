//! A project created by `holdfast new` builds and runs, and its lints find forbidden calls in workflows.

use std::{
    path::{Path, PathBuf},
    process::{Child, Command},
    time::{Duration, Instant},
};

use crate::support::{CommandOutput, TIMEOUT, holdfast, root};

/// The project `greeter` in a temporary folder.
struct Project {
    folder: tempfile::TempDir,
    target: PathBuf,
}

impl Project {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let printed = [
            "Created greeter",
            "cargo run",
            "exists only on this machine",
        ];
        create_greeter(folder.path()).exits_with(0, &printed);
        // With the versions of this workspace, Cargo downloads nothing.
        let lock = root().join("Cargo.lock");
        std::fs::copy(lock, folder.path().join("greeter/Cargo.lock")).unwrap();
        let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
        let target = target.to_owned();
        Self { folder, target }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("greeter")
    }

    /// Checks the project with its dependencies and its lints. Unlike a build, this compiles nothing to machine code,
    /// which would take minutes.
    fn clippy(&self, args: &[&str]) -> CommandOutput {
        let mut cargo = plain_cargo();
        // The options of this workspace, so that Cargo reuses the dependencies that are already built.
        cargo
            .args(["clippy", "--offline"])
            .args(args)
            .args(["--config", "profile.dev.debug=false"])
            .env("CARGO_TARGET_DIR", &self.target)
            .current_dir(self.path());
        CommandOutput::of(&cargo.output().unwrap())
    }

    /// Asserts that the program and its tests are those of the example `template`, which Cargo builds and tests with
    /// this workspace. Its workflow and its queue have the names that they get in the project `greeter`.
    fn assert_equals_template(&self) {
        let template = Path::new(env!("CARGO_MANIFEST_DIR")).join("templates/rust");
        for name in ["main.rs", "tests.rs"] {
            let created = std::fs::read(self.path().join("src").join(name));
            assert_eq!(
                created.unwrap(),
                std::fs::read(template.join(name)).unwrap()
            );
        }
    }
}

/// Cargo without the variables that describe the package of this test. Build scripts of dependencies would run again
/// because of them.
fn plain_cargo() -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    for (name, _) in std::env::vars() {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(name);
        }
    }
    cargo
}

/// Builds examples of the SDK, and the host for those in Python. Cargo has done so already if it runs all tests.
pub fn build_examples(names: &[&str]) {
    let mut build = plain_cargo();
    build.args(["build", "--locked", "--workspace", "--all-features"]);
    build.args(["--bin", "holdfast-host"]);
    for name in names {
        build.args(["--example", name]);
    }
    CommandOutput::of(&build.output().unwrap()).exits_with(0, &[]);
}

fn create_greeter(folder: &Path) -> CommandOutput {
    let mut command = holdfast(&["new", "greeter"]);
    CommandOutput::of(&command.current_dir(folder).output().unwrap())
}

/// Kills the process on drop, even when a test fails.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

#[test]
fn a_new_project_builds_and_runs_without_a_server() {
    let project = Project::new();
    project.clippy(&[]).exits_with(0, &[]);
    project.assert_equals_template();
    build_examples(&["template"]);
    // This is what `cargo run` does.
    let config = std::fs::read_to_string(project.path().join(".cargo/config.toml")).unwrap();
    let config: toml_edit::DocumentMut = config.parse().unwrap();
    let endpoints = config["env"]["HOLDFAST_ENDPOINTS"].as_str().unwrap();
    let worker = Command::new(project.target.join("debug/examples/template"))
        .env("HOLDFAST_ENDPOINTS", endpoints)
        .env("HOLDFAST_BIN", env!("CARGO_BIN_EXE_holdfast"))
        .current_dir(project.path())
        .spawn();
    let _worker = KillOnDrop(worker.unwrap());
    let call = |line: &str| {
        let mut command = holdfast(&["--endpoints", "file:greeter/greeter-data"]);
        command.args(line.split(' ')).current_dir(&project.folder);
        CommandOutput::of(&command.output().unwrap())
    };
    let deadline = Instant::now() + TIMEOUT;
    while call("deploy list -o id").stdout != "greeter-hello@v1\n" {
        assert!(Instant::now() < deadline, "the worker has not registered");
        std::thread::sleep(Duration::from_millis(50));
    }
    let run = call("run start greeter-hello ada --wait");
    run.exits_with(0, &[]);
    assert_eq!(run.stdout, "\"hello, ada, a second later\"\n");
    // The node ends when the folder of the project is deleted.
}

/// That they pass without a node is tested with the example, as `three_days_pass_in_milliseconds` and
/// `hello_greets_by_name`.
#[test]
fn the_tests_of_a_new_project_compile_and_are_those_of_the_template() {
    let project = Project::new();
    project.assert_equals_template();
    project.clippy(&["--tests"]).exits_with(0, &[]);
}

#[test]
fn the_lints_of_a_new_project_find_a_clock_in_a_workflow() {
    let project = Project::new();
    project.clippy(&[]).exits_with(0, &[]);
    let main = project.path().join("src/main.rs");
    let code = std::fs::read_to_string(&main).unwrap();
    let clock = "let greeting = format!(\"{:?}\", std::time::SystemTime::now());\n";
    let (before, after) = code.split_once("    Ok(format!").unwrap();
    std::fs::write(&main, format!("{before}    {clock}    Ok(format!{after}")).unwrap();
    project
        .clippy(&[])
        .exits_with(0, &["disallowed method", "use cx.now()"]);
}

#[test]
fn a_project_can_depend_on_a_git_repository() {
    let folder = tempfile::tempdir().unwrap();
    let new = |args: &[&str]| {
        let mut command = holdfast(&["new", "greeter", "--git", "https://example.com/holdfast"]);
        command.args(args).current_dir(folder.path());
        CommandOutput::of(&command.output().unwrap())
    };
    new(&["--sdk", "."]).exits_with(2, &["cannot be used with"]);
    new(&[]).exits_with(0, &["SDK in https://example.com/holdfast"]);
    let manifest = std::fs::read_to_string(folder.path().join("greeter/Cargo.toml")).unwrap();
    let dependency = "holdfast = { git = 'https://example.com/holdfast' }\n";
    assert!(manifest.contains(dependency), "{manifest}");
}

#[test]
fn new_does_not_change_a_folder_that_already_exists() {
    let project = Project::new();
    let manifest = project.path().join("Cargo.toml");
    let before = std::fs::read(&manifest).unwrap();
    create_greeter(project.folder.path()).exits_with(8, &["greeter already exists"]);
    assert_eq!(std::fs::read(&manifest).unwrap(), before);
}

/// `scripts/try/wheels` types the printed commands, with a real wheel.
#[test]
fn a_python_project_has_its_own_names_and_its_own_copies_of_the_wheels() {
    let folder = tempfile::tempdir().unwrap();
    let wheel = "a \"#1\"/holdfast-0.2.0-py3-none-any.whl";
    std::fs::create_dir(folder.path().join("a \"#1\"")).unwrap();
    std::fs::write(folder.path().join(wheel), "the package").unwrap();
    let server = wheel.replace("holdfast-", "holdfast_server-");
    std::fs::write(folder.path().join(server), "the server").unwrap();
    let mut new = holdfast(&["new", "My-Shop", "--lang", "PY", "--wheel", wheel]);
    CommandOutput::of(&new.current_dir(&folder).output().unwrap())
        .exits_with(0, &["Created My-Shop", "python My-Shop/my_shop.py"]);
    let assert_contains = |name: &str, part: &str| {
        let text = std::fs::read_to_string(folder.path().join("My-Shop").join(name)).unwrap();
        assert!(text.contains(part) && !text.contains("greeter"), "{text}");
    };
    assert_contains("my_shop.py", "name=\"My-Shop-hello\"");
    assert_contains("my_shop.py", "queue=\"My-Shop-greetings\"");
    assert_contains("test_my_shop.py", "from my_shop import");
    for (package, content) in [
        ("holdfast", "the package"),
        ("holdfast_server", "the server"),
    ] {
        let copy = format!("wheels/{package}-0.2.0-py3-none-any.whl");
        assert_contains(&copy, content);
        assert_contains(
            "pyproject.toml",
            &format!("\"{package} @ {{root:uri}}/{copy}\""),
        );
    }
}

/// `scripts/try/npm` types the printed commands, with a real tarball.
#[test]
fn a_typescript_project_has_its_own_names_and_its_own_copy_of_the_tarball() {
    let folder = tempfile::tempdir().unwrap();
    let tarball = "holdfast-0.2.0.tgz";
    std::fs::write(folder.path().join(tarball), "the package").unwrap();
    let mut new = holdfast(&["new", "My-Shop", "--lang", "ts", "--tarball", tarball]);
    new.env("PATH", folder.path()); // without Node.js
    CommandOutput::of(&new.current_dir(&folder).output().unwrap())
        .exits_with(0, &["Created My-Shop", "npm --prefix My-Shop start"]);
    let read = |name: &str| std::fs::read_to_string(folder.path().join("My-Shop").join(name));
    for (name, part) in [
        ("workflows.ts", "\"My-Shop-hello\""),
        ("main.ts", "\"My-Shop-greetings\""),
        ("vendor/holdfast-0.2.0.tgz", "the package"),
    ] {
        let text = read(name).unwrap();
        assert!(text.contains(part) && !text.contains("greeter"), "{text}");
    }
    let manifest: serde_json::Value = serde_json::from_str(&read("package.json").unwrap()).unwrap();
    assert_eq!(manifest["name"], "my-shop");
    assert_eq!(manifest["scripts"]["start"], "exec node main.ts");
    let dependency = &manifest["dependencies"]["holdfast"];
    assert_eq!(dependency, "file:vendor/holdfast-0.2.0.tgz");
}

#[test]
fn a_project_that_could_not_work_is_refused_and_leaves_no_folder() {
    let folder = tempfile::tempdir().unwrap();
    for (arguments, message) in [
        ("json --lang python", "such as my-json"),
        ("shop --lang cobol", "rust, python, typescript"),
        ("shop --lang python --wheel gone.whl", "gone.whl: No such"),
        ("shop --lang python --wheel .", "not a wheel of Holdfast"),
        ("shop --lang python --sdk .", "takes --wheel FILE"),
        ("shop --wheel gone.whl", "add --lang python"),
        ("Holdfast --lang ts", "such as my-Holdfast"),
        ("../up --lang ts", "invalid project name"),
        ("shop --lang ts --tarball gone.tgz", "gone.tgz: No such"),
        ("shop --lang ts --tarball .", "not the tarball of Holdfast"),
        ("shop --lang ts --git URL", "takes --tarball FILE"),
        ("shop --tarball gone.tgz", "add --lang ts"),
    ] {
        let mut new = holdfast(&["new"]);
        new.args(arguments.split(' ')).current_dir(&folder);
        CommandOutput::of(&new.output().unwrap()).exits_with(2, &[message]);
    }
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 0);
}
