//! The runs that were started for later, among those that only sleep.

use std::collections::BTreeSet;

use holdfast_scheduler::{
    time::Timestamp,
    views::{Reader, upcoming_runs},
};

use super::{failed_attempts::request, *};

/// The IDs of each page, if a page has two runs and checks three deadlines.
fn pages(story: &Story, reader: &Reader) -> Vec<String> {
    let (mut pages, mut after) = (Vec::new(), Some((Timestamp(0), RunId::from_stored(""))));
    while let Some((time, run)) = after {
        let deadlines: Vec<_> = story.indexes.deadlines.after(time, &run).take(3).collect();
        let has_more = deadlines.len() == 3;
        let page = upcoming_runs(&story.rows, reader, deadlines, has_more, 2).unwrap();
        let ids: Vec<_> = page.items.iter().map(|((_, id), _)| id.as_str()).collect();
        pages.push(ids.join(" "));
        after = page.end;
    }
    pages
}

#[test]
fn delayed_runs_are_listed_by_their_start_however_many_timers_lie_between() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    for (id, delay_ms) in [("late", 9_000), ("b", 1_000), ("a", 1_000), ("c", 1_000)] {
        let at = Some(story.now.after(Millis(delay_ms)));
        story.send(ClientCommand::Start(Start {
            at,
            ..start(id, "1")
        }));
    }
    for number in 0..5 {
        let id = story.start(&format!("sleeper-{number}"));
        request(&mut story, &id, worker, vec![sleep(5_000)]);
    }
    assert_eq!(pages(&story, &Reader::default()), ["a b", "c", "", "late"]);
    let of_other_team = Reader {
        workflows: Some(BTreeSet::from([name("invoice")])),
        hides_quotes: false,
    };
    assert_eq!(pages(&story, &of_other_team), [""]);
}
