//! Finds the name and the groups of a person in what the provider says.

use std::collections::BTreeSet;

use serde_json::Value;

use holdfast_scheduler::{bounds::ANSWERED_BY_BYTES_MAX, values::people::People};

use super::Failure;
use crate::{api::access::person, settings::sign_in::SignInSettings};

const NAME_BYTES_MAX: usize = ANSWERED_BY_BYTES_MAX - person::PREFIX.len();

pub struct Identity {
    pub name: String,
    /// Set if the name is no e-mail address. It is not verified, so it grants nothing.
    pub display_name: Option<String>,
    groups: BTreeSet<String>,
}

impl Identity {
    /// The sources are the claims of the ID token, and possibly those of the userinfo endpoint.
    pub fn read(sources: &[&Value], settings: &SignInSettings) -> Result<Self, Failure> {
        let name = find(sources, &settings.name_claim)?.and_then(Value::as_str);
        let name = name
            .filter(|name| is_usable(name))
            .ok_or_else(|| Failure::NoName(settings.name_claim.clone()))?
            .to_owned();
        let claim = &settings.groups_claim;
        // This is how Entra ID refers to an API of its own.
        let is_left_out = sources
            .iter()
            .any(|claims| claims["_claim_names"].get(claim).is_some());
        let groups = match find(sources, claim)? {
            Some(Value::Array(groups)) => groups.as_slice(),
            Some(group) => std::slice::from_ref(group),
            None if is_left_out => return Err(Failure::TooManyGroups(name)),
            None => &[],
        };
        let groups: BTreeSet<String> = groups
            .iter()
            .filter_map(Value::as_str)
            .map(str::to_owned)
            .collect();
        if groups.is_empty() {
            return Err(Failure::NoGroups {
                person: name,
                claim: claim.clone(),
            });
        }
        let display_name =
            display_name(sources).filter(|shown| *shown != name && !name.contains('@'));
        Ok(Self {
            name,
            display_name,
            groups,
        })
    }

    /// Only these are stored, because a person may have hundreds of groups.
    pub fn groups_with_role(&self, people: &People) -> Result<Vec<String>, Failure> {
        let groups = self.groups.iter().cloned();
        let (with_role, others): (Vec<_>, Vec<_>) =
            groups.partition(|group| people.role_of(group).is_some());
        if with_role.is_empty() {
            return Err(Failure::NoRole {
                person: self.name.clone(),
                groups: others.join(", "),
            });
        }
        Ok(with_role)
    }
}

fn display_name(sources: &[&Value]) -> Option<String> {
    let claims = ["email", "preferred_username", "upn", "name"].into_iter();
    let mut names = claims.flat_map(|claim| {
        sources
            .iter()
            .filter_map(move |source| source[claim].as_str())
    });
    names.find(|name| is_usable(name)).map(str::to_owned)
}

/// A name with invisible parts would look like that of another person, and an admin could not type it to end its sessions.
fn is_usable(name: &str) -> bool {
    let is_invisible = |character: char| {
        character.is_control()
            // The soft hyphen, characters without a width, and those that change the direction of text.
            || matches!(character, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
    };
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.trim() == name
        && !name.contains(is_invisible)
}

/// At many providers, people can enter any e-mail address. So one counts only if the same source calls it verified.
fn find<'a>(sources: &[&'a Value], name: &str) -> Result<Option<&'a Value>, Failure> {
    let mut found = Ok(None);
    for claims in sources {
        let Some(value) = claim(claims, name) else {
            continue;
        };
        let verified = &claims["email_verified"];
        if name != "email" || verified.as_bool() == Some(true) || verified.as_str() == Some("true")
        {
            return Ok(Some(value));
        }
        found = Err(Failure::Unverified);
    }
    found
}

/// A name with dots is a path, unless a claim has exactly this name, such as `https://example.com/groups`.
fn claim<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    let nested = || {
        name.split('.')
            .try_fold(claims, |object, part| object.get(part))
    };
    claims
        .get(name)
        .or_else(nested)
        .filter(|value| !value.is_null())
}
