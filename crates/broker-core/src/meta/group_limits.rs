//! The attributes that limit the pops of a whole group. Apache's broker has neither.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use rocketmq_codec::excerpt;
use serde::Serialize;

pub(super) const MAX_IN_FLIGHT: &str = "limit.inflight";
pub(super) const RATE: &str = "limit.rate";

const IN_FLIGHT_RANGE: RangeInclusive<usize> = 1..=1_000_000;
/// The lowest is about one message a day.
const RATE_RANGE: RangeInclusive<f64> = 0.000_01..=1_000_000.0;

/// The limits of a group on one broker. At least one is set.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(optional_fields))]
pub(crate) struct GroupLimits {
    /// Messages that its consumers may hold at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_in_flight: Option<usize>,
    /// Deliveries a second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate_limit: Option<f64>,
}

impl GroupLimits {
    /// `None` for a group without limits.
    pub(crate) fn of(attributes: &BTreeMap<String, String>) -> Option<Self> {
        let max_in_flight = attributes.get(MAX_IN_FLIGHT).and_then(|value| parse_in_flight(value).ok());
        let rate_limit = attributes.get(RATE).and_then(|value| parse_rate(value).ok());
        (max_in_flight.is_some() || rate_limit.is_some()).then_some(Self { max_in_flight, rate_limit })
    }
}

pub(super) fn parse_in_flight(value: &str) -> Result<usize, String> {
    value.parse().ok().filter(|count| IN_FLIGHT_RANGE.contains(count)).ok_or_else(|| {
        let (least, most) = IN_FLIGHT_RANGE.into_inner();
        format!("{MAX_IN_FLIGHT} must be a whole number from {least} to {most}, not {value:?}", value = excerpt(value))
    })
}

pub(super) fn parse_rate(value: &str) -> Result<f64, String> {
    value.parse().ok().filter(|rate| RATE_RANGE.contains(rate)).ok_or_else(|| {
        let (least, most) = RATE_RANGE.into_inner();
        format!("{RATE} must be from {least} to {most} messages a second, not {value:?}", value = excerpt(value))
    })
}
