//! Generates the types of both guests from the serde types of the protocol, and from the resources of the HTTP API.

mod model;
mod python;
mod results;
mod typescript;

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};
use utoipa::ToSchema;

use super::{error, messages, requests, steps, watchdog};
use crate::cx::guest;
use model::Definitions;
use results::Results;

const COMMAND: &str = "UPDATE=1 cargo test -p holdfast --features host --lib guest_types";

/// JSON schemas by the names that their types have in guests. A type has the fields of all its schemas.
#[derive(Default)]
pub(crate) struct Schemas(BTreeMap<String, Vec<Value>>);

impl Schemas {
    /// Adds a type, and all types that it contains.
    pub(crate) fn add<T: ToSchema>(&mut self) {
        self.add_to::<T>(&T::name());
    }

    /// Adds the fields or variants of `T` to the type with this name.
    pub(crate) fn add_to<T: ToSchema>(&mut self, name: &str) {
        let parts = self.0.entry(name.to_owned()).or_default();
        parts.push(json!(T::schema()));
        let mut contained = Vec::new();
        T::schemas(&mut contained);
        for (name, schema) in contained {
            let parts = vec![json!(schema)];
            let earlier = self.0.insert(name.clone(), parts.clone());
            assert!(
                earlier.is_none_or(|earlier| earlier == parts),
                "two types have the name {name}; give one another name with `schema(as = …)`"
            );
        }
    }
}

fn protocol() -> Definitions {
    let mut schemas = Schemas::default();
    schemas.add::<super::Call>();
    schemas.add::<messages::HostCall>();
    schemas.add_to::<steps::ToGuest>("HostCall");
    guest::add_schemas(&mut schemas);
    schemas.add::<error::CallError>();
    schemas.add::<error::RequestFields>();
    // The other answers are plain values, or resources of the HTTP API.
    schemas.add::<messages::Pong>();
    schemas.add::<requests::Page>();
    schemas.add::<requests::StoredRequest>();
    schemas.add::<requests::StoredState>();
    schemas.add::<requests::StreamToken>();
    schemas.add::<requests::ViewChange>();
    schemas.add::<watchdog::WatchdogChannel>();
    model::read(&schemas)
}

fn path_of(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file)
}

fn verify_file(file: &str, generated: &str) {
    let path = path_of(file);
    if env::var_os("UPDATE").is_some() {
        fs::write(&path, generated).unwrap();
    }
    let is_current = fs::read_to_string(path).unwrap() == generated;
    assert!(is_current, "{file} is out of date; run: {COMMAND}");
}

#[test]
fn the_python_package_has_the_present_types() {
    verify_file("python/holdfast/_host/wire.pyi", &python::file(&protocol()));
}

#[test]
fn the_typescript_package_has_the_present_types() {
    verify_file(
        "typescript/src/host/wire.ts",
        &typescript::file(&protocol()),
    );
}

#[test]
fn the_results_of_both_guests_have_the_present_fields_of_the_http_api() {
    let results = Results::read(&fs::read_to_string(path_of("docs/openapi.json")).unwrap());
    verify_file(
        "python/holdfast/_results.py",
        &results::python::file(&results),
    );
    let module = results::typescript::file(&results);
    verify_file("typescript/src/client/results/resources.ts", &module);
}
