//! Events for the operator. Each is logged through `tracing` and passed to the application's listener.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use rocketmq_auth::{AuditKind, AuditLine};

/// Maximum number of files or topics listed in an event.
const SHOWN_ITEMS: usize = 10;

/// Something that the operator should know and that no response reports.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum BrokerEvent {
    /// A line of the audit log.
    Audit {
        /// What it reports.
        kind: AuditKind,
        /// Who, from where, and what.
        line: AuditLine,
    },
    /// A name server accepted the first registration, or one after a failure.
    Registered {
        /// Which name server.
        namesrv_addr: String,
    },
    /// Registration with a name server failed. It is retried.
    RegistrationFailed {
        /// Which name server.
        namesrv_addr: String,
        /// Why.
        cause: String,
    },
    /// A configuration file was unusable at startup, so its `.bak` was loaded. The latest changes may be missing.
    PreviousVersionLoaded {
        /// Which file under `config/`.
        file: &'static str,
        /// What is wrong with it.
        cause: String,
    },
    /// A configuration file could not be written. Its contents stay in memory and the write is retried until it
    /// succeeds.
    PersistFailed {
        /// Which file under `config/`.
        file: &'static str,
        /// Why.
        cause: String,
    },
    /// A configuration file that could not be written is up to date again.
    Persisted {
        /// Which file under `config/`.
        file: &'static str,
    },
    /// An update requested fewer queues than a topic has. It keeps them, because they may hold messages.
    QueuesKept {
        /// Which topic.
        topic: String,
        /// How many queues were requested.
        requested: i32,
    },
    /// The store refused a write: the disk is full or broken. Sends get SERVICE_NOT_AVAILABLE.
    StoreFailed {
        /// Why.
        cause: String,
    },
    /// Apache's broker left messages waiting in the directory that this one does not deliver. Reported at startup.
    LeftOver {
        /// What they wait for.
        what: &'static str,
        /// Where they are.
        topic: &'static str,
        /// How many there are at most.
        count: i64,
    },
    /// Queues have messages, but their topics are missing or have fewer queues to read. Reported at startup.
    MessagesUnreachable {
        /// Each topic with the number of queues that it needs.
        topics: Vec<(String, i32)>,
    },
    /// Oneway requests were rejected, which no response can report to their senders. The first is reported immediately,
    /// later ones with the next count.
    OnewaysRefused {
        /// Their topic; empty if they had none.
        topic: String,
        /// Why.
        cause: String,
        /// How many since the last event with this topic and cause.
        count: u64,
    },
    /// The broker cannot listen on its port minus 2, which clients up to 4.5.0 send to by default.
    VipPortNotListenedOn {
        /// Where it would be.
        address: SocketAddr,
        /// Why not.
        cause: String,
    },
    /// New connections are refused.
    ConnectionsRefused {
        /// Why, and what to do.
        cause: String,
    },
    /// New connections are accepted again.
    ConnectionsResumed,
    /// Acknowledged messages that were waiting for a delay, timer, retry or transaction will not be delivered.
    MessagesDropped {
        /// Their destination, or the system topic they waited in if that is unknown.
        topic: String,
        /// How many.
        count: u64,
        /// Why.
        cause: String,
    },
    /// Connected producers have answered no transaction check for minutes. Their transactions stay open.
    ChecksUnanswered {
        /// Which producer group.
        group: String,
        /// The topic of the transactions.
        topic: String,
    },
    /// Transactions have been open for an hour. They stay open.
    TransactionsOverdue {
        /// Which producer group.
        group: String,
        /// The topic of the transactions.
        topic: String,
    },
    /// Retention or a purge dropped messages before a group consumed them.
    MessagesExpired {
        /// Which topic.
        topic: String,
        /// Which group.
        group: String,
        /// How many, in one queue.
        count: i64,
    },
    /// A file of the store is damaged. A good copy is being looked for.
    DamageFound {
        /// Where, and which messages.
        place: String,
    },
    /// No good copy was found of something that is damaged, so readers pass it.
    DamageNotRepaired {
        /// What, and which messages.
        text: String,
    },
    /// A group has passed damaged messages.
    MessagesDamaged {
        /// Which topic.
        topic: String,
        /// Which group.
        group: String,
        /// Which queue.
        queue_id: i32,
        /// Which offsets.
        offsets: std::ops::Range<i64>,
    },
    /// Lite topics expired with messages that a group had not consumed.
    LiteTopicsExpired {
        /// Their parent.
        topic: String,
        /// Which group.
        group: String,
        /// How many messages.
        count: i64,
    },
    /// Messages were removed before their retention had ended.
    MessagesRemoved {
        /// Which topic.
        topic: String,
        /// How many.
        count: i64,
        /// Why, and what to do.
        cause: String,
    },
    /// A stored attribute asks for a retention and has no effect. Reported at startup.
    RetentionIgnored {
        /// Which topic.
        topic: String,
        /// As `name=value`.
        attribute: String,
    },
    /// A background service fails, panicked or hangs. What failed is retried every second.
    ServiceStalled {
        /// Which service.
        service: &'static str,
        /// Why.
        cause: String,
    },
    /// A stalled service works again.
    ServiceRecovered {
        /// Which service.
        service: &'static str,
    },
    /// State on disk did not match the commit log and was corrected.
    Repaired {
        /// Which files.
        files: &'static str,
        /// What was wrong and what was done.
        cause: String,
    },
    /// The role, the in-sync set or a replication link has changed.
    ReplicationChanged {
        /// What has changed.
        text: String,
    },
    /// A replica was refused, lost or truncated, or lacks old messages.
    ReplicationProblem {
        /// What happened, and what to do.
        text: String,
    },
    /// The store's directories contain foreign files, which are ignored.
    StrayFiles {
        /// Which.
        files: Vec<PathBuf>,
    },
    /// A connection was closed because of what it sent.
    ConnectionRefused {
        /// The other end.
        peer: String,
        /// Why.
        cause: String,
    },
}

