//! Reads the filter of the log, which may be typed in more forms than the logger accepts.

use std::str::FromStr;

use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Directive;

/// Returns the filter in the form that `EnvFilter` reads. Raft logs errors at each ordinary stop, so it stays off
/// unless the filter names it.
pub(super) fn parse(text: &str) -> Result<String, String> {
    let mut filter: Vec<String> = directives(text).collect();
    // A misspelled level is taken for a module. Without a level, nothing else would be logged.
    if !filter.iter().any(|directive| is_known(directive)) {
        filter.push("info".to_owned());
    }
    if !text.contains("openraft") {
        filter.push("openraft=off".to_owned());
    }
    for directive in &filter {
        directive.parse::<Directive>().map_err(|cause| {
            format!("{directive}: {cause}; use for example info, or info,holdfast_raft=warn")
        })?;
    }
    Ok(filter.join(","))
}

/// Reads a filter for all nodes. The person who types it is there to correct it, so a misspelled level is refused.
pub(super) fn parse_strictly(text: &str) -> Result<String, String> {
    match unknown_words(text).next() {
        Some(word) => Err(format!(
            "{word:?} is not a level; use error, warn, info, debug or trace, and name a module as in info,holdfast_raft=debug"
        )),
        None => parse(text),
    }
}

/// The words that are neither a level nor a module of Holdfast. The logger takes them for other modules.
pub(super) fn unknown_words(text: &str) -> impl Iterator<Item = String> {
    directives(text).filter(|directive| !is_known(directive))
}

fn directives(text: &str) -> impl Iterator<Item = String> {
    // Conditions about spans, in brackets, may contain any character.
    let separators: &[char] = if text.contains('[') {
        &[',']
    } else {
        &[',', ';']
    };
    let directives = text.split(separators).map(|directive| {
        let parts = directive.split('=').map(str::trim);
        let parts = parts.map(|part| match part {
            _ if part.eq_ignore_ascii_case("warning") => "warn",
            part => part,
        });
        parts.collect::<Vec<&str>>().join("=")
    });
    directives.filter(|directive| !directive.is_empty())
}

fn is_known(directive: &str) -> bool {
    let is_module = ["holdfast", "openraft"]
        .iter()
        .any(|name| directive.starts_with(name));
    is_module || directive.contains(['=', '[']) || LevelFilter::from_str(directive).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_may_have_other_forms_and_keeps_raft_off_unless_it_names_it() {
        for (typed, filter) in [
            ("warn", "warn,openraft=off"),
            ("Warning", "warn,openraft=off"),
            ("info, openraft = warning", "info,openraft=warn"),
            ("warn;openraft=off", "warn,openraft=off"),
            ("holdfast_raft=debug", "holdfast_raft=debug,openraft=off"),
            ("info,h2", "info,h2,openraft=off"),
            ("verbose", "verbose,info,openraft=off"),
        ] {
            assert_eq!(parse(typed).as_deref(), Ok(filter), "{typed}");
        }
        assert!(parse("nonsense=loud").is_err());
        let unknown: Vec<String> = unknown_words("verbose, info,hyper=warn").collect();
        assert_eq!(unknown, ["verbose"]);
    }
}
