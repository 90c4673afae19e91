//! Limits: a token bucket and a concurrency count, on the group clock and in whole numbers.
//!
//! In any span W, at most burst + rate × W steps are admitted, whatever fails over or restarts: the
//! bucket is a row, and only `apply` takes tokens from it. A limit that reopens after a throttle
//! only gets faster. So refilling an interval at the rate of its beginning never adds too many
//! tokens.

use crate::{
    ids::{Name, Priority},
    time::{Millis, Timestamp},
    values::run_order::Lane,
};

/// Tokens are counted in thousandths, so that slow rates lose nothing to rounding.
const MILLI: u64 = 1000;
/// A throttled limit reopens in stages of this length.
const STAGE: Millis = Millis(5_000);
/// The share of its rate at which a declared limit reopens. Each stage doubles it.
const FIRST_STAGE_PERCENT: u64 = 25;
/// An undeclared limit reopens at one admission a second. Each stage doubles that, and after this
/// time there is no limit any more.
const UNDECLARED_REOPENS_FOR: Millis = Millis(60_000);

/// What a limit is declared to allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LimitSpec {
    /// The number of admissions in a span of time. `None` means no rate limit.
    pub rate: Option<(u32, Millis)>,
    /// The capacity of the token bucket, at least 1.
    pub burst: u32,
    /// How many steps may hold a place at the same time. `None` means any number.
    pub concurrency: Option<u32>,
    /// Set if these numbers are for the whole cluster, so that this partition admits only its share of them.
    pub share: Option<LimitShare>,
}

/// Which of the equal shares of a limit a partition has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitShare {
    /// The number of the partition, from 1.
    pub partition: u32,
    /// The number of all partitions.
    pub partitions: u32,
}

impl LimitShare {
    /// The shares of all partitions add up to `all`. The first ones get the remainder.
    fn of(self, all: u32) -> u32 {
        let partitions = self.partitions.max(1);
        all / partitions + u32::from(self.partition <= all % partitions)
    }
}

impl LimitSpec {
    /// What this partition admits.
    #[must_use]
    pub fn enforced(self) -> Self {
        let Some(share) = self.share else {
            return self;
        };
        let times_as_long = |per: Millis| Millis(per.0.saturating_mul(share.partitions.into()));
        Self {
            rate: self.rate.map(|(count, per)| (count, times_as_long(per))),
            burst: share.of(self.burst),
            concurrency: self.concurrency.map(|all| share.of(all)),
            share: None,
        }
    }

    pub fn is_restrictive(&self) -> bool {
        self.rate.is_some() || self.concurrency.is_some()
    }

    /// Whether both admit the same, although their numbers may be written differently.
    pub fn is_like(&self, other: &Self) -> bool {
        let numbers = |spec: Self| {
            let burst = spec.rate.map(|_| spec.burst.max(1));
            (spec.reduced_rate(), burst, spec.concurrency)
        };
        numbers(self.enforced()) == numbers(other.enforced())
    }

    /// The lower of each number, which exceeds neither of the two limits.
    #[must_use]
    pub fn strictest(self, other: Self) -> Self {
        if self.share != other.share {
            return self.enforced().strictest(other.enforced());
        }
        let rated = [self, other].into_iter().filter(|spec| spec.rate.is_some());
        let times = |count: u32, per: Millis| u128::from(count) * u128::from(per.0);
        let rates = rated.clone().filter_map(|spec| spec.rate);
        Self {
            rate: rates.min_by(|one, next| times(one.0, next.1).cmp(&times(next.0, one.1))),
            burst: rated.map(|spec| spec.burst).min().unwrap_or(self.burst),
            concurrency: self.concurrency.into_iter().chain(other.concurrency).min(),
            share: self.share,
        }
    }

    /// The rate with the smallest numbers: `600/m` is the same as `10/s`. Zeros stand for no rate.
    pub fn reduced_rate(&self) -> (u64, u64) {
        let (count, per) = self.rate.unwrap_or_default();
        let (count, per) = (u64::from(count), per.0);
        let (mut divisor, mut rest) = (count, per);
        while rest > 0 {
            (divisor, rest) = (rest, divisor % rest);
        }
        (count / divisor.max(1), per / divisor.max(1))
    }
}

