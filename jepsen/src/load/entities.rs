//! The workflows with which clients talk while they run: a counter that replies, and a story that is streamed.

use std::time::Duration;

use holdfast::{Cx, Fail, Request, Step, StepCx, StepError, StepResult, Stream, Workflow};
use serde::{Deserialize, Serialize};

use super::play::{Played, QUEUE, SERIAL, retry};
use crate::records::Piece;

/// Its input is the serial of its run.
pub(super) const COUNTER: Workflow<u64, Played> = Workflow::new("counter");
/// Takes the next number. The input says whether the counter ends after that.
pub(super) const NEXT: Request<bool, u64> = Request::new("next");
const REQUESTS_PER_FOLD: u64 = 7;

pub(super) const STORY: Workflow<Story, Played> = Workflow::new("story");
/// Returns the fence of its attempt.
pub(super) const TELL: Step<Chapter, u64> = Step::new("tell");
pub(super) const PIECES: Stream<Piece> = Stream::new("pieces");
/// A few words share a batch.
const WORD_INTERVAL: Duration = Duration::from_millis(30);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Story {
    pub serial: u64,
    pub chapters: Vec<Chapter>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Chapter {
    pub number: u32,
    pub words: u32,
    /// Whether the first attempt fails after half of the words.
    pub fails: bool,
    /// Whether the step waits for any worker, instead of running on the one that drives its run.
    pub is_queued: bool,
}

/// Each fold is in the same Advance as a reply.
pub(super) async fn count(cx: Cx, serial: u64) -> Result<Played, Fail> {
    cx.publish(SERIAL, serial);
    let before: u64 = cx.folded().unwrap_or(0);
    for number in before + 1..=before + REQUESTS_PER_FOLD {
        let request = cx.receive(NEXT).await?;
        let is_last = request.input;
        request.reply(number);
        if is_last {
            return Ok(Played { serial });
        }
    }
    cx.fold(before + REQUESTS_PER_FOLD).await
}

pub(super) async fn narrate(cx: Cx, story: Story) -> Result<Played, Fail> {
    cx.publish(SERIAL, story.serial);
    for chapter in story.chapters {
        let mut step = cx.step(TELL, chapter).retry(retry());
        if chapter.is_queued {
            step = step.queue(QUEUE);
        }
        let told = Piece::Told {
            chapter: chapter.number,
            fence: step.await?,
            words: chapter.words,
        };
        cx.emit(PIECES, told);
    }
    cx.emit(PIECES, Piece::End);
    Ok(Played {
        serial: story.serial,
    })
}

/// It returns directly after its last word, so its result has to wait for the last batch.
pub(super) async fn emit_words(cx: &StepCx, chapter: Chapter) -> StepResult<u64> {
    for number in 0..chapter.words {
        if chapter.fails && cx.attempt() == 1 && number == chapter.words / 2 {
            return Err(StepError::retryable("the story fails this attempt"));
        }
        tokio::time::sleep(WORD_INTERVAL).await;
        let word = Piece::Word {
            chapter: chapter.number,
            fence: cx.fence(),
            number,
        };
        cx.emit(PIECES, word).await?;
    }
    Ok(cx.fence())
}
