//! Reads JSON bodies, and names the field that is invalid.

use std::{
    fmt,
    io::{self, Read},
    marker::PhantomData,
};

use axum::{
    extract::{FromRequest, Request, rejection::BytesRejection},
    http::{HeaderMap, StatusCode, header},
};
use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, MapAccess, Visitor, value::MapAccessDeserializer},
};

use holdfast_proto::{codes, json};
use holdfast_scheduler::bounds::INLINE_PAYLOAD_BYTES_MAX;

use crate::api::{
    blocking,
    http::{
        BODY_BYTES_MAX,
        invalid_value::{invalid_value, without_position},
        response::Problem,
    },
    memory::Memory,
};

/// The size that the bodies of a route may have, also after their decompression.
#[derive(Debug, Clone, Copy)]
pub struct BodyMax(pub usize);

/// A JSON body. It may be compressed with gzip and start with a byte order mark. A missing body,
/// `null` and `[]` are read as an empty object.
pub struct Body<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        read_body(request, state, "{}").await.map(Self)
    }
}

/// A [`Body`] that must be neither `null` nor `[]`, because a missing one has a meaning.
pub struct BodyOrNone<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for BodyOrNone<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        read_body(request, state, "null").await.map(Self)
    }
}

/// Reads a body. `null` is read as the JSON text `instead_of_null`. If that is an empty object, `[]` is one as well, because PHP writes
/// it so.
async fn read_body<T: DeserializeOwned, S: Send + Sync>(
    request: Request,
    state: &S,
    instead_of_null: &str,
) -> Result<T, Problem> {
    let headers = request.headers().clone();
    let max = request.extensions().get::<BodyMax>();
    let max = max.map_or(BODY_BYTES_MAX, |max| max.0);
    let bytes = Bytes::from_request(request, state).await;
    let bytes = bytes.map_err(|rejection| unreadable_body(&rejection))?;
    if bytes.is_empty() {
        return parse("{}");
    }
    verify_content_type(&headers)?;
    let bytes = blocking::process(bytes.len(), || decompress(&headers, bytes, max))?;
    blocking::process(bytes.len(), || decode(&bytes, instead_of_null))
}

fn decode<T: DeserializeOwned>(bytes: &[u8], instead_of_null: &str) -> Result<T, Problem> {
    let text = json::decode(bytes).map_err(|problem| Problem::field("body", problem))?;
    match text.trim() {
        "" => parse("{}"),
        "null" => parse(instead_of_null),
        "[]" if instead_of_null == "{}" => parse("{}"),
        json => parse(json),
    }
}

fn unsupported(message: String) -> Problem {
    Problem::new(codes::INVALID_INPUT, message).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE)
}

/// Refuses a content type other than JSON. A body without a content type is read as JSON.
fn verify_content_type(headers: &HeaderMap) -> Result<(), Problem> {
    let Some(content_type) = headers.get(header::CONTENT_TYPE) else {
        return Ok(());
    };
    let content_type = String::from_utf8_lossy(content_type.as_bytes()).to_lowercase();
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    let is_json = match media_type.split_once('/') {
        Some(("application" | "text", "json")) => true,
        Some(("application", subtype)) => subtype.ends_with("+json"),
        _ => media_type.is_empty(),
    };
    if is_json {
        return Ok(());
    }
    let message = format!("content-type: the body must be application/json, not {media_type}");
    Err(unsupported(message))
}

fn decompress(headers: &HeaderMap, bytes: Bytes, max: usize) -> Result<Bytes, Problem> {
    let Some(encoding) = headers.get(header::CONTENT_ENCODING) else {
        return Ok(bytes);
    };
    let encoding = String::from_utf8_lossy(encoding.as_bytes()).to_lowercase();
    match encoding.trim() {
        "" | "identity" => return Ok(bytes),
        "gzip" | "x-gzip" => {}
        other => {
            let message = format!(
                "content-encoding: {other} is not supported; use gzip, or leave out this header"
            );
            return Err(unsupported(message));
        }
    }
    let decoder = MultiGzDecoder::new(&bytes[..]).take(max as u64 + 1);
    let decompressed = read_all(decoder).map_err(|cause| {
        let problem = format!("not valid gzip data, as the content-encoding header says: {cause}");
        Problem::field("body", problem)
    })?;
    if decompressed.len() > max {
        let message = format!("body: more than {max} bytes after decompression");
        return Err(Problem::new(codes::TOO_LARGE, message));
    }
    Memory::current().reserve(decompressed.len())?;
    Ok(decompressed.into())
}

