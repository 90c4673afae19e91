//! Parses arguments: JSON, versions, and the formats that all surfaces share (`holdfast_proto::forms`).

use std::{
    any::TypeId,
    env, fmt,
    io::Read,
    path::PathBuf,
    time::{Duration, SystemTime},
};

use clap::{
    ArgMatches, Command, Id,
    builder::{PathBufValueParser, TypedValueParser},
};
use holdfast::{Attribute, Status};
use holdfast_proto::{
    address::{self, AddressError},
    forms, json as payload, path, shape,
    v1::attribute::Value,
};
use jiff::{Timestamp, tz::TimeZone};

use crate::{output::Failure, time as time_format};

/// Added to errors about JSON, because a shell or an editor often changes the quotes.
const QUOTES_HINT: &str = "put the whole value in single quotes, e.g. '{\"id\":1001}', and a text in double quotes inside them, \
                           e.g. '\"1001-a\"'";

/// An unset shell variable must not become the input of a run or the answer to a question.
const EMPTY: &str =
    "the value is empty, perhaps because a shell variable is not set; an empty text is '\"\"'";

/// A time that has passed more recently is not a typo. A script may have computed it, and `9:30` has no seconds.
const MOMENT: Duration = Duration::from_mins(1);

/// Stands for no time limit. A deadline this far away can still be computed.
const UNLIMITED: Duration = Duration::from_hours(24 * 365);

const PAST_TIMES: &str = "2026-03-01 09:30 or \"2h ago\"";

/// A time as [`forms::time`] reads it, in the time zone of this machine. The examples are for the error.
fn local_time(text: &str, examples: &str) -> Result<SystemTime, String> {
    time_in(text, examples, || {
        match (TimeZone::try_system(), env::var_os("TZ")) {
            (Ok(zone), _) => Ok(zone),
            // A machine without a time zone uses UTC.
            (Err(_), None) => Ok(TimeZone::UTC),
            (Err(_), Some(name)) => Err(format!(
                "the time zone TZ={} is unknown; set TZ to a name like Europe/Berlin, or add the offset to the time, e.g. 2026-03-01T09:30+01:00",
                name.display()
            )),
        }
    })
}

/// Looks for the time zone only if the text needs one.
fn time_in(
    text: &str,
    examples: &str,
    zone: impl FnOnce() -> Result<TimeZone, String>,
) -> Result<SystemTime, String> {
    let mut unknown_zone = None;
    let time = forms::time_in(text, || zone().map_err(|why| unknown_zone = Some(why)).ok());
    let not_a_time = || format!("{text:?} is not a time; use a form like {examples}");
    time.ok_or_else(|| unknown_zone.unwrap_or_else(not_a_time))
}

/// A time at which something begins. One that has passed counts as now, but a time of day needs a date then.
pub fn time(text: &str) -> Result<SystemTime, String> {
    let time = local_time(text, "2026-03-01T09:30:00Z, 2026-03-01 09:30 or 2h")?;
    if passed_for(time).is_some() {
        verify_has_date(text, "has passed today")?;
    }
    if Timestamp::try_from(time).is_err() {
        return Err(format!("{text:?} is after the year 9999"));
    }
    Ok(time)
}

/// A time at which something ends.
pub fn end_time(text: &str) -> Result<SystemTime, String> {
    let time = time(text)?;
    let Some(age) = passed_for(time) else {
        return Ok(time);
    };
    let age = time_format::rounded(time_format::to_ms(age));
    Err(format!("{text:?} was {age} ago; use a later time"))
}

/// How long ago a time was. `None` if it is still to come, or has passed a moment ago.
pub fn passed_for(time: SystemTime) -> Option<Duration> {
    let age = SystemTime::now().duration_since(time).ok()?;
    (age >= MOMENT).then_some(age)
}

/// A time in the past. A plain duration is refused, because it is added to the current time.
pub fn past_time(text: &str) -> Result<SystemTime, String> {
    verify_past(text, local_time(text, PAST_TIMES)?)
}

/// As [`past_time`], on the clock of the time zone with this name.
pub fn past_time_in(text: &str, zone: &str) -> Result<SystemTime, String> {
    let time = time_in(text, PAST_TIMES, || {
        let bundled = || jiff::tz::TimeZoneDatabase::bundled().get(zone);
        TimeZone::get(zone).or_else(|_| bundled()).map_err(|_| {
            format!("this machine does not know the time zone {zone}; add the offset to the time, e.g. 2026-03-01T09:30+01:00")
        })
    });
    verify_past(text, time?)
}

