//! Makes a case from a seed.
//!
//! Each seed switches about half of the constructs off, so that the others meet often.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use crate::case::{Case, Event, Fault, Flag, Kind, Label, Moment, Op};

/// A request goes only to a later entity than those that wait for its sender, so that no program waits for itself.
pub const ENTITIES: [&str; 3] = ["a", "b", "c"];
const STEPS: [&str; 3] = ["wire", "wire", "mail"];
const DEPTH_MAX: u32 = 3;
const OPERATIONS_MAX: Label = 14;
/// The share of operations that are crowds. One takes as long as hundreds of other cases.
const CROWDS: f64 = 0.0003;

const KINDS: [Kind; 17] = [
    Kind::Map,
    Kind::Child,
    Kind::Detach,
    Kind::Start,
    Kind::Request,
    Kind::Send,
    Kind::Fold,
    Kind::Undo,
    Kind::Catch,
    Kind::Parallel,
    Kind::Race,
    Kind::IfOdd,
    Kind::Sleep,
    Kind::Signal,
    Kind::Fail,
    Kind::Bug,
    Kind::BadReply,
];
const FLAGS: [Flag; 10] = [
    Flag::Undo,
    Flag::AtMostOnce,
    Flag::Pause,
    Flag::Probe,
    Flag::KeyName,
    Flag::Inline,
    Flag::Stamp,
    Flag::Retry,
    Flag::OwnId,
    Flag::Timeout,
];
const FAULTS: [Fault; 5] = [
    Fault::Declined,
    Fault::Down,
    Fault::Lost,
    Fault::DownOnce,
    Fault::LostOnce,
];

/// Where an operation stands.
#[derive(Clone, Copy, Default)]
struct Scope {
    depth: u32,
    is_handler: bool,
    /// The first entity that may get a request from here.
    free_entity: usize,
    /// Whether it is directly in the script of its run, where a fold can continue.
    is_top: bool,
    /// A mark also covers what other branches do, so their receipts would be wrong.
    is_parallel: bool,
}

struct Generator {
    dice: StdRng,
    kinds: Vec<Kind>,
    flags: Vec<Flag>,
    last_label: Label,
}

pub fn generate(seed: u64) -> Case {
    let mut generator = Generator {
        dice: StdRng::seed_from_u64(seed),
        kinds: Vec::new(),
        flags: Vec::new(),
        last_label: 0,
    };
    generator.kinds = generator.half_of(&KINDS);
    generator.flags = generator.half_of(&FLAGS);
    let mut case = Case {
        order: generator.dice.random_range(0..1_000),
        faults: BTreeMap::new(),
        history: Vec::new(),
    };
    for _ in 0..generator.dice.random_range(1..=3) {
        let root = Event::Client(generator.root());
        case.history.push(generator.moment(root));
    }
    generator.add_faults(&mut case);
    generator.add_events(&mut case);
    generator.add_changes_of_type(&mut case);
    case
}

impl Generator {
    fn half_of<T: Clone>(&mut self, all: &[T]) -> Vec<T> {
        let kept = all.iter().filter(|_| self.dice.random_bool(0.5));
        kept.cloned().collect()
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        all.choose(&mut self.dice).cloned()
    }

    fn moment(&mut self, event: Event) -> Moment {
        let after = self.dice.random_range(0..5);
        let is_early = self.dice.random_bool(match event {
            Event::Client(_) | Event::Operate => 0.3,
            _ => 0.8,
        });
        Moment {
            after: is_early.then_some(after),
            event,
        }
    }

    /// A send of a client would be a request that it does not wait for, so a run makes it.
    fn root(&mut self) -> Op {
        let place = Scope::default();
        match self.dice.random_range(0..3) {
            0 => self.op(Kind::Start, place),
            1 => Op {
                with: Vec::new(),
                ..self.op(Kind::Request, place)
            },
            _ => Op {
                scripts: vec![vec![self.op(Kind::Send, place)]],
                ..self.plain(Kind::Start)
            },
        }
    }

