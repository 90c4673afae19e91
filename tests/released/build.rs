//! Makes a module of each Rust program of the last release, so that all of them are compiled and linked at once.
//!
//! The function `main` of a program is private. So its module is a copy of its file, with one more function at the end.

use std::{env, error::Error, fmt::Write, fs, path::Path};

const ENTRY: &str =
    "pub fn run_main() -> std::process::ExitCode { std::process::Termination::report(main()) }";

fn main() -> Result<(), Box<dyn Error>> {
    let out = env::var("OUT_DIR")?;
    let (mut declarations, mut table) = (String::new(), String::new());
    for program in programs()? {
        let has_main = program.source.contains("fn main(");
        let module = format!("program_{}", program.name);
        let entry = if has_main { ENTRY } else { "" };
        let copy = format!("{out}/{module}.rs");
        fs::write(&copy, format!("{}\n{entry}\n", program.source))?;
        writeln!(declarations, "#[path = {copy:?}] mod {module};")?;
        if has_main {
            writeln!(table, "({:?}, {module}::run_main),", program.name)?;
        }
    }
    let table = format!("const PROGRAMS: &[(&str, fn() -> ExitCode)] = &[\n{table}];\n");
    Ok(fs::write(
        format!("{out}/programs.rs"),
        declarations + &table,
    )?)
}

struct Program {
    /// Such as `order`.
    name: String,
    source: String,
}

fn programs() -> Result<Vec<Program>, Box<dyn Error>> {
    println!("cargo::rerun-if-changed=list");
    let list = fs::read_to_string("list")?;
    let last = list.lines().next_back().ok_or("`list` is empty")?;
    let (release, _commit) = last.split_once(' ').ok_or("`list` lacks a commit")?;
    println!("cargo::rerun-if-changed={release}/client");
    let mut programs = Vec::new();
    for entry in fs::read_dir(Path::new(release).join("client"))? {
        let path = entry?.path();
        programs.push(Program {
            name: path.file_stem().unwrap_or_default().display().to_string(),
            source: fs::read_to_string(&path)?,
        });
    }
    programs.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(programs)
}
