//! The messages of `apache/rocketmq/v2/service.proto`.

use super::definition::*;
use super::enums::*;
use super::status::Status;
use super::time::{Duration, Timestamp};

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct QueryRouteRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    pub(crate) endpoints: Option<Endpoints>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct QueryRouteResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) status: Option<Status>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) message_queues: Vec<MessageQueue>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SendMessageRequest {
    #[prost(message, repeated, tag = "1")]
    pub(crate) messages: Vec<Message>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SendResultEntry {
    #[prost(message, optional, tag = "1")]
    pub(crate) status: Option<Status>,
    #[prost(string, tag = "2")]
    pub(crate) message_id: String,
    #[prost(string, tag = "3")]
    pub(crate) transaction_id: String,
    #[prost(int64, tag = "4")]
    pub(crate) offset: i64,
    #[prost(string, tag = "5")]
    pub(crate) recall_handle: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SendMessageResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) status: Option<Status>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) entries: Vec<SendResultEntry>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct QueryAssignmentRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    pub(crate) group: Option<Resource>,
    #[prost(message, optional, tag = "3")]
    pub(crate) endpoints: Option<Endpoints>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct QueryAssignmentResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) status: Option<Status>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) assignments: Vec<Assignment>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ReceiveMessageRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) group: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    pub(crate) message_queue: Option<MessageQueue>,
    #[prost(message, optional, tag = "3")]
    pub(crate) filter_expression: Option<FilterExpression>,
    #[prost(int32, tag = "4")]
    pub(crate) batch_size: i32,
    #[prost(message, optional, tag = "5")]
    pub(crate) invisible_duration: Option<Duration>,
    #[prost(bool, tag = "6")]
    pub(crate) auto_renew: bool,
    #[prost(message, optional, tag = "7")]
    pub(crate) long_polling_timeout: Option<Duration>,
    #[prost(string, optional, tag = "8")]
    pub(crate) attempt_id: Option<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ReceiveMessageResponse {
    #[prost(oneof = "Content", tags = "1, 2, 3")]
    pub(crate) content: Option<Content>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Content {
    #[prost(message, tag = "1")]
    Status(Status),
    #[prost(message, tag = "2")]
    Message(Box<Message>),
    #[prost(message, tag = "3")]
    DeliveryTimestamp(Timestamp),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct AckMessageEntry {
    #[prost(string, tag = "1")]
    pub(crate) message_id: String,
    #[prost(string, tag = "2")]
    pub(crate) receipt_handle: String,
    #[prost(string, optional, tag = "3")]
    pub(crate) lite_topic: Option<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct AckMessageRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) group: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    pub(crate) topic: Option<Resource>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) entries: Vec<AckMessageEntry>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct AckMessageResultEntry {
    #[prost(string, tag = "1")]
    pub(crate) message_id: String,
    #[prost(string, tag = "2")]
    pub(crate) receipt_handle: String,
    #[prost(message, optional, tag = "3")]
    pub(crate) status: Option<Status>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct AckMessageResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) status: Option<Status>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) entries: Vec<AckMessageResultEntry>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ForwardMessageToDeadLetterQueueRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) group: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    pub(crate) topic: Option<Resource>,
    #[prost(string, tag = "3")]
    pub(crate) receipt_handle: String,
    #[prost(string, tag = "4")]
    pub(crate) message_id: String,
    #[prost(int32, tag = "5")]
    pub(crate) delivery_attempt: i32,
    #[prost(int32, tag = "6")]
    pub(crate) max_delivery_attempts: i32,
    #[prost(string, optional, tag = "7")]
    pub(crate) lite_topic: Option<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct HeartbeatRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) group: Option<Resource>,
    #[prost(enumeration = "ClientType", tag = "2")]
    pub(crate) client_type: i32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct EndTransactionRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Resource>,
    #[prost(string, tag = "2")]
    pub(crate) message_id: String,
    #[prost(string, tag = "3")]
    pub(crate) transaction_id: String,
    #[prost(enumeration = "TransactionResolution", tag = "4")]
    pub(crate) resolution: i32,
    #[prost(enumeration = "TransactionSource", tag = "5")]
    pub(crate) source: i32,
    #[prost(string, tag = "6")]
    pub(crate) trace_context: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct PrintThreadStackTraceCommand {
    #[prost(string, tag = "1")]
    pub(crate) nonce: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ThreadStackTrace {
    #[prost(string, tag = "1")]
    pub(crate) nonce: String,
    #[prost(string, optional, tag = "2")]
    pub(crate) thread_stack_trace: Option<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct VerifyMessageCommand {
    #[prost(string, tag = "1")]
    pub(crate) nonce: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) message: Option<Message>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct VerifyMessageResult {
    #[prost(string, tag = "1")]
    pub(crate) nonce: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RecoverOrphanedTransactionCommand {
    #[prost(message, optional, tag = "1")]
    pub(crate) message: Option<Message>,
    #[prost(string, tag = "2")]
    pub(crate) transaction_id: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct TelemetryCommand {
    #[prost(message, optional, tag = "1")]
    pub(crate) status: Option<Status>,
    #[prost(oneof = "Command", tags = "2, 3, 4, 5, 6, 7, 9")]
    pub(crate) command: Option<Command>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Command {
    #[prost(message, tag = "2")]
    Settings(Box<Settings>),
    #[prost(message, tag = "3")]
    ThreadStackTrace(ThreadStackTrace),
    #[prost(message, tag = "4")]
    VerifyMessageResult(VerifyMessageResult),
    #[prost(message, tag = "5")]
    RecoverOrphanedTransactionCommand(RecoverOrphanedTransactionCommand),
    #[prost(message, tag = "6")]
    PrintThreadStackTraceCommand(PrintThreadStackTraceCommand),
    #[prost(message, tag = "7")]
    VerifyMessageCommand(VerifyMessageCommand),
    #[prost(message, tag = "9")]
    NotifyUnsubscribeLiteCommand(NotifyUnsubscribeLiteCommand),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct NotifyClientTerminationRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) group: Option<Resource>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ChangeInvisibleDurationRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) group: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    pub(crate) topic: Option<Resource>,
    #[prost(string, tag = "3")]
    pub(crate) receipt_handle: String,
    #[prost(message, optional, tag = "4")]
    pub(crate) invisible_duration: Option<Duration>,
    #[prost(string, tag = "5")]
    pub(crate) message_id: String,
    #[prost(string, optional, tag = "6")]
    pub(crate) lite_topic: Option<String>,
    #[prost(bool, optional, tag = "7")]
    pub(crate) suspend: Option<bool>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ChangeInvisibleDurationResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) status: Option<Status>,
    #[prost(string, tag = "2")]
    pub(crate) receipt_handle: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RecallMessageRequest {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Resource>,
    #[prost(string, tag = "2")]
    pub(crate) recall_handle: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RecallMessageResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) status: Option<Status>,
    #[prost(string, tag = "2")]
    pub(crate) message_id: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SyncLiteSubscriptionRequest {
    #[prost(enumeration = "LiteSubscriptionAction", tag = "1")]
    pub(crate) action: i32,
    #[prost(message, optional, tag = "2")]
    pub(crate) topic: Option<Resource>,
    #[prost(message, optional, tag = "3")]
    pub(crate) group: Option<Resource>,
    #[prost(string, repeated, tag = "4")]
    pub(crate) lite_topic_set: Vec<String>,
    #[prost(int64, optional, tag = "5")]
    pub(crate) version: Option<i64>,
    #[prost(message, optional, tag = "6")]
    pub(crate) offset_option: Option<OffsetOption>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct NotifyUnsubscribeLiteCommand {
    #[prost(string, tag = "1")]
    pub(crate) lite_topic: String,
}

impl Command {
    /// What pairs a command with its result.
    pub(crate) fn nonce(&mut self) -> Option<&mut String> {
        match self {
            Self::ThreadStackTrace(ThreadStackTrace { nonce, .. })
            | Self::VerifyMessageResult(VerifyMessageResult { nonce })
            | Self::PrintThreadStackTraceCommand(PrintThreadStackTraceCommand { nonce })
            | Self::VerifyMessageCommand(VerifyMessageCommand { nonce, .. }) => Some(nonce),
            Self::Settings(_) | Self::RecoverOrphanedTransactionCommand(_) | Self::NotifyUnsubscribeLiteCommand(_) => {
                None
            }
        }
    }

    pub(crate) fn with_nonce(mut self, nonce: String) -> Self {
        if let Some(own) = self.nonce() {
            *own = nonce;
        }
        self
    }
}
