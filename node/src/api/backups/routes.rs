//! The route that lists the backups which the cluster makes by itself.

use std::sync::Arc;

use axum::extract::State;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_raft::Freshness;

use super::backup_error;
use crate::{
    api::{
        http::{
            Http, format,
            response::{ApiResult, JsonResponse},
        },
        status,
    },
    backup::{self, Manifest, trial},
    partitions::FIRST_PARTITION,
    settings::backups,
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(list_backups))
}

/// The backups in the place of the setting `backup.to`.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct Backups {
    /// `null` if the setting has no value.
    place: Option<String>,
    /// Newest first.
    backups: Vec<Backup>,
    /// Why other backups in this place cannot be used.
    damaged: Vec<String>,
}

/// A backup of a cluster.
#[derive(Debug, Serialize, ToSchema)]
pub struct Backup {
    id: String,
    cluster: String,
    /// ID of the node that has made it.
    node: String,
    /// Holdfast version of that node.
    release: String,
    /// It has the data up to this time.
    #[schema(format = DateTime)]
    until: String,
    /// Size of all its files.
    bytes: String,
    /// Size of the files that no earlier backup had.
    new_bytes: String,
}

impl From<Manifest> for Backup {
    fn from(manifest: Manifest) -> Self {
        Self {
            node: manifest.node.to_string(),
            until: format::time(manifest.made_unix_ms),
            bytes: manifest.total_bytes().to_string(),
            new_bytes: manifest.new_bytes.to_string(),
            id: manifest.id,
            cluster: manifest.cluster,
            release: manifest.release,
        }
    }
}

/// List the backups in the place of the setting `backup.to`.
#[utoipa::path(get, path = "/backups", tag = "cluster", responses((status = 200, body = Backups)))]
async fn list_backups(State(http): State<Arc<Http>>) -> ApiResult<Backups> {
    let api = &http.api;
    let first = api.partitions.get(FIRST_PARTITION);
    let first = first.ok_or_else(status::not_formed)?;
    let read = api.read(&first, Freshness::Linear, |rows| backups::schedule(rows));
    let (Some(schedule), _) = read.await? else {
        return Ok(JsonResponse::new([], Backups::default()));
    };
    let listed = async { backup::list(&trial::open(api, &schedule.to).await?).await }.await;
    let (found, damaged) = listed.map_err(|error| backup_error(&error))?;
    let backups = Backups {
        place: Some(schedule.to.to_string()),
        backups: found.into_iter().rev().map(Backup::from).collect(),
        damaged: damaged.iter().map(ToString::to_string).collect(),
    };
    Ok(JsonResponse::new([], backups))
}
