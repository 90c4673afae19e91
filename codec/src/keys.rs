//! Encodes and decodes the keys of rows, so that their bytes sort like the keys.
//!
//! A key begins with one byte for its kind. Its parts follow: numbers are big-endian, texts end
//! with a zero byte. `raft` puts the group and its generation before it. Numbers of kinds may be
//! added, but never reused.

mod parts;

use std::ops::Bound;

use bytes::Bytes;

use holdfast_scheduler::rows::{Key, KeyRange, PrefixDepth};

use self::parts::{KeyPart, Rest, error};
use super::{DecodeError, writer::encoded};

/// Declares the first byte of each kind of key, and its parts in their order. Each part is a `KeyPart`.
macro_rules! keys {
    ($($number:literal => $kind:ident $(($($part:ident),+))?,)*) => {
        /// Writes the kind of a key, and at most this many of its parts.
        fn write_key(out: &mut Vec<u8>, key: &Key, parts_max: usize) {
            let mut room = 0..parts_max;
            match key {
                $(Key::$kind $(($($part),+))? => {
                    out.push($number);
                    $($(if room.next().is_some() {
                        $part.write(out);
                    })+)?
                })*
            }
        }

        fn read_key(rest: &mut Rest<'_>) -> Result<Key, DecodeError> {
            Ok(match u8::read(rest)? {
                $($number => {
                    $($(let $part = KeyPart::read(rest)?;)+)?
                    Key::$kind $(($($part),+))?
                })*
                other => return Err(error(&format!("unknown kind {other}"))),
            })
        }
    };
}

keys! {
    1 => Partition,
    2 => Run(run),
    3 => Finished(run),
    4 => Input(run, generation),
    5 => Journal(run, generation, seq),
    6 => Signal(run, name, ticket),
    7 => ReceivedSignal(run, id),
    8 => View(run, name),
    9 => Session(session),
    10 => Limit(name),
    11 => Workflow(name),
    12 => Version(workflow, version),
    13 => ByClass(class, started, run),
    14 => ByWorkflow(workflow, version, started, run),
    15 => ByTime(started, run),
    16 => ByEnd(class, ended, run),
    17 => Token(token),
    18 => OpenQuestion(since, run, operation),
    19 => ByAttribute(name, value, started, run),
    20 => Call(run, request, kind),
    21 => Setting(name),
    30 => ApiKeys,
    31 => Audit(at, position),
    32 => AuditOfRun(run, position),
    43 => Schedule(name),
    50 => ByParent(parent, started, run),
    51 => UndoableChild(parent, generation, operation),
    60 => LargePayload(run, payload),
    61 => Part(run, payload, number),
    62 => EarlyParts(stored, run),
    70 => ClusterCall(day, part, request, kind),
    71 => ClusterCallCount(day, part),
    72 => CallNumbers(run),
    73 => NumberedCall(run, number),
    80 => ByWorkflowEnd(class, workflow, ended, run),
    81 => Deleted(digest),
    90 => FailedAttempt(run, generation, number),
    91 => EarlierGeneration(run),
    100 => RecentSignal(run, generation, identity),
    101 => SignalNumbers(run),
    102 => NumberedSignal(run, number),
    110 => StoppingAttempt(fence),
    120 => EndedRuns(minute, workflow),
    130 => Request(run, id),
    131 => OpenRequest(run, number),
    132 => RequestNumbers(run),
    133 => SettledRequest(run, number),
    140 => Streams(run),
    141 => Batch(run, generation, name, place),
    150 => State(run, part),
    151 => Sweeps,
    152 => Outgoing(key),
    153 => KeyRound(run, name),
    160 => Item(run, number),
    161 => MergedStart(id),
    162 => NumberedStart(run, number),
    163 => Notice(run, about, number),
    164 => NoticePace(workflow),
    165 => PartitionCount,
    170 => DeadLetter(run, place),
    171 => LetterSender(run, sender),
    172 => RetrySweep,
    173 => Losses(run),
    174 => LossCounts(workflow),
    175 => LetterExpiry(at, run, place),
    176 => LossExpiry(at, run),
    177 => Delayed(run, key),
    178 => UnindexedFrom,
    190 => Leftover(run, request, name, number),
    200 => Build(arrived, queue, name),
    201 => Rollouts(workflow),
    202 => CauseMarks(workflow),
    203 => Durations(workflow, span, slot),
    204 => DurationsUpTo,
}

pub fn encode(key: &Key) -> Bytes {
    encoded(|out| write_key(out.buffer(), key, usize::MAX))
}

