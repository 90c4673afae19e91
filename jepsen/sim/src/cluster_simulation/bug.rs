//! Bugs that the simulation can give its own world, to show that its checks find them.

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Bug {
    /// Syncing a folder has no effect
    FolderSyncLies,
    /// After the faults, no node reaches another (L1)
    NoMajority,
    /// After the faults, one follower stays cut off (L2)
    FollowerStaysBehind,
    /// Workers never report a result (L2)
    WorkersStall,
    /// At the end, the log needs more than a second for a write (L3)
    SlowLog,
    /// The answer to one request is lost (L6)
    AnswerLost,
}
