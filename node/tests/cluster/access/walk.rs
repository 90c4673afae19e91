//! Calls every route and every gRPC method with one key, and collects everything that the node answers.
//!
//! Routes come from the OpenAPI document and methods from the descriptors, as do the rows of the permission table. So a
//! route that is added later is called as well.

use std::{collections::BTreeMap, fmt::Write, time::Duration};

use bytes::{Buf, BufMut, Bytes};
use futures::{FutureExt, StreamExt, stream};
use holdfast_proto::{api_key::ApiKey, v1};
use prost::{Message, encoding};
use prost_types::{DescriptorProto, FileDescriptorSet, field_descriptor_proto::Type};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::{
    Status,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    transport::Channel,
};

use super::with_key;
use crate::{
    harness::{Cluster, PATIENCE},
    http_client,
};

/// A stream that stays open has said everything when it is silent for this time.
const SILENCE: Duration = Duration::from_millis(300);

/// What the requests of a walk ask for: values by the names of fields and parameters. `schedule` and `limit` are the
/// `name` in the routes for these.
#[derive(Clone, Default)]
pub struct Target(BTreeMap<&'static str, String>);

impl Target {
    pub fn with(mut self, field: &'static str, value: impl ToString) -> Self {
        self.0.insert(field, value.to_string());
        self
    }

    fn value(&self, route: &str, field: &str) -> Option<&str> {
        let route = route.to_lowercase();
        let mut kinds = ["schedule", "limit", "workflow", "view", "stream"].into_iter();
        let field = match field {
            "name" => kinds.find(|kind| route.contains(kind)).unwrap_or("signal"),
            "id" if route.contains("/workers/") => "worker",
            "id" | "run_id" => "run",
            "steps" => "step",
            "key" | "request_id" if route.contains("repl") => "request",
            "from" if route.ends_with("/events") => "position",
            other => other,
        };
        self.0.get(field).map(String::as_str)
    }
}

/// Everything that a node has answered to one request.
#[derive(Debug)]
pub struct Answer {
    pub route: String,
    /// The values that the request has named.
    pub asked: Vec<String>,
    pub text: String,
}

impl Answer {
    /// Whether the answer has a word in another place than where it repeats the request.
    pub fn reveals(&self, word: &str) -> bool {
        let mut text = self.text.clone();
        for value in self.asked.iter().filter(|value| value.contains(word)) {
            text = text.replace(value, "");
        }
        text.contains(word)
    }
}

/// Calls each route twice for each target: with what it needs, and with all filters that it has.
pub async fn walk(cluster: &Cluster, key: &ApiKey, targets: &[Target]) -> Vec<Answer> {
    let node = cluster.leader(1).await;
    let base = format!("http://{}", cluster.nodes[node].node().api());
    let http = http_client();
    let document = http.get(format!("{base}/api/openapi.json")).send().await;
    let document: Value = document.unwrap().json().await.unwrap();
    let descriptors = FileDescriptorSet::decode(holdfast_proto::DESCRIPTORS).unwrap();
    let channel = cluster.channel(node);
    let mut calls = Vec::new();
    for (target, is_full) in targets.iter().flat_map(|one| [(one, false), (one, true)]) {
        let call = Call {
            http: &http,
            key,
            target,
            is_full,
        };
        for (path, methods) in document["paths"].as_object().unwrap() {
            for method in methods.as_object().unwrap().keys() {
                calls.push(call.route(&base, &document, path, method).boxed_local());
            }
        }
        for (route, input) in grpc_methods(&descriptors) {
            calls.push(
                call.grpc(&channel, &descriptors, route, input)
                    .boxed_local(),
            );
        }
    }
    stream::iter(calls).buffer_unordered(8).collect().await
}

/// Each method with the name of its request.
fn grpc_methods(descriptors: &FileDescriptorSet) -> impl Iterator<Item = (String, &str)> {
    let files = descriptors.file.iter();
    let public = files.filter(|file| file.package() == "holdfast.v1");
    public.flat_map(|file| &file.service).flat_map(|service| {
        service.method.iter().map(move |method| {
            let route = format!("holdfast.v1.{}/{}", service.name(), method.name());
            (route, method.input_type())
        })
    })
}

#[derive(Clone, Copy)]
struct Call<'a> {
    http: &'a reqwest::Client,
    key: &'a ApiKey,
    target: &'a Target,
    is_full: bool,
}

