//! Changes and lists the settings that apply to all nodes, for the `Cluster` service.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::{
    codes,
    forms::{self, format_duration},
    v1::{self, backups_server, cluster_server},
};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{ClientCommand, SetSetting},
    ids::{Name, RequestId},
    reply::Reply,
    rows::{Fault, ReadRows, TypedRows},
    trouble, views,
};

use super::ClusterApi;
use crate::{
    api::{
        Api, Call, Hop,
        access::Caller,
        audit,
        backups::error_code,
        change_once::{NodeChange, Outcome},
        forward::Method,
        status,
    },
    backup::{BackupError, BackupLocation, trial},
    partitions::Partition,
    settings::{
        at_start, backups,
        cluster::{
            self, CLOCK_JUMP, EffectiveRetention, LEVEL_HOLD, LOG_FILTER, Notice, SNAPSHOT_RATE,
            SPREAD_AFTER, SPREAD_AFTER_DEFAULT,
        },
        kept, logs_link, sites,
        workflow_retention::{self, WorkflowRetention},
    },
};

/// How long a call waits until other nodes hold the feature level, too.
const REMOTE_HOLD_MAX: Duration = Duration::from_secs(2);
const REMOTE_HOLD_RETRY: Duration = Duration::from_millis(250);

/// How long a call waits until other nodes have looked for a file of this one.
const FIND_MARK_MAX: Duration = Duration::from_secs(3);

/// Whether a setting has a duration. A size, a level, a flag, a site and a Unix time may look like one.
fn is_duration(name: &str) -> bool {
    ![
        SNAPSHOT_RATE,
        LOG_FILTER,
        LEVEL_HOLD,
        CLOCK_JUMP,
        sites::PREFERRED,
        logs_link::SETTING,
    ]
    .contains(&name)
        && !trouble::is_setting(name)
}

/// The usual form of a duration or a flag, so that a repeated request is recognized however it is written.
fn normalized(name: &str, value: &str) -> Option<String> {
    match name {
        _ if value.is_empty() => None,
        _ if trouble::is_setting(name) => {
            Some(crate::settings::trouble::normalized(value).to_owned())
        }
        LEVEL_HOLD => Some(cluster::is_level_held(value).to_string()),
        sites::PREFERRED => sites::parse(value).ok().map(Option::unwrap_or_default),
        logs_link::SETTING => Some(value.trim().to_owned()),
        _ if is_duration(name) => forms::duration(value).ok().map(format_duration),
        _ => None,
    }
}

/// Describes a setting that nodes may have different values of.
fn setting_by_node(
    name: &str,
    stored: Option<&str>,
    members: &[(u64, Option<Notice>)],
) -> v1::ClusterSetting {
    let (value, others) = at_start::effective_value(name, stored, members);
    let others = others.into_iter().map(|(node, value)| v1::NodeSetting {
        node,
        value: value.to_owned(),
    });
    v1::ClusterSetting {
        name: name.to_owned(),
        value: value.to_owned(),
        is_set: stored.is_some(),
        about: cluster::description(name).to_owned(),
        others: others.collect(),
    }
}

fn retention_settings(
    stored: &[Option<String>; 3],
    kept: &at_start::Values,
    members: &[Option<Notice>],
) -> Vec<v1::ClusterSetting> {
    let in_force = EffectiveRetention::new(stored, kept, members);
    let values = in_force.values().into_iter().zip(stored);
    let settings = cluster::names().into_iter().zip(values);
    let settings = settings.map(|(name, (value, stored))| {
        let about = cluster::description(name);
        v1::ClusterSetting {
            name: name.to_owned(),
            value: value.map_or_default(format_duration),
            is_set: stored.is_some(),
            about: match kept.get(name).filter(|_| stored.is_none()) {
                Some(kept) => format!("{about}; the folder has kept {kept}"),
                None => about.to_owned(),
            },
            others: Vec::new(),
        }
    });
    settings.collect()
}