fn verify_past(text: &str, time: SystemTime) -> Result<SystemTime, String> {
    if time > SystemTime::now() {
        if forms::duration(text).is_ok() {
            return Err(format!(
                "{text:?} is in the future; for a time in the past, use \"{text} ago\""
            ));
        }
        verify_has_date(text, "is still to come today")?;
    }
    Ok(time)
}

/// Refuses a time such as `9:30`, because it may be meant for another day.
fn verify_has_date(text: &str, problem: &str) -> Result<(), String> {
    if forms::is_time_of_day(text) {
        return Err(format!(
            "{text:?} {problem}; add the date, e.g. 2026-03-01 09:30"
        ));
    }
    Ok(())
}

/// The beginning of a period that ends now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Since {
    Age(Duration),
    Time(SystemTime),
}

impl Since {
    pub fn time(self) -> SystemTime {
        match self {
            Self::Age(age) => SystemTime::now()
                .checked_sub(age)
                .unwrap_or(SystemTime::UNIX_EPOCH),
            Self::Time(time) => time,
        }
    }
}

/// How far back a list goes: `24h`, or a time such as `2026-03-01`.
pub fn since(text: &str) -> Result<Since, String> {
    local_time(text, "24h, 2026-03-01 or 2026-03-01 09:30")?;
    match forms::duration(text) {
        Ok(age) => Ok(Since::Age(age)),
        Err(_) => past_time(text).map(Since::Time),
    }
}

/// Lets all arguments that are paths follow [`path::parse`]. A shell leaves the `~` in `--data=~/holdfast` as it is.
pub fn with_paths(command: Command) -> Command {
    let command = command.mut_args(|argument| {
        if argument.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
            argument.value_parser(PathBufValueParser::new().try_map(path::parse))
        } else {
            argument
        }
    });
    command.mut_subcommands(with_paths)
}

/// Warns about each option whose duration or rate has a number without a unit.
pub fn unit_warnings(matches: &ArgMatches) -> Vec<String> {
    let has_duration = |name: &&str| {
        matches.try_get_one::<Duration>(name).is_ok()
            || matches.try_get_one::<(u32, Duration)>(name).is_ok()
    };
    let warning = |name: &str| {
        let typed = matches.get_raw(name)?.next()?.to_str()?;
        let warning = forms::unit_warning(typed)?;
        Some(format!("--{} {warning}", name.replace('_', "-")))
    };
    let names = matches.ids().map(Id::as_str).filter(has_duration);
    let mut warnings: Vec<String> = names.filter_map(warning).collect();
    if let Some((_, subcommand)) = matches.subcommand() {
        warnings.extend(unit_warnings(subcommand));
    }
    warnings
}

/// The longest time that something may take; 0 for no limit.
pub fn time_limit(text: &str) -> Result<Duration, String> {
    let limit = forms::duration_or_seconds(text)?;
    Ok(if limit.is_zero() { UNLIMITED } else { limit })
}

pub fn status(text: &str) -> Result<Status, String> {
    forms::status(text).map(Status::of)
}

/// An attribute of a run, to set or to filter by.
#[derive(Debug, Clone, PartialEq)]
pub struct NamedAttribute {
    pub name: String,
    pub value: Attribute,
    /// What the value may also mean: the text `4711` for the number 4711.
    pub alternative: Option<Attribute>,
}

impl fmt::Display for NamedAttribute {
    /// Writes the attribute as it has to be typed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, value) = (&self.name, &self.value);
        let needs_quotes = |text: &str| {
            let read = forms::attribute(&format!("{name}={text}"));
            read.map(|read| read.typed.value) != Ok(Some(Value::Text(text.to_owned())))
        };
        match value {
            Attribute::Text(text) if needs_quotes(text) => write!(f, "{name}=\"{text}\""),
            _ => write!(f, "{name}={value}"),
        }
    }
}

/// Parses an attribute such as `customer=ada`, `cents=4200`, `express=true` or `sku="4711"`.
pub fn attribute(text: &str) -> Result<NamedAttribute, String> {
    let parsed = forms::attribute(text)?;
    let value = Attribute::of(&parsed.typed);
    Ok(NamedAttribute {
        value: value.ok_or_else(|| format!("{text:?} has no value"))?,
        name: parsed.typed.name,
        alternative: parsed.alternative.as_ref().and_then(Attribute::of),
    })
}

