//! Checks the child runs that workflow functions start.

use holdfast_scheduler::{entry::ChildSpec, ids::ParentSpan};

use holdfast_proto::{trace::SpanContext, v1};

use super::{Checked, name, optional_span, run_id, sizes::large_payload};

pub(super) fn child_spec(child: v1::ChildIntent) -> Checked<ChildSpec> {
    let parent = SpanContext::parse(&child.traceparent);
    Ok(ChildSpec {
        run: run_id(&child.run_id)?,
        workflow: name("child.workflow", &child.workflow)?,
        input: large_payload("a child's input", child.input)?,
        detached: child.detached,
        parent: parent.map(|parent| ParentSpan(parent.to_bytes())),
        refusal: None,
        timeout: optional_span(child.timeout_ms),
    })
}
