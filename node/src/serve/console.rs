//! Serves the web console: the files of `console/dist`, which are part of the binary.
//!
//! The content security policy allows pages to load files and scripts from this node alone, and to
//! call the API of any node of the cluster.

use std::fmt::Write as _;

use axum::{
    http::{HeaderMap, Method, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use rust_embed::{EmbeddedFile, RustEmbed};

use crate::api::http;

#[derive(RustEmbed)]
#[folder = "../console/dist/"]
struct Files;

const INDEX: &str = "index.html";
/// The element of the index that sets the console's base path.
const BASE: &str = r#"<base href="/" />"#;
/// `serve` appends the addresses of the other nodes.
const POLICY: &str = "default-src 'self'; frame-ancestors 'none'; connect-src 'self'";
/// The folder of scripts and styles.
const ASSETS: &str = "assets/";
/// The first parts of the paths of all pages, as `console/src/app.tsx` has them. A run ID follows
/// `runs`, and may contain dots.
const PAGES: [&str; 11] = [
    "",
    "cluster",
    "errors",
    "limits",
    "runs",
    "schedules",
    "start",
    "upcoming",
    "waits",
    "workers",
    "workflows",
];

/// Serves a file of the console, or the index for the path of one of its pages. `nodes` are the
/// origins of the cluster's APIs, such as `http://10.0.0.1:7100`, and `decoder` is the URL with which
/// the console decodes payloads.
pub fn serve(
    nodes: &[String],
    decoder: Option<&str>,
    method: &Method,
    uri: &Uri,
    headers: &HeaderMap,
) -> Response {
    let content_type = headers.get(header::CONTENT_TYPE);
    if content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc")) {
        let unknown = tonic::Status::unimplemented("this node has no such service");
        return unknown.into_http::<axum::body::Body>();
    }
    if let Some(not_found) = http::not_a_page(uri.path()) {
        return not_found;
    }
    if !matches!(*method, Method::GET | Method::HEAD) {
        return StatusCode::METHOD_NOT_ALLOWED.into_response();
    }
    let mut policy = POLICY.to_owned();
    for address in nodes.iter().map(String::as_str).chain(decoder) {
        let _ = write!(policy, " {address}"); // writing to a String cannot fail
    }
    let path = uri.path().trim_start_matches('/');
    match Files::get(path) {
        Some(index) if path == INDEX => {
            file_response(path, &index_for(path, index), policy, headers)
        }
        Some(file) => file_response(path, &file, policy, headers),
        None if path.starts_with(ASSETS) => StatusCode::NOT_FOUND.into_response(),
        None => match Files::get(INDEX) {
            Some(file) if is_page(path) => {
                file_response(INDEX, &index_for(path, file), policy, headers)
            }
            // People see the console with an explanation, and programs such as health checks see the status.
            Some(file) => {
                let index = index_for(path, file);
                let page = file_response(INDEX, &index, policy, &HeaderMap::new());
                (StatusCode::NOT_FOUND, page).into_response()
            }
            None => StatusCode::NOT_FOUND.into_response(),
        },
    }
}

fn is_page(path: &str) -> bool {
    let first = path.split('/').next().unwrap_or_default();
    PAGES.contains(&first)
}

/// Sets the base path of the index for the page at `path`.
///
/// The base path is relative, because a proxy may serve the console under a prefix that this node
/// does not know.
fn index_for(path: &str, mut index: EmbeddedFile) -> EmbeddedFile {
    let root = match path.matches('/').count() {
        0 => "./".to_owned(),
        depth => "../".repeat(depth),
    };
    let base = format!(r#"<base href="{root}" />"#);
    let page = String::from_utf8_lossy(&index.data).replace(BASE, &base);
    index.data = page.into_bytes().into();
    index
}

fn file_response(path: &str, file: &EmbeddedFile, policy: String, headers: &HeaderMap) -> Response {
    let mut tag = String::from("\"");
    for byte in &file.metadata.sha256_hash()[..8] {
        let _ = write!(tag, "{byte:02x}"); // writing to a String cannot fail
    }
    tag.push('"');
    let cached = headers.get(header::IF_NONE_MATCH);
    let is_unchanged = cached.is_some_and(|cached| cached.as_bytes() == tag.as_bytes());
    let mut content_type = mime_guess::from_path(path)
        .first_or_octet_stream()
        .to_string();
    if content_type.starts_with("text/") {
        content_type += "; charset=utf-8";
    }
    let headers = [
        (header::ETAG, tag),
        (header::CONTENT_TYPE, content_type),
        // Browsers revalidate the file on each use, and get it again only if it has changed.
        (header::CACHE_CONTROL, "no-cache".to_owned()),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
        (header::REFERRER_POLICY, "no-referrer".to_owned()),
    ];
    if is_unchanged {
        (StatusCode::NOT_MODIFIED, headers).into_response()
    } else {
        (headers, file.data.to_vec()).into_response()
    }
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use super::*;

    fn get(path: &str, cached: Option<&str>) -> Response {
        let mut headers = HeaderMap::new();
        if let Some(tag) = cached {
            headers.insert(header::IF_NONE_MATCH, tag.parse().unwrap());
        }
        let nodes = ["http://127.0.0.1:7200".to_owned()];
        let decoder = Some("https://decoder.example/decode");
        let uri = path.parse().unwrap();
        serve(&nodes, decoder, &Method::GET, &uri, &headers)
    }

    #[test]
    fn a_program_that_is_not_optimized_needs_no_clone_to_serve_the_console() {
        // The bytes of a file that was read from the disk would be owned.
        let index = Files::get(INDEX).unwrap();
        assert!(matches!(index.data, Cow::Borrowed(_)));
    }

    #[test]
    fn every_file_is_served_with_its_type_and_only_again_after_it_has_changed() {
        assert!(Files::iter().any(|path| path == INDEX));
        for path in Files::iter() {
            let path = format!("/{path}");
            let first = get(&path, None);
            assert_eq!(first.status(), StatusCode::OK, "{path}");
            let policy = &first.headers()[header::CONTENT_SECURITY_POLICY];
            let others = "http://127.0.0.1:7200 https://decoder.example/decode";
            assert_eq!(policy, &format!("{POLICY} {others}"));
            let tag = first.headers()[header::ETAG].to_str().unwrap();
            let again = get(&path, Some(tag));
            assert_eq!(again.status(), StatusCode::NOT_MODIFIED, "{path}");
        }
        let page = get("/", None);
        assert_eq!(
            page.headers()[header::CONTENT_TYPE],
            "text/html; charset=utf-8"
        );
    }

    #[test]
    fn the_path_of_a_page_gets_the_index_and_a_missing_asset_is_not_found() {
        let index = get("/", None);
        let run = get("/runs/order.17", None);
        assert_eq!(run.status(), StatusCode::OK);
        assert_eq!(run.headers()[header::ETAG], index.headers()[header::ETAG]);
        let missing = get("/assets/missing.js", None);
        assert_eq!(missing.status(), StatusCode::NOT_FOUND);
    }

    #[test]
    fn every_page_of_the_console_is_found_and_no_other_path_is() {
        let router = include_str!("../../../console/src/app.tsx");
        let pages = router.split("<Route path={href('").skip(1);
        let pages = pages.map(|rest| rest.split('\'').next().unwrap());
        let pages: Vec<&str> = pages.collect();
        assert!(pages.len() > 5, "{pages:?}");
        for page in pages {
            assert_eq!(get(page, None).status(), StatusCode::OK, "{page}");
        }
        let tag = get("/", None).headers()[header::ETAG].clone();
        for path in ["/ping", "/favicon.ico", "/v1/runs", "/runsx"] {
            let response = get(path, tag.to_str().ok());
            assert_eq!(response.status(), StatusCode::NOT_FOUND, "{path}");
        }
    }

    #[test]
    fn api_and_health_paths_never_get_a_page() {
        for path in [
            "/api",
            "/api/runs",
            "/api/v1/",
            "/API/v1/runs",
            "/healthz",
            "/health",
            "/ready",
            "/metrics",
        ] {
            let response = get(path, None);
            assert_eq!(response.status(), StatusCode::NOT_FOUND, "{path}");
            let content_type = &response.headers()[header::CONTENT_TYPE];
            assert_eq!(content_type, "application/problem+json", "{path}");
        }
    }

    #[tokio::test]
    async fn the_index_finds_its_files_under_a_prefix_if_it_is_opened_by_its_name() {
        let body = get("/index.html", None).into_body();
        let page = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        let page = String::from_utf8_lossy(&page);
        assert!(page.contains(r#"<base href="./" />"#), "{page}");
    }

    #[test]
    fn a_page_finds_its_files_under_any_prefix_of_a_proxy() {
        let base = |path: &str| {
            let page = index_for(path, Files::get(INDEX).unwrap());
            let text = String::from_utf8(page.data.into_owned()).unwrap();
            let (_, rest) = text.split_once("<base href=\"").unwrap();
            rest.split('"').next().unwrap().to_owned()
        };
        assert_eq!((base(""), base("runs")), ("./".into(), "./".into()));
        assert_eq!(base("runs/orders%2F17"), "../");
    }
}
