//! Failpoints: named moments at which a test can kill, stop, delay or fail this process.
//!
//! They exist with feature `chaos` only. Without it nothing of them is in the binary, not even their names.

/// Every point, with what has happened when a process reaches it. `holdfast serve --list-failpoints` prints this list.
pub const POINTS: [(&str, &str); 22] = [
    (
        "log::before-write",
        "a batch is about to be written to the log",
    ),
    ("log::after-write", "the batch is written, not synced"),
    (
        "log::after-sync",
        "the batch is synced, the watermark not yet updated",
    ),
    (
        "vote::after-write",
        "a vote is durable, the candidate not yet answered",
    ),
    (
        "append::before-reply",
        "a follower has synced entries, the leader is not yet answered",
    ),
    ("apply::before", "an entry is about to be applied"),
    (
        "apply::digest",
        "an entry is applied; with an error, the checksum of the rows is wrong from now on",
    ),
    (
        "apply::before-effects",
        "an entry is applied, the leader task does not know its effects yet",
    ),
    (
        "apply::before-write-out",
        "applied rows are about to be written to the database",
    ),
    (
        "snapshot::before-flush",
        "a snapshot is taken, not all of its rows are on disk",
    ),
    (
        "snapshot::built",
        "a snapshot is built, all of its rows are on disk",
    ),
    (
        "snapshot::received",
        "a snapshot has arrived and is about to be installed",
    ),
    (
        "install::ingested",
        "the rows of a received snapshot are in the database, not yet in use",
    ),
    (
        "install::pointed",
        "the received rows are in use, which is not yet on disk",
    ),
    (
        "install::flushed",
        "the received rows are in use, even after a restart",
    ),
    ("install::dropped", "the previous rows are deleted"),
    (
        "reply::before",
        "the leader has applied a command, its client is not yet answered",
    ),
    (
        "lead::before-claim",
        "this node was elected and has not yet proposed its claim",
    ),
    (
        "lead::after-claim",
        "this node has applied its claim and done nothing else",
    ),
    (
        "lead::before-jump",
        "this node is about to decide whether the group clock jumps",
    ),
    (
        "lead::before-reload",
        "this node is about to read the rows from which it knows what to do as the leader",
    ),
    (
        "grant::before-send",
        "a grant is committed, not yet sent to its worker",
    ),
];

#[cfg(feature = "chaos")]
pub use enabled::{arm, follow, on_reach, reach, reach_at, times_reached};

#[cfg(not(feature = "chaos"))]
pub use disabled::{reach, reach_at};

#[cfg(not(feature = "chaos"))]
#[allow(
    clippy::inline_always,
    reason = "the names of the points must not be in the binary"
)]
mod disabled {
    use std::path::Path;

    use crate::error::StorageFault;

    #[inline(always)]
    pub fn reach(_: &'static str) {}

    #[inline(always)]
    pub fn reach_at(_: &'static str, _: &Path) -> Result<(), StorageFault> {
        Ok(())
    }
}

#[cfg(feature = "chaos")]
mod enabled {
    use std::collections::BTreeMap;
    use std::path::{Path, PathBuf};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    use parking_lot::Mutex;

    use super::POINTS;
    use crate::error::StorageFault;

    const READ_FILE_EVERY: Duration = Duration::from_millis(20);
    const SLEEP_MAX: Duration = Duration::from_mins(1);

    /// Whether anything is armed or hooked: with nothing to do, a point costs one relaxed load.
    static IS_ACTIVE: AtomicBool = AtomicBool::new(false);
    static STATE: Mutex<State> = Mutex::new(State {
        armed: BTreeMap::new(),
        hooks: Vec::new(),
    });

