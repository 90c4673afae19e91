//! What a worker announces to its operator: connections, failed steps and held runs.
//!
//! The notices are `tracing` events if the program has a subscriber, and lines on stderr otherwise.
//!
//! Invariant: each notice is one line, and a problem that lasts is announced less and less often. The SDK never
//! installs a subscriber.

mod failed_attempt;
mod lasting_problem;

use std::{collections::BTreeSet, fmt, path::Path, pin::pin, sync::OnceLock, time::Duration};

use holdfast_proto::{folder::Announcement, v1};
use parking_lot::Mutex;
use tokio::time::sleep;
use tracing::{Level, dispatcher, subscriber::NoSubscriber};

use crate::{call::Caller, error::ClientError};
pub(crate) use failed_attempt::{FailedAttempt, cause_of_failure};
use lasting_problem::AnnouncementTimes;
pub(crate) use lasting_problem::LastingProblem;

/// A cluster that does not answer for this long is announced. An election takes less.
const SILENT_AFTER: Duration = Duration::from_secs(1);
/// If a leader cannot be reached for this long, its address is probably wrong for this machine. It is announced within
/// five seconds.
pub(crate) const UNREACHABLE_AFTER: Duration = Duration::from_secs(4);
/// The number of names of one kind in a line.
const NAMES_MAX: usize = 12;
/// The number of different warnings about the program's code. They may name steps, whose names can come from data.
const WARNINGS_MAX: usize = 1000;

/// Whether the program reads events. `dispatcher::has_been_set` does not answer this, because replays set a dispatcher
/// of their own to silence their functions.
fn has_subscriber() -> bool {
    dispatcher::get_default(|current| !current.is::<NoSubscriber>())
}

type Log = Box<dyn Fn(Level, &str) + Send + Sync>;

/// In a host: gets the lines in place of stderr, so that they follow the settings of the guest.
pub(crate) static GUEST_LOG: OnceLock<Log> = OnceLock::new();

/// Whether this process tests workflows.
#[cfg(feature = "testing")]
static IS_TEST: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);

/// Lets the test runner capture all notices from now on. It shows those of failed tests alone.
#[cfg(feature = "testing")]
pub(crate) fn show_in_failed_tests() {
    IS_TEST.store(true, std::sync::atomic::Ordering::Relaxed);
}

/// Writes a whole line at once, so that the output of other threads cannot split it. If stderr is closed, the line is
/// lost.
fn print(notice: fmt::Arguments<'_>) {
    print_at(Level::WARN, notice);
}

fn print_at(level: Level, notice: fmt::Arguments<'_>) {
    let notice = one_line(&notice.to_string());
    if let Some(log) = GUEST_LOG.get() {
        return log(level, &notice);
    }
    write_to_stderr(&notice);
}

fn write_to_stderr(notice: &str) {
    let line = format!("holdfast: {notice}\n");
    #[cfg(feature = "testing")]
    if IS_TEST.load(std::sync::atomic::Ordering::Relaxed) {
        return print_in_test(&line);
    }
    holdfast_proto::stderr::write(line.as_bytes());
}

#[cfg(feature = "testing")]
#[expect(
    clippy::print_stderr,
    reason = "a test runner captures only what this macro prints"
)]
fn print_in_test(line: &str) {
    eprint!("{line}");
}

fn one_line(text: &str) -> String {
    let printable = |c: char| if c.is_control() { ' ' } else { c };
    holdfast_proto::details::for_people(text)
        .chars()
        .map(printable)
        .collect()
}

pub(crate) fn connected(address: &str, forwarded_by: Option<u64>, worker: &v1::Hello) {
    let (queue, serves) = (&worker.queue, names_of(worker));
    if has_subscriber() {
        tracing::info!(address, forwarded_by, queue, serves, "connected");
    } else {
        let forwarded = forwarded_by.map(|node| format!(" (node {node} forwards to the leader)"));
        let forwarded = forwarded.unwrap_or_default();
        let notice =
            format_args!("connected to {address}{forwarded}, serving queue {queue}: {serves}");
        print_at(Level::INFO, notice);
    }
}

