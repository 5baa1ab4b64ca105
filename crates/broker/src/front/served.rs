//! How a request counts in the metrics.

use rocketmq_broker_core::ops::traffic::{ResponseMode, Served};
use rocketmq_codec::{Command, request_code, response_code};
use rocketmq_remoting::reply::Handled;

/// Classifies a handled request by its result and response. A held pull or pop is counted when it gets its response.
pub(super) fn served(request: &Command<'_>, handled: &Handled, answer: &[u8]) -> Option<Served> {
    let is_pull = matches!(
        request.code,
        request_code::PULL_MESSAGE | request_code::LITE_PULL_MESSAGE | request_code::POP_MESSAGE
    );
    let code = match handled {
        Err(refusal) => refusal.code,
        // Its handler has counted each entry.
        Ok(()) if request.code == request_code::SEND_MESSAGES => return None,
        Ok(()) if is_pull && answer.is_empty() => return None,
        // Other requests that wrote nothing get their response after a disk write or a client's response.
        Ok(()) => Command::decode(answer).map_or(response_code::SUCCESS, |answer| answer.code),
    };
    Some((request.code, code, if request.is_oneway() { ResponseMode::Oneway } else { ResponseMode::AtOnce }))
}
