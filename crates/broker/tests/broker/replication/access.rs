//! Who may copy the log, and users on slaves.

use super::*;

const USERS: &str = r#"authenticationEnabled=true innerClientAuthenticationCredentials={"accessKey":"inner","secretKey":"inner-secret"}"#;

fn gets_bytes(mut link: TcpStream) -> bool {
    link.read(&mut [0]).is_ok_and(|count| count > 0)
}

#[test]
fn the_log_goes_only_to_super_users_and_listed_addresses() {
    for (users, listed, is_open) in
        [("", "", true), (USERS, "", false), ("", "10.0.0.0/8", false), (USERS, "127.0.0.1", true)]
    {
        let master = Replica::start(Arc::default(), &format!("haListenPort=0 {users} haAllowedAddresses={listed}"));
        assert_eq!(gets_bytes(master.link(&[0; 8])), is_open, "{users} {listed}");
    }
    let master = Replica::start(Arc::default(), &format!("haListenPort=0 {USERS}"));
    let mut peer = master.peer();
    assert_eq!(peer.call(AUTH_CREATE_USER, &[("username", "app")], br#"{"password":"app-secret"}"#).code, SUCCESS);
    for (name, password, is_open) in
        [("inner", "inner-secret", true), ("inner", "wrong", false), ("app", "app-secret", false)]
    {
        peer.signer = Some(Signer::new(name, password, None));
        let greeting = peer.frame(EXCHANGE_BROKER_HA_INFO, &[("brokerId", "1")], &[]);
        assert_eq!(gets_bytes(master.link(&[b"RMQN", &greeting[..], &[0; 8]].concat())), is_open, "{name} {password}");
        let users = peer.call(AUTH_LIST_USER, &[("part", "mastersPage")], &[]);
        assert_eq!(users.code == SUCCESS, is_open);
        assert!(!String::from_utf8_lossy(&users.body).contains("secret"));
    }
}

#[test]
fn log_and_users_follow_over_tls() {
    let group = Group::new();
    let master = group.start(&format!("brokerRole=SYNC_MASTER {USERS}"));
    let slave = group.start(&format!("{SLAVE} {USERS} useTLS=true"));
    assert_eq!(master.send(&"x".repeat(50_000)), SUCCESS);
    master.peer().call(AUTH_CREATE_USER, &[("username", "app")], br#"{"password":"app-secret"}"#);
    let mut app = slave.peer();
    app.signer = Some(Signer::new("app", "app-secret", None));
    assert_eq!(app.pull("T", 0, 0, "*").code, SUCCESS);
    master.call(AUTH_DELETE_USER, &[("username", "app")]);
    assert_ne!(app.pull("T", 0, 0, "*").code, SUCCESS);
    let log = master.fs.process().read("/store/commitlog/00000000000000000000".as_ref(), 1 << 20).unwrap();
    assert!(!String::from_utf8_lossy(&log).contains("secret"));
    slave.peer().call(AUTH_CREATE_USER, &[("username", "app")], br#"{"password":"app-secret"}"#);
    until("what only the slave was told is undone", || app.pull("T", 0, 0, "*").code != SUCCESS);
}
