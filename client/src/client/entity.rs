//! `EntityHandle`: the requests and the state of one entity, and the repairs of operators.

use bytes::Bytes;
use holdfast_proto::{
    LARGE_MESSAGE_BYTES_MAX, state,
    v1::{self, entities_client::EntitiesClient},
};
use serde_json::{Value, value::RawValue};

use super::{Client, OutgoingRequest, Run, SentRequest, runs_service::time_to_send};
use crate::{ClientError, Data, Ended, Entity, Handler, debug::show_fields};

impl Client {
    /// Returns a handle for the entity with this ID. This makes no call: its first request creates it.
    ///
    /// ```no_run
    /// # use holdfast::{Client, Entity, Handler};
    /// # const ACCOUNT: Entity<u64> = Entity::new("account");
    /// # const DEPOSIT: Handler<u64, u64, u64> = ACCOUNT.handler("deposit");
    /// # async fn demo(client: Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let ada = client.entity(ACCOUNT, "account-ada");
    /// ada.request(DEPOSIT, 500).id("salary-2026-03").await?;
    /// println!("{} cents", ada.state().await?);
    /// # Ok(()) }
    /// ```
    pub fn entity<S>(&self, entity: Entity<S>, id: impl Into<String>) -> EntityHandle<S> {
        EntityHandle {
            client: self.clone(),
            entity,
            id: id.into(),
            tenant: None,
        }
    }
}

/// A handle for one entity. See [`Client::entity`].
pub struct EntityHandle<S> {
    client: Client,
    entity: Entity<S>,
    id: String,
    tenant: Option<String>,
}

show_fields!(EntityHandle<S>, |handle| id: handle.id);

impl<S> Clone for EntityHandle<S> {
    fn clone(&self) -> Self {
        Self {
            tenant: self.tenant.clone(),
            ..self.client.entity(self.entity, &self.id)
        }
    }
}

impl<S: Data + Default> EntityHandle<S> {
    /// Sets the tenant that the entity gets if a request of this handle creates it. See [`Start::tenant`](crate::Start::tenant).
    #[must_use]
    pub fn tenant(mut self, tenant: impl Into<String>) -> Self {
        self.tenant = Some(tenant.into());
        self
    }

    /// Sends a request, and waits for the reply of its handler, as [`Run::request`] does.
    pub fn request<I: Data, O: Data>(
        &self,
        handler: Handler<S, I, O>,
        input: I,
    ) -> OutgoingRequest<O> {
        // The run may still be a loop with this name, which would begin again without its state.
        let mut start = self.client.start(self.entity.workflow, &self.id, ());
        if let Some(tenant) = &self.tenant {
            start = start.tenant(tenant);
        }
        start
            .if_ended(Ended::Reject)
            .request(handler.request, input)
    }

    /// Returns a handle for a request that was sent with this ID, maybe by another program. This makes no call.
    pub fn sent_request<I, O>(&self, handler: Handler<S, I, O>, id: &str) -> SentRequest<O> {
        self.run().sent_request(handler.request, id)
    }

    /// The entity as a run, with its views, its streams and its history.
    pub fn run(&self) -> Run<()> {
        self.client.run(self.entity.workflow, &self.id)
    }

    /// Reads the state after the last request that has ended. This needs no worker. An entity that does not exist has the
    /// default state.
    ///
    /// # Errors
    /// Fails if the stored state does not fit `S`. Fields that a newer version has added are ignored, unless a field of `S`
    /// is missing, too: it may have been renamed, and its default would be wrong.
    pub async fn state(&self) -> Result<S, ClientError> {
        let stored = match self.run().state_of_kind(Some(self.entity.name())).await {
            Ok(stored) => stored.json,
            Err(ClientError::NotFound(_)) => None,
            Err(other) => return Err(other),
        };
        let Some(stored) = stored else {
            return Ok(S::default());
        };
        self.read(stored.get().as_bytes())
            .map_err(|cause| unreadable(&self.id, cause))
    }

    fn read(&self, stored: &[u8]) -> Result<S, Box<dyn std::error::Error>> {
        let migrated = self.entity.migrated(stored)?;
        let stored = migrated.as_deref().unwrap_or(stored);
        let (state, unread) = self.entity.read(stored)?;
        if !unread.is_empty()
            && lacks_field(
                &serde_json::from_slice(stored)?,
                &serde_json::to_value(&state)?,
            )
        {
            return Err(format!("nothing reads its field {}", unread.join(", ")).into());
        }
        Ok(state)
    }
}

