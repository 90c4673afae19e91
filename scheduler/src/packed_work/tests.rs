//! Compares `PackedWork` with a `BTreeMap`, and counts its memory.

use std::collections::BTreeMap;

use super::*;
use crate::{ids::RunId, test_dice::Dice, time::Timestamp};

#[test]
fn packed_work_stays_a_sorted_map_whatever_is_inserted_and_removed() {
    for ranks in [1, 3, 1_000] {
        let mut dice = Dice(ranks.into());
        let mut packed = PackedWork::default();
        let mut model = BTreeMap::<(u32, Work), u32>::new();
        for round in 0..8_000 {
            let (rank, work) = (dice.below(ranks), dice.work());
            let key = (rank, work.clone());
            assert_eq!(packed.get(rank, &work), model.get(&key));
            let next = model.range(&key..).next().map(|(key, _)| key.clone());
            let found = packed.iter_from(rank, &work).next();
            assert_eq!(found.map(|(rank, work, _)| (rank, work)), next);

            let inserts_percent = if round < 4_000 { 80 } else { 10 };
            if dice.below(100) < inserts_percent {
                assert_eq!(packed.insert(rank, &work, round), model.insert(key, round));
            } else if dice.below(4) == 0 {
                assert_eq!(packed.pop_first(), model.pop_first().map(|(key, _)| key));
            } else {
                let (rank, work) = next.unwrap_or(key);
                assert_eq!(packed.remove(rank, &work), model.remove(&(rank, work)));
            }
            assert_eq!(packed.len(), model.len());
            if round % 500 == 0 {
                let all = packed
                    .iter()
                    .map(|(rank, work, value)| ((rank, work), *value));
                assert!(all.eq(model.clone()), "{ranks} ranks, round {round}");
            }
        }
        assert!(model.len() < 100, "most were removed again");
    }
}

#[test]
fn a_run_takes_no_memory_for_the_prefix_of_its_id_and_none_after_it_has_left() {
    const RUNS: usize = 10_000;
    let run = |number| Work::Run(RunId::from_stored(&format!("monthly-invoice-{number:05}")));
    let memory_bytes = |packed: &PackedWork<Timestamp, ()>| -> usize {
        packed.chunks.iter().map(Chunk::memory_bytes).sum()
    };
    let mut packed = PackedWork::default();
    for number in (0..RUNS).map(|number| number * 7_919 % RUNS) {
        packed.insert(Timestamp(0), &run(number), ());
    }
    let bytes = memory_bytes(&packed);
    assert!(bytes < RUNS * 26, "{bytes} bytes");

    for number in (0..RUNS).filter(|number| number % 100 > 0) {
        packed.remove(Timestamp(0), &run(number));
    }
    let bytes = memory_bytes(&packed);
    assert!(bytes < 100 * 50, "{bytes} bytes for the 100 that are left");
}
