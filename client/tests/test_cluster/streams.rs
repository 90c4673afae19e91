//! What steps and functions emit to streams, and how clients follow streams and views.

use holdfast::{
    ClientError, Ended, Reader, Run, RunError, StepError, Stream, StreamBatch, Undo, View,
};

use super::{requests::warnings, *};

const WORDS: Stream<String> = Stream::new("words");
const NUMBERS: Stream<u32> = Stream::new("numbers");
const STORY: Workflow<(), ()> = Workflow::new("story");
const SAY: Step<String, ()> = Step::new("say");
const UNSAY: Step<Undo<String, ()>, ()> = Step::new("unsay");

async fn say(cx: StepCx, text: String) -> StepResult<()> {
    for word in text.split(' ') {
        cx.emit(WORDS, word.to_owned()).await?;
    }
    Ok(())
}

/// Starts a run of this function. The step `say` is also on the queue `far`.
async fn start<F, Fut>(story: F) -> (TestCluster, Run<()>)
where
    F: Fn(Cx) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<(), Fail>> + 'static,
{
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "near")
        .workflow(STORY, move |cx, ()| story(cx))
        .step(SAY, say)
        .step(UNSAY, async |cx, _| say(cx, "sorry".to_owned()).await);
    cluster.spawn(worker).await;
    cluster
        .spawn(Worker::new(&client, "far").step(SAY, say))
        .await;
    let run = client.start(STORY, "story-1", ()).await.unwrap();
    (cluster, run)
}

async fn batches<T: holdfast::Data>(mut reader: Reader<T>) -> Vec<StreamBatch<T>> {
    let mut batches = Vec::new();
    while let Some(batch) = reader.next().await.unwrap() {
        batches.push(batch);
    }
    batches
}

/// The words of a stream up to its end, each with the step that has emitted it.
async fn words(reader: Reader<String>) -> Vec<String> {
    let mut words = Vec::new();
    for batch in batches(reader).await {
        let step = batch.step.as_deref().unwrap_or("function");
        words.extend(batch.is_retry.then(|| "retry".to_owned()));
        words.extend(batch.pieces.iter().map(|word| format!("{step}: {word}")));
    }
    words
}

#[tokio::test]
async fn the_pieces_of_functions_steps_and_undos_come_in_their_order_also_over_a_fold() {
    let (_cluster, run) = start(async |cx: Cx| {
        if cx.folded::<()>().is_none() {
            cx.emit(WORDS, "a".to_owned());
            cx.step(SAY, "b c d".to_owned()).undo(UNSAY).await?;
            return cx.fold(()).await;
        }
        cx.step(SAY, "e f g".to_owned()).queue("far").await?;
        cx.run("inline", |cx| say(cx, "h i".to_owned())).await?;
        cx.emit(WORDS, "j".to_owned());
        Err(Fail::new("UNHAPPY_END", ""))
    })
    .await;
    let expected = "function: a, say: b, say: c, say: d, say: e, say: f, say: g, inline: h, inline: i, function: j, unsay: sorry";
    assert_eq!(words(run.read(WORDS)).await.join(", "), expected);
    let all = batches(run.read(WORDS)).await;
    let rest = run.read(WORDS).after(&all[all.len() - 3].position);
    assert_eq!(words(rest).await, ["function: j", "unsay: sorry"]);
    let streams = run.streams().await.unwrap();
    let last = all.last().unwrap().position.as_str();
    assert_eq!(
        (streams[0].name.as_str(), streams[0].last.as_str()),
        ("words", last)
    );
}

#[tokio::test]
async fn ten_thousand_awaited_pieces_need_few_commits() {
    async fn count(cx: StepCx) -> StepResult<()> {
        for number in 0..10_000 {
            cx.emit(NUMBERS, number).await?;
        }
        Ok(())
    }
    let (_cluster, run) = start(async |cx: Cx| Ok(cx.run("count", count).await?)).await;
    let batches = batches(run.read(NUMBERS)).await;
    assert!(batches.len() < 100, "{} batches", batches.len());
    let numbers = batches.into_iter().flat_map(|batch| batch.pieces);
    assert!(numbers.eq(0..10_000));
}

