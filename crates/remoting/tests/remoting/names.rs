//! Connections to host names, while DNS is outdated, fails or hangs.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use rocketmq_env::SystemClock;
use rocketmq_remoting::reply::succeed_with_body;
use rocketmq_remoting::{
    Burst, ChannelOptions, Client, Connection, EventLoops, Failure, FailureKind, Identity, Resolver, Server,
    ServerOptions, Service,
};

use crate::ports::free_address;

const LONG: Duration = Duration::from_secs(20);

/// Responds with the last byte of its IP address.
struct Machine {
    number: u8,
    identity: Mutex<Option<Identity>>,
    served: AtomicUsize,
}

impl Service for Machine {
    type Session = ();

    fn serve(&self, _: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        while let Some(command) = burst.next_command() {
            if !command.is_response() {
                self.served.fetch_add(1, Ordering::SeqCst);
                succeed_with_body(&command, burst.reply, &[self.number]).unwrap();
            }
        }
    }

    fn identity(&self) -> Option<Identity> {
        self.identity.lock().clone()
    }
}

/// Machines 1 and 2, with one port.
struct Network {
    /// Lookups hang while it is locked for writing.
    records: Arc<RwLock<HashMap<&'static str, u8>>>,
    lookups: Arc<Mutex<Vec<String>>>,
    resolver: Arc<Resolver>,
    machines: [(Arc<Machine>, Server); 2],
    port: u16,
    loops: Arc<EventLoops>,
}

impl Network {
    fn new(identities: [Option<Identity>; 2], records: &[(&'static str, u8)]) -> Self {
        let (loops, port, mut number) = (EventLoops::new(1, "test").unwrap(), free_address().port(), 0);
        let machines = identities.map(|identity| {
            number += 1;
            let machine = Arc::new(Machine { number, identity: identity.into(), served: 0.into() });
            let (address, clock) = (SocketAddr::from(([127, 0, 0, number], port)), Arc::new(SystemClock::new()));
            let server = Server::bind(address, ServerOptions::default(), Arc::clone(&machine), &loops, clock).unwrap();
            (machine, server)
        });
        let records = Arc::new(RwLock::new(records.iter().copied().collect::<HashMap<_, _>>()));
        let lookups = Arc::new(Mutex::new(Vec::new()));
        let (read, log) = (Arc::clone(&records), Arc::clone(&lookups));
        let resolver = Resolver::new(move |host| {
            let number = read.read().get(host).copied();
            log.lock().push(host.to_owned());
            Ok(vec![SocketAddr::from(([127, 0, 0, number.ok_or_else(|| io::Error::other("no such host"))?], 0))])
        });
        Self { records, lookups, resolver, machines, port, loops }
    }

    fn client(&self) -> Client {
        let options = ChannelOptions { resolver: Arc::clone(&self.resolver), ..ChannelOptions::default() };
        Client::new(Arc::clone(&self.loops), Arc::new(SystemClock::new()), options)
    }

    /// The machine that responds.
    fn ask(&self, client: &Client, host: &str) -> Result<u8, Failure> {
        let address = format!("{host}:{}", self.port);
        self.loops.first().block_on(client.invoke(&address, 0, &(), b"", LONG)).map(|response| response.body[0])
    }
}

fn named(host: &str, peers: &[&str]) -> Option<Identity> {
    Some(Identity { host: Some(host.to_owned()), peers: peers.iter().map(|&peer| peer.to_owned()).collect() })
}

fn cluster() -> [Option<Identity>; 2] {
    ["one", "two"].map(|host| named(host, &["one:9876", "two:9876"]))
}

fn eventually(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + LONG;
    while !condition() {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_server_executes_nothing_that_was_meant_for_its_peer_and_the_name_is_looked_up_again() {
    let network = Network::new(cluster(), &[("one", 2)]);
    let client = network.client();
    let failure = network.ask(&client, "One").unwrap_err();
    assert_eq!(failure.kind, FailureKind::ConnectFailed);
    assert!(failure.message.contains("127.0.0.2 belongs to two now"), "{failure}");
    network.records.write().insert("one", 1);
    eventually(|| network.ask(&client, "One") == Ok(1));
    assert_eq!(network.machines[1].0.served.load(Ordering::SeqCst), 0);
}

#[test]
fn an_unconfirmed_name_is_served_until_it_leads_elsewhere() {
    let network = Network::new([named("one", &[]), named("two", &[])], &[("one", 2)]);
    let client = network.client();
    assert_eq!(network.ask(&client, "one"), Ok(2));
    network.records.write().insert("one", 1);
    eventually(|| network.ask(&client, "one").unwrap() == 1);
    eventually(|| network.machines[1].1.connection_count() == 0);
}

#[test]
fn aliases_peers_on_one_machine_and_servers_without_an_identity_are_accepted() {
    let identities = [named("one", &["one:9876", "beside:9877"]), None];
    let network = Network::new(identities, &[("service", 1), ("beside", 1), ("one", 2)]);
    let client = network.client();
    assert_eq!(["service", "beside", "one"].map(|host| network.ask(&client, host).unwrap()), [1, 1, 2]);
}

#[test]
fn a_machine_that_replaces_another_under_its_name_is_accepted() {
    let network = Network::new([named("one", &[]), named("one", &[])], &[("one", 1)]);
    assert_eq!(network.ask(&network.client(), "one"), Ok(1));
    network.records.write().insert("one", 2);
    eventually(|| network.ask(&network.client(), "one").unwrap() == 2);
}

#[test]
fn the_last_good_address_is_used_while_lookups_hang_or_fail() {
    let network = Network::new([None, None], &[("one", 1)]);
    assert_eq!(network.ask(&network.client(), "one"), Ok(1));
    let mut records = network.records.write();
    assert_eq!(network.ask(&network.client(), "one"), Ok(1));
    records.clear();
    drop(records);
    eventually(|| network.lookups.lock().len() == 2);
    assert_eq!(network.ask(&network.client(), "one"), Ok(1));
    assert!(network.ask(&network.client(), "two").unwrap_err().message.contains("no such host"));
}

#[test]
fn the_last_good_address_is_refused_once_another_server_has_it() {
    let network = Network::new([named("one", &[]), None], &[("one", 1)]);
    assert_eq!(network.ask(&network.client(), "one"), Ok(1));
    network.records.write().clear();
    *network.machines[0].0.identity.lock() = named("stranger", &[]);
    assert!(network.ask(&network.client(), "one").unwrap_err().message.contains("belongs to stranger"));
}

#[test]
fn the_peers_of_a_server_can_be_reached_after_dns_has_failed() {
    let network = Network::new(cluster(), &[("one", 1), ("two", 2)]);
    let client = network.client();
    assert_eq!(network.ask(&client, "one"), Ok(1));
    eventually(|| network.lookups.lock().iter().any(|host| host == "two"));
    network.records.write().clear();
    assert_eq!(network.ask(&client, "two"), Ok(2));
}
