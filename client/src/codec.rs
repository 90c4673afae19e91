//! `Codec`: encodes payloads before they leave the program, for example to encrypt them.
//!
//! Everything else in the SDK works with plain payloads: the codec is applied to requests and replies, and in
//! `messages` to the messages of a worker. An encoded payload begins with a zero byte, with which no JSON begins. So
//! plain payloads, such as those from before the codec was set or from the console, stay readable.

mod messages;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use bytes::Bytes;
use holdfast_proto::{
    api_key::sha256,
    collected, json,
    v1::{self, settle_step_request::Outcome},
};
use twox_hash::XxHash3_64;

use crate::{
    digest::LARGE_VALUE_BYTES_MAX,
    error::{self, ClientError},
};

/// The first byte of an encoded payload.
const MARK: u8 = 0;
/// This text is encoded to get a secret for digests.
pub(crate) const DIGEST_SECRET: &[u8] = b"holdfast: the secret of digests";
/// Replaces the cause of an error in texts for the cluster.
const HIDDEN_CAUSE: &str = "the cause is left out, because it may contain a part of the value; the log of the worker has it";

/// Encodes payloads before they leave the program, and decodes them when they come back. See
/// [`ClientBuilder::codec`](crate::ClientBuilder::codec).
///
/// With a codec that encrypts, the cluster stores and sends nothing that it can read of inputs, outputs, signals,
/// requests, replies, streams, answers, views, recorded values, and what steps save or record as their progress. Names,
/// ids, attributes, questions, refusals and the errors that your code returns stay readable, so keep secrets out of
/// them.
///
/// If a worker cannot read or record a value, for example because it has another type, only the log of the worker says
/// why. The cause may contain a part of the value.
///
/// All clients and workers that share runs need the same codec. The example `encryption.rs` encrypts with AES.
///
/// A slow codec delays all runs of its worker, but not the heartbeats. Fetch keys before you create the codec: if it
/// keeps workflow functions waiting for a minute, the worker exits with code 70.
///
/// ```
/// use holdfast::Codec;
///
/// /// Only shows how a codec works. This is not encryption.
/// struct Inverted;
///
/// impl Codec for Inverted {
///     fn encode(&self, payload: &[u8]) -> Vec<u8> {
///         payload.iter().map(|byte| !byte).collect()
///     }
///     fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
///         Ok(self.encode(encoded))
///     }
/// }
/// ```
pub trait Codec: Send + Sync + 'static {
    /// Encodes a payload.
    ///
    /// Equal payloads must give equal bytes, in every process. The cluster compares them to recognize a call that is
    /// repeated. An encryption therefore derives its nonce from the payload.
    fn encode(&self, payload: &[u8]) -> Vec<u8>;

    /// Decodes what [`encode`](Codec::encode) has returned.
    ///
    /// # Errors
    /// Returns why the bytes cannot be decoded, for example because they were encrypted with another key.
    fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String>;

    /// Returns the secret of the digests by which the cluster and the workers compare payloads. It must never change
    /// while there are runs: a replay would find other digests in their journals, and stop them.
    ///
    /// By default it follows from [`encode`](Codec::encode). So a codec that begins to encrypt with another key has to
    /// implement this, and return what the codec with the first key returns.
    fn digest_secret(&self) -> Vec<u8> {
        self.encode(DIGEST_SECRET)
    }
}

/// Applies the codec of a client to payloads. Without one, payloads stay as they are.
#[derive(Clone, Default)]
pub(crate) struct Payloads(Option<Arc<Encoder>>);

struct Encoder {
    codec: Box<dyn Codec>,
    /// Digests would tell which of some likely values a payload has. With this secret they tell only whether two
    /// payloads are equal.
    digest_secret: [u8; 32],
}

impl Encoder {
    fn encode(&self, payload: &mut Bytes) {
        if payload.is_empty() {
            return;
        }
        let mut encoded = vec![MARK];
        encoded.extend(self.codec.encode(payload));
        *payload = encoded.into();
    }

    /// Decodes a payload, or each item of a collected list.
    fn decode(&self, payload: &mut Bytes) -> Result<(), String> {
        let Some(items) = collected::split(payload) else {
            return self.decode_value(payload);
        };
        let mut items: Vec<Bytes> = items
            .into_iter()
            .map(|item| payload.slice_ref(item))
            .collect();
        items
            .iter_mut()
            .try_for_each(|item| self.decode_value(item))?;
        *payload = collected::join(&items).into();
        Ok(())
    }

    /// Decodes a payload, unless it is plain.
    fn decode_value(&self, payload: &mut Bytes) -> Result<(), String> {
        if payload.first() == Some(&MARK) {
            // A codec may panic if the payload is shorter than it expects. This must not end the connection of a
            // worker.
            let decoding = AssertUnwindSafe(|| self.codec.decode(&payload[1..]));
            let decoded = catch_unwind(decoding);
            let decoded = decoded.unwrap_or_else(|panic| {
                Err(format!("it panicked: {}", error::panic_text(&*panic)))
            });
            *payload = decoded?.into();
        }
        Ok(())
    }