/// What the declaration of a limit applies to, and where it comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Scope {
    /// It was declared for this limit alone. Limits without a declaration have this scope as well.
    #[default]
    Single,
    /// It also applies to each member of the family that has no declaration of its own. A row of the
    /// first releases can have the name of a family, but not this scope.
    Family,
    /// The limit is a member, and its declaration is that of the family.
    Member,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limit {
    /// `None` if steps name the limit although it is not declared.
    pub spec: Option<LimitSpec>,
    pub scope: Scope,
    /// Thousandths of tokens in the bucket.
    pub tokens_milli: u64,
    /// The time up to which the bucket has been refilled.
    pub refilled: Timestamp,
    /// Steps that hold a place, because they are admitted and not finished, and attempts that are still stopping.
    pub held: u32,
    /// Nothing is admitted before this time. Then the limit reopens in stages.
    pub closed_until: Option<Timestamp>,
    /// Steps that wait. `index_rows` derives this field and the next one from the runs.
    pub waiting: u32,
    /// When the first of them began to wait.
    pub oldest: Option<Timestamp>,
    /// How far the queue has got at each priority. Empty while no step waits.
    pub served: Vec<ServedTurn>,
    /// Whether the last admission was that of an undo. False while nothing waits.
    pub has_served_undo_last: bool,
    /// The worker from whose code `spec` is. `None` if a person or a client has set it, or a worker below level
    /// `LIMITS_FOLLOW_WORKERS`.
    pub declared_by: Option<Name>,
}

/// The highest turn that a limit has admitted at one priority (`commands::limits::limit_turns`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServedTurn {
    pub priority: Priority,
    pub turn: u64,
}

#[derive(Debug, Clone, Copy)]
struct RefillRate {
    tokens_milli: u64,
    per: Millis,
}

impl Limit {
    /// A limit that steps name although it is not declared. It admits every step until it is throttled.
    pub fn undeclared(now: Timestamp) -> Self {
        Self {
            spec: None,
            scope: Scope::Single,
            tokens_milli: MILLI,
            refilled: now,
            held: 0,
            closed_until: None,
            waiting: 0,
            oldest: None,
            served: Vec::new(),
            has_served_undo_last: false,
            declared_by: None,
        }
    }

    /// What the limit admits in this partition. `None` if it is not declared.
    pub fn enforced(&self) -> Option<LimitSpec> {
        self.spec.map(LimitSpec::enforced)
    }

    /// The lane that gets the next admission, if both have a waiter.
    pub fn next_lane(&self) -> Lane {
        if self.has_served_undo_last {
            Lane::Steps
        } else {
            Lane::Undos
        }
    }

    /// The declaration for this name, and not that of its family.
    pub fn own_spec(&self) -> Option<LimitSpec> {
        self.spec.filter(|_| self.scope != Scope::Member)
    }

    /// Whether the row of the limit can be deleted without a loss.
    pub fn can_be_deleted(&self, now: Timestamp) -> bool {
        let is_unused = self.held == 0 && self.waiting == 0;
        self.own_spec().is_none() && is_unused && self.is_fresh(now)
    }

    /// Whether the limit admits steps as if it had never been used or throttled.
    fn is_fresh(&self, now: Timestamp) -> bool {
        let is_full = !self.has_rate() || self.available_milli(now) >= self.capacity();
        self.stage(now).is_none() && is_full
    }

    /// Changes or removes the declaration. Steps keep their places, the bucket never holds more
    /// than the new burst, and a throttled limit stays closed.
    pub fn declare(&mut self, spec: Option<LimitSpec>, now: Timestamp) {
        self.refill(now);
        let is_reopening = self.stage(now).is_some();
        if !is_reopening {
            self.closed_until = None; // without a declaration, the limit would be reopening again
        }
        let starts_full = self.spec.is_none() && !is_reopening;
        self.spec = spec;
        self.tokens_milli = if starts_full {
            self.capacity()
        } else {
            self.tokens_milli.min(self.capacity())
        };
        self.refilled = self.refilled.max(now);
    }