/// The settings for backups, in the order of their names.
fn backup_settings(stored: [Option<String>; 3]) -> impl Iterator<Item = v1::ClusterSetting> {
    let settings = backups::NAMES.into_iter().zip(stored);
    settings.map(|(name, stored)| {
        let (about, default) = backups::describe(name);
        v1::ClusterSetting {
            name: name.to_owned(),
            is_set: stored.is_some(),
            value: stored.unwrap_or_else(|| default.to_owned()),
            about: about.to_owned(),
            others: Vec::new(),
        }
    })
}

fn plain_settings<R: ReadRows + ?Sized>(rows: &R) -> Result<[v1::ClusterSetting; 4], Fault> {
    let read = |name, default| {
        cluster::stored_value(rows, name).map(|stored| setting_of_cluster(name, default, stored))
    };
    Ok([
        read(CLOCK_JUMP, "none")?,
        read(SPREAD_AFTER, SPREAD_AFTER_DEFAULT)?,
        read(sites::PREFERRED, "none")?,
        read(logs_link::SETTING, "none")?,
    ])
}

fn settings_of_workflows(stored: Vec<(Name, String)>) -> impl Iterator<Item = v1::ClusterSetting> {
    stored
        .into_iter()
        .map(|(name, value)| setting_of_cluster(name.as_str(), "", Some(value)))
}

fn trouble_settings(stored: Vec<(Name, String)>) -> impl Iterator<Item = v1::ClusterSetting> {
    let is_set = stored
        .iter()
        .any(|(name, _)| name.as_str() == trouble::SETTING);
    let default = (!is_set).then(|| setting_of_cluster(trouble::SETTING, trouble::NONE, None));
    default.into_iter().chain(settings_of_workflows(stored))
}

/// Whether a setting names only workflows that the caller's key is meant for.
fn is_visible(setting: &v1::ClusterSetting, caller: &Caller) -> bool {
    let (name, value) = (setting.name.as_str(), setting.value.as_str());
    let workflows = [
        WorkflowRetention::of(name).map(|own| own.workflow),
        trouble::watched_by(name),
    ];
    workflows
        .into_iter()
        .flatten()
        .chain(trouble::receivers(value).filter(|_| trouble::is_setting(name)))
        .all(|workflow| caller.permits_workflow(workflow))
}

/// Describes a setting that nodes do not have by themselves.
fn setting_of_cluster(name: &str, default: &str, stored: Option<String>) -> v1::ClusterSetting {
    v1::ClusterSetting {
        name: name.to_owned(),
        is_set: stored.is_some(),
        value: stored.unwrap_or_else(|| default.to_owned()),
        about: cluster::description(name).to_owned(),
        others: Vec::new(),
    }
}

/// Stores what nodes remember about backups and sites in the first partition.
pub(crate) async fn record_setting(
    api: &Arc<Api>,
    name: &str,
    value: String,
) -> Result<(), Status> {
    let partitions = api.partitions_for(Hop::First)?;
    let first = partitions.first().ok_or_else(status::not_formed)?;
    let message = v1::SetSettingRequest {
        name: name.to_owned(),
        value,
        request_id: uuid::Uuid::new_v4().to_string(),
    };
    let request = RequestId::new(&message.request_id);
    let setting = SetSetting {
        name: Name::from_stored(&message.name),
        value: message.value.clone(),
        request: request.map_err(|problem| status::invalid("request_id", problem))?,
        partitions: 0,
    };
    let call = Call::own(Method::new(cluster_server::SERVICE_NAME, "set"), message);
    let cluster = ClusterApi(Arc::clone(api));
    cluster.set_in(first, setting, &call).await.map(drop)
}

