//! Compressed connections between a client's channels and a server.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rocketmq_codec::{EncodeHeader, FrameWriter, Head, SerializeType};
use rocketmq_env::SystemClock;
use rocketmq_remoting::{
    Burst, ChannelOptions, Client, Connection, EventLoops, FailureKind, Server, ServerOptions, Service,
};

const ECHO: i32 = 1;
/// It gets no response, and the connection is closed after so many.
const SWALLOW: i32 = 2;
const SWALLOWED: usize = 20;

struct NoHeader;

impl EncodeHeader for NoHeader {
    fn encode(&self, _: &mut FrameWriter<'_>) {}
}

#[derive(Default)]
struct Echo {
    swallowed: AtomicUsize,
}

impl Service for Echo {
    type Session = ();

    fn serve(&self, connection: &Arc<Connection>, _: &mut (), burst: &mut Burst<'_>) {
        while let Some(request) = burst.next_command() {
            if request.code == ECHO {
                let mut frame = FrameWriter::begin(burst.reply, SerializeType::Json, Head::response(0, request.opaque));
                frame.begin_body().extend_from_slice(request.body);
                frame.finish().unwrap();
            } else if self.swallowed.fetch_add(1, Ordering::Relaxed) + 1 == SWALLOWED {
                connection.close("it has all requests");
            }
        }
    }

    fn allows_compression(&self) -> bool {
        true
    }
}

struct Fixture {
    server: Server,
    client: Arc<Client>,
    loops: Arc<EventLoops>,
}

impl Fixture {
    /// Its connection is compressed in both directions.
    fn start() -> Self {
        let (loops, clock) = (EventLoops::new(1, "test").unwrap(), Arc::new(SystemClock::new()));
        let (address, service) = ("127.0.0.1:0".parse().unwrap(), Arc::new(Echo::default()));
        let server = Server::bind(address, ServerOptions::default(), service, &loops, clock.clone()).unwrap();
        let options = ChannelOptions { wants_compression: true, ..ChannelOptions::default() };
        let fixture = Self { server, client: Arc::new(Client::new(Arc::clone(&loops), clock, options)), loops };
        assert_eq!(fixture.invoke_together(ECHO, vec![vec![1]]), [Ok(vec![1])]);
        fixture
    }

    /// All requests are submitted before the connection's task runs again.
    fn invoke_together(&self, code: i32, bodies: Vec<Vec<u8>>) -> Vec<Result<Vec<u8>, FailureKind>> {
        let (client, address) = (Arc::clone(&self.client), self.server.local_addr().to_string());
        let invoke_all = async move {
            let start = |body: Vec<u8>| {
                let (client, address) = (Arc::clone(&client), address.clone());
                tokio::spawn(
                    async move { client.invoke(&address, code, &NoHeader, &body, Duration::from_secs(60)).await },
                )
            };
            let (calls, mut outcomes): (Vec<_>, _) = (bodies.into_iter().map(start).collect(), Vec::new());
            for call in calls {
                outcomes.push(call.await.unwrap().map(|response| response.body).map_err(|failure| failure.kind));
            }
            outcomes
        };
        self.loops.first().block_on(self.loops.first().spawn(invoke_all)).unwrap()
    }
}

#[test]
fn frames_of_any_size_arrive_unaltered_whether_they_shrink_or_not() {
    let noise = |len: u64| (0..len).map(|at| (at.wrapping_mul(at).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 56) as u8);
    let sizes = [0, 1, 65_000, 65_536, 70_000, 6 << 20];
    let bodies = sizes.into_iter().flat_map(|len| [noise(len).collect(), vec![7; len as usize]]);
    let bodies: Vec<Vec<u8>> = bodies.collect();
    let echoed = Fixture::start().invoke_together(ECHO, bodies.clone());
    assert!(echoed.into_iter().eq(bodies.into_iter().map(Ok)));
}

#[test]
fn a_request_that_has_left_in_fewer_bytes_than_it_has_does_not_count_as_unsent() {
    let outcomes = Fixture::start().invoke_together(SWALLOW, vec![vec![7; 2_000]; SWALLOWED]);
    assert_eq!(outcomes, vec![Err(FailureKind::ConnectionLost); SWALLOWED]);
}
