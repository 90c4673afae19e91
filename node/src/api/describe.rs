//! Descriptions of runs, steps, workflows and limits for replies.

use holdfast_scheduler::{ids::RunId, reply::Rejected};

pub use holdfast_codec::wire::describe::{
    limit, missing_workflow, question, requested_run, run, step, summary, workflow,
};

pub fn no_such_run(id: &RunId) -> tonic::Status {
    super::status::rejected(&Rejected::NoSuchRun(id.clone()))
}
