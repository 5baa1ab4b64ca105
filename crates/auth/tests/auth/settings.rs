use rocketmq_auth::TlsMode;

use super::*;

#[test]
fn settings_that_would_leave_the_server_open_are_errors_without_secrets() {
    for (settings, cause) in [
        ("authorizationEnabled=true", "needs authenticationEnabled=true"),
        ("authenticationEnabled=true", "there is no user"),
        ("authenticationEnabled=yes", "true or false expected (did you mean true?)"),
        ("tls.server.mode=enforce", "disabled, permissive or enforcing expected (did you mean enforcing?)"),
        ("tlsHandshakeTimeoutMillis=5s", "milliseconds from 1 up expected (did you mean 5000?)"),
        (
            "\nauthenticationEnable=true",
            "line 2: authenticationEnable: no such setting; did you mean authenticationEnabled?",
        ),
        ("aclEnable=true\nrocketmqHome=/home", "plain_acl.yml"),
        ("authorizationProvider=com.example.Ldap", "built-in classes"),
        (r#"initAuthenticationUser={"username":"a","password":"hunter2""#, "on one line"),
        ("tls.server.keyPath=-----BEGIN PRIVATE KEY----- hunter2", "not its content"),
        ("tls.server.certPath=a.pem", "together"),
        ("tls.server.need.client.auth=require", "trustCertPath"),
        ("tls.config.file=/missing.properties", "missing.properties"),
    ] {
        let error = open(&FaultFs::new().process(), settings).unwrap_err();
        assert!(error.contains(cause) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn direct_settings_win_over_tls_properties() {
    let fs = FaultFs::new().process();
    write(&fs, "/tls.properties", "tls.server.mode=disabled\ntls.protocols=TLSv1.3\ntls.client.keyPassword=hunter2");
    let config = SecurityConfig::parse("tls.server.mode=enforcing\ntls.config.file=/tls.properties", &mut Vec::new());
    let config = config.unwrap().resolve(&*fs, &mut Vec::new()).unwrap();
    assert_eq!((config.tls.mode, config.tls.protocols.concat().as_str()), (TlsMode::Enforcing, "TLSv1.3"));
    assert!(!format!("{config:?} {:?}", config.public_settings()).contains("hunter2"));
}

#[test]
fn a_certificate_enforces_tls_unless_a_mode_is_given() {
    let fs = FaultFs::new().process();
    let certificate = "tls.server.certPath=/a.pem\ntls.server.keyPath=/a.key\n";
    write(&fs, "/tls.properties", certificate);
    write(&fs, "/permissive.properties", "tls.server.mode=permissive");
    let mode = |text: &str| {
        SecurityConfig::parse(text, &mut Vec::new()).unwrap().resolve(&*fs, &mut Vec::new()).unwrap().tls.mode
    };
    assert_eq!(mode(""), TlsMode::Permissive);
    assert_eq!(mode(certificate), TlsMode::Enforcing);
    assert_eq!(mode("tls.config.file=/tls.properties"), TlsMode::Enforcing);
    assert_eq!(mode(&format!("{certificate}tls.server.mode=permissive")), TlsMode::Permissive);
    assert_eq!(mode(&format!("{certificate}tls.config.file=/permissive.properties")), TlsMode::Permissive);
}
