//! `Findings`: what is wrong with the code of a workflow function, until its driver reports it.

use holdfast_proto::v1;

use crate::journal::Divergence;

/// Of divergences, changed values and mistakes, the first one is kept, because later ones may follow from it.
#[derive(Default)]
pub(crate) struct Findings {
    divergence: Option<Divergence>,
    /// A reply or a view that has another value than in the journal.
    changed_value: Option<Divergence>,
    /// Why a test of the function fails.
    mistake: Option<String>,
    warnings: Vec<v1::Warning>,
    /// Whether a call of a model has got the recorded answer to another prompt than it has now.
    pub(crate) has_changed_prompt: bool,
    /// The last recorded output that the function could not read, with the reason. It went on with a failure.
    pub(super) unreadable_output: Option<String>,
    /// The last error whose cause a codec hides from the cluster, with this cause.
    pub(super) hidden_cause: Option<String>,
}

impl Findings {
    pub(in crate::cx) fn diverge(&mut self, divergence: Divergence) {
        self.divergence.get_or_insert(divergence);
    }

    /// Notes a divergence from which any earlier one probably follows.
    pub(super) fn replace_divergence(&mut self, divergence: Divergence) {
        self.divergence = Some(divergence);
    }

    pub(crate) fn has_diverged(&self) -> bool {
        self.divergence.is_some()
    }

    pub(crate) fn take_divergence(&mut self) -> Option<Divergence> {
        self.divergence.take()
    }

    /// Calls `compare` unless a changed value is known already.
    pub(super) fn find_changed_value(&mut self, compare: impl FnOnce() -> Option<Divergence>) {
        if self.changed_value.is_none() {
            self.changed_value = compare();
        }
    }

    pub(crate) fn take_changed_value(&mut self) -> Option<Divergence> {
        self.changed_value.take()
    }

    pub(super) fn note_mistake(&mut self, why: String) {
        self.mistake.get_or_insert(why);
    }

    #[cfg(feature = "testing")]
    pub(crate) fn mistake(&self) -> Option<String> {
        self.mistake.clone()
    }

    pub(super) fn warn(&mut self, warning: v1::Warning) {
        self.warnings.push(warning);
    }

    pub(crate) fn take_warnings(&mut self) -> Vec<v1::Warning> {
        std::mem::take(&mut self.warnings)
    }

    pub(super) fn only_warnings(self) -> Self {
        Self {
            warnings: self.warnings,
            ..Self::default()
        }
    }
}
