//! Checks that each recipe of the guides has a test in each language that counts its effects under faults.

use super::{assert_none, read, root, sources};

/// A section is a recipe if it shows all languages, and its Python code has one of these.
const SIGNS_OF_EFFECTS: [&str; 7] = [
    "@hf.step",
    "cx.step(",
    "cx.run(",
    "cx.map",
    "cx.child(",
    "cx.request(",
    "cx.send(",
];

const SECTIONS_WITHOUT_SUCH_A_TEST: &[&str] = &[
    // Their steps only read or compute.
    "code.md: Call a step of another program",
    "code.md: Run a function as a step",
    "http-steps.md: Call the step",
    "long-runs.md: Pass large data",
    "parallel.md: Run a few at a time, and end early",
    "parallel.md: Wait for the first",
    "quickstart.md: Write a workflow",
    "scale-workers.md: Spread the steps of one run",
    "tutorial.md: Define the types and names",
    "external-jobs.md: Poll",
    "workers.md: Give steps their dependencies",
    // They call plain steps in sequence, and claim nothing about effects.
    "deploy.md: Roll out a version",
    "deploy.md: Use another type",
    "schedules.md: Create a schedule",
    // Its claim is about shutdowns, with which the tests of that page try it.
    "stop-workers.md: Hand a long step over",
    // It needs a database, with which `make test-databases` tries it under faults.
    "databases.md: Commit once",
    // The page itself shows its tests under faults.
    "test.md: Write a test",
];

/// Returns the recipes of a page that no comment in the tests names.
fn untested_recipes(file: &str, page: &str, tests: &str) -> Vec<String> {
    page.split("\n##")
        .filter(|section| section.contains("<details"))
        .filter(|section| SIGNS_OF_EFFECTS.iter().any(|sign| section.contains(sign)))
        .filter_map(|section| section.lines().next())
        .map(|heading| format!("{file}: {}", heading.trim_matches(['#', ' '])))
        .filter(|name| !SECTIONS_WITHOUT_SUCH_A_TEST.contains(&name.as_str()))
        .filter(|name| !tests.contains(&format!(" {name}\n")))
        .collect()
}

#[test]
fn every_recipe_with_an_effect_is_tested_under_faults_in_each_language() {
    let python = "python/examples/guides/test_recipes.py";
    let typescript = "typescript/examples/guides/recipes.test.ts";
    let rust = "client/examples/guides/";
    let modules = sources().into_iter().filter(|s| s.path.starts_with(rust));
    let languages = [
        (python, read(python)),
        (typescript, read(typescript)),
        (rust, modules.map(|source| source.text).collect()),
    ];
    let mut found = Vec::new();
    for part in ["docs/start", "docs/workflows"] {
        for entry in std::fs::read_dir(root().join(part)).unwrap() {
            let file = entry.unwrap().file_name().into_string().unwrap();
            let page = read(&format!("{part}/{file}"));
            for (path, tests) in &languages {
                for name in untested_recipes(&file, &page, tests) {
                    found.push(format!(
                        "add a test with the comment `{name}` to {path}, or list the section in {} if it has no effect",
                        file!()
                    ));
                }
            }
        }
    }
    assert_none(&found);
}

#[test]
fn a_recipe_that_no_test_names_is_found() {
    let page =
        "# A\n## Pay\n<details>cx.step(\n### Pay twice\n<details>cx.step(\n## Read\n<details>";
    let found = untested_recipes("a.md", page, "// a.md: Pay twice\n");
    assert_eq!(found, ["a.md: Pay"]);
}
