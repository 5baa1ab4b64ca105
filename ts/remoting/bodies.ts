// Generated from the Rust source by `node scripts/protocol.mjs --write`. Do not edit.

import type { RequestCode } from './request-code.js'

/** The body of the response to each request. */
export interface Responses {
  [RequestCode.CONTROLLER_GET_STATUS]: ControllerReport
  [RequestCode.CONTROLLER_CHANGE_PEERS]: ChangeStatus
  [RequestCode.CONTROLLER_RECOVER]: RecoveryStatus
  [RequestCode.GET_TOPIC_STORAGE]: TopicStorage
  [RequestCode.PURGE_TOPIC]: StoredMessages
  [RequestCode.LIST_LITE_TOPICS]: LiteTopicPage
  [RequestCode.GET_SCHEDULE]: Schedules
  [RequestCode.LIST_SCHEDULES]: Schedules
  [RequestCode.GET_DELIVERY_STATE]: DeliveryState
  [RequestCode.COUNT_RETRIES]: RetryCount
  [RequestCode.GET_GROUP_LIMITS]: LimitReport | null
  [RequestCode.GET_QUOTAS]: Quotas
  [RequestCode.CHECK_PASSWORD]: PasswordCheck
  [RequestCode.DRAIN_NODE]: DrainedNode
  [RequestCode.LIST_TIMERS]: NextTimers
}

/**
 * The objects of some whole log files.
 */
export type ArchivePage = {
  /**
   * Oldest first; empty after the last page.
   */
  objects: Array<ObjectName>
  /**
   * The log files from here on get their objects later.
   */
  logStart: number
  /**
   * The replica lacks objects itself. A master never does.
   */
  isIncomplete: boolean
}

/**
 * What a slave asks for.
 */
export type ArchiveRequest = { list: [number, number] } | { describe: ObjectName } | { read: [ObjectName, number] }

/**
 * The first line of a state, which tells the caller what else to copy.
 */
export type BackupSummary = {
  brokerName: string
  /**
   * The id of the log, which all its replicas share. An emptied or restored store gets a new one.
   */
  store: string
  /**
   * How many messages can be read from its topics, without the system's own.
   */
  messages: number
  /**
   * The time of the state that it was last backed up with, or restored from.
   */
  lastBackupMs: number | null
  /**
   * The replica groups of its node; empty if it is alone.
   */
  groups: Array<string>
  /**
   * See [`BrokerConfig::portable_settings`](crate::config::BrokerConfig::portable_settings).
   */
  settings: { [key in string]: string }
  hasUsers: boolean
  /**
   * See [`BrokerConfig::protective_settings`](crate::config::BrokerConfig::protective_settings).
   */
  security: { [key in string]: string }
  /**
   * All that the `backup` command of 0.6.0 reads of `security`.
   */
  protection: Protection
  timeMs: number
  /**
   * See [`LogRequest::term`].
   */
  term: string
  logFileBytes: number
  logStart: number
  logEnd: number
  inherits: { [key in string]: string }
  requires: Protection
}

/**
 * What is sent when several times are due at once.
 */
export type CatchUp = 'latest' | 'all'

/**
 * How each replica stands with a change.
 */
export type ChangeReport = {
  /**
   * The names of the replica groups that follow the keeper, and its own.
   */
  groups: Array<string>
  replicas: Array<ReplicaStanding>
}

/**
 * The body of the response to `CONTROLLER_CHANGE_PEERS`.
 */
export type ChangeStatus = {
  /**
   * `None` once the change is committed. Otherwise it has to be requested again.
   */
  waitingFor: string | null
}

/**
 * The body of request 21055.
 */
