//! The calls with which the test kit of a guest controls a `TestCluster`.

use std::{panic::resume_unwind, sync::Arc};

use serde::Deserialize;

use super::{
    Host,
    error::{Answer, CallError, Kind, answer},
    values::Ms,
    worker::Spec,
};
use crate::{
    testing::{self, TestCluster, commits::Moment},
    time::unix_ms,
};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = TestCall))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Call {
    /// Takes the place of `connect`.
    Create {},
    Spawn(Spec),
    Advance {
        duration_ms: Ms,
    },
    Deploy {
        name: String,
        version: u32,
    },
    OnTrouble {
        handler: String,
        watched: Option<String>,
    },
    ReportLosses {
        handler: String,
    },
    Now {},
    Journal {
        run: String,
    },
    FailAfter {
        step: String,
    },
    CrashAfter {
        step: String,
    },
    CrashAt {
        commit: usize,
        moment: Moment,
    },
    CrashedAt {},
    TakeTraffic {},
    CheckKeys {
        #[serde(default)]
        ignore: Vec<String>,
    },
    Replay {
        worker: Spec,
        exported: String,
    },
}

impl Call {
    pub(super) async fn perform(self, host: &Arc<Host>) -> Answer {
        let cluster = || {
            let cluster = host.test_cluster.get();
            cluster.ok_or_else(|| CallError::malformed("this host has no test cluster"))
        };
        match self {
            Self::Create {} => {
                return host.use_client(host.test_cluster.get_or_init(TestCluster::new).client());
            }
            Self::Now {} => return answer(unix_ms(cluster()?.now())),
            Self::Journal { run } => return answer(cluster()?.journal(&run)),
            Self::CrashedAt {} => return answer(cluster()?.crashed_at()),
            Self::TakeTraffic {} => return answer(cluster()?.take_traffic()),
            Self::CheckKeys { ignore } => {
                let ignored: Vec<&str> = ignore.iter().map(String::as_str).collect();
                let compared = cluster()?.compare_keys(&ignored).await;
                return answer(compared.map_err(|why| CallError::new(Kind::Misfit, why))?);
            }
            Self::Spawn(spec) => cluster()?.spawn(host.worker(spec)?).await,
            Self::Advance { duration_ms } => cluster()?.advance(duration_ms.into()).await,
            Self::Deploy { name, version } => cluster()?
                .try_deploy(&name, version)
                .map_err(|why| CallError::new(Kind::NotFound, why))?,
            Self::OnTrouble { handler, watched } => cluster()?
                .try_on_trouble(&handler, watched.as_deref())
                .map_err(|why| CallError::new(Kind::NotFound, why))?,
            Self::ReportLosses { handler } => cluster()?
                .try_report_losses(&handler)
                .map_err(|why| CallError::new(Kind::NotFound, why))?,
            Self::FailAfter { step } => cluster()?.fail_after_name(&step),
            Self::CrashAfter { step } => cluster()?.crash_worker_after_name(&step),
            Self::CrashAt { commit, moment } => cluster()?.crash_at(commit, moment),
            Self::Replay { worker, exported } => {
                let worker = host.worker(worker)?;
                let replayed =
                    tokio::task::spawn_blocking(move || testing::replay(&worker, &exported)).await;
                let replayed = replayed.unwrap_or_else(|task| resume_unwind(task.into_panic()));
                replayed.map_err(|misfit| CallError::new(Kind::Misfit, misfit))?;
            }
        }
        answer(())
    }
}
