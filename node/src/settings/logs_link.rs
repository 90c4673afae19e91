//! The setting `logs.link`: the template of a URL at which a company keeps the logs of an attempt.
//!
//! `console/src/lib/links/logs-link.ts` fills in the same template. Both are tested with `logs_link_cases.json`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use holdfast_proto::{resources::format, v1};

pub const SETTING: &str = "logs.link";
pub const ABOUT: &str = "the URL of the logs of an attempt, with {{run}}, {{workflow}}, {{step}}, {{attempt}}, {{from}}, {{to}}, {{from_ms}} and {{to_ms}}";

/// The clocks of workers and of the system that keeps their logs differ from that of the cluster.
const MARGIN_MS: u64 = 60_000;
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// An attempt whose logs a person looks for.
#[derive(Debug, Default)]
pub struct LoggedAttempt<'a> {
    run: &'a str,
    workflow: &'a str,
    step: &'a str,
    number: u32,
    started_unix_ms: u64,
    ended_unix_ms: u64,
}

impl<'a> LoggedAttempt<'a> {
    pub fn new(run: &'a str, workflow: &'a str, attempt: &'a v1::FailedAttempt) -> Self {
        Self {
            run,
            workflow,
            step: &attempt.name,
            number: attempt.attempt,
            started_unix_ms: attempt.started_unix_ms,
            ended_unix_ms: attempt.ended_unix_ms,
        }
    }

    /// Fails if this release does not understand the template.
    pub fn link(&self, template: &str) -> Result<String, String> {
        let (mut link, mut rest) = (String::new(), template);
        while let Some((before, after)) = rest.split_once("{{") {
            let (placeholder, after) = after.split_once("}}").ok_or("a {{ has no }}")?;
            link.push_str(before);
            link.extend(utf8_percent_encode(&self.value(placeholder)?, ENCODED));
            rest = after;
        }
        Ok(link + rest)
    }

    /// Each `|quoted` escapes the value for one more string in double quotes, such as that of a query inside of JSON.
    fn value(&self, placeholder: &str) -> Result<String, String> {
        let mut parts = placeholder.split('|').map(str::trim);
        let from_ms = self.started_unix_ms.saturating_sub(MARGIN_MS);
        let to_ms = self.ended_unix_ms.saturating_add(MARGIN_MS);
        let value = match parts.next().unwrap_or_default() {
            "run" => self.run.to_owned(),
            "workflow" => self.workflow.to_owned(),
            "step" => self.step.to_owned(),
            "attempt" => self.number.to_string(),
            "from" => format::time(from_ms),
            "to" => format::time(to_ms),
            "from_ms" => from_ms.to_string(),
            "to_ms" => to_ms.to_string(),
            other => {
                return Err(format!(
                    "unknown placeholder {{{{{other}}}}}; it is {ABOUT}"
                ));
            }
        };
        parts.try_fold(value, |value, option| match option {
            "quoted" => Ok(value.replace('\\', r"\\").replace('"', r#"\""#)),
            other => Err(format!("unknown option |{other}; did you mean |quoted?")),
        })
    }
}

/// The host is fixed, so that no ID of a run decides where a person is sent.
pub fn verify(template: &str) -> Result<(), String> {
    let lower = template.trim().to_lowercase();
    let rest = lower
        .strip_prefix("https://")
        .or(lower.strip_prefix("http://"));
    let rest = rest.ok_or("expected a URL that begins with https:// or http://")?;
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    if host.is_empty() || host.contains(['{', '\\']) {
        return Err("the URL needs a host without placeholders".to_owned());
    }
    if lower.contains(char::is_control) {
        return Err("the URL has a line break or another control character".to_owned());
    }
    LoggedAttempt::default().link(template).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_values_of_an_attempt_stay_text_in_its_link() {
        let cases = include_str!("logs_link_cases.json");
        let cases: Vec<serde_json::Value> = serde_json::from_str(cases).unwrap();
        for case in cases {
            let text = |field: &str| case[field].as_str().unwrap();
            let attempt = LoggedAttempt {
                run: text("run"),
                workflow: "order",
                step: "charge",
                number: 2,
                started_unix_ms: 60_000,
                ended_unix_ms: 61_500,
            };
            verify(text("template")).unwrap();
            assert_eq!(attempt.link(text("template")).unwrap(), text("link"));
        }
    }

    #[test]
    fn a_template_that_could_lead_anywhere_or_has_a_typo_is_refused() {
        for (template, problem) in [
            ("javascript:alert({{run}})", "begins with https://"),
            ("{{run}}", "begins with https://"),
            ("https://{{run}}/logs", "host without placeholders"),
            ("https://logs.example{{run}}", "host without placeholders"),
            ("https:///{{run}}", "host without placeholders"),
            ("https://logs.example/{{run_id}}", "placeholder {{run_id}}"),
            ("https://logs.example/{{run|json}}", "option |json"),
            ("https://logs.example/{{run", "has no }}"),
        ] {
            let refusal = verify(template).unwrap_err();
            assert!(refusal.contains(problem), "{template}: {refusal}");
        }
    }
}
