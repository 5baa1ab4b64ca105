//! `google.protobuf.Duration` and `Timestamp`, and their conversion to the broker's milliseconds.

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Duration {
    #[prost(int64, tag = "1")]
    pub(crate) seconds: i64,
    #[prost(int32, tag = "2")]
    pub(crate) nanos: i32,
}

/// The time since the epoch: it has the same fields.
pub(crate) type Timestamp = Duration;

impl Duration {
    pub(crate) fn from_ms(ms: i64) -> Self {
        Self { seconds: ms.div_euclid(1_000), nanos: ms.rem_euclid(1_000) as i32 * 1_000_000 }
    }

    pub(crate) fn ms(self) -> i64 {
        self.seconds.saturating_mul(1_000).saturating_add(i64::from(self.nanos / 1_000_000))
    }
}
