//! `Usage`: how another worker has called a step.
//!
//! In a guest, the code of a step can have options. A workflow on another worker may not know them, and only the guest
//! with the code can report that.

use holdfast_proto::v1;
use serde::Serialize;

use crate::cx::builtin_steps::ADD_UNDO;

/// The default stands for a step that the worker of its run executes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Usage {
    purpose: v1::Purpose,
    options: Option<v1::OptionsOfCall>,
    /// It is known to be the undo of a step of the program, and not one that `cx.add_undo` has added.
    pub(super) undoes_step: bool,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(super) enum Role {
    Undo,
    Probe,
}

impl Usage {
    pub(crate) fn of(execute: &v1::Execute) -> Self {
        Self {
            purpose: execute.purpose(),
            options: execute.options,
            undoes_step: !matches!(execute.step_asked.as_str(), "" | ADD_UNDO),
        }
    }

    pub(super) fn role(self) -> Option<Role> {
        match self.purpose {
            v1::Purpose::Unspecified | v1::Purpose::Step => None,
            v1::Purpose::Undo => Some(Role::Undo),
            v1::Purpose::Probe => Some(Role::Probe),
        }
    }

    /// The options that the call is known to leave at their defaults.
    pub(super) fn lacks(self) -> Vec<&'static str> {
        let Some(options) = self.options else {
            return Vec::new();
        };
        let all = [
            ("retry", options.retry),
            ("timeout", options.timeout),
            ("heartbeat", options.heartbeat),
            ("limit", options.limit),
            ("at_most_once", options.certainty),
        ];
        let unset = all.into_iter().filter(|(_, is_set)| !is_set);
        unset.map(|(name, _)| name).collect()
    }
}
