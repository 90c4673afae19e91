//! The examples of docs/workflows/streams.md: an answer that arrives word by word, a chat, and a token for browsers.

use std::time::Duration;

use holdfast::{
    Client, ClientError, Cx, Entity, Fail, Handler, RequestError, Run, Step, StepCx, StepResult,
    Stream, View, Worker, Workflow,
};
use serde::{Deserialize, Serialize};

/// Stands for a language model.
fn ask_model(prompt: String) -> [String; 3] {
    ["You ".to_owned(), "asked: ".to_owned(), prompt]
}

const TOKENS: Stream<String> = Stream::new("tokens");
const STAGES: Stream<String> = Stream::new("stages");
const GENERATE: Step<String, String> = Step::new("generate");
const ANSWER: Workflow<String, String> = Workflow::new("answer");

async fn generate(cx: StepCx, prompt: String) -> StepResult<String> {
    let mut text = String::new();
    for token in ask_model(prompt) {
        text += &token;
        cx.emit(TOKENS, token).await?; // returns at once
    }
    Ok(text) // the output counts; the stream is only for display
}

async fn answer(cx: Cx, prompt: String) -> Result<String, Fail> {
    cx.emit(STAGES, "thinking".to_owned());
    let text = cx.step(GENERATE, prompt).await?;
    cx.emit(STAGES, "done".to_owned());
    Ok(text)
}

async fn show_answer(run: &Run<String>, mut show: impl FnMut(&str)) -> Result<(), ClientError> {
    let (mut tokens, mut text) = (run.read(TOKENS), String::new());
    while let Some(batch) = tokens.next().await? {
        if batch.is_retry {
            text.clear(); // another attempt begins
        }
        text.extend(batch.pieces);
        show(&text);
    }
    Ok(()) // the run has ended
}

#[derive(Serialize, Deserialize)]
struct Piece {
    request: String,
    text: String,
    is_whole: bool,
}

const ANSWERS: Stream<Piece> = Stream::new("answers");
const RESPOND: Step<(String, String), String> = Step::new("respond");
const CHAT: Entity<Chat> = Entity::new("chat");
const ASK: Handler<Chat, String, String> = CHAT.handler("ask");

async fn respond(cx: StepCx, (request, prompt): (String, String)) -> StepResult<String> {
    let mut whole = String::new();
    for text in ask_model(prompt) {
        whole += &text;
        let piece = Piece {
            request: request.clone(),
            text,
            is_whole: false,
        };
        cx.emit(ANSWERS, piece).await?;
    }
    Ok(whole)
}

#[derive(Default, Serialize, Deserialize)]
struct Chat {}

impl Chat {
    async fn ask(&mut self, cx: Cx, prompt: String) -> Result<String, Fail> {
        let text = cx.step(RESPOND, (cx.request_id(), prompt)).await?;
        let piece = Piece {
            request: cx.request_id(),
            text: text.clone(),
            is_whole: true,
        };
        cx.emit(ANSWERS, piece);
        Ok(text)
    }
}

async fn ask_chat(
    client: &Client,
    prompt: String,
    message_id: &str,
    mut show: impl FnMut(&str),
) -> Result<String, RequestError> {
    let chat = client.entity(CHAT, "chat-7");
    let sent = chat.request(ASK, prompt).id(message_id).send().await?;
    let answers = chat.run().read(ANSWERS);
    let mut answers = answers.after(sent.stream_position().await?);
    let mut text = String::new();
    loop {
        let next = tokio::select! {
            next = answers.next() => next?,
            // A request that is refused has no last piece.
            Err(refused) = sent.reply_within(Duration::MAX) => return Err(refused),
        };
        let Some(batch) = next else { break };
        if batch.is_retry {
            text.clear();
        }
        // Other pieces belong to the answers to earlier requests.
        for piece in batch
            .pieces
            .iter()
            .filter(|piece| piece.request == sent.id())
        {
            if piece.is_whole {
                return Ok(piece.text.clone());
            }
            text += &piece.text;
            show(&text);
        }
    }
    sent.reply().await // the run has ended, so this says what has become of the request
}

