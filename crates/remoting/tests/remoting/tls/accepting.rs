//! TLS on the server's side.

use std::fs;

use rcgen::KeyPair;
use rocketmq_auth::SecurityError;
use tempfile::TempDir;

use super::certificates::{key_from_pem, key_pem};
use super::*;
use crate::server::Secured;

struct Files(TempDir);

impl Files {
    fn new(authority: &Authority) -> Self {
        let files = Self(TempDir::new().unwrap());
        let (certificate, key) = authority.issue(&KeyPair::generate().unwrap(), 1);
        for (name, text) in [("server.pem", &certificate), ("server.key", &key), ("ca.pem", &authority.pem)] {
            files.write(name, text);
        }
        files
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    fn start(&self, settings: &str) -> Result<Secured, SecurityError> {
        let paths = [("certPath", "server.pem"), ("keyPath", "server.key"), ("trustCertPath", "ca.pem")];
        let paths = paths.map(|(key, name)| format!("tls.server.{key}={}\n", self.0.path().join(name).display()));
        Secured::start(&(paths.concat() + settings))
    }
}

fn connects(server: &Secured, options: TlsClientOptions<'_>) -> bool {
    Caller::new(options).invoke(&server.address, b"").is_ok()
}

fn unverified() -> TlsClientOptions<'static> {
    TlsClientOptions { verification: Verification::None, ..TlsClientOptions::default() }
}

#[test]
fn the_mode_decides_which_connections_are_served_even_without_a_certificate() {
    for (mode, plain, tls) in [("disabled", true, false), ("permissive", true, true), ("enforcing", false, true)] {
        let server = Secured::start(&format!("tls.server.mode={mode}")).unwrap();
        let response = Caller::of(ChannelOptions::default(), Arc::new(SystemClock::new())).invoke(&server.address, b"");
        assert_eq!((response.is_ok(), connects(&server, unverified())), (plain, tls), "{mode}");
        assert!(response.err().is_none_or(|failure| failure.message.contains("option tls")));
        if plain != tls {
            server.wait_for_log(&format!("tls.server.mode is {mode}"));
        }
    }
}

#[test]
fn both_versions_carry_frames_of_every_size_and_outlive_the_deadlines() {
    let authority = Authority::new();
    let files = Files::new(&authority);
    for settings in ["tls.protocols=TLSv1.1,TLSv1.2", "tls.ciphers=TLS_AES_128_GCM_SHA256"] {
        let server = files.start(&format!("tls.server.mode=enforcing\n{settings}")).unwrap();
        let caller = Caller::new(trusting(&authority.pem));
        for bytes in [0, 1, 16_384, 70_000, 5_000_000] {
            assert!(caller.invoke(&server.address, &body(bytes)).unwrap().body == body(bytes), "{bytes}");
            server.clock.advance(Duration::from_secs(20));
        }
        assert_eq!(*server.log.lock(), "");
    }
    assert!(files.start("tls.protocols=TLSv1").err().unwrap().to_string().contains("tls.protocols"));
}

#[test]
fn a_client_certificate_is_always_verified_and_can_be_required() {
    let authority = Authority::new();
    let files = Files::new(&authority);
    for client_auth in ["optional", "require"] {
        let server =
            files.start(&format!("tls.server.need.client.auth={client_auth}\ntls.server.authClient=false")).unwrap();
        let presenting = |(certificate, key): (String, Vec<u8>)| {
            connects(
                &server,
                TlsClientOptions { certificate: Some(certificate.as_bytes()), private_key: Some(&key), ..unverified() },
            )
        };
        assert!(presenting(authority.client()));
        assert!(!presenting(Authority::new().client()) && !presenting(authority.pretender().client()));
        assert_eq!(connects(&server, unverified()), client_auth == "optional");
        server.wait_for_log("not signed by a CA in tls.server.trustCertPath");
        let next = Authority::new();
        files.write("ca.pem", &next.pem);
        assert!(presenting(next.client()) && !presenting(authority.client()));
        files.write("ca.pem", &authority.pem);
    }
}

#[test]
fn renewed_files_serve_the_next_connection_once_they_fit_together() {
    let [first, second, third] = [(); 3].map(|()| Authority::new());
    let files = Files::new(&first);
    let server = files.start("").unwrap();
    let open = Caller::new(trusting(&first.pem));
    open.invoke(&server.address, b"").unwrap();
    let key = KeyPair::generate().unwrap();
    files.write("server.pem", &second.issue(&key, 1).0);
    assert!(connects(&server, trusting(&first.pem)) && connects(&server, trusting(&first.pem)));
    assert_eq!(server.log.lock().matches("the previous certificates stay in use").count(), 1);
    files.write("server.key", &key_pem(&key));
    assert!(connects(&server, trusting(&second.pem)) && !connects(&server, trusting(&first.pem)));
    files.write("server.pem", &third.issue(&key, 1).0);
    assert!(connects(&server, trusting(&third.pem)), "a new certificate for the same key");
    open.invoke(&server.address, b"").unwrap();
}

#[test]
fn a_bad_file_is_named_with_its_cause_and_never_quoted() {
    let authority = Authority::new();
    let files = Files::new(&authority);
    let key = files.read("server.key");
    let secret = key.lines().nth(1).unwrap();
    for (name, text, cause) in [
        ("server.pem", key.clone(), "no PEM certificate"),
        ("server.pem", files.read("server.pem")[..200].to_owned(), "truncated"),
        ("server.pem", authority.issue(&key_from_pem(&key), -1).0, "expired"),
        ("server.key", key.replace('\n', " "), "no intact PEM private key"),
        ("server.key", key_pem(&KeyPair::generate().unwrap()), "not the key of"),
        ("ca.pem", String::new(), "no PEM certificate"),
    ] {
        let good = files.read(name);
        files.write(name, &text);
        let error = files.start("tls.server.need.client.auth=require").err().unwrap().to_string();
        assert!(error.contains(name) && error.contains(cause) && !error.contains(secret), "{error}");
        files.write(name, &format!("\u{feff}{}", good.replace('\n', "\r\n  ")));
    }
    assert!(connects(&files.start("").unwrap(), trusting(&authority.pem)), "as Windows and YAML leave them");
}

#[test]
fn an_encrypted_key_needs_its_password() {
    let files = Files(TempDir::new().unwrap());
    files.write("server.pem", include_str!("../../../../../__test__/fixtures/tls/client.pem"));
    files.write("server.key", include_str!("../../../../../__test__/fixtures/tls/client-encrypted.key"));
    assert!(files.start("").err().unwrap().to_string().contains("the key is encrypted"));
    assert!(files.start("tls.server.keyPassword=other").err().unwrap().to_string().contains("keyPassword is wrong"));
    assert!(connects(&files.start("tls.server.keyPassword=the passphrase").unwrap(), unverified()));
}
