//! When a run has room for another request, and when its queue needs a person.

use bytes::Bytes;

use super::Run;
use crate::{bounds, ids::Name, reply::Status, values::request::OpenRequest};

impl Run {
    /// Whether the function would receive this request at once, and only others that it ignores fill the queue. Twice the
    /// usual size bounds a function that receives requests and never replies.
    pub fn admits_past_queue(&self, name: &Name, input: &Bytes) -> bool {
        let open = &self.open_requests;
        self.awaits_request(name)
            && open.list.iter().any(OpenRequest::is_queued)
            && open.list.len() < 2 * bounds::OPEN_REQUESTS_MAX
            && open.bytes + input.len() as u64 <= 2 * bounds::OPEN_REQUEST_BYTES_MAX
    }

    /// Whether the function waits for a request. It then ignores all that are queued.
    pub fn is_receiving(&self) -> bool {
        self.receives().next().is_some()
    }

    /// Whether the queue has no room for a request of the largest size, and the function is not working it off.
    pub fn has_full_queue(&self) -> bool {
        let open = &self.open_requests;
        let is_full = open.list.len() >= bounds::OPEN_REQUESTS_MAX
            || open.bytes + bounds::INLINE_PAYLOAD_BYTES_MAX as u64
                > bounds::OPEN_REQUEST_BYTES_MAX;
        let is_idle =
            || self.status() == Status::Waiting && open.list.iter().all(OpenRequest::is_queued);
        is_full
            && open.list.iter().any(OpenRequest::is_queued)
            && (self.is_receiving() || is_idle())
    }
}
