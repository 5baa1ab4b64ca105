//! What the server promises its peers, over raw sockets.

use std::collections::HashSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rocketmq_auth::{AuditLog, SecurityConfig, SecurityError};
use rocketmq_codec::{Command, FrameWriter, Head, SerializeType, frame_length};
use rocketmq_env::{Clock, Fs, OsFs, SystemClock, VirtualClock};
use rocketmq_remoting::{
    Admission, Burst, Connection, EventLoops, Limits, Port, Server, ServerOptions, Service, Trust,
};

/// Answers every request with its own body, as often as its code says. The body `login` authenticates the connection.
#[derive(Default)]
struct Echo {
    served: AtomicUsize,
    bursts: AtomicUsize,
    /// The number of the last burst with the body `mark`.
    marked_burst: AtomicUsize,
    disconnected: AtomicUsize,
    threads: Mutex<HashSet<ThreadId>>,
}

impl Service for Echo {
    type Session = ();

    fn serve(&self, connection: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        let number = self.bursts.fetch_add(1, Ordering::SeqCst);
        self.threads.lock().insert(thread::current().id());
        while let Some(command) = burst.next_command() {
            self.served.fetch_add(1, Ordering::SeqCst);
            if command.body == b"mark" {
                self.marked_burst.store(number, Ordering::SeqCst);
            }
            if command.body == b"costly" {
                for step in 0..2_000_000_u32 {
                    std::hint::black_box(step);
                }
                burst.pause_if_turn_is_over();
            }
            if command.body == b"login" {
                connection.raise_trust(Trust::Authenticated);
            }
            for _ in 0..command.code {
                let mut frame =
                    FrameWriter::begin(burst.reply, SerializeType::RocketMq, Head::response(0, command.opaque));
                frame.begin_body().extend_from_slice(command.body);
                frame.finish().unwrap();
            }
        }
    }

    fn disconnected(&self, _: &Arc<Connection>, _: &str) {
        self.disconnected.fetch_add(1, Ordering::SeqCst);
    }
}

pub struct Fixture {
    pub server: Server,
    echo: Arc<Echo>,
    loops: Arc<EventLoops>,
    clock: Arc<dyn Clock>,
}

fn start(options: ServerOptions, clock: Arc<dyn Clock>) -> Fixture {
    start_with(options, None, clock)
}

/// A server with security settings, on a virtual clock.
pub struct Secured {
    pub fixture: Fixture,
    pub address: String,
    pub clock: Arc<VirtualClock>,
    pub log: Arc<Mutex<String>>,
}

impl Secured {
    pub fn start(settings: &str) -> Result<Self, SecurityError> {
        let (clock, log) = (Arc::new(VirtualClock::new(0)), Arc::new(Mutex::new(String::new())));
        let sink = Arc::clone(&log);
        let audit = Arc::new(AuditLog::new(clock.clone(), move |_, line| *sink.lock() += &(line.text + "\n")));
        let fs: Arc<dyn Fs> = Arc::new(OsFs);
        let config = SecurityConfig::parse(&settings.replace('\\', "/"), &mut Vec::new())
            .unwrap()
            .resolve(&*fs, &mut Vec::new())?;
        let admission = Admission::new(&config, config.acl.authentication_enabled, &fs, &audit)?;
        let options = ServerOptions { max_idle: Duration::MAX, ..ServerOptions::default() };
        let fixture = start_with(options, Some(admission), clock.clone());
        Ok(Self { address: fixture.server.local_addr().to_string(), fixture, clock, log })
    }

    pub fn wait_for_log(&self, text: &str) {
        eventually(text, || self.log.lock().contains(text));
    }
}

fn start_with(options: ServerOptions, admission: Option<Arc<Admission>>, clock: Arc<dyn Clock>) -> Fixture {
    let loops = EventLoops::new(2, "test").unwrap();
    let echo = Arc::new(Echo::default());
    let address = crate::ports::free_address();
    let server =
        Server::start(Port::bind(address).unwrap(), options, admission, Arc::clone(&echo), &loops, Arc::clone(&clock))
            .unwrap();
    Fixture { server, echo, loops, clock }
}

fn started() -> Fixture {
    start(ServerOptions::default(), Arc::new(SystemClock::new()))
}

impl Fixture {
    pub fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.server.local_addr()).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        stream
    }

    pub fn shutdown(&self) -> usize {
        self.loops.first().block_on(self.server.shutdown(Duration::from_secs(5), &self.clock))
    }
}

pub fn request(code: i32, opaque: i32, body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut frame = FrameWriter::begin(&mut out, SerializeType::RocketMq, Head::request(code, opaque));
    frame.begin_body().extend_from_slice(body);
    frame.finish().unwrap();
    out
}