/// Reads data whose size is not known before. Other calls continue as soon as it is large.
fn read_all(mut reader: impl Read) -> io::Result<Vec<u8>> {
    let mut data = Vec::new();
    let small = INLINE_PAYLOAD_BYTES_MAX as u64 + 1;
    reader.by_ref().take(small).read_to_end(&mut data)?;
    blocking::process(data.len(), || reader.read_to_end(&mut data))?;
    Ok(data)
}

fn unreadable_body(rejection: &BytesRejection) -> Problem {
    if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE {
        let message = "body: too large; a request may have up to 1 MiB, a signal, an answer or the output of a step 33 MiB, and a start 65 MiB";
        return Problem::new(codes::TOO_LARGE, message);
    }
    let message = format!("body: {}", rejection.body_text());
    Problem::new(codes::INVALID_INPUT, message)
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, Problem> {
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let parsed = serde_path_to_error::deserialize(&mut deserializer);
    let Object(value) = parsed.map_err(|error| {
        let path = error.path().to_string();
        let error = error.into_inner();
        let why = json::explain(text, &error);
        if error.is_data() {
            invalid_value(&path, without_position(&why))
        } else {
            invalid_value(&path, &not_json(&why))
        }
    })?;
    let ended = deserializer.end();
    ended.map_err(|error| invalid_value("", &not_json(&json::explain(text, &error))))?;
    Ok(value)
}

fn not_json(why: &str) -> String {
    format!("the body is not JSON: {why}")
}

/// Deserializes a struct from a JSON object only. By default, serde also accepts an array with the fields in order.
#[derive(Debug)]
pub struct Object<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer
            .deserialize_map(ObjectVisitor(PhantomData))
            .map(Self)
    }
}

struct ObjectVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
        T::deserialize(MapAccessDeserializer::new(fields))
    }
}

#[cfg(test)]
mod tests {
    use std::{io::Write, sync::mpsc, time::Duration};

    use axum::http::{HeaderName, HeaderValue};
    use flate2::{Compression, write::GzEncoder};

