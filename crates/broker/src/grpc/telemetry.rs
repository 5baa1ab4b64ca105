//! The Telemetry stream: a client sends its settings and gets the server's, and the server sends commands.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::stream;
use hyper::body::Incoming;
use prost::Message as _;
use rocketmq_auth::Actions;
use rocketmq_broker_core::meta::lite::{DEFAULT_QUOTA, LiteGroup};
use rocketmq_broker_core::names::LITE_TOPIC_MAX_LENGTH;
use rocketmq_broker_core::ops::clients::heartbeat::forget_producers;
use rocketmq_broker_core::ops::pop::MAX_MESSAGES;
use rocketmq_codec::body::{GroupRetryPolicyType, SubscriptionGroupConfig};
use tokio::sync::mpsc;
use tonic::Streaming;
use tonic::codec::BufferSettings;
use tonic_prost::ProstDecoder;

use super::channel::GrpcChannel;
use super::client::Client;
use super::context::Call;
use super::forward::presence;
use super::framing::{MAX_REQUEST_BYTES, Response, streaming};
use super::lite_groups::{check_group, find_or_create};
use super::membership::{MAX_TOPICS, register_client, touch};
use super::proto::{
    Code, Command, CustomizedBackoff, Duration, ExponentialBackoff, Language, Metric, PubSub, Publishing, Resource,
    RetryPolicy, Settings, Status, Strategy, Subscription, TelemetryCommand, name_of,
};
use super::receive::{MAX_WAIT, subscription_of};
use super::status::{Outcome, ensure};

/// Commands that may wait for a client to read them.
const MAX_QUEUED_COMMANDS: usize = 4_096;

/// One stream. The response's body drives it, so it ends when the client cancels it.
struct Telemetry {
    call: Call,
    requests: Streaming<TelemetryCommand>,
    commands: mpsc::Receiver<TelemetryCommand>,
    sender: mpsc::Sender<TelemetryCommand>,
    /// Known once the client has sent its settings.
    client: Option<Arc<Client>>,
    /// Why the stream ends after its next command.
    refusal: Option<tonic::Status>,
}

pub(super) fn open(call: Call, body: Incoming) -> Outcome<Response> {
    let decoder = ProstDecoder::new(BufferSettings::new(1_024, 1_024));
    let requests = Streaming::new_request(decoder, body, None, Some(MAX_REQUEST_BYTES));
    let (sender, commands) = mpsc::channel(MAX_QUEUED_COMMANDS);
    let telemetry = Telemetry { call, requests, commands, sender, client: None, refusal: None };
    Ok(streaming(stream::unfold(telemetry, |mut telemetry| async {
        Some((telemetry.next().await.transpose()?, telemetry))
    })))
}

impl Telemetry {
    /// The next command to the client; `None` at the end of the stream.
    async fn next(&mut self) -> Result<Option<TelemetryCommand>, tonic::Status> {
        if let Some(refusal) = self.refusal.take() {
            return Err(refusal);
        }
        let mut closing = self.call.grpc.closing.subscribe();
        loop {
            let request = tokio::select! {
                request = self.requests.message() => request?,
                Some(command) = self.commands.recv() => {
                    self.dequeued(&command);
                    return Ok(Some(command));
                }
                _ = closing.wait_for(|closing| *closing) => None,
            };
            let Some(request) = request else { return Ok(None) };
            let nonce = match request.command {
                Some(Command::Settings(settings)) if settings.pub_sub.is_none() => {
                    return Err(tonic::Status::invalid_argument("the settings have no publishing or subscription"));
                }
                Some(Command::Settings(settings)) => {
                    let is_first = self.client.is_none();
                    // Python ignores settings that come without the status OK.
                    let (status, command) = match self.apply(settings) {
                        Ok(settings) => (Status::ok(), Some(Command::Settings(settings))),
                        Err(status) => {
                            // Go's start waits for settings or for the end. A client that has started still needs its stream.
                            self.refusal = is_first.then(|| end_of_stream(&status));
                            (status, None)
                        }
                    };
                    return Ok(Some(TelemetryCommand { status: Some(status), command }));
                }
                Some(Command::ThreadStackTrace(ref trace)) => &trace.nonce,
                Some(Command::VerifyMessageResult(ref result)) => &result.nonce,
                _ => continue,
            };
            if let Some(caller) = self.client.as_ref().and_then(|client| client.state.lock().pending.remove(nonce)) {
                // The caller may have timed out.
                drop(caller.send(request));
            }
        }
    }