/// Announces the node of a folder with its console. `action` begins the sentence, as in "started a".
///
/// A guest gets this on its stderr and not in its log, where only a program that has set up logging would show it.
pub(crate) fn node_of_folder(action: &str, folder: &Path, node: &Announcement) {
    let Announcement { api, process, .. } = node;
    let folder = folder.display();
    about_folder(&format!(
        "{action} node on {folder} (process {process}); its console is at http://{api}"
    ));
}

/// Announces a new store, which is a surprise after a typo or in another working directory.
pub(crate) fn store_created(folder: &Path) {
    about_folder(&format!("created an empty store in {}", folder.display()));
}

fn about_folder(text: &str) {
    if has_subscriber() {
        tracing::info!("{text}");
    } else {
        write_to_stderr(&one_line(text));
    }
}

fn names_of(worker: &v1::Hello) -> String {
    let workflows = worker.workflows.iter();
    let workflows: Vec<String> = workflows
        .map(|workflow| format!("{}@v{}", workflow.name, workflow.version))
        .collect();
    match (workflows.as_slice(), worker.steps.as_slice()) {
        ([], []) => "nothing is registered".to_owned(),
        (workflows, []) => list("workflow", workflows),
        ([], steps) => list("step", steps),
        (workflows, steps) => {
            let (workflows, steps) = (list("workflow", workflows), list("step", steps));
            format!("{workflows}; {steps}")
        }
    }
}

fn list(kind: &str, names: &[String]) -> String {
    let plural = if names.len() == 1 { "" } else { "s" };
    let shown = names[..names.len().min(NAMES_MAX)].join(", ");
    let more = names.len().saturating_sub(NAMES_MAX);
    if more > 0 {
        format!("{kind}{plural} {shown} and {more} more")
    } else {
        format!("{kind}{plural} {shown}")
    }
}

/// Announces a problem that stops neither the worker nor a run, for example that a limit of the cluster has other
/// values.
pub(crate) fn warning(text: &str) {
    if has_subscriber() {
        tracing::warn!("{text}");
    } else {
        print(format_args!("{text}"));
    }
}

/// Announces a problem of the program's code once in this process. The text must not depend on a run or a value.
pub(crate) fn warning_once(text: &str) {
    static ANNOUNCED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    // A replay drops its events, so it must not use up the one warning.
    let is_shown = !has_subscriber() || tracing::enabled!(Level::WARN);
    let is_new = || {
        let mut announced = ANNOUNCED.lock();
        announced.len() < WARNINGS_MAX && announced.insert(text.to_owned())
    };
    if is_shown && is_new() {
        warning(text);
    }
}

/// Announces that the workflow function of a run breaks a rule, for example because it blocks its thread. The text
/// names the run.
pub(crate) fn rule_broken(run: &str, text: &str) {
    if has_subscriber() {
        tracing::warn!(run, "{text}");
    } else {
        print(format_args!("{text}"));
    }
}

/// Announces a problem that an operator has to look at.
pub(crate) fn problem(text: &str) {
    if has_subscriber() {
        tracing::error!("{text}");
    } else {
        print(format_args!("{text}"));
    }
}

pub(crate) fn threads_blocked() {
    warning(
        "steps block all threads of this program, so that no other step can start; move blocking work into tokio::task::spawn_blocking",
    );
}

/// Announces that a node does not accept this worker or one of its messages.
pub(crate) fn refused(refusal: &v1::Refused) {
    let v1::Refused { code, message } = refusal;
    if has_subscriber() {
        tracing::error!(code, "the node refused this worker: {message}");
    } else {
        print(format_args!(
            "the node refused this worker: [{code}] {message}"
        ));
    }
}

/// Waits for a future that needs a node, and announces it if no node can be reached.
pub(crate) async fn while_waiting_for_nodes<T>(
    caller: &Caller,
    waiting: impl Future<Output = T>,
) -> T {
    let mut waiting = pin!(waiting);
    let mut times = AnnouncementTimes::start(SILENT_AFTER);
    loop {
        let check = async {
            sleep(times.left()).await;
            caller.topology().await
        };
        let answer = tokio::select! {
            biased;
            done = &mut waiting => return done,
            answer = check => answer,
        };
        if !times.is_due() {
            continue;
        }
        match answer {
            Err(error) => cluster_unreachable(&error),
            Ok(topology) if times.since.elapsed() >= UNREACHABLE_AFTER => {
                let lacks_leader = topology.leaders.iter().any(|leader| leader.node == 0);
                if lacks_leader || !topology.formed {
                    no_leader(topology.formed);
                }
            }
            Ok(_) => {}
        }
    }
}

