//! Encrypts the users on their way to a slave or a backup, so that no response carries a password, with or without TLS.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::{SystemRandom, generate};

use crate::error::SecurityError;
use crate::user::User;

const SALT_BYTES: usize = 32;

/// Each random salt gives a key that is used once, so the nonce can be constant.
fn key(secret: &str, salt: &[u8; SALT_BYTES]) -> Option<(LessSafeKey, Nonce)> {
    let extracted = Salt::new(HKDF_SHA256, salt).extract(secret.as_bytes());
    let key = extracted.expand(&[b"rocketmq-native users"], &CHACHA20_POLY1305).ok()?;
    Some((LessSafeKey::new(key.into()), Nonce::assume_unique_for_key([0; 12])))
}

pub(crate) fn seal(secret: &str, bytes: Vec<u8>) -> Result<Vec<u8>, SecurityError> {
    try_seal(secret, bytes)
        .ok_or_else(|| SecurityError::Settings("users cannot be copied: the system has no random numbers".to_owned()))
}

/// Encrypts other secrets of a backup as its users are, with the password of `requester`.
pub fn seal_for(requester: &User, bytes: Vec<u8>) -> Result<Vec<u8>, SecurityError> {
    seal(requester.password.expose(), bytes)
}

fn try_seal(secret: &str, mut bytes: Vec<u8>) -> Option<Vec<u8>> {
    let salt: [u8; SALT_BYTES] = generate(&SystemRandom::new()).ok()?.expose();
    let (key, nonce) = key(secret, &salt)?;
    key.seal_in_place_append_tag(nonce, Aad::empty(), &mut bytes).ok()?;
    Some([&salt[..], &bytes].concat())
}

/// Decrypts exported users. `None` if they were sealed with another secret, or changed.
pub fn unseal(secret: &str, sealed: &[u8]) -> Option<String> {
    let (salt, bytes) = sealed.split_first_chunk()?;
    let (key, nonce) = key(secret, salt)?;
    String::from_utf8(key.open_in_place(nonce, Aad::empty(), &mut bytes.to_vec()).ok()?.to_vec()).ok()
}