    fn dequeued(&self, command: &TelemetryCommand) {
        if let Some(client) = &self.client {
            client.queued_bytes.fetch_sub(command.encoded_len(), Ordering::Relaxed);
        }
    }

    /// Registers a client by its settings, and returns them with the server's part filled in.
    fn apply(&mut self, mut settings: Box<Settings>) -> Outcome<Box<Settings>> {
        let call = &self.call;
        let is_lite = settings.client_type().is_lite();
        let language = settings.user_agent.as_ref().map(|agent| agent.language());
        let (client, backoff) = match &mut settings.pub_sub {
            Some(PubSub::Publishing(publishing)) => join_as_producer(call, publishing)?,
            Some(PubSub::Subscription(subscription)) => join_as_consumer(call, subscription, language, is_lite)?,
            None => return Ok(settings),
        };
        if self.client.as_ref().is_some_and(|known| !Arc::ptr_eq(known, &client)) {
            self.detach();
        }
        {
            let mut state = client.state.lock();
            (state.telemetry, state.user_agent) = (Some(self.sender.clone()), settings.user_agent.clone());
            (state.client_type, state.settings) = (Some(settings.client_type()), Some(settings.clone()));
            state.mirrors.clear();
        }
        unless_over_quota(register_client(&self.call, self.client.insert(Arc::clone(&client))))?;
        presence::announce(&self.call, client, None);
        (settings.backoff_policy, settings.metric) = (Some(backoff), Some(Metric::default()));
        Ok(settings)
    }

    /// Stops taking the client's commands, unless a newer stream has taken over already.
    fn detach(&mut self) {
        let Some(client) = self.client.clone() else { return };
        let own = client.state.lock().telemetry.take_if(|latest| latest.same_channel(&self.sender));
        if own.is_some() {
            client.state.lock().mirrors.clear();
            forget_producers(&self.call.grpc.core, &GrpcChannel::anonymous(&client));
        }
        while let Ok(command) = self.commands.try_recv() {
            self.dequeued(&command);
        }
    }
}

impl Drop for Telemetry {
    fn drop(&mut self) {
        self.commands.close();
        self.detach();
    }
}

fn end_of_stream(refusal: &Status) -> tonic::Status {
    let code = match refusal.code() {
        Code::Unauthorized | Code::Forbidden => tonic::Code::PermissionDenied,
        _ => tonic::Code::FailedPrecondition,
    };
    tonic::Status::new(code, &*refusal.message)
}

/// Java's SDK hides the status of refused settings, and shows that of the receive which follows.
fn unless_over_quota<T: Default>(outcome: Outcome<T>) -> Outcome<T> {
    outcome.or_else(|status| if status.is_of_quota() { Ok(T::default()) } else { Err(status) })
}

fn join_as_producer(call: &Call, publishing: &mut Publishing) -> Outcome<(Arc<Client>, RetryPolicy)> {
    ensure!(publishing.topics.len() <= MAX_TOPICS, BadRequest, "a client may have at most {MAX_TOPICS} topics");
    let name = |topic: &Resource| call.topic(&Some(topic.clone()), Actions::PUB).map(str::to_owned);
    let topics = publishing.topics.iter().map(name).collect::<Outcome<Vec<_>>>()?;
    let client = touch(call)?;
    {
        // Keep the topics that it has sent transactions to.
        let published = &mut client.state.lock().published_topics;
        if published.len() + topics.len() > 2 * MAX_TOPICS {
            published.clear();
        }
        published.extend(topics);
    }
    publishing.max_body_size = i32::try_from(call.grpc.core.max_message_bytes()).unwrap_or(i32::MAX);
    publishing.validate_message_type = true;
    Ok((client, RetryPolicy { max_attempts: 3, strategy: Some(exponential(10, 1_000, 2)) }))
}