fn cluster_unreachable(error: &ClientError) {
    let problem = describe_silence(error);
    if has_subscriber() {
        tracing::warn!(%error, "{problem}; trying again");
    } else {
        print(format_args!("{problem}; trying again: {error}"));
    }
}

/// A cluster that refuses the API key of a worker can be reached.
fn describe_silence(error: &ClientError) -> &'static str {
    match error {
        ClientError::NotAllowed(_) => "the cluster does not accept this worker",
        _ => "no node of the cluster can be reached",
    }
}

fn no_leader(is_formed: bool) {
    let problem = if is_formed {
        "the cluster has no leader, so this worker gets no work; check `holdfast cluster status`"
    } else {
        "the cluster is not formed yet; run `holdfast cluster init`"
    };
    warning(problem);
}

/// Announces that the node at this address does not accept workers, although the cluster names it as the leader.
pub(crate) fn not_connected(address: &str, reason: &str) {
    const REMEDY: &str =
        "check `holdfast cluster status`, and that `advertise.api` is different on each node";
    if has_subscriber() {
        tracing::error!(address, reason, "this worker gets no work; {REMEDY}");
    } else {
        print(format_args!(
            "this worker gets no work: the leader should be at {address}, but {reason}; {REMEDY}"
        ));
    }
}

/// Announces that there is no way to the leader. `detour` says why the attempt through another node has failed.
pub(crate) fn leader_unreachable(address: &str, reason: &str, detour: &str) {
    const REMEDY: &str = "check `holdfast cluster status`, and that the workers or the other nodes reach `advertise.api` of that node";
    if has_subscriber() {
        tracing::error!(
            address,
            reason,
            detour,
            "the address of the leader cannot be reached from here; {REMEDY}"
        );
    } else {
        print(format_args!(
            "the address of the leader, {address}, cannot be reached from here ({reason}), and no other node forwards to it ({detour}); {REMEDY}"
        ));
    }
}

/// Announces that a workflow function cannot continue, if this Advance says so.
pub(crate) fn advance_sent(advance: &v1::Advance) {
    let run = &advance.run;
    if let Some(v1::Diverged { expected, got, .. }) = &advance.diverged {
        quarantined(
            run,
            &format!(
                "its code has changed: the journal has {expected}, and the code requests {got}"
            ),
        );
    }
    if let Some(panic) = &advance.panicked {
        let error = &panic.message;
        if advance.has_had_effect {
            quarantined(run, error);
        } else if has_subscriber() {
            tracing::error!(
                run,
                error,
                "run failed; quarantined after 3 failures in a row"
            );
        } else {
            print_at(
                Level::ERROR,
                format_args!(
                    "run {run} failed, and is quarantined after 3 failures in a row: {error}"
                ),
            );
        }
    }
}

/// Announces something on which a person has to act.
pub(crate) fn error(text: &str) {
    if has_subscriber() {
        tracing::error!("{text}");
    } else {
        print_at(Level::ERROR, format_args!("{text}"));
    }
}

pub(crate) fn paused(run: &str, reason: &str) {
    if has_subscriber() {
        tracing::error!(run, reason, "run paused");
    } else {
        print_at(Level::ERROR, format_args!("run {run} is paused: {reason}"));
    }
}

