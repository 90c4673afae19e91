//! Tests that every invariant has a history that violates it.

use std::path::Path;

use holdfast_jepsen::checker::check;
use holdfast_jepsen::records::Verdict;

use super::generator::correct_test_run;

/// No file of a test run can decide these invariants. They have no checker, and are never called valid.
const NOT_RECORDED: [&str; 5] = ["S18", "S21", "S22", "L7", "L8"];

/// The code of all tests of the checkers, without white space and comments.
fn code_of_tests() -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/harness/checkers");
    let mut code = String::new();
    for file in std::fs::read_dir(folder).unwrap() {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        let lines = text.lines().filter(|line| !line.trim().starts_with("//"));
        code.extend(lines.flat_map(str::split_whitespace));
    }
    code
}

/// Each of these functions fails its test unless the checker of the invariant that it names reports a violation.
#[test]
fn every_invariant_has_a_history_that_violates_it() {
    let code = code_of_tests();
    for invariant in check(&correct_test_run(1, "idempotent")).invariants {
        let id = invariant.id.as_str();
        if NOT_RECORDED.contains(&id) {
            assert_eq!(invariant.verdict, Verdict::NotExercised, "{id}");
            continue;
        }
        let calls = ["violates", "violates_with_status"].map(|name| format!("{name}(\"{id}\","));
        let is_tested = calls.iter().any(|call| code.contains(call));
        assert!(is_tested, "no test has a history that violates {id}");
    }
}
