//! Counts gRPC calls by method and status code.
//!
//! Only methods that exist become labels.
//! A streaming call is counted once, when its response begins.

use axum::{
    extract::{MatchedPath, Request},
    response::Response,
};
use metrics::Counter;
use tonic::Code;

use crate::metrics::labels::MetricHandles;

/// The path of a gRPC call, if its service exists.
pub(crate) fn path(request: &Request) -> Option<String> {
    let has_route = request.extensions().get::<MatchedPath>().is_some();
    has_route.then(|| request.uri().path().to_owned())
}

/// The counters of successful calls, by path.
#[derive(Default)]
pub(crate) struct CallCounters(MetricHandles<String, Counter>);

impl CallCounters {
    pub(crate) fn count(&self, path: &str, response: &Response) {
        // A call that failed has its code in the headers.
        // Without one, the response has begun successfully.
        let code = response.headers().get("grpc-status");
        let code = code.map_or(Code::Ok, |code| Code::from_bytes(code.as_bytes()));
        let counter = || {
            let method = path.trim_start_matches('/');
            let method = match code {
                Code::Unimplemented => "other",
                _ => method.strip_prefix("holdfast.v1.").unwrap_or(method),
            };
            metrics::counter!("holdfast_grpc_requests_total", "method" => method.to_owned(), "code" => format!("{code:?}"))
        };
        let counter = match code {
            Code::Ok => self.0.get(path, counter),
            _ => counter(),
        };
        counter.increment(1);
    }
}
