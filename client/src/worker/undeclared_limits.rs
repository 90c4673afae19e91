//! `UndeclaredLimits`: warns when a step names a limit that nothing declares, such as a misspelled one.
//!
//! Another worker or a person may declare it, so the worker asks the cluster first.

use std::collections::BTreeSet;

use holdfast_proto::v1::{self, intent::Kind};
use parking_lot::Mutex;

use super::registry::Registry;
use crate::{client::Client, error::ClientError, notice};

/// A program may compute the names of its limits.
const CHECKED_MAX: usize = 256;
/// The adapters for agents give each model such a limit, only so that the status 429 can close it.
const PREFIX_OF_MODELS: &str = "model.";

/// The names about which the cluster has been asked, without their keys.
#[derive(Default)]
pub(super) struct UndeclaredLimits(Mutex<BTreeSet<String>>);

impl UndeclaredLimits {
    /// Looks in the background for the limits that an Advance names and this worker does not declare, once for each name.
    pub(super) fn check(&self, registry: &Registry, advance: &v1::Advance) {
        let steps = advance
            .intents
            .iter()
            .filter_map(|intent| match &intent.kind {
                Some(Kind::Step(step)) => Some(step),
                Some(Kind::Map(map)) => map.step.as_ref(),
                _ => None,
            });
        for step in steps {
            for name in &step.limits {
                let mut declared = registry.limits.iter().map(|limit| &limit.name);
                if !name.starts_with(PREFIX_OF_MODELS)
                    && !declared.clone().any(|declared| covers(declared, name))
                    && self.is_first(name)
                    && let Some(client) = &registry.client
                {
                    let named = NamedLimit {
                        name: name.clone(),
                        step: step.step.clone(),
                        similar: declared.find(|own| own.eq_ignore_ascii_case(name)).cloned(),
                    };
                    // A connection belongs to the runtime that has made it.
                    tokio::spawn(named.warn_unless_declared(client.with_new_connections()));
                }
            }
        }
    }

    fn is_first(&self, name: &str) -> bool {
        let family = name.split_inclusive(':').next().unwrap_or(name);
        let mut checked = self.0.lock();
        !checked.contains(family)
            && checked.len() < CHECKED_MAX
            && checked.insert(family.to_owned())
    }
}

/// Whether a declaration, such as `crm` or `stripe:*`, applies to this limit.
fn covers(declared: &str, name: &str) -> bool {
    let prefix = declared.strip_suffix('*');
    declared == name
        || prefix.is_some_and(|prefix| prefix.ends_with(':') && name.starts_with(prefix))
}

struct NamedLimit {
    name: String,
    step: String,
    /// A declaration of this worker that differs only in case.
    similar: Option<String>,
}

impl NamedLimit {
    async fn warn_unless_declared(self, client: Client) {
        let Self {
            name,
            step,
            similar,
        } = self;
        let request = v1::GetLimitRequest { name: name.clone() };
        let problem = match client.get_limit(request).await {
            Ok(reply) if reply.limits.iter().any(|limit| limit.declared) => return,
            Ok(_) | Err(ClientError::NotFound(_)) => {
                "which nothing declares, so it admits every step"
            }
            // The API key of a worker usually does not permit the call.
            Err(_) => "which admits every step unless another worker or a person declares it",
        };
        let advice = match similar {
            Some(similar) => format!("did you mean {similar}?"),
            None => "add it to the limits of this worker".to_owned(),
        };
        notice::warning(&format!(
            "step {step} names limit {name}, {problem}; {advice}"
        ));
    }
}
