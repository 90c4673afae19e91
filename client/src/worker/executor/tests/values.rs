//! What attempts leave for later ones: their progress, and the values that they save.

use super::*;
use crate::codec;

#[tokio::test]
async fn progress_is_sent_to_the_node_and_read_by_the_next_attempt() {
    let mut bench = Bench::new();
    let second_attempt = v1::Grant {
        progress: "40".into(),
        ..grant(9)
    };
    bench.start(second_attempt, async |cx| {
        let done = cx.progress::<u32>().unwrap_or(0);
        for unit in done..done + 3 {
            cx.heartbeat(unit + 1).await?;
        }
        Ok(done.to_string().into())
    });
    let progress = bench.progress().await;
    assert_eq!((progress.entry, progress.fence), (3, 9));
    assert_eq!(progress.progress, Bytes::from("41"));
    assert_eq!(bench.outcome().await, Kind::Done("40".into()));
}

#[tokio::test]
async fn the_last_progress_reaches_the_next_attempt_before_the_failure_of_this_one() {
    let mut bench = Bench::new();
    bench.start(grant(9), async |cx| {
        for row in 1..=40 {
            cx.heartbeat(row).await?;
        }
        cx.heartbeat(f64::NAN).await?;
        Err(StepError::retryable("row 41 is too long"))
    });
    assert_eq!(bench.progress().await.progress, "1");
    assert_eq!(bench.progress().await.progress, "40", "and none in between");
    assert_eq!(retryable_text(bench.outcome().await), "row 41 is too long");
}

#[tokio::test(start_paused = true)]
async fn progress_is_sent_soon_although_the_step_then_works_for_long() {
    let mut bench = Bench::new();
    bench.start(grant(9), async |cx| {
        cx.heartbeat(1).await?;
        cx.heartbeat(2).await?;
        never().await
    });
    assert_eq!(bench.progress().await.progress, "1");
    let sent = tokio::time::Instant::now();
    assert_eq!(bench.progress().await.progress, "2");
    assert_eq!(sent.elapsed().as_secs(), 1);
}

#[tokio::test]
async fn progress_that_json_cannot_represent_is_only_a_heartbeat() {
    let mut bench = Bench::new();
    bench.start(grant(9), async |cx| {
        cx.heartbeat(Some(f64::NAN)).await?;
        Ok(Bytes::new())
    });
    let progress = bench.progress().await;
    assert_eq!(progress.progress, Bytes::new(), "and not null");
    assert_eq!(bench.outcome().await, Kind::Done(Bytes::new()));
}

#[tokio::test]
async fn progress_that_is_too_large_fails_the_step() {
    let mut bench = Bench::new();
    bench.start(grant(9), async |cx| {
        cx.heartbeat("x".repeat(20_000)).await?;
        Ok(Bytes::new())
    });
    let outcome = bench.outcome().await;
    assert_eq!(terminal_code(&outcome), "PROGRESS_TOO_LARGE");
}

/// Saves the id of a job, unless an earlier attempt has saved one, and returns what is saved.
async fn render(cx: StepCx) -> StepResult<Bytes> {
    if cx.saved::<String>()?.is_none() {
        cx.save("job-1").await?;
    }
    let job: Option<String> = cx.saved()?;
    Ok(job.unwrap_or_default().into())
}

fn retryable_text(outcome: Kind) -> String {
    match outcome {
        Kind::Retryable(error) => error.message,
        other => panic!("{other:?} is not retryable"),
    }
}

#[tokio::test]
async fn a_step_continues_once_its_value_is_saved_and_the_next_attempt_reads_it() {
    let mut bench = Bench::new();
    bench.start(grant(9), render);
    let saved = bench.answer_save(v1::SaveOutcome::Saved).await;
    assert_eq!((saved.entry, saved.fence, saved.number), (3, 9, 1));
    assert_eq!(saved.value, "\"job-1\"");
    assert_eq!(bench.outcome().await, Kind::Done("job-1".into()));
    let next = v1::Grant {
        saved: "\"job-7\"".into(),
        ..grant(10)
    };
    bench.start(next, render);
    assert_eq!(bench.outcome().await, Kind::Done("job-7".into()));
}

#[tokio::test]
async fn a_codec_encodes_all_values_of_an_attempt_before_they_are_queued_for_the_node() {
    let payloads = Payloads::with_codec(Inverted(1));
    let mut bench = Bench::with(payloads.clone());
    bench.start(grant(9), async |cx| {
        cx.heartbeat("secret".to_owned()).await?;
        cx.save("secret").await?;
        assert_eq!(cx.saved::<String>()?.as_deref(), Some("secret"));
        Ok("\"secret\"".into())
    });
    let progress = bench.progress().await;
    let saved = bench.answer_save(v1::SaveOutcome::Saved).await;
    let Kind::Done(output) = bench.outcome().await else {
        panic!("the attempt has failed");
    };
    for mut sent in [progress.progress, saved.value, output] {
        assert!(codec::is_encoded(&sent), "{sent:?}");
        payloads.decode(&mut sent);
        assert_eq!(sent, "\"secret\"");
    }
}

