//! Tests of the sign-in through an OpenID Connect provider, behind a proxy that chooses another node for each request.

mod company;
mod people;
mod provider;

use std::fs;

use holdfast_node::settings::Settings;
use serde_json::json;

use self::{
    company::{Company, admin, cookies, header, send},
    provider::{CONSOLE, Signing, new_key},
};
use super::{unix_ms, url};
use crate::{harness::wait_until, http_client};

#[tokio::test(flavor = "multi_thread")]
async fn a_person_returns_to_the_page_that_they_came_from_and_never_to_another_site() {
    let company = Company::new().await;
    let begun = company.begin("/runs/a%2Fb?tab=steps").await;
    let attributes = "Path=/holdfast/api/sign-in/callback; HttpOnly; Secure; SameSite=Lax";
    assert!(header(&begun, "set-cookie").contains(attributes));
    let finished = company.finish(&begun, &json!({})).await;
    assert_eq!(
        header(&finished, "location"),
        format!("{CONSOLE}runs/a%2Fb?tab=steps")
    );
    let attributes = "Path=/holdfast/; HttpOnly; Secure; SameSite=Strict; Max-Age=43200";
    assert!(header(&finished, "set-cookie").ends_with(attributes));
    let state = company.state_after(&finished).await;
    assert_eq!(state["session"]["person"], "zoë@example.com", "{state}");
    assert_eq!(state["provider"]["url"], format!("{CONSOLE}api/sign-in"));
    assert!(state["provider"]["problem"].is_null());

    let with_cookie = company.come_back("/api/v1/runs", &cookies(&finished)).await;
    assert_eq!(with_cookie.status(), 401);
    let sign_out = company
        .request(0, "DELETE", "/api/v1/session")
        .header("cookie", cookies(&finished));
    assert_eq!(
        send(sign_out.header("origin", "https://other.example"))
            .await
            .status(),
        403
    );
    for elsewhere in [
        "https://other.example/",
        "///other.example",
        "\\\\other.example",
        "/%2e%2e/wiki",
    ] {
        let finished = company
            .finish(&company.begin(elsewhere).await, &json!({}))
            .await;
        assert_eq!(header(&finished, "location"), CONSOLE, "{elsewhere}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_token_that_is_not_exactly_right_gives_no_session_but_the_cause() {
    let company = Company::new().await;
    let now = unix_ms() / 1_000;
    for (claims, cause) in [
        (json!({ "iss": "https://other.example" }), "another issuer"),
        (json!({ "aud": "wiki" }), "another audience"),
        (json!({ "aud": ["wiki", "holdfast"] }), "another audience"),
        (json!({ "azp": "wiki" }), "another audience"),
        (json!({ "aud": null }), "aud"),
        (json!({ "nonce": "old" }), "another nonce"),
        (json!({ "nonce": null }), "another nonce"),
        (json!({ "exp": now - 120 }), "has expired"),
        (json!({ "nbf": now + 3_600 }), "not valid yet"),
        (json!({ "email_verified": false }), "is not verified"),
        (json!({ "email_verified": null }), "is not verified"),
        (json!({ "email": "two\nlines" }), "no usable name"),
        (json!({ "email": "mia@example.com " }), "no usable name"),
        (
            json!({ "email": "mia\u{200b}@example.com" }),
            "no usable name",
        ),
    ] {
        company.assert_refused(claims, cause).await;
    }
    for signing in [
        Signing::OtherKey,
        Signing::RsaOfOtherText,
        Signing::PublicKey,
        Signing::Unsigned,
    ] {
        company.provider.behaviour().signing = signing;
        company.assert_refused(json!({}), "signature").await;
    }
    company.provider.behaviour().issuer.push_str("/other");
    company
        .assert_failed(&company.begin("").await, "another issuer")
        .await;
    assert_eq!(
        company.read(&admin(), "/people").await["sessions"],
        json!([])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provider_may_sign_with_rs256_and_take_the_client_secret_only_in_the_body() {
    let company = Company::new().await;
    company.provider.behaviour().signing = Signing::Rsa;
    company.sign_in(json!({})).await;
    company.provider.behaviour().wants_secret_in_body = true;
    company.sign_in(json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_tab_gets_the_session_of_the_first_one_but_a_cache_may_not_keep_it() {
    let company = Company::new().await;
    let token = company.sign_in(json!({})).await;
    company.wait_for(&token, "/runs", 200).await;
    let cookie = format!("holdfast_session={token}");
    let begun = company
        .come_back("/api/sign-in?return_to=/waits", &cookie)
        .await;
    assert_eq!(header(&begun, "location"), format!("{CONSOLE}waits"));
    let session = company.come_back("/api/v1/session", &cookie).await;
    let runs = send(company.request_with(0, &token, "GET /runs")).await;
    for response in [begun, session, runs] {
        assert_eq!(header(&response, "cache-control"), "no-store");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cookies_are_removed_behind_a_proxy_that_passes_on_neither_its_host_nor_its_prefix() {
    let company = Company::without_keys(|node| node).await;
    let failure = cookies(&company.begin("").await);
    let (proxy, url) = (http_client(), url(&company.cluster, 0, "/session"));
    for (request, removal) in [
        (proxy.get(&url), "holdfast_failure=; Path=/holdfast/;"),
        (proxy.delete(&url), "holdfast_session=; Path=/holdfast/;"),
    ] {
        let response = send(request.header("cookie", &failure)).await;
        let headers = format!("{:?}", response.headers());
        assert!(headers.contains(removal), "{headers}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_callback_counts_once_and_only_in_the_browser_that_has_begun_the_sign_in() {
    let company = Company::new().await;
    let (first, second) = (company.begin("").await, company.begin("").await);
    let callback = company
        .provider
        .authorize(header(&first, "location"), &json!({}));
    let (own, other) = (cookies(&first), cookies(&second));
    let renamed = format!(
        "{}={}",
        own.split_once('=').unwrap().0,
        other.split_once('=').unwrap().1
    );
    for cookies in ["", &other, &renamed] {
        company
            .assert_failed(&company.come_back(&callback, cookies).await, "its state")
            .await;
    }
    for (more, cause) in [
        ("&error=access_denied", "access_denied"),
        ("&iss=other", "another issuer"),
    ] {
        let answer = company.come_back(&format!("{callback}{more}"), &own).await;
        company.assert_failed(&answer, cause).await;
    }
    let with_two_tabs = company
        .come_back(&callback, &format!("{other}; {own}"))
        .await;
    assert!(company.state_after(&with_two_tabs).await["session"].is_object());
    company
        .assert_failed(&company.come_back(&callback, &own).await, "invalid_grant")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_count_as_a_string_as_a_long_list_and_from_the_userinfo_but_only_with_a_role() {
    let company = Company::new().await;
    let short = company.sign_in(json!({ "groups": "ops" })).await;
    let mut groups: Vec<String> = (0..900)
        .map(|number| format!("CN=team {number},DC=example"))
        .collect();
    company
        .assert_refused(
            json!({ "groups": groups }),
            "no group of zoë@example.com has a role",
        )
        .await;
    groups.push("ops".to_owned());
    assert_eq!(
        company.sign_in(json!({ "groups": groups })).await.len(),
        short.len()
    );
    company
        .assert_refused(json!({ "groups": null }), "sign_in.groups_claim")
        .await;
    let left_out = json!({ "groups": null, "_claim_names": { "groups": "src1" } });
    company.assert_refused(left_out, "so many groups").await;
    company.provider.behaviour().userinfo = json!({ "sub": "17", "groups": ["ops"] });
    company.sign_in(json!({ "groups": null })).await;
    company.provider.behaviour().userinfo["sub"] = json!("18");
    company
        .assert_refused(json!({ "groups": null }), "another person")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_claims_and_the_length_of_a_session_are_settings() {
    let company = Company::without_keys(|node| {
        node.set("sign_in.groups_claim", "realm_access.roles")
            .set("sign_in.name_claim", "upn")
            .set("sign_in.session", "1s")
    })
    .await;
    company.protect().await;
    let claims = json!({ "upn": "zoe", "groups": null, "realm_access": { "roles": ["ops"] } });
    let cookies = cookies(&company.finish(&company.begin("").await, &claims).await);
    let token = cookies
        .strip_prefix("holdfast_session=")
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    assert_eq!(
        company.read(&admin(), "/audit").await["records"][0]["by"],
        "person=zoe"
    );
    company.wait_for(token, "/runs", 401).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keys_of_the_provider_the_client_secret_and_the_ca_change_without_a_restart() {
    let company = Company::new().await;
    let before = company.sign_in(json!({})).await;
    company.provider.behaviour().key = new_key();
    company.sign_in(json!({})).await;
    company.read(&before, "/runs").await;
    let folder = company.provider.folder.path();
    fs::write(folder.join("secret"), "wrong").unwrap();
    company.assert_refused(json!({}), "invalid_client").await;
    let other = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(folder.join("ca.pem"), other.cert.pem()).unwrap();
    company
        .assert_failed(&company.begin("").await, "certificate")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_start_and_keys_and_sessions_work_while_the_provider_hangs_or_is_down() {
    let mut company = Company::new().await;
    let token = company.sign_in(json!({})).await;
    company.provider.behaviour().hanging = Some(0);
    let waiting = tokio::spawn(company.request(0, "GET", "/api/sign-in").send());
    wait_until("the node asks", || {
        company.provider.behaviour().hanging == Some(1)
    })
    .await;
    company.cluster.nodes[2].stop().await;
    company.cluster.start_again(2).await;
    company.wait_for(&token, "/runs", 200).await;
    company.wait_for(&admin(), "/runs", 200).await;
    assert_eq!(company.provider.behaviour().hanging, Some(1));
    waiting.abort();
    company.provider.stop().await;
    company
        .assert_failed(&company.begin("").await, "cannot be reached")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_with_a_provider_but_without_keys_says_that_it_is_open() {
    let company = Company::without_keys(|node| node).await;
    let begun = company.begin("").await;
    company.assert_failed(&begun, "everybody can use it").await;
    let state = company.state_after(&begun).await;
    assert_eq!(state["provider"]["problem"], state["ended"]);
    let (status, problem) = company
        .call(
            0,
            &admin(),
            "PUT /people/groups/ops",
            json!({ "role": "admin" }),
        )
        .await;
    assert!(
        status == 422 && problem.to_string().contains("everybody can use it"),
        "{problem}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_location_has_the_prefix_of_the_proxy_only_for_clients_of_the_proxy() {
    let company = Company::without_keys(|node| node).await;
    let _worker = company.cluster.worker(1).await;
    for (name, value, prefix) in [
        ("accept", "*/*", ""),
        ("host", "ops.example.com", "/holdfast"),
        ("host", "ops.example.com:7100", ""),
        ("x-forwarded-host", "ops.example.com:443", "/holdfast"),
        ("x-forwarded-prefix", "/tools/hf/", "/tools/hf"),
        ("x-forwarded-prefix", "//other.example", ""),
    ] {
        let start = http_client().post(url(&company.cluster, 0, "/runs"));
        let start = start.json(&json!({ "workflow": "order", "id": "order-1" }));
        let started = send(start.header(name, value)).await;
        assert_eq!(
            header(&started, "location"),
            format!("{prefix}/api/v1/runs/order-1"),
            "{value}"
        );
    }
}

#[test]
fn incomplete_or_unsafe_settings_prevent_a_start_and_a_misplaced_secret_is_not_shown() {
    let refusal = |line: &str| {
        Settings::parse(&format!("node.id = 1\n{line}"))
            .unwrap_err()
            .to_string()
    };
    let incomplete = refusal("sign_in.client_id = 'holdfast'");
    assert!(
        incomplete.contains("without sign_in.issuer") && incomplete.contains("without console.url")
    );
    assert!(refusal("sign_in.issuer = 'http://id.example.com'").contains("expected https://"));
    let misplaced = refusal("sign_in.client_secret = 'sesame'");
    assert!(
        misplaced.contains("client_secret_file") && !misplaced.contains("sesame"),
        "{misplaced}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_firewall_and_an_unknown_ca_are_named_as_the_cause() {
    let company = Company::new().await;
    for path in ["/token", "/keys", "/userinfo"] {
        company.provider.behaviour().blocked = path;
        company
            .assert_refused(json!({ "groups": null }), &format!("{path}: 403 Forbidden"))
            .await;
    }
    company
        .assert_refused(json!({ "groups": null }), "none in the claim groups")
        .await;
    company.sign_in(json!({})).await;

    let other = rcgen::generate_simple_self_signed(["other".to_owned()]).unwrap();
    fs::write(
        company.provider.folder.path().join("ca.pem"),
        other.cert.pem(),
    )
    .unwrap();
    company
        .assert_failed(&company.begin("").await, "belongs in sign_in.ca")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_with_an_opaque_id_is_shown_and_signed_out_by_their_address() {
    let company = Company::without_keys(|node| node.set("sign_in.name_claim", "oid")).await;
    company.protect().await;
    let earlier = company
        .sign_in(json!({ "oid": "7f3a", "email": null }))
        .await;
    let token = company.sign_in(json!({ "oid": "7f3a" })).await;
    let people = company.read(&admin(), "/people").await;
    assert_eq!(people["sessions"][1]["display_name"], "zoë@example.com");
    company
        .call(
            0,
            &admin(),
            "POST /people/sign-out",
            json!({ "person": "Zoë@example.com" }),
        )
        .await;
    company.wait_for(&token, "/runs", 401).await;
    company.wait_for(&earlier, "/runs", 401).await;

    let choosing = company.come_back("/api/sign-in?choose_account", "").await;
    assert!(header(&choosing, "location").contains("prompt=select_account"));
}