pub fn read_frame(stream: &mut TcpStream) -> (i32, Vec<u8>) {
    let mut bytes = vec![0; 4];
    stream.read_exact(&mut bytes).unwrap();
    let total = frame_length(&bytes, usize::MAX).unwrap().unwrap();
    bytes.resize(total, 0);
    stream.read_exact(&mut bytes[4..]).unwrap();
    let command = Command::decode(&bytes).unwrap();
    (command.opaque, command.body.to_vec())
}

pub fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < Duration::from_secs(20), "never: {what}");
        std::thread::yield_now();
    }
}

#[test]
fn a_port_uses_all_loops_although_each_client_first_connects_to_another() {
    let broker = started();
    let (address, options) = (crate::ports::free_address(), ServerOptions::default());
    let (echo, clock) = (Arc::new(Echo::default()), Arc::clone(&broker.clock));
    let name_server = Server::start(Port::bind(address).unwrap(), options, None, echo, &broker.loops, clock).unwrap();
    for address in [name_server.local_addr(), broker.server.local_addr()].repeat(2) {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(&request(1, 1, b"")).unwrap();
        read_frame(&mut stream);
    }
    assert_eq!(broker.echo.threads.lock().len(), 2);
}

#[test]
fn a_few_bytes_of_costly_requests_let_the_other_connections_of_their_loop_go_first() {
    let fixture = started();
    // Connections take the two loops in turn.
    let [mut costly, _other, mut quiet] = [(); 3].map(|()| fixture.connect());
    let served = || fixture.echo.served.load(Ordering::SeqCst);
    costly.write_all(&request(0, 0, b"costly").repeat(2_000)).unwrap();
    eventually("the first is served", || served() > 0);
    quiet.write_all(&request(1, 1, b"")).unwrap();
    read_frame(&mut quiet);
    assert!(served() < 2_000, "it waited for all of them");
    fixture.shutdown();
}

#[test]
fn many_requests_in_one_write_are_all_answered_in_order() {
    let fixture = started();
    let mut stream = fixture.connect();
    let requests: Vec<u8> = (0..1000).flat_map(|n: i32| request(1, n, &n.to_be_bytes())).collect();
    stream.write_all(&requests).unwrap();
    for n in 0..1000_i32 {
        assert_eq!(read_frame(&mut stream), (n, n.to_be_bytes().to_vec()));
    }
}

#[test]
fn a_request_that_comes_byte_by_byte_is_answered_once_whole() {
    let fixture = started();
    let mut stream = fixture.connect();
    stream.set_nodelay(true).unwrap();
    for byte in request(1, 7, b"slow") {
        stream.write_all(&[byte]).unwrap();
    }
    assert_eq!(read_frame(&mut stream), (7, b"slow".to_vec()));
    assert_eq!(fixture.echo.served.load(Ordering::SeqCst), 1);
}

#[test]
fn a_malformed_frame_ends_its_connection_only_and_what_came_before_it_is_answered() {
    let fixture = started();
    let mut good = fixture.connect();
    let mut bad = fixture.connect();
    let mut bytes = request(1, 1, b"before");
    bytes.extend_from_slice(&[0, 0, 0, 8, 9, 0, 0, 4, 0xFF, 0xFF, 0xFF, 0xFF]);
    bad.write_all(&bytes).unwrap();
    assert_eq!(read_frame(&mut bad), (1, b"before".to_vec()));
    assert_eq!(bad.read(&mut [0]).unwrap(), 0);
    good.write_all(&request(1, 2, b"unharmed")).unwrap();
    assert_eq!(read_frame(&mut good), (2, b"unharmed".to_vec()));
}

#[test]
fn a_frame_above_the_limit_is_refused_by_its_length_alone() {
    let fixture = started();
    let mut stream = fixture.connect();
    stream.write_all(&(16_777_216_u32).to_be_bytes()).unwrap();
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    assert_eq!(fixture.echo.served.load(Ordering::SeqCst), 0);
}

#[test]
fn while_one_connection_is_polled_busily_the_others_of_its_loop_are_served() {
    let limits = Limits { busy_poll: Duration::from_secs(3600), ..Limits::default() };
    let fixture = start(ServerOptions { limits, ..ServerOptions::default() }, Arc::new(SystemClock::new()));
    // Two on each loop.
    let mut streams = [(); 4].map(|()| fixture.connect());
    for n in 0..3 {
        for stream in &mut streams {
            stream.write_all(&request(1, n, b"little")).unwrap();
            assert_eq!(read_frame(stream), (n, b"little".to_vec()));
        }
    }
}