export type ClusterChange =
  | {
      settings: {
        /**
         * By key. `None` lets each broker go back to its own value.
         */
        values: { [key in string]: string | null }
        /**
         * Only for the replicas with this name.
         */
        broker: string | null
      }
    }
  | {
      chooseQuota: {
        /**
         * Whom it is for.
         */
        subject: Subject
        /**
         * The set whose version all get. Default: the cluster's.
         */
        set: string | null
      }
    }
  | {
      join: {
        /**
         * Their names. The first is that of the set.
         */
        groups: Array<string>
        /**
         * Its own quotas, unless it is new or follows already.
         */
        quotas: { [key in Subject]?: Quota } | null
      }
    }
  | { takeOver: TakeOver }
  | {
      notified: {
        /**
         * The former cluster's id.
         */
        clusterId: string
        /**
         * Its address.
         */
        controller: string
      }
    }
  | 'users'

/**
 * The body of the response to `CONTROLLER_GET_STATUS`.
 */
export type ControllerReport = {
  clusterId: string | null
  /**
   * Its position in `peers`, if it is among them.
   */
  index: number | null
  peers: Array<string>
  /**
   * The peers that have no vote yet, or whose directory is being replaced.
   */
  joining: Array<string>
  /**
   * The peers that it was started with.
   */
  configuredPeers: Array<string>
  /**
   * The addresses of the brokers in its process.
   */
  brokers: Array<string>
  /**
   * `brokers` is not known yet.
   */
  isOpening: boolean
  brokerNames: Array<string>
  /**
   * The addresses of the replicas, by the name of their group.
   */
  replicas: { [key in string]: Array<string> }
  /**
   * Whether `peers` is from the log.
   */
  hasChangedPeers: boolean
  state: RaftState
  leader: string | null
  hasQuorum: boolean
  /**
   * The cause, and what the operator can do.
   */
  problem: string | null
  /**
   * Why brokers are refused.
   */
  refusals: Array<string>
}

export type DeliveryStage = 'noGroup' | 'noOffset' | 'waiting' | 'pulled' | 'held' | 'failed' | 'handedBack' | 'passed'

/**
 * The state of a message in a group.
 */
export type DeliveryState = {
  stage: DeliveryStage
  /**
   * Earlier orderly pops of it, which its record does not count.
   */
  redeliveries: number
  /**
   * When its invisible time ends, in milliseconds since the epoch.
   */
  visibleAt?: number
  /**
   * The reason that its consumer gave.
   */
  failure?: string
}

export type Difference = {
  /**
   * Such as `User:shop` or `Quota:Topic:Orders`.
   */
  entry: string
  set: string
}

/**
 * What the caller needs to see a drain through.
 */
export type DrainedNode = {
  /**
   * Empty unless in controller mode.
   */
  controllers: Array<string>
  /**
   * One for each replica group.
   */
  replicas: Array<DrainedReplica>
  /**
   * For how long clients that poll for routes may still send to this node.
   */
  clientsNeedMs: number
  minInSyncReplicas: number
}

/**
 * A broker of a drained node.
 */
export type DrainedReplica = {
  /**
   * Of its replica group.
   */
  brokerName: string
  /**
   * As the controller knows it.
   */
  address: string
  /**
   * By its own belief.
   */
  isMaster: boolean
}

export type GroupLimit = 'maxInFlight' | 'rateLimit'

/**
 * One figure of a quota. The names are those of the TypeScript API.
 */
export type Limit =
  | 'sendMessagesPerSecond'
  | 'sendBytesPerSecond'
  | 'readBytesPerSecond'
  | 'maxConnections'
  | 'maxTopics'
  | 'maxGroups'
  | 'maxSchedules'
  | 'maxBytes'

/**
 * The limits of a group, and the one that keeps its messages waiting. The names are those of the TypeScript API.
 */
export type LimitReport = {
  reached?: GroupLimit
  /**
   * Messages that its consumers may hold at a time.
   */
  maxInFlight?: number
  /**
   * Deliveries a second.
   */
  rateLimit?: number
}