/// As [`attribute`], for a run that is about to start. Values often come from variables, and must not stop the run:
/// what no filter accepts is a text here. The client leaves an empty one out, and the run gets a warning.
pub fn attribute_of_new_run(text: &str) -> Result<NamedAttribute, String> {
    attribute(text).or_else(|refusal| match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => {
            let value = value.trim_matches(|c: char| c == '"' || c.is_whitespace());
            Ok(NamedAttribute {
                name: name.trim().to_owned(),
                value: Attribute::Text(value.to_owned()),
                alternative: None,
            })
        }
        _ => Err(refusal),
    })
}

/// Parses a version of a workflow, such as `order@v3` or `order@3`. The name may have an `@`, too.
pub fn version(text: &str) -> Result<(String, u32), String> {
    let invalid = || format!("invalid version {text:?}; expected e.g. order@v3");
    let (name, version) = text.rsplit_once('@').ok_or_else(invalid)?;
    let version = version_number(version).map_err(|_| invalid())?;
    Ok((name.to_owned(), version))
}

/// Parses the version of a workflow, such as `v3` or `3`.
pub fn version_number(text: &str) -> Result<u32, String> {
    let number = text.strip_prefix(['v', 'V']).unwrap_or(text).parse();
    number.map_err(|_| format!("invalid version {text:?}; expected e.g. v3"))
}

/// An id that the caller has chosen for a request or a batch. Nodes would refuse a wrong one once for each run.
pub fn id(text: String) -> Result<String, String> {
    match text.chars().find(|c| !c.is_ascii_graphic()) {
        None => Ok(text),
        Some(found) => Err(format!(
            "an id may have letters without accents, digits and signs such as . _ - : @ / +, but no {found:?} (U+{:04X})",
            u32::from(found)
        )),
    }
}

/// The name of a step in several runs. A number such as `#3` is the position of an operation in one journal: another run of
/// the same workflow may have taken another branch, and has another step there.
pub fn step_name(text: String) -> Result<String, String> {
    if text.contains('#') {
        return Err(
            "the numbers of steps differ from run to run; use the name of the step, e.g. charge-payment"
                .to_owned(),
        );
    }
    Ok(text)
}

/// A share of new runs, such as `10%`.
pub fn percent(text: &str) -> Result<u32, String> {
    let number = text.strip_suffix('%').unwrap_or(text).trim_end().parse();
    match number {
        Ok(percent @ 1..=99) => Ok(percent),
        Ok(0) => Err(
            "expected 1% to 99%; to end a ramp, set the default version again, without --ramp"
                .to_owned(),
        ),
        _ => Err("expected 1% to 99%; without --ramp, all new runs use the version".to_owned()),
    }
}

/// The address at which other nodes reach a node, such as `10.0.0.1:7101`.
pub fn peer_address(text: &str) -> Result<String, AddressError> {
    address::parse(text, address::PEER_PORT)
}

/// The address at which clients reach a node, or an empty text if the node reports it.
pub fn api_address(text: &str) -> Result<String, AddressError> {
    if text.is_empty() {
        return Ok(String::new());
    }
    address::parse(text, address::API_PORT)
}

/// An optional payload; `null` if it is missing.
pub fn optional_json(typed: Option<&str>) -> Result<String, Failure> {
    json(typed.unwrap_or("null")).map_err(Failure::usage)
}

/// Adds how to type a text, if a value such as `1001` was refused because a text is expected. People type quotes, and the shell
/// removes them.
pub fn with_quotes_hint(refusal: impl Into<Failure>, typed: Option<&str>) -> Failure {
    let mut failure = refusal.into();
    let typed = typed.unwrap_or_default().trim();
    let is_plain = !typed.starts_with(['"', '[', '{']) && payload::value(typed).is_ok();
    if is_plain && failure.message.contains(shape::TEXT_IN_QUOTES) {
        let message = failure.message;
        failure.message =
            format!("{message}; the shell removes quotes, so type '\"{typed}\"' for a text");
    }
    failure
}