impl ClusterApi {
    pub(super) async fn set(
        &self,
        request: Request<v1::SetSettingRequest>,
    ) -> Result<Response<v1::SetSettingReply>, Status> {
        let mut call = Call::new(request);
        let message = &mut call.message;
        // The leader gets these from the node that makes the backups, and from a node that names its site.
        let is_from_node = call.hop != Hop::First
            && (backups::OF_NODES.contains(&message.name.as_str())
                || sites::node_in(&message.name).is_some());
        if !is_from_node {
            cluster::verify(&message.name, &message.value)
                .map_err(|problem| status::with_code(codes::INVALID_INPUT, problem))?;
            if let Some(value) = normalized(&message.name, &message.value) {
                message.value = value;
            }
        }
        let message = &call.message;
        if message.name == LEVEL_HOLD {
            let what = format!("setting {LEVEL_HOLD}");
            let node_change = NodeChange::new(&call, &message.request_id, &what)?;
            let holding = Box::pin(self.hold_level(call));
            return self.0.change_once(node_change, holding).await;
        }
        if call.hop == Hop::First {
            self.try_backups(message).await?;
        }
        let request_id = RequestId::new(&message.request_id);
        let setting = SetSetting {
            name: Name::from_stored(&message.name),
            value: message.value.clone(),
            request: request_id.map_err(|problem| status::invalid("request_id", problem))?,
            partitions: 0,
        };
        let mut reply = v1::SetSettingReply::default();
        for partition in self.0.partitions_for(call.hop)? {
            let part = self
                .set_in(&partition, setting.clone(), &call)
                .await
                .map_err(|error| status::partly_changed(reply.positions.len(), error))?;
            reply.positions.extend(part.positions);
            reply.done = part.done;
        }
        Ok(Response::new(reply))
    }

    /// The node that the client has called applies the limits of its key, because a forwarded call has none.
    pub(super) async fn settings(
        &self,
        request: Request<v1::SettingsRequest>,
    ) -> Result<Response<v1::SettingsReply>, Status> {
        let mut response = self.all_settings(request).await?;
        let (settings, caller) = (&mut response.get_mut().settings, Caller::current());
        settings.retain(|setting| is_visible(setting, &caller));
        Ok(response)
    }

    /// The leader of the first partition answers, because each node reports the values of its own
    /// settings to the leader.
    async fn all_settings(
        &self,
        request: Request<v1::SettingsRequest>,
    ) -> Result<Response<v1::SettingsReply>, Status> {
        let call = Call::new(request);
        let partitions = self.0.partitions_for(Hop::First)?;
        let first = partitions.first().ok_or_else(status::not_formed)?;
        if let Some(leader) = self.0.forward_address(first, call.hop, Freshness::Linear)? {
            return self.0.forwarder.call(&leader, first.number, call).await;
        }
        let read = self.0.read(first, Freshness::Linear, |rows| {
            Ok((
                (cluster::stored(rows)?, kept::in_cluster(rows)?),
                at_start::stored(rows)?,
                [
                    (SNAPSHOT_RATE, cluster::stored_value(rows, SNAPSHOT_RATE)?),
                    (LOG_FILTER, cluster::stored_value(rows, LOG_FILTER)?),
                ],
                backups::stored(rows)?,
                plain_settings(rows)?,
                workflow_retention::stored(rows)?,
                trouble::settings(rows)?,
            ))
        });
        let (stored, position) = read.await?;
        let (
            stored,
            stored_at_start,
            stored_at_once,
            schedule,
            of_cluster,
            of_workflows,
            for_trouble,
        ) = stored;
        let (stored, kept) = stored;
        let settings = retention_settings(&stored, &kept, &cluster::notices(&first.replica));
        let settings = settings
            .into_iter()
            .chain(settings_of_workflows(of_workflows));
        let members = cluster::notices_by_node(&first.replica);
        let settings_at_start = at_start::NAMES.into_iter().map(|name| {
            let stored = stored_at_start.get(name).map(String::as_str);
            setting_by_node(name, stored, &members)
        });
        // Nodes apply these at once, so a value of the cluster has no exceptions.
        let settings_at_once = stored_at_once.map(|(name, stored)| {
            let mut setting = setting_by_node(name, stored.as_deref(), &members);
            if setting.is_set {
                setting.others.clear();
            }
            setting
        });
        let settings = settings.chain(settings_at_start).chain(settings_at_once);
        let settings = settings.chain(backup_settings(schedule));
        let settings = settings.chain(trouble_settings(for_trouble));
        let settings = settings.chain(of_cluster).chain([self.level_hold()]);
        Ok(Response::new(v1::SettingsReply {
            positions: vec![position],
            settings: settings.collect(),
        }))
    }

