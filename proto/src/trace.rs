//! Computes the trace and span ids of runs, and reads and writes the `traceparent` header of W3C Trace Context.
//!
//! All ids follow from the run's id and generation, and from the span that started it, which is
//! stored with the run. So all workers and nodes write spans of a run to the same trace, even after
//! a failover.

use std::fmt;

use twox_hash::XxHash3_128;

/// The name of the HTTP header, and of the key in gRPC metadata.
pub const TRACEPARENT: &str = "traceparent";

/// What a `traceparent` header says about a span, so that other spans can become its children.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanContext {
    trace: u128,
    span: u64,
    /// Whether the span is sent to a collector. Its children follow it in this.
    is_sampled: bool,
}

impl SpanContext {
    /// Returns nothing if the header is malformed. The standard says to ignore it then.
    pub fn parse(header: &str) -> Option<Self> {
        let mut parts = header.split('-');
        let mut next = |digits| hex_number(parts.next()?, digits);
        let (version, trace) = (next(2)?, next(32)?);
        let (span, flags) = (u64::try_from(next(16)?).ok()?, next(2)?);
        let is_known = match version {
            0 => parts.next().is_none(),
            0xff => false,
            _ => true, // later versions may have more parts
        };
        (is_known && trace != 0 && span != 0).then_some(Self {
            trace,
            span,
            is_sampled: flags & 1 == 1,
        })
    }

    pub fn span(self) -> u64 {
        self.span
    }

    /// Returns the stored form: trace id, span id and flags.
    pub fn to_bytes(self) -> [u8; 25] {
        let mut bytes = [0; 25];
        bytes[..16].copy_from_slice(&self.trace.to_be_bytes());
        bytes[16..24].copy_from_slice(&self.span.to_be_bytes());
        bytes[24] = self.is_sampled.into();
        bytes
    }

    pub fn from_bytes(bytes: [u8; 25]) -> Self {
        let number = |bytes: &[u8]| {
            let digits = bytes.iter();
            digits.fold(0, |sum, byte| (sum << 8) | u128::from(*byte))
        };
        Self {
            trace: number(&bytes[..16]),
            span: half(number(&bytes[16..24])),
            is_sampled: bytes[24] & 1 == 1,
        }
    }
}

impl fmt::Display for SpanContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = u8::from(self.is_sampled);
        write!(f, "00-{:032x}-{:016x}-{flags:02x}", self.trace, self.span)
    }
}

/// Parses a number of exactly this many digits. The standard does not allow capital letters.
fn hex_number(text: &str, digits: usize) -> Option<u128> {
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let is_valid = text.len() == digits && text.bytes().all(is_digit);
    is_valid.then(|| u128::from_str_radix(text, 16).ok())?
}

/// What determines the trace of a run, besides the run's id.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TraceOrigin {
    pub generation: u32,
    /// The span that started the run, or that sent the request of a handler.
    pub parent: Option<SpanContext>,
    /// A handler has no span of its own, so its attempts are children of the caller's span.
    pub is_in_handler: bool,
}

impl TraceOrigin {
    /// An empty or malformed `traceparent` means that no span started the run.
    pub fn new(generation: u32, traceparent: &str) -> Self {
        Self {
            generation,
            parent: SpanContext::parse(traceparent),
            is_in_handler: false,
        }
    }

    pub fn of_attempt(execute: &crate::v1::Execute) -> Self {
        Self {
            is_in_handler: execute.in_handler,
            ..Self::new(execute.generation, &execute.traceparent)
        }
    }

    pub fn trace(self, run: &str) -> Trace {
        let mut text = format!("{run}:{}", self.generation);
        let id = match self.parent {
            Some(parent) => parent.trace,
            None => XxHash3_128::oneshot(text.as_bytes()),
        };
        text.push_str(":root");
        let run_span = half(XxHash3_128::oneshot(text.as_bytes()));
        let caller = self.parent.filter(|_| self.is_in_handler);
        Trace {
            id,
            run_span,
            enclosing_span: caller.map_or(run_span, SpanContext::span),
            parent: self.parent,
        }
    }
}

