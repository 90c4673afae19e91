//! How each type of value is written in a key, so that its bytes sort like the values.

use std::cmp::Reverse;

use holdfast_scheduler::{
    entry::CallKind,
    ids::{
        BatchPlace, Fence, Generation, LimitName, Name, OperationNo, PayloadId, RequestId, RunId,
        Seq, SessionId, Token, Version,
    },
    rows::{NewestFirst, RetentionClass, StatusClass},
    time::Timestamp,
    values::{
        attribute::Attribute,
        cluster_call::{ClusterPart, Day},
        durations::Span,
    },
    values::{named_key::KeyName, outgoing::OutgoingKey},
};

use crate::{DecodeError, fields::Numbered};

pub(super) trait KeyPart: Sized {
    fn write(&self, out: &mut Vec<u8>);
    fn read(rest: &mut Rest<'_>) -> Result<Self, DecodeError>;
}

pub(super) fn error(reason: &str) -> DecodeError {
    DecodeError::new("row key", reason)
}

/// The bytes of a key that are still to be read.
pub(super) struct Rest<'b>(pub(super) &'b [u8]);

impl<'b> Rest<'b> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let split = self.0.split_first_chunk();
        let (taken, rest) = split.ok_or_else(|| error("it is cut short"))?;
        self.0 = rest;
        Ok(*taken)
    }

    fn text(&mut self) -> Result<&'b str, DecodeError> {
        let end = self.0.iter().position(|byte| *byte == 0);
        let end = end.ok_or_else(|| error("a text has no end"))?;
        if end == 0 {
            return Err(error("a text is empty"));
        }
        let (text, rest) = self.0.split_at(end);
        self.0 = &rest[1..];
        std::str::from_utf8(text).map_err(|_| error("a text is not UTF-8"))
    }
}

fn write_text(out: &mut Vec<u8>, text: &str) {
    out.extend_from_slice(text.as_bytes());
    // An empty text, which only begins a range, thus sorts before all others, whatever parts follow it.
    out.push(0);
}

/// Declares for each of these types how a value is written to `out`, and how it is read from `rest`.
macro_rules! parts {
    ($($($type:ty),+ => |$value:ident, $out:ident| $write:expr, |$rest:ident| $read:expr;)*) => {
        $(parts!(@each [$($type),+] $value, $out, $write, $rest, $read);)*
    };
    (@each [$($type:ty),+] $value:ident, $out:ident, $write:expr, $rest:ident, $read:expr) => { $(
        impl KeyPart for $type {
            fn write(&self, $out: &mut Vec<u8>) {
                let $value = self;
                $write;
            }

            fn read($rest: &mut Rest<'_>) -> Result<Self, DecodeError> {
                $read
            }
        }
    )+ };
}

parts! {
    u8, u32, u64, u128 =>
        |number, out| out.extend_from_slice(&number.to_be_bytes()),
        |rest| rest.take().map(Self::from_be_bytes);
    BatchPlace, Day, Generation, Seq, SessionId, Timestamp, Version, OperationNo =>
        |number, out| number.0.write(out),
        |rest| KeyPart::read(rest).map(Self);
    LimitName, Name, RequestId, RunId =>
        |text, out| write_text(out, text.as_str()),
        |rest| rest.text().map(Self::from_stored);
    CallKind, RetentionClass, Span, StatusClass =>
        |variant, out| out.push(*variant as u8),
        |rest| Self::from_number(u8::read(rest)?.into());
    NewestFirst =>
        |time, out| time.number().write(out),
        |rest| u64::read(rest).map(Self::from_number);
    Reverse<OperationNo> =>
        |operation, out| (!operation.0.0).write(out),
        |rest| u32::read(rest).map(|inverted| Self(OperationNo(!inverted)));
    Fence =>
        |fence, out| fence.number().write(out),
        |rest| u64::read(rest).map(Self::from_wire);
    Token =>
        |token, out| token.bits().write(out),
        |rest| u128::read(rest).map(Self::new);
    KeyName =>
        |name, out| out.extend_from_slice(&name.0),
        |rest| rest.take().map(Self);
    PayloadId =>
        |payload, out| out.extend_from_slice(&payload.to_bytes()),
        |rest| rest.take().map(Self::from_bytes);
}

