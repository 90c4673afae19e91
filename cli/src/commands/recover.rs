//! `holdfast recover`: lets one node continue alone after a majority of the nodes was lost for good.

pub(super) mod at_risk;
mod lost;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use holdfast_cli_lib::{
    output::{self, Exit, Failure, Format, shell_word},
    time, words,
};
use holdfast_node::storage::recovery::{
    self, IfAtRisk, LastEntry, Partition, Recovered, RecoveryError, Survivor,
};
use serde_json::{Value, json};

use self::lost::Loss;

/// More steps than this are only counted. `-o json` lists all of them.
const STEPS_LISTED: usize = 20;

#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast recover --data /var/lib/holdfast\n  holdfast recover --data /mnt/n1 --data /mnt/n2\n  holdfast recover --data /var/lib/holdfast --accept-loss --pause-at-risk\n  holdfast recover --data /var/lib/holdfast --accept-loss --lost 2,3"
)]
pub struct Recover {
    /// Data folder of a stopped node; repeat it to compare several nodes
    #[arg(long, required = true, value_name = "DIR")]
    data: Vec<PathBuf>,
    /// Continue with this node alone, without the changes that only the lost nodes have
    #[arg(long)]
    accept_loss: bool,
    /// Pause the open runs whose steps may get other idempotency keys than before
    #[arg(long, requires = "accept_loss")]
    pause_at_risk: bool,
    #[command(flatten)]
    loss: Loss,
}

impl Recover {
    pub async fn call(self, format: Format) -> Result<(), Failure> {
        if !self.accept_loss {
            let survivors = self.data.iter().map(|folder| {
                let examined = recovery::examine(folder);
                examined.map_err(|cause| refused(&cause))
            });
            let survivors = survivors.collect::<Result<Vec<_>, _>>()?;
            print_survivors(format, &survivors);
            output::eprint(advice(&survivors)?);
            return Ok(());
        }
        let [folder] = self.data.as_slice() else {
            return Err(Failure::usage(
                "--accept-loss needs exactly one --data: that of the node that continues",
            ));
        };
        let survivor = recovery::examine(folder).map_err(|cause| refused(&cause))?;
        if !survivor.is_alone() {
            self.loss.verify(&survivor).await?;
        }
        let if_at_risk = if self.pause_at_risk {
            IfAtRisk::Pause
        } else {
            IfAtRisk::Continue
        };
        let recovered = recovery::recover(folder, if_at_risk).await;
        let recovered = recovered.map_err(|cause| refused(&cause))?;
        print_recovered(format, &recovered);
        let how_to_pause =
            "stop the workers before you start the node, and use `holdfast batch pause`";
        at_risk::warn(&recovered.at_risk, if_at_risk, how_to_pause);
        Ok(())
    }
}

fn refused(cause: &RecoveryError) -> Failure {
    let exit = match cause {
        RecoveryError::IsAlone { .. } => Exit::Conflict,
        RecoveryError::NewerData(_) | RecoveryError::Storage(_) => Exit::Error,
    };
    Failure::new(exit, cause)
}

fn rows(survivors: &[Survivor]) -> Vec<(&Survivor, &Partition)> {
    let rows = survivors.iter().flat_map(|survivor| {
        let partitions = survivor.partitions.iter();
        partitions.map(move |partition| (survivor, partition))
    });
    rows.collect()
}

fn print_survivors(format: Format, survivors: &[Survivor]) {
    let header = [
        "DATA",
        "NODE",
        "PARTITION",
        "LAST ENTRY",
        "TERM",
        "WRITTEN",
        "VOTERS",
    ];
    output::print_rows_as(
        format,
        &header,
        &rows(survivors),
        |(survivor, partition)| partition_json(survivor, partition),
        |(survivor, partition)| {
            vec![
                survivor.folder.display().to_string(),
                survivor.node.to_string(),
                partition.partition.to_string(),
                partition.last.index.to_string(),
                partition.last.term.to_string(),
                time::display_or_dash(partition.written_unix_ms),
                voters(partition).join(", "),
            ]
        },
    );
}

