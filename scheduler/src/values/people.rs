//! People who sign in through an identity provider: the roles of their groups, and their sessions.

use std::fmt;

use crate::{
    bounds,
    ids::{Name, RequestId},
    reply::Rejected,
    time::Timestamp,
    values::api_keys::{KeyHash, Role},
};

/// What the members of a group of the identity provider may do. The fields mean the same as those of an `ApiKey`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupRole {
    pub group: String,
    pub role: Role,
    pub workflows: Vec<Name>,
    pub payloads: bool,
}

/// Audit records store this text.
impl fmt::Display for GroupRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.group, self.role)?;
        if self.role == Role::Viewer && self.payloads {
            f.write_str(" with payloads")?;
        }
        let workflows: Vec<&str> = self.workflows.iter().map(Name::as_str).collect();
        if !workflows.is_empty() {
            write!(f, " of {}", workflows.join(", "))?;
        }
        Ok(())
    }
}

/// The session of a person.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignIn {
    /// A random value, which takes the place of the hash of a key in signed tokens.
    pub id: KeyHash,
    pub person: String,
    /// Such as an e-mail address, if `person` is an ID.
    pub display_name: Option<String>,
    /// Those groups of the person that had a role at the beginning.
    pub groups: Vec<String>,
    pub began: Timestamp,
    pub expires: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangePeople {
    pub change: PeopleChange,
    pub request: Option<RequestId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeopleChange {
    /// Replaces the role that the group had before.
    Grant(GroupRole),
    /// Removes the role of the group with this name.
    Revoke(String),
    SignIn(SignIn),
    /// Ends the session with this ID.
    SignOut(KeyHash),
    /// Ends all sessions of a person, or else of everybody.
    EndSessions {
        person: Option<String>,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct People {
    /// Sorted by group.
    pub roles: Vec<GroupRole>,
    /// The oldest one comes first. Those that have expired stay until the next change.
    pub sign_ins: Vec<SignIn>,
}

impl People {
    pub fn role_of(&self, group: &str) -> Option<&GroupRole> {
        self.find(group).ok().map(|index| &self.roles[index])
    }

    fn find(&self, group: &str) -> Result<usize, usize> {
        self.roles
            .binary_search_by(|role| role.group.as_str().cmp(group))
    }

    pub fn after(&self, change: &PeopleChange, now: Timestamp) -> Result<Self, Rejected> {
        let mut people = self.clone();
        people.sign_ins.retain(|sign_in| now < sign_in.expires);
        match change {
            PeopleChange::Grant(role) => people.grant(role)?,
            PeopleChange::Revoke(group) => people.revoke(group)?,
            PeopleChange::SignIn(new) => people.sign_in(new),
            PeopleChange::SignOut(id) => people.sign_ins.retain(|sign_in| sign_in.id != *id),
            PeopleChange::EndSessions {
                person: Some(person),
            } => people.end_sessions(person)?,
            PeopleChange::EndSessions { person: None } => people.sign_ins.clear(),
        }
        Ok(people)
    }

    fn grant(&mut self, new: &GroupRole) -> Result<(), Rejected> {
        let refuse = |why: &str| Err(Rejected::Invalid(why.to_owned()));
        if !matches!(new.role, Role::Viewer | Role::Operator | Role::Admin) {
            return refuse(
                "the console needs the role viewer, operator or admin; choose one of them",
            );
        }
        if new.role == Role::Admin && !new.workflows.is_empty() {
            return refuse("an admin cannot be limited to workflows; choose the role operator");
        }
        match self.find(&new.group) {
            Ok(index) => self.roles[index] = new.clone(),
            Err(index) => self.roles.insert(index, new.clone()),
        }
        check_count(
            "workflows of the group",
            new.workflows.len(),
            bounds::LIMITS_PER_KEY_MAX,
            "divide them among several groups",
        )?;
        check_count(
            "groups with a role",
            self.roles.len(),
            bounds::GROUP_ROLES_MAX,
            "revoke the role of a group that is not used",
        )
    }

    fn revoke(&mut self, group: &str) -> Result<(), Rejected> {
        let index = self.find(group).map_err(|_| {
            Rejected::Invalid(format!(
                "the group {group} has no role; see `holdfast people groups`"
            ))
        })?;
        self.roles.remove(index);
        Ok(())
    }

    /// The oldest session makes room. It is one of the same person first, so that repeated sign-ins push no others out.
    fn sign_in(&mut self, new: &SignIn) {
        if self.sign_ins.iter().any(|known| known.id == new.id) {
            return;
        }
        let indexes = 0..self.sign_ins.len();
        let own: Vec<usize> = indexes
            .filter(|index| self.sign_ins[*index].person == new.person)
            .collect();
        if own.len() >= bounds::SIGN_INS_PER_PERSON_MAX
            || self.sign_ins.len() >= bounds::SIGN_INS_MAX
        {
            self.sign_ins.remove(own.first().copied().unwrap_or(0));
        }
        self.sign_ins.push(new.clone());
    }

    /// A misspelled name is refused, because the person would stay signed in.
    fn end_sessions(&mut self, person: &str) -> Result<(), Rejected> {
        let before = self.sign_ins.len();
        let is_named = |name: &String| name.eq_ignore_ascii_case(person);
        let named = self.sign_ins.iter().filter(|sign_in| {
            is_named(&sign_in.person) || sign_in.display_name.as_ref().is_some_and(is_named)
        });
        // Another session of the same person may have an earlier address, or none.
        let people: Vec<String> = named.map(|sign_in| sign_in.person.clone()).collect();
        self.sign_ins
            .retain(|sign_in| !people.contains(&sign_in.person));
        if self.sign_ins.len() == before {
            return Err(Rejected::Invalid(format!(
                "{person} is not signed in; see `holdfast people list`"
            )));
        }
        Ok(())
    }
}

fn check_count(what: &str, count: usize, max: usize, advice: &str) -> Result<(), Rejected> {
    if count <= max {
        return Ok(());
    }
    Err(Rejected::TooLarge {
        what: what.to_owned(),
        size: count as u64,
        max: max as u64,
        advice: advice.to_owned(),
    })
}
