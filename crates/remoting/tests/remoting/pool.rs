//! How the connections of a server share their number and the memory for responses.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_auth::Party;
use rocketmq_codec::{Command, FrameWriter, Head, SerializeType, response_code};
use rocketmq_env::SystemClock;
use rocketmq_remoting::{Acceptance, Burst, Connection, EventLoops, PoolLimits, Server, ServerOptions, Service};

use crate::server::{eventually, request};

const MIB: usize = 1 << 20;
/// The code of a request that is never served.
const DEFER: i32 = 1_000;

/// The body of a request names its sender, and its code is the size of the response in MiB. It never lets go of a connection.
#[derive(Default)]
struct Keeper {
    connections: Mutex<Vec<Arc<Connection>>>,
    log: Mutex<String>,
}

impl Service for Keeper {
    type Session = ();

    fn sender(&self, connection: &Connection, request: &Command<'_>) -> Option<(Party, std::net::IpAddr)> {
        let party = match str::from_utf8(request.body).unwrap() {
            "stranger" => return None,
            "node" => Party::Nodes,
            user => Party::User(user.into()),
        };
        Some((party, connection.peer().ip()))
    }

    fn serve(&self, _: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        while let Some(request) = burst.next_command() {
            if request.code == DEFER {
                return burst
                    .defer(rocketmq_env::sleep(&(Arc::new(rocketmq_env::VirtualClock::new(0)) as _), Duration::MAX));
            }
            let mut frame = FrameWriter::begin(burst.reply, SerializeType::RocketMq, Head::response(0, request.opaque));
            frame.begin_body().extend_from_slice(&vec![0; request.code as usize * MIB]);
            frame.finish().unwrap();
        }
    }

    fn connected(&self, connection: &Arc<Connection>) {
        self.connections.lock().push(Arc::clone(connection));
    }

    fn disconnected(&self, _: &Arc<Connection>, reason: &str) {
        *self.log.lock() += &format!("{reason}\n");
    }

    fn acceptance(&self, change: Acceptance) {
        *self.log.lock() += &format!("{change}\n");
    }
}

/// Two ports of one server.
struct Ports {
    servers: [Server; 2],
    keeper: Arc<Keeper>,
    _loops: Arc<EventLoops>,
}

impl Ports {
    fn start(limits: PoolLimits) -> Self {
        let (loops, keeper) = (EventLoops::with_limits(2, "test", limits).unwrap(), Arc::new(Keeper::default()));
        let servers = [(); 2].map(|()| {
            let (address, clock) = (SocketAddr::from(([127, 0, 0, 1], 0)), Arc::new(SystemClock::new()));
            Server::bind(address, ServerOptions::default(), Arc::clone(&keeper), &loops, clock).unwrap()
        });
        Self { servers, keeper, _loops: loops }
    }

    fn for_connections(connections: usize) -> Self {
        Self::start(PoolLimits { connections, ..PoolLimits::default() })
    }

    fn connect(&self, port: usize) -> TcpStream {
        let stream = TcpStream::connect(self.servers[port].local_addr()).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        stream
    }

    fn join(&self, port: usize, sender: &str) -> Result<TcpStream, String> {
        let mut stream = self.connect(port);
        call(&mut stream, sender, 0).map(|()| stream)
    }

    /// Connects until the server refuses.
    fn hoard(&self, port: usize, sender: &str) -> Vec<TcpStream> {
        std::iter::from_fn(|| self.join(port, sender).ok()).take(100).collect()
    }

    fn unread_bytes(&self) -> Vec<usize> {
        self.keeper.connections.lock().iter().map(|connection| connection.outbound_bytes()).collect()
    }
}

fn call(stream: &mut TcpStream, sender: &str, mebibytes: i32) -> Result<(), String> {
    stream.write_all(&request(mebibytes, 1, sender.as_bytes())).map_err(|error| error.to_string())?;
    response(stream)
}

fn response(stream: &mut TcpStream) -> Result<(), String> {
    let mut frame = vec![0; 4];
    stream.read_exact(&mut frame).map_err(|error| error.to_string())?;
    frame.resize(4 + u32::from_be_bytes(frame[..4].try_into().unwrap()) as usize, 0);
    stream.read_exact(&mut frame[4..]).map_err(|error| error.to_string())?;
    match Command::decode(&frame).unwrap() {
        Command { code: response_code::SYSTEM_BUSY, remark, .. } => Err(remark.unwrap().into_owned()),
        _ => Ok(()),
    }
}

