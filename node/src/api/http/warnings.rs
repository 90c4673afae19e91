//! Collects the warnings about a request that is accepted all the same, and sends them in the header `Warning`.

use std::{cell::RefCell, collections::BTreeSet};

use axum::{
    http::{HeaderValue, header},
    response::Response,
};

tokio::task_local! {
    /// A set, because a read is parsed again if it is repeated during an election.
    static WARNINGS: RefCell<BTreeSet<String>>;
}

/// Adds a warning to the response of the request that this task handles. It must not contain quotes.
pub(in crate::api) fn add(warning: Option<String>) {
    // Outside of a request there is no response that could carry it.
    let _ = WARNINGS.try_with(|warnings| warnings.borrow_mut().extend(warning));
}

/// Handles a request, and adds its warnings to the response. They have the form of those of Kubernetes: the code 299
/// stands for a lasting warning, and `-` for an unnamed sender.
pub(super) async fn collect(handling: impl Future<Output = Response>) -> Response {
    let with_warnings = async {
        let mut response = handling.await;
        for warning in WARNINGS.with(RefCell::take) {
            if let Ok(value) = HeaderValue::try_from(format!("299 - \"{warning}\"")) {
                response.headers_mut().append(header::WARNING, value);
            }
        }
        response
    };
    WARNINGS.scope(RefCell::default(), with_warnings).await
}
