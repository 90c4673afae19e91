//! Plays the cases in `saved/`, which has a folder for each law.
//!
//! The test of a law fails only through that law, so a planted bug that it finds shows that the law works.

use std::{
    fs,
    path::{Path, PathBuf},
};

use holdfast_judge::{
    campaign::Judge,
    case::{Case, Flag},
    generator::generate,
    laws::{Exception, Law, Verdict},
    shrink::shrink,
    theatre::Language,
};

fn path(relative: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(relative)
}

fn saved(law: Law) -> Vec<PathBuf> {
    let folder = path(&format!("saved/{law:?}").to_lowercase());
    let entries = fs::read_dir(folder).expect("each law has saved cases");
    entries
        .map(|entry| entry.expect("it is listed").path())
        .collect()
}

async fn verdict(judge: &mut Judge, file: &Path) -> Verdict {
    let case = Case::read(file).expect("the case is valid");
    judge.judge(&case).await.expect("the worker starts")
}

async fn assert_holds(law: Law) {
    let mut judge = Judge::new(Language::Rust);
    for file in saved(law) {
        let Verdict {
            mut violations,
            counts,
        } = verdict(&mut judge, &file).await;
        violations.retain(|violation| violation.law == law);
        assert_eq!(violations, [], "{}", file.display());
        assert!(
            counts.judged.contains_key(&law),
            "{} does not concern {law:?}",
            file.display()
        );
    }
}

#[tokio::test]
async fn two_effects_never_get_one_key() {
    assert_holds(Law::Key).await;
}

#[tokio::test]
async fn no_effect_stands_twice() {
    assert_holds(Law::Once).await;
}

#[tokio::test]
async fn a_refused_request_sends_and_starts_nothing() {
    assert_holds(Law::Atomic).await;
}

#[tokio::test]
async fn a_client_has_a_reply_exactly_if_its_request_is_booked() {
    assert_holds(Law::Reply).await;
}

#[tokio::test]
async fn what_has_a_receipt_stands() {
    assert_holds(Law::Kept).await;
}

#[tokio::test]
async fn a_mistake_after_an_effect_is_held() {
    assert_holds(Law::Held).await;
}

#[tokio::test]
async fn an_effect_with_an_undo_is_seen_undone_or_reported() {
    assert_holds(Law::Undone).await;
}

#[tokio::test]
async fn an_effect_without_its_booking_is_reported() {
    assert_holds(Law::Seen).await;
}

#[tokio::test]
async fn the_advised_commands_heal_after_the_fix() {
    assert_holds(Law::Heals).await;
}

#[tokio::test]
async fn crashes_change_neither_ledger_nor_receipts() {
    assert_holds(Law::Crash).await;
}

#[tokio::test]
async fn a_generated_case_that_breaks_a_law_shrinks_to_a_few_operations() {
    // This stands for a bug that each payment with a probe meets.
    let breaks_law = |case: &Case| case.ops().any(|op| op.has(Flag::Probe));
    let large = (1..1_000)
        .map(generate)
        .find(|case| case.ops().count() > 12 && breaks_law(case))
        .expect("a large case has a probe");
    let small = shrink(large, async |case| Ok(breaks_law(case))).await;
    let small = small.expect("no worker is started");
    assert!(breaks_law(&small) && small.ops().count() <= 6, "{small}");
}

#[test]
fn each_exception_has_its_sentence_in_the_manual() {
    let pages = ["second-tries.md", "restart.md"].map(|page| {
        fs::read_to_string(path("../../docs/operate").join(page)).expect("the page exists")
    });
    let words: Vec<&str> = pages
        .iter()
        .flat_map(|page| page.split_whitespace())
        .collect();
    let manual = words.join(" ");
    for exception in Exception::ALL {
        assert!(manual.contains(exception.sentence()), "{exception:?}");
    }
}
