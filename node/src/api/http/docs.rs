//! Serves the API documentation: the OpenAPI document, a page to try it out, and pages about error codes.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use axum::{
    Router,
    extract::Path,
    http::{HeaderName, HeaderValue, header},
    middleware::map_response,
    response::{IntoResponse, Response},
    routing::get,
};
use rust_embed::RustEmbed;
use utoipa::openapi::{
    ContentBuilder, InfoBuilder, OpenApi, PathItem, Paths, Ref, RefOr, ResponseBuilder, Schema,
    Server,
    path::{Operation, Parameter, ParameterIn},
    security::{HttpAuthScheme, HttpBuilder, SecurityRequirement, SecurityScheme},
};
use utoipa::{PartialSchema, ToSchema};
use utoipa_swagger_ui::{Config, SwaggerUi};

use holdfast_proto::codes;

use super::{
    Http, documented_routes,
    response::{Problem, ProblemBody},
};

/// The pages about error codes, which are part of the binary.
#[derive(RustEmbed)]
#[folder = "../docs/reference/errors/"]
struct Pages;

fn error_page_text(code: &str) -> Option<String> {
    let page = Pages::get(&format!("{code}.md"))?;
    Some(String::from_utf8_lossy(&page.data).into_owned())
}

const DESCRIPTION: &str = "Start, query, signal and watch durable runs. Every node accepts every request. \
    64-bit integers are strings, times are RFC 3339 in UTC, and payloads are JSON values that are passed on unchanged. \
    The header `x-holdfast-position` of a response names the log position that the response reflects. \
    Pass it as `at_least` to any node to get data that is at least as recent.";

/// Creates the OpenAPI document from the routes and types of this API.
pub fn openapi() -> OpenApi {
    let info = InfoBuilder::new()
        .title("Holdfast")
        .version("v1")
        .description(Some(DESCRIPTION));
    let (_, routes) = documented_routes().split_for_parts();
    let mut api = OpenApi::new(info.build(), Paths::new()).nest("/api/v1", routes);
    let components = api.components.get_or_insert_default();
    let mut problem = Vec::new();
    <ProblemBody as ToSchema>::schemas(&mut problem);
    let schema = <ProblemBody as PartialSchema>::schema();
    problem.push(("Problem".to_owned(), schema));
    components.schemas.extend(problem);
    for (name, schema) in &mut components.schemas {
        if !is_request(name)
            && let RefOr::T(schema) = schema
        {
            require_all_fields(schema);
        }
    }
    let key = HttpBuilder::new()
        .scheme(HttpAuthScheme::Bearer)
        .description(Some("An API key, if the cluster has any."));
    components.add_security_scheme("key", SecurityScheme::Http(key.build()));
    let schemas = components.schemas.clone();
    for path in api.paths.paths.values_mut() {
        for operation in operations(path) {
            complete_operation(operation, &schemas);
        }
    }
    let no_scopes: [&str; 0] = [];
    let with_key = SecurityRequirement::new("key", no_scopes);
    api.security = Some(vec![with_key, SecurityRequirement::default()]);
    api
}

/// Whether clients send this type. Fields with a default value are optional there.
fn is_request(schema: &str) -> bool {
    let is_response = ["HandledRequest", "PendingRequest"].contains(&schema);
    (schema.ends_with("Request") && !is_response)
        || ["StartSignal", "HeldAttempt", "SavedValue"].contains(&schema)
}

/// Marks all fields of a response as required, because
/// responses contain even those that are `null`.
fn require_all_fields(schema: &mut Schema) {
    let parts = match schema {
        Schema::Object(object) => {
            object.required = object.properties.keys().cloned().collect();
            // Failures without details keep the form that released programs compare.
            if object.properties.contains_key("message") {
                object
                    .required
                    .retain(|field| field != "text" && field != "details");
            }
            return;
        }
        Schema::AllOf(all) => &mut all.items,
        Schema::OneOf(one) => &mut one.items,
        _ => return,
    };
    for part in parts {
        if let RefOr::T(part) = part {
            require_all_fields(part);
        }
    }
}

fn operations(path: &mut PathItem) -> impl Iterator<Item = &mut Operation> {
    let operations = [
        &mut path.get,
        &mut path.head,
        &mut path.put,
        &mut path.post,
        &mut path.delete,
    ];
    operations.into_iter().filter_map(Option::as_mut)
}

