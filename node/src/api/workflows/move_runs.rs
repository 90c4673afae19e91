//! Implements `Workflows.MoveRuns`: moves open runs to a version whose code has replayed their journals.

use std::{collections::BTreeMap, sync::Arc};

use futures::future::join_all;
use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    commands::calls::idempotency::CallIdentity,
    entry::{ClientCommand, MoveOption, MoveRun},
    ids::{Generation, RequestId, RunId, Seq},
    reply::{Rejected, Reply},
    rows::{Fault, ReadRows},
    values::run::Run,
    views::{self, AnyRun},
};

use super::{
    Target, WorkflowsApi,
    batch::Batch,
    candidate::{self, Candidate},
};
use crate::{
    api::{Call, describe, propose::propose_command, run_id, status},
    partitions::Partition,
};

const RUNS_MAX: usize = 500;

/// A partition, and those of the requested runs that belong to it.
type RequestedRuns = (Arc<Partition>, Vec<RunId>);

/// Where runs move, and how.
#[derive(Clone)]
struct Move {
    to: Target,
    option: Option<MoveOption>,
}

impl Move {
    fn new(request: &v1::MoveRunsRequest) -> Result<Self, Status> {
        let to = Target::new(&request.name, request.version)?.accepting(request.accept);
        let accepts_any = to.accept != v1::AcceptedChanges::default();
        let option = match (request.at_fold, accepts_any) {
            (true, true) => {
                let problem = "a move at the next fold replays nothing, so it accepts no changes";
                return Err(status::invalid("accept", problem));
            }
            (true, false) => Some(MoveOption::AtFold),
            (false, true) if to.accept.outcomes => Some(MoveOption::AcceptOutcomes),
            (false, true) => Some(MoveOption::AcceptData),
            (false, false) => None,
        };
        Ok(Self { to, option })
    }
}

impl WorkflowsApi {
    pub(super) async fn move_runs(
        &self,
        request: Request<v1::MoveRunsRequest>,
    ) -> Result<Response<v1::MoveRunsReply>, Status> {
        let call = Call::new(request);
        let target = Move::new(&call.message)?;
        if call.message.run_ids.len() > RUNS_MAX {
            let problem = format!("at most {RUNS_MAX} runs can move with one request");
            return Err(status::invalid("run_ids", problem));
        }
        let mut reply = v1::MoveRunsReply::default();
        for (partition, ids) in self.by_partition(&call.message.run_ids)? {
            let mut call = call.clone();
            call.message.run_ids = ids.iter().map(RunId::to_string).collect();
            let moved = self.move_in(&partition, &target, call, ids.clone(), &mut reply);
            let Err(error) = moved.await else { continue };
            if reply.runs.is_empty() {
                return Err(error);
            }
            // Some runs have moved already, and the caller has to know which.
            let is_left = |id: &&RunId| !reply.runs.iter().any(|run| run.run_id == id.as_str());
            let left: Vec<_> = ids.iter().filter(is_left).collect();
            let left = left.into_iter().map(|id| not_moved(id, &error));
            reply.runs.extend(left);
        }
        Ok(Response::new(reply))
    }

    fn by_partition(&self, ids: &[String]) -> Result<Vec<RequestedRuns>, Status> {
        let mut by_partition = BTreeMap::new();
        for id in ids {
            let id = run_id(id)?;
            let partition = self.0.partition_of(&id)?;
            let (_, ids) = by_partition
                .entry(partition.number)
                .or_insert_with(|| (partition, Vec::new()));
            ids.push(id);
        }
        Ok(by_partition.into_values().collect())
    }

    /// Moves runs of one partition. After an error, `reply` has the runs that were handled before it.
    async fn move_in(
        &self,
        partition: &Arc<Partition>,
        target: &Move,
        call: Call<v1::MoveRunsRequest>,
        ids: Vec<RunId>,
        reply: &mut v1::MoveRunsReply,
    ) -> Result<(), Status> {
        let leader = self
            .0
            .forward_address(partition, call.hop, Freshness::Linear)?;
        let Some(leader) = leader else {
            let request = wire::optional_request_id(&call.message.request_id);
            let request = request.map_err(status::bad_request)?;
            return self.move_here(partition, target, request, ids, reply).await;
        };
        let forwarded = self.0.forwarder.call_long(&leader, partition.number, call);
        let part: v1::MoveRunsReply = forwarded.await?.into_inner();
        reply.positions.extend(part.positions);
        reply.runs.extend(part.runs);
        Ok(())
    }

    /// Moves runs of a partition that this node leads.
    async fn move_here(
        &self,
        partition: &Arc<Partition>,
        target: &Move,
        request: Option<RequestId>,
        mut ids: Vec<RunId>,
        reply: &mut v1::MoveRunsReply,
    ) -> Result<(), Status> {
        self.0.disk.verify_proposals()?;
        if let Some(request) = request.clone() {
            let target = target.clone();
            let read = self.0.read(partition, Freshness::Linear, move |rows| {
                split_repeated(rows, ids, &target, &request)
            });
            let ((repeated, left), _) = read.await?;
            reply.runs.extend(repeated.iter().map(moved));
            ids = left;
        }
        if !ids.is_empty() {
            self.replay_and_move(partition, target, request.as_ref(), ids, reply)
                .await?;
        }
        let ((), position) = self
            .0
            .read(partition, Freshness::Linear, |_| Ok(()))
            .await?;
        reply.positions.push(position);
        Ok(())
    }

