//! Asks the cluster which input the new runs of a workflow take.

use holdfast::{Client, ClientError, wire};
use holdfast_proto::shape::{self, Shape};

use super::{Layout, plan::Plan};
use crate::{
    commands::listing::correct_workflow,
    output::{Exit, Failure},
};

pub(super) struct Input {
    /// The shape in the current version. It is empty if nothing is known about the input.
    pub current: Shape,
    /// Other shapes that some new runs get, as during a ramp.
    others: Vec<Shape>,
}

impl Input {
    pub(super) async fn read(client: &Client, workflow: &str) -> Result<Self, Failure> {
        match client.list_workflows(wire::ListWorkflowsRequest {}).await {
            Ok(reply) => Self::parse(&shape::of_new_runs(&reply.workflows, workflow))
                .ok_or_else(|| unknown_workflow(workflow, reply.workflows)),
            Err(ClientError::NotAllowed(_)) => Self::read_as_starter(client, workflow).await,
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn plan(&self, text: &str, layout: &Layout) -> Result<Plan, String> {
        let mut plan = Plan::read(text, layout, &self.current)?;
        for other in &self.others {
            plan.refuse_unfit_for(other);
        }
        Ok(plan)
    }

    async fn read_as_starter(client: &Client, workflow: &str) -> Result<Self, Failure> {
        let name = workflow.to_owned();
        let reply = client
            .workflow_input(wire::GetInputRequest { name })
            .await?;
        Self::parse(&reply.input_shapes).ok_or_else(|| {
            let message = format!(
                "not found: no worker has registered the workflow {workflow}, or the key is limited to other workflows"
            );
            Failure::new(Exit::NotFound, message)
        })
    }

    fn parse(shapes: &[String]) -> Option<Self> {
        let mut shapes = shapes.iter().map(|text| Shape::parse(text));
        Some(Self {
            current: shapes.next()?,
            others: shapes.collect(),
        })
    }
}

fn unknown_workflow(typed: &str, workflows: Vec<wire::WorkflowInfo>) -> Failure {
    let mut names: Vec<String> = workflows.into_iter().map(|known| known.name).collect();
    names.sort_unstable();
    names.dedup(); // each partition has reported them
    let advice = if names.is_empty() {
        "start its worker first".to_owned()
    } else {
        correct_workflow(typed, &names)
    };
    let message = format!("not found: no worker has registered the workflow {typed}; {advice}");
    Failure::new(Exit::NotFound, message)
}