/// Adds what the declarations of handlers leave out: the response to errors, descriptions, and
/// patterns of path parameters.
fn complete_operation(operation: &mut Operation, schemas: &BTreeMap<String, RefOr<Schema>>) {
    let responses = &mut operation.responses.responses;
    let failed = ResponseBuilder::new().description("The request failed");
    responses.insert("default".to_owned(), RefOr::T(failed.build()));
    for (status, response) in responses {
        add_description(response, schemas);
        if let RefOr::T(response) = response
            && !status.starts_with(['2', '3'])
        {
            let problem = ContentBuilder::new().schema(Some(Ref::from_schema_name("Problem")));
            let media_type = "application/problem+json".to_owned();
            response.content.insert(media_type, problem.build().into());
        }
    }
    for parameter in operation.parameters.iter_mut().flatten() {
        if let RefOr::T(parameter) = parameter {
            add_pattern(parameter);
        }
    }
}

/// Every response needs a description. By default, it is the description of its schema.
fn add_description(
    response: &mut RefOr<utoipa::openapi::Response>,
    schemas: &BTreeMap<String, RefOr<Schema>>,
) {
    let RefOr::T(response) = response else { return };
    if !response.description.is_empty() {
        return;
    }
    let schema = match response.content.values().next() {
        Some(RefOr::T(content)) => content.schema.as_ref(),
        _ => None,
    };
    let name = match schema {
        Some(RefOr::Ref(schema)) => schema.ref_location.rsplit('/').next(),
        _ => None,
    };
    let description = match name.and_then(|name| schemas.get(name)) {
        Some(RefOr::T(Schema::Object(schema))) => schema.description.clone(),
        _ => None,
    };
    response.description = description.unwrap_or_else(|| "Success".to_owned());
}

/// Adds the characters that a path parameter may contain.
/// The core checks IDs and names more precisely.
fn add_pattern(parameter: &mut Parameter) {
    let pattern = match parameter.name.as_str() {
        "token" => "^[0-9A-Fa-f]{32}$",
        "step" => "^(#[0-9]{1,9}|[A-Za-z0-9._:@/-]{1,120})$",
        // The IDs of runs and the names of limits may come from data.
        _ => r"^[^\x00-\x1F\x7F-\x9F]{1,200}$",
    };
    if parameter.parameter_in == ParameterIn::Path
        && let Some(RefOr::T(Schema::Object(schema))) = &mut parameter.schema
    {
        schema.pattern = Some(pattern.to_owned());
    }
}

/// The OpenAPI document as JSON. It is created at the first request, since few nodes are asked for it and all have to start quickly.
static DOCUMENTS: LazyLock<Documents> = LazyLock::new(Documents::create);

struct Documents {
    api: String,
    /// The copy for the page. A proxy may serve the page below a prefix, so all addresses in it are relative. This copy says where the
    /// API is, as seen from the copy.
    on_page: String,
}

impl Documents {
    fn create() -> Self {
        let mut document = openapi();
        let api = document.to_json().unwrap_or_default();
        document.servers = Some(vec![Server::new("../..")]);
        let on_page = document.to_json().unwrap_or_default();
        Self { api, on_page }
    }
}

fn json(document: &'static str) -> Response {
    let content_type = [(header::CONTENT_TYPE, "application/json")];
    (content_type, document).into_response()
}

pub fn routes() -> Router<Arc<Http>> {
    // Swagger UI sets styles from its scripts.
    let policy = "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:";
    let policy = [(
        HeaderName::from_static("content-security-policy"),
        HeaderValue::from_static(policy),
    )];
    let swagger = SwaggerUi::new("/api/docs").config(Config::new(["openapi.json"]));
    let on_page = get(async || json(&DOCUMENTS.on_page));
    let swagger = Router::from(swagger).route("/api/docs/openapi.json", on_page);
    let swagger = swagger.layer(map_response(move |mut response: Response| {
        if response.status().is_redirection() {
            let with_slash = HeaderValue::from_static("docs/");
            response.headers_mut().insert(header::LOCATION, with_slash);
        }
        let policy = policy.clone();
        async move { (policy, response) }
    }));
    Router::new()
        .route("/api/openapi.json", get(async || json(&DOCUMENTS.api)))
        .route("/api/errors/{code}", get(error_page))
        .merge(swagger)
}

async fn error_page(Path(code): Path<String>) -> Response {
    let Some(page) = error_page_text(&code) else {
        let message = format!("there is no error code {code}");
        return Problem::new(codes::NOT_FOUND, message).into_response();
    };
    let content_type = [(header::CONTENT_TYPE, "text/markdown; charset=utf-8")];
    (content_type, page).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_code_has_a_page_in_the_binary() {
        for code in codes::ALL {
            let page = error_page_text(code.id);
            let page = page.unwrap_or_else(|| panic!("{} has no page", code.id));
            assert!(page.starts_with(&format!("# {} {}\n", code.id, code.name)));
        }
    }
}