fn count_served(streams: &mut [TcpStream]) -> usize {
    streams.iter_mut().map(|stream| call(stream, "", 0)).filter(Result::is_ok).count()
}

#[test]
fn a_user_alone_gets_all_connections_and_yields_half_to_another_on_any_port() {
    let ports = Ports::for_connections(8);
    let mut first = ports.hoard(0, "ann");
    assert_eq!(first.len(), 8);
    assert_eq!(
        ports.join(1, "ann").unwrap_err(),
        "the server takes no more connections of User:ann, which has 8: 8 connections are open, which is the limit"
    );
    assert!(ports.keeper.log.lock().contains("which is the limit; User:ann has 8 connections"));
    assert!(ports.join(0, "stranger").is_err());
    let mut second = ports.hoard(1, "bob");
    assert!(ports.join(0, "ann").is_err());
    assert_eq!([count_served(&mut first[..4]), count_served(&mut first[4..]), count_served(&mut second)], [4, 0, 4]);
}

#[test]
fn silent_connections_keep_nobody_out_of_a_full_pool() {
    let ports = Ports::for_connections(2);
    let _held = ports.hoard(0, "ann");
    let mut silent = Vec::from_iter((0..200).map(|_| ports.connect(0)));
    assert!(ports.join(0, "bob").is_ok());
    assert_eq!(silent[0].read(&mut [0]).unwrap_or(0), 0);
}

#[test]
fn nodes_get_in_and_stay_among_smaller_holders_but_only_up_to_a_quarter() {
    let ports = Ports::for_connections(12);
    let _clients = Vec::from_iter((0..12).map(|user| ports.join(0, &format!("user {user}")).unwrap()));
    let mut nodes = ports.hoard(0, "node");
    assert_eq!(nodes.len(), 3);
    assert!(ports.join(0, "ann").is_err());
    assert_eq!(count_served(&mut nodes), 3);
}

#[test]
fn a_connection_yields_while_its_request_is_deferred() {
    let ports = Ports::for_connections(2);
    let mut held = ports.hoard(0, "ann");
    held[1].write_all(&[request(0, 1, b""), request(DEFER, 2, b"")].concat()).unwrap();
    response(&mut held[1]).unwrap();
    let _newcomer = ports.join(0, "bob").unwrap();
    assert_eq!(held[1].read(&mut [0]).unwrap(), 0);
}

#[test]
fn a_closed_connection_keeps_neither_socket_nor_buffer_whoever_refers_to_it() {
    let ports = Ports::for_connections(1);
    let mut stream = ports.join(0, "ann").unwrap();
    stream.write_all(&request(15, 1, b"")).unwrap();
    eventually("the response waits", || ports.unread_bytes()[0] > 0);
    ports.keeper.connections.lock()[0].close("enough");
    eventually("the buffer is freed", || ports.unread_bytes() == [0]);
    assert!(stream.read_to_end(&mut Vec::new()).unwrap() < 15 * MIB);
    eventually("its place is free", || ports.join(0, "ann").is_ok());
}

#[test]
fn a_user_that_reads_nothing_on_many_connections_loses_them_and_a_slow_reader_is_served() {
    let ports = Ports::start(PoolLimits { unread_bytes: 32 * MIB, ..PoolLimits::default() });
    let mut slow = ports.join(0, "bob").unwrap();
    slow.write_all(&request(15, 1, b"")).unwrap();
    let mut stalled = Vec::from_iter((0..12).map(|_| ports.join(1, "ann").unwrap()));
    for stream in &mut stalled {
        stream.write_all(&request(14, 1, b"")).unwrap();
        stream.peek(&mut [0]).unwrap();
    }
    eventually("the memory is within its limit", || ports.unread_bytes().iter().sum::<usize>() <= 65 * MIB);
    eventually("the cause is reported", || ports.keeper.log.lock().contains("67108864 bytes, and User:ann has most"));
    let exceeding = || Vec::from_iter(ports.keeper.connections.lock().iter().map(|it| it.exceeds_share()));
    eventually("only the large holder is held back", || exceeding().contains(&true) && !exceeding()[0]);
    assert_eq!(response(&mut slow), Ok(()));
    assert_eq!(call(&mut slow, "bob", 15), Ok(()));
    assert!(ports.join(0, "ann").is_ok(), "a connection with nothing unread is served");
}
