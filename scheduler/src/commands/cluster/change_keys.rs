//! `ChangeKeys`: creates and revokes API keys, notes when they were used, and changes the people who sign in.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    entry::KeyChange,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::api_keys::ApiKeys,
};

pub const OPEN_TO_EVERYBODY: &str = "this cluster has no API key, so everybody can use it without signing in; create the first one with `holdfast key create NAME --role admin`";

/// A repeated change has no effect.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    change: &KeyChange,
) -> Result<Reply, Fault> {
    let (keys, now) = (context.api_keys()?, context.now);
    let changed = match (change, keys.as_deref()) {
        (KeyChange::Create(new), keys) => {
            let created_by = context.requester.as_ref();
            let created_by = created_by.map(|requester| requester.by.clone());
            ApiKeys::with_new(keys, new, created_by, now, context.steady_now)
        }
        (KeyChange::Revoke { name, .. }, Some(keys)) => keys.without(name, now),
        (KeyChange::Revoke { name, .. }, None) => Err(Rejected::NoSuchKey(name.clone())),
        (KeyChange::MarkUsed(uses), Some(keys)) => Ok(keys.with_uses(uses)),
        (KeyChange::MarkUsed(_), None) => Ok(None),
        (KeyChange::People(people), Some(keys)) => keys.with_people(&people.change, now),
        (KeyChange::People(_), None) => Err(Rejected::Invalid(OPEN_TO_EVERYBODY.to_owned())),
    };
    match changed {
        Ok(Some(keys)) => context.put(Key::ApiKeys, Row::ApiKeys(Arc::new(keys))),
        Ok(None) => {}
        Err(rejected) => return Ok(rejected.into()),
    }
    Ok(Reply::Done)
}
