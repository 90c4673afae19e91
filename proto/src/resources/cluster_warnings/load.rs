//! Warnings about more work than a cluster can do, which name where it comes from.

use std::collections::BTreeSet;

use crate::{shell, v1};

pub(super) fn overload(group: &v1::GroupStatus) -> Option<String> {
    let (partition, overload) = (group.group, group.overload.as_ref()?);
    let work = match (&overload.workflow[..], &overload.message[..]) {
        ("", "") => "it gets more new work than it can commit".to_owned(),
        ("", message) => format!("it gets more signals or requests {message} than it can commit"),
        (workflow, _) => format!("it gets more work for {workflow} than it can commit"),
    };
    Some(format!(
        "partition {partition} is overloaded: {work}{}; that work waits or is refused, so send less at once, or give the nodes more processors",
        origin(overload)
    ))
}

pub(super) fn too_many_lists(node: &v1::NodeInfo) -> Option<String> {
    let (id, origin) = (node.node, origin(node.list_overload.as_ref()?));
    Some(format!(
        "node {id} is overloaded with lists and counts{origin}; they wait for their turn, so ask less often, or for fewer runs"
    ))
}

fn origin(overload: &v1::Overload) -> String {
    match &overload.caller[..] {
        "" => String::new(),
        caller => format!(" from {caller}"),
    }
}

pub(super) fn multiplying_workflows(status: &v1::ClusterStatusReply) -> Vec<String> {
    let groups = status.groups.iter();
    let workflows: BTreeSet<&String> = groups
        .flat_map(|group| &group.multiplying_workflows)
        .collect();
    let messages = workflows.into_iter().map(|workflow| {
        format!(
            "the open runs of {workflow} keep multiplying, because they start further ones; unless that is intended, stop them with `holdfast workflow pause {}`",
            shell::operand(workflow)
        )
    });
    messages.collect()
}
