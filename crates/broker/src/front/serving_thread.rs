//! Where a request is served: the values of the [table's](super::table) column `place`.

use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::lite::has_lite_topics;
use rocketmq_broker_core::ops::backlog::{has_archive, is_archived_at, is_topic_archived};
use rocketmq_broker_core::ops::lite::ack::is_lite_group;
use rocketmq_broker_core::ops::offload::Lane;
use rocketmq_codec::Command;

/// The lane of a request, or `None` for its event loop.
pub(super) type Place = fn(&Core, &Command<'_>) -> Option<Lane>;

/// A subscription with more bytes than this names many hundreds of lite topics.
const LARGE_BODY_BYTES: usize = 16 * 1024;

pub(super) const BACKLOGS: Place = |_, _| Some(Lane::Backlogs);
pub(super) const QUERIES: Place = |_, _| Some(Lane::Queries);
pub(super) const CHANGES: Place = |_, _| Some(Lane::Changes);
pub(super) const USERS: Place = |_, _| Some(Lane::Users);
pub(super) const COPIES: Place = |_, _| Some(Lane::Copies);
pub(super) const REPLICATION: Place = |_, _| Some(Lane::Replication);

/// The lane for reads of the archive, if the topic that it names has messages there.
fn by_topic(core: &Core, request: &Command<'_>) -> Option<Lane> {
    let topic = request.ext.get("topic")?;
    is_topic_archived(core, topic).then_some(Lane::Backlogs)
}

/// It reads messages of any age in the topic that it names.
pub(super) fn topic_query(core: &Core, request: &Command<'_>) -> Option<Lane> {
    Some(by_topic(core, request).unwrap_or(Lane::Queries))
}

/// It reads the record at the position that it names, and so may the check of its permissions.
pub(super) fn by_position(core: &Core, request: &Command<'_>) -> Option<Lane> {
    if !has_archive(core) {
        return None;
    }
    let position = request.ext.get("offset")?.parse().ok()?;
    is_archived_at(core, position).then_some(Lane::Backlogs)
}

/// It looks at every queue and every lite topic of a group.
pub(super) fn lag_query(core: &Core, _: &Command<'_>) -> Option<Lane> {
    Some(if has_archive(core) || has_lite_topics(core) { Lane::Backlogs } else { Lane::Queries })
}

/// A reset that searches the archive or all lite topics would keep the other changes waiting.
pub(super) fn reset(core: &Core, request: &Command<'_>) -> Option<Lane> {
    if request.ext.get("group").is_some_and(|group| is_lite_group(core, group)) {
        return Some(Lane::Backlogs);
    }
    Some(by_topic(core, request).unwrap_or(Lane::Changes))
}

pub(super) fn by_size(_: &Core, request: &Command<'_>) -> Option<Lane> {
    (request.body.len() > LARGE_BODY_BYTES).then_some(Lane::Messages)
}
