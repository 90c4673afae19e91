//! `Entity` and `Handler`: the typed constants of a state with handlers, which clients and workers share.

mod handlers;

use std::{marker::PhantomData, time::Duration};

pub use self::handlers::Handlers;
use crate::{Data, Request, Workflow, debug::show_fields, unread_fields};

/// A kind of entity: a state of type `S` with an ID, which handles one request at a time.
///
/// The cluster stores the state. A request changes it wholly or not at all, and runs on the current version of the code.
///
/// ```
/// use holdfast::{Client, Cx, Entity, Fail, Handler, Worker};
///
/// #[derive(Default, serde::Serialize, serde::Deserialize)]
/// struct Account {
///     cents: u64,
/// }
///
/// const ACCOUNT: Entity<Account> = Entity::new("account");
/// const DEPOSIT: Handler<Account, u64, u64> = ACCOUNT.handler("deposit");
///
/// impl Account {
///     async fn deposit(&mut self, _: Cx, cents: u64) -> Result<u64, Fail> {
///         self.cents += cents;
///         Ok(self.cents)
///     }
/// }
///
/// fn worker(client: &Client) -> Worker {
///     Worker::new(client, "bank").entity(ACCOUNT.on(DEPOSIT, Account::deposit))
/// }
/// ```
pub struct Entity<S> {
    pub(crate) workflow: Workflow<(), ()>,
    migrate: Option<fn(&mut serde_json::Value)>,
    dropped: &'static [&'static str],
    idle_timeout: Option<Duration>,
    remember_ids: Option<Duration>,
    state: PhantomData<fn() -> S>,
}

/// The name of a request to an [`Entity`] with the state `S`, with the types of its input and its reply.
pub struct Handler<S, I, O> {
    pub(crate) entity: &'static str,
    pub(crate) request: Request<I, O>,
    state: PhantomData<fn() -> S>,
}

show_fields!(Entity<S>, |entity| name: entity.workflow.name(), version: entity.workflow.number());
show_fields!(Handler<S, I, O>, |handler| entity: handler.entity, name: handler.request.name());

impl<S> Entity<S> {
    /// Creates the constant, with version 1. Entities and workflows share their names.
    ///
    /// # Panics
    /// No node accepts the name. For a constant, the compiler reports this.
    #[track_caller]
    pub const fn new(name: &'static str) -> Self {
        Self {
            workflow: Workflow::new(name),
            migrate: None,
            dropped: &[],
            idle_timeout: None,
            remember_ids: None,
            state: PhantomData,
        }
    }

    /// Another version of the code. After `holdfast deploy set`, the next request of each entity runs on it.
    #[must_use]
    pub const fn version(mut self, version: u32) -> Self {
        self.workflow = self.workflow.version(version);
        self
    }

    /// Converts a stored state of an earlier version. The function gets every state, so it has to leave a current one as it is.
    #[must_use]
    pub const fn migrate(mut self, migrate: fn(&mut serde_json::Value)) -> Self {
        self.migrate = Some(migrate);
        self
    }

    /// Names stored fields that may be lost, such as `coupon` or `items.colour`. A `*` stands for the keys of a map. An entity
    /// with another field that `S` does not read waits for code that does.
    #[must_use]
    pub const fn dropped(mut self, fields: &'static [&'static str]) -> Self {
        self.dropped = fields;
        self
    }

    /// Ends an entity, and deletes its state, after this time without a request.
    #[must_use]
    pub const fn idle_timeout(mut self, d: Duration) -> Self {
        self.idle_timeout = Some(d);
        self
    }

    /// Sets how long a repeated request gets its first outcome. The default is 30 days.
    #[must_use]
    pub const fn remember_ids(mut self, d: Duration) -> Self {
        self.remember_ids = Some(d);
        self
    }

    /// Declares a request. [`on`](Self::on) gives it a function.
    ///
    /// # Panics
    /// No node accepts the name. For a constant, the compiler reports this.
    #[track_caller]
    pub const fn handler<I, O>(self, name: &'static str) -> Handler<S, I, O> {
        Handler {
            entity: self.name(),
            request: Request::new(name),
            state: PhantomData,
        }
    }

    /// The name of the entity.
    pub const fn name(&self) -> &'static str {
        self.workflow.name()
    }
}

impl<S: Data> Entity<S> {
    /// The stored state after the migration. `None` if that leaves it as it is.
    pub(crate) fn migrated(&self, stored: &[u8]) -> Result<Option<Vec<u8>>, serde_json::Error> {
        let Some(migrate) = self.migrate else {
            return Ok(None);
        };
        let before: serde_json::Value = serde_json::from_slice(stored)?;
        let mut after = before.clone();
        migrate(&mut after);
        (after != before)
            .then(|| serde_json::to_vec(&after))
            .transpose()
    }

    /// Reads a migrated state, and names its fields that are neither read nor dropped.
    pub(crate) fn read(&self, migrated: &[u8]) -> Result<(S, Vec<String>), serde_json::Error> {
        let (state, mut unread) = unread_fields::read(migrated)?;
        unread.extend(unread_fields::unreported(migrated, &state)?);
        unread.retain(|field| {
            !self
                .dropped
                .iter()
                .any(|dropped| names_field(dropped, field))
        });
        Ok((state, unread.into_iter().collect()))
    }
}

fn names_field(pattern: &str, field: &str) -> bool {
    let mut parts = field.split('.');
    pattern.split('.').all(|wanted| {
        parts
            .next()
            .is_some_and(|part| wanted == "*" || wanted == part)
    })
}

impl<S, I, O> Handler<S, I, O> {
    /// The name of the request.
    pub const fn name(&self) -> &'static str {
        self.request.name()
    }
}