/// JSON, `@FILE`, or `-` for stdin. A word that does not begin like JSON becomes a JSON text. Numbers stay as they were
/// typed.
pub fn json(typed: &str) -> Result<String, String> {
    if typed == "@" {
        return Err("the name of the file is missing after @, as in @order.json".to_owned());
    }
    if let Some(path) = typed.strip_prefix('@') {
        let file = path::parse(path).map_err(|why| format!("{path}: {why}"))?;
        let bytes = std::fs::read(file).map_err(|cause| format!("{path}: {cause}"))?;
        return json_of_file(&bytes).map_err(|error| format!("{path}: {error}"));
    }
    if typed == "-" {
        let mut bytes = Vec::new();
        let read = std::io::stdin().read_to_end(&mut bytes);
        read.map_err(|cause| format!("stdin: {cause}"))?;
        return json_of_file(&bytes).map_err(|error| format!("stdin: {error}"));
    }
    // The shell passes on the byte order mark of `"$(cat order.json)"`.
    let typed = typed.strip_prefix('\u{feff}').unwrap_or(typed);
    if typed.trim().is_empty() {
        return Err(EMPTY.to_owned());
    }
    match payload::value(typed) {
        Ok(value) => Ok(value.get().to_owned()),
        Err(error) if error.contains(payload::TRAILING_COMMA) => Err(format!("{typed}: {error}")),
        Err(error) if is_meant_as_json(typed) => Err(format!("{typed}: {error}; {QUOTES_HINT}")),
        Err(_) => text(typed),
    }
}

/// A plain word as a JSON text, without the line end that a word from a Windows file has.
fn text(typed: &str) -> Result<String, String> {
    let word = typed.trim_end_matches(['\r', '\n']);
    // Editors and chat programs replace the two dashes of an option. Its name is in lower case, as in —wait=5s.
    let option = word.trim_start_matches(['—', '–', '-']);
    let name = option.split('=').next().unwrap_or_default();
    let is_name = |c: char| c.is_ascii_lowercase() || c == '-';
    if option.len() < word.len() && !name.is_empty() && name.chars().all(is_name) {
        return Err(format!(
            "{word} begins with a long dash; if it is an option, type --{option}; if it is a text, type '\"{word}\"'"
        ));
    }
    serde_json::to_string(word).map_err(|cause| cause.to_string())
}

/// Whether a text that is no JSON begins like JSON, also if a shell or an editor has changed, added or escaped its
/// quotes.
fn is_meant_as_json(typed: &str) -> bool {
    // Texts that are copied from a page may begin with an invisible space.
    let text = typed.trim_matches(|c: char| c.is_whitespace() || "\u{200b}\u{2060}".contains(c));
    let begins_json = |c: char| c.is_ascii_digit() || "{[\"-“”„".contains(c);
    let is_quote = |c: char| "'‘’‚«»".contains(c);
    let is_quoted = text.starts_with(is_quote) && text.ends_with(is_quote);
    let is_escaped = ["\\\"", "\\{", "\\["]
        .iter()
        .any(|escaped| text.starts_with(escaped));
    let after_dash = text.strip_prefix(['−', '–']);
    let is_negative = after_dash.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    text.starts_with(begins_json) || is_quoted || is_escaped || is_negative
}

