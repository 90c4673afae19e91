//! Samples of API keys, their changes and audit records, which feature level 3 added.

use std::{collections::BTreeMap, sync::Arc};

use holdfast_scheduler::{
    entry::{
        Audited, ChangeRun, ClientCommand, Command, KeyChange, KeyHash, NewKey, NodeSecret,
        Requester, Role, RunAction,
    },
    rows::{Key, NewestFirst, Row},
    time::{Millis, Timestamp},
    values::{
        api_keys::{ApiKey, ApiKeys},
        audit::AuditRecord,
        people::{ChangePeople, GroupRole, People, PeopleChange, SignIn},
    },
};

use super::{name, named, request, run};

const AT: Timestamp = Timestamp(1_700_000_000_000);

named!(KEY_CHANGES, key_change(KeyChange),
    KeyChange::Create(_) => "create key",
    KeyChange::Revoke { .. } => "revoke key",
    KeyChange::MarkUsed(_) => "mark keys as used",
    KeyChange::People(_) => "change people",
);
named!(ROLES, role(Role),
    Role::Viewer => "viewer",
    Role::Operator => "operator",
    Role::Worker => "worker",
    Role::Admin => "admin",
    Role::Starter => "starter",
    Role::Client => "client",
);

fn requester() -> Requester {
    Requester {
        by: "ada".into(),
        from: "10.0.0.7:51234".into(),
    }
}

fn new_key(role: Role) -> NewKey {
    NewKey {
        name: name("ci"),
        hash: KeyHash([7; 32]),
        role,
        workflows: vec![name("order"), name("refund")],
        queues: vec![name("default")],
        payloads: true,
        expires: Some(AT),
        grace: Millis(3_600_000),
        node_secret: NodeSecret([9; 32]),
    }
}

pub fn commands() -> Vec<Command> {
    let cancel = RunAction::Cancel.command(ChangeRun {
        run: run(),
        reason: "a duplicate".into(),
        request: request(),
        choice: None,
    });
    let bare = NewKey {
        workflows: Vec::new(),
        queues: Vec::new(),
        payloads: false,
        expires: None,
        grace: Millis(0),
        ..new_key(Role::Admin)
    };
    let changes = [
        KeyChange::Create(bare),
        KeyChange::Create(new_key(Role::Viewer)),
        KeyChange::Create(new_key(Role::Operator)),
        KeyChange::Create(new_key(Role::Worker)),
        KeyChange::Revoke {
            name: name("ci"),
            request: None,
        },
        KeyChange::MarkUsed(vec![(name("ci"), AT), (name("ada"), Timestamp(0))]),
    ];
    let changes = changes.map(|change| Command::Client(ClientCommand::ChangeKeys(change)));
    let audited = [cancel, ClientCommand::RecordChange("removed node 3".into())];
    let audited = audited.map(|command| {
        Command::Audited(Audited {
            requester: requester(),
            command,
        })
    });
    let unaudited = Command::Client(ClientCommand::RecordChange(String::new()));
    let commands = changes.into_iter().chain(audited);
    commands.chain([unaudited]).collect()
}

pub fn command_with_role(role: Role) -> Command {
    let change = KeyChange::Create(new_key(role));
    Command::Client(ClientCommand::ChangeKeys(change))
}

fn api_key(text: &str, role: Role) -> ApiKey {
    ApiKey {
        name: name(text),
        hash: KeyHash([7; 32]),
        role,
        workflows: Vec::new(),
        queues: Vec::new(),
        payloads: false,
        created: AT,
        created_by: None,
        expires: None,
        last_used: None,
        revoked: None,
    }
}

pub fn rows() -> Vec<(Key, Row)> {
    let limited = ApiKey {
        workflows: vec![name("order")],
        queues: vec![name("default"), name("gpu")],
        payloads: true,
        created_by: Some("ada".into()),
        expires: Some(AT),
        last_used: Some(AT),
        revoked: Some(AT),
        ..api_key("ci", Role::Viewer)
    };
    let keys = [
        api_key("ada", Role::Admin),
        limited,
        api_key("ops", Role::Operator),
        api_key("shop", Role::Worker),
    ];
    let keys = ApiKeys {
        node_secret: NodeSecret([9; 32]),
        open_until: AT,
        people: People::default(),
        by_name: BTreeMap::from(keys.map(|key| (key.name.clone(), key))),
    };
    let record = |subject: &str| {
        Row::Audit(AuditRecord {
            at: AT,
            requester: requester(),
            action: "cancel".into(),
            subject: subject.into(),
            detail: "a duplicate".into(),
        })
    };
    let newest = NewestFirst::from_time(AT);
    vec![
        (Key::ApiKeys, Row::ApiKeys(Arc::new(keys))),
        (Key::Audit(newest, (902, 1)), record("order-1")),
        (Key::AuditOfRun(run(), (902, 1)), record("order-1")),
    ]
}

pub fn row_with_role(role: Role) -> (Key, Row) {
    let key = api_key("webhook", role);
    let keys = ApiKeys {
        node_secret: NodeSecret([9; 32]),
        open_until: AT,
        people: People::default(),
        by_name: BTreeMap::from([(key.name.clone(), key)]),
    };
    (Key::ApiKeys, Row::ApiKeys(Arc::new(keys)))
}

fn group_role() -> GroupRole {
    GroupRole {
        group: "Finance Zürich".into(),
        role: Role::Viewer,
        workflows: vec![name("order")],
        payloads: true,
    }
}

fn sign_in() -> SignIn {
    SignIn {
        display_name: None,
        id: KeyHash([7; 32]),
        person: "mia@example.com".into(),
        groups: vec![group_role().group],
        began: AT,
        expires: AT.after(Millis(1_000)),
    }
}

pub fn commands_of_people() -> [Command; 6] {
    let changes = [
        PeopleChange::Grant(group_role()),
        PeopleChange::Revoke(group_role().group),
        PeopleChange::SignIn(sign_in()),
        PeopleChange::SignOut(sign_in().id),
        PeopleChange::EndSessions {
            person: Some(sign_in().person),
        },
        PeopleChange::EndSessions { person: None },
    ];
    changes.map(|change| {
        let request = Some(request());
        let change = KeyChange::People(ChangePeople { change, request });
        Command::Client(ClientCommand::ChangeKeys(change))
    })
}

pub fn row_with_people() -> (Key, Row) {
    let keys = ApiKeys {
        node_secret: NodeSecret([9; 32]),
        open_until: AT,
        people: People {
            roles: vec![group_role()],
            sign_ins: vec![sign_in()],
        },
        by_name: BTreeMap::new(),
    };
    (Key::ApiKeys, Row::ApiKeys(Arc::new(keys)))
}
