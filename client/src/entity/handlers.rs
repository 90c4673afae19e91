//! `Handlers`: the functions of an entity in Rust, which get its state with its type.

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::Arc,
};

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use holdfast_proto::v1;

use super::{Entity, Handler};
use crate::{
    Cx, Data, Fail,
    cx::{
        WorkflowState,
        entity::{CallHandler, HandlerEnd},
    },
    debug::show_fields,
    digest,
    error::panic_text,
    time::millis,
};

/// Calls a handler with a state and an input. Returns the new state and the reply.
type Function<S> =
    Box<dyn Fn(S, Cx, Bytes) -> LocalBoxFuture<'static, Result<(S, Bytes), Fail>> + Send + Sync>;

/// An entity with its functions, which [`Worker::entity`](crate::Worker::entity) registers.
#[must_use = "a worker has to register it"]
pub struct Handlers<S> {
    pub(crate) entity: Entity<S>,
    functions: BTreeMap<&'static str, Function<S>>,
}

show_fields!(Handlers<S>, |handlers| entity: handlers.entity, handlers: handlers.functions.keys());

impl<S: Data + Default> Entity<S> {
    /// Gives the first request its function, as [`Handlers::on`] does.
    pub fn on<I: Data, O: Data, F>(self, handler: Handler<S, I, O>, f: F) -> Handlers<S>
    where
        F: AsyncFn(&mut S, Cx, I) -> Result<O, Fail> + Send + Sync + 'static,
    {
        let functions = BTreeMap::new();
        Handlers {
            entity: self,
            functions,
        }
        .on(handler, f)
    }
}

impl<S: Data + Default> Handlers<S> {
    /// Gives a request its function, for which the rules of workflow functions hold.
    ///
    /// If it returns a reply, the new state is stored with it. If it returns a [`Fail`], its steps are undone, the request is
    /// refused, and the state stays as it was.
    ///
    /// # Panics
    /// The request has a function already.
    pub fn on<I: Data, O: Data, F>(mut self, handler: Handler<S, I, O>, f: F) -> Self
    where
        F: AsyncFn(&mut S, Cx, I) -> Result<O, Fail> + Send + Sync + 'static,
    {
        let (name, f) = (handler.name(), Arc::new(f));
        let function: Function<S> = Box::new(move |mut stored, cx, input| {
            let f = Arc::clone(&f);
            Box::pin(async move {
                let state = Rc::clone(&cx.0);
                state.find_unread_input::<I>(&input);
                let input = state.convert(|| serde_json::from_slice(&input));
                let input = input.map_err(|cause| state.refuse_input(cause.to_string()))?;
                let reply = f(&mut stored, cx, input).await?;
                let reply = state.convert(|| state.encode_reply(name, &reply));
                Ok((
                    stored,
                    reply.map_err(|refusal| Fail::new(&refusal.code, refusal.message))?,
                ))
            })
        });
        let is_new = self.functions.insert(name, function).is_none();
        assert!(
            is_new,
            "entity {} has two handlers {name}",
            self.entity.name()
        );
        self
    }

    pub(crate) fn registration(&self) -> v1::EntityRegistration {
        let ms = |d: Option<_>| d.map_or(0, |d| millis(d).max(1));
        v1::EntityRegistration {
            handlers: self.functions.keys().map(ToString::to_string).collect(),
            idle_timeout_ms: ms(self.entity.idle_timeout),
            remember_ids_ms: ms(self.entity.remember_ids),
        }
    }

    pub(crate) fn into_call(self) -> CallHandler {
        let handlers = Arc::new(self);
        Arc::new(move |state, stored, request| {
            let handlers = Arc::clone(&handlers);
            Box::pin(async move { handlers.call(&state, stored, request).await })
        })
    }

    async fn call(
        &self,
        state: &Rc<WorkflowState>,
        stored: Option<Bytes>,
        request: Option<v1::ReceivedRequest>,
    ) -> HandlerEnd {
        let load = AssertUnwindSafe(|| {
            stored
                .as_ref()
                .map_or_else(|| Ok(S::default()), |stored| self.load(stored))
        });
        let loaded = state.convert(|| catch_unwind(load));
        let loaded = match loaded.unwrap_or_else(|panic| {
            Err(format!(
                "its migration has panicked: {}",
                panic_text(&*panic)
            ))
        }) {
            Ok(loaded) => loaded,
            Err(why) => return HandlerEnd::UnreadableState(why),
        };
        let handled = match request {
            Some(request) => {
                self.functions[request.name.as_str()](loaded, Cx(Rc::clone(state)), request.input)
                    .await
            }
            None => Ok((loaded, Bytes::new())),
        };
        let (new, reply) = match handled {
            Ok(handled) => handled,
            Err(refusal) => return HandlerEnd::Refused(refusal),
        };
        match state.convert(|| self.write(&new)) {
            Ok(state) => HandlerEnd::Handled { reply, state },
            Err(cause) => {
                let message = state.explain_unrecordable(format_args!("the new state"), &cause);
                HandlerEnd::Refused(Fail::new("STATE_TYPE", message))
            }
        }
    }

    fn load(&self, stored: &[u8]) -> Result<S, String> {
        let migrated = self
            .entity
            .migrated(stored)
            .map_err(|cause| cause.to_string())?;
        self.read_all(migrated.as_deref().unwrap_or(stored))
    }

    fn read_all(&self, json: &[u8]) -> Result<S, String> {
        let (state, unread) = self.entity.read(json).map_err(|cause| cause.to_string())?;
        if unread.is_empty() {
            return Ok(state);
        }
        Err(format!(
            "nothing reads its field {}; add a migration, or declare the field dropped",
            unread.join(", ")
        ))
    }

    /// Refuses a state that the next request would not get as it is.
    fn write(&self, state: &S) -> Result<Bytes, String> {
        let written = digest::text(state).map_err(|cause| cause.to_string())?;
        if let Some(loss) = written.loss {
            return Err(loss);
        }
        if !matches!(self.entity.migrated(&written.json), Ok(None)) {
            return Err(
                "the migration would change it again; it may convert only older states".to_owned(),
            );
        }
        self.read_all(&written.json)?;
        Ok(written.json)
    }
}
