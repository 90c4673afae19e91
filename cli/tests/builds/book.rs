//! The commands in the quickstart and the tutorial print what these pages show, and the recipes in docs/workflows work.
//!
//! The commands are typed into real shells. Whether the command lines on other pages parse is tested in
//! `cli/src/snippets.rs`.

use std::{
    fs::File,
    io::Write,
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, Stdio},
    time::{Duration, Instant, SystemTime},
};

use holdfast_local::cluster::{WITHOUT_DISK_MARKS, claim_ports};

use crate::{new::build_examples, support::root};

/// Long enough for a slow machine, and for a lease to expire.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(50);
/// How long a worker may take to print the consequence of a command before the command is typed again.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// The examples that are started with `cargo run --example NAME`.
const EXAMPLES: [&str; 9] = [
    "hello",
    "order",
    "recipes",
    "children",
    "gallery",
    "render",
    "transcript",
    "versions",
    "payments",
];
/// For each example whose workers run until they are stopped: how it starts, a run of it, a question about this run,
/// and a part of the answer.
const WORKERS: [[&str; 4]; 6] = [
    [
        "cargo run --example children &",
        r#"holdfast run start split-order '["Bonn","Kiel"]' --id parcels"#,
        "holdfast run show parcels",
        "parcels~shipment",
    ],
    [
        "cargo run --example gallery &",
        "holdfast run start gallery 300 --id photos",
        "holdfast run list --workflow gallery --status completed -o id",
        "photos",
    ],
    [
        "TMPDIR=$PWD cargo run --example render &", // its jobs are files
        "holdfast run start film sunrise --id film",
        "holdfast run show film",
        "· saved",
    ],
    [
        "cargo run --example transcript &",
        "holdfast run start transcript 9 --id words",
        "holdfast run list --workflow transcript --status completed -o id",
        "words",
    ],
    [
        "cargo run --example versions &",
        "holdfast deploy set subscription@v1 && holdfast run start subscription ada --id subscriber",
        "holdfast deploy move subscriber subscription@v2",
        "Moved 1 run to subscription@v2",
    ],
    [
        "cargo run --example payments &",
        "holdfast run start pay order-7 --id payment",
        "holdfast run list --workflow pay --status completed -o id",
        "payment",
    ],
];
/// Replaces `cargo`, because the examples are already built, and kills all background jobs when the shell exits.
const PRELUDE: &str = r#"cargo() { exec "$EXAMPLES/$3"; }
trap 'kill -9 $(jobs -p)' EXIT"#;

/// A command on a page, and the output that the page shows below it.
#[derive(Debug, PartialEq)]
struct Example {
    line: usize,
    command: String,
    output: Vec<String>,
}

/// The examples in the `console` blocks of a page.
fn parse_page(page: &str) -> Vec<Example> {
    let (mut examples, mut is_console) = (Vec::<Example>::new(), false);
    for (line, text) in (1..).zip(page.lines()) {
        if text.starts_with("```") {
            is_console = text == "```console";
        } else if let Some(command) = text.strip_prefix("$ ").filter(|_| is_console) {
            examples.push(Example {
                line,
                command: command.to_owned(),
                output: Vec::new(),
            });
        } else if let Some(last) = examples.last_mut()
            && is_console
            && !text.is_empty()
        {
            last.output.push(text.to_owned());
        }
    }
    examples
}