async fn url_of(client: &Client, id: &str) -> Result<String, ClientError> {
    let run = client.run(ANSWER, &format!("answer-{id}")); // check here that the user may see it
    let token = run.stream_token(TOKENS, Duration::from_secs(600)).await?;
    let (run, token) = (run.id(), token.token);
    Ok(format!(
        "https://holdfast.example.com/api/v1/runs/{run}/streams/tokens?token={token}"
    ))
}

const PERCENT_DONE: View<u32> = View::new("percent-done");
const CONVERT: Workflow<(), ()> = Workflow::new("convert");

async fn convert(cx: Cx, (): ()) -> Result<(), Fail> {
    for percent in [0, 50, 100] {
        cx.publish(PERCENT_DONE, percent);
        cx.sleep(Duration::from_secs(10)).await?;
    }
    Ok(())
}

async fn show_progress(run: &Run<()>, mut show: impl FnMut(u32)) -> Result<(), ClientError> {
    let mut changes = run.watch(PERCENT_DONE);
    while let Some(percent) = changes.next().await? {
        show(percent);
    }
    Ok(()) // the run has ended
}

fn worker(client: &Client) -> Worker {
    Worker::new(client, "answers")
        .workflow(ANSWER, answer)
        .entity(CHAT.on(ASK, Chat::ask))
        .workflow(CONVERT, convert)
        .step(GENERATE, generate)
        .step(RESPOND, respond)
}

#[cfg(test)]
mod tests {
    use holdfast::testing::TestCluster;

    use super::*;
    use crate::faults::under_faults;

    async fn cluster() -> (TestCluster, Client) {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker(&client)).await;
        (cluster, client)
    }

    #[tokio::test]
    async fn a_reader_shows_the_whole_answer_and_gets_an_address_for_a_page() {
        let (_cluster, client) = cluster().await;
        let run = client.start(ANSWER, "answer-1", "why?".to_owned());
        let (run, mut shown) = (run.await.unwrap(), String::new());
        let showing = show_answer(&run, |text| text.clone_into(&mut shown));
        showing.await.unwrap();
        assert_eq!(shown, "You asked: why?");
        let url = url_of(&client, "1").await.unwrap();
        assert!(url.contains("/runs/answer-1/streams/tokens?token=token"));
    }

    #[tokio::test]
    async fn each_message_of_a_chat_gets_its_own_answer_also_after_a_reload() {
        let (cluster, client) = cluster().await;
        for (prompt, id) in [("why?", "m-1"), ("how?", "m-2"), ("why?", "m-1")] {
            let mut shown = String::new();
            let show = |text: &str| text.clone_into(&mut shown);
            let whole = ask_chat(&client, prompt.to_owned(), id, show).await;
            assert_eq!(whole.unwrap(), format!("You asked: {prompt}"));
            assert_eq!(shown, format!("You asked: {prompt}"));
        }
        cluster.check_keys().await;
    }

    #[tokio::test]
    async fn the_reader_of_a_chat_learns_that_its_message_has_failed() {
        let (cluster, client) = cluster().await;
        cluster.fail_times(
            RESPOND,
            1,
            holdfast::StepError::terminal("DOWN", "no model"),
        );
        let failed = ask_chat(&client, "why?".to_owned(), "m-1", |_| {}).await;
        assert!(matches!(failed, Err(RequestError::Refused { .. })));
    }

    #[tokio::test]
    async fn a_watch_shows_each_stage_of_the_progress() {
        let (_cluster, client) = cluster().await;
        let run = client.start(CONVERT, "convert-1", ()).await.unwrap();
        let mut shown = Vec::new();
        let showing = show_progress(&run, |percent| shown.push(percent));
        showing.await.unwrap();
        assert_eq!(shown, [0, 50, 100]);
    }

    // streams.md: Emit pieces
    // streams.md: Positions
    #[tokio::test]
    async fn a_reader_never_shows_a_word_twice() {
        under_faults(async |play| {
            let (client, prompt) = (&play.client, || "why?".to_owned());
            play.serve(worker(client), &["generate", "respond"]).await;
            let run = client.start(ANSWER, "answer-1", prompt()).await.unwrap();
            let whole = run.result().await.unwrap();
            let show = |text: &str| assert!(whole.starts_with(text), "{text}");
            show_answer(&run, show).await.unwrap();
            assert_eq!(ask_chat(client, prompt(), "1", show).await.unwrap(), whole);
        })
        .await;
    }
}
