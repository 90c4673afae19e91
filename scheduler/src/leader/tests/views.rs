//! Tests of the overview for operators, and of how the views of two replicas are compared.

use super::*;

#[test]
fn the_overview_counts_waiting_work_and_knows_which_workers_are_connected() {
    let steps = (10..111).map(|number| {
        let work = Work::Step(run(), OperationNo(number));
        lease_began(work, number.into())
    });
    let mut effects: Vec<Effect> = steps.collect();
    effects.push(lease_began(Work::Run(run()), 9));
    effects.extend(["order-2", "order-3"].map(|run| ready_run(run, false)));
    let mut core = leader_with_worker(0);
    step(&mut core, Input::Effects(effects), 5);

    let overview = core.overview(1_002);
    let waiting = QueueOverview {
        needs: Needs::Workflow(Name::from_stored("order"), Version(1), Protocol::FIRST),
        count: 2,
        oldest: Timestamp(0),
    };
    assert_eq!(overview.queues, [waiting]);
    assert_eq!(
        overview.silent_ms[&SESSION], 1_000,
        "since it opened its stream"
    );
    assert!(core.sessions().is_open(SESSION));
    let view = core.view();
    assert_eq!((view.ready_count(), view.lease_count()), (2, 102));
    step(&mut core, Input::StreamClosed(SESSION), 6);
    let overview = core.overview(1_002);
    assert_eq!(overview.silent_ms.get(&SESSION), None);
}

#[test]
fn two_views_are_equal_if_they_know_the_same_whenever_they_learned_it() {
    let leased = |operation| lease_began(Work::Step(run(), OperationNo(operation)), 9);
    let limit = |at| Effect::LimitWaits {
        limit: LimitName::from_stored("api"),
        at: Timestamp(at),
    };
    let schedule = |at| Effect::ScheduleDue {
        schedule: Name::from_stored("report"),
        at: Some(Timestamp(at)),
    };
    let view_with = |changed: Option<Effect>, mono| {
        let effects = [attached(), leased(0), limit(5), schedule(5)];
        let mut view = LeaderView::default();
        for effect in effects.into_iter().chain(changed) {
            view.apply_effect(effect, mono);
        }
        view
    };
    assert_eq!(view_with(None, 1), view_with(None, 900));
    for changed in [leased(1), limit(4), schedule(6)] {
        assert_ne!(view_with(Some(changed), 1), view_with(None, 1));
    }
}
