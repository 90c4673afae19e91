//! Selects the events that a reader wants.

use crate::{
    api::{access::Caller, http::response::Problem},
    events::{Change, RunRef},
};

/// The types that a reader can select. Events of other types are always sent.
const TYPES: [&str; 10] = [
    "run.status",
    "run.view",
    "step.attempt",
    "wait.opened",
    "wait.closed",
    "timer.fired",
    "leader.changed",
    "limit.closed",
    "worker.attached",
    "worker.ended",
];

pub(super) fn type_of(change: &Change) -> &'static str {
    match change {
        Change::Status { .. } => "run.status",
        Change::View { .. } => "run.view",
        Change::Attempt { .. } => "step.attempt",
        Change::Wait { is_open: true, .. } => "wait.opened",
        Change::Wait { is_open: false, .. } => "wait.closed",
        Change::TimerFired { .. } => "timer.fired",
        Change::LeaderChanged { .. } => "leader.changed",
        Change::LimitClosed { .. } => "limit.closed",
        Change::Worker {
            is_attached: true, ..
        } => "worker.attached",
        Change::Worker {
            is_attached: false, ..
        } => "worker.ended",
    }
}

/// The events that a reader wants.
#[derive(Debug, Default)]
pub(super) struct Filter {
    pub(super) run: Option<String>,
    pub(super) workflow: Option<String>,
    pub(super) queue: Option<String>,
    /// Empty for all types.
    pub(super) types: Vec<String>,
    /// The reader, whose API key may be limited.
    pub(super) caller: Caller,
}

impl Filter {
    pub(super) fn matches(&self, change: &Change) -> bool {
        let change_type = type_of(change);
        if !self.types.is_empty() && !self.types.iter().any(|wanted| wanted == change_type) {
            return false;
        }
        // A change of the leader concerns every run and every queue.
        if matches!(change, Change::LeaderChanged { .. }) {
            return true;
        }
        self.matches_run(change.run()) && self.matches_queue(change) && self.is_permitted(change)
    }

    fn is_permitted(&self, change: &Change) -> bool {
        match (change.run(), change) {
            (Some(run), _) => self.caller.permits_workflow(run.workflow.as_str()),
            (
                None,
                Change::Worker {
                    queue, workflows, ..
                },
            ) => {
                let mut workflows = workflows.iter();
                let drives_own = workflows.any(|name| self.caller.permits_workflow(name.as_str()));
                self.caller.permits_queue(queue.as_str())
                    && (drives_own || !self.caller.has_workflow_limits())
            }
            // A limit belongs to no workflow, and its name may be that of another team's customer.
            (None, Change::LimitClosed { .. }) => !self.caller.has_workflow_limits(),
            (None, _) => true,
        }
    }

    fn matches_run(&self, run: Option<&RunRef>) -> bool {
        let (id, workflow) = (self.run.as_deref(), self.workflow.as_deref());
        id.is_none_or(|wanted| run.is_some_and(|run| run.id.as_str() == wanted))
            && workflow.is_none_or(|wanted| run.is_some_and(|run| run.workflow.as_str() == wanted))
    }

    fn matches_queue(&self, change: &Change) -> bool {
        let queue = change.queue();
        let wanted = self.queue.as_deref();
        wanted.is_none_or(|wanted| queue.is_some_and(|queue| queue.as_str() == wanted))
    }
}

pub(super) fn parse_types(text: Option<&str>) -> Result<Vec<String>, Problem> {
    let names = text.into_iter().flat_map(|text| text.split(','));
    let names = names.map(str::trim).filter(|name| !name.is_empty());
    let verify = |name: &str| {
        if TYPES.contains(&name) {
            return Ok(name.to_owned());
        }
        let most_similar = TYPES
            .iter()
            .min_by_key(|known| strsim::levenshtein(known, name));
        let most_similar = most_similar.copied().unwrap_or_default();
        let problem = format!("there is no type {name}; did you mean {most_similar}?");
        Err(Problem::field("types", problem))
    };
    let types: Vec<String> = names.map(verify).collect::<Result<_, _>>()?;
    if text.is_some() && types.is_empty() {
        return Err(Problem::field("types", "a value is required"));
    }
    Ok(types)
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::{
        ids::{LimitName, Name, NodeId, RunId, SessionId},
        time::Timestamp,
    };

    use super::*;
    use crate::api::http::format;

    fn view() -> Change {
        Change::View {
            run: RunRef {
                id: RunId::new("order-1").unwrap(),
                workflow: Name::new("order").unwrap(),
            },
            view: Name::new("stage").unwrap(),
        }
    }

    fn limit_closed() -> Change {
        Change::LimitClosed {
            limit: LimitName::new("stripe").unwrap(),
            until: Timestamp(9),
        }
    }

    fn filter(run: &str, workflow: &str, types: &str) -> Filter {
        Filter {
            run: format::optional_text(run.to_owned()),
            workflow: format::optional_text(workflow.to_owned()),
            types: parse_types(format::optional_text(types.to_owned()).as_deref()).unwrap(),
            ..Filter::default()
        }
    }

    #[test]
    fn a_reader_gets_only_events_of_its_run_workflow_and_types() {
        assert!(filter("", "", "").matches(&view()) && filter("", "", "").matches(&limit_closed()));
        assert!(filter("order-1", "order", "run.view").matches(&view()));
        assert!(!filter("order-2", "", "").matches(&view()));
        assert!(!filter("", "invoice", "").matches(&view()));
        assert!(!filter("", "", "run.status,limit.closed").matches(&view()));
        assert!(!filter("", "order", "").matches(&limit_closed()));
        let refused = parse_types(Some("run.statu")).unwrap_err();
        assert!(refused.detail.ends_with("did you mean run.status?"));
        assert!(
            parse_types(Some(",")).is_err(),
            "two variables that are not set"
        );
    }

    #[test]
    fn a_reader_of_a_queue_gets_events_of_its_workers() {
        let of_queue = |queue: &str| Filter {
            queue: Some(queue.to_owned()),
            ..Filter::default()
        };
        let worker = Change::Worker {
            session: SessionId(7),
            name: Name::new("w1").unwrap(),
            queue: Name::new("mails").unwrap(),
            is_attached: true,
            workflows: Vec::new(),
        };
        assert!(of_queue("mails").matches(&worker) && !of_queue("orders").matches(&worker));
        assert!(!of_queue("mails").matches(&view()));
    }

    #[test]
    fn every_reader_gets_changes_of_the_leader_unless_it_selects_other_types() {
        let changed = Change::LeaderChanged { node: NodeId(3) };
        assert!(filter("order-1", "", "").matches(&changed));
        assert!(!filter("", "", "run.view").matches(&changed));
    }
}