    fn plain(&mut self, op: Kind) -> Op {
        self.last_label += 1;
        Op {
            op,
            label: self.last_label,
            name: String::new(),
            with: Vec::new(),
            scripts: Vec::new(),
        }
    }

    fn script(&mut self, place: Scope) -> Vec<Op> {
        let length_max = if place.depth <= 1 { 4 } else { 2 };
        let length = self.dice.random_range(1..=length_max);
        (0..length).map(|_| self.any_op(place)).collect()
    }

    fn any_op(&mut self, place: Scope) -> Op {
        let has_room = place.depth < DEPTH_MAX && self.last_label < OPERATIONS_MAX;
        let fits = |kind: &Kind| match kind {
            Kind::Pay | Kind::Sleep | Kind::Fail => true,
            Kind::Bug | Kind::BadReply => place.is_handler,
            Kind::Signal => !place.is_handler,
            Kind::Fold => !place.is_handler && place.is_top,
            Kind::Start | Kind::IfOdd => has_room && place.is_handler,
            Kind::Request => has_room && place.free_entity < ENTITIES.len(),
            Kind::Undo => has_room && !place.is_parallel,
            Kind::Map
            | Kind::Child
            | Kind::Detach
            | Kind::Send
            | Kind::Catch
            | Kind::Parallel
            | Kind::Race
            | Kind::Crowd => has_room,
        };
        if fits(&Kind::Crowd) && self.dice.random_bool(CROWDS) {
            return self.op(Kind::Crowd, place);
        }
        let kinds: Vec<Kind> = self.kinds.iter().copied().filter(fits).collect();
        let kind = self.pick(&kinds).filter(|_| self.dice.random_bool(0.55));
        self.op(kind.unwrap_or(Kind::Pay), place)
    }

    fn flags(&mut self, possible: &[Flag]) -> Vec<Flag> {
        let enabled = possible.iter().filter(|flag| self.flags.contains(flag));
        let chosen = enabled.filter(|_| self.dice.random_bool(0.35));
        chosen.copied().collect()
    }

    fn op(&mut self, kind: Kind, place: Scope) -> Op {
        let mut op = self.plain(kind);
        let inner = Scope {
            depth: place.depth + 1,
            is_top: false,
            ..place
        };
        let branch = Scope {
            is_parallel: true,
            ..inner
        };
        let own_run = Scope {
            depth: inner.depth,
            is_top: true,
            ..Scope::default()
        };
        match kind {
            Kind::Pay => self.fill_payment(&mut op),
            Kind::Map => self.fill_map(&mut op),
            Kind::Child => {
                op.with = self.flags(&[Flag::Stamp, Flag::Retry, Flag::OwnId, Flag::Timeout]);
                let free_entity = place.free_entity;
                op.scripts = vec![self.script(Scope {
                    free_entity,
                    ..own_run
                })];
            }
            Kind::Detach => {
                op.with = self.flags(&[Flag::Stamp, Flag::OwnId]);
                op.scripts = vec![self.script(own_run)];
            }
            Kind::Start => op.scripts = vec![self.script(own_run)],
            Kind::Request | Kind::Send => self.fill_message(&mut op, inner),
            Kind::Undo | Kind::IfOdd => op.scripts = vec![self.script(inner)],
            Kind::Catch => op.scripts = vec![self.script(inner), self.script(inner)],
            Kind::Parallel | Kind::Race => {
                op.scripts = vec![self.script(branch), self.script(branch)];
            }
            Kind::Crowd => op.scripts = vec![self.script(branch)],
            Kind::Fold | Kind::Sleep | Kind::Signal | Kind::Fail | Kind::Bug | Kind::BadReply => {}
        }
        op
    }

