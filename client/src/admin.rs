//! Administration: steps in flight, workflows, limits, workers, queues and the cluster itself.
//!
//! Requests and replies are the raw messages. A repeated change with the same `request_id` has no effect for 24 hours.
//! [`Client::request_id`] creates one.
//!
//! The cluster remembers changes of nodes, leaders and `upgrade.hold`, drained workers and backups only once they are
//! complete. If such a call gets no answer, look at [`Client::cluster_status`] before you repeat it, because it may take
//! effect again. A repeated backup is at worst made twice.

use std::{sync::Arc, time::Duration};

use holdfast_proto::{
    api_key::ApiKey,
    v1::{
        self, audit_client::AuditClient, backups_client::BackupsClient,
        cluster_client::ClusterClient, entities_client::EntitiesClient, keys_client::KeysClient,
        limits_client::LimitsClient, people_client::PeopleClient, queues_client::QueuesClient,
        requests_client::RequestsClient, runs_client::RunsClient,
        schedules_client::SchedulesClient, workers_client::WorkersClient,
        workflows_client::WorkflowsClient,
    },
};
use tonic::Request;

use crate::{
    call::{self, Authorization},
    client::Client,
    error::ClientError,
};

/// The time for one attempt of a plain call.
const CALL: Duration = Duration::from_secs(10);
/// The time for one attempt to follow a backup, of which the node waits five seconds.
const BACKUP: Duration = Duration::from_secs(20);
/// The time for one attempt to replay runs. A worker that does not answer is given up after 15 seconds.
const REPLAY: Duration = Duration::from_secs(30);
/// The time for one attempt of a change of members.
const MEMBERSHIP: Duration = Duration::from_secs(120);
/// How long nodes let a new member catch up that makes progress, if the request does not say it.
const CATCH_UP: Duration = Duration::from_hours(7 * 24);

