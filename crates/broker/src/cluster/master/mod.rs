//! The replication port (`DefaultHAService`).

mod admit;
mod sender;

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use rocketmq_auth::AuditKind;
use rocketmq_env::panics::contain_async;
use rocketmq_log::with_causes;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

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
    loop {
        tokio::select! {
            accepted = listener.accept(), if links.len() < MAX_CONNECTIONS => match accepted {
                Ok((socket, peer)) => {
                    retry.succeeded();
                    let link = serve(Arc::clone(&node), socket, peer);
                    links.spawn(async move { contain_async(pin!(link)).await.unwrap_or_else(Some) });
                }
                Err(error) => retry.failed(error.into()).await,
            },
            Some(ended) = links.join_next() => {
                let (problem, now) = (ended.unwrap_or_else(|panic| Some(panic.to_string())), node.core.connection_clock.uptime());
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
async fn serve(node: Arc<Node>, socket: TcpStream, peer: SocketAddr) -> Option<String> {
    let (stream, broker_id) = match node.in_time(admit(&node, socket, peer.ip())).await {
        Ok(admitted) => admitted,
        Err(cause) => {
            node.audit.record(AuditKind::Refusal, || format!("refused the replication link from {peer}: {cause}"));
            return None;
        }
    };
    let link = async { node.in_time(Sender::open(&node, stream, peer, broker_id)).await?.run().await };
    let cause = with_causes(&*link.await.err()?);
    node.core.meta.is_master().then(|| format!("the link to the slave at {} ended: {cause}", peer.ip()))
}
