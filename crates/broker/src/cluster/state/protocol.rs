//! The requests for the state. They are requests for the list of users with the field [`PART`], which Apache's broker
//! ignores.

use std::time::Duration;

use rocketmq_broker_core::meta::cluster::Origin;
use rocketmq_codec::request_code::AUTH_LIST_USER;
use rocketmq_remoting::{Client, OwnedCommand};

use crate::cluster::calls::{Attempt, level_of, parsed, successful};
use crate::fields::Fields;

/// The field that asks for one of the parts below.
pub(crate) const PART: &str = "part";
/// The keeper's digests, in the fields [`USERS_DIGEST`] and [`SHARED_DIGEST`].
pub(super) const DIGESTS: &str = "mastersDigest";
/// The user `name`, or the page of users `after` a name with the `next` such name. They are encrypted.
pub(crate) const PAGE: &str = "mastersPage";
/// All of the state but the users.
pub(super) const SHARED: &str = "mastersSharedState";
/// Whether the node itself has the state with the given digests.
pub(super) const COMPARE: &str = "compare";

pub(super) const USERS_DIGEST: &str = "digest";
pub(super) const SHARED_DIGEST: &str = "sharedDigest";
/// In a request, the first replica group of the node that asks.
pub(super) const SET: &str = "set";
/// In a response, whether that is a further set which follows the keeper.
pub(super) const IS_MEMBER: &str = "isMember";
/// In the response to [`COMPARE`], whether the node has that state.
pub(super) const IS_CURRENT: &str = "isCurrent";
/// In the response to [`COMPARE`], the replica group whose state the node has.
pub(super) const KEEPER: &str = "keeper";
/// A server that does not know [`PART`] lists the users whose names contain this.
const NO_USER: (&str, &str) = ("filter", "\t");

/// Short, because a link that is cut delays the search for another by this long.
pub(super) const DIGEST_TIMEOUT: Duration = Duration::from_millis(750);
const PAGE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn timeout_of(part: &str) -> Duration {
    if part == DIGESTS { DIGEST_TIMEOUT } else { PAGE_TIMEOUT }
}

pub(super) async fn ask(
    client: &Client,
    address: &str,
    fields: &[(&str, &str)],
    timeout: Duration,
) -> Attempt<OwnedCommand> {
    successful(AUTH_LIST_USER, send(client, address, fields, timeout).await?)
}

/// As [`ask`], but a refusal is a response too.
pub(super) async fn send(
    client: &Client,
    address: &str,
    fields: &[(&str, &str)],
    timeout: Duration,
) -> Attempt<OwnedCommand> {
    let fields = [&[NO_USER], fields].concat();
    Ok(client.invoke(address, AUTH_LIST_USER, &Fields(&fields), &[], timeout).await?)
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
