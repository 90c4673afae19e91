//! `SetLimit`: sets a limit, or removes its setting so that the workers decide again; steps keep their places.

use crate::{
    apply_context::ApplyContext,
    commands::limits::declarations::{self, Declaration},
    effect::Effect,
    entry::SetLimit,
    ids::LimitName,
    levels, limit_families,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    time::Millis,
    values::limit::LimitSpec,
};

/// The longest span over which a rate can be counted.
const RATE_SPAN_MAX: Millis = Millis::from_secs(366 * 24 * 3600);

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &SetLimit,
) -> Result<Reply, Fault> {
    let (name, spec) = (&command.name, command.spec);
    if !is_valid(&spec) {
        return Ok(invalid_limit(name).into());
    }
    let previous = context.limit(name)?.and_then(|limit| limit.own_spec());
    let spec = Some(spec).filter(LimitSpec::is_restrictive);
    // The first releases have accepted such names, so limits that exist can still be changed.
    let is_new = previous.is_none() && spec.is_some();
    if is_new && name.has_misplaced_star() && context.level >= levels::LIMIT_FAMILIES {
        return Ok(misplaced_star(name).into());
    }
    let now = context.now;
    if context.level >= levels::SETTING_OPENS_LIMIT
        && let Some(mut limit) = context.limit(name)?
    {
        limit.open(now); // a step may have closed it for years
        context.put(Key::Limit(name.clone()), Row::Limit(limit));
    }
    let of_workers = match spec {
        Some(_) => None,
        None => declarations::strictest(context.sessions()).remove(name),
    };
    match of_workers {
        Some(Declaration { spec, worker }) => {
            limit_families::declare(context, name, Some(spec), Some(worker))?;
        }
        None => limit_families::declare(context, name, spec, None)?,
    }
    let limit = context.limit(name)?;
    let at = limit.and_then(|limit| limit.next_admission(now));
    let at = at.unwrap_or(now);
    context.emit(Effect::LimitWaits {
        limit: name.clone(),
        at,
    });
    Ok(Reply::LimitSet { previous })
}

/// A limit that never admits a step is not valid.
pub fn is_valid(spec: &LimitSpec) -> bool {
    let has_valid_rate = spec
        .rate
        .is_none_or(|(count, per)| count > 0 && per.0 > 0 && per <= RATE_SPAN_MAX);
    has_valid_rate && spec.concurrency != Some(0)
}

pub fn invalid_limit(name: &LimitName) -> Rejected {
    Rejected::Invalid(format!(
        "limit {name} would never admit a step; set a rate of at least 1 in 1 ms to 366 d, and a concurrency of at least 1"
    ))
}

fn misplaced_star(name: &LimitName) -> Rejected {
    Rejected::Invalid(format!(
        "limit {name} has a * in the wrong place; a * stands for all keys, and is all that follows the first colon, as in stripe:*"
    ))
}
