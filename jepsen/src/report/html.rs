//! The HTML page of a test run: verdicts, violations, and what happened in each second.

use std::fmt::Write as _;

use super::summary::summary;
use super::timeline;
use crate::checker::Report;
use crate::checker::test_run::TestRun;
use crate::records::Verdict;

const STYLE: &str = "body{font:14px sans-serif;margin:2em auto;max-width:1200px;color:#222}\
table{border-collapse:collapse}td,th{padding:2px 10px;text-align:left;vertical-align:top;border-bottom:1px solid #eee}\
pre{background:#f6f6f6;padding:1em;overflow-x:auto;font-size:12px}\
.valid{color:#186}.violated{color:#b00;font-weight:bold}.unknown{color:#a60}.idle{color:#888}";

pub fn page(test: &TestRun<'_>, report: &Report) -> String {
    let mut page = String::new();
    let overall = report.overall.name();
    let setup = &test.recorded.setup;
    let _ = write!(
        page,
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\"><title>{0}: {overall}</title><style>{STYLE}</style></head>\
         <body><h1>{0}: <span class=\"{overall}\">{overall}</span></h1><p>Command: <code>{1}</code></p><p>Build: {2}</p>",
        escape(&setup.workload),
        escape(&setup.command),
        escape(&setup.build)
    );
    if !report.reasons.is_empty() {
        page.push_str("<h2>Why there is no clear verdict</h2><ul>");
        for reason in &report.reasons {
            let _ = write!(page, "<li>{}</li>", escape(reason));
        }
        page.push_str("</ul>");
    }
    write_violations(report, &mut page);
    write_verdicts(report, &mut page);
    write_timeline(test, &mut page);
    let _ = writeln!(
        page,
        "<h2>Summary</h2><pre>{}</pre></body></html>",
        escape(&summary(test.recorded, report))
    );
    page
}

fn write_violations(report: &Report, page: &mut String) {
    for invariant in &report.invariants {
        if let Verdict::Violated { descriptions } = &invariant.verdict {
            let _ = write!(
                page,
                "<h2 class=\"violated\">{} violated: {}</h2>",
                invariant.id,
                escape(&invariant.meaning)
            );
            for description in descriptions {
                let _ = write!(page, "<pre>{}</pre>", escape(description));
            }
        }
    }
}

fn write_verdicts(report: &Report, page: &mut String) {
    page.push_str("<h2>Verdicts</h2><table><tr><th></th><th>Invariant</th><th>Verdict</th><th>Judged</th><th>Excused</th></tr>");
    for invariant in &report.invariants {
        let (class, verdict) = match &invariant.verdict {
            Verdict::Valid { .. } => ("valid", "valid".to_owned()),
            Verdict::NotJudged { .. } => ("unknown", "not judged".to_owned()),
            Verdict::Violated { .. } => ("violated", "violated".to_owned()),
            Verdict::Unknown { why } => ("unknown", format!("unknown: {why}")),
            Verdict::NotExercised => ("idle", "not exercised".to_owned()),
        };
        let cases = invariant.verdict.cases();
        let counts = cases.map(|cases| (cases.judged.to_string(), cases.excused.to_string()));
        let (judged, excused) = counts.unwrap_or_default();
        let _ = write!(
            page,
            "<tr><td>{}</td><td>{}</td><td class=\"{class}\">{}</td><td>{judged}</td><td>{excused}</td></tr>",
            invariant.id,
            escape(&invariant.meaning),
            escape(&verdict)
        );
    }
    page.push_str("</table>");
}

fn write_timeline(test: &TestRun<'_>, page: &mut String) {
    let head = timeline::COLUMNS.join("</th><th>");
    let _ = write!(page, "<h2>Timeline</h2><table><tr><th>{head}</th></tr>");
    for row in timeline::rows(test) {
        let cells = row.map(|cell| escape(&cell)).join("</td><td>");
        let _ = write!(page, "<tr><td>{cells}</td></tr>");
    }
    page.push_str("</table>");
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_escaped() {
        assert_eq!(escape("<a> \"x\"&y"), "&lt;a&gt; &quot;x&quot;&amp;y");
    }
}