impl KeyPart for OutgoingKey {
    fn write(&self, out: &mut Vec<u8>) {
        self.due.write(out);
        self.ticket.write(out);
    }

    fn read(rest: &mut Rest<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            due: KeyPart::read(rest)?,
            ticket: KeyPart::read(rest)?,
        })
    }
}

/// A log index and a number in its entry.
impl KeyPart for (u64, u32) {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
        self.1.write(out);
    }

    fn read(rest: &mut Rest<'_>) -> Result<Self, DecodeError> {
        Ok((u64::read(rest)?, u32::read(rest)?))
    }
}

/// Inverted, so that negative numbers sort first.
const SIGN_BIT: u64 = 1 << 63;

impl KeyPart for Attribute {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Flag(flag) => out.extend_from_slice(&[1, u8::from(*flag)]),
            Self::Number(number) => {
                out.push(2);
                (number.cast_unsigned() ^ SIGN_BIT).write(out);
            }
            Self::Text(text) => {
                out.push(3);
                write_text(out, text);
            }
        }
    }

    fn read(rest: &mut Rest<'_>) -> Result<Self, DecodeError> {
        match (u8::read(rest)?, rest.0.first()) {
            (1, Some(0 | 1)) => Ok(Self::Flag(u8::read(rest)? == 1)),
            (2, _) => Ok(Self::Number((u64::read(rest)? ^ SIGN_BIT).cast_signed())),
            (3, _) => Ok(Self::Text(rest.text()?.into())),
            (other, _) => Err(error(&format!("unknown or damaged attribute type {other}"))),
        }
    }
}

impl KeyPart for ClusterPart {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(match self {
            Self::Limit(_) => 1,
            Self::Setting(_) => 2,
            Self::Workflow(_) => 3,
            Self::Schedule(_) => 4,
            Self::ApiKey(_) => 5,
            Self::NodeChange(_) => 6,
        });
        write_text(out, self.name());
    }

    fn read(rest: &mut Rest<'_>) -> Result<Self, DecodeError> {
        match u8::read(rest)? {
            1 => LimitName::read(rest).map(Self::Limit),
            2 => Name::read(rest).map(Self::Setting),
            3 => Name::read(rest).map(Self::Workflow),
            4 => Name::read(rest).map(Self::Schedule),
            5 => Name::read(rest).map(Self::ApiKey),
            6 => Name::read(rest).map(Self::NodeChange),
            other => Err(error(&format!("unknown part of the cluster {other}"))),
        }
    }
}

numbered! {
    CallKind {
        1 => Start,
        2 => Cancel,
        3 => Terminate,
        4 => Pause,
        5 => Resume,
        6 => Retry,
        7 => CompleteStep,
        8 => Move,
        9 => Restart,
        10 => ReplaceState,
        11 => RefuseRequest,
        20 => SetLimit,
        21 => SetSetting,
        22 => Deploy,
        23 => RampVersion,
        24 => RetireVersion,
        25 => CreateSchedule,
        26 => PauseSchedule,
        27 => ResumeSchedule,
        28 => TriggerSchedule,
        29 => BackfillSchedule,
        30 => DeleteSchedule,
        31 => RevokeKey,
        32 => NodeChange,
        33 => UpdateSchedule,
        34 => PauseWorkflow,
        35 => ResumeWorkflow,
        36 => MarkCause,
    }
    RetentionClass { 1 => Completed, 2 => Failed, 3 => Id, 4 => WithParent }
    StatusClass {
        1 => Live,
        2 => Paused,
        3 => Quarantined,
        4 => Undoing,
        5 => Completed,
        6 => Failed,
        7 => Cancelled,
        8 => Terminated,
        9 => TimedOut,
        10 => Retrying,
        11 => DeadLetters,
        12 => Losses,
    }
}
