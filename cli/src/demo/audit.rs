//! Compares the shop's ledger with the runs of the cluster.

use std::collections::BTreeMap;

use holdfast::Status;
use holdfast_cli_lib::words;
use holdfast_local::shop::{Audit as Effects, OrderEffects};

use super::order;

/// The orders as the cluster reports them, which the audit compares with the ledger of the shop.
#[derive(Debug, Default)]
pub struct Runs {
    /// The status of each submitted order; `None` if its run is missing.
    pub status: BTreeMap<u32, Option<Status>>,
    /// Runs that were not submitted.
    pub unexpected: usize,
    /// Runs that nothing would wake up, as the metrics of all nodes count them.
    pub without_wake_source: u64,
}

#[derive(Debug)]
pub struct Audit {
    pub summary: String,
    /// Empty if the audit passed.
    pub problems: Vec<String>,
}

/// How an order has to end.
struct Expected {
    status: Status,
    refunds: u64,
    units: u64,
}

/// Checks that every order was charged exactly once, that the rejected one was refunded, and that no run is missing or
/// unexpected.
pub fn audit(orders: u32, effects: &Effects, runs: &Runs) -> Audit {
    let mut problems = effects.faults();
    for number in 1..=orders {
        check_order(number, orders, effects, runs, &mut problems);
    }
    let statuses = runs.status.values();
    let lost = statuses.filter(|status| status.is_none()).count();
    for (problem, count) in [
        ("lost orders", lost as u64),
        ("unexpected runs", runs.unexpected as u64),
        ("runs without a wake source", runs.without_wake_source),
    ] {
        if count > 0 {
            problems.push(format!("{problem}: {count}"));
        }
    }
    let stock = effects.stock.get(order::SKU).copied().unwrap_or_default();
    let (start, left) = (stock.start, stock.left);
    let shipped: u64 = (1..=orders).map(|n| expected(n, orders).units).sum();
    if left + shipped != start {
        problems.push(format!(
            "stock went from {start} to {left} for {shipped} shipped orders"
        ));
    }
    let result = if problems.is_empty() { "OK" } else { "FAILED" };
    let summary = format!(
        "audit   {orders} orders · {} charges ({} calls) · {} refund · stock {left} = {start} - {shipped} · {lost} lost · {} duplicates        {result}",
        effects.charges,
        effects.charge_calls,
        effects.refunds,
        effects.duplicates.len(),
    );
    Audit { summary, problems }
}

fn check_order(
    number: u32,
    orders: u32,
    effects: &Effects,
    runs: &Runs,
    problems: &mut Vec<String>,
) {
    let (id, expected) = (order::id(number), expected(number, orders));
    let status = runs.status.get(&number).copied().flatten();
    if status != Some(expected.status) {
        let status = status.map_or_else(|| "missing".to_owned(), words::status);
        let expected = words::status(expected.status);
        problems.push(format!("{id} is {status}, expected {expected}"));
    }
    let nothing = OrderEffects::default();
    let found = effects.orders.get(&id).unwrap_or(&nothing);
    for (effect, count, expected) in [
        ("charged", found.charge_keys.len() as u64, 1),
        (
            "refunded",
            found.refunded_keys.len() as u64,
            expected.refunds,
        ),
    ] {
        if count != expected {
            problems.push(format!(
                "{id} was {effect} {count} times, expected {expected}"
            ));
        }
    }
}

fn expected(number: u32, orders: u32) -> Expected {
    let (status, refunds, units) = if number == order::rejected(orders) {
        (Status::Failed, 1, 0)
    } else if number == order::unapproved(orders) {
        (Status::Waiting, 0, 0)
    } else {
        (Status::Completed, 0, 1)
    };
    Expected {
        status,
        refunds,
        units,
    }
}

#[cfg(test)]
mod tests {
    use holdfast_local::shop::Stock;

    use super::*;

    const ORDERS: u32 = 6;

    /// Effects and runs that pass the audit.
    fn valid() -> (Effects, Runs) {
        let mut effects = Effects::default();
        let mut runs = Runs::default();
        let mut shipped = 0;
        for number in 1..=ORDERS {
            let expected = expected(number, ORDERS);
            let mut order = OrderEffects::default();
            order.charge_keys.insert(format!("c{number}"));
            if expected.refunds > 0 {
                order.refunded_keys.insert(format!("r{number}"));
            }
            effects.orders.insert(order::id(number), order);
            shipped += expected.units;
            runs.status.insert(number, Some(expected.status));
        }
        let stock = Stock {
            start: order::STOCK,
            left: order::STOCK - shipped,
        };
        effects.stock.insert(order::SKU.to_owned(), stock);
        (effects, runs)
    }

    fn problems(change: impl FnOnce(&mut Effects, &mut Runs)) -> String {
        let (mut effects, mut runs) = valid();
        change(&mut effects, &mut runs);
        audit(ORDERS, &effects, &runs).problems.join("; ")
    }

    #[test]
    fn valid_effects_pass() {
        assert_eq!(problems(|_, _| {}), "");
    }

    #[test]
    fn a_second_charge_under_another_key_is_found() {
        let found = problems(|effects, _| {
            let order = effects.orders.get_mut("order-1").unwrap();
            order.charge_keys.insert("another".to_owned());
        });
        assert!(found.contains("order-1 was charged 2 times"), "{found}");
    }

    #[test]
    fn a_lost_order_a_missing_refund_and_an_unexpected_run_are_found() {
        let found = problems(|_, runs| *runs.status.get_mut(&1).unwrap() = None);
        assert!(found.contains("lost orders: 1"), "{found}");
        let found = problems(|effects, _| {
            let rejected = order::id(order::rejected(ORDERS));
            let order = effects.orders.get_mut(&rejected).unwrap();
            order.refunded_keys.clear();
        });
        assert!(
            found.contains("was refunded 0 times, expected 1"),
            "{found}"
        );
        assert!(problems(|_, runs| runs.unexpected = 1).contains("unexpected runs"));
        assert!(problems(|_, runs| runs.without_wake_source = 1).contains("wake source"));
    }

    #[test]
    fn an_accepted_stale_fence_and_missing_stock_are_found() {
        assert!(!problems(|effects, _| effects.stale_accepted.push("k".to_owned())).is_empty());
        let found = problems(|effects, _| effects.stock.get_mut(order::SKU).unwrap().left -= 1);
        assert!(found.contains("stock went from"), "{found}");
    }
}
