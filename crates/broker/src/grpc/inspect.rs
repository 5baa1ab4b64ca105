//! Admin requests to a gRPC consumer through the remoting port: get its running info (307), and consume one message
//! (309).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use rocketmq_codec::body::SubscriptionData;
use rocketmq_codec::message::decode_record;
use rocketmq_codec::{Refusal, json, response_code};
use rocketmq_env::{Clock, sleep};
use serde::Serialize;

use super::channel::GrpcChannel;
use super::client::Client;
use super::outgoing::to_message;
use super::proto::{ClientType, Code, Command, PrintThreadStackTraceCommand, TelemetryCommand, VerifyMessageCommand};

/// Python responds to no command, and the tools wait for 5 s at least.
const STACK_TRACE_TIMEOUT: Duration = Duration::from_secs(3);
const VERIFY_TIMEOUT: Duration = Duration::from_secs(10);

/// `ConsumerRunningInfo.java`. A POP consumer has no queues of its own.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct RunningInfo {
    #[serde(skip_serializing_if = "Option::is_none")]
    jstack: Option<String>,
    mq_pop_table: BTreeMap<String, String>,
    mq_table: BTreeMap<String, String>,
    properties: BTreeMap<&'static str, String>,
    status_table: BTreeMap<String, String>,
    subscription_set: Vec<SubscriptionData>,
}

/// `ConsumeMessageDirectlyResult.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ConsumeResult {
    auto_commit: bool,
    consume_result: &'static str,
    order: bool,
    remark: String,
    spent_time_mills: u128,
}

/// The body of a remoting response.
type Pending = BoxFuture<'static, Result<Vec<u8>, Refusal>>;

impl GrpcChannel {
    pub(crate) fn running_info(&self, clock: Arc<dyn Clock>, with_stack: bool) -> Pending {
        let client = Arc::clone(&self.client);
        Box::pin(async move { Ok(client.running_info(&clock, with_stack).await) })
    }

    /// Runs the consumer's listener on a record.
    pub(crate) fn consume_directly(&self, clock: Arc<dyn Clock>, record: &[u8]) -> Pending {
        let (client, record) = (Arc::clone(&self.client), record.to_vec());
        Box::pin(async move { client.consume_directly(&clock, record).await })
    }
}

impl Client {
    async fn running_info(&self, clock: &Arc<dyn Clock>, with_stack: bool) -> Vec<u8> {
        let mut info = RunningInfo::default();
        {
            let state = self.state.lock();
            let agent = state.user_agent.clone().unwrap_or_default();
            info.subscription_set = state.subscriptions.values().cloned().collect();
            // mqadmin sends a message directly only to a consumer that is passive.
            let is_push = state.client_type == Some(ClientType::PushConsumer);
            info.properties = BTreeMap::from([
                ("PROP_CONSUME_TYPE", if is_push { "CONSUME_PASSIVELY" } else { "CONSUME_ACTIVELY" }.to_owned()),
                ("PROP_CLIENT_VERSION", agent.version),
                ("PROP_CONSUMER_START_TIMESTAMP", self.started_ms.to_string()),
                ("protocol", "GRPC_V2".to_owned()),
                ("platform", agent.platform),
                ("hostname", agent.hostname),
            ]);
        }
        let command = |nonce| Command::PrintThreadStackTraceCommand(PrintThreadStackTraceCommand { nonce });
        if with_stack
            && let Some(result) = self.ask(clock, STACK_TRACE_TIMEOUT, command).await
            && let Some(Command::ThreadStackTrace(trace)) = result.command
        {
            info.jstack = trace.thread_stack_trace;
        }
        json::to_vec(&info)
    }

    async fn consume_directly(&self, clock: &Arc<dyn Clock>, record: Vec<u8>) -> Result<Vec<u8>, Refusal> {
        let (buffer, began) = (Bytes::from(record), clock.uptime());
        let (record, _) = decode_record(&buffer, false).map_err(Refusal::system_error)?;
        let message = Some(to_message(&buffer, &record, &record.topic).map_err(Refusal::system_error)?);
        let command = |nonce| Command::VerifyMessageCommand(VerifyMessageCommand { nonce, message });
        let result = self.ask(clock, VERIFY_TIMEOUT, command).await.ok_or_else(|| {
            let remark = format!("the gRPC consumer {} did not respond; not every SDK does", self.key.id);
            Refusal::new(response_code::CONSUME_MSG_TIMEOUT, remark)
        })?;
        let status = result.status.unwrap_or_default();
        Ok(json::to_vec(&ConsumeResult {
            auto_commit: true,
            consume_result: match status.code() {
                Code::Ok => "CR_SUCCESS",
                Code::FailedToConsumeMessage => "CR_LATER",
                _ => "CR_RETURN_NULL",
            },
            order: false,
            remark: status.message,
            spent_time_mills: (clock.uptime() - began).as_millis(),
        }))
    }

    async fn ask(
        &self,
        clock: &Arc<dyn Clock>,
        timeout: Duration,
        command: impl FnOnce(String) -> Command,
    ) -> Option<TelemetryCommand> {
        let result = self.call(command)?;
        tokio::select! {
            result = result => result.ok(),
            () = sleep(clock, timeout) => None,
        }
    }
}
