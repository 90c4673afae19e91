//! Checks the error messages of programs that must not compile.
//!
//! `UPDATE=1 cargo test -p holdfast --test sdk ui::` writes the messages after an intended change. The programs are
//! compiled against the library that this test is linked with, so that nothing else has to be built.

use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
    process::Command,
    time::SystemTime,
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

/// The library that cargo has built last, in the same folder as this test.
fn library(folder: &Path) -> PathBuf {
    let files = std::fs::read_dir(folder).unwrap();
    let files = files.map(|file| file.unwrap());
    let libraries = files.filter(|file| {
        let name = file.file_name().into_string().unwrap_or_default();
        let is_rlib = file.path().extension().is_some_and(|e| e == "rlib");
        name.starts_with("libholdfast-") && is_rlib
    });
    let modified =
        |file: &std::fs::DirEntry| -> SystemTime { file.metadata().unwrap().modified().unwrap() };
    let newest = libraries.max_by_key(modified);
    newest.expect("this test links the library").path()
}

/// Compiles a program, and returns its errors.
fn errors_of(program: &str, folder: &Path, library: &Path) -> String {
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let compiled = Command::new(rustc)
        .args(["--edition=2024", "--emit=metadata", "--error-format=json"])
        .arg("--diagnostic-width=1000") // otherwise long types are written to a file
        .arg("--out-dir")
        .arg(env!("CARGO_TARGET_TMPDIR"))
        .arg("-L")
        .arg(format!("dependency={}", folder.display()))
        .arg("--extern")
        .arg(format!("holdfast={}", library.display()))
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
    let test = std::env::current_exe().unwrap();
    let folder = test.parent().unwrap();
    let library = library(folder);
    let programs = std::fs::read_dir("tests/ui").unwrap();
    let programs = programs.map(|file| file.unwrap().path());
    let mut programs: Vec<PathBuf> = programs
        .filter(|path| path.extension().is_some_and(|e| e == "rs"))
        .collect();
    programs.sort();
    assert_eq!(programs.len(), 18, "one program for each mistake");
    for program in programs {
        let expected = program.with_extension("txt");
        let errors = errors_of(program.to_str().unwrap(), folder, &library);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&expected, &errors).unwrap();
        }
        let expected = std::fs::read_to_string(&expected).unwrap_or_default();
        assert_eq!(errors, expected, "{}", program.display());
    }
}
