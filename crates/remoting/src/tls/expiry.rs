//! When certificates expire.

use std::collections::BTreeMap;

use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, Tag};

/// By the path of a certificate file: when it stops working, in seconds since the epoch.
pub type Expiries = BTreeMap<String, i64>;

/// `notAfter` of an X.509 certificate of any version, in seconds since the epoch.
pub(super) fn not_after(der: &[u8]) -> Option<i64> {
    let signed = elements(der).ok()?.into_iter().next()?;
    let fields = elements(&signed).ok()?;
    let has_version = yasna::parse_der(fields.first()?, |it| it.read_tagged_der()).ok()?.tag() == Tag::context(0);
    // Serial number, algorithm and issuer come first.
    let validity = elements(fields.get(3 + usize::from(has_version))?).ok()?;
    let time = |reader: BERReader<'_, '_>| match reader.lookahead_tag()? {
        TAG_UTCTIME => Ok(reader.read_utctime()?.datetime().unix_timestamp()),
        _ => Ok(reader.read_generalized_time()?.datetime().unix_timestamp()),
    };
    yasna::parse_der(validity.get(1)?, time).ok()
}

fn elements(sequence: &[u8]) -> ASN1Result<Vec<Vec<u8>>> {
    yasna::parse_der(sequence, |reader| reader.collect_sequence_of(|element| element.read_der()))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    #[test]
    fn the_end_of_a_certificate_is_read_in_both_forms_of_time() {
        for end in [date_time_ymd(2031, 2, 3), date_time_ymd(2150, 4, 5)] {
            let mut params = CertificateParams::default();
            params.not_after = end;
            let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
            assert_eq!(super::not_after(certificate.der()), Some(end.unix_timestamp()));
            assert_eq!(super::not_after(&certificate.der()[..100]), None);
        }
    }
}
