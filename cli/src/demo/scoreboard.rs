//! The figures of the show, which follow from what the cluster says about its orders before and after each kill.

use std::collections::{BTreeMap, BTreeSet};

use holdfast::{Attribute, RunSummary, Status};
use holdfast_local::shop::Audit as Effects;
use holdfast_node::api::demo::{ShowKill, ShowOrders, ShowTakeover};

use super::order;

const KILLS_MAX: usize = 5;

/// How far an order has come.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    generation: u32,
    packed: i64,
    status: Status,
}

impl Progress {
    /// That of an order whose start was just acknowledged.
    const STARTED: Self = Self {
        generation: 1,
        packed: 0,
        status: Status::Ready,
    };

    pub fn of(run: &RunSummary) -> Self {
        let packed = match run.attributes.get(order::PACKED) {
            Some(Attribute::Number(packed)) => *packed,
            _ => 0,
        };
        Self {
            generation: run.generation,
            packed,
            status: run.status,
        }
    }

    /// It never decreases. A person who restarts an order begins its next generation.
    fn position(self) -> (u32, i64, bool) {
        (self.generation, self.packed, self.status.is_final())
    }
}

/// The progress of orders by their IDs.
pub type Orders = BTreeMap<String, Progress>;

struct Kill {
    number: u64,
    killed: String,
    takeover: Option<ShowTakeover>,
    /// The orders that were open in the first list after the kill.
    open: Option<Orders>,
}

/// What had happened when a list of orders was requested. The list says nothing about later starts and kills.
pub struct Question {
    pub round: u32,
    orders: Vec<String>,
    last_kill: u64,
}

/// A round has the orders from the first start until none is open.
#[derive(Default)]
pub struct Scoreboard {
    round: u32,
    orders: Orders,
    lost: BTreeSet<String>,
    audit: Option<Vec<String>>,
    kills: Vec<Kill>,
    last_kill: u64,
}

impl Scoreboard {
    /// Returns the round of the next orders, which is a new one if the last has been audited.
    pub fn prepare_round(&mut self) -> u32 {
        if self.round == 0 || self.audit.is_some() {
            *self = Self {
                round: self.round + 1,
                last_kill: self.last_kill,
                ..Self::default()
            };
        }
        self.round
    }

    pub fn record_start(&mut self, id: String) {
        self.orders.insert(id, Progress::STARTED);
    }

    pub fn record_kill(&mut self, killed: String) {
        self.last_kill += 1;
        if self.kills.len() == KILLS_MAX {
            self.kills.remove(0);
        }
        let kill = Kill {
            number: self.last_kill,
            killed,
            takeover: None,
            open: (!self.is_watching()).then(Orders::new),
        };
        self.kills.push(kill);
    }

    pub fn record_takeover(&mut self, takeover: ShowTakeover) {
        if let Some(kill) = self.kills.last_mut() {
            kill.takeover = Some(takeover);
        }
    }

    fn is_watching(&self) -> bool {
        !self.orders.is_empty() && self.audit.is_none()
    }

    /// `None` if there is nothing to find out.
    pub fn question(&self) -> Option<Question> {
        self.is_watching().then(|| Question {
            round: self.round,
            orders: self.orders.keys().cloned().collect(),
            last_kill: self.last_kill,
        })
    }

    pub fn record_answer(&mut self, question: Question, listed: &Orders) {
        for id in question.orders {
            match (self.orders.get_mut(&id), listed.get(&id)) {
                (Some(known), Some(now)) if now.position() >= known.position() => *known = *now,
                _ => drop(self.lost.insert(id)),
            }
        }
        let kills = self.kills.iter_mut();
        for kill in kills.filter(|kill| kill.number <= question.last_kill) {
            kill.open.get_or_insert_with(|| {
                let mut open = self.orders.clone();
                open.retain(|_, progress| !progress.status.is_final());
                open
            });
        }
    }

    pub fn open_orders(&self) -> usize {
        let orders = self.orders.iter();
        let open = orders.filter(|(id, now)| !now.status.is_final() && !self.lost.contains(*id));
        open.count()
    }

    /// Whether all orders have ended, and each kill has its figures.
    pub fn needs_audit(&self) -> bool {
        let are_kills_counted = self.kills.iter().all(|kill| kill.open.is_some());
        self.is_watching() && self.open_orders() == 0 && are_kills_counted
    }

    /// Ends the round.
    pub fn audit(&mut self, effects: &Effects) {
        let problems = self.completed().filter_map(|id| {
            let order = effects.orders.get(id);
            let charges = order.map_or(0, |order| order.charge_keys.len());
            (charges != 1).then(|| format!("{id} was charged {charges} times"))
        });
        self.audit = Some(problems.collect());
    }

