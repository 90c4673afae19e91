//! Families of limits: one declaration, such as that of `stripe:*`, gives each key a limit of its own.
//!
//! A limit with a key is a member of its family. Its row has a copy of the declaration, so that nothing
//! else has to look it up. The first step creates the row, and `TidyLimits` deletes it once it says no
//! more than the family does.

use crate::{
    apply_context::ApplyContext,
    bounds,
    effect::Effect,
    ids::{LimitName, Name},
    levels,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::Timestamp,
    values::limit::{Limit, LimitSpec, Scope},
};

/// The limit of this name. A member without a row has not been used. `None` if the limit is neither
/// declared nor in use.
pub fn current<R: ReadRows + ?Sized>(
    rows: &R,
    name: &LimitName,
    now: Timestamp,
) -> Result<Option<Limit>, Fault> {
    if let Some(limit) = rows.limit(name)? {
        return Ok(Some(limit));
    }
    Ok(spec_of_family(rows, name)?.map(|spec| {
        let mut unused = Limit::undeclared(now);
        unused.declare_as(Scope::Member, Some(spec), now);
        unused
    }))
}

/// What the family of this limit declares.
fn spec_of_family<R: ReadRows + ?Sized>(
    rows: &R,
    name: &LimitName,
) -> Result<Option<LimitSpec>, Fault> {
    let Some(family) = name.family() else {
        return Ok(None);
    };
    let family = rows.limit(&family)?;
    let family = family.filter(|family| family.scope == Scope::Family);
    Ok(family.and_then(|family| family.spec))
}

/// Changes or removes the declaration of a limit. A member whose own declaration is removed follows
/// its family again. A change of a family changes all members that follow it.
pub fn declare<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    name: &LimitName,
    spec: Option<LimitSpec>,
    declared_by: Option<Name>,
) -> Result<(), Fault> {
    let now = context.now;
    let is_family = name.is_family() && context.level >= levels::LIMIT_FAMILIES;
    let (scope, spec) = match spec {
        Some(_) if is_family => (Scope::Family, spec),
        Some(_) => (Scope::Single, spec),
        None => declaration_of_family(context, name)?,
    };
    let limit = current(context, name, now)?;
    let mut limit = limit.unwrap_or_else(|| Limit::undeclared(now));
    limit.declare_as(scope, spec, now);
    limit.declared_by = declared_by;
    context.store_limit(name.clone(), limit);
    if is_family {
        for (member, limit) in first_members(context, name)? {
            tidy_limit(context, member, &limit)?;
        }
    }
    Ok(())
}

/// Declares a limit for a worker, unless it has a declaration already. If a release without families
/// has stored the declaration of a family, it begins to apply to the members.
pub fn declare_for_worker<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    name: &LimitName,
    spec: LimitSpec,
) -> Result<(), Fault> {
    let known = context.limit(name)?;
    let Some(known) = known.filter(|limit| limit.own_spec().is_some()) else {
        return declare(context, name, Some(spec), None);
    };
    let is_outdated = known.scope == Scope::Single && name.is_family();
    if is_outdated && context.level >= levels::LIMIT_FAMILIES {
        return declare(context, name, known.spec, None);
    }
    Ok(())
}

/// The declaration of a limit that has none of its own.
fn declaration_of_family<R: ReadRows + ?Sized>(
    rows: &R,
    name: &LimitName,
) -> Result<(Scope, Option<LimitSpec>), Fault> {
    Ok(match spec_of_family(rows, name)? {
        Some(spec) => (Scope::Member, Some(spec)),
        None => (Scope::Single, None),
    })
}

/// The rows of a family's members, as many as one command may change. The leader finds the others
/// within seconds.
fn first_members<R: ReadRows + ?Sized>(
    rows: &R,
    family: &LimitName,
) -> Result<Vec<(LimitName, Limit)>, Fault> {
    let prefix = family.member_prefix().unwrap_or_default();
    let first = Key::Limit(LimitName::from_stored(prefix));
    let range = KeyRange::starting_at(first, PrefixDepth::Kind);
    let mut members = read_limits(rows, &range, |name| name.as_str().starts_with(prefix))?;
    members.retain(|(name, _)| name != family);
    Ok(members)
}

