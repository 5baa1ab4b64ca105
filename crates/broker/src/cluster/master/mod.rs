//! The replication port (`DefaultHAService`).

mod admit;
mod sender;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rocketmq_auth::{AuditKind, AuditLine};
use rocketmq_env::panics::contain_async;
use rocketmq_env::{Descriptor, reserved_files};
use rocketmq_log::with_causes;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

use super::node::{Node, Retry};
use admit::admit;
use sender::Sender;

/// Each has a buffer of one frame.
const MAX_CONNECTIONS: usize = 256;
/// A slave that cannot be served retries forever, so the same problem is reported only this often.
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// Accepts slaves until it is dropped.
pub(super) async fn serve_slaves(node: Arc<Node>, listener: TcpListener) {
    let (mut links, mut retry) = (JoinSet::new(), Retry::new(&node, "replication port", Duration::from_secs(1)));
    let mut recent: Vec<(String, Duration)> = Vec::new();
    // Those that have not shown that they are slaves, oldest first. They may borrow the store's descriptors, so the oldest yields.
    let mut strangers: VecDeque<(AbortHandle, Arc<AtomicBool>)> = VecDeque::new();
    let mut is_closing_one = false;
    loop {
        tokio::select! {
            accepted = listener.accept(), if links.len() < MAX_CONNECTIONS && !is_closing_one => match accepted {
                Ok((socket, peer)) => {
                    retry.succeeded();
                    let is_admitted = Arc::new(AtomicBool::new(false));
                    let link = serve(Arc::clone(&node), socket, peer, Arc::clone(&is_admitted));
                    strangers.retain(|(task, is_admitted)| !task.is_finished() && !is_admitted.load(Ordering::Relaxed));
                    strangers.push_back((links.spawn(async move { contain_async(pin!(link)).await.unwrap_or_else(Some) }), is_admitted));
                    is_closing_one = strangers.len() as u64 > (reserved_files() / 16).max(4);
                    strangers.drain(..usize::from(is_closing_one)).for_each(|(task, _)| task.abort());
                }
                Err(error) => retry.failed(error.into()).await,
            },
            Some(ended) = links.join_next() => {
                is_closing_one = false;
                let problem = ended.unwrap_or_else(|error| error.is_panic().then(|| error.to_string()));
                let now = node.core.connection_clock.uptime();
                recent.retain(|(_, at)| now - *at < REPEAT_AFTER);
                let is_new = |text: &String| recent.iter().all(|(reported, _)| reported != text);
                if let Some(text) = problem.filter(|text| recent.len() < MAX_CONNECTIONS && is_new(text)) {
                    recent.push((text.clone(), now));
                    node.warn(text);
                }
            }
        }
    }
}

/// Serves one connection, and returns the reason to report for its end.
async fn serve(node: Arc<Node>, socket: TcpStream, peer: SocketAddr, is_admitted: Arc<AtomicBool>) -> Option<String> {
    let _descriptor = Descriptor::of(&socket);
    let (stream, broker_id) = match node.in_time(admit(&node, socket, peer.ip())).await {
        Ok(admitted) => admitted,
        Err(cause) => {
            node.audit.record(AuditKind::Refusal, || {
                AuditLine::new("replicate", format!("refused the replication link from {peer}: {cause}"))
            });
            return None;
        }
    };
    is_admitted.store(true, Ordering::Relaxed);
    let link = async { node.in_time(Sender::open(&node, stream, peer, broker_id)).await?.run().await };
    let cause = with_causes(&*link.await.err()?);
    node.core.meta.is_master().then(|| format!("the link to the slave at {} ended: {cause}", peer.ip()))
}
