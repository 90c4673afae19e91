//! `Case`: a history with the programs that it starts.
//!
//! Its JSON is what interpreters get, and how a case is saved.

use std::{collections::BTreeMap, fmt, fs, path::Path};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

/// Names an operation. Programs have no loops, so each label stands for one effect, one booking or one run.
pub type Label = i32;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Case {
    /// Decides which of the waiting steps and timers ends next.
    pub order: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<Label, Fault>,
    pub history: Vec<Moment>,
}

/// How the bank answers the step with a label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// A terminal error without an effect, until the fix.
    Declined,
    /// An error without an effect, until the fix.
    Down,
    /// An error after the effect, until the fix.
    Lost,
    DownOnce,
    LostOnce,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Moment {
    /// How many steps and timers end before the event. `None` waits for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<u32>,
    pub event: Event,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// A client starts a run, or sends a request.
    Client(Op),
    Crash,
    /// The worker dies at a commit, counted from the next one.
    CrashBefore(usize),
    CrashAfter(usize),
    /// Deploys the version of the entity in which `bug` and `bad_reply` strike.
    DeployBug,
    RollBack,
    /// Restarts the worker with a type of `Job` that has the field `note`, or that has lost it again.
    ChangeType,
    Cancel(Label),
    Terminate(Label),
    TerminateEntity(String),
    /// A day passes, which ends all idle entities.
    Idle,
    /// The operator follows the advice of the product, although nothing is fixed yet.
    Operate,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Op {
    pub op: Kind,
    pub label: Label,
    /// The step of a payment or a map, or the entity of a request.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with: Vec<Flag>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scripts: Vec<Vec<Op>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A step that calls the bank.
    Pay,
    /// Its script has the payments that are its items. They all have the same flags.
    Map,
    Child,
    Detach,
    Start,
    Request,
    Send,
    Fold,
    /// Runs its script, and undoes it.
    Undo,
    /// Runs its second script if the first one fails.
    Catch,
    Parallel,
    Race,
    /// Runs its script beside more steps than a run can have open, so that its operations wait for room.
    Crowd,
    /// Runs its script if the entity has an odd number of bookings.
    IfOdd,
    Sleep,
    Signal,
    /// Fails with the code `DECIDED`.
    Fail,
    Bug,
    /// Makes the reply of the handler too large.
    BadReply,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Flag {
    Undo,
    /// The bank ignores the key of such a payment.
    AtMostOnce,
    /// The step pauses its run after its last attempt.
    Pause,
    Probe,
    KeyName,
    Inline,
    /// The input has a random value, which differs in each try.
    Stamp,
    Retry,
    OwnId,
    Timeout,
}

/// The input of each step, run and request.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Job {
    pub label: Label,
    pub stamp: String,
    pub script: Vec<Op>,
    /// Stands for a new field with a default. Code from before its deploy does not write it.
    #[serde(default = "default_note", skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

pub fn default_note() -> Option<String> {
    Some("no note".to_owned())
}

impl Op {
    pub fn has(&self, flag: Flag) -> bool {
        self.with.contains(&flag)
    }

    pub fn script(&self) -> &[Op] {
        self.scripts.first().map_or(&[], Vec::as_slice)
    }

    pub fn is_message(&self) -> bool {
        matches!(self.op, Kind::Request | Kind::Send)
    }

    /// Whether its script is that of another run or request.
    pub fn is_unit(&self) -> bool {
        self.is_message() || matches!(self.op, Kind::Child | Kind::Detach | Kind::Start)
    }

    /// This operation, and all inside of it.
    pub fn all(&self) -> Vec<&Op> {
        let inner = self.scripts.iter().flatten().flat_map(Op::all);
        std::iter::once(self).chain(inner).collect()
    }

    /// The operations from this one down to the one with this label.
    fn path_to(&self, label: Label) -> Option<Vec<&Op>> {
        let mut path = if self.label == label {
            Vec::new()
        } else {
            let mut inner = self.scripts.iter().flatten();
            inner.find_map(|op| op.path_to(label))?
        };
        path.insert(0, self);
        Some(path)
    }
}

impl Case {
    pub fn read(file: &Path) -> Result<Self> {
        let name = file.display();
        let text = fs::read_to_string(file).with_context(|| format!("cannot read {name}"))?;
        serde_json::from_str(&text).with_context(|| format!("{name} is no case"))
    }

    /// What clients start or send.
    pub fn roots(&self) -> impl Iterator<Item = &Op> {
        self.history
            .iter()
            .filter_map(|moment| match &moment.event {
                Event::Client(op) => Some(op),
                _ => None,
            })
    }

    pub fn ops(&self) -> impl Iterator<Item = &Op> {
        self.roots().flat_map(Op::all)
    }

    pub fn changes_type(&self) -> bool {
        let mut history = self.history.iter();
        history.any(|moment| moment.event == Event::ChangeType)
    }

    /// The operations from a root down to the one with this label.
    pub fn path_to(&self, label: Label) -> Vec<&Op> {
        let path = self.roots().find_map(|root| root.path_to(label));
        path.unwrap_or_default()
    }

    pub fn op(&self, label: Label) -> Option<&Op> {
        self.path_to(label).pop()
    }
}

/// The name that a variant has in JSON.
fn word(variant: &impl Serialize) -> String {
    let json = serde_json::to_string(variant).expect("a case can be written");
    json.replace(['"', '{', '}'], "").replace(':', " ")
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", word(&self.op), self.label)?;
        let name = Some(self.name.clone()).filter(|name| !name.is_empty());
        let details: Vec<String> = name.into_iter().chain(self.with.iter().map(word)).collect();
        if !details.is_empty() {
            write!(f, "({})", details.join(", "))?;
        }
        for script in &self.scripts {
            let ops: Vec<String> = script.iter().map(Op::to_string).collect();
            write!(f, " [{}]", ops.join("; "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (label, fault) in &self.faults {
            writeln!(f, "  #{label} is {}", word(fault))?;
        }
        for Moment { after, event } in &self.history {
            let after = after.map_or(String::new(), |moves| format!("after {moves}: "));
            match event {
                Event::Client(op) => writeln!(f, "  {after}{op}")?,
                other => writeln!(f, "  {after}{}", word(other))?,
            }
        }
        Ok(())
    }
}