/// Reads rows of limits until there are enough for one command, or until a name is not wanted.
fn read_limits<R: ReadRows + ?Sized>(
    rows: &R,
    range: &KeyRange,
    is_wanted: impl Fn(&LimitName) -> bool,
) -> Result<Vec<(LimitName, Limit)>, Fault> {
    let mut limits = Vec::new();
    rows.scan(range, &mut |key, row| {
        let (Key::Limit(name), Row::Limit(limit)) = (key, row) else {
            return false;
        };
        if !is_wanted(&name) {
            return false;
        }
        limits.push((name, limit));
        limits.len() < bounds::LIMITS_PER_COMMAND_MAX
    })?;
    Ok(limits)
}

/// Some rows of limits, and the last of their names if there may be more. The next page begins after it.
pub type LimitPage = (Vec<(LimitName, Limit)>, Option<LimitName>);

/// Reads the rows of limits after this one, as many as one read may have.
pub fn read_page<R: ReadRows + ?Sized>(
    rows: &R,
    after: Option<&LimitName>,
) -> Result<LimitPage, Fault> {
    let start = Key::Limit(after.cloned().unwrap_or_else(|| LimitName::from_stored("")));
    let range = KeyRange::after(start, PrefixDepth::Kind);
    let limits = read_limits(rows, &range, |_| true)?;
    let is_full = limits.len() >= bounds::LIMITS_PER_COMMAND_MAX;
    let last = limits.last().filter(|_| is_full);
    let next = last.map(|(name, _)| name.clone());
    Ok((limits, next))
}

/// Finds limits that `TidyLimits` would change, in the page after this limit. Also returns where the next
/// page begins, if there may be one.
pub fn untidy<R: ReadRows + ?Sized>(
    rows: &R,
    after: Option<&LimitName>,
    now: Timestamp,
) -> Result<(Vec<LimitName>, Option<LimitName>), Fault> {
    let (limits, next) = read_page(rows, after)?;
    let mut untidy = Vec::new();
    for (name, limit) in limits {
        if tidied(rows, &name, &limit, now)?.is_some() {
            untidy.push(name);
        }
    }
    Ok((untidy, next))
}

/// Gives limits the current declaration of their family, and deletes the rows that are not needed.
pub fn tidy<R: Rows>(context: &mut ApplyContext<'_, R>, names: &[LimitName]) -> Result<(), Fault> {
    for name in names {
        if let Some(limit) = context.limit(name)? {
            tidy_limit(context, name.clone(), &limit)?;
        }
    }
    Ok(())
}

fn tidy_limit<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    name: LimitName,
    limit: &Limit,
) -> Result<(), Fault> {
    let now = context.now;
    let Some(limit) = tidied(context, &name, limit, now)? else {
        return Ok(());
    };
    if limit.waiting > 0 {
        let at = limit.next_admission(now).unwrap_or(now);
        context.emit(Effect::LimitWaits {
            limit: name.clone(),
            at,
        });
    }
    context.store_limit(name, limit);
    Ok(())
}

/// The limit as it has to be stored. `None` if its row can stay as it is.
fn tidied<R: ReadRows + ?Sized>(
    rows: &R,
    name: &LimitName,
    limit: &Limit,
    now: Timestamp,
) -> Result<Option<Limit>, Fault> {
    if limit.own_spec().is_some() {
        return Ok(None);
    }
    let (scope, spec) = declaration_of_family(rows, name)?;
    let mut tidied = limit.clone();
    if tidied.spec != spec {
        tidied.declare_as(scope, spec, now);
        return Ok(Some(tidied));
    }
    Ok(tidied.can_be_deleted(now).then_some(tidied))
}