    fn digest_of(&self, parts: &[&[u8]]) -> u64 {
        let secret: &[&[u8]] = &[&self.digest_secret];
        let hash = sha256(&[secret, parts].concat());
        hash[..8]
            .iter()
            .fold(0, |digest, byte| (digest << 8) | u64::from(*byte))
    }
}

impl Payloads {
    pub(crate) fn with_codec(codec: impl Codec) -> Self {
        let digest_secret = sha256(&[&codec.digest_secret()]);
        Self(Some(Arc::new(Encoder {
            codec: Box::new(codec),
            digest_secret,
        })))
    }

    /// Encodes a payload. `what` names it in errors.
    pub(crate) fn encode(&self, what: &str, payload: &mut Bytes) -> Result<(), ClientError> {
        let Some(encoder) = &self.0 else {
            return Ok(());
        };
        encoder.encode(payload);
        let checked = check_encoded_size(what, payload, LARGE_VALUE_BYTES_MAX);
        checked.map_err(|message| ClientError::Refused {
            code: "HF3001".to_owned(),
            message,
        })
    }

    pub(crate) fn has_codec(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the cause of an error for a text that the cluster gets. With a codec, `log` gets the cause instead.
    ///
    /// It is hidden as a whole. Types of the program have messages of their own, which can contain a value without
    /// quotation marks.
    pub(crate) fn hide_cause(&self, mut cause: String, log: impl FnOnce(String)) -> String {
        if !self.has_codec() {
            return cause;
        }
        error::cut(&mut cause);
        log(cause);
        HIDDEN_CAUSE.to_owned()
    }

    /// Returns the encoded payload, or `None` if there is no codec. Fails if the encoded payload is too large. The size
    /// of the plain one was checked before.
    pub(crate) fn encode_below(
        &self,
        what: &str,
        payload: &Bytes,
        max: usize,
    ) -> Result<Option<Bytes>, String> {
        let Some(encoder) = &self.0 else {
            return Ok(None);
        };
        let mut encoded = payload.clone();
        encoder.encode(&mut encoded);
        check_encoded_size(what, &encoded, max)?;
        Ok(Some(encoded))
    }

    /// Decodes a payload. One that cannot be decoded stays as it is: it may be shown to a person, and [`explain`] says
    /// more to a program.
    pub(crate) fn decode(&self, payload: &mut Bytes) {
        if let Some(encoder) = &self.0
            && let Err(reason) = encoder.decode(payload)
        {
            tracing::warn!(reason, "a payload cannot be decoded");
        }
    }

    /// Decodes a payload without which the work cannot begin. Fails with the reason why this is impossible.
    pub(crate) fn decode_input(&self, payload: &mut Bytes) -> Result<(), String> {
        match &self.0 {
            Some(encoder) => encoder.decode(payload),
            None if is_encoded(payload) => Err("it has no codec".to_owned()),
            None => Ok(()),
        }
    }

    pub(crate) fn encode_start(&self, request: &mut v1::StartRequest) -> Result<(), ClientError> {
        let Some(encoder) = &self.0 else {
            return Ok(());
        };
        if request.digest == 0 {
            request.digest = XxHash3_64::oneshot(&request.input);
        }
        if request.exact_digest == 0 {
            request.exact_digest = json::exact_digest(&request.input).unwrap_or_default();
        }
        for digest in [&mut request.digest, &mut request.exact_digest] {
            *digest = encoder.digest_of(&[&digest.to_le_bytes()]);
        }
        self.encode("the input", &mut request.input)?;
        match &mut request.signal {
            Some(signal) => self.encode("the signal", &mut signal.payload),
            None => Ok(()),
        }
    }

    pub(crate) fn encode_settled(&self, outcome: &mut Option<Outcome>) -> Result<(), ClientError> {
        match outcome {
            Some(Outcome::Output(output)) => self.encode("the output", output),
            Some(Outcome::Failure(_)) | None => Ok(()),
        }
    }

    pub(crate) fn decode_leftovers(&self, leftovers: &mut [v1::Leftover]) {
        for leftover in leftovers {
            self.decode(&mut leftover.input);
        }
    }

    pub(crate) fn decode_run(&self, run: &mut v1::RunDescription) {
        self.decode(&mut run.input);
        self.decode(&mut run.output);
        self.decode_leftovers(&mut run.leftovers);
        if let Some(call) = &mut run.unmatched {
            self.decode(&mut call.input);
        }
        let of_steps = run.open.iter_mut().map(|step| &mut step.saved);
        let of_undos = run.undos.iter_mut().map(|undo| &mut undo.saved);
        of_steps
            .chain(of_undos)
            .for_each(|saved| self.decode(saved));
    }
}

fn check_encoded_size(what: &str, encoded: &[u8], max: usize) -> Result<(), String> {
    let size = encoded.len();
    if size <= max {
        return Ok(());
    }
    Err(format!(
        "{what} has {size} bytes after the codec has encoded it, and at most {max} can be recorded; make it smaller"
    ))
}

/// Whether a payload is still encoded, because this program has no codec that can decode it.
pub(crate) fn is_encoded(payload: &[u8]) -> bool {
    payload.first() == Some(&MARK)
}

/// Explains why a payload is not of the expected type.
pub(crate) fn explain(payload: &[u8], cause: &serde_json::Error) -> String {
    if is_encoded(payload) {
        "it was encoded by a codec that this client does not have, or with another key; give the client the same codec".to_owned()
    } else {
        cause.to_string()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Inverts all bits, and appends a byte that names the key.
    pub(crate) struct Inverted(pub(crate) u8);

    impl Codec for Inverted {
        fn encode(&self, payload: &[u8]) -> Vec<u8> {
            let inverted = payload.iter().map(|byte| !byte);
            inverted.chain([self.0]).collect()
        }
        fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
            match encoded.split_last() {
                Some((key, inverted)) if *key == self.0 => {
                    Ok(inverted.iter().map(|byte| !byte).collect())
                }
                _ => Err("it was encoded with another key".to_owned()),
            }
        }
    }

    /// Encodes with the second key, and decodes with both.
    pub(crate) struct WithSecondKey {
        pub(crate) first: Inverted,
        pub(crate) second: Inverted,
    }

    impl Codec for WithSecondKey {
        fn encode(&self, payload: &[u8]) -> Vec<u8> {
            self.second.encode(payload)
        }
        fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
            let decoded = self.second.decode(encoded);
            decoded.or_else(|_| self.first.decode(encoded))
        }
        fn digest_secret(&self) -> Vec<u8> {
            self.first.digest_secret()
        }
    }

