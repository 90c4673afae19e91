//! The handlers that a broken deploy changes.

use std::time::Duration;

use clap::ValueEnum;
use holdfast::{Cx, Entity, Fail, Handler, Handlers};
use serde::{Deserialize, Serialize};

use super::{Account, FIRST, LOOK_UP, OldRules, Rules, SEND_WIRE, wire};
use crate::bank::broken_deploys::{DEFECT_VARIABLE, Defect, STANDING};
use crate::bank::records::{Booking, Payment};

const RENEW: Handler<Account<OldRules>, Payment, i64> = FIRST.handler("renew");
const RENEW_AFTER: Duration = Duration::from_millis(500);

#[derive(Serialize, Deserialize)]
struct RenamedPayment {
    amount: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Fee {
    Cents(i64),
    /// JSON has no such number.
    NotANumber(f64),
}

/// The code of one version.
#[derive(Clone, Copy)]
pub(super) struct Code(Option<Defect>);

impl Code {
    pub(super) fn of(version: u32) -> Self {
        let defect = std::env::var(DEFECT_VARIABLE).unwrap_or_default();
        let name = defect.strip_suffix(&format!("@{version}"));
        Self(name.and_then(|name| Defect::from_str(name, false).ok()))
    }

    pub(super) fn has(self, defect: Defect) -> bool {
        self.0 == Some(defect)
    }

    /// Marks the place of a bug.
    pub(super) fn pass(self, bug: Defect) {
        assert!(!self.has(bug), "this version has a bug");
    }

    pub(super) fn handlers<R: Rules>(self, entity: Entity<Account<R>>) -> Handlers<Account<R>> {
        let remit = async move |account: &mut Account<R>, cx, payment| {
            self.remit(account, cx, payment).await
        };
        let handlers = entity.on(entity.handler("remit"), remit);
        if self.has(Defect::RenamedInput) {
            let read = async |_: &mut Account<R>, _, payment: RenamedPayment| Ok(payment.amount);
            return handlers
                .on(entity.handler("credit"), read)
                .on(entity.handler("renew"), read);
        }
        let [credit, renew] = if self.has(Defect::RenamedHandler) {
            ["pay_in", "extend"]
        } else {
            ["credit", "renew"]
        };
        handlers
            .on(entity.handler(credit), async move |account: &mut Account<R>, _, payment: Payment| {
                self.pass(Defect::BugBefore);
                account.book(&payment, payment.cents);
                Ok(self.reply(account))
            })
            .on(entity.handler(renew), async move |account: &mut Account<R>, cx, order| Ok(self.renew(account, &cx, order)))
    }

    /// The cents of a standing order count its renewals.
    fn renew<R: Rules>(self, account: &mut Account<R>, cx: &Cx, mut order: Payment) -> Fee {
        self.pass(Defect::BugBefore);
        account.bookings.push(Booking {
            payment: format!("{STANDING}{}", order.cents),
            cents: 0,
        });
        order.cents += 1;
        cx.request(cx.run_id(), RENEW, order)
            .send_after(RENEW_AFTER);
        self.reply(account)
    }

    async fn remit<R: Rules>(
        self,
        account: &mut Account<R>,
        cx: Cx,
        payment: Payment,
    ) -> Result<Fee, Fail> {
        self.pass(Defect::BugBefore);
        account.charge(&payment, 0)?;
        cx.step(LOOK_UP, payment.id.clone()).await?;
        self.pass(Defect::BugBetween);
        cx.step(SEND_WIRE, wire(&payment, 0, payment.cents)).await?;
        Ok(self.reply(account))
    }

    fn reply<R>(self, account: &mut Account<R>) -> Fee {
        self.pass(Defect::BugAfter);
        account.rate = self.has(Defect::StateType).then_some(f64::NAN);
        if self.has(Defect::ReplyType) {
            Fee::NotANumber(f64::NAN)
        } else {
            Fee::Cents(0)
        }
    }
}
