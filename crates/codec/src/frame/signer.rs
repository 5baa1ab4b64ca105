//! Signatures of requests, ACL 1.0 and 2.0 alike (`acl/common/AclClientRPCHook.java`, `AclUtils.java`, `AclSigner.java`).
//!
//! ```text
//! content    the values of all ext fields but Signature, in the order of their names, then the body; nothing between them
//! Signature  base64(HMAC-SHA1(secret key, content))
//! ```
//! A broker rebuilds the signed content from the ext fields it has read, so what is signed here are the fields of the
//! finished frame as `RemotingCommand.java#decode` will see them: an empty value of a binary header is null there, and
//! `StringBuilder#append` turns it into the text `null`.
//!
//! An extension replaces the signature where TLS already protects the content from end to end:
//!
//! ```text
//! SessionProof  base64(HMAC-SHA1(secret key, PROOF_LABEL, then the channel binding of the TLS session))
//! ```

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha1::Sha1;

use super::{Command, FrameWriter, SerializeType};
use crate::bytes::Reader;

const ACCESS_KEY: &str = "AccessKey";
const SECURITY_TOKEN: &str = "SecurityToken";
const SIGNATURE: &str = "Signature";
const SESSION_PROOF: &str = "SessionProof";

/// Neither a user's name nor a gRPC header can have a NUL, so nothing else that a client signs begins like this.
const PROOF_LABEL: &[u8] = b"\0SessionProof\0";

/// Base64 of the 20 bytes of an HMAC-SHA1.
const SIGNATURE_BYTES: usize = 28;

/// Clients up to this version (V4_9_3) add [`UNIQUE_KEY_QUERY`] after they have signed.
const LAST_VERSION_WITH_UNSIGNED_FIELD: i32 = 399;
const UNIQUE_KEY_QUERY: &str = "_UNIQUE_KEY_QUERY";

/// A request with more fields is invalid. They are sorted before the sender is known; real requests have about 20.
const MAX_SIGNED_FIELDS: usize = 256;

impl Command<'_> {
    /// The user that the request claims to come from. Only [`Signer::verify`] proves the claim.
    pub fn access_key(&self) -> Option<&str> {
        self.ext.get(ACCESS_KEY)
    }

    /// What the request has instead of a signature, for [`Signer::verify_proof`].
    pub fn session_proof(&self) -> Option<&str> {
        self.ext.get(SESSION_PROOF)
    }

    /// The header fields without the sender's credentials, which a recipient could replay.
    pub fn unsigned_fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.ext.iter().filter(|(name, _)| ![ACCESS_KEY, SECURITY_TOKEN, SIGNATURE, SESSION_PROOF].contains(name))
    }
}

/// Signs and verifies the frames of one user (`acl/common/SessionCredentials.java`). Its `Debug` form shows no secret.
#[derive(Clone)]
pub struct Signer {
    access_key: String,
    security_token: Option<String>,
    /// Keyed already: a signature begins with a copy.
    mac: Hmac<Sha1>,
}

impl Signer {
    /// A signer for the user called `access_key`.
    pub fn new(access_key: &str, secret_key: &str, security_token: Option<&str>) -> Self {
        // Keys of every length are possible: long ones are hashed first.
        let mac = Hmac::<Sha1>::new_from_slice(secret_key.as_bytes());
        Self {
            access_key: access_key.to_owned(),
            security_token: security_token.map(str::to_owned),
            mac: mac.unwrap_or_else(|_| unreachable!("an HMAC takes keys of every length")),
        }
    }

    /// Whether the request was signed with this secret key (`DefaultAuthenticationContextBuilder.java`). Signatures are compared
    /// in constant time.
    pub fn verify(&self, request: &Command<'_>) -> bool {
        let mut fields: Vec<(&[u8], &[u8])> = Vec::with_capacity(32);
        fields.extend(request.ext.null_names().take(MAX_SIGNED_FIELDS).map(|name| (name, b"null".as_slice())));
        let mut signature = "";
        for (name, value) in request.ext.iter() {
            match name {
                SIGNATURE => signature = value,
                UNIQUE_KEY_QUERY if request.version <= LAST_VERSION_WITH_UNSIGNED_FIELD => {}
                _ if fields.len() == MAX_SIGNED_FIELDS => return false,
                _ => fields.push((name.as_bytes(), value.as_bytes())),
            }
        }
        let mut claimed = [0; SIGNATURE_BYTES];
        let Ok(length) = STANDARD.decode_slice(signature, &mut claimed) else { return false };
        // Java's binary headers repeat fields. The sort is stable, so the value that is verified is the one that handlers read.
        fields.sort_by_key(|(name, _)| *name);
        let mut mac = self.mac.clone();
        for (name, value) in fields.chunk_by(|left, right| left.0 == right.0).filter_map(<[_]>::last) {
            update(&mut mac, name, value);
        }
        mac.update(request.body);
        mac.verify_slice(claimed.get(..length).unwrap_or_default()).is_ok()
    }

