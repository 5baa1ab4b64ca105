//! Connections take no files that the store needs. In a test of its own, as the limit is the process's.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a failed unwrap is how these tests fail")]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rocketmq_env::{Clock, VirtualClock};
use rocketmq_remoting::{Acceptance, Burst, Connection, EventLoops, Server, ServerOptions, Service};

const LIMIT: u64 = 128;

/// Answers each burst with a byte, and notes what it is told of refusals.
#[derive(Default)]
struct Answers {
    told: Mutex<Vec<Acceptance>>,
}

impl Service for Answers {
    type Session = ();

    fn serve(&self, _: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        while burst.next_command().is_some() {
            burst.reply.push(1);
        }
    }

    fn acceptance(&self, change: Acceptance) {
        self.told.lock().unwrap().push(change);
    }
}

/// Whether the server takes the connection.
fn is_served(stream: &mut TcpStream) -> bool {
    let mut request = Vec::new();
    let head = rocketmq_codec::Head::request(1, 1);
    rocketmq_codec::FrameWriter::begin(&mut request, rocketmq_codec::SerializeType::Json, head).finish().unwrap();
    let mut response = [0];
    stream.write_all(&request).is_ok() && stream.read(&mut response).is_ok() && response == [1]
}

#[test]
fn connections_are_refused_before_the_store_has_no_files_and_that_is_told_once() {
    let limit = libc::rlimit { rlim_cur: LIMIT, rlim_max: LIMIT };
    // SAFETY: the call only reads `limit`.
    assert_eq!(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) }, 0);
    let (clock, answers) = (Arc::new(VirtualClock::new(0)), Arc::new(Answers::default()));
    let loops = EventLoops::new(1, "test").unwrap();
    let address = SocketAddr::from(([127, 0, 0, 1], 0));
    let as_clock = Arc::clone(&clock) as Arc<dyn Clock>;
    let server = Server::bind(address, ServerOptions::default(), Arc::clone(&answers), &loops, as_clock).unwrap();
    let connect = || TcpStream::connect(server.local_addr()).unwrap();
    let told = || answers.told.lock().unwrap().clone();
    let mut streams = Vec::new();
    let mut refused = 0;
    while refused < 5 {
        let mut stream = connect();
        if is_served(&mut stream) {
            streams.push(stream);
        } else {
            // Until it is closed, it has one of the files of the store.
            let _ = stream.read_to_end(&mut Vec::new());
            refused += 1;
        }
    }
    assert!(streams.len() > 20, "{}", streams.len());
    let files: Vec<_> = (0..LIMIT / 4 - 2).map(|_| std::fs::File::open("/dev/null").unwrap()).collect();
    assert!(streams.iter_mut().all(is_served));
    assert_eq!(told().len(), 1);
    let text = told()[0].to_string();
    assert!(text.contains("128 files") && text.contains("ulimit -n"), "{text}");
    drop((files, streams));
    while told().len() == 1 {
        clock.advance(Duration::from_secs(1));
        std::thread::yield_now();
    }
    assert_eq!(told()[1], Acceptance::Resumed);
    assert!(is_served(&mut connect()));
}