    use super::*;
    use crate::api::http::payload::Payload;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Start {
        #[expect(dead_code, reason = "only the name of the field matters")]
        workflow: Option<String>,
        #[expect(dead_code, reason = "only the name of the field matters")]
        signal: Option<Object<Signal>>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Signal {
        #[expect(dead_code, reason = "only the name of the field matters")]
        signal_id: Option<String>,
    }

    #[test]
    fn an_unknown_field_is_refused_with_the_most_similar_known_one() {
        let refused = parse::<Start>(r#"{"workflo":"order"}"#).unwrap_err();
        assert_eq!(refused.detail, "workflo: unknown; did you mean workflow?");
        let refused = parse::<Start>(r#"{"signal":{"id":"a"}}"#).unwrap_err();
        assert_eq!(refused.errors[0].field, "signal.id");
        assert!(
            refused.detail.ends_with("did you mean signal_id?"),
            "{refused:?}"
        );
    }

    #[test]
    fn a_missing_or_repeated_field_is_refused_by_its_own_name() {
        #[derive(Debug, Deserialize)]
        struct Restart {
            #[expect(dead_code, reason = "only the name of the field matters")]
            from: String,
        }
        #[derive(Debug, Deserialize)]
        struct Nested {
            #[expect(dead_code, reason = "only the name of the field matters")]
            restart: Object<Restart>,
        }
        let refused = parse::<Restart>("{}").unwrap_err();
        assert_eq!(refused.detail, "from: a value is required");
        let refused = parse::<Nested>(r#"{"restart":{}}"#).unwrap_err();
        assert_eq!(refused.errors[0].field, "restart.from");
        let refused = parse::<Restart>(r#"{"from":"a","from":"b"}"#).unwrap_err();
        assert_eq!(refused.detail, "from: may be given only once");
    }

    #[test]
    fn a_value_of_the_wrong_type_is_refused_with_the_name_of_its_field() {
        let refused = parse::<Start>(r#"{"signal":{"signal_id":7}}"#).unwrap_err();
        assert_eq!(refused.errors[0].field, "signal.signal_id");
    }

    #[test]
    fn a_body_that_is_not_json_is_refused_with_the_position_of_the_error() {
        for (body, position) in [
            (r#"{"workflow":"order",}"#, "line 1 column 21"),
            ("{'workflow':'order'}", "line 1 column 2"),
            ("{} {}", "line 1 column 4"),
            ("{", "line 1 column 1"),
        ] {
            let refused = parse::<Start>(body).unwrap_err();
            let problem = "request: the body is not JSON: ";
            assert!(refused.detail.starts_with(problem), "{refused:?}");
            assert!(refused.detail.contains(position), "{refused:?}");
        }
    }

    #[test]
    fn an_array_is_not_accepted_as_an_object() {
        for array in [r#"["order",null]"#, r#"{"signal":["s-1"]}"#] {
            let refused = parse::<Start>(array).unwrap_err();
            let expected = "expected an object, found a list";
            assert!(refused.detail.contains(expected), "{refused:?}");
        }
    }

    #[tokio::test]
    async fn a_missing_body_is_an_empty_object_and_null_is_one_only_where_it_means_the_same() {
        let request = |body: &'static str| Request::new(axum::body::Body::from(body));
        for body in ["", " ", "{}"] {
            let read = BodyOrNone::<Start>::from_request(request(body), &()).await;
            assert!(read.is_ok(), "{body:?}");
        }
        for body in ["null", "[]"] {
            let read = Body::<Start>::from_request(request(body), &()).await;
            assert!(read.is_ok(), "{body}");
            let read = BodyOrNone::<Start>::from_request(request(body), &()).await;
            assert_eq!(read.err().unwrap().status, 422, "{body}");
        }
    }

    fn headers(name: HeaderName, value: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(name, HeaderValue::from_static(value))])
    }

    #[test]
    fn all_content_types_of_json_are_accepted() {
        let verify = |value| verify_content_type(&headers(header::CONTENT_TYPE, value));
        for json in [
            "Application/JSON",
            "text/json; charset=utf-8",
            "application/vnd.api+json",
            "",
        ] {
            assert!(verify(json).is_ok(), "{json}");
        }
        assert!(verify_content_type(&HeaderMap::new()).is_ok());
        let refused = verify("application/x-www-form-urlencoded").unwrap_err();
        assert_eq!(refused.status, 415);
    }

    #[test]
    fn a_gzip_body_is_decompressed_up_to_the_limit_and_other_encodings_are_refused() {
        let compress = |bytes: &[u8]| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
            encoder.write_all(bytes).unwrap();
            Bytes::from(encoder.finish().unwrap())
        };
        let gzip = headers(header::CONTENT_ENCODING, "GZip");
        assert_eq!(decompress(&gzip, compress(b"{}"), 2).unwrap(), "{}");
        let bomb = compress(&vec![b' '; BODY_BYTES_MAX + 1]);
        let refused = decompress(&gzip, bomb, BODY_BYTES_MAX).unwrap_err();
        assert_eq!(refused.status, 413);
        let plain = decompress(&gzip, Bytes::from_static(b"{}"), 2).unwrap_err();
        assert_eq!(plain.status, 422);
        let other = headers(header::CONTENT_ENCODING, "br");
        let refused = decompress(&other, Bytes::new(), 2).unwrap_err();
        assert!(refused.status == 415 && refused.detail.contains("br"));
    }

    /// Data that ends when another task has run.
    struct EndsAfterOtherTask(mpsc::Receiver<()>);

    impl Read for EndsAfterOtherTask {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            let ended = self.0.recv_timeout(Duration::from_secs(20));
            ended.map(|()| 0).map_err(io::Error::other)
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_continue_while_a_small_body_becomes_a_large_one() {
        let (sender, receiver) = mpsc::channel();
        let call = tokio::spawn(async move {
            tokio::spawn(async move { sender.send(()) });
            let start = io::repeat(b' ').take(INLINE_PAYLOAD_BYTES_MAX as u64 + 1);
            read_all(start.chain(EndsAfterOtherTask(receiver)))
        });
        let data = call.await.unwrap().unwrap();
        assert_eq!(data.len(), INLINE_PAYLOAD_BYTES_MAX + 1);
    }

    #[test]
    fn a_payload_that_is_nested_too_deeply_is_refused_with_the_name_of_its_field() {
        #[derive(Debug, Deserialize)]
        struct WithInput {
            #[expect(dead_code, reason = "only the name of the field matters")]
            input: Payload,
        }
        let deep = |levels: usize| {
            let input = "[".repeat(levels) + &"]".repeat(levels);
            parse::<WithInput>(&format!(r#"{{"input":{input}}}"#))
        };
        assert!(deep(json::DEPTH_MAX).is_ok());
        let refused = deep(json::DEPTH_MAX + 1).unwrap_err();
        assert_eq!(refused.errors[0].field, "input");
    }
}
