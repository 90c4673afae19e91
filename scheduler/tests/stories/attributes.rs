//! Attributes of runs, and lists of the runs that have them.

use holdfast_scheduler::{
    entry::*,
    ids::*,
    levels,
    reply::*,
    rows::{Key, NewestFirst},
    time::Timestamp,
    values::attribute::Attribute,
    views::{self, Filter},
};

use crate::story::*;

fn ada() -> Attribute {
    Attribute::text("ada").unwrap()
}

fn set(attribute: &str, value: Attribute) -> OperationKind {
    let name = name(attribute);
    OperationKind::SetAttribute { name, value }
}

fn start_with(story: &mut Story, id: &str, attributes: Vec<(Name, Attribute)>) -> Reply {
    story.send(ClientCommand::Start(Start {
        attributes,
        ..start(id, "1")
    }))
}

/// Returns the ids of all runs that have these attributes. It reads several pages.
fn found(story: &Story, attributes: &[(&str, Attribute)]) -> Vec<String> {
    let attributes = attributes
        .iter()
        .map(|(attribute, value)| (name(attribute), value.clone()));
    let filter = Filter {
        attributes: attributes.collect(),
        ..Filter::default()
    };
    let (mut ids, mut from) = (Vec::new(), None);
    loop {
        let (page, next) = views::list(&story.rows, &filter, &from, 2).unwrap();
        ids.extend(page.into_iter().map(|run| run.id.to_string()));
        from = next;
        if from.is_none() {
            return ids;
        }
    }
}

fn rows_by_attribute(story: &Story) -> usize {
    let keys = story.rows.iter().map(|(key, _)| key);
    keys.filter(|key| matches!(key, Key::ByAttribute(..)))
        .count()
}

#[test]
fn runs_are_found_by_the_attributes_of_their_start_with_the_newest_first() {
    let mut story = Story::new();
    story.worker("w1");
    for (id, express) in [("order-1", true), ("order-2", false), ("order-3", true)] {
        let express = (name("express"), Attribute::Flag(express));
        start_with(&mut story, id, vec![(name("customer"), ada()), express]);
        story.wait(10);
    }
    story.start("order-4");
    let all = ["order-3", "order-2", "order-1"];
    assert_eq!(found(&story, &[("customer", ada())]), all);
    let express = ("express", Attribute::Flag(true));
    let both = found(&story, &[("customer", ada()), express.clone()]);
    assert_eq!(both, ["order-3", "order-1"]);
    assert_eq!(found(&story, &[express, ("customer", ada())]), both);
    let eve = Attribute::text("eve").unwrap();
    assert!(found(&story, &[("customer", eve)]).is_empty());
    // The number 7 and the text "7" are different values.
    start_with(
        &mut story,
        "order-5",
        vec![(name("sku"), Attribute::Number(7))],
    );
    let text = Attribute::text("7").unwrap();
    assert!(found(&story, &[("sku", text)]).is_empty());
    assert_eq!(found(&story, &[("sku", Attribute::Number(7))]), ["order-5"]);
}

#[test]
fn a_run_is_found_by_its_latest_attributes_until_its_data_is_deleted() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let set_stage = |stage: &str| set("stage", Attribute::text(stage).unwrap());
    let by_stage = |stage: &str| [("stage", Attribute::text(stage).unwrap())];
    story.advance(&mut driver, vec![], vec![set_stage("charging"), charge()]);
    assert_eq!(found(&story, &by_stage("charging")), ["order-1"]);
    let done = driver.done(1);
    let ends = vec![set_stage("shipped"), complete()];
    story.advance(&mut driver, vec![done], ends);
    assert_eq!(story.status(&id), Status::Completed);
    assert!(found(&story, &by_stage("charging")).is_empty());
    assert_eq!(found(&story, &by_stage("shipped")), ["order-1"]);

    story.wait(1_000);
    let completed = story.now;
    story.propose(LeaderCommand::CollectExpiredRuns(CollectExpiredRuns {
        completed_before: completed,
        failed_before: completed,
        ids_before: Timestamp(0),
        max_runs: 9,
        of_workflows: Vec::new(),
    }));
    assert_eq!(rows_by_attribute(&story), 0);
}

