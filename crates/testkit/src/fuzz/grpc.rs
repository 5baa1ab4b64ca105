//! gRPC requests, sent to a broker in this process so that its handlers are fuzzed with its decoders.

use std::cell::RefCell;
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use h2::client::SendRequest;
use hyper::Request;
use rocketmq_broker::{Broker, BrokerConfigFile};
use rocketmq_env::{Clocks, FaultFs, SystemClock};
use rocketmq_remoting::EventLoops;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};

const METHODS: [&str; 12] = [
    "SendMessage",
    "ReceiveMessage",
    "AckMessage",
    "ChangeInvisibleDuration",
    "ForwardMessageToDeadLetterQueue",
    "EndTransaction",
    "RecallMessage",
    "QueryRoute",
    "QueryAssignment",
    "Heartbeat",
    "NotifyClientTermination",
    "Telemetry",
];
const SETTINGS: &str = "listenPort=0\ngrpcPort=0\nstorePathRootDir=/store\nmappedFileSizeCommitLog=1048576\n\
    mappedFileSizeConsumeQueue=2000\nmessageIndexEnable=false\nmappedFileSizeTimerLog=1048576\nenablePropertyFilter=true";
/// Inputs build on the topics and messages of earlier ones, but the disk is in memory.
const CALLS_PER_BROKER: usize = 5_000;

struct Server {
    runtime: Runtime,
    connection: SendRequest<Bytes>,
    calls: usize,
    broker: Broker,
    _loops: Arc<EventLoops>,
}

impl Server {
    fn start() -> Self {
        let (config, loops) = (BrokerConfigFile::parse(SETTINGS).unwrap().config, EventLoops::new(1, "fuzz").unwrap());
        let broker =
            Broker::start(config, &loops, FaultFs::new().process(), Clocks::same(Arc::new(SystemClock::new())))
                .unwrap();
        let runtime = Builder::new_current_thread().enable_io().build().unwrap();
        let (connection, driver) = runtime.block_on(async {
            let socket = TcpStream::connect(broker.grpc_addr().unwrap()).await.unwrap();
            socket.set_nodelay(true).unwrap();
            h2::client::handshake(socket).await.unwrap()
        });
        runtime.spawn(driver);
        Self { runtime, connection, calls: 0, broker, _loops: loops }
    }

    fn stop(self) {
        self.runtime.block_on(self.broker.shutdown()).unwrap();
    }
}

/// The first byte selects the method, and the rest is its message. Every call must end with a status.
pub fn grpc(bytes: &[u8]) {
    thread_local!(static SERVER: RefCell<Option<Server>> = const { RefCell::new(None) });
    let Some((method, message)) = bytes.split_first() else { return };
    let mut server = SERVER.take().unwrap_or_else(Server::start);
    server.runtime.block_on(call(server.connection.clone(), METHODS[usize::from(*method) % METHODS.len()], message));
    server.calls += 1;
    if server.calls < CALLS_PER_BROKER { SERVER.set(Some(server)) } else { server.stop() }
}

async fn call(connection: SendRequest<Bytes>, method: &str, message: &[u8]) {
    let request = Request::post(format!("http://broker/apache.rocketmq.v2.MessagingService/{method}"))
        .header("content-type", "application/grpc")
        .header("x-mq-client-id", "fuzz")
        // Ends a receive at once.
        .header("grpc-timeout", "0n");
    let mut framed = vec![0];
    framed.put_u32(message.len() as u32);
    framed.put_slice(message);
    let (response, mut stream) =
        connection.ready().await.unwrap().send_request(request.body(()).unwrap(), false).unwrap();
    stream.send_data(framed.into(), true).unwrap();
    let (head, mut body) = response.await.unwrap().into_parts();
    while let Some(data) = body.data().await {
        body.flow_control().release_capacity(data.unwrap().len()).unwrap();
    }
    let trailers = body.trailers().await.unwrap().unwrap_or(head.headers);
    assert!(trailers.contains_key("grpc-status"), "{method} has no status");
}