fn partition_json(survivor: &Survivor, partition: &Partition) -> Value {
    json!({
        "data": survivor.folder.display().to_string(), "node": survivor.node.to_string(),
        "cluster": survivor.cluster, "partition": partition.partition,
        "last_log": partition.last.index.to_string(), "term": partition.last.term.to_string(),
        "written": time::rfc3339(partition.written_unix_ms), "voters": voters(partition),
    })
}

/// The ids of the voters. While the members change, these are the old and the new ones.
fn voters(partition: &Partition) -> Vec<String> {
    let voters: BTreeSet<u64> = partition.voters.iter().flatten().copied().collect();
    voters.iter().map(ToString::to_string).collect()
}

fn listed(nodes: &BTreeSet<u64>) -> String {
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    nodes.join(", ")
}

/// Says which of these nodes should continue, or what is missing for the choice.
fn advice(survivors: &[Survivor]) -> Result<String, Failure> {
    let clusters: BTreeSet<&str> = survivors.iter().map(|s| s.genesis.as_str()).collect();
    if clusters.len() > 1 {
        let message = "these nodes belong to different clusters; compare only nodes of one cluster";
        return Err(Failure::new(Exit::Conflict, message));
    }
    let nodes: BTreeSet<u64> = survivors.iter().map(|survivor| survivor.node).collect();
    if nodes.len() < survivors.len() {
        let message = "two of the folders belong to the same node; the one that is an older copy must not be used";
        return Err(Failure::new(Exit::Conflict, message));
    }
    if has_majority(survivors, &nodes) {
        return Ok(format!(
            "Nothing is lost: these nodes ({}) are a majority. Start them as usual.",
            listed(&nodes)
        ));
    }
    let newest = newest_entries(survivors);
    let has_newest = |survivor: &&Survivor| {
        let mut partitions = survivor.partitions.iter();
        partitions.all(|partition| newest.get(&partition.partition) == Some(&partition.last))
    };
    let Some(best) = survivors.iter().find(has_newest) else {
        return Ok(
            "No node has the newest entries of all partitions. Choose the one whose partitions matter most, and recover it \
             with --accept-loss."
                .to_owned(),
        );
    };
    let command = format!(
        "holdfast recover --data {} --accept-loss --pause-at-risk",
        shell_word(&best.folder.display().to_string())
    );
    let choice = if survivors.len() > 1 {
        format!(
            "Node {} has the newest entries. To continue with it alone:",
            best.node
        )
    } else {
        "If other nodes are left, compare them: the highest term counts first, then the highest entry. To continue with this node alone:"
            .to_owned()
    };
    Ok(format!(
        "{choice}\n  {command}\nChanges after its last entry are lost, if the lost nodes had acknowledged any: started runs, results of steps, \
         signals and answers."
    ))
}

/// Whether these nodes can form a quorum in every partition.
fn has_majority(survivors: &[Survivor], nodes: &BTreeSet<u64>) -> bool {
    let has_majority = |voters: &BTreeSet<u64>| {
        let present = voters.intersection(nodes).count();
        present > voters.len() / 2
    };
    // The node with the newest entry also has the newest membership.
    let newest = newest_entries(survivors);
    let is_newest =
        |partition: &&Partition| newest.get(&partition.partition) == Some(&partition.last);
    let partitions = survivors.iter().flat_map(|survivor| &survivor.partitions);
    let mut partitions = partitions.filter(is_newest);
    partitions.all(|partition| partition.voters.iter().all(has_majority))
}

/// The newest entry of each partition that any of the nodes has.
fn newest_entries(survivors: &[Survivor]) -> BTreeMap<u32, LastEntry> {
    let mut newest = BTreeMap::new();
    for partition in survivors.iter().flat_map(|survivor| &survivor.partitions) {
        let last: &mut LastEntry = newest.entry(partition.partition).or_default();
        *last = partition.last.max(*last);
    }
    newest
}

