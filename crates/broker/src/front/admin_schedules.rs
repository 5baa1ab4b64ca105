//! Recurring schedules: 21042 to 21046. Apache's broker has none.

use rocketmq_broker_core::{metrics, ops};
use rocketmq_codec::Refusal;
use rocketmq_remoting::reply::{Handled, field, json_body, succeed_with_json};
use serde::Serialize;

use super::context::Call;
use super::deferred::respond_when_written;

/// The response to both queries.
#[derive(Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct Schedules {
    schedules: Vec<metrics::schedules::ScheduleView>,
}

pub(super) fn set_schedule(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let names = (field(request, "name")?, field(request, "topic")?);
    let keeps_broker = request.ext.get("keepBroker") == Some("true");
    ops::schedules::set(core, names, json_body(request)?, keeps_broker, respond_when_written(connection, request))
}

pub(super) fn get_schedule(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let schedules = metrics::schedules::get(core, field(request, "name")?)?.into_iter().collect();
    succeed_with_json(request, out, &Schedules { schedules })
}

pub(super) fn list_schedules(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &Schedules { schedules: metrics::schedules::list(core)? })
}

pub(super) fn pause_schedule(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let is_paused = field(request, "paused")?.parse().map_err(Refusal::system_error)?;
    ops::schedules::set_paused(core, field(request, "name")?, is_paused, respond_when_written(connection, request))
}

pub(super) fn delete_schedule(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    ops::schedules::delete(core, field(request, "name")?, respond_when_written(connection, request))
}
