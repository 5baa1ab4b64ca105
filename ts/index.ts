// TypeScript does not load Node.js types automatically, and the declarations of this package need them.
/// <reference types="node" preserve="true" />
/**
 * Apache RocketMQ for Node.js. The public exports.
 *
 * @packageDocumentation
 */

// The build makes each export run its module on first use. These cannot wait: no file may be read later, a missing addon
// has to fail the import, and the fastest real timers have to be captured before an application's tests install fake
// ones.
/* oxlint-disable import/no-unassigned-import */
import 'long'
import './native.js'
import './timers.js'

export {
  AbortedError,
  BrokerError,
  BusyError,
  ClientErrorCode,
  ClientStateError,
  ConfigError,
  ConnectionError,
  InvalidArgumentError,
  NotSupportedError,
  OffsetConflictError,
  ProtocolError,
  RocketMQError,
  RouteError,
  SendError,
  ServerError,
  StoreError,
  TimeoutError,
  WriteError
} from './errors.js'
export type { ErrorCode, ErrorReason, SendAttempt } from './errors.js'
export type { ClientEvent, ErrorReporter, FailedMessage, Logger } from './diagnostics.js'

export { Message } from './message/message.js'
export type { MessageInit } from './message/message.js'
export { MessageExt } from './message/message-ext.js'
export type { PlainMessage } from './message/plain-message.js'
export type { MessageFailure } from './message/failure.js'
export { defineTopic } from './client/define-topic.js'
export type {
  TaggedInit,
  TaggedMessage,
  TagOf,
  TopicDefinition,
  TopicMessage,
  TopicMessageInit,
  TopicSchema,
  UntaggedInit
} from './message/typed-topic.js'
export { jsonSerializer } from './message/serializer.js'
export type { Deserializer, MessageBody, Serializer } from './message/serializer.js'
export { MessageType } from './message/message-type.js'
export { MessageQueue } from './message/message-queue.js'
export { MessageSysFlag } from './message/sys-flag.js'
export type { CompressionType } from './message/sys-flag.js'
export { bodyCrc, compressBody, decompressBody } from './message/compression.js'
export { decodeRecord, encodeRecord } from './message/record.js'
export type { ExactTime, TimeLike } from './time.js'
export type { DecodedMessageRecord, LongLike, MessageRecord } from './message/record.js'
export { decodeOffsetMessageId } from './message/message-id.js'
export type { OffsetMessageId } from './message/message-id.js'

export { ServiceState } from './client/service-state.js'
export type { NameServerFunction, NameServerList } from './client/name-server-source.js'
export { ConsumeFromWhere, MessageModel } from './client/heartbeat.js'
export { decodeFrame, encodeFrame } from './remoting/frame.js'
export type { Frame } from './remoting/frame.js'
export type { HookedRequest, RPCHook } from './remoting/rpc-hook.js'
export type { RemotingCommand } from './remoting/types.js'
export { SessionCredentials } from './remoting/session-credentials.js'
export type { SessionCredentialsInit } from './remoting/session-credentials.js'
export type { PemSource } from './remoting/pem.js'
export type { TlsOptions } from './remoting/tls-settings.js'
export type { ConnectionClosedEvent, RequestEvent } from './remoting/remoting-events.js'
export { ResponseCode } from './remoting/request-code.js'

