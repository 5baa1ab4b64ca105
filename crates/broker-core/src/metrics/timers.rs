//! The timer messages that are due next.

use rocketmq_auth::{Actions, Resource};
use rocketmq_codec::Refusal;
use serde::Serialize;

use crate::clients::channel::ClientChannel;
use crate::context::Core;
use crate::error::store_error;
use crate::limits;
use crate::names;
use crate::services::timer::{Selection, Timers};

/// The most messages of one response.
const MAX_COUNT: usize = 1_000;

/// The positions of timer messages, by the slot in which they are due, and then as they were stored. It has nothing of
/// their content, which needs further permissions.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct NextTimers {
    timers: Vec<NextTimer>,
    /// An earlier one may be missing.
    is_partial: bool,
    /// Whether a further page follows.
    has_more: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
struct NextTimer {
    queue_offset: i64,
    due_at: i64,
}

/// Which timer messages to list.
#[derive(Debug)]
pub struct TimerListing<'a> {
    /// Only those for the topics whose names contain this, in any case.
    pub search: &'a str,
    /// Only those with this key or id.
    pub key: Option<&'a str>,
    /// Only those after the message with this `TIMER_OUT_MS` and this position in the commit log.
    pub after: (i64, i64),
    /// At most 1,000.
    pub count: usize,
}

/// A page of the messages that wait. Blocks.
pub fn next(core: &Core, channel: &dyn ClientChannel, listing: &TimerListing<'_>) -> Result<NextTimers, Refusal> {
    let &TimerListing { search, key, after, count } = listing;
    limits::check(count, MAX_COUNT, "timer messages in one list")?;
    // Which keys the messages have is part of their content.
    if key.is_some() {
        channel.authorize(Resource::topic(names::TIMER_TOPIC), Actions::GET)?;
    }
    let Some(timers) = &core.timers else { return Ok(NextTimers::default()) };
    let search = search.to_lowercase();
    let is_wanted = |topic: &str| topic.to_lowercase().contains(&search);
    let selection = Selection { is_wanted: &is_wanted, key, after, count: count + 1 };
    let (found, is_partial) = Timers::upcoming(timers, &core.writer, &selection).map_err(store_error)?;
    let timers =
        found.iter().take(count).map(|each| NextTimer { queue_offset: each.queue_offset, due_at: each.due_ms });
    Ok(NextTimers { timers: timers.collect(), is_partial, has_more: found.len() > count })
}