/// Files may be in any encoding that editors use.
fn json_of_file(bytes: &[u8]) -> Result<String, String> {
    let text = payload::decode(bytes)?;
    if text.trim().is_empty() {
        return Err("it is empty".to_owned());
    }
    match payload::value(&text) {
        Ok(value) => Ok(value.get().to_owned()),
        Err(error) if is_meant_as_json(&text) => Err(error),
        Err(error) => Err(format!("{error}; write a text in double quotes")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trailing_comma_gets_no_advice_on_quotes() {
        let refused = json("{\"id\":1001,}").unwrap_err();
        assert!(refused.ends_with("JSON has no comma before }"), "{refused}");
    }

    #[test]
    fn a_version_has_a_workflow_and_a_number() {
        for typed in ["order@v3", "order@V3", "order@3"] {
            assert_eq!(version(typed), Ok(("order".to_owned(), 3)), "{typed}");
        }
        let name = "team@vienna".to_owned();
        assert_eq!(version("team@vienna@v3"), Ok((name, 3)));
        for invalid in ["order", "order@", "order@latest"] {
            assert!(version(invalid).is_err(), "{invalid}");
        }
        assert_eq!((version_number("v3"), version_number("3")), (Ok(3), Ok(3)));
        assert!(version_number("order@v3").is_err());
    }

    #[test]
    fn a_list_goes_back_for_a_duration_or_to_a_time() {
        let day = Duration::from_hours(24);
        assert_eq!(since("24h"), Ok(Since::Age(day)));
        assert!(Since::Age(day).time() < SystemTime::now());
        let unix_time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        for typed in ["2023-11-14T22:13:20Z", "1700000000"] {
            assert_eq!(since(typed), Ok(Since::Time(unix_time)), "{typed}");
        }
        assert!(since("24h ago").is_ok());
        assert!(since("yesterday").unwrap_err().contains("2026-03-01"));
    }

    #[test]
    fn a_time_without_a_date_is_refused_if_it_would_have_to_be_on_another_day() {
        assert!(past_time("0:00").is_ok() && since("0:00").is_ok());
        if passed_for(local_time("0:00", "").unwrap()).is_some() {
            assert!(time("0:00").unwrap_err().contains("add the date"));
        }
        // In the last second of a day, this time has passed as well.
        let end_of_day = "23:59:59";
        let is_refused = past_time(end_of_day).is_err();
        assert!(is_refused || local_time(end_of_day, "").unwrap() <= SystemTime::now());
    }

    #[test]
    fn something_may_begin_at_a_time_that_has_passed_but_not_end_then() {
        let now = SystemTime::now();
        assert_eq!(passed_for(now - MOMENT / 2), None);
        assert!(passed_for(now - MOMENT).is_some());
        assert!(time("2020-01-01").is_ok() && end_time("now").is_ok());
        assert!(end_time("2020-01-01").unwrap_err().contains(" d ago"));
        assert!(time("10000000d").unwrap_err().contains("the year 9999"));
    }

    #[test]
    fn a_duration_is_no_time_in_the_past_unless_it_ends_with_ago() {
        assert!(past_time("2h ago").unwrap() < SystemTime::now());
        assert!(past_time("2026-03-01").is_ok());
        assert!(past_time("2h").unwrap_err().contains("use \"2h ago\""));
    }

    #[test]
    fn a_date_can_be_read_on_the_clock_of_another_time_zone() {
        let begins = |zone| past_time_in("2026-03-01", zone).unwrap();
        let later = begins("America/New_York").duration_since(begins("Asia/Tokyo"));
        assert_eq!(later.unwrap(), Duration::from_hours(14));
        let with_offset = "2026-03-01T09:30+01:00";
        assert_eq!(
            past_time_in(with_offset, "Europe/Atlantis"),
            past_time(with_offset)
        );
        let unknown = past_time_in("2026-03-01", "Europe/Atlantis").unwrap_err();
        assert!(unknown.contains("add the offset"), "{unknown}");
    }

    #[test]
    fn a_time_limit_of_0_is_none() {
        assert_eq!(time_limit("30s"), Ok(Duration::from_secs(30)));
        assert_eq!(time_limit("0"), Ok(UNLIMITED));
    }

    #[test]
    fn a_share_has_1_to_99_percent() {
        assert_eq!((percent("10%"), percent("5")), (Ok(10), Ok(5)));
        for invalid in ["0%", "100%", "0.5%", "ten"] {
            assert!(percent(invalid).is_err(), "{invalid}");
        }
        let zero = percent("0%").unwrap_err();
        assert!(zero.contains("to end a ramp"), "{zero}");
    }

    #[test]
    fn each_address_of_a_node_has_its_own_default_port_and_that_for_clients_may_be_empty() {
        assert_eq!(peer_address("n1").as_deref(), Ok("n1:7101"));
        assert_eq!(api_address("n1").as_deref(), Ok("n1:7100"));
        assert_eq!(api_address("").as_deref(), Ok(""));
        assert!(peer_address("").is_err());
    }

    #[test]
    fn an_attribute_is_shown_as_it_has_to_be_typed() {
        for typed in [
            "customer=ada",
            "cents=4200",
            "sku=\"4711\"",
            "express=true",
            "postcode=01067",
            "note=\" spaced \"",
        ] {
            assert_eq!(attribute(typed).unwrap().to_string(), typed);
        }
        let number = attribute("customer=4711").unwrap();
        assert_eq!(number.alternative, Some("4711".into()));
        assert!(attribute("customer=").is_err());
    }

    #[test]
    fn a_new_run_may_have_an_attribute_that_no_filter_accepts() {
        for empty in ["coupon=", " coupon = ", "coupon=\"\""] {
            let parsed = attribute_of_new_run(empty).unwrap();
            assert_eq!((parsed.name.as_str(), parsed.value), ("coupon", "".into()));
            assert!(attribute(empty).is_err(), "{empty}");
        }
        let film = attribute_of_new_run("film=“Faust”").unwrap();
        assert_eq!(film.value, "“Faust”".into());
        assert!(attribute("film=“Faust”").is_err());
        assert_eq!(attribute_of_new_run("cents=4200"), attribute("cents=4200"));
        assert!(attribute_of_new_run("coupon").is_err());
        assert!(attribute_of_new_run("=tea").is_err());
    }

    #[test]
    fn json_stays_as_it_was_typed_and_a_plain_word_becomes_a_text() {
        for (typed, expected) in [
            ("117.63331139400017", "117.63331139400017"),
            ("1500000000000000000001", "1500000000000000000001"),
            (r#" {"b":1, "a":2.0} "#, r#"{"b":1, "a":2.0}"#),
            ("abc", r#""abc""#),
            ("order:17", r#""order:17""#),
            ("true", "true"),
            ("'s-Hertogenbosch", r#""'s-Hertogenbosch""#),
            ("– and so on", r#""– and so on""#),
            ("—Ada", r#""—Ada""#),
            ("–see you at noon", r#""–see you at noon""#),
            ("\u{feff}{\"id\":1001}", r#"{"id":1001}"#),
            ("order-17\r", r#""order-17""#),
            ("two\nlines\r\n", r#""two\nlines""#),
            (r#""""#, r#""""#),
        ] {
            assert_eq!(json(typed).unwrap(), expected);
        }
    }

    #[test]
    fn invalid_json_is_refused_with_the_position_of_the_error() {
        for (typed, position) in [
            ("{id:1001}", "line 1 column 2"),
            ("[1,2", "line 1 column 4"),
            ("“1001”", "line 1 column 1"),
            ("„1001“", "line 1 column 1"),
            ("'{\"id\":1001}'", "line 1 column 1"),
            ("\\\"1001\\\"", "line 1 column 1"),
            ("\"1001", "line 1 column 5"),
            ("2026-03-01", "line 1 column 5"),
            ("-x", "line 1 column 2"),
            ("−5", "line 1 column 1"),
            ("\u{200b}{\"id\":1001}", "line 1 column 1"),
        ] {
            let error = json(typed).unwrap_err();
            assert!(
                error.contains(position) && error.contains("single quotes"),
                "{error}"
            );
        }
    }

    #[test]
    fn an_option_whose_dashes_an_editor_has_replaced_is_no_input() {
        for typed in ["—wait", "–wait=5s", "–-wait"] {
            let error = json(typed).unwrap_err();
            assert!(error.contains("type --wait"), "{error}");
        }
        assert_eq!(json(r#""—wait""#).unwrap(), r#""—wait""#);
    }

    #[test]
    fn a_refused_value_gets_the_quotes_for_a_text_only_if_a_text_is_expected() {
        let hint = |expected: &str, typed| {
            let refused = Failure::usage(format!("input: expected {expected}, found another"));
            let message = with_quotes_hint(refused, typed).message;
            let hint = message.split_once("so type ");
            hint.map(|(_, hint)| hint.to_owned())
        };
        let quoted = hint(shape::TEXT_IN_QUOTES, Some("1001"));
        assert_eq!(quoted.as_deref(), Some("'\"1001\"' for a text"));
        assert_eq!(hint("an object", Some("1001")), None);
        for typed in [None, Some("[1001]"), Some("@order.json")] {
            assert_eq!(hint(shape::TEXT_IN_QUOTES, typed), None);
        }
    }

    #[test]
    fn an_empty_argument_is_refused_because_a_variable_may_not_be_set() {
        for typed in ["", " "] {
            assert!(json(typed).unwrap_err().contains("variable"), "{typed:?}");
        }
    }

    #[test]
    fn a_json_file_may_have_a_byte_order_mark_and_windows_line_ends() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("order.json");
        let typed = format!("@{}", path.display());
        std::fs::write(&path, b"\xef\xbb\xbf{\"cents\":4200.0}\r\n").unwrap();
        assert_eq!(json(&typed).unwrap(), r#"{"cents":4200.0}"#);
        std::fs::write(&path, "plain words").unwrap();
        let error = json(&typed).unwrap_err();
        assert!(error.contains("order.json: "), "{error}");
        assert!(error.ends_with("write a text in double quotes"), "{error}");
    }

    #[test]
    fn an_empty_file_and_a_missing_file_name_are_named_as_the_cause() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("order.json");
        std::fs::write(&path, "\r\n").unwrap();
        let error = json(&format!("@{}", path.display())).unwrap_err();
        assert!(error.ends_with("order.json: it is empty"), "{error}");
        let error = json("@").unwrap_err();
        assert!(error.contains("name of the file is missing"), "{error}");
    }
}