export type ListedLiteTopic = {
  name: string
  minOffset: number
  maxOffset: number
  lastTimestamp: number
  /**
   * By the name of the group.
   */
  lag: { [key in string]: number }
  /**
   * What a list by lag has sorted it by, and otherwise 0. It was read before `lag`, and may count expired messages.
   */
  sortLag: number
}

/**
 * Some lite topics of a parent.
 */
export type LiteTopicPage = { total: number; liteTopics: Array<ListedLiteTopic> }

/**
 * A request for a page of the log.
 */
export type LogRequest = {
  /**
   * That of the state. After a restart or an election, the log may have other records at its last positions.
   */
  term: string
  /**
   * The start of a record.
   */
  from: number
  to: number
}

/**
 * A replica as the controller knows it, which unlike a name server also knows those that are down.
 */
export type Member = { brokerName: string; address: string; isAlive: boolean }

/**
 * The replica groups and replicas of a cluster, as its keeper knows them.
 */
export type Members = {
  /**
   * The names of all replica groups that follow, and the keeper's.
   */
  groups: Array<string>
  /**
   * The name of its set, for each group of an additional node set.
   */
  sets: { [key in string]: string }
  /**
   * Also those of groups that do not follow, such as a set that has yet to join.
   */
  replicas: Array<Member>
  differences: Array<Difference>
}

export type NextTimer = { queueOffset: number; dueAt: number }

/**
 * The positions of timer messages, by the slot in which they are due, and then as they were stored. It has nothing of
 * their content, which needs further permissions.
 */
export type NextTimers = {
  timers: Array<NextTimer>
  /**
   * An earlier one may be missing.
   */
  isPartial: boolean
  /**
   * Whether a further page follows.
   */
  hasMore: boolean
}

/**
 * The entries of the runtime info that are about the broker's node.
 */
export type NodeFacts = {
  protocolLevel: number
  /**
   * The replica group whose users, quotas and settings the node has.
   */
  stateKeeper: string
  /**
   * What the cluster demands of clients, such as `users,tls`.
   */
  clusterChecks: string
  /**
   * What this node demands of them.
   */
  ownChecks: string
  /**
   * Why the node serves nobody, if it has weaker security settings than its cluster.
   */
  keptOut?: string
  /**
   * The certificate that expires first.
   */
  certificateFile?: string
  certificateExpiryTimestamp?: number
}

/**
 * What an object holds, and where.
 */
export type ObjectDescription = {
  topic: string
  /**
   * Start of the log file that its records come from.
   */
  logFile: number
  /**
   * Length and CRC-32 of everything before the description.
   */
  bytes: number
  crc: number
}

/**
 * Names an object of one replica's archive.
 */
export type ObjectName = {
  /**
   * Whose records it has.
   */
  topic: string
  /**
   * Start of the log file that they come from.
   */
  logFile: number
  number: number
  /**
   * The commit log offsets of its first and its last record.
   */
  first: number
  last: number
}

export type OtherGroup = { brokerName: string; masterEpoch: number; replicas: Array<ReplicaStatus> }

/**
 * The entries of the runtime info that only this package's broker has. Counts are since its start.
 */
export type OwnFacts = {
  packageVersion: string
  bindAddress: string
  outsideAddress?: string
  authenticationEnabled: boolean
  tlsMode: string
  memoryBytes: number
  /**
   * The replica groups of its node, separated by `;`, if those are several.
   */
  replicaGroups?: string
  /**
   * A JSON list of the names with which the nodes sign.
   */
  nodeUsers?: string
  /**
   * `disk`, `not_master` or `too_few_replicas`. It is empty while sends are acknowledged, as its description is.
   */
  sendObstacle: string
  sendObstacleDescription: string
  /**
   * Retries and dead letters, which `msgPutTotalTodayNow` counts too.
   */
  failurePutTotal: number
  stalledServices: string
  /**
   * Places of the store whose damage is not repaired.
   */
  damagedPlaces: number
  repairedPlaces: number
  lastDamage: string
  /**
   * Waiting messages that could not be delivered.
   */
  droppedMessages: number
  lastDropReason: string
  /**
   * Messages that were removed before the end of their retention.
   */
  removedMessages: number
  lastRemovalReason: string
  /**
   * The topics with a retention attribute that has no effect.
   */
  ignoredRetention: string
  /**
   * A JSON list of the groups that take much space, keep messages beyond their retention, or are forgotten soon.
   */
  backlogs?: string
  /**
   * Whether a full disk removes unread messages.
   */
  removesUnread: boolean
  blockedSchedules: number
  blockedScheduleCauses: string
  /**
   * 0 if there has been none.
   */
  lastBackupTimestamp: number
  backupOverdueMillis: number
}

