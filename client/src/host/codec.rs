//! `GuestCodec`: lets the guest encode and decode payloads.

use std::sync::{Arc, mpsc};

use base64::{Engine, engine::general_purpose::STANDARD};

use super::{
    messages::{CodecMethod, HostCall},
    pipe::Pipe,
};
use crate::codec::Codec;

pub(super) struct GuestCodec(pub(super) Arc<Pipe>);

impl GuestCodec {
    /// Blocks the thread until the guest has answered, as a codec in Rust does while it works.
    fn call(&self, method: CodecMethod, bytes: &[u8]) -> Result<Vec<u8>, String> {
        let (answer, answered) = mpsc::channel();
        let call = HostCall::Codec {
            bytes: STANDARD.encode(bytes),
            method,
        };
        let pipe = &self.0;
        pipe.call(pipe.new_id(), &call, move |bytes| drop(answer.send(bytes)));
        let answer = answered.recv().map_err(|cause| cause.to_string())?;
        let answer = answer.map_err(|error| error.message)?;
        let text: String = serde_json::from_str(answer.get()).map_err(|cause| cause.to_string())?;
        STANDARD.decode(text).map_err(|cause| cause.to_string())
    }

    fn call_or_panic(&self, method: CodecMethod, bytes: &[u8]) -> Vec<u8> {
        let answer = self.call(method, bytes);
        answer.unwrap_or_else(|why| panic!("the codec of the program has failed: {why}"))
    }
}

impl Codec for GuestCodec {
    fn encode(&self, payload: &[u8]) -> Vec<u8> {
        self.call_or_panic(CodecMethod::Encode, payload)
    }

    fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
        self.call(CodecMethod::Decode, encoded)
    }

    fn digest_secret(&self) -> Vec<u8> {
        self.call_or_panic(CodecMethod::DigestSecret, crate::codec::DIGEST_SECRET)
    }
}
