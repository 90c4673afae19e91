//! Waits that people answer: tokens, answers and the list of open questions.

use holdfast_scheduler::{
    entry::*,
    ids::*,
    reply::*,
    rows::{Key, MemRows},
    time::Timestamp,
    views::{self, AnyRun},
};

use crate::story::*;

/// Starts a run and sends these operations. If one of them is a question, the run waits for its
/// answer.
fn run_with(story: &mut Story, id: &str, kinds: Vec<OperationKind>) -> (RunId, Driver) {
    let worker = story.worker("w1");
    let id = story.start(id);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], kinds);
    (id, driver)
}

fn token_error(reply: &Reply) -> &str {
    match reply {
        Reply::Rejected(Rejected::TokenSpent { why, .. }) => why,
        other => panic!("the token was accepted: {other:?}"),
    }
}

/// Returns the author and the time of each answer.
fn answers(story: &Story, id: &RunId) -> Vec<(String, u64)> {
    let answers = match story.run(id) {
        AnyRun::Live(run) => run.recent.answers.clone(),
        AnyRun::Final(run) => run.answers.clone(),
    };
    answers.into_iter().map(|a| (a.by, a.at.0)).collect()
}

/// Returns the runs with open questions.
fn asking_runs(story: &Story) -> Vec<String> {
    let (page, _) = views::questions(&story.rows, &None, 100).unwrap();
    page.into_iter().map(|q| q.run.to_string()).collect()
}

fn has_tokens(rows: &MemRows) -> bool {
    rows.iter().any(|(key, _)| matches!(key, Key::Token(_)))
}

#[test]
fn an_answer_by_token_reaches_the_workflow_and_keeps_its_author_and_time() {
    let mut story = Story::new();
    let (id, _) = run_with(&mut story, "order-1", vec![question("approval", 7, None)]);
    story.wait(5_000);
    let answered = story.resolve(&id, 7, "ada", "true");
    assert_eq!(answered, Reply::Changed(Status::Ready));
    let row = story.journal(&id).pop().unwrap();
    assert_eq!(
        row.outcomes,
        [(OperationNo(0), Outcome::Done(bytes("true")))]
    );
    assert_eq!(
        row.note.unwrap().to_string(),
        "approval was answered by ada"
    );
    assert_eq!(answers(&story, &id), [("ada".to_owned(), story.now.0)]);
}

#[test]
fn a_repeated_answer_succeeds_and_a_different_one_is_refused_even_after_the_run_has_ended() {
    let mut story = Story::new();
    let (id, _) = run_with(&mut story, "order-1", vec![question("approval", 7, None)]);
    story.resolve(&id, 7, "ada", "true");
    let before = story.rows.clone();
    assert_eq!(
        story.resolve(&id, 7, "eve", "true"),
        Reply::Changed(Status::Ready)
    );
    let other = story.resolve(&id, 7, "eve", "false");
    assert_eq!(token_error(&other), "already has an answer by ada");
    assert_eq!(story.rows, before);

    let worker = story.worker("w2");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    assert_eq!(
        story.resolve(&id, 7, "ada", "true"),
        Reply::Changed(Status::Completed)
    );
    assert_eq!(
        token_error(&story.resolve(&id, 7, "ada", "false")),
        token_error(&other)
    );
    assert_eq!(answers(&story, &id).len(), 1);
}

#[test]
fn a_token_is_invalid_after_its_wait_has_ended() {
    let ask_with = |timeout| {
        let mut story = Story::new();
        let kinds = vec![question("approval", 7, timeout)];
        let (id, _) = run_with(&mut story, "order-1", kinds);
        (story, id)
    };
    let (mut timed_out, id) = ask_with(Some(1_000));
    timed_out.wait(1_000).fire_timers();
    let (mut signalled, _) = ask_with(None);
    signalled.signal(&id, "approval", "s1");
    let (mut cancelled, _) = ask_with(None);
    cancelled.cancel(&id);
    let mut restarted = cancelled.clone();
    restarted.send(ClientCommand::Start(Start {
        if_ended: IfEnded::NewGeneration,
        ..start("order-1", "1")
    }));
    let worker = restarted.worker("w2");
    let mut driver = restarted.drive(&id, worker);
    restarted.advance(&mut driver, vec![], vec![question("approval", 8, None)]);
    for mut story in [timed_out, signalled, cancelled, restarted] {
        let before = story.rows.clone();
        let reply = story.resolve(&id, 7, "ada", "true");
        assert_eq!(
            token_error(&reply),
            "is not waiting for this answer any more"
        );
        assert_eq!(story.rows, before);
    }
}

#[test]
fn a_token_answers_its_own_wait_and_not_another_for_the_same_signal() {
    let mut story = Story::new();
    let kinds = vec![question("approval", 7, None), question("approval", 8, None)];
    let (id, _) = run_with(&mut story, "order-1", kinds);
    story.resolve(&id, 8, "ada", "true");
    let row = story.journal(&id).pop().unwrap();
    assert_eq!(row.outcomes[0].0, OperationNo(1));
}