    /// Refuses a value that takes effect at the next start of the nodes and contradicts other such settings.
    /// Returns a warning if leases and elections would not fit together.
    async fn verify_at_start(
        &self,
        partition: &Partition,
        setting: &v1::SetSettingRequest,
    ) -> Result<Option<String>, Status> {
        if !at_start::NAMES.contains(&setting.name.as_str()) {
            return Ok(None);
        }
        let read = self
            .0
            .read(partition, Freshness::Linear, |rows| at_start::stored(rows));
        let (mut values, _) = read.await?;
        if setting.value.is_empty() {
            values.remove(&setting.name);
        } else {
            values.insert(setting.name.clone(), setting.value.clone());
        }
        at_start::verify(&values)
            .map_err(|problem| status::with_code(codes::INVALID_INPUT, problem))?;
        let merged = self.0.settings.with_cluster_values(&values).ok();
        Ok(merged.and_then(|settings| settings.timing_problem()))
    }

    /// Sets a cluster setting in one partition.
    pub(in crate::api) async fn set_in(
        &self,
        partition: &Partition,
        mut setting: SetSetting,
        call: &Call<v1::SetSettingRequest>,
    ) -> Result<v1::SetSettingReply, Status> {
        let mut unknown_workflow = None;
        if trouble::is_setting(setting.name.as_str()) {
            unknown_workflow = self.verify_trouble(partition, setting.clone()).await?;
            setting.partitions = u32::try_from(self.0.partitions.all().len()).unwrap_or(u32::MAX);
        }
        let command = ClientCommand::SetSetting(setting);
        let timing_problem = match self.0.first_call(partition, &command).await? {
            None => self.verify_at_start(partition, &call.message).await?,
            Some(_) => None,
        };
        let mut done = cluster::describe_change(&call.message.name, &call.message.value);
        if let Some(warning) = timing_problem
            .or(unknown_workflow)
            .or_else(|| self.site_warning(&call.message))
        {
            done = format!("{done}; warning: {warning}");
        }
        if let Some(warning) = self.verify_workflow(partition, &call.message).await? {
            done = format!("{done}; {warning}");
        }
        let convert = |reply, position| match reply {
            Reply::Done => {
                audit::log_change(partition, &done);
                Ok(v1::SetSettingReply {
                    positions: vec![position],
                    done,
                })
            }
            _ => Err(status::unexpected_reply("a change of a setting")),
        };
        let proposed = self.0.propose(partition, command, call, convert);
        Ok(proposed.await?.into_inner())
    }

    /// Refuses a workflow that could not get notices. Returns a warning if the watched workflow is not registered.
    async fn verify_trouble(
        &self,
        partition: &Partition,
        setting: SetSetting,
    ) -> Result<Option<String>, Status> {
        let read = self.0.read(partition, Freshness::Linear, move |rows| {
            wire::trouble::check_setting(rows, &setting)
        });
        let (checked, _) = read.await?;
        checked.map_err(|rejected| status::rejected(&rejected))
    }

    /// Returns a warning if no worker has registered the workflow whose retention is set: its first one may still come,
    /// but after a typo, runs would be deleted too early.
    async fn verify_workflow(
        &self,
        partition: &Partition,
        setting: &v1::SetSettingRequest,
    ) -> Result<Option<String>, Status> {
        let own = WorkflowRetention::of(&setting.name);
        let Some(own) = own.filter(|_| !setting.value.is_empty()) else {
            return Ok(None);
        };
        let workflow = Name::from_stored(own.workflow);
        let read = self.0.read(partition, Freshness::Linear, move |rows| {
            if rows.workflow(&workflow)?.is_some() {
                return Ok(None);
            }
            Ok(Some(views::unknown_workflow(rows, &workflow)?.to_string()))
        });
        Ok(read.await?.0)
    }

    /// Refuses a place for backups to which this node cannot write, because hardly any other node could.
    async fn try_backups(&self, setting: &v1::SetSettingRequest) -> Result<(), Status> {
        let Some(place) = backups::place_in(&setting.name, &setting.value) else {
            return Ok(());
        };
        let mut tried = trial::new_place(&self.0, &place).await;
        if tried.is_ok() {
            tried = self.verify_shared(&place).await;
        }
        tried.map_err(|error| {
            let message = format!("{}: {error}", setting.name);
            status::with_code(error_code(&error), message)
        })
    }