pub fn decode(bytes: &[u8]) -> Result<Key, DecodeError> {
    let mut rest = Rest(bytes);
    let key = read_key(&mut rest)?;
    if !rest.0.is_empty() {
        return Err(error("there are extra bytes after it"));
    }
    Ok(key)
}

/// Returns the bounds of a range of keys: its first bytes, and the first bytes after it.
pub fn range(range: &KeyRange) -> (Vec<u8>, Vec<u8>) {
    let (key, depth) = range.prefix();
    let shared_parts = match depth {
        PrefixDepth::Kind => 0,
        PrefixDepth::One => 1,
        PrefixDepth::Two => 2,
    };
    let first = encode(key);
    let mut end = Vec::with_capacity(first.len());
    write_key(&mut end, key, shared_parts);
    // Increment the prefix like a number. Something is left to increment, because no kind has the
    // number 255.
    while end.pop_if(|last| *last == u8::MAX).is_some() {}
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    match range.start() {
        Bound::Excluded(_) => (successor(&first), end),
        Bound::Included(_) | Bound::Unbounded => (first.to_vec(), end),
    }
}

/// Returns the smallest bytes that sort after this key.
pub fn successor(key: &[u8]) -> Vec<u8> {
    let mut next = Vec::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.push(0);
    next
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use holdfast_scheduler::{
        ids::{Generation, LimitName, Name, RequestId, RunId, Seq, SessionId, Version},
        rows::{NewestFirst, StatusClass},
        time::Timestamp,
    };

    use super::*;

    /// Returns keys of different kinds, in the order of `Key`.
    fn samples() -> Vec<Key> {
        let run = RunId::new("order-1").unwrap();
        let name = Name::new("order").unwrap();
        let newest = NewestFirst::from_time(Timestamp(1_000));
        vec![
            Key::Partition,
            Key::Run(run.clone()),
            Key::Finished(run.clone()),
            Key::Input(run.clone(), Generation(1)),
            Key::Journal(run.clone(), Generation(1), Seq(7)),
            Key::Signal(run.clone(), name.clone(), (900, 2)),
            Key::ReceivedSignal(run.clone(), RequestId::new("s1").unwrap()),
            Key::View(run.clone(), name.clone()),
            Key::Session(SessionId(77)),
            Key::Limit(LimitName::new("stripe:*").unwrap()),
            Key::Workflow(name.clone()),
            Key::Version(name.clone(), Version(2)),
            Key::ByClass(StatusClass::Live, newest, run.clone()),
            Key::ByWorkflow(name, Version(2), newest, run.clone()),
            Key::ByTime(newest, run),
        ]
    }

    #[test]
    fn keys_survive_a_round_trip_and_keep_their_stored_bytes() {
        let mut golden = String::new();
        for key in samples() {
            let bytes = encode(&key);
            assert_eq!(decode(&bytes).unwrap(), key);
            for byte in &bytes {
                write!(golden, "{byte:02x}").unwrap();
            }
            golden.push('\n');
        }
        assert_eq!(golden, include_str!("golden/keys.txt"));
    }

    #[test]
    fn encoded_keys_sort_like_the_keys() {
        let mut keys = samples();
        for id in ["order-10", "order-2", "a", "order"] {
            keys.push(Key::Run(RunId::new(id).unwrap()));
            keys.push(Key::Journal(
                RunId::new(id).unwrap(),
                Generation(1),
                Seq(256),
            ));
        }
        keys.sort();
        let mut bytes: Vec<Bytes> = keys.iter().map(encode).collect();
        let in_order = bytes.clone();
        bytes.sort();
        assert_eq!(bytes, in_order);
    }

    #[test]
    fn an_empty_text_sorts_first_whatever_follows_it() {
        use holdfast_scheduler::ids::{BatchPlace, RunId};
        let key = |run, place| encode(&Key::DeadLetter(RunId::from_stored(run), BatchPlace(place)));
        assert!(key("", u64::MAX) < key("a", 0));
    }

    #[test]
    fn a_key_with_an_empty_text_is_rejected() {
        let version_of_unnamed_workflow = [12, 0, 229, 0, 0, 2];
        assert!(decode(&version_of_unnamed_workflow).is_err());
        let unnamed_run = [2, 0];
        assert!(decode(&unnamed_run).is_err());
    }

    #[test]
    fn truncated_and_random_keys_never_panic() {
        for key in samples() {
            let bytes = encode(&key);
            for len in 0..bytes.len() {
                assert!(decode(&bytes[..len]).is_err(), "{key:?} cut to {len}");
            }
        }
        for kind in 0..=255 {
            drop(decode(&[kind, 0xff, 0xfe, 0, 1, 2, 3]));
        }
    }
}