    /// Works like `declare`, and also sets the scope.
    ///
    /// An unused member has no row, and gets a full bucket with the first step. So the bucket of a
    /// member that still has a row must stay full as well if it is.
    pub fn declare_as(&mut self, scope: Scope, spec: Option<LimitSpec>, now: Timestamp) {
        let is_member = self.scope == Scope::Member || scope == Scope::Member;
        let stays_full = is_member && self.is_fresh(now);
        self.declare(spec, now);
        if stays_full {
            self.tokens_milli = self.capacity();
        }
        self.scope = scope;
    }

    /// Whether one more step may pass now.
    pub fn admits(&self, now: Timestamp) -> bool {
        if self.is_closed(now) || !self.has_place() {
            return false;
        }
        match self.refill_rate(now) {
            None => true,
            Some(_) => self.available_milli(now) >= MILLI,
        }
    }

    /// How many steps may pass now.
    pub fn admissions(&self, now: Timestamp) -> u32 {
        if !self.admits(now) {
            return 0;
        }
        let concurrency = self.enforced().and_then(|spec| spec.concurrency);
        let places = concurrency.map_or(u32::MAX, |max| max.saturating_sub(self.held));
        if self.refill_rate(now).is_none() {
            return places;
        }
        places.min(u32::try_from(self.available_milli(now) / MILLI).unwrap_or(u32::MAX))
    }

    /// Takes a token and a place. The caller has checked `admits`.
    pub fn take(&mut self, now: Timestamp) {
        assert!(
            self.admits(now),
            "a step was admitted at {now} against the limit {self:?}"
        );
        if self.refill_rate(now).is_some() {
            self.refill(now);
            self.tokens_milli -= MILLI;
        }
        self.held += 1;
    }

    /// Frees a place. Its token stays spent.
    pub fn release(&mut self) {
        assert!(
            self.held > 0,
            "a place was released that no step held: {self:?}"
        );
        self.held -= 1;
    }

    /// Admits nothing for `after`, then reopens in stages. Never shortens an earlier closing.
    pub fn close(&mut self, now: Timestamp, after: Millis) {
        let until = now.after(after);
        self.closed_until = Some(
            self.closed_until
                .map_or(until, |earlier| earlier.max(until)),
        );
        self.tokens_milli = 0;
        self.refilled = self.closed_until.unwrap_or(until);
    }

    /// Fills the bucket of a closed limit only once the limit is fully open, if the stages before bring no token.
    /// Otherwise the whole wait for the first token would count at the rate of the first stage.
    pub fn skip_stages_if_slow(&mut self) {
        let Some(until) = self.closed_until.filter(|_| self.has_rate()) else {
            return;
        };
        let opened = until.after(self.reopens_for());
        if self.available_milli(opened) < MILLI {
            self.refilled = opened;
        }
    }

    /// Ends a closing and the stages after it. The limit has its full rate from now on, but no token more than before.
    pub fn open(&mut self, now: Timestamp) {
        self.refill(now);
        self.closed_until = None;
        self.refilled = self.refilled.min(now);
    }

    /// Estimates when the waiter at this position, from 1, is admitted. `None` if more than the
    /// declared rate decides that.
    pub fn estimated_admission(&self, position: usize, now: Timestamp) -> Option<Timestamp> {
        let spec = self.enforced().filter(|spec| spec.concurrency.is_none())?;
        let (count, per) = spec.rate?;
        let next = self.next_admission(now)?;
        if self.stage(next).is_some() {
            return None; // the rate still grows
        }
        let ahead = u64::try_from(position.saturating_sub(1)).ok()?;
        let wait = ahead.saturating_mul(per.0) / u64::from(count.max(1));
        Some(next.after(Millis(wait)))
    }

    /// The earliest time at which a step may pass. `None` if a step has to free its place first.
    pub fn next_admission(&self, now: Timestamp) -> Option<Timestamp> {
        if !self.has_place() {
            return None;
        }
        if self.admits(now) {
            return Some(now);
        }
        let from = self.closed_until.map_or(now, |until| until.max(now));
        let Some(rate) = self.refill_rate(self.refilled) else {
            return Some(from.max(self.refilled));
        };
        let missing = MILLI.saturating_sub(self.tokens_milli);
        let wait = (missing * rate.per.0).div_ceil(rate.tokens_milli);
        let filled = self.refilled.after(Millis(wait)).max(from);
        let at = match self.closed_until {
            Some(until) if !self.has_rate() => filled.min(until.after(self.reopens_for())),
            _ => filled,
        };
        Some(at.max(now.after(Millis(1))))
    }

