//! Makes a case smaller for as long as it breaks the same law.

use anyhow::Result;

use crate::case::{Case, Event, Kind, Op};

pub async fn shrink(
    mut case: Case,
    mut breaks_law: impl AsyncFnMut(&Case) -> Result<bool>,
) -> Result<Case> {
    // After a success it goes on at the same position, because the earlier candidates will mostly fail again.
    let (mut position, mut failures) = (0, 0);
    loop {
        let mut candidates = smaller_cases(&case);
        if failures >= candidates.len() {
            return Ok(case);
        }
        position %= candidates.len();
        let candidate = candidates.swap_remove(position);
        if breaks_law(&candidate).await? {
            (case, failures) = (candidate, 0);
        } else {
            (position, failures) = (position + 1, failures + 1);
        }
    }
}

fn smaller_cases(case: &Case) -> Vec<Case> {
    let mut cases = Vec::new();
    let mut add = |change: &dyn Fn(&mut Case)| {
        let mut smaller = case.clone();
        change(&mut smaller);
        let labels: Vec<_> = smaller.ops().map(|op| op.label).collect();
        smaller.faults.retain(|label, _| labels.contains(label));
        cases.push(smaller);
    };
    for (position, moment) in case.history.iter().enumerate() {
        add(&|case| _ = case.history.remove(position));
        if moment.after.is_some() {
            add(&|case| case.history[position].after = None);
        }
        if let Event::Client(root) = &moment.event {
            for op in smaller_ops(root) {
                add(&|case| case.history[position].event = Event::Client(op.clone()));
            }
        }
    }
    for label in case.faults.keys() {
        add(&|case| _ = case.faults.remove(label));
    }
    cases
}

fn smaller_ops(op: &Op) -> Vec<Op> {
    let mut ops = Vec::new();
    for (position, script) in op.scripts.iter().enumerate() {
        let scripts = smaller_scripts(script).into_iter();
        for script in scripts.filter(|script| op.op != Kind::Map || are_items(script)) {
            let mut smaller = op.clone();
            smaller.scripts[position] = script;
            ops.push(smaller);
        }
    }
    for position in 0..op.with.len() {
        let mut smaller = op.clone();
        smaller.with.remove(position);
        ops.push(smaller);
    }
    ops
}

fn are_items(script: &[Op]) -> bool {
    !script.is_empty() && script.iter().all(|item| item.with == script[0].with)
}

fn smaller_scripts(script: &[Op]) -> Vec<Vec<Op>> {
    let replaced =
        |position: usize, ops: &[Op]| [&script[..position], ops, &script[position + 1..]].concat();
    let mut scripts = Vec::new();
    for (position, op) in script.iter().enumerate() {
        scripts.push(replaced(position, &[]));
        // The script of another run may have what only a handler or only a workflow can do.
        let can_unwrap = |inner: &&Vec<Op>| {
            let mut all = inner.iter().flat_map(Op::all);
            !op.is_unit() && op.op != Kind::Map
                || op.op == Kind::Child && all.all(|op| op.op == Kind::Pay)
        };
        let inner = op.scripts.iter().filter(can_unwrap);
        scripts.extend(inner.map(|inner| replaced(position, inner)));
        scripts.extend(
            smaller_ops(op)
                .into_iter()
                .map(|op| replaced(position, &[op])),
        );
    }
    scripts
}
