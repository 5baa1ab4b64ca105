//! The guards of tunnels. A second name server or a mock stands for a broker.

use std::io::ErrorKind;
use std::net::TcpListener;

use rocketmq_auth::{NodeProofs, SecurityConfig};
use rocketmq_namesrv::EventListener;
use serde_json::{Value, json};

use super::*;

const MARK: u8 = 0xF7;
const ALLOWED: &str = "allowTunnels=true\n";
const CREDENTIALS: &str = "namesrvCredentials={\"accessKey\":\"nodes\",\"secretKey\":\"right\"}\n";

fn config(settings: &str) -> NameServerConfig {
    let security = SecurityConfig::parse(settings, &mut Vec::new()).unwrap();
    NameServerConfig { security, ..NameServerConfig::default() }
}

fn send(mut stream: &TcpStream, message: &Value) {
    let text = message.to_string();
    stream
        .write_all(&[&[MARK][..], &u16::try_from(text.len()).unwrap().to_be_bytes(), text.as_bytes()].concat())
        .unwrap();
}

fn receive(mut stream: &TcpStream) -> Value {
    let mut head = [0; 3];
    stream.read_exact(&mut head).unwrap();
    let mut text = vec![0; u16::from_be_bytes([head[1], head[2]]).into()];
    stream.read_exact(&mut text).unwrap();
    serde_json::from_slice(&text).unwrap()
}

/// The error is the cause of the refusal.
fn outcome(peer: Peer) -> Result<Peer, String> {
    loop {
        let response = receive(&peer.stream);
        if response == "opened" {
            return Ok(peer);
        }
        if let Some(cause) = response["refused"]["cause"].as_str() {
            return Err(cause.to_owned());
        }
    }
}

fn request(entry: &Fixture, target: Option<&str>) -> Peer {
    let peer = Peer::connect(entry);
    send(&peer.stream, &json!({ "open": { "target": target } }));
    peer
}

fn refusal(entry: &Fixture, target: &str) -> String {
    outcome(request(entry, Some(target))).err().unwrap()
}

/// The registration lasts as long as the returned connection.
fn register(entry: &Fixture, address: &str) -> Peer {
    let mut broker = Peer { signer: Some(Signer::new("nodes", "right", None)), ..Peer::connect(entry) };
    let mut fields = BROKER;
    fields[1].1 = address;
    assert_eq!(broker.call(request_code::REGISTER_BROKER, &fields, &body(&["A", "B"], 1)).code, response_code::SUCCESS);
    broker
}

fn mock() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// An entry whose own broker is a second server, advertised as `broker:1`.
fn entry_and_target(settings: &str) -> (Fixture, Fixture) {
    let (entry, target) = (start_with(config(&format!("{ALLOWED}{settings}"))), start());
    entry.server.add_own_broker("broker:1".to_owned(), target.server.local_addr());
    (entry, target)
}

fn is_closed(mut peer: Peer) -> bool {
    peer.stream.read(&mut [0]).map_or_else(|error| error.kind() == ErrorKind::ConnectionReset, |count| count == 0)
}

#[test]
fn tunnels_are_off_unless_allowed() {
    assert!(outcome(request(&start(), None)).err().unwrap().contains("--allow-tunnels"));
    let entry = start_with(config(ALLOWED));
    assert_eq!(outcome(request(&entry, None)).unwrap().route("A").code, response_code::TOPIC_NOT_EXIST);
}

