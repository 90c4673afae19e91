//! Compares the table of error codes with the pages in `docs/reference/errors`.

use std::path::Path;

use holdfast_proto::codes;

#[test]
fn every_code_has_a_page_with_its_name_and_statuses() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/errors");
    for code in codes::ALL {
        let page = std::fs::read_to_string(folder.join(format!("{}.md", code.id))).unwrap();
        let title = format!("# {} {}", code.id, code.name);
        let grpc = screaming_snake_case(&format!("{:?}", code.grpc));
        let (http, exit) = (code.http, code.exit);
        let statuses = format!("HTTP {http} · gRPC `{grpc}` · CLI exit {exit}");
        assert_eq!(page.lines().next(), Some(title.as_str()));
        assert_eq!(page.lines().last(), Some(statuses.as_str()), "{}", code.id);
    }
}

/// Turns `DeadlineExceeded` into `DEADLINE_EXCEEDED`.
fn screaming_snake_case(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.extend(letter.to_uppercase());
    }
    text
}

#[test]
fn every_code_has_its_own_id() {
    for code in codes::ALL {
        assert_eq!(codes::by_id(code.id), Some(code));
    }
}
