//! `Feed`: receives the next pages of a stream with one call, as long as its reader keeps up.
//!
//! A feed may end at any time and reports no error. Its reader then makes a call for the next page, which finds another
//! node or gets the error.

use holdfast_proto::v1::{self, streams_client::StreamsClient};
use tokio::{sync::mpsc, task::JoinHandle, time::timeout};
use tonic::{Request, transport::Channel};

use crate::{
    call::{TRY_WITHIN, WaitSlot},
    client::long_poll::POLL_WAIT,
};

/// A feed ends if its reader is further behind. If it stopped receiving instead, its pages would fill the connection
/// that it shares with other calls.
const UNREAD_PAGES_MAX: usize = 8;

/// The connection of the call that has offered a feed. The feed takes the place of that call.
#[derive(Clone)]
pub(super) struct FeedSource {
    pub(super) channel: Channel,
    pub(super) _slot: Option<WaitSlot>,
}

pub(super) struct Feed {
    pages: mpsc::Receiver<v1::ReadStreamReply>,
    receiving: JoinHandle<()>,
}

impl Feed {
    pub(super) fn open(node: FeedSource, request: Request<v1::ReadStreamRequest>) -> Self {
        let (sender, pages) = mpsc::channel(UNREAD_PAGES_MAX);
        let receiving = tokio::spawn(async move {
            if let Err(cause) = receive(node, request, &sender).await {
                tracing::debug!(%cause, "the feed of a stream has ended early");
            }
        });
        Self { pages, receiving }
    }

    /// Returns `None` once the feed has ended. No page is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> Option<v1::ReadStreamReply> {
        self.pages.recv().await
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.receiving.abort();
    }
}

async fn receive(
    node: FeedSource,
    request: Request<v1::ReadStreamRequest>,
    pages: &mpsc::Sender<v1::ReadStreamReply>,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let mut streams = StreamsClient::new(node.channel);
    let response = timeout(TRY_WITHIN, streams.follow(request)).await??;
    let mut replies = response.into_inner();
    while let Some(page) = timeout(POLL_WAIT + TRY_WITHIN, replies.message()).await?? {
        pages.try_send(page)?;
    }
    Ok(())
}
