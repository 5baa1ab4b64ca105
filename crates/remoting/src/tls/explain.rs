//! Human-readable explanations of TLS errors, with advice.

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// A clause that follows "cannot connect to host:port: ".
pub(crate) fn explain(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => format!("its certificate is not accepted: {}", explain_certificate(error)),
        Error::InvalidMessage(InvalidMessage::InvalidContentType | InvalidMessage::MessageTooLarge) => {
            "it does not speak TLS on this port".to_owned()
        }
        Error::AlertReceived(alert) => explain_alert(*alert),
        Error::PeerIncompatible(reason) => format!("no version and cipher in common with it ({reason:?})"),
        error => format!("TLS failed: {error}"),
    }
}

/// A clause that follows "refused the connection from host:port: ".
pub(crate) fn explain_to_server(error: &Error) -> String {
    match error {
        Error::NoCertificatesPresented => "it has no client certificate, which is required".to_owned(),
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "its client certificate is not signed by a CA in tls.server.trustCertPath".to_owned()
        }
        Error::InvalidCertificate(error) => format!("its client certificate is invalid: {}", explain_defect(error)),
        Error::AlertReceived(alert) => {
            format!("it aborted TLS (alert {alert:?}); it may not trust this server's certificate")
        }
        error => format!("TLS failed: {error}"),
    }
}

fn explain_certificate(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer => {
            "none of the trusted authorities has signed it (trust another one with the option tls.ca)".to_owned()
        }
        CertificateError::BadSignature => {
            "the trusted authority of that name has not signed it (see the option tls.ca)".to_owned()
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            format!(
                "{error} (add that host to its subjectAltName; or give a client the option tls.servername, and a server \
                 tls.client.verifyHostName=false)"
            )
        }
        CertificateError::Other(other) => match other.0.downcast_ref::<webpki::Error>() {
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "it is that of an authority (to trust this very certificate, give it as the option tls.ca)".to_owned()
            }
            _ => explain_defect(error),
        },
        error => explain_defect(error),
    }
}

/// Why a client cannot use its own certificate.
pub(crate) fn explain_own(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => explain_defect(error),
        Error::InconsistentKeys(_) => {
            "the option tls.key is not the key of the first certificate in tls.cert".to_owned()
        }
        error => error.to_string(),
    }
}

/// What is wrong with a certificate itself, whoever presents it.
fn explain_defect(error: &CertificateError) -> String {
    let cause = match error {
        CertificateError::Other(other) => other.0.downcast_ref::<webpki::Error>(),
        _ => None,
    };
    let text = match (error, cause) {
        (_, Some(webpki::Error::UnsupportedCertVersion)) => {
            "it is of X.509 version 1, version 3 is needed (sign it again with an extension, as `openssl x509 -req -extfile` does)"
        }
        (_, Some(webpki::Error::CaUsedAsEndEntity)) => "it is that of an authority (issue one with CA:FALSE)",
        (CertificateError::UnhandledCriticalExtension, _) | (_, Some(webpki::Error::UnsupportedCriticalExtension)) => {
            "it has a critical extension that is not supported"
        }
        (CertificateError::BadEncoding, _) => "it is damaged, or not an X.509 certificate",
        (CertificateError::BadSignature, _) => "the trusted authority of that name has not signed it",
        (
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
            _,
        ) => "it is signed with an algorithm that is not supported, such as SHA-1 (sign it again with SHA-256)",
        _ => return error.to_string(),
    };
    text.to_owned()
}

fn explain_alert(alert: AlertDescription) -> String {
    let advice = match alert {
        AlertDescription::CertificateRequired => {
            "it requires a client certificate: set the options tls.cert and tls.key"
        }
        AlertDescription::UnknownCA
        | AlertDescription::CertificateUnknown
        | AlertDescription::BadCertificate
        | AlertDescription::DecryptError => {
            "it does not accept the certificate of this client, or misses one: see the options tls.cert and tls.key"
        }
        AlertDescription::CertificateExpired => "the certificate of this client, the option tls.cert, has expired",
        AlertDescription::HandshakeFailure => {
            "it accepts no TLS version, cipher or certificate of this client (options tls.cert and tls.key)"
        }
        _ => "it ended the TLS session",
    };
    format!("{advice} (alert {alert:?})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_the_option_that_helps() {
        assert!(explain(&CertificateError::UnknownIssuer.into()).contains("tls.ca"));
        assert!(explain(&CertificateError::NotValidForName.into()).contains("tls.servername"));
        assert!(explain(&Error::AlertReceived(AlertDescription::CertificateRequired)).contains("tls.cert"));
        assert!(explain(&InvalidMessage::InvalidContentType.into()).contains("does not speak TLS"));
    }
}