    #[test]
    fn an_encoded_payload_is_decoded_and_a_plain_one_stays_as_it_is() {
        let payloads = Payloads::with_codec(Inverted(1));
        let mut payload = Bytes::from_static(b"\"secret\"");
        payloads.encode("the input", &mut payload).unwrap();
        assert!(!payload.windows(6).any(|part| part == b"secret"));
        payloads.decode(&mut payload);
        assert_eq!(payload, "\"secret\"");
        payloads.decode(&mut payload);
        assert_eq!(payload, "\"secret\"");
    }

    #[test]
    fn a_payload_of_another_codec_is_explained() {
        let mut payload = Bytes::from_static(b"7");
        let encoded = Payloads::with_codec(Inverted(1)).encode("the input", &mut payload);
        assert!(encoded.is_ok());
        for other in [Payloads::default(), Payloads::with_codec(Inverted(2))] {
            let mut received = payload.clone();
            other.decode(&mut received);
            let cause = serde_json::from_slice::<u8>(&received).unwrap_err();
            assert!(explain(&received, &cause).contains("a codec"));
        }
    }

    #[test]
    fn a_codec_that_panics_leaves_the_payload_encoded() {
        struct Short;
        impl Codec for Short {
            fn encode(&self, payload: &[u8]) -> Vec<u8> {
                payload.to_vec()
            }
            fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
                Ok(encoded[12..].to_vec()) // without its nonce
            }
        }
        let payloads = Payloads::with_codec(Short);
        let mut payload = Bytes::from_static(b"7");
        payloads.encode("the input", &mut payload).unwrap();
        payloads.decode(&mut payload);
        assert_eq!(payload[..], [MARK, b'7']);
    }

    #[test]
    fn a_repeated_start_has_the_same_digests_and_they_tell_nothing_about_the_input() {
        let payloads = Payloads::with_codec(Inverted(1));
        let start = |input: &'static str| {
            let mut request = v1::StartRequest {
                input: input.into(),
                ..Default::default()
            };
            payloads.encode_start(&mut request).unwrap();
            request
        };
        let (first, again) = (start(r#"{"a":1,"b":2}"#), start(r#"{"b": 2, "a": 1}"#));
        assert_eq!(first.exact_digest, again.exact_digest);
        assert_ne!(first.exact_digest, start("1").exact_digest);
        let plain = json::exact_digest(br#"{"a":1,"b":2}"#);
        assert_ne!(Some(first.exact_digest), plain);

        let mut after_new_key = v1::StartRequest {
            input: r#"{"a":1,"b":2}"#.into(),
            ..Default::default()
        };
        let codec = WithSecondKey {
            first: Inverted(1),
            second: Inverted(2),
        };
        let encoded = Payloads::with_codec(codec).encode_start(&mut after_new_key);
        encoded.unwrap();
        assert_eq!(after_new_key.exact_digest, first.exact_digest);
    }

    #[test]
    fn a_payload_that_the_codec_makes_too_large_is_refused() {
        let payloads = Payloads::with_codec(Inverted(1));
        let mut payload = Bytes::from(vec![b'1'; LARGE_VALUE_BYTES_MAX]);
        let refused = payloads.encode("the input", &mut payload).unwrap_err();
        assert!(
            refused
                .to_string()
                .contains("after the codec has encoded it")
        );
    }
}