#[test]
fn a_peer_that_does_not_read_is_not_read_from_until_it_does() {
    let limits = Limits { max_outbound_bytes: 64 * 1024, ..Limits::default() };
    let fixture = start(ServerOptions { limits, ..ServerOptions::default() }, Arc::new(SystemClock::new()));
    let mut stream = fixture.connect();
    let mut writer = stream.try_clone().unwrap();
    let body = vec![7; 64 * 1024];
    let sender = std::thread::spawn(move || {
        for n in 0..2000 {
            writer.write_all(&request(1, n, &body)).unwrap();
        }
    });
    // 128 MB are asked for and none is read: the server must stop serving long before the end.
    let mut before = 0;
    eventually("the server stops reading", || {
        std::thread::sleep(Duration::from_millis(50));
        let now = fixture.echo.served.load(Ordering::SeqCst);
        std::mem::replace(&mut before, now) == now && now > 0
    });
    assert!(before < 1000, "{before} requests were served for a peer that reads nothing");
    for n in 0..2000 {
        assert_eq!(read_frame(&mut stream).0, n);
    }
    sender.join().unwrap();
}

#[test]
fn an_idle_connection_is_closed_after_two_minutes_and_one_in_use_is_not() {
    let clock = Arc::new(VirtualClock::new(0));
    let fixture = start(ServerOptions::default(), Arc::clone(&clock) as Arc<dyn Clock>);
    let mut idle = fixture.connect();
    let mut used = fixture.connect();
    // Its idle time counts from when the server takes it up, which must be before the clock moves.
    idle.write_all(&request(1, 0, b"x")).unwrap();
    read_frame(&mut idle);
    let mut use_and_advance = |by| {
        used.write_all(&request(1, 1, b"x")).unwrap();
        read_frame(&mut used);
        clock.advance(by);
    };
    (0..13).for_each(|_| use_and_advance(Duration::from_secs(10)));
    eventually("the idle one is closed", || {
        use_and_advance(Duration::from_millis(10));
        fixture.echo.disconnected.load(Ordering::SeqCst) == 1
    });
    assert_eq!(idle.read(&mut [0]).unwrap(), 0);
    used.write_all(&request(1, 2, b"y")).unwrap();
    assert_eq!(read_frame(&mut used), (2, b"y".to_vec()));
}

#[test]
fn shutdown_delivers_replies_that_wait_then_closes_everything() {
    let fixture = started();
    let mut stream = fixture.connect();
    stream.write_all(&request(3, 5, &vec![1; 2_000_000])).unwrap();
    eventually("served", || fixture.echo.served.load(Ordering::SeqCst) == 1);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            for _ in 0..3 {
                assert_eq!(read_frame(&mut stream).1.len(), 2_000_000);
            }
            assert_eq!(stream.read(&mut [0]).unwrap(), 0);
        });
        assert_eq!(fixture.shutdown(), 1);
        reader.join().unwrap();
    });
    assert!(TcpStream::connect(fixture.server.local_addr()).is_err());
}

#[test]
fn small_requests_with_large_responses_are_served_as_the_peer_reads() {
    let fixture = started();
    let mut stream = fixture.connect();
    // 50 KB of requests in one read, for 100 MB of responses.
    stream.write_all(&(0..50).flat_map(|n| request(2_000, n, &[0; 1_000])).collect::<Vec<_>>()).unwrap();
    assert_eq!(read_frame(&mut stream).0, 0);
    assert!(fixture.echo.served.load(Ordering::SeqCst) < 25);
    for frame in 1..100_000 {
        assert_eq!(read_frame(&mut stream).0, frame / 2_000);
    }
}

#[test]
fn a_flood_lets_another_connection_of_its_loop_be_served_within_a_few_bursts() {
    let fixture = started();
    // Connections take the two loops in turn.
    let [mut flood, _other, mut quiet] = [(); 3].map(|()| fixture.connect());
    let requests = request(0, 0, b"").repeat(10_000);
    let flooding = std::thread::spawn(move || while flood.write_all(&requests).is_ok() {});
    let bursts = || fixture.echo.bursts.load(Ordering::SeqCst);
    for round in 1..=5 {
        let began = bursts();
        eventually("the flood runs", || bursts() > began + 2);
        quiet.write_all(&request(1, round, b"mark")).unwrap();
        let written = bursts();
        read_frame(&mut quiet);
        let waited = fixture.echo.marked_burst.load(Ordering::SeqCst).saturating_sub(written);
        // The runtime alone would allow 128.
        assert!(waited <= 32, "it waited for {waited} bursts");
    }
    fixture.shutdown();
    flooding.join().unwrap();
}