export { Producer } from './producer/producer.js'
export type { ProducerHealth, TopicHealth } from './producer/health.js'
export type { Sendable } from './producer/send/sendable.js'
export type { MessageWritable, WritableChunk, WritableOptions } from './producer/writable.js'
export type { ProducerOptions } from './producer/options.js'
export type { OnRefused } from './producer/batch/rows.js'
export { PartialBatchError } from './producer/batch/send-batch.js'
export type { SendBatchOptions } from './producer/batch/send-batch.js'
export { SendStatus } from './client/send/model/result.js'
export { createReplyMessage, getReplyToClient } from './producer/request/reply.js'
export type { RequestCallback } from './producer/request/request.js'
export { TransactionProducer } from './producer/transaction/producer.js'
export type { TransactionProducerOptions } from './producer/transaction/options.js'
export { LocalTransactionState } from './producer/transaction/types.js'
export type {
  ExecuteLocalTransaction,
  LocalTransactionOutcome,
  TransactionArgument,
  TransactionListener,
  TransactionSendResult
} from './producer/transaction/types.js'
export type { MessageQueueSelector, SendCallback, SendOptions } from './producer/types.js'
export type { SendResult } from './client/send/model/result.js'
export {
  selectMessageQueueByHash,
  selectMessageQueueByMachineRoom,
  selectMessageQueueByRandom
} from './producer/queue-selector.js'
export type { JavaHashable } from './message/java-hash.js'
export type {
  CheckForbiddenContext,
  CheckForbiddenHook,
  CommunicationMode,
  EndTransactionContext,
  EndTransactionHook,
  EndTransactionState,
  SendMessageContext,
  SendMessageHook
} from './producer/hooks.js'
export type { SendEvent } from './producer/send/event.js'

export { PushConsumer } from './consumer/push-consumer.js'
export type { BatchOptions } from './consumer/listener/batch-types.js'
export type { BatchContext } from './consumer/listener/batch-context.js'
export type { BatchLimits } from './consumer/listener/batch-rules.js'
export type { QueryMessageOptions } from './consumer/consumer-queries.js'
export type { MessageQueueListener, PushConsumerInit, PushConsumerOptions } from './consumer/config/options.js'
export type { Received, TypedMessage } from './consumer/config/deserializer.js'
export type { StandardSchema } from './message/schema.js'
export type { RateLimitOptions } from './consumer/config/rate-limit.js'
export type { FailureRedactor } from './consumer/config/record-failure.js'
export type { SendBackOptions } from './consumer/member/group-member.js'
export { NonRetryableError } from './consumer/listener/non-retryable-error.js'
export type { Duration, RetryOptions } from './consumer/config/retry.js'
export type { OffsetStorage, StoredOffset } from './consumer/config/offset-storage.js'
export type {
  ConsumeMessageContext,
  ConsumeMessageHook,
  ConsumeReturnType,
  FilterMessageContext,
  FilterMessageHook
} from './consumer/member/hooks.js'
export type { BrokerHealth } from './client/server-health.js'
export type { ConsumerHealth, QueueHealth } from './consumer/member/health.js'
export type { ProcessEvent } from './consumer/listener/process-event.js'
export { LitePullConsumer } from './consumer/lite-pull/consumer.js'
export type { LitePullConsumerOptions } from './consumer/lite-pull/options.js'
export type { MessagesOptions } from './consumer/lite-pull/message-loop.js'
export { SimpleConsumer } from './consumer/pop/simple-consumer.js'
export type { NackOptions, ReceiveOptions } from './consumer/pop/simple-consumer.js'
export type { SimpleConsumerOptions } from './consumer/pop/options.js'
export { LiteTopicConsumer } from './consumer/lite-topic/consumer.js'
export type { LiteSubscribeOptions } from './consumer/lite-topic/consumer.js'
export type { LiteTopicContext, LiteTopicListener } from './consumer/lite-topic/context.js'
export type { LiteTopicConsumerOptions } from './consumer/lite-topic/options.js'
export type { LiteTopicStart } from './consumer/lite-topic/start.js'
export { follow } from './consumer/follow/follow.js'
export type { FollowOptions } from './consumer/follow/options.js'
export type { FollowedMessage } from './consumer/follow/reader.js'
export { MessageSelector } from './consumer/subscription/message-selector.js'
export { MessagesDamagedError } from './client/damaged-error.js'
export { MessagesExpiredError } from './consumer/queues/expired-error.js'
export { ConsumeTimeoutError } from './consumer/listener/timeout-error.js'
export { ConsumeConcurrentlyContext, ConsumeConcurrentlyStatus } from './consumer/listener/types.js'
export type { ListenerResult, MessageListenerConcurrently } from './consumer/listener/types.js'
export { ConsumeOrderlyContext, ConsumeOrderlyStatus } from './consumer/listener/orderly-types.js'
export type { MessageListenerOrderly, OrderlyListenerResult } from './consumer/listener/orderly-types.js'
export type { FallbackMessage } from './consumer/listener/topic-handlers.js'
export type { TagFilter } from './consumer/subscription/defined-topics.js'
export type { SchemaHandler, TagHandlers } from './consumer/listener/handlers.js'
export type { OrderlyOptions } from './consumer/listener/listeners.js'
export { allocateMessageQueueAveragely } from './consumer/allocation/averagely.js'
export { allocateMessageQueueAveragelyByCircle } from './consumer/allocation/by-circle.js'
export { allocateMessageQueueBalanced } from './consumer/allocation/balanced.js'
export { allocateMessageQueueByConfig } from './consumer/allocation/by-config.js'
export { allocateMessageQueueByMachineRoom } from './consumer/allocation/by-machine-room.js'
export { allocateMessageQueueConsistentHash } from './consumer/allocation/consistent-hash.js'
export type { HashFunction } from './consumer/allocation/consistent-hash.js'
export { allocateMachineRoomNearby } from './consumer/allocation/machine-room-nearby.js'
export type { MachineRoomResolver } from './consumer/allocation/machine-room-nearby.js'
export type { AllocateMessageQueueStrategy } from './consumer/allocation/strategy.js'

