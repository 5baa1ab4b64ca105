//! What a server checks by its security settings.

use rocketmq_auth::{Checks, SecurityConfig};

fn checks_of(settings: &str) -> Checks {
    Checks::of(&SecurityConfig::parse(settings, &mut Vec::new()).unwrap())
}

#[test]
fn client_certificates_count_only_if_plain_connections_are_refused() {
    assert_eq!(checks_of("tls.server.need.client.auth=require"), Checks::NONE);
    let both = checks_of("tls.server.need.client.auth=require\ntls.server.mode=enforcing");
    assert_eq!(both.to_string(), "tls,clientCertificates");
}

#[test]
fn what_a_server_lacks_is_named_with_each_flag_once() {
    let lacking = Checks::parse("users,permissions,tls,ofALaterRelease").without(Checks::NONE);
    assert_eq!(lacking.description(), "users, permissions and TLS");
    assert_eq!(lacking.flags(), "--auth --tls-mode enforcing");
    assert_eq!(lacking.without(checks_of("authenticationEnabled=true")).to_string(), "permissions,tls");
}
