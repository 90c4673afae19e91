//! Checks that a list has the newest runs first and each run once, over all pages and all partitions.

use std::collections::BTreeSet;

use holdfast::wire as v1;

use super::Testbed;

/// What the pages of a list have had so far.
#[derive(Default)]
pub(crate) struct ListOrder {
    listed: BTreeSet<String>,
    last_started_ms: Option<u64>,
}

impl ListOrder {
    /// Reports a violation if this is not the next page of such a list.
    pub(crate) fn verify(&mut self, testbed: &Testbed, page: &[v1::RunSummary]) {
        if let Some(problem) = page.iter().find_map(|run| self.problem_of(run)) {
            testbed.report_violation(&problem);
        }
    }

    fn problem_of(&mut self, run: &v1::RunSummary) -> Option<String> {
        let (id, started) = (&run.run_id, run.started_unix_ms);
        if !self.listed.insert(id.clone()) {
            return Some(format!("a list has run {id} twice"));
        }
        let before = self.last_started_ms.replace(started)?;
        (started > before).then(|| format!("a list has run {id} after an older run"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_after_an_older_one_and_a_run_that_is_listed_twice_are_found() {
        let mut order = ListOrder::default();
        let mut next = |id: &str, started_unix_ms| {
            order.problem_of(&v1::RunSummary {
                run_id: id.to_owned(),
                started_unix_ms,
                ..Default::default()
            })
        };
        assert_eq!(
            [next("a", 9), next("b", 9), next("c", 7)],
            [const { None }; 3]
        );
        assert!(next("d", 8).unwrap().contains("d after an older run"));
        assert!(next("a", 1).unwrap().contains("a twice"));
    }
}
