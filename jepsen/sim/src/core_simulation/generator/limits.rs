//! Commands about limits, and the names of the limits that steps use.

use holdfast_scheduler::{
    entry::{AdmitWaiters, LeaderCommand, LimitSpec},
    ids::LimitName,
    rows::Key,
};

use super::{Generator, limit_name};

/// Workers declare different numbers for a limit that no step names. The invariants of the rows check which of them apply.
pub(super) fn declared_by(process: &str) -> (LimitName, LimitSpec) {
    let spec = LimitSpec {
        concurrency: Some(1 + process.bytes().map(u32::from).sum::<u32>() % 3),
        ..LimitSpec::default()
    };
    (limit_name("declared"), spec)
}

impl Generator {
    pub(super) fn admit(&mut self) -> LeaderCommand {
        let limits: Vec<_> = self
            .group()
            .indexes()
            .limit_queues
            .keys()
            .cloned()
            .collect();
        let limit = self.dice.choose(&limits).cloned();
        LeaderCommand::AdmitWaiters(AdmitWaiters {
            limit: limit.unwrap_or_else(|| limit_name("erp")),
            waiters: Vec::new(),
        })
    }

    /// Tidies all limits, and one that does not exist.
    pub(super) fn tidy_limits(&self) -> LeaderCommand {
        let first = Key::Limit(limit_name(""));
        let rows = self.group().rows().iter_from(&first);
        let limits = rows.map_while(|(key, _)| match key {
            Key::Limit(name) => Some(name.clone()),
            _ => None,
        });
        LeaderCommand::TidyLimits(limits.chain([limit_name("erp:none")]).collect())
    }

    /// The limit `erp` is a family in some seeds. The dice do not decide which of its members a step
    /// uses, or which one is set, so that fewer seeds change their meaning.
    fn limit_with_key(&self, name: &str, keys: &[&str]) -> LimitName {
        if name != "erp" || !self.swarm.has_limit_families() {
            return limit_name(name);
        }
        let index = usize::try_from(self.group().next_index().0).unwrap_or(0);
        limit_name(&format!("erp:{}", keys[index % keys.len()]))
    }

    pub(super) fn used_limit(&self, name: &str) -> LimitName {
        self.limit_with_key(name, &["a", "b"])
    }

    /// Most often the whole family is set.
    pub(super) fn set_limit_name(&self, name: &str) -> LimitName {
        self.limit_with_key(name, &["*", "a", "*"])
    }
}
