//! Keeps log filters working that name a module by the path of an earlier release.

/// The earlier and the present paths of the modules that log.
const MOVED: [(&str, &str); 9] = [
    ("clock_rate", "time::clock_rate"),
    ("data_folder", "storage::data_folder"),
    ("disk", "storage::disk"),
    ("group_clock", "time::group_clock"),
    ("spans", "diagnostics::spans"),
    ("streams", "workers::streams"),
    ("tap", "machine::tap"),
    ("telemetry", "serve::start_log"),
    ("telemetry::recent_trouble", "diagnostics::recent_trouble"),
];

/// Adds a directive for each module that the filter names by its earlier path.
pub(super) fn with_present_paths(filter: &str) -> String {
    let mut directives: Vec<String> = renamed(filter).map(|(_, present)| present).collect();
    directives.push(filter.to_owned()); // the last directive for a module counts
    directives.join(",")
}

pub(super) fn warn_of_earlier_paths(filter: &str) {
    for (earlier, present) in renamed(filter) {
        tracing::warn!("telemetry.log: {earlier} names a module that has moved; write {present}");
    }
}

/// The directives with earlier paths, each with its present form. As in the logger, the longest prefix decides.
fn renamed(filter: &str) -> impl Iterator<Item = (&str, String)> {
    MOVED.into_iter().filter_map(move |(earlier, present)| {
        let [earlier, present] = [earlier, present].map(|path| format!("holdfast_node::{path}"));
        let directive = filter
            .split(',')
            .filter(|directive| earlier.starts_with(path_of(directive)))
            .max_by_key(|directive| path_of(directive).len())?;
        let (path, rest) = directive.split_at(path_of(directive).len());
        (!present.starts_with(path)).then(|| (directive, present + rest))
    })
}

fn path_of(directive: &str) -> &str {
    directive.split(['[', '=']).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tracing::{Level, enabled, subscriber::with_default};
    use tracing_subscriber::{EnvFilter, layer::SubscriberExt};

    use super::*;

    #[test]
    fn a_filter_with_the_earlier_path_of_a_module_still_selects_its_lines() {
        let filter = with_present_paths("warn,holdfast_node::disk=off,holdfast_node::clock=info");
        let subscriber = tracing_subscriber::registry().with(EnvFilter::new(filter));
        with_default(subscriber, || {
            assert!(!enabled!(target: "holdfast_node::storage::disk", Level::ERROR));
            assert!(enabled!(target: "holdfast_node::time::clock_rate", Level::INFO));
            assert!(!enabled!(target: "holdfast_node::time::group_clock", Level::INFO));
        });
    }

    #[test]
    fn a_filter_with_present_paths_gets_no_warning() {
        let filter = "info,holdfast_node=debug,holdfast_node::storage::disk=off,[run]=trace";
        assert_eq!(renamed(filter).count(), 0);
    }

    #[test]
    fn the_present_paths_exist() {
        for (_, present) in MOVED {
            let file = format!("src/{}.rs", present.replace("::", "/"));
            assert!(
                Path::new(env!("CARGO_MANIFEST_DIR")).join(&file).exists(),
                "{file}"
            );
        }
    }
}
