//! How a quota slows a client without delaying its responses.

use crate::{Command, FrameWriter};

const USER_FIELD: &str = "userWaitMs";
const TOPIC_FIELD: &str = "topicWaitMs";

/// For how many milliseconds a producer should send nothing more. A response leaves out a wait of 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Waits {
    /// To any topic of this broker.
    pub user_ms: u16,
    /// To the topic of the send.
    pub topic_ms: u16,
}

impl Waits {
    /// The longest wait.
    pub const MAX_MS: u16 = 2_000;

    /// Those of a response, no longer than [`MAX_MS`](Self::MAX_MS).
    pub fn of(response: &Command<'_>) -> Self {
        let [user_ms, topic_ms] = [USER_FIELD, TOPIC_FIELD].map(|field| {
            let stated = response.ext.get(field).and_then(|text| text.parse::<u64>().ok());
            stated.map_or(0, |ms| ms.min(Self::MAX_MS.into()) as u16)
        });
        Self { user_ms, topic_ms }
    }

    /// Adds them to a response.
    #[inline]
    pub fn write(self, frame: &mut FrameWriter<'_>) {
        for (field, ms) in [(USER_FIELD, self.user_ms), (TOPIC_FIELD, self.topic_ms)] {
            if ms > 0 {
                frame.ext_i32(field, ms.into());
            }
        }
    }
}
