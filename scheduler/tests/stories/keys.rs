//! API keys, and the records of the changes that are made with them.

use holdfast_scheduler::{
    audit_log, bounds,
    values::{
        api_keys::{ApiKey, ApiKeys},
        audit::AuditRecord,
    },
};

use super::*;

const DAY_MS: u64 = 24 * 3_600 * 1_000;

pub fn new_key(text: &str, role: Role) -> NewKey {
    let mut hash = [0; 32];
    hash[..text.len()].copy_from_slice(text.as_bytes());
    NewKey {
        name: name(text),
        hash: KeyHash(hash),
        role,
        workflows: Vec::new(),
        queues: Vec::new(),
        payloads: false,
        expires: None,
        grace: Millis(0),
        node_secret: NodeSecret([9; 32]),
    }
}

pub fn create(story: &mut Story, new: NewKey) -> Reply {
    story.send(ClientCommand::ChangeKeys(KeyChange::Create(new)))
}

fn revoke(story: &mut Story, text: &str) -> Reply {
    story.send(ClientCommand::ChangeKeys(KeyChange::Revoke {
        name: name(text),
        request: None,
    }))
}

fn keys(story: &Story) -> Arc<ApiKeys> {
    story.rows.api_keys().unwrap().unwrap()
}

fn key(story: &Story, text: &str) -> ApiKey {
    keys(story).by_name[&name(text)].clone()
}

/// Applies a command as if it had been sent with this key.
pub fn send_with_key(story: &mut Story, text: &str, command: ClientCommand) -> Reply {
    let requester = Requester {
        by: text.into(),
        from: "10.0.0.7:1234".into(),
    };
    let audited = Command::Audited(Audited { requester, command });
    let epoch = story.epoch;
    story.apply_commands(epoch, vec![audited]).remove(0)
}

fn audit(story: &Story) -> Vec<AuditRecord> {
    let records = audit_log::list(&story.rows, None, 100).unwrap();
    records.into_iter().map(|(_, record)| record).collect()
}

fn audit_of(story: &Story, run: &RunId) -> Vec<AuditRecord> {
    audit_log::of_run(&story.rows, run, 100).unwrap()
}

fn actions(records: &[AuditRecord]) -> Vec<&str> {
    records
        .iter()
        .map(|record| record.action.as_str())
        .collect()
}

#[track_caller]
fn assert_refused(reply: &Reply, why: &str) {
    let Reply::Rejected(rejected) = reply else {
        panic!("{reply:?}")
    };
    assert!(rejected.to_string().contains(why), "{rejected}");
}

#[test]
fn the_first_key_is_an_admin_key_that_does_not_expire() {
    let mut story = Story::new();
    let why = "the first key must be an admin key";
    assert_refused(&create(&mut story, new_key("ops", Role::Operator)), why);
    let expires = Some(story.now.after(Millis(1_000)));
    let expiring = NewKey {
        expires,
        ..new_key("ada", Role::Admin)
    };
    assert_refused(&create(&mut story, expiring), why);
    assert_eq!(story.rows.api_keys().unwrap(), None);
    let reply = create(&mut story, new_key("ada", Role::Admin));
    assert_eq!(reply, Reply::Done);
    assert_eq!(keys(&story).node_secret, NodeSecret([9; 32]));
}

#[test]
fn only_the_first_key_decides_how_long_requests_without_a_key_are_accepted() {
    let mut story = Story::new();
    let first = NewKey {
        grace: Millis(5_000),
        ..new_key("ada", Role::Admin)
    };
    create(&mut story, first);
    let open_until = story.now.after(Millis(5_000));
    assert_eq!(keys(&story).open_until, open_until);
    let later = NewKey {
        grace: Millis(90_000),
        node_secret: NodeSecret([1; 32]),
        ..new_key("ops", Role::Operator)
    };
    create(&mut story, later);
    assert_eq!(keys(&story).open_until, open_until);
    assert_eq!(keys(&story).node_secret, NodeSecret([9; 32]));
}

#[test]
fn a_repeated_creation_changes_nothing_and_another_key_of_the_same_name_is_refused() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    let before = keys(&story);
    let reply = story
        .wait(10)
        .send(ClientCommand::ChangeKeys(KeyChange::Create(new_key(
            "ada",
            Role::Admin,
        ))));
    assert_eq!((reply, keys(&story)), (Reply::Done, before));
    let other = NewKey {
        hash: KeyHash([1; 32]),
        ..new_key("ada", Role::Admin)
    };
    assert_refused(&create(&mut story, other), "there is a key ada already");
    let same_key = NewKey {
        name: name("grace"),
        ..new_key("ada", Role::Admin)
    };
    assert_refused(&create(&mut story, same_key), "created before, as ada");
}