    /// Refuses a place in which another node does not find what this one writes. Nodes that do not answer check that
    /// when they are back.
    async fn verify_shared(&self, place: &BackupLocation) -> Result<(), BackupError> {
        let (this, nodes) = (self.0.groups.this().id.0, self.nodes());
        let others = nodes.iter().filter(|node| node.node != this);
        let mark = trial::Mark::leave(&self.0, place).await?;
        let message = v1::FindMarkRequest {
            place: place.to_string(),
            mark: mark.id.clone(),
        };
        let method = Method::new(backups_server::SERVICE_NAME, "find_mark");
        let call = Call::own(method, message);
        let replies = self.call_nodes::<_, v1::FindMarkReply>(others, &call, FIND_MARK_MAX);
        let replies = replies.await;
        mark.remove().await;
        let mut problems = replies
            .into_iter()
            .filter_map(|(node, reply)| Some((node, reply?.problem)));
        match problems.find(|(_, problem)| !problem.is_empty()) {
            Some((node, problem)) => Err(BackupError::Refused(format!("node {node}: {problem}"))),
            None => Ok(()),
        }
    }

    /// Holds the feature level on this node and on the others, or releases it. One node that holds it is enough.
    ///
    /// Each node stores this setting in its data folder, so that it holds before the node has a leader. `cluster status`
    /// shows where the level is held.
    async fn hold_level(
        &self,
        call: Call<v1::SetSettingRequest>,
    ) -> Result<Outcome<v1::SetSettingReply>, Status> {
        let message = &call.message;
        let partitions = self.0.partitions_for(Hop::First)?;
        let first = partitions.first().ok_or_else(status::not_formed)?;
        let is_held = cluster::is_level_held(&message.value);
        self.0.level_hold.set(is_held).map_err(|cause| {
            let problem = format!("this node cannot remember it in its data folder: {cause}");
            status::precondition(codes::INVALID_INPUT, format!("{LEVEL_HOLD}: {problem}"))
        })?;
        self.0.groups.hold_level(is_held);
        let mut done = cluster::describe_change(&message.name, &message.value);
        // All nodes get this call, and one of them leads the first partition.
        if first.is_led_here() {
            audit::record_change(first, done.clone()).await;
        } else {
            audit::log_change(first, &done);
        }
        let mut is_complete = true;
        if call.hop == Hop::First {
            let began = Instant::now();
            let mut silent = self.hold_elsewhere(&call).await;
            // The last step of an upgrade often follows the restart of a node, to which the first call then fails.
            while !is_held && !silent.is_empty() && began.elapsed() < REMOTE_HOLD_MAX {
                sleep(REMOTE_HOLD_RETRY).await;
                silent = self.hold_elsewhere(&call).await;
            }
            if !is_held && !silent.is_empty() {
                is_complete = false;
                let nodes = silent.join(", ");
                done = format!(
                    "{done}; {nodes} did not confirm this: if `holdfast cluster status` shows that the level is still held, repeat the command"
                );
            }
        }
        let reply = v1::SetSettingReply {
            positions: Vec::new(),
            done,
        };
        Ok(Outcome { reply, is_complete })
    }

    /// Lets the other nodes hold or release the feature level, too. Returns those that did not confirm it.
    async fn hold_elsewhere(&self, call: &Call<v1::SetSettingRequest>) -> Vec<String> {
        let (this, nodes) = (self.0.groups.this().id.0, self.nodes());
        let others = nodes.iter().filter(|node| node.node != this);
        let answers = self.call_nodes::<_, v1::SetSettingReply>(others, call, REMOTE_HOLD_MAX);
        let answers = answers.await.into_iter();
        let silent = answers.filter(|(_, answer)| answer.is_none());
        silent.map(|(node, _)| format!("node {node}")).collect()
    }

    fn level_hold(&self) -> v1::ClusterSetting {
        let is_held = !self.0.groups.level_holders().is_empty();
        v1::ClusterSetting {
            name: LEVEL_HOLD.to_owned(),
            value: is_held.to_string(),
            is_set: is_held,
            about: cluster::description(LEVEL_HOLD).to_owned(),
            others: Vec::new(),
        }
    }
}