#[test]
fn an_unknown_token_and_the_token_of_another_run_are_refused() {
    let mut story = Story::new();
    run_with(&mut story, "order-1", vec![question("approval", 7, None)]);
    let other = story.start("order-2");
    for (id, token) in [(&run_id("order-1"), 9), (&other, 7)] {
        let reply = story.resolve(id, token, "ada", "true");
        assert_eq!(reply, Reply::Rejected(Rejected::NoSuchToken));
    }
}

#[test]
fn an_advance_with_a_token_that_is_already_used_is_refused() {
    let mut story = Story::new();
    run_with(&mut story, "order-1", vec![question("approval", 7, None)]);
    let worker = story.worker("w2");
    let id = story.start("order-2");
    let twice = vec![question("a", 8, None), question("b", 8, None)];
    for kinds in [vec![question("approval", 7, None)], twice] {
        let mut driver = story.drive(&id, worker);
        let reply = story.advance(&mut driver, vec![], kinds);
        let Reply::Rejected(Rejected::Invalid(why)) = reply else {
            panic!("{reply:?}")
        };
        assert!(why.contains("has been used before"), "{why}");
        story.send(ClientCommand::ReturnLeases(ReturnLeases {
            runs: vec![(id.clone(), driver.fence)],
            ..ReturnLeases::default()
        }));
    }
}

#[test]
fn open_questions_are_listed_oldest_first_and_page_by_page() {
    let mut story = Story::new();
    for id in ["order-9", "order-1", "order-5"] {
        let token = u128::from(id.as_bytes()[6]);
        run_with(&mut story, id, vec![question("approval", token, None)]);
        story.wait(10);
    }
    run_with(&mut story, "order-7", vec![wait_for("approval", None)]);
    assert_eq!(asking_runs(&story), ["order-9", "order-1", "order-5"]);

    let (first, next) = views::questions(&story.rows, &None, 2).unwrap();
    let (second, end) = views::questions(&story.rows, &next, 2).unwrap();
    assert_eq!((first.len(), second.len(), end), (2, 1, None));
    assert_eq!((&*first[0].ask, first[0].yes_or_no), ("ship it?", true));
    assert_eq!(first[0].token, Some(Token::new(u128::from(b'9'))));

    story.resolve(&run_id("order-1"), u128::from(b'1'), "ada", "true");
    story.signal(&run_id("order-5"), "approval", "s1");
    story.cancel(&run_id("order-9"));
    assert_eq!(asking_runs(&story), [""; 0]);
}

#[test]
fn the_open_questions_of_one_run_are_listed_without_those_of_older_runs() {
    let mut story = Story::new();
    run_with(&mut story, "order-1", vec![question("approval", 1, None)]);
    story.wait(10);
    let asked = (2..=4).map(|token| question("approval", token, None));
    let other_wait = wait_for("parcel", None);
    let (id, _) = run_with(&mut story, "order-2", asked.chain([other_wait]).collect());
    let (mut tokens, mut after) = (Vec::new(), None);
    loop {
        let (page, next) = views::questions_of(&story.rows, &id, &after, 2).unwrap();
        assert!(page.len() <= 2 && page.iter().all(|question| question.run == id));
        tokens.extend(page.iter().filter_map(|question| question.token));
        if next.is_none() {
            break;
        }
        after = next;
    }
    assert_eq!(tokens, [2, 3, 4].map(Token::new));
    let (_, next) = views::questions_of(&story.rows, &id, &None, 3).unwrap();
    assert_eq!(next, None, "no empty page follows");
    let unknown = views::questions_of(&story.rows, &run_id("order-3"), &None, 2);
    assert_eq!(unknown.unwrap(), (vec![], None));
}

#[test]
fn a_question_that_a_buffered_signal_answers_is_not_listed_and_its_token_is_invalid() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    story.signal(&id, "approval", "s1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![question("approval", 7, None)]);
    assert_eq!(asking_runs(&story), [""; 0]);
    token_error(&story.resolve(&id, 7, "ada", "true"));
}

#[test]
fn tokens_are_deleted_with_the_data_of_their_run() {
    let mut story = Story::new();
    let (id, _) = run_with(&mut story, "order-1", vec![question("approval", 7, None)]);
    story.resolve(&id, 7, "ada", "true");
    let worker = story.worker("w2");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    story.wait(1_000);
    assert!(has_tokens(&story.rows));
    story.propose(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
        completed_before: story.now,
        failed_before: story.now,
        ids_before: Timestamp(0),
        max_runs: 9,
        of_workflows: Vec::new(),
    }));
    assert!(!has_tokens(&story.rows));
    assert_eq!(answers(&story, &id), []);
    let reply = story.resolve(&id, 7, "ada", "true");
    assert_eq!(reply, Reply::Rejected(Rejected::NoSuchToken));
}
