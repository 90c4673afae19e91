//! Lints for the documentation: dead links, pages that the book lacks, and unknown `make` targets.
//!
//! Each rule is a function that returns what it finds, and each has a test with a planted
//! violation. Other tests check the commands and the code on the pages: `cli/src/snippets.rs`,
//! `cli/tests/builds/book.rs` and `tests/checks/tests/repository/snippets.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{assert_none, root};

/// The book's table of contents.
const SUMMARY: &str = "docs/SUMMARY.md";

/// The text of each page, by its path from the root.
type Pages = BTreeMap<String, String>;

/// Returns the lines outside of code blocks with their numbers, and without the code within them.
fn prose(text: &str) -> impl Iterator<Item = (usize, String)> {
    let mut in_block = false;
    (1..).zip(text.lines()).filter_map(move |(number, line)| {
        if line.trim_start().starts_with("```") {
            in_block = !in_block;
            return None;
        }
        let without_code = line.split('`').step_by(2);
        (!in_block).then(|| (number, without_code.collect()))
    })
}

/// Returns the targets of a page's links with their line numbers, except for links to other sites.
fn links(text: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    for (number, line) in prose(text) {
        let targets = line.split("](").skip(1);
        let targets = targets.filter_map(|rest| rest.split(')').next());
        let internal = targets.filter(|target| !target.contains("://"));
        found.extend(internal.map(|target| (number, target.to_owned())));
    }
    found
}

/// Returns the names of a page's headings in links. They are the same on GitHub and in the book.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = lines_outside_blocks(text).filter_map(|line| {
        let title = line.trim_start_matches('#');
        (title.len() < line.len()).then(|| title.trim().to_lowercase())
    });
    let name = |title: String| {
        let kept = title
            .chars()
            .filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    headings.map(name).collect()
}

fn lines_outside_blocks(text: &str) -> impl Iterator<Item = &str> {
    let mut in_block = false;
    text.lines().filter(move |line| {
        in_block ^= line.starts_with("```");
        !in_block
    })
}

/// Joins `docs/workflows` and `../start/concepts.md` to `docs/start/concepts.md`. Returns nothing for
/// links that leave the repository.
fn join(folder: &str, link: &str) -> Option<String> {
    let mut parts: Vec<&str> = folder.split('/').filter(|part| !part.is_empty()).collect();
    for part in link.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop()?;
            }
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}

/// The book has no pages for folders.
fn is_in_book(path: &str) -> bool {
    path.starts_with("docs/") && !path.starts_with("docs/internals/") && path.contains('.')
}