export { Admin } from './admin/admin.js'
export type { AdminOptions } from './admin/options.js'
export type { AdminCallOptions, BrokerChoice } from './admin/requests/requests.js'
export type {
  AccessAdmin,
  AccessChange,
  AccessRules,
  Policy,
  User,
  UserSettings
} from './admin/cluster-state/access.js'
export type { ClusterAdmin, ClusterChoice } from './admin/cluster-state/cluster.js'
export type { StateChange } from './admin/cluster-state/state-changes.js'
export type { Difference, OutdatedBroker } from './admin/cluster-state/state-copies.js'
export type { AbsentBroker } from './admin/requests/roster.js'
export type { SettingSource } from './admin/servers/brokers.js'
export type {
  BrokerAdmin,
  BrokerStats,
  GroupAtBroker,
  HaStatus,
  SlaveStatus,
  StatsItem,
  WaitingMessages
} from './admin/servers/brokers.js'
export type { ControllerStatus, Replica, ReplicaGroup } from './admin/failover/failover-state.js'
export type { DrainOptions, DrainResult } from './admin/failover/drain.js'
export type { LogCopy, PeerProgress } from './admin/failover/peer-progress.js'
export type { RecoveryPlan, SurvivingReplica } from './admin/failover/peer-recovery.js'
export type { PeerAdmin, PeerChangeOptions } from './admin/failover/peers.js'
export type { ControllerCallOptions, Readiness, ReplicaAdmin } from './admin/failover/replicas.js'
export type { ClientAdmin, ConsumerInfo, ProducerInfo } from './admin/groups/clients.js'
export type { ClientConnection, GroupMembers, GroupSubscription } from './admin/groups/group-members.js'
export type { GroupConfig, GroupSettings } from './admin/groups/group-settings.js'
export type { GroupTopicSettings } from './admin/groups/group-topic-settings.js'
export type { GroupLimitSettings, GroupLimits } from './admin/groups/group-limit-settings.js'
export type { GroupLimitState } from './client/group-limits.js'
export type { LiteGroupSettings } from './admin/groups/lite-group-settings.js'
export type { GroupAdmin } from './admin/groups/groups.js'
export type { GroupLag, QueueLag, QueueTimeSpan } from './admin/groups/lag.js'
export type {
  LiteTopicAdmin,
  LiteTopicDetails,
  LiteTopicListOptions,
  LiteTopicPage,
  LiteTopicStats
} from './admin/topics/lite-topics.js'
export type { FailureReason } from './admin/dead-letters/failure-reasons.js'
export type { DeadLetterOptions, MessageAdmin, ReadOptions } from './admin/messages/messages.js'
export type { ReplaySelection } from './admin/dead-letters/replay.js'
export type { ReplayOptions } from './admin/dead-letters/replay-target.js'
export type { QueueChangeOptions } from './admin/topics/key-order.js'
export type {
  BrokerStorage,
  DroppedMessages,
  PurgeOptions,
  WaitingCopies,
  StoredMessages,
  TopicStorage
} from './admin/topics/retention.js'
export type {
  Absent,
  AnyKind,
  AppliedChange,
  ApplyOptions,
  ChangedSetting,
  Declaration,
  Declared,
  DescribeOptions,
  EntryKind,
  GroupDeclaration,
  PolicyDeclaration,
  QuotaDeclaration,
  QuotaDeclarations,
  ScheduleDeclaration,
  SecretSource,
  SettingDeclarations,
  TopicDeclaration,
  UserDeclaration
} from './admin/declaration/types.js'
export type { QuotaAdmin } from './admin/cluster-state/quotas.js'
export type {
  Quota,
  QuotaLimits,
  QuotaName,
  QuotaSettings,
  QuotaSubject,
  QuotaUsage,
  WhenFull
} from './admin/cluster-state/quota-settings.js'
export type { ScheduleAdmin, ScheduleCallOptions } from './admin/schedules/schedules.js'
export type {
  CatchUp,
  Schedule,
  ScheduleInfo,
  ScheduleMessage,
  ScheduleSettings,
  ScheduleTiming
} from './admin/schedules/schedule-settings.js'
export type { MessageSchedule } from './message/schedule.js'
export type { MessageLookup, StatusOptions } from './admin/status/status.js'
export type { MessageState, MessageStatus } from './admin/status/types.js'
export type { MessageTrack, TrackType } from './admin/status/track.js'
export type { NameServerAdmin } from './admin/servers/name-servers.js'
export type { MemberPosition, OffsetAdmin } from './admin/groups/offsets.js'
export type { ResetTotals } from './admin/groups/reset-effect.js'
export type { OffsetMove, QueuePosition, QueueResetEffect, ResetEffect } from './admin/groups/reset-preview.js'
export type { DelayedRetries } from './admin/groups/retry-counts.js'
export type { BlockingMessage, BlockingMessages } from './admin/groups/blocking.js'
export type { GiveUpOutcome } from './client/blocking.js'
export type { TopicConfig, TopicSettings } from './admin/topics/topic-settings.js'
export type { QueueEntry, QueueStats, TopicAdmin, TopicStats } from './admin/topics/topics.js'
export type { ConsumeMessageDirectlyResult, ConsumeStatus, ProcessQueueInfo } from './client/consumer-info.js'
export { PermName } from './route/topic-route-data.js'
export type { AbsentMaster, BrokerData, QueueData, TopicRouteData } from './route/topic-route-data.js'

