//! Who may copy the log.

use std::net::IpAddr;

use rocketmq_codec::{Command, frame_length};
use rocketmq_remoting::ByteStream;
use tokio::net::TcpStream;

use crate::cluster::calls::Attempt;
use crate::cluster::frames::{COMPRESSION_FIELD, GREETING, take};
use crate::cluster::node::Node;

const MAX_GREETING_BYTES: usize = 4096;

/// The connection of a slave that may copy, and the broker id in its greeting.
pub(super) async fn admit(node: &Node, socket: TcpStream, address: IpAddr) -> Attempt<(ByteStream, Option<i64>)> {
    let allowed = &node.config.allowed_addresses;
    let is_listed = node.config.lists(address);
    let authenticates = node.access.config().authentication_enabled;
    if !is_listed && !allowed.is_empty() && !authenticates {
        return Err("its address is not in haAllowedAddresses".into());
    }
    let needs_signature = authenticates && !is_listed;
    let mut stream = ByteStream::accept(socket, &node.admission, is_listed).await?;
    stream.fill(GREETING.len()).await?;
    let mut broker_id = None;
    if stream.input.starts_with(GREETING) {
        take(&mut stream, GREETING.len()).await?;
        let frame = loop {
            match frame_length(&stream.input, MAX_GREETING_BYTES)? {
                Some(length) => break take(&mut stream, length).await?,
                None => stream.exchange().await?,
            }
        };
        let greeting = Command::decode(&frame)?;
        let is_super = || {
            node.access
                .users()
                .authenticate(greeting.access_key(), |key| key.verify(&greeting))
                .is_ok_and(|user| user.is_super())
        };
        if needs_signature && !is_super() {
            return Err("it is no super user; all replicas need the same innerClientAuthenticationCredentials".into());
        }
        broker_id = Some(greeting.ext.get("brokerId").ok_or("its greeting has no brokerId")?.parse()?);
        if greeting.ext.get(COMPRESSION_FIELD) == Some("true") && node.core.meta.config().wire_compression {
            stream.start_compression();
        }
    } else if needs_signature {
        return Err("it did not authenticate; add Apache's slaves to haAllowedAddresses".into());
    }
    stream.trust();
    Ok((stream, broker_id))
}
