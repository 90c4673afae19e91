//! The idle workers and the schedules beside which the load `crowded_step` runs.

use holdfast_scheduler::{
    entry::{
        Attach, ChangeSchedule, ClientCommand, Command, LimitSpec, NewSchedule, OperationKind,
        Overlap, ScheduleChange,
    },
    ids::{LimitName, Name, ProcessId, RunId},
    time::{Millis, Timestamp},
    values::schedule::{ScheduleSpec, ScheduledTime, Timing},
};

use crate::batches::fleet::Fleet;

const WORKERS: u32 = 1_000;
const SCHEDULES: u32 = 100_000;
const COMMANDS_PER_ENTRY: usize = 100;
const LIMIT: &str = "bank";
const DAY: Millis = Millis::from_secs(86_400);

/// The commands of each log entry.
pub fn entries() -> Vec<Vec<Command>> {
    let commands = (0..WORKERS).map(attach).chain((0..SCHEDULES).map(schedule));
    let commands: Vec<Command> = commands.map(Command::Client).collect();
    commands
        .chunks(COMMANDS_PER_ENTRY)
        .map(<[_]>::to_vec)
        .collect()
}

/// Makes the steps that a command requests pass a limit.
pub fn limit_steps(command: &mut Command) {
    if let Command::Client(ClientCommand::Advance(advance)) = command {
        for operation in &mut advance.operations {
            if let OperationKind::Step(step) = &mut operation.kind {
                step.limits = vec![LimitName::from_stored(LIMIT)];
            }
        }
    }
}

/// Half of the workers have the queue of the load. The first declares the limit.
fn attach(number: u32) -> ClientCommand {
    let like = Fleet::attach();
    let limit = LimitSpec {
        burst: 1,
        concurrency: Some(1_000),
        ..LimitSpec::default()
    };
    let limit = (number == 0).then(|| (LimitName::from_stored(LIMIT), limit));
    ClientCommand::Attach(Attach {
        process: ProcessId::from_stored(&format!("idle-{number}")),
        queue: if number.is_multiple_of(2) {
            like.queue.clone()
        } else {
            Name::from_stored("elsewhere")
        },
        limits: limit.into_iter().collect(),
        ..like
    })
}

fn schedule(number: u32) -> ClientCommand {
    let spec = ScheduleSpec {
        start: Fleet::start(RunId::from_stored(&format!("customer-{number}"))),
        timing: Timing::Every(DAY),
        overlap: Overlap::Allow,
        catch_up: DAY,
        jitter: Millis(0),
        input_is_template: false,
        is_partitioned: false,
    };
    let next = ScheduledTime {
        at: Timestamp(DAY.0),
        offset_min: 0,
    };
    let open_run = None;
    ClientCommand::ChangeSchedule(ChangeSchedule {
        change: ScheduleChange::Create(Box::new(NewSchedule {
            spec,
            next,
            open_run,
        })),
        request: None,
    })
}
