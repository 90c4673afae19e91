//! Checks the error messages of programs that must not compile.
//!
//! `UPDATE=1 cargo test -p holdfast --test sdk ui::` writes the messages after an intended change. The programs are
//! compiled against the library that this test is linked with, so that nothing else has to be built.

use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
    process::Command,
};

use serde::Deserialize;

/// A message of `rustc --error-format=json`.
#[derive(Deserialize)]
struct Diagnostic {
    message: String,
    level: String,
    code: Option<Code>,
    spans: Vec<Span>,
    children: Vec<Diagnostic>,
}

#[derive(Deserialize)]
struct Code {
    code: String,
}

#[derive(Deserialize)]
struct Span {
    file_name: String,
    line_start: usize,
    column_start: usize,
    label: Option<String>,
}

impl Diagnostic {
    /// Writes the message and its places in the program. Places in the library are left out, because they change with
    /// the library.
    fn write(&self, indent: &str, program: &str, text: &mut String) {
        let code = self.code.as_ref();
        let code = code.map_or(String::new(), |code| format!("[{}]", code.code));
        let (level, message) = (&self.level, self.message.replace('\n', " "));
        writeln!(text, "{indent}{level}{code}: {message}").unwrap();
        for span in self.spans.iter().filter(|span| span.file_name == program) {
            let (line, column) = (span.line_start, span.column_start);
            let label = span.label.as_deref().unwrap_or_default();
            let place = format!("{line}:{column} {label}");
            writeln!(text, "{indent}  {}", place.trim_end()).unwrap();
        }
        // The list of other types that implement a trait depends on the other libraries of the build.
        let children = self.children.iter();
        for child in children.filter(|child| !child.message.contains("other types implement")) {
            child.write(&format!("{indent}  "), program, text);
        }
    }
}

/// What cargo has built in the folder of this test: the files `build/PACKAGE/HASH/out/NAME`.
struct Built {
    /// The client library that was built last.
    library: PathBuf,
    /// The folders of all libraries.
    folders: Vec<PathBuf>,
}

impl Built {
    fn find() -> Self {
        let test = std::env::current_exe().unwrap();
        let packages = test.ancestors().nth(4).unwrap();
        let builds = entries_of(packages).flat_map(|package| entries_of(&package));
        let folders: Vec<PathBuf> = builds.map(|build| build.join("out")).collect();
        let of_client = packages.join("holdfast");
        let library = (folders.iter())
            .filter(|folder| folder.starts_with(&of_client))
            .flat_map(|folder| entries_of(folder))
            .filter(|file| file.extension().is_some_and(|e| e == "rlib"))
            .max_by_key(|file| file.metadata().unwrap().modified().unwrap())
            .expect("this test links the library");
        Self { library, folders }
    }
}

fn entries_of(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = std::fs::read_dir(folder).into_iter().flatten();
    entries.map(|entry| entry.unwrap().path())
}

/// Compiles a program, and returns its errors.
fn errors_of(program: &str, built: &Built) -> String {
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let folders = built.folders.iter();
    let compiled = Command::new(rustc)
        .args(["--edition=2024", "--emit=metadata", "--error-format=json"])
        .arg("--diagnostic-width=1000") // otherwise long types are written to a file
        .arg("--out-dir")
        .arg(env!("CARGO_TARGET_TMPDIR"))
        .args(folders.map(|folder| format!("-Ldependency={}", folder.display())))
        .arg("--extern")
        .arg(format!("holdfast={}", built.library.display()))
        .arg(program)
        .output()
        .unwrap();
    let output = String::from_utf8(compiled.stderr).unwrap();
    assert!(!compiled.status.success(), "{program} compiles");
    let mut text = String::new();
    for line in output.lines() {
        let diagnostic: Diagnostic = serde_json::from_str(line).unwrap();
        if diagnostic.level == "error" && !diagnostic.spans.is_empty() {
            diagnostic.write("", program, &mut text);
        }
    }
    assert!(!text.is_empty(), "{program}: {output}");
    text
}

#[test]
fn each_mistake_is_refused_with_its_message() {
    let built = Built::find();
    let mut programs: Vec<PathBuf> = entries_of(Path::new("tests/ui"))
        .filter(|path| path.extension().is_some_and(|e| e == "rs"))
        .collect();
    programs.sort();
    assert_eq!(programs.len(), 18, "one program for each mistake");
    for program in programs {
        let expected = program.with_extension("txt");
        let errors = errors_of(program.to_str().unwrap(), &built);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&expected, &errors).unwrap();
        }
        let expected = std::fs::read_to_string(&expected).unwrap_or_default();
        assert_eq!(errors, expected, "{}", program.display());
    }
}
