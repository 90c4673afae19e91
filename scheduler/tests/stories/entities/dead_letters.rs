//! The bounds of dead letters, and what time does to them and to idle entities.

use holdfast_scheduler::values::outgoing::RequestTry;
use holdfast_scheduler::values::request::{Sender, SenderCall};

use super::*;

const DAY_MS: u64 = 86_400_000;

fn send_from(sender: Option<&str>, id: &str, input: &Bytes) -> ClientCommand {
    let mut command = send_request("ada", id);
    if let ClientCommand::SendRequest(send) = &mut command {
        send.input = input.clone();
        send.sender = sender.map(|sender| Sender {
            run: run_id(sender),
            call: SenderCall::Send,
            this_try: RequestTry::default(),
        });
    }
    command
}

fn refuse_all(
    story: &mut Story,
    worker: SessionId,
    sender: Option<&str>,
    ids: &[String],
    input: &Bytes,
) {
    let sends = ids
        .iter()
        .map(|id| Command::Client(send_from(sender, id, input)));
    story.apply_commands(story.epoch, sends.collect());
    let refused = ids
        .iter()
        .map(|id| handled(id, Some(refusal("HANDLER_BUG"))));
    let mut driver = story.drive(&ada(), worker);
    story.advance(&mut driver, vec![], vec![commit(refused.collect(), None)]);
}

/// Lets requests with so many bytes meet a bug, and returns their number.
fn flood(story: &mut Story, worker: SessionId, sender: Option<&str>, bytes: u64) -> u64 {
    let size = bounds::INLINE_PAYLOAD_BYTES_MAX;
    let (input, count) = (Bytes::from(vec![b'1'; size]), bytes / size as u64);
    let ids: Vec<String> = (0..count).map(|number| format!("flood-{number}")).collect();
    for ids in ids.chunks(usize::try_from(bounds::OPEN_REQUEST_BYTES_MAX).unwrap() / size) {
        refuse_all(story, worker, sender, ids, &input);
    }
    count
}

fn letters(story: &Story) -> u64 {
    story
        .rows
        .losses(&ada())
        .unwrap()
        .map_or(0, |losses| losses.dead_letters())
}

fn evidence(story: &Story) -> String {
    story.explanation(&ada()).evidence.join("\n")
}

fn collect_after(story: &mut Story, days: u64) {
    story.wait(days * DAY_MS).fire_timers();
    story.wait(1);
    story.propose(collect(story));
}

#[test]
fn wrong_requests_of_clients_are_counted_beyond_their_bound_and_take_no_room_of_sends() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    let sent = flood(
        &mut story,
        worker,
        None,
        2 * bounds::CLIENT_LETTER_BYTES_MAX,
    );
    assert_eq!(letters(&story), sent / 2);
    assert!(evidence(&story).contains(&format!("{} losses", sent / 2)));
    refuse_all(
        &mut story,
        worker,
        Some("payroll"),
        &["salary".into()],
        &bytes("1"),
    );
    assert_eq!(letters(&story), sent / 2 + 1);
}

#[test]
fn at_the_bound_of_sends_their_sender_waits_and_others_are_served() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    let sent = flood(
        &mut story,
        worker,
        Some("payroll"),
        bounds::SENT_LETTER_BYTES_MAX,
    );
    let next = story.send(send_from(Some("payroll"), "next", &bytes("1")));
    assert!(
        matches!(next, Reply::Rejected(Rejected::RequestOverflow { .. })),
        "{next:?}"
    );
    refuse_all(
        &mut story,
        worker,
        Some("other"),
        &["salary".into()],
        &bytes("1"),
    );
    assert_eq!(letters(&story), sent + 1);
    add(&mut story, worker, "a", whole("a"));
}

#[test]
fn the_letter_of_a_client_expires_with_a_report_and_a_send_outlasts_the_retention_of_its_entity() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    story.send(deploy(&story, 1));
    refuse_all(&mut story, worker, None, &["click".into()], &bytes("1"));
    refuse_all(
        &mut story,
        worker,
        Some("payroll"),
        &["salary".into()],
        &bytes("1"),
    );
    collect_after(&mut story, 29);
    assert_eq!(
        (story.status(&ada()), letters(&story)),
        (Status::Completed, 2)
    );
    collect_after(&mut story, 2);
    assert!(
        evidence(&story).contains("[EXPIRED]"),
        "{}",
        evidence(&story)
    );
    collect_after(&mut story, 400);
    assert_eq!(letters(&story), 1);
    assert!(!evidence(&story).contains("[EXPIRED]"));
}

#[test]
fn an_entity_that_has_ended_remembers_its_requests_beyond_its_retention() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    add(&mut story, worker, "a", StateChange::Delete);
    collect_after(&mut story, 29);
    assert!(outcome_of(&story, "a").is_some());
    collect_after(&mut story, 2);
    assert_eq!(outcome_of(&story, "a"), None);
}

#[test]
fn idle_time_begins_at_the_deploy_that_adds_the_option_and_again_after_a_pause() {
    let mut story = Story::new();
    let worker = story.entity_worker("w1");
    story.send(deploy(&story, 2));
    add(&mut story, worker, "a", whole("a"));
    story.wait(DAY_MS).fire_timers();
    story.send(deploy(&story, 1));
    story.fire_timers();
    story.wait(59_000).fire_timers();
    story.send(change_run(&story, RunAction::Pause));
    story.wait(DAY_MS);
    story.send(change_run(&story, RunAction::Resume));
    let mut driver = story.drive(&ada(), worker);
    story.advance(&mut driver, vec![], vec![commit(vec![], None)]);
    story.wait(59_000).fire_timers();
    assert_eq!(stored_state(&story), "a");
    story.wait(1_000).fire_timers();
    assert_eq!(story.status(&ada()), Status::Completed);
}
