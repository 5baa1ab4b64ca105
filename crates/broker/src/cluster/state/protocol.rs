//! The header fields of the operations that copy and compare the state, and how they are sent.

use std::time::Duration;

use rocketmq_broker_core::meta::cluster::Origin;
use rocketmq_codec::operation::Operation;
use rocketmq_remoting::{Client, OwnedCommand};

use crate::cluster::calls::{Attempt, level_of, parsed, successful};
use crate::fields::Fields;

pub(super) const USERS_DIGEST: &str = "digest";
pub(super) const SHARED_DIGEST: &str = "sharedDigest";
/// In a request, the first replica group of the node that asks.
pub(super) const SET: &str = "set";
/// In a response, whether that is an additional node set which follows the keeper.
pub(super) const IS_MEMBER: &str = "isMember";
/// In the response to a comparison, whether the node has that state.
pub(super) const IS_CURRENT: &str = "isCurrent";
/// In the response to a comparison, the replica group whose state the node has.
pub(super) const KEEPER: &str = "keeper";

/// Short, because a link that is cut delays the search for another by this long.
pub(super) const DIGEST_TIMEOUT: Duration = Duration::from_millis(750);
pub(super) const PAGE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn timeout_of(operation: Operation) -> Duration {
    if operation == Operation::GetStateDigests { DIGEST_TIMEOUT } else { PAGE_TIMEOUT }
}

pub(super) async fn ask(
    client: &Client,
    address: &str,
    operation: Operation,
    arguments: &[(&str, &str)],
    timeout: Duration,
) -> Attempt<OwnedCommand> {
    successful(operation.code(), send(client, address, operation, arguments, timeout).await?)
}

/// As [`ask`], but a refusal is a response too.
pub(super) async fn send(
    client: &Client,
    address: &str,
    operation: Operation,
    arguments: &[(&str, &str)],
    timeout: Duration,
) -> Attempt<OwnedCommand> {
    let fields = operation.fields(arguments);
    Ok(client.invoke(address, operation.code(), &Fields(&fields), &[], timeout).await?)
}

/// The master that a response comes from. Fails if that is Apache's broker, or too old.
pub(super) fn origin_of(response: &OwnedCommand) -> Attempt<Origin> {
    const NO_STATE: &str = "it does not pass on the cluster's state";
    level_of(response).ok_or(NO_STATE)?.check()?;
    Ok(Origin {
        cluster: parsed(response, "cluster").ok_or(NO_STATE)?,
        group: parsed(response, "group").ok_or(NO_STATE)?,
        epoch: parsed(response, "epoch").ok_or(NO_STATE)?,
    })
}

pub(super) fn is_member(response: &OwnedCommand) -> bool {
    parsed(response, IS_MEMBER) == Some(true)
}