#[test]
fn the_last_admin_key_that_does_not_expire_cannot_be_revoked() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    create(&mut story, new_key("ops", Role::Operator));
    let why = "ada is the last admin key that does not expire";
    assert_refused(&revoke(&mut story, "ada"), why);
    create(&mut story, new_key("grace", Role::Admin));
    assert_eq!(revoke(&mut story, "ada"), Reply::Done);
    assert!(!key(&story, "ada").is_active(story.now));
    assert_refused(&revoke(&mut story, "grace"), "is the last admin key");
    assert_refused(&revoke(&mut story, "nobody"), "there is no API key nobody");
}

#[test]
fn a_revoked_key_is_listed_for_30_days_and_its_name_can_be_used_again() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    for text in ["ci", "shop"] {
        create(&mut story, new_key(text, Role::Worker));
        revoke(&mut story, text);
    }
    let revoked = key(&story, "ci").revoked;
    assert_eq!(revoked, Some(story.now));
    revoke(story.wait(10), "ci"); // again
    assert_eq!(key(&story, "ci").revoked, revoked);
    let same = create(&mut story, new_key("ci", Role::Worker));
    assert_refused(&same, "created before, as ci");
    let again = NewKey {
        hash: KeyHash([1; 32]),
        ..new_key("ci", Role::Worker)
    };
    assert_eq!(create(&mut story, again), Reply::Done);
    assert!(key(&story, "ci").is_active(story.now));
    assert!(keys(&story).by_name.contains_key(&name("shop")));
    create(story.wait(30 * DAY_MS - 11), new_key("next", Role::Viewer));
    assert!(keys(&story).by_name.contains_key(&name("shop")));
    create(story.wait(1), new_key("last", Role::Viewer));
    assert!(!keys(&story).by_name.contains_key(&name("shop")));
}

#[test]
fn a_key_has_bounded_limits_and_an_admin_key_has_none() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    let limited = |role, count: usize| NewKey {
        queues: vec![name("q"); count],
        ..new_key("limited", role)
    };
    let reply = create(&mut story, limited(Role::Admin, 1));
    assert_refused(&reply, "an admin key cannot be limited");
    let reply = create(&mut story, limited(Role::Viewer, 33));
    assert_refused(&reply, "33 exceeds the maximum of 32; create several keys");
    assert_eq!(create(&mut story, limited(Role::Viewer, 32)), Reply::Done);
    let expired = NewKey {
        expires: Some(story.now),
        ..new_key("late", Role::Viewer)
    };
    assert_refused(&create(&mut story, expired), "would have expired already");
}

#[test]
fn a_cluster_has_a_bounded_number_of_keys() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    for number in 1..bounds::API_KEYS_MAX {
        let reply = create(&mut story, new_key(&format!("k{number}"), Role::Viewer));
        assert_eq!(reply, Reply::Done);
    }
    let reply = create(&mut story, new_key("one-more", Role::Viewer));
    assert_refused(&reply, "exceeds the maximum of 500");
}

#[test]
fn expired_and_revoked_keys_make_room_for_new_ones() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    let expires = Some(story.now.after(Millis(1_000)));
    for number in 1..bounds::API_KEYS_MAX {
        let build = NewKey {
            expires,
            ..new_key(&format!("build-{number}"), Role::Operator)
        };
        assert_eq!(create(&mut story, build), Reply::Done);
    }
    revoke(&mut story, "build-7");
    let has = |story: &Story, text: &str| keys(story).by_name.contains_key(&name(text));
    for (next, forgotten) in [("next", "build-7"), ("last", "build-1")] {
        assert!(has(&story, forgotten));
        assert_eq!(create(&mut story, new_key(next, Role::Viewer)), Reply::Done);
        assert!(!has(&story, forgotten) && has(&story, next));
        story.wait(1_000);
    }
}

#[test]
fn the_last_use_of_a_key_never_moves_back() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    let mut mark_used = |at| {
        let uses = vec![(name("ada"), Timestamp(at)), (name("gone"), Timestamp(at))];
        story.send(ClientCommand::ChangeKeys(KeyChange::MarkUsed(uses)));
        key(&story, "ada").last_used
    };
    assert_eq!(mark_used(2_000), Some(Timestamp(2_000)));
    assert_eq!(mark_used(1_000), Some(Timestamp(2_000)));
}