/// The trace that has the spans of one generation of a run. If a span started the run, it is the
/// trace of that span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trace {
    pub id: u128,
    pub run_span: u64,
    /// The parent of attempts and of child runs.
    pub enclosing_span: u64,
    /// The span that started the run.
    pub parent: Option<SpanContext>,
}

impl Trace {
    /// Returns the span id of an attempt. A run never has the same fence twice.
    pub fn attempt_span(self, fence: u64) -> u64 {
        let mut bytes = self.run_span.to_be_bytes().to_vec();
        bytes.extend(fence.to_be_bytes());
        half(XxHash3_128::oneshot(&bytes))
    }

    /// Returns false if the span that started the run is not sampled.
    pub fn is_sampled(self) -> bool {
        self.parent.is_none_or(|parent| parent.is_sampled)
    }

    /// Returns the header for requests that are made within this span. `is_traced` says whether
    /// this process sends spans. If it does not, it passes the header of the caller on.
    pub fn traceparent(self, span: u64, is_traced: bool) -> String {
        if let Some(caller) = self.parent.filter(|_| !is_traced) {
            return caller.to_string();
        }
        let context = SpanContext {
            trace: self.id,
            span,
            is_sampled: is_traced && self.is_sampled(),
        };
        context.to_string()
    }
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "half of a hash is a hash, too"
)]
fn half(hash: u128) -> u64 {
    hash as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    #[test]
    fn a_generation_of_a_run_always_has_the_same_trace() {
        let trace = TraceOrigin::new(1, "").trace("order-1");
        assert_eq!(trace, TraceOrigin::new(1, "").trace("order-1"));
        assert_ne!(trace, TraceOrigin::new(2, "").trace("order-1"));
        assert_ne!(trace.attempt_span(7), trace.attempt_span(8));
        // If these ids change, the traces of running workflows are split in two by an upgrade.
        let expected = "00-bd7eeba0aeb9d25450e810dbf0e5b098-6612cba0cbd34754-01";
        assert_eq!(trace.traceparent(trace.attempt_span(7), true), expected);
    }

    #[test]
    fn runs_started_by_a_span_are_spans_of_their_own_in_its_trace() {
        let origin = TraceOrigin::new(1, HEADER);
        let [one, other] = ["order-1", "order-2"].map(|run| origin.trace(run));
        assert_eq!(one.id, 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736);
        assert_eq!(one.id, other.id);
        assert_ne!(one.run_span, other.run_span);
        let unsampled = TraceOrigin::new(1, &HEADER.replace("-01", "-00")).trace("order-1");
        assert!(one.is_sampled() && !unsampled.is_sampled());
        assert!(unsampled.traceparent(7, true).ends_with("-00"));
    }

    #[test]
    fn a_traceparent_is_parsed_as_the_standard_says() {
        let context = SpanContext::parse(HEADER).unwrap();
        assert_eq!(context.to_string(), HEADER);
        assert_eq!(SpanContext::from_bytes(context.to_bytes()), context);
        let unknown_flag = HEADER.replace("-01", "-03");
        assert_eq!(SpanContext::parse(&unknown_flag), Some(context));
        for end in ["-01", "-01-what", "-01-"] {
            let newer_version = HEADER.replace("-01", end).replacen("00", "cc", 1);
            assert_eq!(
                SpanContext::parse(&newer_version),
                Some(context),
                "{newer_version}"
            );
        }
        let malformed = [
            String::new(),
            "a text".to_owned(),
            HEADER.to_uppercase(),
            HEADER.replacen("00", "ff", 1),
            HEADER.replace("-01", "-01-what"),
            HEADER.replace("-01", "-1"),
            HEADER.replace("-01", ""),
            HEADER.replace("-4b", "-0x4b"),
            HEADER.replace("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)),
            HEADER.replace("00f067aa0ba902b7", &"0".repeat(16)),
        ];
        for header in malformed {
            assert_eq!(SpanContext::parse(&header), None, "{header}");
        }
    }
}