fn print_recovered(format: Format, recovered: &Recovered) {
    let Recovered {
        survivor,
        interrupted,
        at_risk,
    } = recovered;
    if format != Format::Table {
        let partitions = survivor.partitions.iter();
        let partitions = partitions.map(|partition| partition_json(survivor, partition));
        let steps = interrupted.iter().map(|step| {
            json!({
                "run_id": step.run.to_string(), "entry": step.open.operation.0, "name": step.open.name,
                "attempt": step.open.attempt,
            })
        });
        let item = json!({
            "node": survivor.node.to_string(), "kept": partitions.collect::<Vec<_>>(),
            "interrupted": steps.collect::<Vec<_>>(), "at_risk": at_risk::json(at_risk),
        });
        return output::print_item(format, &survivor.node.to_string(), &item);
    }
    for partition in &survivor.partitions {
        let LastEntry { term, index } = partition.last;
        let written = time::display_or_dash(partition.written_unix_ms);
        output::print(format_args!(
            "partition {}: kept everything up to entry {index} of term {term}, written {written}",
            partition.partition
        ));
    }
    output::print(format_args!(
        "may run again: {} that ran at that time, and all steps that ended later",
        words::count(interrupted.len(), "step")
    ));
    for step in interrupted.iter().take(STEPS_LISTED) {
        output::print(format_args!("  {}  {}", step.run, step.open.name));
    }
    at_risk::print(at_risk);
    output::eprint(next_steps(survivor));
}

fn next_steps(survivor: &Survivor) -> String {
    let others = survivor.others();
    let lost = others.iter().map(|(node, peer)| format!("{node} ({peer})"));
    let lost: Vec<String> = lost.collect();
    format!(
        "Node {} is now the only member of cluster {}. Next:\n\
         1. Make sure that the other nodes never start with their old data: {}\n\
         2. Start node {} as usual.\n\
         3. Start new nodes with empty data folders, and add each with `holdfast cluster add --peer ADDRESS`.\n\
         4. If the cluster makes backups, set `backup.to` to a new place.",
        survivor.node,
        survivor.cluster,
        lost.join(", "),
        survivor.node
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node of a cluster of three, with the term and the index of the last entry of each partition.
    pub(super) fn survivor(node: u64, last: &[(u64, u64)]) -> Survivor {
        let partitions = (1..).zip(last).map(|(partition, (term, index))| Partition {
            partition,
            last: LastEntry {
                term: *term,
                index: *index,
            },
            written_unix_ms: 1,
            voters: vec![BTreeSet::from([1, 2, 3, 4, 5])],
            others: (1..6)
                .filter(|other| *other != node)
                .map(|other| (other, format!("10.0.0.{other}:7101")))
                .collect(),
        });
        Survivor {
            folder: format!("/n{node}").into(),
            node,
            cluster: "shop".to_owned(),
            genesis: "g".to_owned(),
            partitions: partitions.collect(),
            other_side: Vec::new(),
        }
    }

    #[test]
    fn the_node_with_the_newest_term_is_the_best_even_if_another_one_has_more_entries() {
        let nodes = [survivor(1, &[(2, 900)]), survivor(2, &[(3, 700)])];
        let advice = advice(&nodes).unwrap();
        assert!(advice.contains("Node 2 has the newest entries"), "{advice}");
        assert!(advice.contains("--data /n2 --accept-loss"), "{advice}");
    }

    #[test]
    fn nodes_of_which_none_has_all_newest_entries_are_no_clear_choice() {
        let nodes = [
            survivor(1, &[(2, 900), (2, 5)]),
            survivor(2, &[(2, 800), (2, 6)]),
        ];
        let advice = advice(&nodes).unwrap();
        assert!(advice.starts_with("No node has the newest"), "{advice}");
    }

    #[test]
    fn a_majority_is_started_and_not_recovered() {
        let nodes = [1, 2, 3].map(|node| survivor(node, &[(2, 900)]));
        let advice = advice(&nodes).unwrap();
        assert!(advice.starts_with("Nothing is lost"), "{advice}");
        assert!(!advice.contains("--accept-loss"), "{advice}");
    }

    #[test]
    fn nodes_of_two_clusters_and_two_copies_of_one_node_are_refused() {
        let other = Survivor {
            genesis: "h".to_owned(),
            ..survivor(2, &[(2, 900)])
        };
        let first = survivor(1, &[(2, 900)]);
        assert!(advice(&[first.clone(), other]).is_err());
        assert!(advice(&[first.clone(), first]).is_err());
    }
}
