//! The details of a failure: a small JSON value in the last line of its message.
//!
//! There they reach every place that the message reaches.

use holdfast_proto::details::{self, BEGIN, END};
use serde::{
    Serialize,
    de::{DeserializeOwned, IgnoredAny},
};

use super::{ChildFailed, Fail, StepError, StepFailed};
use crate::{RequestError, digest, marks, notice};

const BYTES_MAX: usize = 1024;

impl Fail {
    /// Adds a value of up to 1 KiB for the program that gets this failure. It becomes the last line of the message, so
    /// a codec does not encode it. If it cannot be recorded, the message and the log say why.
    ///
    /// ```
    /// let fail = holdfast::Fail::new("NO_FUNDS", "the balance is too low").with_details(&250);
    /// assert_eq!(fail.details::<u64>().unwrap(), 250);
    /// ```
    #[must_use]
    pub fn with_details(self, details: &impl Serialize) -> Self {
        let (text, _) = split(&self.message);
        let message = match digest::text(details) {
            Ok(written) => match written.loss {
                None => join(text, Some(&String::from_utf8_lossy(&written.json))),
                Some(loss) => left_out(text, &loss),
            },
            Err(cause) => left_out(text, &cause.to_string()),
        };
        Self { message, ..self }
    }

    /// Reads the value of [`with_details`](Self::with_details). Ask for an `Option` if there may be none.
    ///
    /// # Errors
    /// The details are of another type.
    pub fn details<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        read(&self.message)
    }
}

impl StepError {
    /// An error after which the step is not retried, with [details](Fail::with_details) for the workflow function.
    pub fn terminal_with(code: &str, message: impl Into<String>, details: &impl Serialize) -> Self {
        let Fail { code, message } = Fail::new(code, message).with_details(details);
        Self::Terminal { code, message }
    }
}

impl StepFailed {
    /// Reads the details of the step's error, as [`Fail::details`] does.
    ///
    /// # Errors
    /// The details are of another type.
    pub fn details<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        read(&self.message)
    }
}

impl ChildFailed {
    /// Reads the details of the child's failure, as [`Fail::details`] does.
    ///
    /// # Errors
    /// The details are of another type.
    pub fn details<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        read(&self.message)
    }
}

impl RequestError {
    /// Reads the details of a refusal, as [`Fail::details`] does. The other errors have none.
    ///
    /// # Errors
    /// The details are of another type.
    pub fn details<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        match self {
            Self::Refused { message, .. } => read(message),
            _ => read(""),
        }
    }
}

fn read<T: DeserializeOwned>(message: &str) -> serde_json::Result<T> {
    let (_, details) = split(message);
    marks::read(details.unwrap_or("null").as_bytes())
}

/// Indents a line that would be taken for details, since a text may quote anything.
pub(crate) fn as_text(text: &str) -> String {
    text.replace(BEGIN, &BEGIN.replace('\n', "\n "))
}

/// Makes a message from a text and the JSON of details.
pub(crate) fn join(text: &str, details: Option<&str>) -> String {
    let text = as_text(text);
    match details {
        None => text,
        Some(json) if json.len() > BYTES_MAX => {
            left_out(&text, &format!("they have more than {BYTES_MAX} bytes"))
        }
        Some(json) => format!("{text}{BEGIN}{json}{END}"),
    }
}

fn left_out(text: &str, why: &str) -> String {
    notice::warning_once(&format!("the details of a failure are left out: {why}"));
    format!("{text} (its details are left out: {why})")
}

/// Returns the text of a message, and the JSON of its details.
pub(crate) fn split(message: &str) -> (&str, Option<&str>) {
    let is_valid =
        |json: &str| json.len() <= BYTES_MAX && serde_json::from_str::<IgnoredAny>(json).is_ok();
    match details::split(message) {
        Some((text, json)) if is_valid(json) => (text, Some(json)),
        _ => (message, None),
    }
}
