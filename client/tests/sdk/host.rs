//! The program `holdfast-host` serves only the guests that it can serve completely.

use std::{process::Stdio, time::Duration};

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::{Child, Command},
    time::timeout,
};

/// What the Python package of release 0.6.0 names.
const FEATURES: [&str; 6] = [
    "look_ahead",
    "reread",
    "shutting_down",
    "overdue",
    "processes",
    "builds",
];

struct Host(Child);

impl Host {
    async fn start() -> Self {
        let child = Command::new(env!("CARGO_BIN_EXE_holdfast-host"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn();
        let mut host = Self(child.unwrap());
        let greeting = host.next_frame().await;
        assert_eq!(greeting["call"]["hello"]["protocols"], json!([2]));
        host
    }

    async fn next_frame(&mut self) -> Value {
        let stdout = self.0.stdout.as_mut().unwrap();
        let read = async {
            let mut frame = vec![0; stdout.read_u32().await.unwrap() as usize];
            stdout.read_exact(&mut frame).await.unwrap();
            serde_json::from_slice(&frame).unwrap()
        };
        timeout(Duration::from_secs(60), read).await.unwrap()
    }

    /// Returns the error of the call, or `null`.
    async fn error_of(&mut self, call: Value) -> Value {
        let frame = json!({ "id": 1, "call": call }).to_string();
        let stdin = self.0.stdin.as_mut().unwrap();
        let length = frame.len().try_into().unwrap();
        stdin.write_u32(length).await.unwrap();
        stdin.write_all(frame.as_bytes()).await.unwrap();
        self.next_frame().await["error"].take()
    }
}

fn hello(protocol: u32, features: &[&str]) -> Value {
    json!({ "hello": { "protocol": protocol, "features": features } })
}

#[tokio::test]
async fn a_package_before_release_0_6_0_is_refused_with_the_advice_to_install_another() {
    let mut host = Host::start().await;
    for (call, problem) in [
        (json!({ "test": "now" }), "has not begun with"),
        (hello(1, &FEATURES), "speaks protocol 1"),
        (hello(2, &FEATURES[..3]), r#"lacks the feature "overdue""#),
        (json!({ "clock": {} }), "has not begun with"),
    ] {
        let error = host.error_of(call).await;
        assert_eq!(error["code"], "HF5003", "{error}");
        let message = error["message"].as_str().unwrap();
        assert!(message.contains(problem), "{message}");
        assert!(message.ends_with("install the package of the same release"));
    }
}

#[tokio::test]
async fn a_guest_is_served_with_or_without_looking_ahead() {
    for features in [&FEATURES[..], &FEATURES[1..]] {
        let mut host = Host::start().await;
        assert_eq!(host.error_of(hello(2, features)).await, Value::Null);
        assert_eq!(host.error_of(json!({ "clock": {} })).await, Value::Null);
    }
}