    type Hook = Arc<dyn Fn(&'static str) + Send + Sync>;

    struct State {
        armed: BTreeMap<&'static str, Armed>,
        /// Each with the folder in which it is called.
        hooks: Vec<(PathBuf, Hook)>,
    }

    impl State {
        fn update_is_active(&self) {
            let is_active = !self.armed.is_empty() || !self.hooks.is_empty();
            IS_ACTIVE.store(is_active, Ordering::Relaxed);
        }
    }

    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    enum Action {
        /// The process ends, as by SIGKILL.
        Kill,
        Panic,
        /// The operation fails, at points that `reach_at` reaches.
        Error,
        Sleep(Duration),
    }

    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    struct Armed {
        action: Action,
        /// The only time at which the point acts, counted from 1. `None`: it acts every time.
        nth: Option<u64>,
        reached: u64,
    }

    /// Replaces what is armed by `spec`: `NAME=ACTION[@NTH]`, separated by `;` or
    /// newlines. Actions are `kill`, `panic`, `error` and `sleep(MS)`. With `@3` a point
    /// acts only when it is reached for the third time. An empty text disarms all points.
    ///
    /// # Errors
    /// The text cannot be read. What was armed before stays armed.
    pub fn arm(spec: &str) -> Result<(), String> {
        let parts = spec.split([';', '\n']).map(str::trim);
        let parts = parts.filter(|part| !part.is_empty() && !part.starts_with('#'));
        let armed = parts.map(parse).collect::<Result<_, _>>()?;
        let mut state = STATE.lock();
        state.armed = armed;
        state.update_is_active();
        Ok(())
    }

    fn parse(part: &str) -> Result<(&'static str, Armed), String> {
        let invalid = |why: &str| format!("failpoint {part:?}: {why}");
        let (name, rest) = part
            .split_once('=')
            .ok_or_else(|| invalid("expected NAME=ACTION"))?;
        let known = POINTS.iter().find(|(known, _)| *known == name.trim());
        let (name, _) =
            known.ok_or_else(|| invalid("no such point; --list-failpoints lists them"))?;
        let (action, nth) = match rest.split_once('@') {
            None => (rest, None),
            Some((action, nth)) => {
                let nth = nth.trim().parse::<u64>().ok().filter(|nth| *nth > 0);
                let nth = nth.ok_or_else(|| invalid("expected a number from 1 after @"))?;
                (action, Some(nth))
            }
        };
        let action = parse_action(action.trim())
            .ok_or_else(|| invalid("expected kill, panic, error or sleep(MS)"))?;
        let armed = Armed {
            action,
            nth,
            reached: 0,
        };
        Ok((*name, armed))
    }

    fn parse_action(action: &str) -> Option<Action> {
        Some(match action {
            "kill" => Action::Kill,
            "panic" => Action::Panic,
            "error" => Action::Error,
            other => {
                let ms = other.strip_prefix("sleep(")?.strip_suffix(')')?;
                let ms = ms.trim().parse().ok()?;
                Action::Sleep(Duration::from_millis(ms).min(SLEEP_MAX))
            }
        })
    }

    /// Arms what `file` contains, now and whenever it changes. A missing file counts as an empty one.
    ///
    /// # Errors
    /// The system could not start a thread.
    pub fn follow(file: PathBuf) -> std::io::Result<()> {
        let mut last = String::new();
        let read_again = move || loop {
            let text = std::fs::read_to_string(&file).unwrap_or_default();
            if text != last {
                match arm(&text) {
                    Ok(()) => tracing::warn!(armed = text.trim(), "failpoints changed"),
                    Err(why) => tracing::error!(%why, "failpoints not changed"),
                }
                last = text;
            }
            std::thread::sleep(READ_FILE_EVERY);
        };
        let thread = std::thread::Builder::new().name("failpoints".to_owned());
        thread.spawn(read_again).map(drop)
    }

    /// Calls `hook` with each point that a database inside `folder` reaches.
    pub fn on_reach(folder: &Path, hook: impl Fn(&'static str) + Send + Sync + 'static) {
        let mut state = STATE.lock();
        state.hooks.push((folder.to_owned(), Arc::new(hook)));
        state.update_is_active();
    }

    /// Marks a point in the code.
    pub fn reach(point: &'static str) {
        let _nothing_to_fail = act(point);
    }

    /// Marks a point at which the database in `folder` can be made to fail.
    ///
    /// # Errors
    /// The point is armed with `error`.
    pub fn reach_at(point: &'static str, folder: &Path) -> Result<(), StorageFault> {
        for hook in hooks_in(folder) {
            hook(point);
        }
        if act(point) {
            return Err(StorageFault::io("failpoint", point));
        }
        Ok(())
    }

    fn hooks_in(folder: &Path) -> Vec<Hook> {
        if !IS_ACTIVE.load(Ordering::Relaxed) {
            return Vec::new();
        }
        let state = STATE.lock();
        let hooks = state.hooks.iter();
        let hooks = hooks.filter(|(outer, _)| folder.starts_with(outer));
        hooks.map(|(_, hook)| Arc::clone(hook)).collect()
    }

    /// Does what `point` is armed with, and returns whether the caller has to fail.
    fn act(point: &'static str) -> bool {
        if !IS_ACTIVE.load(Ordering::Relaxed) {
            return false;
        }
        let Some(action) = next_action(point) else {
            return false;
        };
        tracing::warn!(point, ?action, "failpoint");
        match action {
            Action::Kill => {
                holdfast_proto::stderr::flush();
                let this = rustix::process::getpid();
                // If the system refuses SIGKILL to ourselves, an abort ends the process as suddenly.
                let _ = rustix::process::kill_process(this, rustix::process::Signal::KILL);
                std::process::abort();
            }
            Action::Panic => panic!("failpoint {point}"),
            Action::Error => true,
            Action::Sleep(time) => {
                std::thread::sleep(time);
                false
            }
        }
    }

    fn next_action(point: &'static str) -> Option<Action> {
        let mut state = STATE.lock();
        let armed = state.armed.get_mut(point)?;
        armed.reached += 1;
        let acts = armed.nth.is_none_or(|nth| nth == armed.reached);
        acts.then_some(armed.action)
    }

    /// How often a point has been reached since it was armed.
    pub fn times_reached(point: &str) -> u64 {
        let state = STATE.lock();
        state.armed.get(point).map_or(0, |armed| armed.reached)
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        #[test]
        fn a_point_acts_the_nth_time_it_is_reached_and_other_points_do_not() {
            arm("apply::before=error@2; log::after-sync = sleep(1)\n# a comment\n").unwrap();
            let failed: Vec<bool> = (0..4).map(|_| act("apply::before")).collect();
            assert_eq!(failed, [false, true, false, false]);
            assert!(!act("log::after-sync") && !act("reply::before"));
            arm("").unwrap();
            assert!(!IS_ACTIVE.load(Ordering::Relaxed) && !act("apply::before"));
        }

        #[test]
        fn an_invalid_text_is_refused_with_the_reason() {
            for (spec, why) in [
                ("nowhere=kill", "no such point"),
                ("apply::before", "NAME=ACTION"),
                ("apply::before=nap", "kill, panic, error"),
                ("apply::before=kill@0", "a number from 1"),
            ] {
                let error = parse(spec).unwrap_err();
                assert!(error.contains(why), "{error}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::POINTS;

    /// The points that the sources in `folder` reach.
    fn points_in(folder: &Path, points: &mut BTreeSet<String>) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                points_in(&path, points);
                continue;
            }
            let source = std::fs::read_to_string(&path).unwrap();
            for call in ["failpoints::reach(\"", "failpoints::reach_at(\""] {
                let names = source.split(call).skip(1);
                points.extend(names.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())));
            }
        }
    }

    #[test]
    fn the_list_has_exactly_the_points_that_the_code_reaches() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut reached = BTreeSet::new();
        points_in(&root.join("src"), &mut reached);
        points_in(&root.join("../node/src"), &mut reached);
        let listed: BTreeSet<String> = POINTS.iter().map(|(name, _)| (*name).to_owned()).collect();
        assert_eq!(reached, listed);
    }
}
