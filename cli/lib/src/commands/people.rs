//! `holdfast people`: gives roles to the groups of an identity provider, and lists and ends sessions.

use holdfast::{
    Client,
    wire::{self, change_people_request::Change},
};
use holdfast_proto::resources::access::{GroupRole, PersonSession};

use super::key::{report_keys_made_by, role_in_words, trimmed};
use crate::{
    output::{self, Failure, Format},
    settings::Globals,
    time,
};

#[derive(clap::Subcommand)]
pub enum People {
    /// Give a group of the identity provider a role, instead of its last one
    #[command(
        after_help = "Examples:\n  holdfast people grant platform --role admin\n  holdfast people grant finance --role operator --workflow invoice,refund"
    )]
    Grant {
        /// Name of the group, exactly as the provider sends it
        group: String,
        /// What its members may do
        #[arg(long, value_enum, ignore_case = true)]
        role: Role,
        /// Only for these workflows, comma-separated
        #[arg(long, value_delimiter = ',')]
        workflow: Vec<String>,
        /// Let viewers see payloads; the other roles always do
        #[arg(long)]
        payloads: bool,
    },
    /// Remove the role of a group, also from people who are signed in
    #[command(after_help = "Examples:\n  holdfast people revoke finance\n  holdfast people groups")]
    Revoke {
        /// Name of the group
        group: String,
    },
    /// List the groups that have a role
    #[command(after_help = "Examples:\n  holdfast people groups\n  holdfast people groups -o json")]
    Groups,
    /// List the people who are signed in
    #[command(after_help = "Examples:\n  holdfast people list\n  holdfast people list -o json")]
    List,
    /// End sessions; every node refuses them within a second
    #[command(
        after_help = "Examples:\n  holdfast people sign-out mia@example.com\n  holdfast people sign-out --all"
    )]
    SignOut {
        /// Name of the person, as `holdfast people list` shows it
        #[arg(required_unless_present = "all")]
        person: Option<String>,
        /// End the sessions of all people
        #[arg(long, conflicts_with = "person")]
        all: bool,
    },
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum Role {
    /// Reads
    Viewer,
    /// Reads, starts runs, changes them and answers approvals
    Operator,
    /// Does everything
    Admin,
}

impl From<Role> for wire::Role {
    fn from(role: Role) -> Self {
        match role {
            Role::Viewer => Self::Viewer,
            Role::Operator => Self::Operator,
            Role::Admin => Self::Admin,
        }
    }
}

impl People {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        let (done, change) = match self {
            Self::Groups => return list_groups(&client, globals.output).await,
            Self::List => return list_sessions(&client, globals.output).await,
            Self::Grant {
                group,
                role,
                workflow,
                payloads,
            } => {
                let new = wire::GroupRole {
                    group,
                    role: wire::Role::from(role).into(),
                    workflows: trimmed(&workflow),
                    payloads,
                };
                let [group, role, workflows] = cells(&new);
                (
                    format!("The group {group} has the role {role} for {workflows}"),
                    Change::Grant(new),
                )
            }
            Self::Revoke { group } => (
                format!("The group {group} has no role any more"),
                Change::Revoke(group),
            ),
            Self::SignOut {
                person: Some(person),
                ..
            } => {
                report_keys_of(&client, &person).await?;
                (format!("Signed out {person}"), Change::SignOut(person))
            }
            Self::SignOut { person: None, .. } => (
                "Signed out all people".to_owned(),
                Change::SignOutAll(wire::Empty {}),
            ),
        };
        let request = wire::ChangePeopleRequest {
            change: Some(change),
            request_id: Client::request_id(),
        };
        client.change_people(request).await?;
        output::eprint(done);
        Ok(())
    }
}

/// The keys that a person has created outlive the sessions.
async fn report_keys_of(client: &Client, typed: &str) -> Result<(), Failure> {
    let typed = typed.trim().trim_start_matches("person=");
    let people = client.list_people(wire::ListPeopleRequest {}).await?;
    let mut sessions = people.sessions.iter();
    let found = sessions.find(|session| {
        [&session.person, session.display_name()]
            .iter()
            .any(|name| name.eq_ignore_ascii_case(typed))
    });
    let person = found.map_or(typed, |session| &session.person);
    let known = client.list_api_keys(wire::ListKeysRequest {}).await?;
    report_keys_made_by(&format!("person={person}"), &known.keys);
    Ok(())
}

fn cells(group: &wire::GroupRole) -> [String; 3] {
    let workflows = if group.workflows.is_empty() {
        "all workflows".to_owned()
    } else {
        group.workflows.join(", ")
    };
    [
        group.group.clone(),
        role_in_words(group.role(), group.payloads),
        workflows,
    ]
}

async fn list_groups(client: &Client, format: Format) -> Result<(), Failure> {
    let reply = client.list_people(wire::ListPeopleRequest {}).await?;
    let header = ["GROUP", "ROLE", "FOR"];
    output::print_resources::<GroupRole, _>(format, &header, &reply.groups, |group| {
        cells(group).into()
    });
    Ok(())
}

async fn list_sessions(client: &Client, format: Format) -> Result<(), Failure> {
    let reply = client.list_people(wire::ListPeopleRequest {}).await?;
    let header = ["PERSON", "GROUPS", "SIGNED IN", "ENDS", "NAME"];
    output::print_resources::<PersonSession, _>(format, &header, &reply.sessions, |session| {
        vec![
            session.person.clone(),
            session.groups.join(", "),
            time::display(session.began_unix_ms),
            time::display(session.expires_unix_ms),
            session.display_name.as_deref().unwrap_or("-").to_owned(),
        ]
    });
    Ok(())
}
