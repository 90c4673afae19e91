//! Inputs with placeholders for the time of a run, such as `{"month":"{{month}}"}`.

use bytes::Bytes;

use super::ScheduledTime;

/// Each placeholder, and how many bytes of a time such as `2026-12-21T09:00:00+01:00` take its place.
const PLACEHOLDERS: [(&str, usize); 3] =
    [("{{time}}", usize::MAX), ("{{date}}", 10), ("{{month}}", 7)];
const ADVICE: &str = "use {{time}}, {{date}} or {{month}} in a text";

/// JSON has `{{` only in texts, and a time needs no escapes there. So the result is JSON as well.
pub fn fill(template: &[u8], time: ScheduledTime) -> Bytes {
    let time = time.to_string();
    let mut input = String::from_utf8_lossy(template).into_owned();
    for (placeholder, bytes) in PLACEHOLDERS {
        input = input.replace(placeholder, time.get(..bytes).unwrap_or(&time));
    }
    input.into()
}

/// Refuses a template with which runs would not get their times.
pub fn check(template: &[u8]) -> Result<(), String> {
    let template = String::from_utf8_lossy(template);
    if !template.contains("{{") {
        return Err(format!(
            "the template has no placeholder, or a codec hides them; {ADVICE}, or call `cx.scheduled_for()` in the workflow"
        ));
    }
    for (at, _) in template.match_indices("{{") {
        let rest = &template[at..];
        if !PLACEHOLDERS
            .iter()
            .any(|(known, _)| rest.starts_with(known))
        {
            // The message does not quote the input, because a payload may be secret.
            return Err(format!(
                "the template has an unknown placeholder at byte {at}; {ADVICE}"
            ));
        }
    }
    Ok(())
}
