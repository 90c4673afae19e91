//! Extracts bodies, parameters, IDs and keys from requests, and names the field that is invalid.
//!
//! An unknown name is refused with the most similar known one. Only an
//! unknown preference is ignored, as RFC 7240 requires. `query`
//! deserializes query parameters, `payload` deserializes payloads, and
//! `invalid_value` words the errors.

mod body;

use std::time::Duration;

use axum::{
    extract::{FromRequestParts, Path},
    http::{HeaderMap, request::Parts},
};
use serde::{Deserialize, de::DeserializeOwned};
use utoipa::IntoParams;

use holdfast_proto::forms;
use holdfast_raft::Freshness;
use holdfast_scheduler::ids::{PartitionId, RequestId};

use super::{Http, invalid_value::invalid_value, query, response::Problem};
use crate::api::lost_positions;

pub use body::{Body, BodyMax, BodyOrNone, Object};

const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// The longest `wait`. Clients that want to wait longer repeat the call.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The query parameters of a request. If they are invalid, the response names the parameter.
pub struct Params<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Params<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let query = parts.uri.query().unwrap_or_default();
        let parsed = serde_path_to_error::deserialize(query::deserializer(query));
        parsed.map(Self).map_err(|error| {
            let path = error.path().to_string();
            // The path of a repeated parameter has the position of the value, such as `status[1]`.
            let is_repeated = error.path().iter().count() > 1;
            let name = path.rsplit_once('[').filter(|_| is_repeated);
            let name = name.map_or(&*path, |(name, _)| name);
            invalid_value(name, &error.into_inner().to_string())
        })
    }
}

/// The parameters of a read.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ReadParams {
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    pub stale: bool,
    /// Return data at least as recent as this position, which is the `x-holdfast-position` header of an earlier response.
    pub at_least: Option<String>,
}

/// The ID in a path.
pub struct Id(pub String);

impl<S: Send + Sync> FromRequestParts<S> for Id {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let Path(id) = path_segments(parts, state).await?;
        Ok(Self(without_mark(id)))
    }
}

/// The ID and the name in a path.
pub struct IdAndName(pub String, pub String);

impl<S: Send + Sync> FromRequestParts<S> for IdAndName {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let Path((id, name)) = path_segments(parts, state).await?;
        Ok(Self(without_mark(id), without_mark(name)))
    }
}

/// Removes the space behind `.` and `..`. Without one, clients and proxies would take an ID or a name like that for a
/// relative path, even if its dots are escaped.
fn without_mark(segment: String) -> String {
    match segment.as_str() {
        ". " => ".".to_owned(),
        ".. " => "..".to_owned(),
        _ => segment,
    }
}

async fn path_segments<T: DeserializeOwned + Send, S: Send + Sync>(
    parts: &mut Parts,
    state: &S,
) -> Result<Path<T>, Problem> {
    let path = Path::from_request_parts(parts, state).await;
    path.map_err(|rejection| Problem::field("path", rejection.body_text()))
}

/// The key that makes repeated requests safe. If the client sends none, a new one is generated.
pub struct IdempotencyKey {
    pub value: String,
    /// Whether the client sent it, and can therefore repeat the request with the same key.
    pub is_from_client: bool,
}

impl IdempotencyKey {
    /// The key if the client can repeat it, or else an empty text.
    pub fn repeatable(&self) -> String {
        if self.is_from_client {
            self.value.clone()
        } else {
            String::new()
        }
    }

    /// The key as the ID of a run. Only this message can name the header.
    pub fn to_run_id(&self) -> Result<String, Problem> {
        if self.value.contains('~') {
            let problem = "becomes the ID of the run, which cannot have a ~; send an `id` as well";
            return Err(Problem::field(IDEMPOTENCY_KEY, problem));
        }
        Ok(self.value.clone())
    }
}

impl<S: Send + Sync> FromRequestParts<S> for IdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let mut keys = parts.headers.get_all(IDEMPOTENCY_KEY).iter();
        let Some(key) = keys.next() else {
            return Ok(Self {
                value: uuid::Uuid::now_v7().to_string(),
                is_from_client: false,
            });
        };
        let invalid = |problem: &str| Problem::field(IDEMPOTENCY_KEY, problem);
        if keys.any(|other| other != key) {
            return Err(invalid("sent twice with different values"));
        }
        let text = String::from_utf8_lossy(key.as_bytes());
        let value = unquote(&text).ok_or_else(|| invalid("the closing quote is missing"))?;
        // The key becomes the ID of a request, a signal or a run. Only this message can name the header.
        RequestId::new(&value).map_err(|problem| invalid(&problem.to_string()))?;
        Ok(Self {
            value,
            is_from_client: true,
        })
    }
}

/// Reads a key with or without the quotes of a structured field (RFC 9651). `None` if the closing
/// quote is missing.
fn unquote(text: &str) -> Option<String> {
    let Some(quoted) = text.trim().strip_prefix('"') else {
        return Some(text.trim().to_owned());
    };
    let (mut key, mut rest) = (String::new(), quoted.chars());
    loop {
        match rest.next()? {
            '"' => return Some(key),
            '\\' => key.push(rest.next()?),
            other => key.push(other),
        }
    }
}