fn join_as_consumer(
    call: &Call,
    subscription: &mut Subscription,
    language: Option<Language>,
    is_lite: bool,
) -> Outcome<(Arc<Client>, RetryPolicy)> {
    let core = &call.grpc.core;
    ensure!(
        subscription.subscriptions.len() <= MAX_TOPICS,
        BadRequest,
        "a client may have at most {MAX_TOPICS} topics"
    );
    let group = call.group(&subscription.group)?.to_owned();
    let mut subscriptions = BTreeMap::new();
    for entry in &subscription.subscriptions {
        let topic = call.topic(&entry.topic, Actions::SUB)?;
        // A receive reports an invalid filter to the application; here it would only make the client's start time out.
        if let Ok(parsed) = subscription_of(core, topic, entry.expression.as_ref()) {
            subscriptions.insert(topic.to_owned(), parsed.data.clone());
        }
    }
    // The same goes for a group that does not exist.
    let parent = subscription.subscriptions.first().map(|entry| name_of(&entry.topic));
    let config = unless_over_quota(find_or_create(call, &group, parent.filter(|_| is_lite)))?;
    config.iter().try_for_each(|config| check_group(config, is_lite, parent))?;
    // Another broker may have it. An SDK keeps the order of a name only in an orderly group.
    let unknown = || SubscriptionGroupConfig { consume_message_orderly: is_lite, ..Default::default() };
    let config = config.unwrap_or_else(|| Arc::new(unknown()));
    if is_lite {
        let quota = LiteGroup::of(&config).map_or(DEFAULT_QUOTA, |lite| lite.quota());
        subscription.lite_subscription_quota = Some(quota.try_into().unwrap_or(i32::MAX));
    }
    // Apache's proxy tells this to every consumer, and this package's client concludes from it that `suspend` works.
    subscription.max_lite_topic_size = Some(LITE_TOPIC_MAX_LENGTH as i32);
    let client = touch(call)?;
    {
        let mut state = client.state.lock();
        (state.group, state.subscriptions) = (Some(group), subscriptions);
    }
    subscription.fifo = Some(config.consume_message_orderly);
    subscription.receive_batch_size = Some(MAX_MESSAGES as i32);
    subscription.long_polling_timeout = Some(Duration::from_ms(MAX_WAIT.as_millis() as i64));
    let (max_attempts, strategy) = (config.retry_max_times.saturating_add(1), retry_strategy(&config, language));
    Ok((client, RetryPolicy { max_attempts, strategy: Some(strategy) }))
}

fn retry_strategy(group: &SubscriptionGroupConfig, language: Option<Language>) -> Strategy {
    let policy = &group.group_retry_policy;
    if policy.policy_type != Some(GroupRetryPolicyType::Exponential) {
        let delays = policy.customized_retry_policy.clone().filter(|custom| !custom.next.is_empty());
        return customized(delays.unwrap_or_default().next.into_iter());
    }
    let policy = policy.exponential_retry_policy.clone().unwrap_or_default();
    if language != Some(Language::Python) {
        return exponential(policy.initial, policy.max, policy.multiplier);
    }
    // Python knows only lists of delays.
    let delays = std::iter::successors(Some(policy.initial), |delay| Some(delay.saturating_mul(policy.multiplier)));
    customized(delays.map(|delay| delay.min(policy.max)).take(32))
}

fn exponential(initial_ms: i64, max_ms: i64, multiplier: i64) -> Strategy {
    let (initial, max) = (Some(Duration::from_ms(initial_ms)), Some(Duration::from_ms(max_ms)));
    Strategy::ExponentialBackoff(ExponentialBackoff { initial, max, multiplier: multiplier as f32 })
}

fn customized(delays_ms: impl Iterator<Item = i64>) -> Strategy {
    Strategy::CustomizedBackoff(CustomizedBackoff { next: delays_ms.map(Duration::from_ms).collect() })
}