    /// The share of its rate at which the limit admits steps now: 0 while closed, 100 when fully
    /// open.
    pub fn open_percent(&self, now: Timestamp) -> u32 {
        if self.is_closed(now) {
            return 0;
        }
        match (self.spec, self.stage(now)) {
            (_, None) => 100,
            (Some(_), Some(stage)) => u32::try_from(reopening_percent(stage)).unwrap_or(100),
            (None, Some(stage)) => 1 << stage.min(6),
        }
    }

    /// Thousandths of tokens in the bucket now.
    pub fn available_milli(&self, now: Timestamp) -> u64 {
        self.tokens_at(now).0
    }

    fn is_closed(&self, now: Timestamp) -> bool {
        self.closed_until.is_some_and(|until| now < until)
    }

    fn has_place(&self) -> bool {
        self.enforced()
            .and_then(|spec| spec.concurrency)
            .is_none_or(|max| self.held < max)
    }

    fn has_rate(&self) -> bool {
        self.spec.is_some_and(|spec| spec.rate.is_some())
    }

    fn reopens_for(&self) -> Millis {
        match self.spec {
            Some(_) => Millis(2 * STAGE.0),
            None => UNDECLARED_REOPENS_FOR,
        }
    }

    /// The stage of reopening at this time. `None` if the limit was never closed or is fully open.
    fn stage(&self, at: Timestamp) -> Option<u64> {
        let since = at.since(self.closed_until?);
        (since < self.reopens_for()).then_some(since.0 / STAGE.0)
    }

    /// How fast the bucket fills at this time. `None` if steps pass without a token.
    fn refill_rate(&self, at: Timestamp) -> Option<RefillRate> {
        let stage = self.stage(at);
        let Some((count, per)) = self.enforced().and_then(|spec| spec.rate) else {
            return stage.map(|stage| RefillRate {
                tokens_milli: MILLI << stage.min(12),
                per: Millis(1000),
            });
        };
        let percent = stage.map_or(100, reopening_percent);
        let tokens_milli = u64::from(count.max(1)) * MILLI * percent / 100;
        Some(RefillRate {
            tokens_milli: tokens_milli.max(1),
            per: Millis(per.0.max(1)),
        })
    }

    /// The tokens at `now`, and the time up to which they were counted.
    fn tokens_at(&self, now: Timestamp) -> (u64, Timestamp) {
        let Some(rate) = self.refill_rate(self.refilled.min(now)) else {
            return (self.tokens_milli, self.refilled);
        };
        let (tokens_milli, per) = (u128::from(rate.tokens_milli), u128::from(rate.per.0));
        let elapsed = now.since(self.refilled).0;
        let gained = u128::from(elapsed) * tokens_milli / per;
        let gained = u64::try_from(gained).unwrap_or(u64::MAX).min(u64::MAX / 2);
        if gained == 0 {
            return (self.tokens_milli, self.refilled);
        }
        let counted = (u128::from(gained) * per).div_ceil(tokens_milli);
        let counted = Millis(u64::try_from(counted).unwrap_or(elapsed));
        (
            (self.tokens_milli + gained).min(self.capacity()),
            self.refilled.after(counted),
        )
    }

    fn capacity(&self) -> u64 {
        self.enforced()
            .map_or(MILLI, |spec| u64::from(spec.burst.max(1)) * MILLI)
    }

    fn refill(&mut self, now: Timestamp) {
        (self.tokens_milli, self.refilled) = self.tokens_at(now);
        // A full bucket gains nothing, so the time until now is used up.
        if self.tokens_milli == self.capacity() {
            self.refilled = self.refilled.max(now);
        }
    }
}

/// The share of a declared rate that applies in a stage of reopening.
fn reopening_percent(stage: u64) -> u64 {
    (FIRST_STAGE_PERCENT << stage.min(2)).min(100)
}

#[cfg(test)]
mod tests;
