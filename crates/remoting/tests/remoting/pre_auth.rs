//! The limits for connections that have not authenticated.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::server::{Secured, eventually, read_frame, request};

fn start(limit: &str) -> Secured {
    Secured::start(&format!("authenticationEnabled=true\n{limit}")).unwrap()
}

fn echo(stream: &mut TcpStream, body: &[u8]) {
    stream.write_all(&request(1, 1, body)).unwrap();
    assert!(read_frame(stream).1 == body);
}

fn connect(server: &Secured, first_body: &[u8]) -> TcpStream {
    let mut stream = server.fixture.connect();
    echo(&mut stream, first_body);
    // The server has finished with the first request when it answers the second.
    echo(&mut stream, b"");
    stream
}

fn assert_closed(mut stream: TcpStream) {
    let end = stream.read_to_end(&mut Vec::new());
    assert!(!end.is_err_and(|error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)));
}

#[test]
fn a_handshake_that_stalls_is_closed_even_by_an_open_server() {
    let server = Secured::start("").unwrap();
    let (mut stalled, mut plain) = (server.fixture.connect(), connect(&server, b""));
    stalled.write_all(&[0x16, 3, 1]).unwrap();
    eventually("the timeout", || {
        server.clock.advance(Duration::from_secs(10));
        server.log.lock().contains("tlsHandshakeTimeoutMillis")
    });
    assert_closed(stalled);
    echo(&mut plain, b"still open");
}

#[test]
fn traffic_does_not_extend_the_time_to_authenticate() {
    let server = start("");
    let (mut stranger, mut user) = (connect(&server, b""), connect(&server, b"login"));
    server.clock.advance(Duration::from_secs(29));
    echo(&mut stranger, b"still open");
    server.clock.advance(Duration::from_secs(1));
    assert_closed(stranger);
    server.wait_for_log("unauthenticatedTimeoutMillis");
    echo(&mut user, b"still open");
}

#[test]
fn only_unauthenticated_connections_count_against_their_address() {
    let server = start("maxUnauthenticatedConnectionsPerAddress=2");
    let _users: Vec<_> = (0..3).map(|_| connect(&server, b"login")).collect();
    let (first, _second) = (connect(&server, b""), connect(&server, b""));
    assert_closed(server.fixture.connect());
    server.wait_for_log("maxUnauthenticatedConnectionsPerAddress (2)");
    drop(first);
    eventually("the close", || server.fixture.server.connection_count() == 4);
    connect(&server, b"");
}

#[test]
fn incomplete_requests_of_one_address_share_a_budget() {
    let server = start("maxUnauthenticatedBytesPerAddress=30000");
    let mut strangers = [connect(&server, b""), connect(&server, b"")];
    for stranger in &mut strangers {
        stranger.write_all(&request(1, 1, &[0; 25_000])[..20_000]).unwrap();
    }
    server.wait_for_log("maxUnauthenticatedBytesPerAddress (30000)");
    eventually("one of them is closed", || server.fixture.server.connection_count() == 1);
    echo(&mut connect(&server, b"login"), &vec![7; 1_000_000]);
}

#[test]
fn shutdown_does_not_wait_for_a_silent_peer_or_a_handshake() {
    let server = start("");
    let (_silent, mut stalled) = (server.fixture.connect(), server.fixture.connect());
    stalled.write_all(&[0x16]).unwrap();
    eventually("both are accepted", || server.fixture.server.connection_count() == 2);
    assert_eq!(server.fixture.shutdown(), 2);
}