impl fmt::Display for BrokerEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Audit { line, .. } => f.write_str(&line.text),
            Self::Registered { namesrv_addr } => write!(f, "registered at name server {namesrv_addr}"),
            Self::RegistrationFailed { namesrv_addr, cause } => {
                write!(f, "not registered at name server {namesrv_addr}: {cause}")
            }
            Self::PreviousVersionLoaded { file, cause } => write!(
                f,
                "config/{file} cannot be used ({cause}): started from {file}.bak, which may lack what was changed last; a damaged \
                 file is kept as {file}.damaged"
            ),
            Self::PersistFailed { file, cause } => {
                write!(f, "config/{file} cannot be written: {cause}; the broker retries until you fix the cause")
            }
            Self::Persisted { file } => write!(f, "config/{file} can be written again, and no change was lost"),
            Self::QueuesKept { topic, requested } => write!(
                f,
                "topic {topic} keeps its queues though {requested} were asked for, because they have messages: lower the number of \
                 write queues first (mqadmin updateTopic -w), and that of read queues once the removed queues are empty"
            ),
            Self::StoreFailed { cause } => write!(f, "the store refuses writes: {cause}"),
            Self::LeftOver { what, topic, count } => write!(
                f,
                "{what}, up to {count} in {topic}, are not delivered by this broker: to deliver them, start Apache's broker on this \
                 directory before their files expire"
            ),
            Self::MessagesUnreachable { topics } => {
                let needs = |(topic, count): &(String, i32)| format!("{topic} needs {count}");
                let shown: Vec<_> = topics.iter().take(SHOWN_ITEMS).map(needs).collect();
                let more = if topics.len() > SHOWN_ITEMS { ", ..." } else { "" };
                write!(
                    f,
                    "no client can read some stored messages, because their topics are missing or have too few queues \
                     ({}{more}): create those topics or add the queues, or delete the topics",
                    shown.join(", ")
                )
            }
            Self::OnewaysRefused { topic, cause, count } => {
                write!(f, "refused {count} one-way request{}", if *count == 1 { "" } else { "s" })?;
                if !topic.is_empty() {
                    write!(f, " for topic {topic}")?;
                }
                write!(f, ", whose senders get no error: {cause}")
            }
            Self::VipPortNotListenedOn { address, cause } => write!(
                f,
                "cannot listen on {address}: {cause}. Java clients up to 4.5.0 send to that port, unless they are started with \
                 -Dcom.rocketmq.sendMessageWithVIPChannel=false"
            ),
            Self::ConnectionsRefused { cause } => write!(f, "new connections are refused: {cause}"),
            Self::ReplicationChanged { text } | Self::ReplicationProblem { text } => f.write_str(text),
            Self::ConnectionsResumed => f.write_str("new connections are accepted again"),
            Self::MessagesDropped { topic, count, cause } => {
                write!(f, "dropped {count} waiting message(s) for topic {topic}: {cause}")
            }
            Self::ChecksUnanswered { group, topic } => write!(
                f,
                "the producers of group {group} have answered no transaction check of topic {topic} for 5 minutes, so \
                 those messages keep waiting: check whether their transaction listener throws or hangs"
            ),
            Self::TransactionsOverdue { group, topic } => write!(
                f,
                "transactions of producer group {group} in topic {topic} have been open for an hour, and their messages \
                 keep waiting: run a producer of that group whose transaction listener commits them or rolls them back"
            ),
            Self::MessagesExpired { topic, group, count } => write!(
                f,
                "{count} message(s) of topic {topic} expired before group {group} consumed them: unless they were purged, \
                 raise the topic's retention or fileReservedTime to keep messages longer"
            ),
            Self::DamageFound { place } => write!(f, "damage found, check the disk: {place}"),
            Self::DamageNotRepaired { text } => write!(
                f,
                "{text}. Readers go on without these messages; start the replicas that are down, or restore the file from a backup"
            ),
            Self::MessagesDamaged { topic, group, queue_id, offsets } => write!(
                f,
                "group {group} did not get the messages {} to {} in queue {queue_id} of topic {topic}, which are damaged on disk: \
                 reset its offset if they are repaired later",
                offsets.start,
                offsets.end - 1
            ),
            Self::LiteTopicsExpired { topic, group, count } => write!(
                f,
                "{count} message(s) in lite topics of {topic} expired before group {group} consumed them: unless they were \
                 purged, raise the topic's lite.topic.expiration or its retention to keep them longer"
            ),
            Self::MessagesRemoved { topic, count, cause } => {
                write!(f, "removed {count} message(s) of topic {topic} before the end of its retention: {cause}")
            }
            Self::RetentionIgnored { topic, attribute } => write!(
                f,
                "the attribute {attribute} of topic {topic} has no effect: set its retention with `topics update {topic} --retention`, \
                 or remove the attribute"
            ),
            Self::ServiceStalled { service, cause } => write!(f, "the {service} service is stalled: {cause}"),
            Self::ServiceRecovered { service } => write!(f, "the {service} service works again"),
            Self::Repaired { files, cause } => write!(f, "repaired {files}: {cause}"),
            Self::StrayFiles { files } => {
                let shown: Vec<_> = files.iter().take(SHOWN_ITEMS).map(|file| file.display().to_string()).collect();
                let more = if files.len() > SHOWN_ITEMS { ", ..." } else { "" };
                write!(f, "ignoring unknown files in the directories of the store: {}{more}", shown.join(", "))
            }
            Self::ConnectionRefused { peer, cause } => write!(f, "connection from {peer} ended: {cause}"),
        }
    }
}

