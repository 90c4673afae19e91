//! Checks a number or a string against the rules of its field, such as a range or a pattern.

use std::{cell::RefCell, cmp::Ordering, collections::HashMap};

use holdfast_proto::shape::Rule;
use regex_lite::Regex;

use super::{numbers::is_digits, plan::shortened};

/// This many digits identify every float.
const FLOAT_DIGITS_MAX: usize = 17;

/// Takes a value as JSON. An error continues a sentence that begins with the value.
pub(super) fn verify(json: &str, rules: &[Rule]) -> Result<(), String> {
    if rules.is_empty() || json == "null" {
        return Ok(());
    }
    let text = serde_json::from_str::<String>(json).unwrap_or_else(|_| json.to_owned());
    match rules.iter().find_map(|rule| unmet_demand(&text, rule)) {
        None => Ok(()),
        Some(demand) => Err(format!("has to {demand}; correct it")),
    }
}

fn unmet_demand(text: &str, rule: &Rule) -> Option<String> {
    let compare = |other: &str| Some(Digits::parse(text)?.compare(&Digits::parse(other)?));
    match rule {
        Rule::Above { value } => compare(value)?.is_le().then(|| format!("be above {value}")),
        Rule::AtLeast { value } => compare(value)?
            .is_lt()
            .then(|| format!("be at least {value}")),
        Rule::Below { value } => compare(value)?.is_ge().then(|| format!("be below {value}")),
        Rule::AtMost { value } => compare(value)?
            .is_gt()
            .then(|| format!("be at most {value}")),
        Rule::OneOf { value } => {
            let is_allowed = value
                .iter()
                .any(|one| compare(one) == Some(Ordering::Equal));
            (!is_allowed).then(|| format!("be one of {}", value.join(", ")))
        }
        Rule::DecimalPlaces { value } => (Digits::parse(text)?.places() > *value)
            .then(|| format!("have at most {value} decimal places")),
        Rule::MaxDigits { value } => {
            (Digits::parse(text)?.count() > *value).then(|| format!("have at most {value} digits"))
        }
        Rule::FitsFloat => (!fits_float(text)?)
            .then(|| "have fewer digits, because its field is a float".to_owned()),
        // JavaScript counts an emoji twice, and Python once.
        Rule::MinLength { value } => ((text.encode_utf16().count() as u64) < *value)
            .then(|| format!("have a length of at least {value}")),
        Rule::MaxLength { value } => (text.chars().count() as u64 > *value)
            .then(|| format!("have a length of at most {value}")),
        Rule::Pattern { value } => {
            (!matches(text, value)?).then(|| format!("match the pattern {}", shortened(value)))
        }
        Rule::Unknown => None,
    }
}

fn fits_float(number: &str) -> Option<bool> {
    if is_digits(number.trim_start_matches('-')) {
        let rounded = format!("{:.0}", number.parse::<f64>().ok()?);
        return Some(Digits::parse(&rounded)? == Digits::parse(number)?);
    }
    Some(Digits::parse(number)?.significant.len() <= FLOAT_DIGITS_MAX)
}

/// Returns `None` where languages differ: for a pattern with a look-ahead, for example, and for letters beyond ASCII.
fn matches(text: &str, pattern: &str) -> Option<bool> {
    thread_local! {
        static COMPILED: RefCell<HashMap<String, Option<Regex>>> = RefCell::default();
    }
    if !text.is_ascii() {
        return None;
    }
    COMPILED.with_borrow_mut(|compiled| {
        let regex = compiled
            .entry(pattern.to_owned())
            .or_insert_with(|| Regex::new(pattern).ok());
        Some(regex.as_ref()?.is_match(text))
    })
}

/// A decimal number of any length. The default is 0.
#[derive(Default, PartialEq, Eq)]
struct Digits {
    sign: i8,
    /// They have no zeros at either end.
    significant: String,
    /// The position of the decimal point, counted from the first significant digit.
    point: i64,
}

impl Digits {
    fn parse(number: &str) -> Option<Self> {
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let unsigned = mantissa.trim_start_matches(['-', '+']);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let all = Some(format!("{whole}{fraction}")).filter(|all| is_digits(all))?;
        let digits = all.trim_start_matches('0');
        if digits.is_empty() {
            return Some(Self::default());
        }
        let point = i64::try_from(digits.len()).ok()? - i64::try_from(fraction.len()).ok()?;
        Some(Self {
            sign: if mantissa.starts_with('-') { -1 } else { 1 },
            significant: digits.trim_end_matches('0').to_owned(),
            point: point + i64::from(exponent.parse::<i32>().ok()?),
        })
    }

    fn compare(&self, other: &Self) -> Ordering {
        let size = (self.point, &self.significant).cmp(&(other.point, &other.significant));
        let within_sign = if self.sign < 0 { size.reverse() } else { size };
        self.sign.cmp(&other.sign).then(within_sign)
    }

    fn places(&self) -> u64 {
        (self.significant.len() as u64).saturating_add_signed(-self.point)
    }

    fn count(&self) -> u64 {
        self.places().saturating_add_signed(self.point.max(0))
    }
}