#[tokio::test]
async fn pieces_keep_their_order_over_several_streams() {
    async fn alternate(cx: StepCx) -> StepResult<()> {
        for number in 0..3 {
            cx.emit(NUMBERS, number).await?;
            cx.emit(WORDS, format!("after {number}")).await?;
        }
        Ok(())
    }
    let (_cluster, run) = start(async |cx: Cx| Ok(cx.run("alternate", alternate).await?)).await;
    let mut all = batches(run.read_text("words")).await;
    all.extend(batches(run.read_text("numbers")).await);
    all.sort_by(|one, other| one.position.cmp(&other.position));
    let pieces = all.iter().flat_map(|batch| &batch.pieces);
    let pieces: Vec<&str> = pieces.map(|piece| piece.get()).collect();
    assert_eq!(pieces.join(" "), r#"0 "after 0" 1 "after 1" 2 "after 2""#);
}

#[tokio::test]
async fn a_failed_attempt_stores_its_last_piece_and_the_next_one_is_marked_once() {
    async fn stutter(cx: StepCx) -> StepResult<()> {
        say(cx.clone(), "one two three".to_owned()).await?;
        match cx.attempt() {
            1 => Err(StepError::retryable("the line is dead")),
            _ => Ok(()),
        }
    }
    let (_cluster, run) = start(async |cx: Cx| Ok(cx.run("s", stutter).await?)).await;
    let attempt = "s: one, s: two, s: three";
    let words = words(run.read(WORDS)).await.join(", ");
    assert_eq!(words, format!("{attempt}, retry, {attempt}"));
}

#[tokio::test]
async fn a_reader_that_clears_its_text_at_a_retry_has_the_whole_text_whenever_a_worker_dies() {
    holdfast::testing::crash_everywhere(async |cluster| {
        let client = cluster.client();
        let worker = Worker::new(&client, "near").step(SAY, say);
        let story = async |cx: Cx, ()| {
            cx.emit(NUMBERS, 1);
            Ok(cx.step(SAY, "a b c".to_owned()).await?)
        };
        cluster.spawn(worker.workflow(STORY, story)).await;
        let run = client.start(STORY, "story-1", ()).await.unwrap();
        let words = words(run.read(WORDS)).await;
        let attempts: Vec<&[String]> = words.split(|word| word == "retry").collect();
        assert!(attempts.len() <= 2, "{words:?}");
        assert_eq!(*attempts.last().unwrap(), ["say: a", "say: b", "say: c"]);
        assert_eq!(
            batches(run.read(NUMBERS)).await.len(),
            1,
            "a replay emits nothing"
        );
    })
    .await;
}

#[tokio::test]
async fn each_way_to_end_a_run_ends_its_readers() {
    for way in ["complete", "fail", "cancel", "terminate", "time out"] {
        let cluster = TestCluster::new();
        let client = cluster.client();
        let story = async |cx: Cx, ()| {
            cx.emit(WORDS, "once".to_owned());
            let is_happy = cx.wait(APPROVAL).await?;
            is_happy.then_some(()).ok_or(Fail::new("UNHAPPY_END", ""))
        };
        cluster
            .spawn(Worker::new(&client, "q").workflow(STORY, story))
            .await;
        let run = client
            .start(STORY, "story-1", ())
            .timeout(DAY)
            .await
            .unwrap();
        let (mut reader, silent) = (run.read(WORDS), run.read(NUMBERS));
        assert_eq!(reader.next().await.unwrap().unwrap().pieces, ["once"]);
        let end = async {
            cluster.advance(DAY / 2).await; // the readers are waiting now
            match way {
                "complete" | "fail" => run.signal(APPROVAL, way == "complete").await.unwrap(),
                "cancel" => run.cancel("enough").await.map(drop).unwrap(),
                "terminate" => run.terminate("enough").await.map(drop).unwrap(),
                _ => cluster.advance(DAY).await,
            }
        };
        let (rest, nothing, ()) = tokio::join!(batches(reader), batches(silent), end);
        assert!(rest.is_empty() && nothing.is_empty(), "{way}");
    }
}

#[tokio::test]
async fn a_reader_ends_with_its_generation_and_does_not_fire_distant_timers() {
    let (cluster, run) = start(async |cx: Cx| {
        cx.emit(WORDS, "once".to_owned());
        Ok(cx.sleep(DAY).await?)
    })
    .await;
    let (mut reader, begin) = (run.read(WORDS), cluster.now());
    reader.next().await.unwrap();
    let nothing = reader.raw_page(Duration::from_millis(100)).await.unwrap();
    assert!(nothing.batches.is_empty() && !nothing.ended);
    assert_eq!(cluster.now(), begin);
    run.result().await.unwrap();
    let again = cluster.client().start(STORY, "story-1", ());
    again.if_ended(Ended::NewGeneration).await.unwrap();
    cluster.advance(Duration::ZERO).await;
    assert_eq!(reader.next().await.unwrap(), None);
    assert!(run.read(WORDS).next().await.unwrap().is_some());
}

#[tokio::test]
async fn a_reader_learns_that_the_beginning_is_deleted() {
    async fn flood(cx: StepCx) -> StepResult<()> {
        for _ in 0..70 {
            cx.emit(WORDS, "x".repeat(250_000)).await?;
        }
        Ok(())
    }
    let (_cluster, run) = start(async |cx: Cx| {
        cx.emit(WORDS, "first".to_owned());
        cx.wait(APPROVAL).await?;
        Ok(cx.run("flood", flood).await?)
    })
    .await;
    let mut slow = run.read(WORDS);
    slow.next().await.unwrap();
    assert!(!slow.is_truncated());
    run.signal(APPROVAL, true).await.unwrap();
    run.result().await.unwrap();
    let gone = slow.next().await;
    assert!(matches!(gone, Err(ClientError::PositionGone(_))));
    let mut late = run.read(WORDS);
    assert!(late.next().await.unwrap().is_some() && late.is_truncated());
}

#[tokio::test]
async fn a_step_fails_if_a_piece_cannot_be_stored() {
    async fn too_large(cx: StepCx) -> StepResult<()> {
        cx.emit(WORDS, "x".repeat(256 * 1024 - 4)).await?;
        cx.emit(WORDS, "x".repeat(256 * 1024 - 3)).await
    }
    async fn no_json(cx: StepCx) -> StepResult<()> {
        cx.emit(Stream::new("shares"), f64::NAN).await
    }
    async fn too_many(cx: StepCx) -> StepResult<()> {
        for number in 0..65 {
            let name = format!("stream-{number}").leak();
            drop(cx.emit(Stream::new(name), number).await);
        }
        Ok(())
    }
    let failure = async |(_cluster, run): (TestCluster, Run<()>), streams: usize| {
        let Err(RunError::Failed(fail)) = run.result().await else {
            panic!("the run has not failed");
        };
        assert_eq!(fail.code, "NOT_EMITTED");
        assert_eq!(run.streams().await.unwrap().len(), streams);
        fail.message
    };
    let run = start(async |cx: Cx| Ok(cx.run("s", too_large).await?)).await;
    assert!(failure(run, 1).await.contains("has 262143 bytes"));
    let run = start(async |cx: Cx| Ok(cx.run("s", no_json).await?)).await;
    assert!(failure(run, 0).await.contains("NaN"));
    let run = start(async |cx: Cx| Ok(cx.run("s", too_many).await?)).await;
    assert!(
        failure(run, 64)
            .await
            .contains("stream stream-64 cannot be stored")
    );
}

#[tokio::test]
async fn a_function_leaves_out_a_piece_that_is_too_large() {
    let (cluster, run) = start(async |cx: Cx| {
        cx.emit(WORDS, "x".repeat(300_000));
        cx.emit(WORDS, "small".to_owned());
        Ok(())
    })
    .await;
    run.result().await.unwrap();
    assert_eq!(words(run.read(WORDS)).await, ["function: small"]);
    assert_eq!(warnings(&run).await, ["stream words"]);
    let journal = cluster.journal("story-1");
    assert!(journal.contains(r#"1 emit words ["small"]"#), "{journal}");
    let mut as_numbers = run.read(Stream::<u32>::new("words"));
    let error = as_numbers.next().await.unwrap_err().to_string();
    assert!(error.contains("of stream words cannot be read"), "{error}");
    assert_eq!(as_numbers.next().await.unwrap(), None);
}

#[tokio::test]
async fn a_watch_returns_each_new_value_of_a_view_until_the_run_ends() {
    const STAGE: View<u32> = View::new("stage");
    let (_cluster, run) = start(async |cx: Cx| {
        for stage in [1, 1, 2, 3] {
            cx.sleep(Duration::from_secs(1)).await?;
            cx.publish(STAGE, stage);
        }
        Ok(())
    })
    .await;
    let (mut watch, mut stages) = (run.watch(STAGE), Vec::new());
    while let Some(stage) = watch.next().await.unwrap() {
        stages.push(stage);
    }
    assert_eq!(stages, [1, 2, 3]);
    assert!(run.watch_text("other").next().await.unwrap().is_none());
}