#[test]
fn a_change_with_a_key_is_recorded_once_with_its_run_and_in_the_cluster() {
    let mut story = Story::new();
    story.worker("w1");
    let id = run_id("order-1");
    let start = ClientCommand::Start(start("order-1", "1"));
    send_with_key(&mut story, "shop", start);
    let cancel = RunAction::Cancel.command(story.change(&id, "c1"));
    for _ in 0..2 {
        send_with_key(story.wait(10), "ada", cancel.clone());
    }
    assert_eq!(actions(&audit_of(&story, &id)), ["start", "cancel"]);
    let first = audit_log::of_run(&story.rows, &id, 1).unwrap();
    assert_eq!(actions(&first), ["start"]);
    let records = audit(&story);
    assert_eq!(actions(&records), ["cancel"]);
    let record = &records[0];
    assert_eq!(record.requester.by, "ada");
    assert_eq!(record.requester.from, "10.0.0.7:1234");
    assert_eq!(record.subject, "order-1");
}

#[test]
fn the_command_of_a_client_is_found_whether_it_was_sent_with_a_key_or_without() {
    let command = ClientCommand::Noop(bytes(""));
    let requester = Requester {
        by: "ada".into(),
        from: "10.0.0.7:1234".into(),
    };
    let audited = Command::Audited(Audited {
        requester,
        command: command.clone(),
    });
    for sent in [Command::Client(command.clone()), audited] {
        assert_eq!(sent.of_client(), Some(&command));
    }
}

#[test]
fn a_refused_change_and_one_without_a_key_are_not_recorded() {
    let mut story = Story::new();
    story.worker("w1");
    let missing = RunAction::Cancel.command(story.change(&run_id("missing"), "c1"));
    send_with_key(&mut story, "ada", missing);
    let id = story.start("order-1");
    story.cancel(&id);
    assert!(audit(&story).is_empty() && audit_of(&story, &id).is_empty());
}

#[test]
fn a_call_that_finds_nothing_to_change_is_not_recorded() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    create(&mut story, new_key("ci", Role::Worker));
    for request in ["first", "second"] {
        let revoke = ClientCommand::ChangeKeys(KeyChange::Revoke {
            name: name("ci"),
            request: Some(RequestId::new(request).unwrap()),
        });
        assert_eq!(send_with_key(&mut story, "ada", revoke), Reply::Done);
    }
    assert_eq!(actions(&audit(&story)), ["revoke-key"]);
}

#[test]
fn a_key_names_the_key_that_created_it() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    let change = KeyChange::Create(new_key("ops", Role::Operator));
    send_with_key(&mut story, "ada", ClientCommand::ChangeKeys(change));
    assert_eq!(key(&story, "ada").created_by, None);
    assert_eq!(key(&story, "ops").created_by.as_deref(), Some("ada"));
    let record = audit(&story).remove(0);
    let texts = [&record.action, &record.subject, &record.detail];
    assert_eq!(texts, ["create-key", "ops", "operator"]);
}

#[test]
fn records_of_the_cluster_are_listed_in_pages_and_deleted_after_90_days() {
    let mut story = Story::new();
    let record = |story: &mut Story, text: &str| {
        send_with_key(story, "ada", ClientCommand::RecordChange(text.to_owned()));
    };
    for text in ["a", "b", "c"] {
        record(story.wait(10), text);
    }
    let mut details = Vec::new();
    let mut after = None;
    for _ in 0..2 {
        let page = audit_log::list(&story.rows, after, 2).unwrap();
        assert!(page.len() <= 2, "{page:?}");
        after = page.last().map(|(place, _)| *place);
        details.extend(page.into_iter().map(|(_, record)| record.detail));
    }
    assert_eq!(details, ["c", "b", "a"]);
    record(story.wait(90 * DAY_MS), "d");
    let records = audit(&story);
    assert_eq!(records.len(), 1, "{records:?}");
}

#[test]
fn a_new_record_of_the_cluster_deletes_at_most_four_old_ones() {
    let mut story = Story::new();
    let record = |story: &mut Story| {
        let change = ClientCommand::RecordChange("a".to_owned());
        send_with_key(story, "ada", change);
        audit(story).len()
    };
    for count in 1..=5 {
        assert_eq!(record(&mut story), count);
    }
    story.wait(90 * DAY_MS);
    assert_eq!([record(&mut story), record(&mut story)], [2, 2]);
}
