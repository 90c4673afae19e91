//! The documentation of the API, and the examples in `docs/reference/http.md`.

use reqwest::{Client, Method, RequestBuilder, StatusCode, redirect::Policy};
use serde_json::Value;

use super::TestApi;

pub(super) async fn every_node_serves_the_api_documentation_and_the_console(api: &TestApi) {
    let read = async |path: &str| {
        let response = api.http.get(api.url(0, path)).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::OK, "{path}");
        response.text().await.unwrap()
    };
    let document: Value = serde_json::from_str(&read("/api/openapi.json").await).unwrap();
    assert!(document["paths"]["/api/v1/runs/{id}"]["get"].is_object());
    let docs = api.http.get(api.url(0, "/api/docs")).send().await.unwrap();
    assert_eq!(docs.status(), StatusCode::OK);
    assert_eq!(docs.headers()["content-type"], "text/html");
    assert!(read("/api/errors/HF2001").await.starts_with("# HF2001"));
    assert!(read("/").await.contains("<html"));
    assert!(read("/runs/order-17").await.contains("<html"));
}

pub(super) async fn a_proxy_can_serve_the_api_documentation_below_a_prefix(api: &TestApi) {
    let client = Client::builder()
        .tls_backend_preconfigured(holdfast_proto::tls::without_roots())
        .redirect(Policy::none())
        .build()
        .unwrap();
    let read = async |path: &str| client.get(api.url(0, path)).send().await.unwrap();
    let moved = read("/api/docs").await;
    assert_eq!(moved.headers()["location"], "docs/");
    let settings = read("/api/docs/swagger-initializer.js").await;
    let settings = settings.text().await.unwrap();
    assert!(
        settings.contains(r#""url": "openapi.json""#),
        "{settings:?}"
    );
    let document: Value = read("/api/docs/openapi.json").await.json().await.unwrap();
    assert_eq!(document["servers"][0]["url"], "../..");
}

/// Converts a `curl` command of the documentation to a request.
/// Supports only the options that are used there.
fn curl(api: &TestApi, command: &str) -> RequestBuilder {
    let quoted = command.split('\'').enumerate();
    let words = quoted.flat_map(|(index, part)| match index % 2 {
        0 => part.split_whitespace().map(str::to_owned).collect(),
        _ => vec![part.to_owned()],
    });
    let mut words = words.skip(1);
    let (mut path, mut method, mut body, mut headers) = (String::new(), None, None, Vec::new());
    while let Some(word) = words.next() {
        match word.as_str() {
            "-N" => {}
            "-X" => method = words.next(),
            "-H" => headers.push(words.next().unwrap()),
            "--json" => body = words.next(),
            url => url
                .strip_prefix("localhost:7100")
                .unwrap()
                .clone_into(&mut path),
        }
    }
    let method = method.unwrap_or(if body.is_some() { "POST" } else { "GET" }.to_owned());
    let method = Method::from_bytes(method.as_bytes()).unwrap();
    let mut request = api.http.request(method, api.url(0, &path));
    for header in &headers {
        let (name, value) = header.split_once(": ").unwrap();
        request = request.header(name, value);
    }
    match body {
        Some(body) => request
            .header("content-type", "application/json")
            .body(body),
        None => request,
    }
}

pub(super) async fn the_examples_in_the_documentation_work(api: &TestApi) {
    let page = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/http.md");
    let page = std::fs::read_to_string(page).unwrap();
    let mut lines = page.lines().peekable();
    let mut count = 0;
    while let Some(line) = lines.next() {
        let Some(command) = line.strip_prefix("$ ") else {
            continue;
        };
        count += 1;
        let mut response = curl(api, command).send().await.unwrap();
        assert!(response.status().is_success(), "{command}: {response:?}");
        if command.contains("-N") {
            let first = response.chunk().await.unwrap().unwrap();
            assert!(std::str::from_utf8(&first).unwrap().contains("id: "));
            continue;
        }
        let body: Value = response.json().await.unwrap();
        let documented: Value = serde_json::from_str(lines.peek().unwrap()).unwrap();
        // A list stands for its first item.
        let (body, documented) = (
            body.get(0).unwrap_or(&body),
            documented.get(0).unwrap_or(&documented),
        );
        for field in documented.as_object().unwrap().keys() {
            assert!(
                body.get(field).is_some(),
                "{command}: no field {field} in {body}"
            );
        }
    }
    assert!(count > 15, "only {count} examples were found");
}
