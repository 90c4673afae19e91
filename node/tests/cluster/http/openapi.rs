//! The OpenAPI document, which is generated from the routes: it is up to date and complete.

use std::{collections::BTreeSet, path::Path};

use holdfast_node::api::http::openapi;
use holdfast_scheduler::{bounds::RUN_ID_BYTES_MAX, ids::RunId};
use serde_json::{Value, json};

#[test]
fn docs_openapi_json_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/openapi.json");
    let current = openapi().to_pretty_json().unwrap() + "\n";
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &current).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == current,
        "docs/openapi.json is out of date; run this test with UPDATE=1 to update it"
    );
}

fn document() -> Value {
    serde_json::from_str(&openapi().to_json().unwrap()).unwrap()
}

/// All operations of the document, each with its method and path.
fn operations(api: &Value) -> Vec<(String, &Value)> {
    let mut operations = Vec::new();
    for (path, methods) in api["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            operations.push((format!("{method} {path}"), operation));
        }
    }
    operations
}

#[test]
fn a_parameter_that_may_be_repeated_is_a_list() {
    let api = document();
    let mut repeated = BTreeSet::new();
    for (route, operation) in operations(&api) {
        for parameter in operation["parameters"].as_array().into_iter().flatten() {
            let description = parameter["description"].as_str().unwrap_or_default();
            if description.contains("May be repeated") {
                assert_eq!(parameter["schema"]["type"], "array", "{route}: {parameter}");
                repeated.insert(parameter["name"].as_str().unwrap());
            }
        }
    }
    assert!(repeated.contains("status") && repeated.contains("attribute"));
}

#[test]
fn every_operation_has_a_unique_id() {
    let api = document();
    let mut ids = BTreeSet::new();
    for (route, operation) in operations(&api) {
        let id = operation["operationId"].as_str().unwrap_or_default();
        assert!(!id.is_empty(), "{route} has no ID");
        assert!(ids.insert(id), "{route}: {id} is not unique");
    }
}

#[test]
fn the_document_has_everything_that_openapi_requires() {
    let api = document();
    assert!(api["openapi"].as_str().unwrap().starts_with("3.1."));
    assert!(api["info"]["title"].is_string() && api["info"]["version"].is_string());
    for (route, operation) in operations(&api) {
        assert!(route.contains(" /"), "{route}: a path begins with /");
        for (status, response) in operation["responses"].as_object().unwrap() {
            let description = response["description"].as_str().unwrap_or_default();
            assert!(
                !description.is_empty(),
                "{route}: {status} has no description"
            );
        }
        if let Some(body) = operation.get("requestBody") {
            assert!(body["content"].is_object(), "{route}: the body has no type");
        }
    }
}

#[test]
fn every_parameter_is_declared_once_and_path_parameters_match_the_path() {
    let api = document();
    for (route, operation) in operations(&api) {
        let mut declared = BTreeSet::new();
        for parameter in operation["parameters"].as_array().into_iter().flatten() {
            let (location, name) = (&parameter["in"], &parameter["name"]);
            let (location, name) = (location.as_str().unwrap(), name.as_str().unwrap());
            assert!(
                ["path", "query", "header"].contains(&location),
                "{route}: {name}"
            );
            assert!(
                parameter["schema"].is_object(),
                "{route}: {name} has no type"
            );
            assert!(
                declared.insert((location, name)),
                "{route}: {name} is declared twice"
            );
            let is_required = parameter["required"] == true;
            assert!(
                location != "path" || is_required,
                "{route}: {name} must be required"
            );
        }
        let in_path = route.split('{').skip(1);
        let in_path = in_path.filter_map(|rest| rest.split('}').next());
        let in_path: BTreeSet<(&str, &str)> = in_path.map(|name| ("path", name)).collect();
        declared.retain(|(location, _)| *location == "path");
        assert_eq!(declared, in_path, "{route}");
    }
}

#[test]
fn the_pattern_of_an_id_allows_every_run_id() {
    let api = document();
    let parameters = &api["paths"]["/api/v1/runs/{id}"]["get"]["parameters"];
    let mut parameters = parameters.as_array().unwrap().iter();
    let id = parameters.find(|parameter| parameter["name"] == "id");
    let pattern = format!(r"^[^\x00-\x1F\x7F-\x9F]{{1,{RUN_ID_BYTES_MAX}}}$");
    assert_eq!(id.unwrap()["schema"]["pattern"], pattern);
    for character in '\0'..='\u{ff}' {
        let is_valid = RunId::new(&character.to_string()).is_ok();
        let is_excluded = matches!(character, '\0'..='\x1F' | '\x7F'..='\u{9F}');
        assert_eq!(is_valid, !is_excluded, "{character:?}");
    }
}

#[test]
fn every_referenced_schema_exists() {
    let text = openapi().to_json().unwrap();
    let api: Value = serde_json::from_str(&text).unwrap();
    let schemas = api["components"]["schemas"].as_object().unwrap();
    for part in text.split("#/components/schemas/").skip(1) {
        let name = part.split('"').next().unwrap_or_default();
        assert!(schemas.contains_key(name), "{name} does not exist");
    }
}

#[test]
fn responses_require_all_fields_and_requests_only_those_without_a_default() {
    let api = document();
    let schemas = &api["components"]["schemas"];
    assert_eq!(schemas["Changed"]["required"], json!(["id", "status"]));
    assert_eq!(schemas["Waits"]["required"].as_array().unwrap().len(), 2);
    assert_eq!(schemas["AddressRequest"]["required"], json!(["peer"]));
    assert_eq!(schemas["StartRequest"]["required"], json!(["workflow"]));
}

#[test]
fn every_error_is_documented_as_a_problem() {
    let api = document();
    for (route, operation) in operations(&api) {
        let responses = operation["responses"].as_object().unwrap();
        assert!(responses.contains_key("default"), "{route}");
        for (status, response) in responses {
            let is_problem = response["content"]["application/problem+json"].is_object();
            assert_eq!(is_problem, !status.starts_with('2'), "{route}: {status}");
        }
    }
}

#[test]
fn the_states_of_attempts_in_events_are_an_enum() {
    let api = document();
    let events = api["components"]["schemas"]["Data"]["oneOf"].as_array();
    let mut events = events.unwrap().iter();
    let states = events.find_map(|event| event["properties"]["state"]["enum"].as_array());
    assert!(states.unwrap().contains(&json!("waits_for_limit")));
}