/// Reads the time that a client wants to wait from `Prefer: wait=30`. A preference that is not
/// understood is ignored.
pub fn preferred_wait(headers: &HeaderMap) -> Option<Duration> {
    let values = headers.get_all("prefer").iter();
    let mut preferences = values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split([',', ';']));
    preferences.find_map(|preference| {
        let (name, value) = preference.split_once('=')?;
        let is_wait = name.trim().eq_ignore_ascii_case("wait");
        let value = value.trim().trim_matches('"');
        parse_wait(value).ok().filter(|_| is_wait)
    })
}

/// Parses a `wait`. A plain number is in seconds, as RFC 7240 defines it for `Prefer`. Longer times are reduced to the limit.
pub fn parse_wait(text: &str) -> Result<Duration, Problem> {
    let wait = forms::duration(text)
        .or_else(|problem| {
            let is_number = text.trim().chars().all(|c| c.is_ascii_digit() || c == '.');
            if is_number {
                forms::duration(&format!("{text}s"))
            } else {
                Err(problem)
            }
        })
        .map_err(|problem| Problem::field("wait", problem))?;
    Ok(wait.min(WAIT_MAX))
}

impl Http {
    /// Converts `stale` and `at_least` to a freshness. Waits until this node has reached the
    /// position in `at_least`.
    pub async fn freshness(
        &self,
        is_stale_allowed: bool,
        at_least: Option<&str>,
    ) -> Result<Freshness, Problem> {
        let Some(at_least) = at_least else {
            return Ok(if is_stale_allowed {
                Freshness::Stale
            } else {
                Freshness::Linear
            });
        };
        for (group, index) in parse_positions(at_least)? {
            let partition = self.api.partitions.get(PartitionId(group));
            let partition = partition.ok_or_else(|| {
                Problem::field("at_least", format!("there is no partition {group}"))
            })?;
            lost_positions::wait_for_entry(&partition, index).await?;
        }
        Ok(Freshness::Stale) // this node has reached the position, so its own rows are fresh enough
    }

    /// Creates a request for a service that reads with the requested freshness.
    pub async fn read_request<M>(
        &self,
        message: M,
        is_stale_allowed: bool,
        at_least: Option<&str>,
    ) -> Result<tonic::Request<M>, Problem> {
        let mut request = tonic::Request::new(message);
        let freshness = self.freshness(is_stale_allowed, at_least).await?;
        request.extensions_mut().insert(freshness);
        Ok(request)
    }
}

/// Parses `GROUP:INDEX.SLOT,…` into groups and indexes.
fn parse_positions(text: &str) -> Result<Vec<(u32, u64)>, Problem> {
    let parsed = crate::api::events::cursor::parse_cursor(text);
    let positions = parsed.ok_or_else(|| {
        let problem = "not a position; use the x-holdfast-position header of a response";
        Problem::field("at_least", problem)
    })?;
    Ok(positions
        .into_iter()
        .map(|(group, position)| (group, position.index))
        .collect())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn a_preferred_wait_may_have_several_forms_and_an_invalid_one_is_ignored() {
        let preferred = |value: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert("prefer", HeaderValue::from_static(value));
            preferred_wait(&headers)
        };
        assert!(preferred_wait(&HeaderMap::new()).is_none());
        assert_eq!(preferred("respond-async, wait=100"), Some(WAIT_MAX));
        for (value, seconds) in [("wait=20s", 20), ("wait=\"2\"", 2), ("WAIT=1", 1)] {
            assert_eq!(preferred(value), Some(Duration::from_secs(seconds)));
        }
        assert_eq!(preferred("wait=long"), None);
        assert_eq!(preferred("handling=lenient"), None);
    }

    #[test]
    fn an_idempotency_key_may_be_quoted() {
        for key in [
            "8e03978e-40d5",
            " \"8e03978e-40d5\" ",
            "\"8e03978e-40d5\"; v=1",
        ] {
            assert_eq!(unquote(key).as_deref(), Some("8e03978e-40d5"), "{key}");
        }
        assert_eq!(unquote(r#""a\"b""#).as_deref(), Some("a\"b"));
        assert_eq!(unquote("\"half"), None);
    }

    #[tokio::test]
    async fn an_empty_or_invalid_idempotency_key_is_refused_by_its_own_name() {
        let (spaced, accented) = (["order 17"; 2], ["Käse-7"; 2]);
        for [key, repeated] in [[""; 2], ["\"\""; 2], spaced, accented, ["a", "b"]] {
            let request = axum::http::Request::builder()
                .header(IDEMPOTENCY_KEY, key.as_bytes())
                .header(IDEMPOTENCY_KEY, repeated.as_bytes());
            let (mut parts, ()) = request.body(()).unwrap().into_parts();
            let read = IdempotencyKey::from_request_parts(&mut parts, &()).await;
            let refused = read.err().unwrap();
            assert_eq!(refused.errors[0].field, "idempotency-key", "{key}");
        }
    }
}