/**
 * Whether a user has the password that the request has named.
 */
export type PasswordCheck = { matches: boolean }

/**
 * The body of `CONTROLLER_CHANGE_PEERS`. Addresses are those of name servers.
 */
export type PeerChange =
  | { add: string }
  | { remove: string }
  | {
      move: {
        /**
         * Its former address.
         */
        from: string
        /**
         * Its new address.
         */
        to: string
      }
    }

/**
 * What a broker asks of its clients, as 0.6.0 has recorded it.
 */
export type Protection = { users: boolean; permissions: boolean; tls: boolean }

/**
 * The limits of one subject.
 */
export type Quota = { limits: { [key in Limit]?: number }; whenFull: WhenFull }

/**
 * Changes the limits that it names. `None` removes one.
 */
export type QuotaChange = { limits: { [key in Limit]?: number | null }; whenFull?: WhenFull | null }

/**
 * The use of one limit by one user or topic on this broker.
 */
export type QuotaUsage = {
  /**
   * The user or topic.
   */
  subject: Subject
  quota: Limit
  limit: number
  used: number
  /**
   * Requests since the start.
   */
  slowed: number
  refused: number
  /**
   * Messages since the start.
   */
  dropped: number
  isSlowing: boolean
  isRefusing: boolean
  isDropping: boolean
}

/**
 * The quotas that are set, and their use on this broker.
 */
export type Quotas = { quotas: { [key in string]: Quota }; usage: Array<QuotaUsage> }

export type RaftState = 'leader' | 'follower' | 'learner' | 'waiting' | 'failed'

/**
 * The body of `CONTROLLER_RECOVER`.
 */
export type RecoveryRequest = {
  /**
   * The cluster that the operator has agreed to give up. Without it, nothing is changed.
   */
  clusterId?: string
}

/**
 * The body of the response. It describes the state before the recovery, which may be outdated.
 */
export type RecoveryStatus = {
  clusterId: string
  /**
   * The other peers, which must run with empty directories.
   */
  lostPeers: Array<string>
  /**
   * The groups that have a replica in this process.
   */
  groups: Array<SurvivingGroup>
  /**
   * The groups that have none, as under a standalone controller.
   */
  otherGroups: Array<OtherGroup>
  /**
   * `None` if the recovery can begin, or is done.
   */
  waitingFor: string | null
}

export type ReplicaStanding = { brokerName: string; address: string; isAlive: boolean } & (
  | { standing: 'current' }
  | { standing: 'foreign' }
  | { standing: 'outdated' }
  | { standing: 'unknown'; error: string }
  | { standing: 'unreached' }
)

export type ReplicaStatus = { id: number; address: string; complete: boolean }

/**
 * The entries of the runtime info that a replica has. Its metrics describe the numbers.
 */
export type ReplicationFacts = {
  brokerRole: string
  brokerId: number
  masterEpoch: number
  inSyncReplicas: number
  replicationLagBytes: number
  replicationLagSeconds: number
  confirmOffset: number
  clockErrorSeconds: number
  clocksDisagree: boolean
  diskProblem?: string
}

/**
 * The rule that gives a topic its retention.
 */
export type RetentionSource = 'topic' | 'deadLetters' | 'retries' | 'log'

