//! Limits as operators see them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use super::{Reader, newest_of_class, run_indexes::CHECKED_MAX};
use crate::{
    ids::LimitName,
    limit_families,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, StatusClass, TypedRows},
    time::Timestamp,
    values::{
        limit::{Limit, Scope},
        step::PendingUndo,
    },
};

/// A list has at most this many keys of one family. All of them might not fit into a message.
const KEYS_LISTED_MAX: usize = 1_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LimitView {
    pub name: LimitName,
    pub limit: Limit,
    /// The number of steps that wait for it.
    pub waiting: u64,
    /// When the first of them began to wait.
    pub oldest: Option<Timestamp>,
}

impl LimitView {
    fn new(name: LimitName, limit: Limit) -> Self {
        Self {
            name,
            waiting: u64::from(limit.waiting),
            oldest: limit.oldest,
            limit,
        }
    }
}

/// All limits that are declared, closed, held, or waited for, and those whose bucket is not full.
pub fn limits<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<LimitView>, Fault> {
    let mut limits = Vec::new();
    let first = Key::Limit(LimitName::from_stored(""));
    let all = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&all, &mut |key, row| {
        let (Key::Limit(name), Row::Limit(limit)) = (key, row) else {
            return false;
        };
        limits.push(LimitView::new(name, limit));
        true
    })?;
    Ok(limits)
}

/// The limits after this one, as many as one read may have. Also returns where to continue, if there may be
/// more.
pub fn limits_after<R: ReadRows + ?Sized>(
    rows: &R,
    after: Option<&LimitName>,
) -> Result<(Vec<LimitView>, Option<LimitName>), Fault> {
    let (limits, next) = limit_families::read_page(rows, after)?;
    let views = limits.into_iter();
    let views = views.map(|(name, limit)| LimitView::new(name, limit));
    Ok((views.collect(), next))
}

/// The limit of this name. `None` if it is neither declared nor in use.
pub fn limit<R: ReadRows + ?Sized>(
    rows: &R,
    name: &LimitName,
    now: Timestamp,
) -> Result<Option<LimitView>, Fault> {
    let limit = limit_families::current(rows, name, now)?;
    Ok(limit.map(|limit| LimitView::new(name.clone(), limit)))
}

/// The limits that the open steps and undos of a reader's runs have to pass, as far as these are among the newest runs.
pub fn limits_of_open_steps<R: ReadRows + ?Sized>(
    rows: &R,
    reader: &Reader,
) -> Result<BTreeSet<LimitName>, Fault> {
    let mut limits = BTreeSet::new();
    for id in newest_of_class(rows, StatusClass::Live, CHECKED_MAX)? {
        if let Some(run) = rows.run(&id)?.filter(|run| reader.sees(&run.workflow)) {
            limits.extend(
                run.steps()
                    .flat_map(|(_, step)| step.limits.iter().cloned()),
            );
            let of_undo = run.next_undo().map(PendingUndo::limit_names);
            limits.extend(of_undo.unwrap_or_default().iter().cloned());
        }
    }
    Ok(limits)
}

/// Shortens a list if a family has very many keys in use. The keys with the most waiting steps stay.
/// Returns the number of the others.
pub fn leave_out_keys(limits: &mut Vec<LimitView>) -> usize {
    let mut keys: BTreeMap<LimitName, Vec<(Reverse<u64>, LimitName)>> = BTreeMap::new();
    for view in limits
        .iter()
        .filter(|view| view.limit.scope == Scope::Member)
    {
        if let Some(family) = view.name.family() {
            let key = (Reverse(view.waiting), view.name.clone());
            keys.entry(family).or_default().push(key);
        }
    }
    let mut left_out = BTreeSet::new();
    for mut keys in keys.into_values() {
        keys.sort_unstable();
        left_out.extend(keys.into_iter().skip(KEYS_LISTED_MAX).map(|(_, name)| name));
    }
    limits.retain(|view| !left_out.contains(&view.name));
    left_out.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(name: &str, scope: Scope, waiting: u32) -> LimitView {
        let limit = Limit {
            scope,
            waiting,
            ..Limit::undeclared(Timestamp(1))
        };
        LimitView::new(LimitName::from_stored(name), limit)
    }

    #[test]
    fn a_list_has_the_keys_with_the_most_waiting_steps() {
        let keys = 0..=KEYS_LISTED_MAX;
        let keys = keys.map(|key| view(&format!("stripe:{key:05}"), Scope::Member, 1));
        let mut limits: Vec<LimitView> = keys.collect();
        limits.insert(0, view("stripe:*", Scope::Family, 0));
        limits.push(view("stripe:busy", Scope::Member, 9));
        limits.push(view("stripe:own", Scope::Single, 0));
        assert_eq!(leave_out_keys(&mut limits), 2);
        let names = limits.iter().map(|view| view.name.as_str());
        let names: Vec<&str> = names.collect();
        assert_eq!(names[..2], ["stripe:*", "stripe:00000"]);
        assert_eq!(names[1_000..], ["stripe:busy", "stripe:own"]);
        assert_eq!(leave_out_keys(&mut limits), 0);
    }
}