fn dead_links(pages: &Pages, exists: impl Fn(&str) -> bool) -> Vec<String> {
    let headings: BTreeMap<&String, BTreeSet<String>> = pages
        .iter()
        .map(|(page, text)| (page, anchors(text)))
        .collect();
    let mut found = Vec::new();
    for (page, text) in pages {
        let folder = page.rsplit_once('/').map_or("", |(folder, _)| folder);
        for (number, link) in links(text) {
            let (path, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let target = if path.is_empty() {
                Some(page.clone())
            } else {
                join(folder, path)
            };
            let is_known = |target: &String| pages.contains_key(target) || exists(target);
            let Some(target) = target.filter(is_known) else {
                found.push(format!("{page}:{number}: {link} does not exist"));
                continue;
            };
            if is_in_book(page) && !is_in_book(&target) {
                found.push(format!(
                    "{page}:{number}: {link} is not in the book; write its path instead: `{target}`"
                ));
            }
            let has_anchor = |names: &BTreeSet<String>| anchor.is_empty() || names.contains(anchor);
            if !headings.get(&target).is_none_or(has_anchor) {
                found.push(format!(
                    "{page}:{number}: {target} has no heading #{anchor}"
                ));
            }
        }
    }
    found
}

/// Finds pages that the table of contents does not list exactly once.
fn unlisted_pages(pages: &Pages) -> Vec<String> {
    let listed = links(&pages[SUMMARY]);
    let book = pages.keys().filter(|page| is_in_book(page));
    book.filter_map(|page| page.strip_prefix("docs/"))
        .filter(|page| *page != "SUMMARY.md")
        .filter_map(|page| {
            let count = listed.iter().filter(|(_, link)| link == page).count();
            (count != 1).then(|| format!("{SUMMARY} lists docs/{page} {count} times, not once"))
        })
        .collect()
}

/// Finds `make …` in code, if the Makefile has no such target.
fn unknown_targets(pages: &Pages, makefile: &str) -> Vec<String> {
    let targets: BTreeSet<&str> = makefile
        .lines()
        .filter_map(|line| line.split_once(':'))
        .map(|(target, _)| target)
        .collect();
    let mut found = Vec::new();
    for (page, text) in pages {
        for (number, line) in (1..).zip(text.lines()) {
            let code = line.split('`').skip(1).step_by(2);
            let commands = code.chain(line.strip_prefix("$ "));
            let named = commands
                .filter_map(|command| command.strip_prefix("make ")?.split_whitespace().next());
            let unknown =
                named.filter(|name| !name.contains(['=', '-', '…']) && !targets.contains(name));
            found.extend(unknown.map(|name| format!("{page}:{number}: unknown `make {name}`")));
        }
    }
    found
}

#[test]
fn every_link_has_a_target() {
    let pages = pages();
    assert_none(&dead_links(&pages, |path| root().join(path).exists()));
}

#[test]
fn the_book_has_every_page() {
    assert_none(&unlisted_pages(&pages()));
}

#[test]
fn the_index_of_decisions_has_every_note() {
    let pages = pages();
    let listed = links(&pages["docs/internals/decisions/README.md"]);
    let notes = pages
        .keys()
        .filter_map(|page| page.strip_prefix("docs/internals/decisions/"));
    let unlisted = notes
        .filter(|note| *note != "README.md" && !listed.iter().any(|(_, link)| link == note))
        .map(|note| format!("the index of decisions lacks {note}"));
    assert_none(&unlisted.collect::<Vec<_>>());
}

#[test]
fn make_has_every_target_that_pages_name() {
    let makefile = std::fs::read_to_string(root().join("Makefile")).unwrap();
    assert_none(&unknown_targets(&pages(), &makefile));
}

fn pages_of(pages: &[(&str, &str)]) -> Pages {
    pages
        .iter()
        .map(|(page, text)| ((*page).to_owned(), (*text).to_owned()))
        .collect()
}

#[test]
fn dead_links_and_links_out_of_the_book_are_found() {
    let pages = pages_of(&[
        (
            "docs/a.md",
            "# A `b` c\n[x](#a-b-c) [x](b/c.md#no) [x](gone.md) [x](../Makefile) [x](b)\n`[x](y)`\n```\n[x](y)\n```\n",
        ),
        (
            "docs/b/c.md",
            "[x](../a.md#a-b-c) [x](https://a.b/c)\n# C\n",
        ),
        ("docs/d.md", "[x](internals/e.md)\n"),
        ("docs/internals/e.md", "[x](../../Makefile) [x](../a.md)\n"),
        ("README.md", "[x](docs/b) [x](../out)\n"),
    ]);
    let found = dead_links(&pages, |path| ["Makefile", "docs/b"].contains(&path));
    let expected = [
        "README.md:1: ../out does not exist",
        "docs/a.md:2: docs/b/c.md has no heading #no",
        "docs/a.md:2: gone.md does not exist",
        "docs/a.md:2: ../Makefile is not in the book; write its path instead: `Makefile`",
        "docs/a.md:2: b is not in the book; write its path instead: `docs/b`",
        "docs/d.md:1: internals/e.md is not in the book; write its path instead: `docs/internals/e.md`",
    ];
    assert_eq!(found, expected);
}

#[test]
fn pages_that_are_listed_twice_or_never_are_found() {
    let pages = pages_of(&[
        (SUMMARY, "- [A](a.md)\n- [B](b/c.md)\n- [B](b/c.md)\n"),
        ("docs/a.md", ""),
        ("docs/b/c.md", ""),
        ("docs/d.md", ""),
        ("docs/internals/e.md", ""),
        ("README.md", ""),
    ]);
    let found = unlisted_pages(&pages);
    assert_eq!(found.len(), 2, "{found:?}");
    assert!(found[0].contains("docs/b/c.md 2 times") && found[1].contains("docs/d.md 0 times"));
}

#[test]
fn an_unknown_make_target_is_found() {
    let pages = pages_of(&[(
        "a.md",
        "$ make demo STAY=1\n`make`, `make tset` and make do\n",
    )]);
    let found = unknown_targets(&pages, "demo: ## x\n\tcargo run\ntest:\n");
    assert_eq!(found, ["a.md:2: unknown `make tset`"]);
}

fn pages() -> Pages {
    let mut pages = Pages::new();
    for entry in std::fs::read_dir(root()).unwrap() {
        add_page(&entry.unwrap().path(), &mut pages);
    }
    add_folder(&root().join("docs"), &mut pages);
    assert!(pages.len() > 50, "only {} pages found", pages.len());
    pages
}

fn add_folder(folder: &Path, pages: &mut Pages) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            add_folder(&path, pages);
        } else {
            add_page(&path, pages);
        }
    }
}

fn add_page(path: &Path, pages: &mut Pages) {
    if path.extension().is_some_and(|ending| ending == "md") {
        let name = path.strip_prefix(root()).unwrap().to_string_lossy();
        pages.insert(name.into_owned(), std::fs::read_to_string(path).unwrap());
    }
}
