//! Asks all endpoints for the status of the cluster, because a node that is shut out knows nothing about the others.

use std::{cmp::Reverse, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use holdfast::{Client, wire};
use tokio::time::{Instant, timeout_at};

use super::status::read;
use crate::{commands::client_without_notice, output::Failure, settings::Globals};

/// How long an endpoint may take. A busy node must not be mistaken for a lost majority.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// How long the other endpoints may take once a node has reported a quorum.
const OTHERS_WITHIN: Duration = Duration::from_secs(2);

pub(super) struct Endpoints<'a> {
    /// It repeats its calls until a node answers, and explains why none does.
    any: &'a Client,
    /// One client for each address. It is empty if there is only one.
    each: Vec<(String, Client)>,
}

pub(super) struct Survey {
    /// The answer of the node that knows the cluster best.
    pub status: wire::ClusterStatusReply,
    /// Why other nodes do not work with that cluster, and what to do.
    pub outsiders: Vec<String>,
}

struct Answer<'a> {
    endpoint: &'a str,
    status: wire::ClusterStatusReply,
}

impl<'a> Endpoints<'a> {
    pub(super) async fn new(any: &'a Client, globals: &Globals) -> Result<Self, Failure> {
        let mut each = Vec::new();
        if globals.endpoints.len() > 1 {
            for endpoint in &globals.endpoints {
                let only = Globals {
                    endpoints: vec![endpoint.clone()],
                    ..globals.clone()
                };
                each.push((endpoint.clone(), client_without_notice(&only).await?));
            }
        }
        Ok(Self { any, each })
    }

    pub(super) async fn survey(&self) -> Result<Survey, Failure> {
        if let Some(survey) = Survey::of(&self.answers().await) {
            return Ok(survey);
        }
        Ok(Survey {
            status: read(self.any).await?,
            outsiders: Vec::new(),
        })
    }

    /// The answers that arrive in time, in the order of the endpoints.
    async fn answers(&self) -> Vec<Answer<'_>> {
        let calls = self.each.iter().enumerate();
        let calls = calls.map(|(position, (endpoint, client))| async move {
            // This call is not repeated, so a node that is down delays nothing.
            client.topology().await.ok()?;
            let status = read(client).await.ok()?;
            Some((position, Answer { endpoint, status }))
        });
        let mut calls: FuturesUnordered<_> = calls.collect();
        let (mut answers, mut deadline) = (Vec::new(), Instant::now() + ANSWER_WITHIN);
        while let Ok(Some(answer)) = timeout_at(deadline, calls.next()).await {
            if answer
                .as_ref()
                .is_some_and(|(_, answer)| works(&answer.status))
            {
                deadline = deadline.min(Instant::now() + OTHERS_WITHIN);
            }
            answers.extend(answer);
        }
        answers.sort_by_key(|(position, _)| *position);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }
}

impl Survey {
    fn of(answers: &[Answer<'_>]) -> Option<Self> {
        // Of equal answers, the first one counts.
        let best = answers.iter().min_by_key(|answer| {
            let status = &answer.status;
            let has_members = !status.nodes.is_empty();
            Reverse((status.has_quorum(), status.problem.is_empty(), has_members))
        })?;
        let others = answers.iter().filter(|answer| {
            let (status, best) = (&answer.status, &best.status);
            (status.answering_node, &status.genesis) != (best.answering_node, &best.genesis)
        });
        let outsiders = others.filter_map(|answer| describe_outsider(answer, &best.status));
        Some(Self {
            outsiders: outsiders.collect(),
            status: best.status.clone(),
        })
    }
}

fn works(status: &wire::ClusterStatusReply) -> bool {
    status.has_quorum() && status.problem.is_empty()
}

fn describe_outsider(answer: &Answer<'_>, best: &wire::ClusterStatusReply) -> Option<String> {
    let status = &answer.status;
    let node = format!("node {} at {}", status.answering_node, answer.endpoint);
    if !status.problem.is_empty() {
        return Some(format!("{node} reports: {}", status.problem));
    }
    if status.genesis != best.genesis {
        return Some(format!(
            "{node} does not belong to this cluster: it has the data of another one, or one of both was recovered without the \
             other; its log says which"
        ));
    }
    (best.has_quorum() && !status.has_quorum()).then(|| {
        format!(
            "{node} does not reach the majority, which works without it; if this lasts, check its log and the network"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(node: u64, genesis: &str, has_quorum: bool, problem: &str) -> Answer<'static> {
        let status = wire::ClusterStatusReply {
            answering_node: node,
            genesis: genesis.to_owned(),
            has_quorum: Some(has_quorum),
            problem: problem.to_owned(),
            ..Default::default()
        };
        let endpoint = "n:7100";
        Answer { endpoint, status }
    }

    #[test]
    fn the_status_comes_from_the_majority_whichever_node_is_the_first_endpoint() {
        for (first, expected) in [
            (answer(1, "g2", false, "HF6005"), "reports: HF6005"),
            (answer(1, "g0", true, "stop node 1"), "reports: stop node 1"),
            (
                answer(1, "g0", false, ""),
                "does not belong to this cluster",
            ),
            (answer(1, "g1", false, ""), "does not reach the majority"),
        ] {
            let answers = [first, answer(2, "g1", true, ""), answer(3, "g1", true, "")];
            let Survey { status, outsiders } = Survey::of(&answers).unwrap();
            assert_eq!((status.answering_node, outsiders.len()), (2, 1));
            let expected = format!("node 1 at n:7100 {expected}");
            assert!(outsiders[0].starts_with(&expected), "{outsiders:?}");
        }
    }

    #[test]
    fn without_a_majority_no_member_is_an_outsider() {
        let answers = [answer(1, "g1", false, ""), answer(2, "g1", false, "")];
        let Survey { status, outsiders } = Survey::of(&answers).unwrap();
        assert_eq!((status.answering_node, outsiders.len()), (1, 0));
    }
}
