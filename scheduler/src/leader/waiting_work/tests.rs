//! Compares the order of `WaitingWork` with that of a plain list.

use super::*;
use crate::test_dice::Dice;

/// Searches all work for the next one.
#[derive(Default)]
struct Model {
    work: Vec<(Work, ReadyWork)>,
    lane_turns: BTreeMap<(Needs, LaneKey), u64>,
    turns: Turns,
}

fn lane_of(class: &WorkClass) -> (Needs, LaneKey) {
    (class.needs.clone(), LaneKey::of(class))
}

impl Model {
    fn add(&mut self, work: Work, ready: ReadyWork) {
        let turn = self.lane_turns.entry(lane_of(&ready.class));
        turn.or_insert_with_key(|(_, key)| self.turns.open_lane(key));
        self.work.push((work, ready));
    }

    fn remove(&mut self, position: usize) -> (Work, ReadyWork) {
        let (work, ready) = self.work.swap_remove(position);
        let lane = lane_of(&ready.class);
        if self
            .work
            .iter()
            .all(|(_, other)| lane_of(&other.class) != lane)
        {
            self.lane_turns.remove(&lane);
            self.turns.close_lane(&LaneKey::of(&ready.class));
        }
        (work, ready)
    }

    fn next(&self, needs: &Needs) -> Option<usize> {
        let all = self.work.iter().enumerate();
        let served = all.filter(|(_, (_, ready))| ready.class.needs == *needs);
        let next = served.min_by_key(|&(_, (work, ReadyWork { since, class }))| {
            let turn = self.lane_turns[&lane_of(class)];
            (Reverse(class.priority), turn, class.stage, since, work)
        });
        next.map(|(position, _)| position)
    }

    fn end_turn(&mut self, class: &WorkClass) {
        let turn = self.turns.serve(&LaneKey::of(class));
        self.lane_turns.insert(lane_of(class), turn);
    }
}

/// Half of all work has the same class, so that its lane needs several chunks.
fn random_class(dice: &mut Dice) -> WorkClass {
    let usual = WorkClass::new(Name::from_stored("order"), Needs::Session(SessionId(0)));
    if dice.below(2) == 0 {
        return usual;
    }
    WorkClass {
        needs: Needs::Session(SessionId(dice.below(2).into())),
        priority: Priority(dice.below(2).cast_signed()),
        tenant: Some(Tenant::from_stored(&dice.below(3).to_string())),
        stage: [Stage::Begun, Stage::NewChild, Stage::New][dice.below(3) as usize],
        ..usual
    }
}

#[test]
fn each_queue_grants_by_priority_and_then_by_turn_stage_age_and_id() {
    for seed in 0..3 {
        let mut dice = Dice(seed);
        let (mut waiting, mut model) = (WaitingWork::default(), Model::default());
        for round in 0..1_800 {
            let (work, class) = (dice.work(), random_class(&mut dice));
            let adds_percent = if round < 900 { 80 } else { 10 };
            if let Some(position) = model.work.iter().position(|(other, _)| *other == work) {
                let (work, ready) = model.remove(position);
                waiting.remove(&work, &ready);
            } else if dice.below(100) < adds_percent {
                let ready = class.ready_since(Timestamp(dice.below(20).into()));
                waiting.add(work.clone(), &ready);
                waiting.add(work.clone(), &ready); // a repeat changes nothing
                model.add(work, ready);
            } else if let Some(position) = model.next(&class.needs) {
                let (work, ready) = model.work[position].clone();
                let head = waiting.queues(&class.needs).find_map(Queue::first);
                assert_eq!(head.unwrap().work, work, "seed {seed}, round {round}");
                waiting.end_turn(&ready.class, &[class.needs].into());
                waiting.remove(&work, &ready);
                model.end_turn(&ready.class);
                model.remove(position);
            }
            let count: usize = waiting.totals().map(|(_, count, _)| count).sum();
            assert_eq!(count, model.work.len());
            let oldest = waiting.totals().map(|(.., oldest)| oldest).min();
            assert_eq!(
                oldest,
                model.work.iter().map(|(_, ready)| ready.since).min()
            );
        }
    }
}
