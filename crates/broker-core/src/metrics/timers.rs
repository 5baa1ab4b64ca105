//! The timer messages that are due next.

use rocketmq_codec::Refusal;
use serde::Serialize;

use crate::context::Core;
use crate::error::store_error;
use crate::limits;
use crate::services::timer::Timers;

/// The most messages of one response.
const MAX_COUNT: usize = 1_000;

/// The positions of timer messages, by due time. It has nothing of their content, which needs further permissions.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct NextTimers {
    timers: Vec<NextTimer>,
    /// An earlier one may be missing.
    is_partial: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
struct NextTimer {
    queue_offset: i64,
    due_at: i64,
}

/// The first `count` for the topics whose names contain `search`, in any case. Blocks.
pub fn next(core: &Core, search: &str, count: usize) -> Result<NextTimers, Refusal> {
    limits::check(count, MAX_COUNT, "timer messages in one list")?;
    let Some(timers) = &core.timers else { return Ok(NextTimers::default()) };
    let search = search.to_lowercase();
    let is_wanted = |topic: &str| topic.to_lowercase().contains(&search);
    let (found, is_partial) = Timers::upcoming(timers, &core.writer, &is_wanted, count).map_err(store_error)?;
    let timers = found.iter().map(|each| NextTimer { queue_offset: each.queue_offset, due_at: each.due_ms });
    Ok(NextTimers { timers: timers.collect(), is_partial })
}