macro_rules! calls {
    ($($(#[$doc:meta])* $name:ident($service:ident.$call:ident: $request:ty, $within:expr) -> $reply:ty;)*) => {
        impl Client { $(
            $(#[$doc])*
            ///
            /// # Errors
            /// Returns `Refused` with a text that says what to do, and `Unavailable` if no node answers: repeat the
            /// call then.
            pub async fn $name(&self, request: $request) -> Result<$reply, ClientError> {
                let send = |channel, request| async move { $service::new(channel).$call(request).await };
                self.caller().call_within(None, request, $within, send).await
            }
        )* }
    };
}

calls! {
    /// Lists the steps that are running or waiting, of all runs.
    list_steps(RunsClient.list_steps: v1::ListStepsRequest, CALL) -> v1::ListStepsReply;
    /// Groups the errors of recent runs by their causes.
    list_errors(RunsClient.list_errors: v1::ListErrorsRequest, CALL) -> v1::ListErrorsReply;
    /// Says that the errors with one cause need no repair, or takes that back.
    mark_cause(RunsClient.mark_cause: v1::MarkCauseRequest, CALL) -> v1::MarkCauseReply;
    /// Lists the requests of a run that have no outcome yet.
    list_requests(RequestsClient.list: v1::ListRequestsRequest, CALL) -> v1::ListRequestsReply;
    /// Takes back all requests with one name that are queued at a run.
    withdraw_queued(RequestsClient.withdraw_queued: v1::WithdrawQueuedRequest, CALL) -> v1::WithdrawQueuedReply;
    /// Lists the refused requests that entities keep.
    list_dead_letters(EntitiesClient.list_dead_letters: v1::ListDeadLettersRequest, CALL) -> v1::ListDeadLettersReply;
    /// Queues dead letters again.
    retry_dead_letters(EntitiesClient.retry_dead_letters: v1::ChangeDeadLettersRequest, CALL) -> v1::ChangeDeadLettersReply;
    /// Makes the refusals of dead letters final.
    discard_dead_letters(EntitiesClient.discard_dead_letters: v1::ChangeDeadLettersRequest, CALL) -> v1::ChangeDeadLettersReply;
    /// Lists the workflows, with their versions and the number of open runs.
    list_workflows(WorkflowsClient.list: v1::ListWorkflowsRequest, CALL) -> v1::ListWorkflowsReply;
    /// Returns the JSON Schemas of the input of new runs of a workflow. A key that may only start runs may call it too.
    workflow_input(WorkflowsClient.get_input: v1::GetInputRequest, CALL) -> v1::GetInputReply;
    /// Returns the durations of the runs and steps of a workflow, and its builds and rollouts.
    workflow_history(WorkflowsClient.get_history: v1::GetHistoryRequest, CALL) -> v1::WorkflowHistory;
    /// Sets the version of a workflow that new runs use.
    set_current(WorkflowsClient.set_current: v1::SetCurrentRequest, CALL) -> v1::SetCurrentReply;
    /// Lets a share of the new runs use another version of a workflow.
    set_ramp(WorkflowsClient.set_ramp: v1::SetRampRequest, CALL) -> v1::SetRampReply;
    /// Pauses or resumes a workflow. While it is paused, starts are kept, and its runs get workers only for undos.
    set_paused(WorkflowsClient.set_paused: v1::SetPausedRequest, CALL) -> v1::SetPausedReply;
    /// Removes a version of a workflow that neither open nor new runs use.
    retire_version(WorkflowsClient.retire: v1::RetireVersionRequest, CALL) -> v1::RetireVersionReply;
    /// Replays open runs on a connected worker that has registered this version, and returns those that its code does
    /// not fit. Repeat the call with `next_page_token` until this is empty.
    check_version(WorkflowsClient.check: v1::CheckVersionRequest, REPLAY) -> v1::CheckVersionReply;
    /// Moves open runs to another version, if its code fits their journals. The reply says what happened to each run.
    move_runs(WorkflowsClient.move_runs: v1::MoveRunsRequest, REPLAY) -> v1::MoveRunsReply;
    /// Lists the limits, with the steps that wait for them.
    list_limits(LimitsClient.list: v1::ListLimitsRequest, CALL) -> v1::ListLimitsReply;
    /// Returns one limit, with its state in each partition.
    get_limit(LimitsClient.get: v1::GetLimitRequest, CALL) -> v1::ListLimitsReply;
    /// Adds or changes a limit.
    set_limit(LimitsClient.set: v1::SetLimitRequest, CALL) -> v1::SetLimitReply;
    /// Lists the workers, with the runs and steps that they execute. A worker appears once for each partition.
    list_workers(WorkersClient.list: v1::ListWorkersRequest, CALL) -> v1::ListWorkersReply;
    /// Drains a worker: it takes no new work, finishes its steps and ends.
    drain_worker(WorkersClient.drain: v1::DrainWorkerRequest, CALL) -> v1::DrainWorkerReply;
    /// Lists the queues, with the runs and steps that wait in them.
    list_queues(QueuesClient.list: v1::ListQueuesRequest, CALL) -> v1::ListQueuesReply;
    /// Lists what starts next: each schedule with its next time, and the runs that were started for later.
    list_upcoming(SchedulesClient.list_upcoming: v1::ListUpcomingRequest, CALL) -> v1::ListUpcomingReply;
    /// Starts a run of a schedule. The id of the run contains the requested time, so requests with the same time start
    /// one run.
    trigger_schedule(SchedulesClient.trigger: v1::TriggerScheduleRequest, CALL) -> v1::RequestedRunsReply;
    /// Forms a cluster of these nodes. Repeating the call has no effect.
    cluster_init(ClusterClient.init: v1::InitRequest, MEMBERSHIP) -> v1::InitReply;
    /// Returns the nodes of the cluster, and the state of its partitions.
    cluster_status(ClusterClient.status: v1::ClusterStatusRequest, CALL) -> v1::ClusterStatusReply;
    /// Removes a node.
    cluster_remove(ClusterClient.remove: v1::RemoveNodeRequest, MEMBERSHIP) -> v1::ClusterChangeReply;
    /// Changes the addresses of a node.
    cluster_set_address(ClusterClient.set_address: v1::SetAddressRequest, MEMBERSHIP) -> v1::ClusterChangeReply;
    /// Aborts a change of members that does not finish, and returns to the voters before it.
    cluster_abort_change(ClusterClient.abort_change: v1::AbortChangeRequest, MEMBERSHIP) -> v1::ClusterChangeReply;
    /// Changes a setting of the whole cluster.
    cluster_set(ClusterClient.set: v1::SetSettingRequest, CALL) -> v1::SetSettingReply;
    /// Lists the settings of the whole cluster.
    cluster_settings(ClusterClient.settings: v1::SettingsRequest, CALL) -> v1::SettingsReply;
    /// Makes each node write its state to disk.
    cluster_snapshot(ClusterClient.snapshot: v1::SnapshotRequest, CALL) -> v1::SnapshotReply;
    /// Returns log lines, settings and metrics of a node, without payloads and secrets.
    cluster_diagnose(ClusterClient.diagnose: v1::DiagnoseRequest, CALL) -> v1::DiagnoseReply;
    /// Starts a backup, or returns how far the one of the same request is. Repeat the call until it is done.
    create_backup(BackupsClient.create: v1::CreateBackupRequest, BACKUP) -> v1::CreateBackupReply;
    /// Describes the backup from which the answering node was restored.
    restored(BackupsClient.restored: v1::RestoredRequest, CALL) -> v1::RestoredReply;
    /// Forms a new cluster of nodes that were restored from the same backup. Repeating the call has no effect.
    form_restored(BackupsClient.form: v1::FormRestoredRequest, MEMBERSHIP) -> v1::InitReply;
    /// Transfers the leadership to another node.
    transfer_leader(ClusterClient.transfer_leader: v1::TransferLeaderRequest, CALL) -> v1::ClusterChangeReply;
    /// Lists the API keys, without their texts.
    list_api_keys(KeysClient.list: v1::ListKeysRequest, CALL) -> v1::ListKeysReply;
    /// Revokes an API key. Every node refuses it within a second.
    revoke_api_key(KeysClient.revoke: v1::RevokeKeyRequest, CALL) -> v1::RevokeKeyReply;
    /// Lists the groups of the identity provider that have a role, and the people who are signed in.
    list_people(PeopleClient.list: v1::ListPeopleRequest, CALL) -> v1::ListPeopleReply;
    /// Changes the role of a group, or ends sessions. Every node applies this within a second.
    change_people(PeopleClient.change: v1::ChangePeopleRequest, CALL) -> v1::ChangePeopleReply;
    /// Lists who has changed what, the newest first.
    list_audit(AuditClient.list: v1::ListAuditRequest, CALL) -> v1::ListAuditReply;
}

/// The time for an attempt to add a member, which first copies the data.
fn joining(within_ms: u64) -> Duration {
    let catch_up = match within_ms {
        0 => CATCH_UP,
        ms => Duration::from_millis(ms),
    };
    catch_up + MEMBERSHIP
}

impl Client {
    /// Adds a node. It becomes a voter once it has caught up.
    ///
    /// # Errors
    /// Returns `Refused` with a text that says what to do, and `Unavailable` if no node answers: repeat the call then.
    pub async fn cluster_add(
        &self,
        request: v1::AddNodeRequest,
    ) -> Result<v1::ClusterChangeReply, ClientError> {
        let within = joining(request.within_ms);
        let send = |channel, request| async move { ClusterClient::new(channel).add(request).await };
        let caller = self.caller();
        caller.call_within(None, request, within, send).await
    }

    /// Replaces a node by another one, which first copies the data.
    ///
    /// # Errors
    /// Returns `Refused` with a text that says what to do, and `Unavailable` if no node answers: repeat the call then.
    pub async fn cluster_replace(
        &self,
        request: v1::ReplaceNodeRequest,
    ) -> Result<v1::ClusterChangeReply, ClientError> {
        let within = joining(request.within_ms);
        let send =
            |channel, request| async move { ClusterClient::new(channel).replace(request).await };
        let caller = self.caller();
        caller.call_within(None, request, within, send).await
    }

    /// Returns the nodes and leaders of the cluster, as the first node that answers knows them.
    ///
    /// # Errors
    /// Returns `Unavailable` if no node answers.
    pub async fn topology(&self) -> Result<v1::TopologyReply, ClientError> {
        Ok(Arc::unwrap_or_clone(self.caller().topology().await?))
    }

    /// Creates an API key, and returns its text. The cluster learns only its hash, so the text cannot be shown again.
    ///
    /// The request needs no `hash`. After an error, the cluster may have the key nevertheless. To know it in this case,
    /// use [`add_api_key`](Self::add_api_key).
    ///
    /// # Errors
    /// Returns `Refused` with a text that says what to do, and `Unavailable` if no node answers.
    pub async fn create_api_key(
        &self,
        request: v1::CreateKeyRequest,
    ) -> Result<String, ClientError> {
        let key = Self::random_api_key();
        self.add_api_key(&key, request).await?;
        Ok(key)
    }

    /// Creates the text of an API key for [`add_api_key`](Self::add_api_key).
    pub fn random_api_key() -> String {
        ApiKey::from_bits(rand::random()).text().to_owned()
    }

    /// Adds an API key that you have created and stored. The cluster learns only its hash.
    ///
    /// From the first key on, every call needs a key. Store the key before you call this, so that you still have it if
    /// the response is lost.
    ///
    /// # Errors
    /// Returns `Refused` with a text that says what to do, and `Unavailable` if no node answers: repeat the call with
    /// the same key then.
    pub async fn add_api_key(
        &self,
        key: &str,
        request: v1::CreateKeyRequest,
    ) -> Result<(), ClientError> {
        let key = call::parse_key("the new API key", key)?;
        let request = v1::CreateKeyRequest {
            hash: key.hash().to_vec().into(),
            ..request
        };
        let send = |channel, request| async move { KeysClient::new(channel).create(request).await };
        let caller = self.caller();
        let added = caller.call_within(None, request.clone(), CALL, send).await;
        let refused = match added {
            Ok(_) => return Ok(()),
            Err(refused @ ClientError::NotAllowed(_)) => refused,
            Err(error) => return Err(error),
        };
        // If the answer about the first key of a cluster was lost, the call can only be repeated with this key.
        let authorization = Authorization::with(&key);
        let send = |channel, mut request: Request<v1::CreateKeyRequest>| {
            authorization.add_to(request.metadata_mut());
            send(channel, request)
        };
        match caller.call_within(None, request, CALL, send).await {
            Ok(_) => Ok(()),
            Err(ClientError::NotAllowed(_)) => Err(refused),
            Err(error) => Err(error),
        }
    }

    /// Creates an id for a request that has no id of its own, so that it can be repeated safely.
    pub fn request_id() -> String {
        call::new_request_id()
    }
}