    fn completed(&self) -> impl Iterator<Item = &String> {
        let orders = self.orders.iter();
        orders.filter_map(|(id, now)| (now.status == Status::Completed).then_some(id))
    }

    pub fn orders(&self) -> Option<ShowOrders> {
        (self.round > 0).then(|| ShowOrders {
            round: self.round,
            started: self.orders.len(),
            completed: self.completed().count(),
            lost: self.lost.len(),
            audit: self.audit.clone(),
        })
    }

    pub fn kills(&self) -> Vec<ShowKill> {
        let kills = self.kills.iter().map(|kill| {
            let open = kill.open.iter().flatten();
            let continued = open.filter(|(id, before)| self.has_continued(id, **before));
            ShowKill {
                killed: kill.killed.clone(),
                takeover: kill.takeover.clone(),
                open: kill.open.as_ref().map(Orders::len),
                continued: continued.count(),
            }
        });
        kills.collect()
    }

    fn has_continued(&self, id: &str, before: Progress) -> bool {
        let is_further =
            |now: &Progress| now.packed > before.packed || now.status == Status::Completed;
        !self.lost.contains(id) && self.orders.get(id).is_some_and(is_further)
    }
}

#[cfg(test)]
mod tests {
    use holdfast_local::shop::OrderEffects;

    use super::*;

    fn started(ids: &[&str]) -> Scoreboard {
        let mut board = Scoreboard::default();
        board.prepare_round();
        for id in ids {
            board.record_start((*id).to_owned());
        }
        board
    }

    fn list(orders: &[(&str, i64, Status)]) -> Orders {
        let orders = orders.iter().map(|&(id, packed, status)| {
            let progress = Progress {
                generation: 1,
                packed,
                status,
            };
            (id.to_owned(), progress)
        });
        orders.collect()
    }

    fn observe(board: &mut Scoreboard, orders: &[(&str, i64, Status)]) {
        board.record_answer(board.question().unwrap(), &list(orders));
    }

    #[test]
    fn an_order_has_continued_only_if_it_gets_further_after_the_kill() {
        use Status::{Cancelled, Completed, Running};
        let mut board = started(&["a", "b", "c"]);
        let before_the_kill = board.question().unwrap();
        board.record_kill("n1".to_owned());
        let early = [("a", 0, Running), ("b", 0, Running), ("c", 5, Running)];
        board.record_answer(before_the_kill, &list(&early));
        assert_eq!(board.kills()[0].open, None);
        let ended = ("c", 6, Completed);
        observe(&mut board, &[("a", 1, Running), ("b", 1, Running), ended]);
        let kill = &board.kills()[0];
        assert_eq!((kill.open, kill.continued), (Some(2), 0));
        observe(&mut board, &[("a", 2, Running), ("b", 1, Cancelled), ended]);
        assert_eq!(board.kills()[0].continued, 1);
    }

    #[test]
    fn an_order_is_lost_if_it_is_missing_or_has_lost_a_step() {
        use Status::Running;
        let mut board = started(&["a", "b"]);
        let question = board.question().unwrap();
        board.record_start("late".to_owned());
        board.record_answer(question, &list(&[("a", 2, Running), ("b", 2, Running)]));
        assert_eq!(board.orders().unwrap().lost, 0);
        observe(&mut board, &[("a", 1, Running), ("late", 0, Running)]);
        assert_eq!(board.orders().unwrap().lost, 2);
    }

    #[test]
    fn the_audit_finds_a_missing_and_a_second_charge_and_ends_the_round() {
        let ids = ["never", "once", "twice"];
        let mut board = started(&ids);
        assert!(!board.needs_audit());
        observe(&mut board, &ids.map(|id| (id, 6, Status::Completed)));
        assert!(board.needs_audit());
        assert_eq!(board.prepare_round(), 1);
        let mut effects = Effects::default();
        for (id, key) in [("once", "k1"), ("twice", "k2"), ("twice", "k3")] {
            let order: &mut OrderEffects = effects.orders.entry(id.to_owned()).or_default();
            order.charge_keys.insert(key.to_owned());
        }
        board.audit(&effects);
        let problems = ["never was charged 0 times", "twice was charged 2 times"];
        assert_eq!(board.orders().unwrap().audit.unwrap(), problems);
        assert_eq!(board.prepare_round(), 2);
        assert_eq!(board.orders().unwrap().started, 0);
    }
}
