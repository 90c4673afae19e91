//! What each kind of fault does to a cluster, and so which delays and failures it can explain.

use crate::nemesis::FaultKind;

/// The part of the cluster that a fault keeps from working.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// The fault only sends requests.
    Nothing,
    /// Everything works, but slowly. This excuses nothing, and only makes time limits longer.
    Speed,
    /// Workers are lost, or cannot reach a node.
    Workers,
    /// Clients cannot reach a node.
    Clients,
    /// A leader hands its group over, and all nodes keep working.
    Handover,
    /// A node leaves or joins. If it was a leader, another one takes over.
    Node,
    /// A node lives, but a part of it hangs, or no other node hears from it. If it was a leader, another one takes over.
    SilentNode,
    /// A node works badly. It may stay the leader, and then its group works badly as well.
    HamperedNode,
    /// No majority works.
    Cluster,
}

/// What a fault does to the processes of the nodes that it hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Process {
    Lives,
    /// The process ends when the fault begins.
    Ends,
    /// The process may end at any time during the fault.
    MayEnd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Impact {
    pub reach: Reach,
    pub process: Process,
}

impl Impact {
    pub const NONE: Self = Self {
        reach: Reach::Nothing,
        process: Process::Lives,
    };

    /// `None` stands for a name that this release does not know, which may have done anything.
    pub fn of(kind: Option<FaultKind>) -> Self {
        let (reach, process) = kind.map_or((Reach::Cluster, Process::MayEnd), impact_of);
        Self { reach, process }
    }

    /// Whether the nodes that the fault names cannot do their part.
    pub fn impairs_nodes(self) -> bool {
        match self.reach {
            Reach::Node | Reach::SilentNode | Reach::HamperedNode | Reach::Cluster => true,
            Reach::Nothing | Reach::Speed | Reach::Workers | Reach::Clients | Reach::Handover => {
                false
            }
        }
    }
}

#[rustfmt::skip]
fn impact_of(kind: FaultKind) -> (Reach, Process) {
    use FaultKind as F;
    match kind {
        F::InterruptedBatch | F::UnsharedFolder | F::WrongPayload | F::Restore | F::Deploy | F::Schedule
        | F::Clocks | F::HangingStderr => (Reach::Nothing, Process::Lives),
        F::KillWorker | F::KillHost | F::KillGuest | F::PauseWorker | F::CutWorkers | F::MixedWorkers
        | F::RolledBackWorker => (Reach::Workers, Process::Lives),
        F::Throttle | F::Flood | F::Overload => (Reach::Speed, Process::Lives),
        F::CutClients => (Reach::Clients, Process::Lives),
        F::Transfer => (Reach::Handover, Process::Lives),
        F::KillLeader | F::KillQuick | F::Kill | F::Stop | F::Vanish | F::Wipe | F::Bitrot | F::Failpoint
        | F::RestoredCopy | F::NeedlessRecovery | F::RemoveWhileDown | F::ChangedSetting
        | F::MixedCluster => (Reach::Node, Process::Ends),
        F::Membership | F::Clock | F::FsyncError => (Reach::Node, Process::MayEnd),
        F::Pause | F::Partition | F::HangingDisk | F::HangingState | F::HangingApi => (Reach::SilentNode, Process::Lives),
        F::OneWay | F::Deaf | F::Ring | F::Flap | F::SlowNet | F::Reset | F::Truncate | F::Loss | F::Duplicate
        | F::HalfOpen | F::SlowDisk | F::Cpu => (Reach::HamperedNode, Process::Lives),
        F::DiskFull | F::Oom => (Reach::HamperedNode, Process::MayEnd),
        F::Herd => (Reach::HamperedNode, Process::Ends),
        F::KillAll | F::Majority | F::Storm => (Reach::Cluster, Process::Ends),
    }
}