/**
 * The retries and popped messages of a group in a topic.
 */
export type RetryCount = {
  /**
   * Popped messages that a consumer holds.
   */
  poppedRunning: number
  /**
   * Popped messages that wait for their next delivery.
   */
  poppedWaiting: number
  /**
   * Whether a reset to the end drops those two kinds.
   */
  dropsPopped: boolean
  /**
   * On their way to `%RETRY%<group>`, in a delay level or a timer. No lag includes them.
   */
  delayed: number
  /**
   * In `%RETRY%<group>`.
   */
  due: number
  /**
   * There may be more of those two kinds.
   */
  isPartial: boolean
}

/**
 * What a client sets.
 */
export type ScheduleDefinition = {
  timing: Timing
  catchUp: CatchUp
  message: ScheduledMessage
  /**
   * A time is skipped while this group has not finished the last message.
   */
  waitFor?: string | null
  /**
   * The other broker that fires it. This one only remembers that, so that no second schedule is created while the
   * other is down.
   */
  firesOn?: string | null
}

/**
 * A schedule as administrators see it.
 */
export type ScheduleView = {
  name: string
  topic: string
  timing: Timing
  catchUp: CatchUp
  waitFor: string | null
  firesOn: string | null
  paused: boolean
  nextDueMs: number | null
  lastDueMs: number | null
  missed: number
  problem: string | null
  ambiguity: string | null
  /**
   * Not in a list, which needs no permission on the topic.
   */
  message: ScheduledMessage | null
}

/**
 * What a schedule sends.
 */
export type ScheduledMessage = {
  /**
   * In Base64.
   */
  body: string
  /**
   * With tags, keys and priority.
   */
  properties: { [key in string]: string }
}

/**
 * The response to both queries.
 */
export type Schedules = { schedules: Array<ScheduleView> }

/**
 * Some messages of a topic on this broker.
 */
export type StoredMessages = {
  messages: number
  bytes: number
  /**
   * When the oldest was stored; 0 if there is none.
   */
  oldestTimestamp: number
}

/**
 * Whom a quota is for. Its text is `Default`, `User:name` or `Topic:name`.
 */
export type Subject = string

export type SurvivingGroup = {
  brokerName: string
  masterEpoch: number
  /**
   * The id and the present address of the replica in this process.
   */
  survivor: number
  address: string
  replicas: Array<ReplicaStatus>
}

/**
 * Where the history of a former cluster ends in the log of a replica group that has taken it over.
 */
export type TakeOver = {
  /**
   * The id of the former cluster.
   */
  clusterId: string
  /**
   * The replica groups of a cluster have logs of their own, and often the same epochs.
   */
  brokerName: string
  /**
   * Those of its controllers that have not been told yet.
   */
  controllers: Array<string>
  /**
   * Numbers and starts.
   */
  epochs: Array<[number, number]>
  /**
   * The end of the log at the take-over.
   */
  logEnd: number
}

/**
 * A cron expression with its time zone, or an interval.
 */
export type Timing = {
  cron?: string
  /**
   * An IANA name; UTC by default.
   */
  timeZone?: string
  everyMs?: number
}

/**
 * A topic's retention and contents on this broker.
 */
export type TopicStorage = {
  retentionMs: number
  retentionSource: RetentionSource
  archivedBytes: number
  /**
   * Only of a topic with a size quota.
   */
  waitingBytes?: number
  waiting?: WaitingCopies
  messages: number
  bytes: number
  /**
   * When the oldest was stored; 0 if there is none.
   */
  oldestTimestamp: number
}

/**
 * How many delayed messages and retries a topic has.
 */
export type WaitingCopies = {
  delayed: number
  retries: number
  /**
   * There may be more.
   */
  isPartial: boolean
}

/**
 * What a topic does at its [`Limit::MaxBytes`].
 */
export type WhenFull = 'refuse' | 'dropOldest'
