//! What the HTTP clients for the storage of backups and for the identity provider share.

use axum::http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use reqwest::{ClientBuilder, Proxy, redirect::Policy};
use tokio_rustls::rustls::ClientConfig;

/// A client that follows no redirects, and uses no other proxy than this one.
pub(crate) fn builder(
    tls: ClientConfig,
    proxy: Option<&Intercept>,
) -> reqwest::Result<ClientBuilder> {
    let builder = reqwest::Client::builder()
        // Some firewalls refuse requests without it.
        .user_agent("holdfast")
        .tls_backend_preconfigured(tls)
        .redirect(Policy::none());
    let Some(proxy) = proxy else {
        return Ok(builder.no_proxy());
    };
    let mut tunnel = Proxy::https(proxy.uri().to_string())?;
    if let Some(password) = proxy.basic_auth() {
        tunnel = tunnel.custom_http_auth(password.clone());
    }
    Ok(builder.proxy(tunnel))
}

/// The proxy that the environment names for an encrypted endpoint. Errors do not show it, since it may have a password.
pub(crate) fn proxy_for(
    endpoint: &Uri,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<Intercept>, String> {
    let first = |names: [&str; 2]| names.into_iter().find_map(&variable);
    let Some(proxy) = first(["HTTPS_PROXY", "https_proxy"]) else {
        return Ok(None);
    };
    let exceptions = first(["NO_PROXY", "no_proxy"]).unwrap_or_default();
    let find = |proxy: &str| {
        let matcher = Matcher::builder()
            .https(proxy)
            .no(&exceptions)
            .build_lossy();
        matcher.intercept(endpoint)
    };
    // The library gives the same answer for an exception as for a proxy that it cannot read.
    if find("http://any-proxy").is_none() {
        return Ok(None);
    }
    let found = find(proxy.trim()).filter(|found| found.uri().scheme_str() == Some("http"));
    found.map(Some).ok_or_else(|| {
        format!(
            "HTTPS_PROXY is not the URL of an HTTP proxy; set it to one such as http://proxy.example.com:3128, or add {} to NO_PROXY",
            endpoint.host().unwrap_or_default()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_proxy_of_the_environment_applies_unless_the_endpoint_is_an_exception() {
        let find = |variables: &[(&str, &str)]| {
            let variable = |name: &str| {
                let found = variables.iter().find(|(known, _)| *known == name);
                found.map(|(_, value)| (*value).to_owned())
            };
            let found = proxy_for(&Uri::from_static("https://s3.example.com"), variable)?;
            Ok::<_, String>(found.map(|proxy| proxy.uri().to_string()))
        };
        let through_proxy = Ok(Some("http://proxy:3128/".to_owned()));
        assert_eq!(find(&[]), Ok(None));
        assert_eq!(find(&[("https_proxy", "proxy:3128\n")]), through_proxy);
        let proxy = ("HTTPS_PROXY", "http://ada:5ec4e7@proxy:3128");
        assert_eq!(find(&[proxy, ("NO_PROXY", "example.org")]), through_proxy);
        assert_eq!(find(&[proxy, ("NO_PROXY", "a, .example.com")]), Ok(None));
        for unusable in ["socks5://ada:5ec4e7@proxy", "https://proxy", "my proxy"] {
            let proxy = ("HTTPS_PROXY", unusable);
            let refused = find(&[proxy]).unwrap_err();
            assert!(
                refused.contains("add s3.example.com to NO_PROXY"),
                "{refused}"
            );
            assert!(!refused.contains("5ec4e7"), "{refused}");
            assert_eq!(find(&[proxy, ("no_proxy", "*")]), Ok(None));
        }
    }
}
