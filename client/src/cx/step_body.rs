//! `StepBody`: a step with its input, ready to be executed.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use tracing::Span;

use crate::{error::StepResult, step_cx::StepCx};

/// The body of a step that this worker can execute.
#[derive(Clone)]
pub(crate) struct StepBody {
    pub(crate) step: Arc<str>,
    /// If a map executes the step for one of its items: the position of the item, from 0.
    pub(crate) item: Option<u32>,
    /// The span in which the workflow function has awaited a closure. It is the parent of the spans of the attempts.
    pub(crate) caller: Span,
    /// The step is at most once, and has no retry policy of its own (`worker::unanswered`).
    pub(crate) pauses_if_unanswered: bool,
    /// The limits that its call names. `None` until the call is awaited.
    pub(crate) limits: Option<Vec<String>>,
    pub(super) start: Arc<dyn Fn(StepCx) -> BoxFuture<'static, StepResult<Bytes>> + Send + Sync>,
}

impl StepBody {
    pub(crate) fn new(
        step: impl Into<Arc<str>>,
        start: impl Fn(StepCx) -> BoxFuture<'static, StepResult<Bytes>> + Send + Sync + 'static,
    ) -> Self {
        Self {
            step: step.into(),
            item: None,
            caller: Span::none(),
            pauses_if_unanswered: false,
            limits: None,
            start: Arc::new(start),
        }
    }

    pub(crate) fn start(&self, cx: StepCx) -> BoxFuture<'static, StepResult<Bytes>> {
        #[cfg(feature = "testing")]
        if let Some(replayed) = crate::testing::keys::replay_attempt(&cx) {
            return replayed;
        }
        (self.start)(cx)
    }
}

/// Creates the body of a step for an input. None: this worker has not registered the step.
pub(crate) type FindStepBody = dyn Fn(&str, Bytes) -> Option<StepBody>;
