//! The roles of groups, and the sessions of people.

use holdfast_scheduler::{
    bounds,
    recovery::{Loss, begin_incarnation},
    values::people::People,
};

use super::{
    keys::{create, new_key},
    *,
};

fn sign_in(number: usize, person: &str) -> PeopleChange {
    let mut id = [0; 32];
    id[..8].copy_from_slice(&(number as u64).to_be_bytes());
    PeopleChange::SignIn(SignIn {
        display_name: None,
        id: KeyHash(id),
        person: person.to_owned(),
        groups: Vec::new(),
        began: Timestamp(0),
        expires: Timestamp(10),
    })
}

fn after(changes: impl IntoIterator<Item = PeopleChange>) -> People {
    changes
        .into_iter()
        .fold(People::default(), |people, change| {
            people.after(&change, Timestamp(1)).unwrap()
        })
}

#[test]
fn a_person_who_signs_in_again_and_again_ends_only_their_own_sessions() {
    let people =
        after((0..50).map(|number| sign_in(number, if number == 0 { "ada" } else { "mia" })));
    assert_eq!(people.sign_ins.len(), 1 + bounds::SIGN_INS_PER_PERSON_MAX);
    assert_eq!(people.sign_ins[0].person, "ada");
}

#[test]
fn the_oldest_session_makes_room_and_expired_ones_are_deleted() {
    let people =
        after((0..=bounds::SIGN_INS_MAX).map(|number| sign_in(number, &number.to_string())));
    assert_eq!(people.sign_ins.len(), bounds::SIGN_INS_MAX);
    assert_eq!(people.sign_ins[0].person, "1");
    let again = people.after(&sign_in(0, "7"), Timestamp(1)).unwrap();
    assert_eq!(again.sign_ins.len(), bounds::SIGN_INS_MAX);
    assert_eq!(again.sign_ins[0].person, "1");
    let later = people.after(&sign_in(0, "ada"), Timestamp(10)).unwrap();
    assert_eq!(later.sign_ins.len(), 1);
}

#[test]
fn a_repeated_sign_in_is_one_session() {
    assert_eq!(
        after([sign_in(1, "ada"), sign_in(1, "ada")]).sign_ins.len(),
        1
    );
}

#[test]
fn a_late_repeat_of_a_grant_does_not_bring_a_revoked_role_back() {
    let mut story = Story::new();
    create(&mut story, new_key("ada", Role::Admin));
    let grant = PeopleChange::Grant(GroupRole {
        group: "ops".to_owned(),
        role: Role::Admin,
        workflows: Vec::new(),
        payloads: true,
    });
    for (change, request) in [
        (grant.clone(), "r1"),
        (PeopleChange::Revoke("ops".to_owned()), "r2"),
        (grant, "r1"),
    ] {
        let request = RequestId::new(request).ok();
        let change = KeyChange::People(ChangePeople { change, request });
        assert_eq!(story.send(ClientCommand::ChangeKeys(change)), Reply::Done);
    }
    assert!(
        story
            .rows
            .api_keys()
            .unwrap()
            .unwrap()
            .people
            .roles
            .is_empty()
    );
}

#[test]
fn no_session_outlives_the_loss_of_entries_that_may_have_ended_it() {
    for loss in [Loss::Restore, Loss::Majority] {
        let mut story = Story::new();
        create(&mut story, new_key("ada", Role::Admin));
        let without_session = story.rows.api_keys().unwrap();
        let change = KeyChange::People(ChangePeople {
            change: sign_in(1, "mia"),
            request: None,
        });
        assert_eq!(story.send(ClientCommand::ChangeKeys(change)), Reply::Done);
        assert_ne!(story.rows.api_keys().unwrap(), without_session);
        let at = LogIndex(story.last_index + 1);
        begin_incarnation(&mut story.rows, &mut story.indexes, at, loss).unwrap();
        assert_eq!(story.rows.api_keys().unwrap(), without_session);
    }
}