fn lacks_field(stored: &Value, read: &Value) -> bool {
    match (stored, read) {
        (Value::Object(stored), Value::Object(read)) => read.iter().any(|(name, read)| {
            stored
                .get(name)
                .is_none_or(|stored| lacks_field(stored, read))
        }),
        (Value::Array(stored), Value::Array(read)) => stored
            .iter()
            .zip(read)
            .any(|(stored, read)| lacks_field(stored, read)),
        _ => false,
    }
}

fn unreadable(id: &str, cause: impl std::fmt::Display) -> ClientError {
    ClientError::Refused {
        code: "HF3002".to_owned(),
        message: format!("the state of {id} cannot be read: {cause}"),
    }
}

/// The state of an entity without its type. See [`Run::state_text`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct StoredState {
    /// `None` if the entity has its initial state, which only workers know.
    pub json: Option<Box<RawValue>>,
    /// Changes whenever the state does.
    pub revision: u64,
}

impl<O> Run<O> {
    /// Reads the state of an entity as the node sends it, without decoding it.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run, and `Refused` if it is no entity.
    #[doc(hidden)]
    pub async fn raw_state(&self) -> Result<v1::EntityState, ClientError> {
        let request = v1::GetStateRequest {
            run_id: self.id.clone(),
        };
        let send = |channel, request| async move {
            EntitiesClient::new(channel)
                .max_decoding_message_size(LARGE_MESSAGE_BYTES_MAX)
                .get_state(request)
                .await
        };
        self.caller.call(Some(&self.id), request, send).await
    }

    /// Reads the state of an entity as JSON text. Use this in tools that do not know its type.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such run, and `Refused` if it is no entity or this client lacks its codec.
    pub async fn state_text(&self) -> Result<StoredState, ClientError> {
        self.state_of_kind(None).await
    }

    /// Refuses the state of another kind of entity than this one, which may well have the same fields.
    pub(crate) async fn state_of_kind(
        &self,
        entity: Option<&str>,
    ) -> Result<StoredState, ClientError> {
        let mut stored = self.raw_state().await?;
        if let Some(meant) = entity.filter(|meant| *meant != stored.workflow) {
            let (id, actual) = (&self.id, &stored.workflow);
            let why = format!(
                "it belongs to {actual}, not to {meant}; put the kind of an entity into its ID, as in {meant}-{id}"
            );
            return Err(unreadable(id, why));
        }
        for part in &mut stored.parts {
            let decoded = self.caller.payloads().decode_input(part);
            decoded.map_err(|why| {
                unreadable(&self.id, format!("this client cannot decode it: {why}"))
            })?;
        }
        let json = stored.parts.split_first().map(|(whole, patches)| {
            let json =
                state::assemble(whole, patches).and_then(|json| serde_json::from_slice(&json).ok());
            json.ok_or_else(|| unreadable(&self.id, "it is not JSON"))
        });
        Ok(StoredState {
            json: json.transpose()?,
            revision: stored.revision,
        })
    }

    /// Replaces the state of an entity if it still has the [revision](StoredState::revision) that was read. The audit log
    /// gets the reason.
    ///
    /// # Errors
    /// Returns `Refused` if the state has changed, a request is in progress, or the text is no JSON of at most 2 MiB.
    pub async fn replace_state(
        &self,
        json: &str,
        revision: u64,
        reason: &str,
    ) -> Result<(), ClientError> {
        let mut state: Bytes =
            super::payload::check_text_below("the state", json, state::BYTES_MAX)?;
        self.caller.payloads().encode("the state", &mut state)?;
        let within = time_to_send(state.len());
        let request = v1::ReplaceStateRequest {
            run_id: self.id.clone(),
            state,
            revision,
            reason: reason.to_owned(),
            request_id: self.request_id(),
        };
        let send = |channel, request| async move {
            EntitiesClient::new(channel).replace_state(request).await
        };
        self.caller
            .call_within(Some(&self.id), request, within, send)
            .await
            .map(drop)
    }

    /// Refuses an open request of an entity with the code `CANCELLED`, after its undos. The entity goes on with the next one.
    ///
    /// # Errors
    /// Returns `Refused` if the request is not open.
    pub async fn refuse_request(&self, id: &str, reason: &str) -> Result<(), ClientError> {
        let request = v1::RefuseRequestRequest {
            run_id: self.id.clone(),
            refused_id: id.to_owned(),
            reason: reason.to_owned(),
            request_id: self.request_id(),
        };
        let send = |channel, request| async move {
            EntitiesClient::new(channel).refuse_request(request).await
        };
        self.caller
            .call(Some(&self.id), request, send)
            .await
            .map(drop)
    }
}
