//! How one server proves a statement to another on a connection that has neither TLS nor signed requests.

use std::fmt::Write;
use std::sync::LazyLock;

use ring::hmac::{self, HMAC_SHA256, Key};
use ring::rand::{SystemRandom, generate};

use crate::config::{Credentials, SecurityConfig};

/// The servers of one process trust each other, whether or not they have credentials.
static PROCESS_KEY: LazyLock<Option<Key>> = LazyLock::new(|| Key::generate(HMAC_SHA256, &SystemRandom::new()).ok());

/// The keys of the nodes' credentials. Requests are signed with another hash, so a proof is never a request's
/// signature.
#[derive(Debug)]
pub struct NodeProofs {
    /// The first one signs.
    keys: Vec<Key>,
}

impl NodeProofs {
    /// From `namesrvCredentials` and `innerClientAuthenticationCredentials`, with the pairs that they also accept.
    pub fn new(config: &SecurityConfig) -> Self {
        let credentials = config.name_server_credentials.iter().chain(&config.acl.inner_credentials);
        let key = |pair: &Credentials| Key::new(HMAC_SHA256, pair.secret_key.expose().as_bytes());
        Self { keys: credentials.flat_map(Credentials::pairs).map(key).collect() }
    }

    /// A random text. A statement that contains it cannot be replayed. `None` if the system has no random numbers.
    pub fn challenge() -> Option<String> {
        let bytes: [u8; 16] = generate(&SystemRandom::new()).ok()?.expose();
        Some(bytes.iter().fold(String::new(), |mut text, byte| {
            // Writing to a string cannot fail.
            let _ = write!(text, "{byte:02x}");
            text
        }))
    }

    /// One proof for the servers of this process, and one for those that have this node's credentials.
    pub fn prove(&self, statement: &str) -> Vec<Vec<u8>> {
        let keys = PROCESS_KEY.iter().chain(self.keys.first());
        keys.map(|key| hmac::sign(key, statement.as_bytes()).as_ref().to_vec()).collect()
    }

    /// Whether one of `proofs` is a node's.
    pub fn verify(&self, statement: &str, proofs: &[Vec<u8>]) -> bool {
        let mut keys = PROCESS_KEY.iter().chain(&self.keys);
        keys.any(|key| proofs.iter().any(|proof| hmac::verify(key, statement.as_bytes(), proof).is_ok()))
    }
}