    fn fill_payment(&mut self, op: &mut Op) {
        op.name = self.pick(&STEPS).unwrap_or_default().to_owned();
        op.with = self.flags(&FLAGS[..7]);
        if op.has(Flag::Inline) {
            "note".clone_into(&mut op.name);
            op.with
                .retain(|flag| !matches!(flag, Flag::Undo | Flag::Probe | Flag::Stamp));
        }
        if op.has(Flag::AtMostOnce) {
            op.with.retain(|flag| *flag != Flag::Probe);
        }
    }

    fn fill_map(&mut self, op: &mut Op) {
        op.name = self.pick(&STEPS).unwrap_or_default().to_owned();
        op.with = self.flags(&[Flag::Stamp]);
        let count = self.dice.random_range(1..=3);
        let with = self.flags(&[Flag::Undo, Flag::AtMostOnce]);
        let item = |_| Op {
            with: with.clone(),
            ..self.plain(Kind::Pay)
        };
        op.scripts = vec![(0..count).map(item).collect()];
    }

    fn fill_message(&mut self, op: &mut Op, place: Scope) {
        let (first, possible): (usize, &[Flag]) = if op.op == Kind::Send {
            (0, &[Flag::KeyName])
        } else {
            let flags = &[Flag::Undo, Flag::KeyName, Flag::Stamp, Flag::Timeout];
            (place.free_entity, flags)
        };
        // Most programs use the first entity, so that its state changes between two tries.
        let entity = (first + usize::from(self.dice.random_bool(0.2))).min(ENTITIES.len() - 1);
        ENTITIES[entity].clone_into(&mut op.name);
        op.with = self.flags(possible);
        let mut script = self.script(Scope {
            depth: place.depth,
            is_handler: true,
            free_entity: entity + 1,
            ..Scope::default()
        });
        if op.has(Flag::Undo) && place.depth > 1 {
            // The undo takes back only the booking, so the handler does nothing else.
            script.retain(|op| matches!(op.op, Kind::Sleep | Kind::Fail | Kind::Bug));
        }
        op.scripts = vec![script];
    }

    fn add_faults(&mut self, case: &mut Case) {
        let faults = self.half_of(&FAULTS);
        let payments = case.ops().filter(|op| op.op == Kind::Pay);
        let labels: Vec<Label> = payments.map(|op| op.label).collect();
        for label in labels {
            if let Some(fault) = self.pick(&faults).filter(|_| self.dice.random_bool(0.3)) {
                case.faults.insert(label, fault);
            }
        }
    }

    fn add_changes_of_type(&mut self, case: &mut Case) {
        for _ in 0..self.pick(&[0, 0, 0, 0, 1, 1, 2]).unwrap_or_default() {
            let position = self.dice.random_range(1..=case.history.len());
            let moment = self.moment(Event::ChangeType);
            case.history.insert(position, moment);
        }
    }

    fn add_events(&mut self, case: &mut Case) {
        let starts = case.roots().filter(|root| root.op == Kind::Start);
        let starts: Vec<Label> = starts.map(|root| root.label).collect();
        let commit = self.dice.random_range(1..=6);
        let entity = self.pick(&ENTITIES[..2]).unwrap_or_default().to_owned();
        let mut possible = vec![
            Event::Crash,
            Event::CrashBefore(commit),
            Event::CrashAfter(commit),
            Event::RollBack,
            Event::TerminateEntity(entity),
            Event::Idle,
            Event::Operate,
        ];
        possible.extend(self.pick(&starts).map(Event::Cancel));
        possible.extend(self.pick(&starts).map(Event::Terminate));
        for _ in 0..self.dice.random_range(0..=3) {
            let event = self.pick(&possible).expect("the list is not empty");
            let position = self.dice.random_range(1..=case.history.len());
            case.history.insert(position, self.moment(event));
        }
        let has_bug = case
            .ops()
            .any(|op| matches!(op.op, Kind::Bug | Kind::BadReply));
        if has_bug {
            let position = usize::from(self.dice.random_bool(0.2));
            case.history.insert(position, self.moment(Event::DeployBug));
        }
    }
}
