//! Examples that connect to a cluster share no workflow and no queue, so that all of them can run at the same time.

use std::collections::{BTreeMap, BTreeSet};

use super::{Source, assert_none, sources};

/// Returns the workflows and queues that several examples register. Their workers would get each
/// other's runs and undos. An example with a `TestCluster` connects to no other cluster.
fn shared_names(examples: &[Source]) -> Vec<String> {
    let mut owners = BTreeMap::new();
    let mut found = Vec::new();
    for example in examples {
        if example.text.contains("TestCluster") {
            continue;
        }
        for name in registered_names(&example.text) {
            let message = format!("{} registers the {name}", example.path);
            if let Some(other) = owners.insert(name, &example.path) {
                found.push(format!("{message}, and so does {other}"));
            }
        }
    }
    found
}

fn registered_names(program: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (code, kind) in [
        ("Workflow::new(\"", "workflow"),
        ("Worker::new(client, \"", "queue"),
        ("Worker::new(&client, \"", "queue"),
    ] {
        let arguments = program.split(code).skip(1);
        let quoted = arguments.filter_map(|text| text.split('"').next());
        names.extend(quoted.map(|name| format!("{kind} {name}")));
    }
    names
}

#[test]
fn examples_share_no_workflow_and_no_queue() {
    let mut examples = sources();
    examples.retain(|source| source.path.starts_with("client/examples/"));
    assert!(!examples.is_empty());
    assert_none(&shared_names(&examples));
}

#[test]
fn a_workflow_and_a_queue_that_two_examples_share_are_found() {
    let text = "Workflow::new(\"pay\"); Worker::new(&client, \"bank\")";
    let in_memory = format!("TestCluster::new(); {text}");
    let examples = [
        Source::new("a.rs", text),
        Source::new("b.rs", text),
        Source::new("c.rs", &in_memory),
    ];
    assert_eq!(
        shared_names(&examples),
        [
            "b.rs registers the queue bank, and so does a.rs",
            "b.rs registers the workflow pay, and so does a.rs",
        ]
    );
}
