//! Makes sure that the other nodes are lost before one continues alone.
//!
//! If only this machine is cut off from them, the cluster would exist twice.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_cli_lib::{
    output::{self, Exit, Failure},
    terminal,
};
use holdfast_node::storage::recovery::Survivor;

use super::{has_majority, listed};

#[derive(clap::Args)]
pub(super) struct Loss {
    /// IDs of the nodes that are lost for good; without this option, the command asks for them on a terminal
    #[arg(
        long,
        value_name = "IDS",
        value_delimiter = ',',
        requires = "accept_loss"
    )]
    lost: Vec<u64>,
    /// Address of a lost node that still accepts connections, for example because a proxy answers there
    #[arg(long, value_name = "ADDRESS", requires = "accept_loss")]
    ignore_address: Vec<String>,
}

impl Loss {
    /// Fails if another node may work, or if too few of them are lost.
    pub(super) async fn verify(&self, survivor: &Survivor) -> Result<(), Failure> {
        let mut listening = survivor.others_that_listen().await;
        listening.retain(|(_, address)| !self.ignore_address.contains(address));
        if let Some((node, address)) = listening.first() {
            return Err(Failure::new(
                Exit::Conflict,
                format!(
                    "node {node} is not lost: {address} accepts connections. If the other nodes work, connect this one with them again, \
                     and start it as usual. If a majority is lost, stop node {node} first. If node {node} is lost, and something else \
                     answers there, such as a proxy, add --ignore-address {address}"
                ),
            ));
        }
        let others = survivor.others();
        if !self.lost.is_empty() {
            return verify_lost(survivor, &self.lost.iter().copied().collect());
        }
        if terminal::is_interactive() {
            return verify_lost(survivor, &parse_ids(&terminal::ask(&question(&others))?)?);
        }
        let ids: Vec<String> = others.keys().map(ToString::to_string).collect();
        output::eprint(format_args!(
            "Without a terminal, all other nodes count as lost, because none accepts a connection: {}. To name the lost nodes yourself, \
             add --lost {}",
            listed(&others.keys().copied().collect()),
            ids.join(",")
        ));
        Ok(())
    }
}

fn question(others: &BTreeMap<u64, String>) -> String {
    let others = others.iter();
    let others = others.map(|(node, address)| format!("  node {node} at {address}"));
    let others: Vec<String> = others.collect();
    format!(
        "No other node accepts a connection:\n{}\nIf they work, and only this machine is cut off from them, the cluster would exist \
         twice and execute steps twice. Which nodes are lost for good? Type their IDs, for example 4,5: ",
        others.join("\n")
    )
}

fn parse_ids(answer: &str) -> Result<BTreeSet<u64>, Failure> {
    let ids = answer.split([',', ' ']).filter(|id| !id.is_empty());
    let ids = ids.map(|id| {
        id.parse().map_err(|_| {
            Failure::usage(format!(
                "{id:?} is not the ID of a node; nothing was changed"
            ))
        })
    });
    ids.collect()
}

/// Checks that these nodes are members, and that the others are no majority.
fn verify_lost(survivor: &Survivor, lost: &BTreeSet<u64>) -> Result<(), Failure> {
    let others: BTreeSet<u64> = survivor.others().into_keys().collect();
    if let Some(unknown) = lost.difference(&others).next() {
        return Err(Failure::usage(format!(
            "node {unknown} is not one of the other nodes, which are {}; nothing was changed",
            listed(&others)
        )));
    }
    let mut left: BTreeSet<u64> = others.difference(lost).copied().collect();
    left.insert(survivor.node);
    if survivor.other_side.is_empty() && has_majority(std::slice::from_ref(survivor), &left) {
        return Err(Failure::new(
            Exit::Conflict,
            format!(
                "the nodes that are not lost ({}) are a majority: start them as usual, and nothing is lost",
                listed(&left)
            ),
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::tests::survivor;
    use super::*;

    /// One of five nodes.
    fn check(answer: &str) -> Result<(), String> {
        let survivor = survivor(1, &[(2, 900)]);
        let checked = parse_ids(answer).and_then(|lost| verify_lost(&survivor, &lost));
        checked.map_err(|failure| failure.message)
    }

    #[test]
    fn a_node_continues_alone_only_if_a_majority_is_named_as_lost() {
        assert_eq!(check("3, 4,5"), Ok(()));
        assert_eq!(check("2,3,4,5"), Ok(()));
        let refused = check("4,5").unwrap_err();
        assert!(
            refused.contains("not lost (1, 2, 3) are a majority"),
            "{refused}"
        );
        assert!(check("").unwrap_err().contains("are a majority"));
    }

    #[test]
    fn an_answer_that_names_no_other_node_changes_nothing() {
        for (answer, part) in [
            ("2,3,6", "node 6 is not"),
            ("1,2,3", "node 1 is not"),
            ("yes", "\"yes\""),
        ] {
            let refused = check(answer).unwrap_err();
            assert!(refused.contains(part), "{refused}");
        }
    }
}
