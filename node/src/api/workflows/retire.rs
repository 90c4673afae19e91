//! Implements `Workflows.Retire`: removes a version that neither open nor new runs use.

use std::sync::Arc;

use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{ClientCommand, RetireVersion},
    ids::RunId,
    reply::{Rejected, Reply},
    rows::{Fault, ReadRows, TypedRows},
    views,
};

use super::WorkflowsApi;
use crate::{
    api::{Call, Hop, access::Caller, status},
    partitions::Partition,
};

/// Open runs that a refusal names.
const NAMED_MAX: usize = 5;
/// Open runs that one read looks at. No entry is applied meanwhile.
const RUNS_PER_READ: usize = 1_000;

impl WorkflowsApi {
    pub(super) async fn retire(
        &self,
        request: Request<v1::RetireVersionRequest>,
    ) -> Result<Response<v1::RetireVersionReply>, Status> {
        let call = Call::new(request);
        let retire = wire::retire(call.message.clone()).map_err(status::bad_request)?;
        Caller::current().verify_workflow(retire.workflow.as_str())?;
        let mut partitions = self.0.partitions_for(call.hop)?;
        if call.hop == Hop::First {
            partitions = self.partitions_with(&retire, partitions).await?;
        }
        let convert = |reply, position| match reply {
            Reply::Done => Ok(v1::RetireVersionReply {
                positions: vec![position],
            }),
            _ => Err(status::unexpected_reply("the removal of a version")),
        };
        let command = ClientCommand::RetireVersion(retire);
        let proposed = self
            .0
            .propose_to_each(&partitions, &command, &call, convert);
        let replies = proposed.await?.into_iter();
        Ok(Response::new(v1::RetireVersionReply {
            positions: replies.flat_map(|reply| reply.positions).collect(),
        }))
    }

    /// The partitions that have the version, or had it when the call was made first. An earlier request may have
    /// removed it from some of them only. Refuses if the version has open runs in any other partition, and names some
    /// of them.
    async fn partitions_with(
        &self,
        retire: &RetireVersion,
        mut partitions: Vec<Arc<Partition>>,
    ) -> Result<Vec<Arc<Partition>>, Status> {
        let command = ClientCommand::RetireVersion(retire.clone());
        let (mut registered, mut open, mut named) = (Vec::new(), 0, Vec::new());
        for partition in &partitions {
            if self.0.first_call(partition, &command).await?.is_some() {
                registered.push(partition.number); // it was retired there, and may be in use again
                continue;
            }
            let wanted = retire.clone();
            let read = self.0.read(partition, Freshness::Linear, move |rows| {
                let row = rows.version(&wanted.workflow, wanted.version)?;
                Ok(row.map(|row| views::WorkflowView::open_runs(&row)))
            });
            let (Some(open_here), _) = read.await? else {
                continue;
            };
            registered.push(partition.number);
            open += open_here;
            if open_here > 0 && named.len() < NAMED_MAX {
                named.extend(self.name_runs(partition, retire).await?);
            }
        }
        if open > 0 {
            named.truncate(NAMED_MAX);
            return Err(status::rejected(&in_use(retire, open, &named)));
        }
        // If no partition has the version, the first one refuses and lists those that exist.
        partitions
            .retain(|partition| registered.is_empty() || registered.contains(&partition.number));
        Ok(partitions)
    }

    /// Some open runs of the version in this partition.
    async fn name_runs(
        &self,
        partition: &Partition,
        retire: &RetireVersion,
    ) -> Result<Vec<String>, Status> {
        let (mut named, mut after) = (Vec::new(), None);
        loop {
            let (wanted, from) = (retire.clone(), after);
            let read = self.0.read(partition, Freshness::Stale, move |rows| {
                runs_after(rows, &wanted, from.as_ref(), RUNS_PER_READ)
            });
            let ((found, last), _) = read.await?;
            named.extend(found);
            after = last;
            if after.is_none() || named.len() >= NAMED_MAX {
                return Ok(named);
            }
        }
    }
}

/// Those of the next open runs that have the version. Also returns the last run that was looked at, if there may be
/// more.
fn runs_after<R: ReadRows + ?Sized>(
    rows: &R,
    retire: &RetireVersion,
    after: Option<&RunId>,
    limit: usize,
) -> Result<(Vec<String>, Option<RunId>), Fault> {
    let runs = views::open_runs_after(rows, after, limit)?;
    let last = runs.last().filter(|_| runs.len() >= limit);
    let last = last.map(|run| run.id.clone());
    let found = runs
        .iter()
        .filter(|run| run.workflow == retire.workflow && run.version == retire.version);
    Ok((found.map(|run| run.id.to_string()).collect(), last))
}

fn in_use(retire: &RetireVersion, open: u64, named: &[String]) -> Rejected {
    let runs = if open == 1 { "run" } else { "runs" };
    let more = if open > named.len() as u64 {
        ", …"
    } else {
        ""
    };
    let named = named.join(", ");
    Rejected::VersionInUse {
        name: retire.workflow.clone(),
        version: retire.version,
        why: format!(
            "it has {open} open {runs} ({named}{more}); wait for them, or move them with `holdfast deploy move`"
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use holdfast_scheduler::{
        ids::{Generation, Name, Version},
        rows::{Key, MemRows, Row, Rows},
        time::Timestamp,
        values::run::{Run, VersionRow},
    };

    use super::*;

    #[test]
    fn runs_of_a_version_are_found_after_those_of_others() {
        let retire = RetireVersion {
            workflow: Name::new("order").unwrap(),
            version: Version(1),
            request: None,
        };
        let mut rows = MemRows::default();
        for (id, version) in [("a", 2), ("b", 2), ("c", 1)] {
            let (id, name) = (RunId::from_stored(id), retire.workflow.clone());
            let version = VersionRow {
                queue: name.clone(),
                name,
                version: Version(version),
                open: BTreeMap::new(),
                shape: "".into(),
                entity: None,
            };
            let run = Run::new(id.clone(), Generation(1), &version, Timestamp(0));
            rows.put(Key::Run(id), Row::Run(Arc::new(run)));
        }
        let (found, last) = runs_after(&rows, &retire, None, 2).unwrap();
        assert_eq!((found.len(), last.is_some()), (0, true));
        let (found, last) = runs_after(&rows, &retire, last.as_ref(), 2).unwrap();
        assert_eq!((found, last), (vec!["c".to_owned()], None));
    }

    #[test]
    fn a_version_in_use_names_some_of_its_runs() {
        let retire = RetireVersion {
            workflow: Name::new("order").unwrap(),
            version: Version(1),
            request: None,
        };
        let named = ["order-1".to_owned(), "order-2".to_owned()];
        let refusal = in_use(&retire, 7, &named).to_string();
        let expected = "order@v1 cannot be retired: it has 7 open runs (order-1, order-2, …); ";
        assert!(refusal.starts_with(expected), "{refusal}");
        let refusal = in_use(&retire, 1, &named[..1]).to_string();
        assert!(refusal.contains("1 open run (order-1);"), "{refusal}");
    }
}