#[test]
fn a_new_generation_is_found_only_by_its_own_attributes() {
    let mut story = Story::new();
    story.worker("w1");
    start_with(&mut story, "order-1", vec![(name("customer"), ada())]);
    story.cancel(&run_id("order-1"));
    let restart = Start {
        if_ended: IfEnded::NewGeneration,
        attributes: vec![(name("express"), Attribute::Flag(true))],
        ..start("order-1", "1")
    };
    story.send(ClientCommand::Start(restart));
    assert!(found(&story, &[("customer", ada())]).is_empty());
    assert_eq!(rows_by_attribute(&story), 1);
}

/// Later levels leave out the ninth attribute of a workflow with a warning.
#[test]
fn below_the_fourth_level_a_ninth_attribute_is_refused_but_the_others_can_change_their_values() {
    let mut story = Story::with_level(levels::RELEASE_0_1_0);
    let worker = story.worker("w1");
    let attributes = |count: u32| {
        let numbered = (0..count).map(|n| (name(&format!("a{n}")), Attribute::Flag(true)));
        numbered.collect::<Vec<_>>()
    };
    let refused = start_with(&mut story, "order-1", attributes(9));
    assert!(matches!(
        refused,
        Reply::Rejected(Rejected::TooLarge {
            size: 9,
            max: 8,
            ..
        })
    ));
    let accepted = start_with(&mut story, "order-2", attributes(8));
    assert!(matches!(accepted, Reply::Started { .. }), "{accepted:?}");
    start_with(&mut story, "order-1", attributes(7));
    let id = run_id("order-1");
    let mut driver = story.drive(&id, worker);
    let [changed, eighth] = ["a1", "a7"].map(|name| set(name, Attribute::Number(7)));
    let reply = story.advance(&mut driver, vec![], vec![changed, eighth, charge()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::GoesOn);
    let one_more = vec![set("a9", Attribute::Number(7))];
    let refused = story.advance(&mut driver, vec![], one_more);
    assert!(matches!(
        refused,
        Reply::Rejected(Rejected::TooLarge {
            size: 9,
            max: 8,
            ..
        })
    ));
}

#[test]
fn an_attribute_refuses_texts_that_cannot_be_part_of_a_key() {
    let long = "x".repeat(201);
    for text in ["", "a\0b", &long] {
        assert!(Attribute::text(text).is_err());
    }
    assert!(Attribute::text(&long[1..]).is_ok());
    assert!(Attribute::text("zwölf Bäume & \u{1f333}").is_ok());
}

#[test]
fn an_error_about_a_row_names_an_attribute_without_its_value() {
    let key = Key::ByAttribute(
        name("customer"),
        Attribute::text("ada").unwrap(),
        NewestFirst::from_time(Timestamp(0)),
        run_id("order-1"),
    );
    assert_eq!(key.to_string(), "ByAttribute(customer, order-1)");
}

#[test]
fn a_list_of_several_filters_has_each_of_their_runs_once_with_the_newest_first() {
    let mut story = Story::new();
    let city = |text| vec![(name("city"), Attribute::text(text).unwrap())];
    let cities = [
        "Bonn ", "Bonn ", "Bonn ", "Bonn", "Köln", "Bonn ", "Bonn", "Bonn",
    ];
    for (number, text) in cities.into_iter().enumerate() {
        start_with(&mut story, &format!("order-{number}"), city(text));
    }
    let filters = ["Bonn", "Bonn "].map(|text| Filter {
        attributes: city(text),
        ..Filter::default()
    });
    let (mut expected, _) = views::list(&story.rows, &Filter::default(), &None, 9).unwrap();
    expected.retain(|run| run.id.as_str() != "order-4");
    let expected: Vec<RunId> = expected.into_iter().map(|run| run.id).collect();
    for page_size in 1..9 {
        let (mut ids, mut from) = (Vec::new(), None);
        for _ in 0..9 {
            let (page, next) = views::list_any(&story.rows, &filters, &from, page_size).unwrap();
            assert!(page.len() <= page_size);
            ids.extend(page.into_iter().map(|run| run.id));
            from = next;
            if from.is_none() {
                break;
            }
        }
        assert_eq!(ids, expected, "pages of {page_size}");
    }
}
