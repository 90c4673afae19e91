//! The commands that call a cluster or a worker.

use crate::{
    commands::{
        audit, batch, cluster, dead_letter, debug, deploy, key, limit, people, queue, replay, run,
        schedule, step, wait, worker, workflow,
    },
    output::Failure,
    overview::overview_of,
    runtime::block_on,
    settings::Globals,
};

#[derive(clap::Subcommand)]
pub enum ClientCommand {
    /// Start, inspect and control runs
    #[command(
        subcommand,
        help_template = overview_of::<run::Run>(&run::RARE),
        after_help = "Examples:\n  holdfast run start order '\"1001\"' --id order-1001\n  holdfast run explain order-1001"
    )]
    Run(run::Run),
    /// Start or change many runs at once
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast batch cancel --workflow order --dry-run\n  holdfast batch resume --status paused"
    )]
    Batch(Box<batch::Batch>),
    /// List unfinished steps, and set their outcome
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast step list --retrying\n  holdfast step list --overdue"
    )]
    Step(step::Step),
    /// Approvals and questions waiting for an answer
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast wait list\n  holdfast wait resolve 3f0c… --by ada"
    )]
    Wait(wait::Wait),
    /// List, retry and discard the requests that entities have refused
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast dead-letter list\n  holdfast dead-letter retry account-ada salary-3"
    )]
    DeadLetter(dead_letter::DeadLetter),
    /// See the errors and durations of a workflow, or pause it
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast workflow errors\n  holdfast workflow pause import"
    )]
    Workflow(workflow::Workflow),
    /// Manage workflow versions
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast deploy check order@v2\n  holdfast deploy set order@v2 --ramp 10%"
    )]
    Deploy(deploy::Deploy),
    /// Manage rate and concurrency limits
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast limit list\n  holdfast limit set erp --concurrency 2"
    )]
    Limit(limit::Limit),
    /// Manage schedules, which start runs at certain times
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast schedule create daily --workflow report --cron '0 9 * * MON-FRI'\n  holdfast schedule show daily"
    )]
    Schedule(schedule::Schedule),
    /// List and drain workers
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast worker list\n  holdfast worker show orders-web1-4711"
    )]
    Worker(worker::Worker),
    /// List queues with their depth and workers
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast queue list\n  holdfast queue list -o json"
    )]
    Queue(queue::Queue),
    /// Form, inspect and change a cluster
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast cluster status\n  holdfast cluster init --peers 10.0.0.1:7101,10.0.0.2:7101,10.0.0.3:7101"
    )]
    Cluster(cluster::Cluster),
    /// Manage API keys
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast key create ada --role admin\n  holdfast key list"
    )]
    Key(key::Key),
    /// Give roles to people who sign in, and end their sessions
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast people grant platform --role admin\n  holdfast people list"
    )]
    People(people::People),
    /// List who has changed what, newest first
    Audit(audit::Audit),
    /// Check whether the code of a worker fits exported runs
    Replay(replay::Replay),
    /// Collect information about a cluster for troubleshooting
    #[command(
        subcommand,
        after_help = "Examples:\n  holdfast debug bundle\n  holdfast debug bundle --to holdfast-debug.tar.gz"
    )]
    Debug(debug::Debug),
}

impl ClientCommand {
    /// This function is not async, so that the commands are compiled with this crate, and not with the program.
    pub fn call(self, globals: &Globals) -> Result<(), Failure> {
        match self {
            Self::Run(command) => block_on(command.call(globals)),
            Self::Batch(command) => block_on(command.call(globals)),
            Self::Step(command) => block_on(command.call(globals)),
            Self::Wait(command) => block_on(command.call(globals)),
            Self::DeadLetter(command) => block_on(command.call(globals)),
            Self::Workflow(command) => block_on(command.call(globals)),
            Self::Deploy(command) => block_on(command.call(globals)),
            Self::Limit(command) => block_on(command.call(globals)),
            Self::Schedule(command) => block_on(command.call(globals)),
            Self::Worker(command) => block_on(command.call(globals)),
            Self::Queue(command) => block_on(command.call(globals)),
            Self::Cluster(command) => block_on(command.call(globals)),
            Self::Key(command) => block_on(command.call(globals)),
            Self::People(command) => block_on(command.call(globals)),
            Self::Audit(command) => block_on(command.call(globals)),
            Self::Replay(command) => block_on(command.call(globals.output)),
            Self::Debug(command) => block_on(command.call(globals)),
        }
    }
}
