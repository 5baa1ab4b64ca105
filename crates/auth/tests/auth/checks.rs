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

fn missing(required: &str, given: &str) -> String {
    Checks::missing(&Checks::parse(required).settings(), &Checks::parse(given).settings()).to_string()
}

#[test]
fn the_settings_of_a_check_turn_it_on() {
    let all = Checks::parse("users,permissions,tls,clientCertificates");
    let lines: Vec<_> = all.settings().iter().map(|(key, value)| format!("{key}={value}")).collect();
    assert_eq!(checks_of(&lines.join("\n")), all);
}

#[test]
fn a_start_may_drop_client_certificates_only_if_tls_was_optional() {
    assert_eq!(missing("clientCertificates", ""), "");
    assert_eq!(missing("tls,clientCertificates", "tls"), "clientCertificates");
}

#[test]
fn a_start_is_told_only_what_it_has_to_add() {
    assert_eq!(missing("tls,clientCertificates", "clientCertificates"), "tls");
    assert_eq!(missing("users,permissions", ""), "users");
    assert_eq!(missing("users,permissions", "users"), "permissions");
}
