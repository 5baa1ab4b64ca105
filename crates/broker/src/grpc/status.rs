//! The protocol's statuses. They travel in the response, under the gRPC status OK.

use rocketmq_codec::{Cause, Refusal, response_code};

use super::proto::{Code, Status, StatusResponse};

/// A result whose error is ready to be sent.
pub(super) type Outcome<T> = Result<T, Status>;

impl Status {
    pub(super) fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code: code.into(), message: rocketmq_codec::with_excerpts(message.into()), cause: None }
    }

    pub(super) fn ok() -> Self {
        Self::new(Code::Ok, "OK")
    }

    /// Whether a quota has refused the call.
    pub(super) fn is_of_quota(&self) -> bool {
        self.cause == Some(Cause::Quota)
    }

    /// The status of a request with several entries: theirs if they agree.
    pub(super) fn of_entries<'a>(entries: impl Iterator<Item = &'a Option<Self>>) -> Self {
        let mut statuses = entries.flatten();
        let first = statuses.next().cloned().unwrap_or_else(Self::ok);
        if statuses.all(|status| status.code == first.code) {
            return first;
        }
        Self::new(Code::MultipleResults, "the entries have different results")
    }
}

impl StatusResponse {
    pub(super) fn ok() -> Self {
        Self { status: Some(Status::ok()) }
    }
}

impl From<Refusal> for Status {
    fn from(Refusal { code, remark, cause, .. }: Refusal) -> Self {
        use response_code::*;
        let mapped = match code {
            SYSTEM_BUSY | POLLING_FULL | FLOW_CONTROL => Code::TooManyRequests,
            REQUEST_CODE_NOT_SUPPORTED => Code::NotImplemented,
            TOPIC_NOT_EXIST => Code::TopicNotFound,
            SUBSCRIPTION_GROUP_NOT_EXIST => Code::ConsumerGroupNotFound,
            SUBSCRIPTION_PARSE_FAILED => Code::IllegalFilterExpression,
            FLUSH_DISK_TIMEOUT => Code::MasterPersistenceTimeout,
            FLUSH_SLAVE_TIMEOUT => Code::SlavePersistenceTimeout,
            SLAVE_NOT_AVAILABLE => Code::HaNotAvailable,
            LMQ_QUOTA_EXCEEDED => Code::LiteTopicQuotaExceeded,
            LITE_SUBSCRIPTION_QUOTA_EXCEEDED => Code::LiteSubscriptionQuotaExceeded,
            NO_PERMISSION => Code::Forbidden,
            MESSAGE_ILLEGAL | INVALID_PARAMETER | ILLEGAL_OPERATION => Code::BadRequest,
            _ => Code::InternalServerError,
        };
        // Timeouts of the disk and of slaves come without a remark.
        let message = if remark.is_empty() { name(code).unwrap_or_default().to_owned() } else { remark };
        Self { cause, ..Self::new(mapped, message) }
    }
}

/// Fails with a status unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $code:ident, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::grpc::proto::Status::new($crate::grpc::proto::Code::$code, format!($($message)+)));
        }
    };
}
pub(super) use ensure;