/// Announces that a run is held until a person resumes it.
pub(crate) fn quarantined(run: &str, reason: &str) {
    if has_subscriber() {
        tracing::error!(run, reason, "run quarantined");
    } else {
        print_at(
            Level::ERROR,
            format_args!("run {run} is quarantined: {reason}"),
        );
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;
    use tracing::{
        Event, Metadata,
        field::{Field, Visit},
        span,
    };

    use super::*;

    /// A subscriber that keeps the fields of each event as text.
    #[derive(Clone, Default)]
    pub(crate) struct EventLog(Arc<Mutex<Vec<String>>>);

    impl EventLog {
        pub(crate) fn events(&self) -> Vec<String> {
            self.0.lock().clone()
        }
    }

    impl tracing::Subscriber for EventLog {
        fn enabled(&self, _: &Metadata<'_>) -> bool {
            true
        }
        fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
            span::Id::from_u64(1)
        }
        fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
        fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
        fn event(&self, event: &Event<'_>) {
            let mut fields = Fields(Vec::new());
            event.record(&mut fields);
            self.0.lock().push(fields.0.join(", "));
        }
        fn enter(&self, _: &span::Id) {}
        fn exit(&self, _: &span::Id) {}
    }

    struct Fields(Vec<String>);

    impl Visit for Fields {
        fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
            self.0.push(format!("{} {value:?}", field.name()));
        }
    }

    /// The events of these notices, in a program with a subscriber.
    pub(crate) fn events_of(notices: impl FnOnce()) -> Vec<String> {
        let log = EventLog::default();
        tracing::subscriber::with_default(log.clone(), notices);
        log.events()
    }

    #[test]
    fn a_quarantined_run_is_announced_with_the_reason() {
        let diverged = v1::Diverged {
            expected: "step charge".to_owned(),
            got: "step refund".to_owned(),
            ..Default::default()
        };
        let advance = v1::Advance {
            run: "order-7".to_owned(),
            diverged: Some(diverged),
            ..Default::default()
        };
        let events = events_of(|| {
            advance_sent(&advance);
            quarantined("order-8", "its worker died 3 times");
        });
        for part in ["run quarantined", "order-7", "step charge", "step refund"] {
            assert!(events[0].contains(part), "{part} is not in: {}", events[0]);
        }
        for part in ["run quarantined", "order-8", "its worker died 3 times"] {
            assert!(events[1].contains(part), "{part} is not in: {}", events[1]);
        }
    }

    #[test]
    fn warnings_and_refusals_of_a_node_are_announced() {
        let refusal = v1::Refused {
            code: "HF5003".to_owned(),
            message: "use an SDK of the same release".to_owned(),
        };
        let events = events_of(|| {
            warning("limit crm has another rate");
            refused(&refusal);
        });
        assert!(events[0].contains("limit crm has another rate"));
        assert!(events[1].contains("HF5003"), "{}", events[1]);
        assert!(events[1].contains("use an SDK of the same release"));
    }

    #[test]
    fn a_worker_that_gets_no_work_says_why_and_what_to_check() {
        let events = events_of(|| {
            not_connected("n1:7100", "the node there names n1:7100");
            no_leader(true);
            leader_unreachable("10.0.0.1:7100", "connection refused", "n2:7100: no answer");
        });
        for part in ["10.0.0.1:7100", "connection refused", "advertise.api"] {
            assert!(events[2].contains(part), "{part} is not in: {}", events[2]);
        }
        for part in ["n1:7100", "no work", "advertise.api"] {
            assert!(events[0].contains(part), "{part} is not in: {}", events[0]);
        }
        assert!(events[1].contains("cluster status"), "{}", events[1]);
    }

    #[test]
    fn a_worker_names_what_it_serves_in_one_line() {
        let workflow = v1::WorkflowRegistration {
            name: "order".to_owned(),
            version: 2,
            ..Default::default()
        };
        let worker = v1::Hello {
            workflows: vec![workflow],
            steps: (0..14).map(|n| format!("s{n}")).collect(),
            ..Default::default()
        };
        assert_eq!(
            names_of(&worker),
            "workflow order@v2; steps s0, s1, s2, s3, s4, s5, s6, s7, s8, s9, s10, s11 and 2 more"
        );
        assert_eq!(names_of(&v1::Hello::default()), "nothing is registered");
        assert_eq!(one_line("a\nb\u{1b}[31m"), "a b [31m");
    }

    #[test]
    fn a_worker_without_the_right_key_is_not_reported_as_one_without_a_network() {
        let refused = ClientError::NotAllowed("[HF4005] the API key was revoked".to_owned());
        assert!(describe_silence(&refused).contains("does not accept"));
        assert!(describe_silence(&ClientError::TimedOut).contains("be reached"));
    }
}
