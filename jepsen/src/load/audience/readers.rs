//! Readers that follow the streams of stories, with each call at another node.

use holdfast::wire as v1;
use holdfast_proto::codes;
use serde_json::json;

use super::{Audience, WAIT_MS};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::load::NodeClient;
use crate::load::entities::{Chapter, PIECES, STORY, Story};
use crate::records::{ReadBatch, ReadResult, StreamRead};

const CHAPTERS: u32 = 3;

impl Audience {
    /// Starts one story after the other. Two readers follow it, and a third one comes after its end.
    pub(super) async fn read_stories(&self, mut dice: Dice) {
        while !self.is_stopped() {
            let chapter = |number| Chapter {
                number,
                words: 4 + dice.below_u32(20),
                fails: dice.chance(25),
                is_queued: dice.chance(50),
            };
            let chapters = (0..CHAPTERS).map(chapter).collect();
            let story = |serial| json!(Story { serial, chapters });
            let run = self.start(STORY.name(), story).await;
            tokio::join!(self.read_to_end(&run, 0), self.read_to_end(&run, 1));
            self.read_to_end(&run, 2).await;
        }
    }

    /// It drops no repeats, as the client library would, so that the checker sees what the nodes have sent.
    async fn read_to_end(&self, run: &str, reader: u32) {
        let (mut next_node, mut position) = (reader as usize, String::new());
        loop {
            let request = v1::ReadStreamRequest {
                run_id: run.to_owned(),
                stream: PIECES.name().to_owned(),
                after: position.clone(),
                wait_ms: WAIT_MS,
            };
            let call = |node: NodeClient| async move { node.streams().read(request).await };
            let (node, page) = self.call_next_node(&mut next_node, call).await;
            let (batches, result) = match page {
                Ok(page) => {
                    position.clone_from(&page.next);
                    content_of(page)
                }
                Err(code) if code == codes::POSITION_GONE.id => {
                    (Vec::new(), ReadResult::Lost(code))
                }
                Err(error) => (Vec::new(), ReadResult::Failed(error)),
            };
            let read = StreamRead {
                run: run.to_owned(),
                reader,
                node,
                t: monotonic_ns(),
                batches,
                result,
            };
            self.record(&self.reads, &read);
            if matches!(read.result, ReadResult::Ended | ReadResult::Lost(_)) {
                return;
            }
        }
    }
}

fn content_of(page: v1::ReadStreamReply) -> (Vec<ReadBatch>, ReadResult) {
    let batches = page.batches.into_iter().map(|batch| {
        Ok(ReadBatch {
            pieces: serde_json::from_slice(&batch.pieces)?,
            position: batch.position,
            retry: batch.retry,
        })
    });
    match batches.collect::<serde_json::Result<_>>() {
        Err(cause) => (Vec::new(), ReadResult::Lost(cause.to_string())),
        Ok(batches) if page.truncated => (batches, ReadResult::Lost("truncated".to_owned())),
        Ok(batches) if page.ended => (batches, ReadResult::Ended),
        Ok(batches) => (batches, ReadResult::Continues),
    }
}
