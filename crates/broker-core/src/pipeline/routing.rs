//! Which queue a message waits in until it is due (`broker/util/HookUtils.java#handleScheduleMessage`).

use std::num::ParseIntError;

use rocketmq_codec::message::properties;
use rocketmq_codec::message::properties::name;
use rocketmq_codec::{Refusal, response_code};

use super::writer::Writer;
use crate::config::BrokerConfig;
use crate::message::destination::set_destination;
use crate::message::parsed_properties::ParsedProperties;
use crate::names;

/// The queue in which a message for `topic` waits, with its properties changed for that; `None` if it is delivered at once.
pub(crate) fn waiting_queue(
    writer: &Writer,
    parsed: &ParsedProperties,
    topic: &str,
    queue_id: i32,
    properties: &mut String,
) -> Result<Option<(&'static str, i32)>, Refusal> {
    if parsed.delay_level <= 0 {
        let is_timed = parsed.is_timer && !parsed.has_waited;
        return if is_timed { timer_queue(writer, topic, queue_id, properties) } else { Ok(None) };
    }
    let levels = (1..=parsed.delay_level).zip(&writer.store.config().message_delay_levels);
    let Some((level, _)) = levels.last().filter(|(_, delay)| !delay.is_zero()) else { return Ok(None) };
    for timer in [name::TIMER_DELIVER_MS, name::TIMER_DELAY_SEC, name::TIMER_DELAY_MS] {
        properties::remove(properties, timer);
    }
    if level < parsed.delay_level {
        properties::set(properties, name::DELAY, &level.to_string());
    }
    set_destination(properties, topic, queue_id);
    Ok(Some((names::RMQ_SYS_SCHEDULE_TOPIC, level - 1)))
}

/// The queue in which a message with a timer property waits, and its properties changed for that; `None` if its time has come
/// (`HookUtils#transformTimerMessage`).
fn timer_queue(
    writer: &Writer,
    topic: &str,
    queue_id: i32,
    properties: &mut String,
) -> Result<Option<(&'static str, i32)>, Refusal> {
    let config = writer.meta.config();
    if !config.timer_wheel_enable {
        let remark = "accurate timer message is not enabled, timerWheelEnable is false";
        return Err(Refusal::system_error(remark));
    }
    let now_ms = writer.clock.now_ms();
    let max_delay_ms = config.timer_max_delay_sec.saturating_mul(1_000);
    let illegal = || {
        let remark = format!(
            "timer message illegal, the delay time should not be bigger than the max delay {max_delay_ms}ms; or if set \
             del msg, the delay time should be bigger than the current time"
        );
        Refusal::new(response_code::MESSAGE_ILLEGAL, remark)
    };
    let deliver_ms = requested_ms(properties, now_ms).map_err(|_no_number| illegal())?;
    // A doubted clock may be ahead, so a delivery time that it has passed waits for the right time too.
    let may_be_ahead =
        || writer.record_times.doubted_clock().is_some() && requested_ms(properties, 0).is_ok_and(|ms| ms > 0);
    if deliver_ms <= now_ms && !may_be_ahead() {
        let is_recall = properties::get(properties, name::TIMER_DEL_UNIQKEY).is_some();
        return if is_recall { Err(illegal()) } else { Ok(None) };
    }
    if deliver_ms - now_ms > max_delay_ms {
        return Err(illegal());
    }
    let due_ms = slot_start_ms(&config, deliver_ms);
    if writer.congested_slots.lock().contains(&(due_ms / config.timer_precision_ms)) {
        let limit = config.timer_congest_num_each_slot;
        let remark = format!(
            "timer message is under flow control, more than {limit} are due at that time (timerCongestNumEachSlot)"
        );
        return Err(Refusal::system_error(remark));
    }
    properties::set(properties, name::TIMER_OUT_MS, &due_ms.to_string());
    set_destination(properties, topic, queue_id);
    Ok(Some((names::TIMER_TOPIC, 0)))
}

/// The start of the timer slot for a delivery time. Apache's broker delivers a slot when it has passed, so this is
/// earlier than that time.
pub(crate) fn slot_start_ms(config: &BrokerConfig, deliver_ms: i64) -> i64 {
    (deliver_ms - 1) / config.timer_precision_ms * config.timer_precision_ms
}

/// The requested delivery time of a message that arrived at `from_ms`, both in milliseconds since the epoch.
pub(crate) fn requested_ms(properties: &str, from_ms: i64) -> Result<i64, ParseIntError> {
    let names = [name::TIMER_DELAY_SEC, name::TIMER_DELAY_MS, name::TIMER_DELIVER_MS];
    match properties::get_each(properties, names) {
        [Some(seconds), ..] => seconds.parse::<i64>().map(|delay| from_ms.saturating_add(delay.saturating_mul(1_000))),
        [_, Some(millis), _] => millis.parse::<i64>().map(|delay| from_ms.saturating_add(delay)),
        [.., time] => time.unwrap_or_default().parse(),
    }
}