    /// Names the user in a frame that is not signed. The frame is valid only in the TLS session that has this channel
    /// binding.
    pub fn write_proof(&self, frame: &mut FrameWriter<'_>, binding: &[u8]) {
        let proof = finish(self.mac.clone().chain_update(PROOF_LABEL), binding);
        frame.ext_str(ACCESS_KEY, &self.access_key);
        // Cannot fail: base64 is ASCII.
        frame.ext_str(SESSION_PROOF, str::from_utf8(&proof).unwrap_or_default());
    }

    /// Whether `proof` was made with this secret key for this channel binding. Compared in constant time.
    pub fn verify_proof(&self, proof: &str, binding: &[u8]) -> bool {
        let mut claimed = [0; SIGNATURE_BYTES];
        let Ok(length) = STANDARD.decode_slice(proof, &mut claimed) else { return false };
        let mac = self.mac.clone().chain_update(PROOF_LABEL).chain_update(binding);
        mac.verify_slice(claimed.get(..length).unwrap_or_default()).is_ok()
    }

    /// The user that it signs as.
    pub fn access_key(&self) -> &str {
        &self.access_key
    }

    /// The signature that [`Signer::verify_hex`] accepts.
    pub fn sign_hex(&self, content: &[u8]) -> String {
        base16ct::upper::encode_string(&self.mac.clone().chain_update(content).finalize().into_bytes())
    }

    /// Whether `signature` is the HMAC of `content` in hex of either case, as gRPC clients sign. Compared in constant time.
    pub fn verify_hex(&self, content: &[u8], signature: &str) -> bool {
        let claimed = base16ct::mixed::decode_vec(signature);
        claimed.is_ok_and(|claimed| self.mac.clone().chain_update(content).verify_slice(&claimed).is_ok())
    }

    /// Writes the signing fields through `field`, and returns the length of the signature, a placeholder that comes
    /// last and is overwritten later. These fields come first in a frame, so that the one-letter fields of a send are
    /// already sorted.
    pub(super) fn write_fields(&self, mut field: impl FnMut(&str, &str)) -> usize {
        field(ACCESS_KEY, &self.access_key);
        if let Some(token) = &self.security_token {
            field(SECURITY_TOKEN, token);
        }
        // A `=` needs no escape in JSON, nor does anything of base64.
        field(SIGNATURE, "============================");
        SIGNATURE_BYTES
    }

    /// The signature of a binary frame, given its block of ext fields and its body.
    pub(super) fn sign_binary(&self, block: &[u8], body: &[u8]) -> [u8; SIGNATURE_BYTES] {
        let mut mac = self.mac.clone();
        let mut last: &[u8] = &[];
        for (name, value) in fields(block) {
            if name < last {
                return self.sign_unordered(fields(block).collect(), body);
            }
            last = name;
            update(&mut mac, name, value);
        }
        finish(mac, body)
    }

    /// The signature of the fields of a frame with a JSON header, and of `body`.
    pub(super) fn sign_json(&self, frame: &[u8], body: &[u8]) -> [u8; SIGNATURE_BYTES] {
        let Ok(command) = Command::decode(frame) else { unreachable!("a frame just written can be read") };
        debug_assert_eq!(command.serialize_type, SerializeType::Json);
        let fields = command.ext.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())).collect();
        self.sign_unordered(fields, body)
    }

    /// Sorts by bytes, whereas Java sorts by UTF-16 units; header field names are ASCII, so they agree.
    fn sign_unordered(&self, mut fields: Vec<(&[u8], &[u8])>, body: &[u8]) -> [u8; SIGNATURE_BYTES] {
        fields.sort_unstable_by_key(|(name, _)| *name);
        let mut mac = self.mac.clone();
        for (name, value) in fields {
            update(&mut mac, name, value);
        }
        finish(mac, body)
    }
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signer").field("access_key", &self.access_key).finish_non_exhaustive()
    }
}

/// Names and values of a block of binary ext fields, empty values as Java's text for null.
fn fields(block: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut reader = Reader::new(block);
    std::iter::from_fn(move || {
        let name = reader.i16_prefixed()?;
        let value = reader.i32_prefixed()?;
        Some((name, if value.is_empty() { b"null" } else { value }))
    })
}

fn update(mac: &mut Hmac<Sha1>, name: &[u8], value: &[u8]) {
    if name != SIGNATURE.as_bytes() {
        mac.update(value);
    }
}

fn finish(mut mac: Hmac<Sha1>, body: &[u8]) -> [u8; SIGNATURE_BYTES] {
    mac.update(body);
    let mut signature = [0; SIGNATURE_BYTES];
    // Cannot fail: 20 bytes make 28.
    let written = STANDARD.encode_slice(mac.finalize().into_bytes(), &mut signature);
    debug_assert_eq!(written, Ok(SIGNATURE_BYTES));
    signature
}