#[tokio::test]
async fn a_step_that_cannot_save_its_value_is_not_repeated() {
    let mut bench = Bench::new();
    bench.start(grant(9), render);
    bench.answer_save(v1::SaveOutcome::Refused).await;
    assert_eq!(terminal_code(&bench.outcome().await), "NOT_SAVED");
    bench.start(grant(10), async |cx| {
        cx.save(&"x".repeat(20_000)).await?;
        Ok(Bytes::new())
    });
    assert_eq!(terminal_code(&bench.outcome().await), "NOT_SAVED");
    bench.start(grant(11), async |cx| {
        cx.save(&f64::NAN).await?;
        Ok(Bytes::new())
    });
    assert_eq!(terminal_code(&bench.outcome().await), "NOT_SAVED");
    bench.start(grant(12), render);
    bench.answer_save(v1::SaveOutcome::Stale).await;
    assert_eq!(bench.outcome().await, stopped(), "another one replaced it");
}

#[tokio::test]
async fn a_step_begins_nothing_if_its_saved_value_cannot_be_read() {
    let mut bench = Bench::new();
    let of_another_type = v1::Grant {
        saved: "7".into(),
        ..grant(10)
    };
    bench.start(of_another_type, render);
    let reason = retryable_text(bench.outcome().await);
    assert!(reason.contains("cannot be read"), "{reason}");
}

#[tokio::test]
async fn an_undo_reads_what_its_step_had_saved() {
    let mut bench = Bench::new();
    let cancel = |cx: StepCx| async move {
        let job: Option<String> = cx.saved_by_step()?;
        StepResult::Ok(Bytes::from(job.unwrap_or_default()))
    };
    let cancel = StepBody::new("cancel", move |cx| cancel(cx).boxed());
    bench.executor.start(Assignment {
        saved_by_step: "\"job-1\"".into(),
        ..assignment(1, grant(9), cancel)
    });
    assert_eq!(bench.outcome().await, Kind::Done("job-1".into()));
}

#[tokio::test]
async fn an_undo_can_tell_an_output_of_another_type_from_a_missing_one() {
    let read = async |output: Option<Bytes>| {
        let mut bench = Bench::new();
        let refund = |cx: StepCx| async move {
            let receipt: Option<String> = cx.output_of_step()?;
            StepResult::Ok(Bytes::from(receipt.unwrap_or_else(|| "none".to_owned())))
        };
        let refund = StepBody::new("refund", move |cx| refund(cx).boxed());
        bench.executor.start(Assignment {
            output_of_step: output,
            ..assignment(1, grant(9), refund)
        });
        bench.outcome().await
    };
    assert_eq!(read(None).await, Kind::Done("none".into()));
    let output = read(Some("\"r-1\"".into())).await;
    assert_eq!(output, Kind::Done("r-1".into()));
    for other in ["7", ""] {
        let reason = retryable_text(read(Some(other.into())).await);
        let expected = "the output of the step cannot be read: ";
        assert!(reason.contains(expected), "{reason}");
    }
}

#[tokio::test]
async fn with_a_codec_no_error_of_an_attempt_contains_a_part_of_a_value() {
    fn prices() -> HashMap<String, f64> {
        HashMap::from([("secret".into(), f64::NAN)])
    }
    let mut bench = Bench::with(Payloads::with_codec(Inverted(1)));
    let of_another_type = v1::Grant {
        saved: "\"secret\"".into(),
        ..grant(9)
    };
    bench.start(of_another_type, async |cx| {
        cx.saved::<u32>()?;
        Ok(Bytes::new())
    });
    bench.start(grant(10), async |cx| {
        cx.save(&prices()).await?;
        Ok(Bytes::new())
    });
    bench.start(grant(11), |_| {
        std::future::ready(cx::encode_output(&prices()))
    });
    let probe = v1::Execute {
        purpose: v1::Purpose::Probe.into(),
        fence: 12,
        ..Default::default()
    };
    let finding = StepBody::new("find", |_| async { Ok(Bytes::from("\"secret\"")) }.boxed());
    let probe = Assignment::by_node(1, probe, finding);
    bench.executor.start(probe);
    for _ in 0..4 {
        let error = format!("{:?}", bench.outcome().await);
        assert!(error.contains("the log of the worker has it"), "{error}");
        assert!(!error.contains("secret"), "{error}");
    }
}