#[test]
fn neither_an_unknown_address_nor_one_that_is_only_registered_is_dialed() {
    let (entry, (listener, address)) = (start_with(config(ALLOWED)), mock());
    assert!(refusal(&entry, &address).contains("no running server of its cluster"));
    let _registered = register(&entry, &address);
    assert!(refusal(&entry, &address).contains("has registered without credentials"));
    listener.set_nonblocking(true).unwrap();
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_member_that_has_registered_with_credentials_is_reached() {
    let (entry, target) = (start_with(config(&format!("{ALLOWED}{CREDENTIALS}"))), start_with(config(CREDENTIALS)));
    let address = target.server.local_addr().to_string();
    let _registered = register(&entry, &address);
    // Only the entry knows that topic.
    assert_eq!(outcome(request(&entry, Some(&address))).unwrap().route("A").code, response_code::TOPIC_NOT_EXIST);
}

#[test]
fn a_port_that_is_no_client_port_gets_no_byte_of_the_client() {
    let (entry, (listener, address)) = (start_with(config(&format!("{ALLOWED}{CREDENTIALS}"))), mock());
    let _registered = register(&entry, &address);
    let mut client = request(&entry, Some(&address));
    client.stream.write_all(b"early bytes").unwrap();
    let (mut other_service, _) = listener.accept().unwrap();
    assert_eq!(receive(&other_service), json!({ "relay": { "target": address } }));
    other_service.write_all(b"220").unwrap();
    assert_eq!(other_service.read_to_end(&mut Vec::new()).unwrap(), 0);
}

#[test]
fn a_client_address_counts_only_with_a_nodes_proof_for_this_connection() {
    let (lines, audit) = std::sync::mpsc::channel();
    let on_event = EventListener::new(move |event: rocketmq_namesrv::Event| _ = lines.send(event.into_text()));
    let target = start_with(NameServerConfig { on_event, ..config(CREDENTIALS) });
    let relay = |prove: &mut dyn FnMut(&str) -> Value| {
        let peer = Peer::connect(&target);
        send(&peer.stream, &json!({ "relay": { "target": "node:1" } }));
        let nonce = &receive(&peer.stream)["challenge"]["nonce"];
        let proofs = prove(&format!("tunnel from 192.0.2.7:5 to \"node:1\" for {nonce}"));
        send(&peer.stream, &json!({ "origin": { "client": "192.0.2.7:5", "proofs": proofs } }));
        outcome(peer)
    };
    // The first proof is for servers of the same process.
    let proof_with =
        |settings: &str, statement: &str| json!([NodeProofs::new(&config(settings).security).prove(statement)[1]]);

    let mut recorded = Value::Null;
    let mut client = relay(&mut |statement| {
        recorded = proof_with(CREDENTIALS, statement);
        recorded.clone()
    })
    .unwrap();
    assert_eq!(client.register(&["A", "B"], 1).code, response_code::NO_PERMISSION);
    assert!(audit.recv().unwrap().contains("192.0.2.7"));

    let wrong = CREDENTIALS.replace("right", "wrong");
    for refused in
        [relay(&mut |_| recorded.clone()), relay(&mut |it| proof_with(&wrong, it)), relay(&mut |_| json!([]))]
    {
        assert!(refused.err().unwrap().contains("does not accept the entry as a node"));
    }
}

#[test]
fn a_tunnel_counts_against_the_limit_of_its_address() {
    let (entry, _target) = entry_and_target(&format!("{CREDENTIALS}maxUnauthenticatedConnectionsPerAddress=1"));
    let _open = outcome(request(&entry, Some("broker:1"))).unwrap();
    assert!(is_closed(Peer::connect(&entry)));
}

#[test]
fn an_entry_that_was_paused_does_not_pass_on_what_has_waited() {
    let (entry, _target) = entry_and_target("");
    let mut client = outcome(request(&entry, Some("broker:1"))).unwrap();
    client.route("A");
    // During `advance` the entry may run at each of its timers, which is no pause.
    entry.clock.jump(Duration::from_secs(3));
    assert!(is_closed(client));
}

#[test]
fn a_tunnel_ends_when_it_is_idle() {
    let mut config = config(ALLOWED);
    // A longer step of the clock would end the tunnel as a pause of the entry.
    config.server.max_idle = Duration::from_secs(1);
    let (entry, target) = (start_with(config), start());
    entry.server.add_own_broker("broker:1".to_owned(), target.server.local_addr());
    let client = outcome(request(&entry, Some("broker:1"))).unwrap();
    entry.clock.advance(Duration::from_secs(2));
    assert!(is_closed(client));
}

#[test]
fn a_tunnel_ends_when_one_of_its_servers_stops() {
    for stops_entry in [true, false] {
        let (entry, target) = entry_and_target("");
        let mut client = outcome(request(&entry, Some("broker:1"))).unwrap();
        client.route("A");
        let stopped = if stops_entry { &entry } else { &target };
        _ = stopped._loops.first().block_on(stopped.server.shutdown());
        assert!(is_closed(client));
    }
}

#[test]
fn a_message_that_is_too_long_or_malformed_is_refused() {
    let entry = start_with(config(ALLOWED));
    for (bytes, cause) in [(&[MARK, 0xFF, 0xFF][..], "4096 bytes"), (&[MARK, 0, 1, b'{'], "protocol of tunnels")] {
        let mut client = Peer::connect(&entry);
        client.stream.write_all(bytes).unwrap();
        assert!(outcome(client).err().unwrap().contains(cause));
    }
}