    async fn replay_and_move(
        &self,
        partition: &Arc<Partition>,
        target: &Move,
        request: Option<&RequestId>,
        mut ids: Vec<RunId>,
        reply: &mut v1::MoveRunsReply,
    ) -> Result<(), Status> {
        let candidate = Candidate::find(&self.0, partition, &target.to).await?;
        while !ids.is_empty() {
            let (read_partition, read_target) = (Arc::clone(partition), target.clone());
            let read = self.0.read(partition, Freshness::Linear, move |rows| {
                Selected::read(rows, &read_partition, &read_target, ids)
            });
            let (selected, _) = read.await?;
            reply.runs.extend(selected.decided);
            let misfits = candidate.replay(selected.batch.drives).await?.misfits;
            let runs = selected.batch.runs.iter();
            let moves = runs.map(|run| move_run(partition, target, request, run, &misfits));
            reply.runs.extend(join_all(moves).await);
            ids = selected.rest;
        }
        Ok(())
    }
}

/// Splits off the runs that the same call has moved before. They may have moved back since.
fn split_repeated<R: ReadRows + ?Sized>(
    rows: &R,
    ids: Vec<RunId>,
    target: &Move,
    request: &RequestId,
) -> Result<(Vec<RunId>, Vec<RunId>), Fault> {
    let (mut repeated, mut left) = (Vec::new(), Vec::new());
    for id in ids {
        let call = ClientCommand::MoveRun(MoveRun {
            run: id.clone(),
            version: target.to.version,
            request: Some(request.clone()),
            // A repeat is recognized whatever the journal has.
            generation: Generation(0),
            journal_rows: Seq(0),
            option: target.option,
        });
        if CallIdentity::of(&call, &id).is_remembered(rows)? {
            repeated.push(id);
        } else {
            left.push(id);
        }
    }
    Ok((repeated, left))
}

/// A part of the runs that are to move.
#[derive(Default)]
struct Selected {
    /// Runs that have the version already, and runs that cannot move.
    decided: Vec<v1::MovedRun>,
    /// Runs that move if their replay passes.
    batch: Batch,
    rest: Vec<RunId>,
}

impl Selected {
    fn read<R: ReadRows + ?Sized>(
        rows: &R,
        partition: &Partition,
        target: &Move,
        ids: Vec<RunId>,
    ) -> Result<Self, Fault> {
        let (offers, mut selected) = (partition.offers(rows), Self::default());
        let mut ids = ids.into_iter();
        for id in ids.by_ref() {
            let decided = match views::run(rows, &id)? {
                Some(AnyRun::Live(run)) if run.workflow != target.to.workflow => {
                    let problem = format!("run {id} belongs to the workflow {}", run.workflow);
                    not_moved(&id, &status::with_code(codes::INVALID_INPUT, problem))
                }
                Some(AnyRun::Live(run))
                    if run.version == target.to.version && target.option.is_none() =>
                {
                    moved(&id)
                }
                Some(AnyRun::Live(run)) if target.option == Some(MoveOption::AtFold) => {
                    selected.batch.runs.push(run); // without a journal to replay
                    continue;
                }
                Some(AnyRun::Live(run)) => {
                    selected.batch.add(&offers, run, &target.to)?;
                    if selected.batch.is_full() {
                        break;
                    }
                    continue;
                }
                Some(AnyRun::Final(run)) => {
                    let (run, status) = (id.clone(), run.end.status());
                    let ended = Rejected::RunEnded { run, status };
                    not_moved(&id, &status::rejected(&ended))
                }
                None => not_moved(&id, &describe::no_such_run(&id)),
            };
            selected.decided.push(decided);
        }
        selected.rest = ids.collect();
        Ok(selected)
    }
}

/// Moves a run whose replay passed. If it has continued since then, it stays where it is.
async fn move_run(
    partition: &Partition,
    target: &Move,
    request: Option<&RequestId>,
    run: &Run,
    misfits: &[v1::Misfit],
) -> v1::MovedRun {
    let misfit = misfits.iter().find(|misfit| misfit.run == run.id.as_str());
    if let Some(misfit) = misfit {
        let why = candidate::describe(misfit);
        return not_moved(&run.id, &status::with_code(codes::WOULD_DIVERGE, why));
    }
    let command = ClientCommand::MoveRun(MoveRun {
        run: run.id.clone(),
        version: target.to.version,
        generation: run.generation,
        journal_rows: run.journal.next_seq,
        request: request.cloned(),
        option: target.option,
    });
    let refusal = match propose_command(partition, command).await {
        Ok((Reply::Changed(_), _)) => return moved(&run.id),
        Ok((Reply::Rejected(rejected), _)) => status::rejected(&rejected),
        Ok((Reply::Quarantined, _)) => status::quarantined(),
        Ok(_) => status::unexpected_reply("a move of a run"),
        Err(error) => status::propose(&error, partition.leader_address()),
    };
    not_moved(&run.id, &refusal)
}

fn moved(id: &RunId) -> v1::MovedRun {
    v1::MovedRun {
        run_id: id.to_string(),
        ..v1::MovedRun::default()
    }
}

fn not_moved(id: &RunId, why: &Status) -> v1::MovedRun {
    let code = status::code(why).unwrap_or(&codes::NO_LEADER);
    v1::MovedRun {
        run_id: id.to_string(),
        code: code.id.to_owned(),
        detail: why.message().to_owned(),
    }
}
