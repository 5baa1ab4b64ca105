//! How a change that cannot be made is refused.

use rocketmq_codec::{Refusal, response_code};

pub(crate) fn invalid(remark: String) -> Refusal {
    Refusal::new(response_code::INVALID_PARAMETER, remark)
}
