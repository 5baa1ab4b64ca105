//! The listening socket of the metrics or gRPC server.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_broker_core::error::BrokerError;
use rocketmq_env::{Clock, explain_open, sleep};
use rocketmq_remoting::EventLoops;
use tokio::net::{TcpListener, TcpStream};

/// Pause after a failed accept, such as for too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct Listener {
    socket: TcpListener,
    /// With the port that was picked for port 0.
    pub(crate) address: SocketAddr,
}

impl Listener {
    /// Binds `address`, for a task on the first event loop.
    pub(crate) fn bind(address: SocketAddr, loops: &EventLoops) -> Result<Self, BrokerError> {
        let bind = || -> io::Result<Self> {
            let socket = std::net::TcpListener::bind(address).map_err(explain_open)?;
            socket.set_nonblocking(true)?;
            let _in_runtime = loops.first().enter();
            Ok(Self { address: socket.local_addr()?, socket: TcpListener::from_std(socket)? })
        };
        bind().map_err(|source| BrokerError::Bind { address, source })
    }

    pub(crate) async fn accept(&self, clock: &Arc<dyn Clock>) -> (TcpStream, SocketAddr) {
        loop {
            match self.socket.accept().await {
                Ok(accepted) => return accepted,
                Err(error) => tracing::debug!(address = %self.address, %error, "a connection was not accepted"),
            }
            sleep(clock, ACCEPT_PAUSE).await;
        }
    }
}
