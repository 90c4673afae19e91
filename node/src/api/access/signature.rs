//! Signs and encrypts texts with the secret that the nodes of a cluster share (HMAC-SHA256, ChaCha20-Poly1305).

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::{
    aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hmac::{self, HMAC_SHA256},
};

use holdfast_proto::api_key::{hex, unhex};
use holdfast_scheduler::entry::NodeSecret;

/// Signs a text. The signature counts for one purpose only.
pub fn sign(secret: &NodeSecret, purpose: &str, text: &str) -> String {
    let message = format!("{purpose}\n{text}");
    hex(hmac::sign(&key(secret), message.as_bytes()).as_ref())
}

/// Whether a signature is right. The time that this takes does not depend on where it is wrong.
pub fn is_right(secret: &NodeSecret, purpose: &str, text: &str, signature: &str) -> bool {
    let message = format!("{purpose}\n{text}");
    unhex::<32>(signature)
        .is_some_and(|signature| hmac::verify(&key(secret), message.as_bytes(), &signature).is_ok())
}

/// Encrypts a text that a client sends back later, but must not read.
pub fn seal(secret: &NodeSecret, text: &str) -> String {
    let nonce: [u8; NONCE_LEN] = rand::random();
    let mut sealed = text.as_bytes().to_vec();
    cipher(secret)
        .seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::empty(),
            &mut sealed,
        )
        .expect("a text in memory is not too long");
    URL_SAFE_NO_PAD.encode([&nonce[..], &sealed].concat())
}

/// The text that [`seal`] has encrypted. `None` for anything else.
pub fn open(secret: &NodeSecret, sealed: &str) -> Option<String> {
    let mut bytes = URL_SAFE_NO_PAD.decode(sealed).ok()?;
    let (nonce, sealed) = bytes.split_first_chunk_mut()?;
    let nonce = Nonce::assume_unique_for_key(*nonce);
    let text = cipher(secret)
        .open_in_place(nonce, Aad::empty(), sealed)
        .ok()?;
    String::from_utf8(text.to_vec()).ok()
}

fn cipher(secret: &NodeSecret) -> LessSafeKey {
    let derived = hmac::sign(&key(secret), b"encryption");
    let key = UnboundKey::new(&CHACHA20_POLY1305, derived.as_ref());
    LessSafeKey::new(key.expect("a SHA-256 has the length of a key"))
}

fn key(secret: &NodeSecret) -> hmac::Key {
    hmac::Key::new(HMAC_SHA256, &secret.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_counts_for_its_secret_its_purpose_and_its_text() {
        let secret = NodeSecret([7; 32]);
        let signature = sign(&secret, "pass", "17");
        assert!(is_right(&secret, "pass", "17", &signature));
        assert!(!is_right(&secret, "session", "17", &signature));
        assert!(!is_right(&secret, "pass", "18", &signature));
        assert!(!is_right(&NodeSecret([8; 32]), "pass", "17", &signature));
        assert!(!is_right(&secret, "pass", "17", &signature[1..]));
        assert!(!is_right(&secret, "pass", "17", ""));
    }
}
