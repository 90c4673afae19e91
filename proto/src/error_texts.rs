//! Removes values that error texts quote, for people who may not see payloads.

use crate::v1::{self, handled_request, intent, outcome, reply_intent};

/// A message with error texts. They may quote a part of a payload, such as the one that a workflow could not read.
pub trait ErrorTexts {
    /// Cuts each text at its first quotation mark. What follows may still belong to the quoted value, because not every
    /// program escapes the marks in it.
    fn cut_at_quotes(&mut self);
}

impl ErrorTexts for String {
    fn cut_at_quotes(&mut self) {
        let is_quote = |(at, character): &(usize, char)| match character {
            '"' | '`' => true,
            // After a letter, it is an apostrophe.
            '\'' => !self[..*at].ends_with(char::is_alphanumeric),
            _ => false,
        };
        let quote = self.char_indices().find(is_quote);
        if let Some((at, _)) = quote {
            self.truncate(at);
            self.push('…');
        }
    }
}

impl<T: ErrorTexts> ErrorTexts for Option<T> {
    fn cut_at_quotes(&mut self) {
        if let Some(message) = self {
            message.cut_at_quotes();
        }
    }
}

impl<T: ErrorTexts> ErrorTexts for Vec<T> {
    fn cut_at_quotes(&mut self) {
        for message in self {
            message.cut_at_quotes();
        }
    }
}

impl ErrorTexts for v1::RunDescription {
    fn cut_at_quotes(&mut self) {
        self.reason.cut_at_quotes();
        self.failure.cut_at_quotes();
        self.open.cut_at_quotes();
        for undo in &mut self.undos {
            undo.last_error.cut_at_quotes();
        }
        for warning in &mut self.warnings {
            warning.reason.cut_at_quotes();
        }
    }
}

impl ErrorTexts for v1::JournalRow {
    fn cut_at_quotes(&mut self) {
        self.note.cut_at_quotes();
        self.cancel.cut_at_quotes();
        self.outcomes.cut_at_quotes();
        if let Some(items) = &mut self.items {
            items.outcomes.cut_at_quotes();
        }
        for intent in &mut self.intents {
            if let Some(
                intent::Kind::Fail(failure)
                | intent::Kind::Reply(v1::ReplyIntent {
                    kind: Some(reply_intent::Kind::Refusal(failure)),
                    ..
                }),
            ) = &mut intent.kind
            {
                failure.cut_at_quotes();
            } else if let Some(intent::Kind::Commit(commit)) = &mut intent.kind {
                commit.requests.cut_at_quotes();
            }
        }
    }
}

impl ErrorTexts for v1::HandledRequest {
    fn cut_at_quotes(&mut self) {
        if let Some(handled_request::Outcome::Refusal(refusal)) = &mut self.outcome {
            refusal.cut_at_quotes();
        }
        self.traceback.clear();
    }
}

impl ErrorTexts for v1::Outcome {
    fn cut_at_quotes(&mut self) {
        use outcome::Kind;
        match &mut self.kind {
            Some(Kind::Failed(failed)) => failed.message.cut_at_quotes(),
            Some(Kind::Cancelled(cancelled)) => cancelled.cut_at_quotes(),
            Some(Kind::Done(_) | Kind::Request(_) | Kind::Fired(_) | Kind::TimedOut(_)) | None => {}
        }
    }
}

impl ErrorTexts for v1::RequestStatus {
    fn cut_at_quotes(&mut self) {
        self.refusal.cut_at_quotes();
        self.explanation.cut_at_quotes();
    }
}

impl ErrorTexts for v1::Failure {
    fn cut_at_quotes(&mut self) {
        self.message.cut_at_quotes();
    }
}

impl ErrorTexts for v1::FailedAttempt {
    fn cut_at_quotes(&mut self) {
        self.message.cut_at_quotes();
        self.traceback.clear(); // it has a quotation mark before its first file
    }
}

impl ErrorTexts for v1::OpenStep {
    fn cut_at_quotes(&mut self) {
        self.last_error.cut_at_quotes();
    }
}

impl ErrorTexts for v1::StepInfo {
    fn cut_at_quotes(&mut self) {
        self.step.cut_at_quotes();
    }
}

impl ErrorTexts for v1::DeadLetter {
    fn cut_at_quotes(&mut self) {
        self.refusal.cut_at_quotes();
        self.traceback.clear();
    }
}

impl ErrorTexts for v1::ErrorInfo {
    fn cut_at_quotes(&mut self) {
        self.message.cut_at_quotes();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_ends_before_the_first_value_that_it_quotes() {
        for (text, expected) in [
            (
                r#"invalid type: string "4242", expected u32"#,
                "invalid type: string …",
            ),
            (
                "unknown variant `a`4242`, expected `b`",
                "unknown variant …",
            ),
            (
                "could not convert string to float: '4242'",
                "could not convert string to float: …",
            ),
            (
                "the workers' queue can't be read",
                "the workers' queue can't be read",
            ),
        ] {
            let mut cut = text.to_owned();
            cut.cut_at_quotes();
            assert_eq!(cut, expected);
        }
    }
}
