//! Warnings that a worker gets when it connects, about conflicts with other workers or with the settings.

use holdfast_proto::forms::format_duration;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::EntitySpec,
    ids::{Name, Version},
};

use super::StreamReader;
use crate::{
    settings::cluster::{self, EffectiveRetention},
    time::clock::millis,
};

impl StreamReader {
    /// Two programs may have different workflows of the same name by mistake, and would execute each other's runs.
    pub(super) fn warn_of_shared_versions(&self) -> impl Iterator<Item = String> {
        let streams = &self.partition.streams;
        let shared = streams.versions_on_other_queues(self.stream.worker());
        shared.into_iter().map(|(version, queue)| {
            format!(
                "workers of queue {queue} have {version} as well, and may get any of its runs; if their code differs, rename one of the workflows"
            )
        })
    }

    /// The IDs of the requests that a run sends are made from its own ID, which can be used again after the retention.
    pub(super) async fn warn_of_long_memories(
        &self,
        entities: &[(Name, Version, EntitySpec)],
    ) -> Vec<String> {
        if entities.is_empty() {
            return Vec::new();
        }
        let members = cluster::notices(&self.partition.replica);
        let retention = self
            .api
            .read(&self.partition, Freshness::Stale, move |rows| {
                EffectiveRetention::read(rows, &members)
            });
        let Some(ids) = retention
            .await
            .ok()
            .and_then(|(retention, _)| retention.ids)
        else {
            return Vec::new(); // nothing is deleted while it is unknown
        };
        let longer = entities
            .iter()
            .filter(|(.., spec)| spec.remembered_for().0 > millis(ids));
        let warning = |(name, ..): &(Name, _, _)| {
            format!(
                "entity {name} remembers requests for longer than retention.ids ({}), so it takes those of a run whose ID is used again for repeats; shorten the one, or lengthen the other",
                format_duration(ids)
            )
        };
        longer.map(warning).collect()
    }
}