export { Broker } from './server/broker.js'
export type { ServerSecurity, ShutdownSummary } from './server/broker.js'
export type { ServerBroker } from './server/server.js'
export { NameServer } from './server/name-server.js'
export type {
  BrokerOptions,
  ConfigValue,
  NameServerOptions,
  RecoveryProgress,
  ServerOptions
} from './server/options.js'
export type {
  NodeCredentials,
  ServerAuthOptions,
  ServerCredentials,
  ServerTlsOptions
} from './server/security-options.js'
export { Server, startServer } from './server/server.js'
export { Gateway, startGateway } from './http/gateway.js'
export type { GatewayOptions } from './http/options.js'
export { Cluster, startCluster } from './cluster/cluster.js'
export type { ClusterOptions } from './cluster/cluster.js'
export type { ClusterNode } from './cluster/node.js'
export { VirtualClock } from './server/virtual-clock.js'

export { MessageStore } from './store/message-store.js'
export type { MessageStoreOptions } from './store/options.js'
export { PutResult } from './store/results.js'
export type {
  GetMessageResult,
  GetMessageStatus,
  GetRequest,
  PutMessageStatus,
  PutOptions,
  QueryMessageResult,
  QueryRequest,
  Range,
  Storable,
  StoreFields,
  StoreMessage,
  StoreStats,
  StoredMessage,
  StoredQueue,
  TruncateResult
} from './store/types.js'
export type { FindByKeyOptions, KeyLookupOptions, KeyMatches } from './admin/messages/by-key.js'
export type { NextTimers, NextTimersOptions, WaitingTimer } from './admin/messages/timers.js'