/// Replaces every word that contains a digit, since ids, times and ports differ each time.
fn mask_numbers(line: &str) -> String {
    let words = line.split_whitespace().map(|word| {
        if word.contains(|c: char| c.is_ascii_digit()) {
            "#"
        } else {
            word
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// The folder and the ports with which the commands of a page are executed.
struct Setup {
    folder: tempfile::TempDir,
    /// Each port of the pages, with the free port that replaces it.
    ports: Vec<(String, String)>,
}

impl Setup {
    fn new() -> Self {
        update_examples();
        let claim = claim_ports(0, 3).unwrap();
        let ports = (0..).zip(&claim.nodes).flat_map(|(node, free)| {
            let shown = 7100 + 100 * node;
            (shown..).zip([free.api, free.peer, free.admin])
        });
        let ports = ports.map(|(shown, free): (u16, u16)| (shown.to_string(), free.to_string()));
        Self {
            folder: tempfile::tempdir().unwrap(),
            ports: ports.collect(),
        }
    }

    fn replace_ports(&self, text: &str) -> String {
        // Whole numbers, because a free port can contain the digits of another one.
        let numbers = text.split_inclusive(|c: char| !c.is_ascii_digit());
        let replaced = numbers.map(|part| {
            let digits = part.trim_end_matches(|c: char| !c.is_ascii_digit());
            let free = self.ports.iter().find(|(shown, _)| shown == digits);
            free.map_or_else(
                || part.to_owned(),
                |(_, free)| part.replacen(digits, free, 1),
            )
        });
        replaced.collect()
    }

    fn open_terminal(&self, name: &str) -> Terminal {
        let screen = self.folder.path().join(name);
        let file = File::create(&screen).unwrap();
        let path = std::env::var("PATH").unwrap();
        let path = format!("{}:{path}", built().display());
        let mut shell = Command::new("bash")
            .args(["--norc", "--noprofile"])
            .current_dir(&self.folder)
            .env("PATH", path)
            .env("EXAMPLES", built().join("examples"))
            .env("PYTHONPATH", root().join("python"))
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("PYTHONUNBUFFERED", "1") // as in a terminal
            .env("HOLDFAST_ENDPOINTS", self.replace_ports("127.0.0.1:7100"))
            .env("HOLDFAST_LISTEN__API", self.replace_ports("127.0.0.1:7100"))
            .env(
                "HOLDFAST_LISTEN__PEER",
                self.replace_ports("127.0.0.1:7101"),
            )
            .env(
                "HOLDFAST_LISTEN__ADMIN",
                self.replace_ports("127.0.0.1:7102"),
            )
            .envs(WITHOUT_DISK_MARKS)
            .stdin(Stdio::piped())
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .spawn()
            .unwrap();
        let stdin = shell.stdin.take();
        let terminal = Terminal {
            shell,
            stdin,
            screen,
            executed: 0,
        };
        terminal.type_line(PRELUDE);
        terminal
    }

    /// Starts `holdfast dev` in a terminal of its own, and waits for its output. The node ends with SIGTERM, so that it
    /// deletes its data.
    fn start_dev(&self, expected: &Example) -> Terminal {
        let mut terminal = self.open_terminal("node");
        terminal.type_line("trap 'kill %1; wait' EXIT");
        terminal.check(&self.replace_ports("holdfast dev --port 7100 &"), expected);
        terminal
    }

    /// Executes all examples in order, in one terminal.
    fn check(&self, name: &str, examples: &[Example]) {
        let mut terminal = self.open_terminal(name);
        for example in examples {
            terminal.check(&self.replace_ports(&example.command), example);
        }
    }
}

/// Builds the example programs if they are missing or outdated, as they may be when only this crate is tested.
fn update_examples() {
    let client = root().join("client");
    let sources = ["src", "examples"].map(|folder| last_change(&client.join(folder)));
    let programs = EXAMPLES.map(|name| modified(&built().join("examples").join(name)));
    let host = modified(&built().join("holdfast-host"));
    if programs.iter().min() < sources.iter().max() || host < last_change(&client.join("src")) {
        build_examples(&EXAMPLES);
    }
}

/// Returns `None` if the file does not exist.
fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

fn last_change(folder: &Path) -> Option<SystemTime> {
    let entries = std::fs::read_dir(folder).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let times = paths.map(|path| {
        if path.is_dir() {
            last_change(&path)
        } else {
            modified(&path)
        }
    });
    times.max().flatten()
}

/// The folder with the binary, in which Cargo also creates the folder `examples`.
fn built() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_holdfast")).parent().unwrap()
}

/// A shell that writes to a file. Its background jobs end on drop.
struct Terminal {
    shell: Child,
    stdin: Option<ChildStdin>,
    screen: PathBuf,
    executed: usize,
}

impl Terminal {
    fn type_line(&self, line: &str) {
        writeln!(self.stdin.as_ref().unwrap(), "{line}").unwrap();
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.screen).unwrap()).into_owned()
    }

    /// Executes a command, waits until it exits, and returns whether it succeeded.
    fn execute(&mut self, command: &str) -> bool {
        self.executed += 1;
        let marker = format!("exit code of command {}: ", self.executed);
        self.type_line(&format!("{command}\necho \"{marker}$?\""));
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let text = self.text();
            if let Some(code) = text.lines().find_map(|line| line.strip_prefix(&marker)) {
                return code == "0";
            }
            assert!(
                Instant::now() < deadline,
                "{command} does not exit:\n{text}"
            );
            std::thread::sleep(POLL_EVERY);
        }
    }

    /// Waits until all lines have appeared after byte `start` of the screen; returns false after the timeout.
    fn wait_printed(&self, lines: &[String], start: usize, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        loop {
            let printed: Vec<String> = self.text()[start..].lines().map(mask_numbers).collect();
            let is_printed =
                |line: &String| printed.iter().any(|p| p.contains(&mask_numbers(line)));
            if lines.iter().all(is_printed) {
                return true;
            }
            if Instant::now() > deadline {
                return false;
            }
            std::thread::sleep(POLL_EVERY);
        }
    }

    /// Executes a command until it succeeds and prints the expected output. A user types more slowly than this test, so
    /// a command may come too early; every command on the pages can be repeated.
    fn check(&mut self, command: &str, expected: &Example) {
        let start = self.text().len();
        let deadline = Instant::now() + TIMEOUT;
        let is_background = command.ends_with('&');
        let timeout = if is_background { TIMEOUT } else { RETRY_AFTER };
        loop {
            let succeeded = self.execute(command);
            if self.wait_printed(&expected.output, start, timeout) && succeeded {
                return;
            }
            assert!(
                Instant::now() < deadline && !is_background,
                "line {}: {command} does not print {:#?}:\n{}",
                expected.line,
                expected.output,
                self.text()
            );
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        drop(self.stdin.take());
        drop(self.shell.wait());
    }
}

fn read_page(name: &str) -> String {
    std::fs::read_to_string(root().join("docs").join(name)).unwrap()
}

/// Replaces the command that starts the worker of a page, which is the one for Python.
fn with_worker(page: &str, example: &str, command: &str) -> String {
    let shown = format!("$ python python/examples/{example}.py &");
    assert!(page.contains(&shown));
    page.replace(&shown, &format!("$ {command}"))
}

/// The worker uses the package in the sources, and finds the host on the path; `scripts/try/wheels` tests the wheel.
fn in_python(page: &str, example: &str) -> String {
    let command = format!("python3 \"$PYTHONPATH/examples/{example}.py\" &");
    with_worker(page, example, &command)
}

/// Uses the command that the text of the page names for Rust.
fn in_rust(page: &str, example: &str) -> String {
    let command = format!("cargo run --example {example} &");
    assert!(page.contains(&format!("`{command}`")));
    with_worker(page, example, &command)
}

/// Uses the command that the text of the page names for TypeScript. The package has to be built.
fn in_typescript(page: &str, example: &str) -> String {
    let file = format!("typescript/examples/{example}.ts");
    assert!(page.contains(&format!("`node {file} &`")));
    let command = format!("node '{}' &", root().join(file).display());
    with_worker(page, example, &command)
}

fn check_quickstart(page: &str) {
    let setup = Setup::new();
    let examples = parse_page(page);
    let (dev, rest) = examples.split_first().unwrap();
    assert_eq!(dev.command, "holdfast dev");
    let _node = setup.start_dev(dev);
    setup.check("quickstart", rest);
}

#[test]
fn the_quickstart_prints_what_it_shows() {
    check_quickstart(&in_python(&read_page("start/quickstart.md"), "hello"));
}

#[test]
fn the_quickstart_prints_the_same_with_the_worker_in_rust() {
    check_quickstart(&in_rust(&read_page("start/quickstart.md"), "hello"));
}

#[test]
fn the_tutorial_prints_what_it_shows() {
    let page = in_python(&read_page("start/tutorial.md"), "order");
    Setup::new().check("tutorial", &parse_page(&page));
}

#[test]
fn the_tutorial_prints_the_same_with_the_worker_in_rust() {
    let page = in_rust(&read_page("start/tutorial.md"), "order");
    Setup::new().check("tutorial", &parse_page(&page));
}

#[test]
#[ignore = "needs Node.js: make test-typescript-examples"]
fn the_quickstart_prints_the_same_with_the_worker_in_typescript() {
    check_quickstart(&in_typescript(&read_page("start/quickstart.md"), "hello"));
}

#[test]
#[ignore = "needs Node.js: make test-typescript-examples"]
fn the_tutorial_prints_the_same_with_the_worker_in_typescript() {
    let page = in_typescript(&read_page("start/tutorial.md"), "order");
    Setup::new().check("tutorial", &parse_page(&page));
}

#[test]
fn the_recipes_and_the_other_examples_work() {
    let setup = Setup::new();
    let example = |output: Vec<String>| Example {
        line: 0,
        command: String::new(),
        output,
    };
    let prints = |text: &str| example(vec![text.to_owned()]);
    let _node = setup.start_dev(&prints("api"));
    let mut terminal = setup.open_terminal("recipes");
    let recipes = "cargo run --example recipes &";
    for _ in 0..2 {
        terminal.check(recipes, &prints("all recipes worked"));
    }
    for [worker, start, question, answer] in WORKERS {
        terminal.check(worker, &example(Vec::new()));
        terminal.check(start, &example(Vec::new()));
        terminal.check(question, &prints(answer));
    }
}

#[test]
fn commands_and_their_output_are_parsed_from_a_page() {
    let page = "```sh\nmake x\n```\n```console\n$ a b\n1 c\n\n$ d\n```\n$ e\n";
    let examples = parse_page(page);
    assert_eq!(examples.len(), 2);
    assert_eq!((examples[0].line, examples[0].command.as_str()), (5, "a b"));
    assert_eq!(examples[0].output, ["1 c"]);
    assert_eq!(mask_numbers("order-17  waits for 3 s"), "# waits for # s");
}