impl Call<'_> {
    /// The value for a field, which is noted in `asked`.
    fn value(self, route: &str, field: &str, asked: &mut Vec<String>) -> Option<String> {
        let value = self.target.value(route, field)?.to_owned();
        asked.push(value.clone());
        Some(value)
    }

    async fn route(self, base: &str, document: &Value, path: &str, method: &str) -> Answer {
        let route = format!("{} {path}", method.to_uppercase());
        let operation = &document["paths"][path][method];
        let (mut url, mut query, mut asked) = (format!("{base}{path}"), Vec::new(), Vec::new());
        for parameter in operation["parameters"].as_array().into_iter().flatten() {
            let name = parameter["name"].as_str().unwrap();
            if parameter["in"] == "path" {
                let value = self.value(path, name, &mut asked).unwrap_or("1".to_owned());
                url = url.replace(&format!("{{{name}}}"), &value);
            } else if ["input", "payloads", "explain"].contains(&name) {
                query.push(format!("{name}=true"));
            } else if name == "from" || (self.is_full && ["run", "workflow"].contains(&name)) {
                let value = self.value(path, name, &mut asked);
                query.extend(value.map(|value| format!("{name}={value}")));
            }
        }
        let method = Method::from_bytes(method.to_uppercase().as_bytes()).unwrap();
        let request = self.http.request(method, url + "?" + &query.join("&"));
        let mut request = request.bearer_auth(self.key.text());
        if path.contains("/requests/") {
            request = request.header("prefer", "wait=0"); // no function replies
        }
        let schema = &operation["requestBody"]["content"]["application/json"]["schema"];
        if !schema.is_null() {
            request = request.json(&self.body(document, schema, path, &mut asked));
        }
        let mut response = request.send().await.unwrap();
        let mut text = format!("{:?}", response.headers());
        let is_stream = text.contains("text/event-stream");
        let patience = if is_stream { SILENCE } else { PATIENCE };
        while let Ok(Ok(Some(chunk))) = timeout(patience, response.chunk()).await {
            text += &String::from_utf8_lossy(&chunk);
        }
        Answer { route, asked, text }
    }

    fn body(self, document: &Value, schema: &Value, path: &str, asked: &mut Vec<String>) -> Value {
        let mut choices = schema["oneOf"].as_array().into_iter().flatten();
        let schema = choices
            .find(|one| one["$ref"].is_string())
            .unwrap_or(schema);
        let pointer = schema["$ref"].as_str().unwrap_or("#");
        let schema = document.pointer(&pointer[1..]).unwrap();
        let mut body = json!({});
        for (field, property) in schema["properties"].as_object().into_iter().flatten() {
            let mut required = schema["required"].as_array().into_iter().flatten();
            if (self.is_full || required.any(|name| name == field))
                && let Some(value) = self.value(path, field, asked)
            {
                let is_list = property["type"] == "array";
                body[field] = if is_list {
                    json!([value])
                } else {
                    json!(value)
                };
            }
        }
        body
    }

    async fn grpc(
        self,
        channel: &Channel,
        descriptors: &FileDescriptorSet,
        route: String,
        input: &str,
    ) -> Answer {
        let mut asked = Vec::new();
        let request = if route.ends_with("Work/Attach") {
            self.hello(&mut asked)
        } else {
            self.message(descriptors, input, &route, &mut asked)
        };
        let mut client = tonic::client::Grpc::new(channel.clone());
        client.ready().await.unwrap();
        let path = format!("/{route}").parse().unwrap();
        let request = with_key(Some(self.key), Bytes::from(request));
        let mut text = String::new();
        match client.server_streaming(request, path, Undecoded).await {
            Err(refused) => text = format!("{refused:?}"),
            Ok(replies) => {
                let (mut replies, mut patience) = (replies.into_inner(), PATIENCE);
                while let Ok(Some(reply)) = timeout(patience, replies.next()).await {
                    write!(text, "{reply:?}").unwrap();
                    patience = SILENCE;
                }
            }
        }
        Answer { route, asked, text }
    }

    /// Encodes a request of this type.
    fn message(
        self,
        descriptors: &FileDescriptorSet,
        name: &str,
        route: &str,
        asked: &mut Vec<String>,
    ) -> Vec<u8> {
        let mut messages = descriptors.file.iter().flat_map(|file| &file.message_type);
        let is_meant = |message: &&DescriptorProto| name.rsplit('.').next() == Some(message.name());
        let mut encoded = Vec::new();
        for field in &messages.find(is_meant).unwrap().field {
            let number = field.number().try_into().unwrap();
            let is_filter = route.contains("List")
                && !route.ends_with("ListAttempts")
                && !route.contains("Streams");
            match (field.r#type(), field.name()) {
                (Type::String, "request_id" | "signal_id") if !route.ends_with("GetReply") => {
                    let id = format!("{:x}", rand::random::<u64>());
                    encoding::string::encode(number, &id, &mut encoded);
                }
                (Type::String, _) if is_filter && !self.is_full => {}
                (Type::String, name) => {
                    if let Some(value) = self.value(route, name, asked) {
                        encoding::string::encode(number, &value, &mut encoded);
                    }
                }
                (Type::Bool, "input" | "payloads") => {
                    encoding::bool::encode(number, &true, &mut encoded);
                }
                (Type::Bytes, "input" | "payload" | "output") => {
                    encoding::bytes::encode(number, &b"1".to_vec(), &mut encoded);
                }
                (Type::Uint64, "every_ms") => {
                    encoding::uint64::encode(number, &86_400_000, &mut encoded);
                }
                (Type::Message, "start" | "schedule") => {
                    let inner = self.message(descriptors, field.type_name(), route, asked);
                    encoding::bytes::encode(number, &inner, &mut encoded);
                }
                _ => {}
            }
        }
        encoded
    }

    /// The greeting of a worker with the workflow of the target. A full one also has its queue.
    fn hello(self, asked: &mut Vec<String>) -> Vec<u8> {
        let mut hello = crate::harness::hello(1);
        hello.workflows[0].name = self.value("", "workflow", asked).unwrap();
        if self.is_full {
            hello.queue = self.value("", "queue", asked).unwrap();
        }
        let message = Some(v1::from_worker::Message::Hello(hello));
        v1::FromWorker { message }.encode_to_vec()
    }
}

/// Passes the bytes of messages on as they are.
struct Undecoded;

impl Codec for Undecoded {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Undecoded {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put(message);
        Ok(())
    }
}

impl Decoder for Undecoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}