// The signatures above are built from these types. A program that emits declarations has to be able to name them,
// but they are not for direct use, and the docstring of each says so.
export type { UntypedDeclaration, UntypedKind } from './admin/declaration/types.js'
export type { TopicScheduleSettings } from './admin/schedules/schedule-settings.js'
export type { CMResult } from './client/consumer-info.js'
export type { Promised } from './client/promised.js'
export type { DeserializerOf, DeserializerOption, InferredDeserializer } from './consumer/config/deserializer.js'
export type { MemberConfig, OptionsWith, PushConsumerConfig } from './consumer/config/options.js'
export type { ConsumerQueries } from './consumer/consumer-queries.js'
export type { KeepsTag } from './consumer/follow/follow.js'
export type { FollowTarget, TopicFollowOptions } from './consumer/follow/options.js'
export type { ListenerContext } from './consumer/listener/call-signals.js'
export type { KeyOf } from './consumer/listener/listeners.js'
export type { CheckedResult } from './consumer/listener/results.js'
export type { HandledMessage, HandlersOf, PartialOption } from './consumer/listener/topic-handlers.js'
export type { BatchFilter, BatchMessage } from './consumer/listener/batch-types.js'
export type { Polled } from './consumer/lite-pull/consumer.js'
export type { LitePullConsumerConfig } from './consumer/lite-pull/options.js'
export type { TopicMessageQueueChangeListener } from './consumer/lite-pull/topic-watch.js'
export type { LiteTopicConsumerConfig } from './consumer/lite-topic/options.js'
export type { GroupConsumer } from './consumer/member/group-consumer.js'
export type { GroupConfig as GroupConsumerConfig } from './consumer/member/membership.js'
export type { TraceConfig } from './consumer/member/message-trace.js'
export type { SimpleConsumerConfig } from './consumer/pop/options.js'
export type { FilterOf } from './consumer/subscription/defined-topics.js'
export type { Peer } from './diagnostics.js'
export type { ErrorDetails } from './errors.js'
export type { ConnectionOptions } from './http/options.js'
export type { SchemaIssue } from './message/schema.js'
export type {
  AnyTopic,
  ByTopic,
  Codec,
  GivenTopic,
  InputsOf,
  NameOr,
  SchemaKey,
  TopicChunk,
  TopicSchemas,
  ValuesOf
} from './message/typed-topic.js'
export type { Option, OptionsInput, OptionsOf } from './options.js'
export type { ResultCallback } from './producer/callback.js'
export type { ProducerConfig } from './producer/options.js'
export type {
  ManyMessages,
  MessageList,
  MessageWithTag,
  Messages,
  OneMessage,
  TopicMessageList,
  WithoutBody
} from './producer/send/sendable.js'
export type { TransactionProducerConfig } from './producer/transaction/options.js'
export type { QueueSelector } from './producer/types.js'
export type { TopicWritable } from './producer/writable.js'
export type { ExtField } from './remoting/types.js'
export type { LogicalQueues } from './route/logical-queues.js'
export type { TraceDispatcherOptions } from './trace/async-trace-dispatcher.js'
