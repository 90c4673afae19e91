//! Names the workflow that a test cluster starts when runs are in trouble.

use holdfast_codec::wire;
use holdfast_scheduler::{
    entry::{ClientCommand, SetSetting},
    ids::RequestId,
    trouble,
};

use super::{TestCluster, state::READABLE};

impl TestCluster {
    /// Starts the workflow `handler` when runs are in trouble, as `holdfast cluster set trouble.workflow=HANDLER` does.
    /// With `watched`, this applies only to the runs of that workflow.
    ///
    /// # Panics
    /// No worker has registered one of these workflows, or the input of `handler` is no list of
    /// [`TroubleNotice`](crate::TroubleNotice).
    pub fn on_trouble(&self, handler: &str, watched: Option<&str>) {
        if let Err(why) = self.try_on_trouble(handler, watched) {
            panic!("{why}");
        }
    }

    /// Lets a workflow for trouble also get notices about dead letters and other losses, as
    /// `holdfast cluster set trouble.losses=HANDLER` does.
    ///
    /// # Panics
    /// As for [`on_trouble`](Self::on_trouble).
    pub fn report_losses(&self, handler: &str) {
        if let Err(why) = self.try_report_losses(handler) {
            panic!("{why}");
        }
    }

    pub(crate) fn try_report_losses(&self, handler: &str) -> Result<(), String> {
        self.set_handler(trouble::LOSSES_SETTING, handler)
    }

    pub(crate) fn try_on_trouble(
        &self,
        handler: &str,
        watched: Option<&str>,
    ) -> Result<(), String> {
        let name = match watched {
            Some(watched) => format!("{}.{watched}", trouble::SETTING),
            None => trouble::SETTING.to_owned(),
        };
        self.set_handler(&name, handler)
    }

    fn set_handler(&self, name: &str, handler: &str) -> Result<(), String> {
        let setting = SetSetting {
            name: wire::name("workflow", name).map_err(|bad| bad.to_string())?,
            value: handler.to_owned(),
            request: RequestId::from_stored(&crate::Client::request_id()),
            partitions: 1,
        };
        self.node.with(|state| {
            let checked = wire::trouble::check_setting(&state.rows, &setting).expect(READABLE);
            if let Some(unknown_workflow) = checked.map_err(|rejected| rejected.to_string())? {
                return Err(unknown_workflow);
            }
            let changed = state.apply_change(ClientCommand::SetSetting(setting));
            changed
                .map(drop)
                .map_err(|refused| refused.message().to_owned())
        })
    }
}
