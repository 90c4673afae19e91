//! The limits that workers declare: the strictest numbers apply, unless a person or a client has set others.
//!
//! During a deploy, a lower limit so applies with the first new worker, and a higher one once the last old worker has left.
//! Without any worker that declares it, a limit keeps its numbers.

use std::collections::BTreeMap;

use crate::{
    apply_context::ApplyContext,
    effect::Effect,
    ids::{LimitName, Name},
    limit_families,
    rows::{Fault, ReadRows, Rows, TypedRows},
    shell,
    values::{limit::LimitSpec, run::Session},
};

/// The strictest numbers that connected workers declare for a limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Declaration {
    pub spec: LimitSpec,
    /// The worker that has made them stricter last, in the order of the sessions.
    pub worker: Name,
}

/// `sessions` begins with the oldest one.
pub fn strictest<'a>(
    sessions: impl IntoIterator<Item = &'a Session>,
) -> BTreeMap<LimitName, Declaration> {
    let mut all: BTreeMap<LimitName, Declaration> = BTreeMap::new();
    for session in sessions {
        for (name, own) in &session.limits {
            let known = all.get(name).map(|known| known.spec);
            let spec = known.map_or(*own, |known| known.strictest(*own));
            if known != Some(spec) {
                let worker = session.worker.clone();
                all.insert(name.clone(), Declaration { spec, worker });
            }
        }
    }
    all
}

/// Updates the limits that a session declares or has declared. Call it after its row has changed.
pub fn follow<R: Rows>(context: &mut ApplyContext<'_, R>, session: &Session) -> Result<(), Fault> {
    if session.limits.is_empty() {
        return Ok(());
    }
    let strictest = strictest(context.sessions());
    for (name, _) in &session.limits {
        let Some(Declaration { spec, worker }) = strictest.get(name) else {
            continue;
        };
        let known = context.limit(name)?;
        match known.filter(|limit| limit.own_spec().is_some()) {
            Some(known) if known.declared_by.is_none() => {
                limit_families::declare_for_worker(context, name, *spec)?; // it keeps its numbers
            }
            Some(known)
                if known.spec == Some(*spec) && known.declared_by.as_ref() == Some(worker) => {}
            Some(_) | None => {
                limit_families::declare(context, name, Some(*spec), Some(worker.clone()))?;
                if context.indexes().limit_queues.contains_key(name) {
                    let (limit, at) = (name.clone(), context.now);
                    context.emit(Effect::LimitWaits { limit, at });
                }
            }
        }
    }
    Ok(())
}

/// Tells a worker which of its limits have other numbers than its code.
pub fn warnings<R: ReadRows + ?Sized>(rows: &R, session: &Session) -> Result<Vec<String>, Fault> {
    let mut warnings = Vec::new();
    for (name, own) in &session.limits {
        let limit = rows.limit(name)?;
        let Some(limit) = limit.filter(|limit| limit.spec.is_some_and(|spec| !spec.is_like(own)))
        else {
            continue;
        };
        let operand = shell::operand(name.as_str());
        warnings.push(match limit.declared_by {
            Some(_) => format!(
                "limit {name} has stricter numbers than the code of this worker, as long as another worker declares them; `holdfast limit show {operand}` shows them"
            ),
            None => format!(
                "limit {name} has other numbers than the code of this worker, because a person, a client or an earlier release has set them; `holdfast limit rm {operand}` lets the code decide"
            ),
        });
    }
    Ok(warnings)
}