impl BrokerEvent {
    /// Stored progress was ahead of the queues, as after `config/` was copied from another broker, and would have skipped messages.
    pub(crate) fn offsets_corrected(files: &'static str) -> Self {
        let cause = "offsets were beyond the end of their queues; reading continues where the queues end now";
        Self::Repaired { files, cause: cause.to_owned() }
    }

    fn log(&self) {
        use tracing::{error, info, warn};
        match self {
            Self::Audit { kind, line: AuditLine { user, action, resource, .. } } => {
                let result = kind.result();
                match kind {
                    AuditKind::Change => info!(event = "admin_change", user, action, resource, result, "{self}"),
                    AuditKind::Refusal => warn!(event = "access_refused", user, action, resource, result, "{self}"),
                    AuditKind::Failure => error!(event = "tls_reload_failed", user, action, resource, result, "{self}"),
                }
            }
            Self::Registered { namesrv_addr } => info!(event = "registered", namesrv_addr, "{self}"),
            Self::Persisted { file } => info!(event = "persisted", file, "{self}"),
            Self::ReplicationChanged { .. } => info!(event = "replication_changed", "{self}"),
            Self::ReplicationProblem { .. } => warn!(event = "replication_problem", "{self}"),
            Self::ConnectionsResumed => info!(event = "connections_resumed", "{self}"),
            Self::ServiceRecovered { service } => info!(event = "service_recovered", service, "{self}"),
            Self::RegistrationFailed { namesrv_addr, .. } => {
                warn!(event = "registration_failed", namesrv_addr, "{self}")
            }
            Self::PreviousVersionLoaded { file, .. } => warn!(event = "previous_version_loaded", file, "{self}"),
            Self::QueuesKept { topic, .. } => warn!(event = "queues_kept", topic, "{self}"),
            Self::LeftOver { topic, count, .. } => warn!(event = "left_over", topic, count, "{self}"),
            Self::OnewaysRefused { topic, count, .. } => warn!(event = "oneways_refused", topic, count, "{self}"),
            Self::VipPortNotListenedOn { address, .. } => warn!(event = "vip_port_unavailable", %address, "{self}"),
            Self::MessagesUnreachable { .. } => warn!(event = "messages_unreachable", "{self}"),
            Self::StrayFiles { .. } => warn!(event = "stray_files", "{self}"),
            Self::ConnectionRefused { peer, .. } => warn!(event = "connection_refused", peer, "{self}"),
            Self::MessagesExpired { topic, group, count } | Self::LiteTopicsExpired { topic, group, count } => {
                warn!(event = "messages_expired", topic, group, count, "{self}")
            }
            Self::ChecksUnanswered { group, topic } => warn!(event = "checks_unanswered", topic, group, "{self}"),
            Self::TransactionsOverdue { group, topic } => warn!(event = "transactions_overdue", topic, group, "{self}"),
            Self::DamageFound { .. } => warn!(event = "damage_found", "{self}"),
            Self::DamageNotRepaired { .. } => error!(event = "damage_not_repaired", "{self}"),
            Self::MessagesDamaged { topic, group, .. } => error!(event = "messages_damaged", topic, group, "{self}"),
            Self::MessagesRemoved { topic, count, .. } => error!(event = "messages_removed", topic, count, "{self}"),
            Self::RetentionIgnored { topic, .. } => warn!(event = "retention_ignored", topic, "{self}"),
            Self::Repaired { files, .. } => warn!(event = "repaired", files, "{self}"),
            Self::PersistFailed { file, .. } => error!(event = "persist_failed", file, "{self}"),
            Self::StoreFailed { .. } => error!(event = "store_failed", "{self}"),
            Self::ConnectionsRefused { .. } => error!(event = "connections_refused", "{self}"),
            Self::MessagesDropped { topic, count, .. } => error!(event = "messages_dropped", topic, count, "{self}"),
            Self::ServiceStalled { service, .. } => error!(event = "service_stalled", service, "{self}"),
        }
    }
}

/// Receives events; called on event loops and must not block.
#[derive(Clone, Default)]
pub struct EventSink {
    receive: Option<Arc<dyn Fn(BrokerEvent) + Send + Sync>>,
    broker: Option<Arc<str>>,
}

impl EventSink {
    /// Hands every event to `receive`.
    pub fn new(receive: impl Fn(BrokerEvent) + Send + Sync + 'static) -> Self {
        Self { receive: Some(Arc::new(receive)), broker: None }
    }

    /// Logs the events in a span with the field `broker`, for a process that runs several.
    #[must_use]
    pub fn of_broker(self, name: &str) -> Self {
        Self { broker: Some(name.into()), ..self }
    }

    /// Logs an event and passes it to the listener.
    pub fn emit(&self, event: BrokerEvent) {
        match self.broker.as_deref() {
            Some(broker) => tracing::error_span!("replica", broker).in_scope(|| event.log()),
            None => event.log(),
        }
        if let Some(receive) = &self.receive {
            receive(event);
        }
    }
}

impl fmt::Debug for EventSink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.receive.is_some() { "EventSink(set)" } else { "EventSink(none)" })
    }
}
