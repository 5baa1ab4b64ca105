//! The cipher suites of clients and servers.

use std::sync::LazyLock;

use rustls::crypto::{CipherSuiteCommon, CryptoProvider, ring};
use rustls::{SupportedCipherSuite, Tls12CipherSuite};

/// How many records a connection with TLS 1.2 may send.
///
/// That version cannot renew its keys. So with AES-GCM, rustls discards the write that passes 2^24 records and closes
/// the connection, and a busy client would lose its responses in flight every half hour. That limit keeps an
/// attacker's chance to tell the ciphertext from random bytes at 2^-60 if every record has 16 KiB. This one keeps it at
/// 2^-36, after a pebibyte, and lasts for 80 days at 10,000 records a second.
const TLS12_RECORDS: u64 = 1 << 36;

static TLS12_SUITES: LazyLock<Vec<Tls12CipherSuite>> = LazyLock::new(|| {
    let lasting = |suite: &SupportedCipherSuite| {
        let SupportedCipherSuite::Tls12(suite) = *suite else { return None };
        let confidentiality_limit = suite.common.confidentiality_limit.max(TLS12_RECORDS);
        Some(Tls12CipherSuite { common: CipherSuiteCommon { confidentiality_limit, ..suite.common }, ..*suite })
    };
    ring::DEFAULT_CIPHER_SUITES.iter().filter_map(lasting).collect()
});

/// The provider of ring, with [`TLS12_RECORDS`].
pub(super) fn all_suites() -> CryptoProvider {
    #[expect(deprecated, reason = "ring has no post-quantum key exchange; Cargo.toml says why it is used")]
    let mut provider = ring::default_provider();
    provider.cipher_suites.retain(|suite| suite.tls13().is_some());
    provider.cipher_suites.extend(TLS12_SUITES.iter().map(SupportedCipherSuite::Tls12));
    provider
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_suites_are_those_of_ring_and_only_tls_1_2_has_a_higher_limit() {
        let suites = all_suites().cipher_suites;
        assert_eq!(suites, ring::DEFAULT_CIPHER_SUITES);
        for (own, of_ring) in suites.iter().zip(ring::DEFAULT_CIPHER_SUITES) {
            match own {
                SupportedCipherSuite::Tls12(own) => assert!(own.common.confidentiality_limit >= 1 << 36, "{own:?}"),
                SupportedCipherSuite::Tls13(own) => assert!(std::ptr::eq(*own, of_ring.tls13().unwrap())),
            }
        }
    }
}
