/**
 * The JSON responses of the console's API. Times are milliseconds since the epoch; offsets and counts are numbers.
 *
 * @packageDocumentation
 */
import type { ResetTotals } from '../admin/groups/reset-effect.js'
import type { ControllerStatus, ReplicaGroup } from '../admin/failover/failover-state.js'
import type { FailureReason } from '../admin/dead-letters/failure-reasons.js'
import type { GroupLimitState } from '../client/group-limits.js'
import type { Finding } from '../doctor/finding.js'
import type { MessageFailure } from '../message/failure.js'

/** What any response may have besides its own fields. */
export interface Coverage {
  /** The names of the brokers that the response lacks. */
  readonly absent?: readonly string[] | undefined
}

/** A part of a long list. The request for another part has the `cursor` that is `next`, or else the number `from`. */
export interface ListPage<Row> {
  readonly rows: readonly Row[]
  /** The number of rows that match the search, on all pages, if it is known. */
  readonly total?: number
  /** The `cursor` of the next page. Absent on the last one, and in a list whose rows are numbered. */
  readonly next?: string
}

/** A part of a list whose length is known. */
export interface Page<Row> extends ListPage<Row> {
  readonly total: number
}

/** Stands in for data that could not be read. */
export interface Failed {
  readonly error: string
}

/** A finding of `doctor`, with the group or topic that it is about. */
export interface Problem extends Finding {
  readonly group?: string
  readonly topic?: string
}

/** The result of the last round of checks. A total is null if some groups could not be read. */
export interface Overview {
  /** The brokers that its totals lack. */
  readonly absent?: readonly string[]
  /** Null until the first round has ended. */
  readonly checkedAt: number | null
  /** The first page of them, faults first. */
  readonly problems: readonly Problem[]
  readonly faults: number
  readonly warnings: number
  /** The checks of servers that passed. */
  readonly passed: readonly string[]
  readonly groups: number
  readonly members: number | null
  readonly lag: number | null
  readonly deadLetters: number | null
  readonly traffic: Traffic
}

/** One process of a broker, master or slave. */
export interface BrokerRow {
  readonly cluster: string
  readonly brokerName: string
  /** 0 for the master. */
  readonly brokerId: number
  readonly address: string
  readonly runtime: BrokerRuntime | Failed
  /** For a slave: its replication lag. */
  readonly lagBytes?: number | undefined
}

/** Automatic failover. `controllers` is empty without it. */
export interface Failover {
  readonly controllers: readonly ControllerStatus[]
  readonly groups: readonly ReplicaGroup[] | Failed
}

/** A broker's runtime figures. */
export interface BrokerRuntime {
  readonly version: string
  readonly bootTimestamp: number
  /** Messages per second, over the last ten seconds. */
  readonly putTps: number
  readonly getTps: number
  /** Messages that it has stored since its start. */
  readonly putSinceStart: number
  /** What keeps it from accepting sends, stalled background tasks, and dropped messages. */
  readonly problems: readonly string[]
  /** True for a master with replicas that acknowledges sends. */
  readonly acceptsSends: boolean
  /** 0 to 1; null when the broker cannot measure it. */
  readonly diskRatio: number | null
  /** As the broker writes it, such as `Total : 1.0 TiB, Free : 0.4 TiB.` */
  readonly diskCapacity: string
  /** When the oldest message was stored; 0 when there is none. */
  readonly earliestTimestamp: number
  /** When its last complete backup began; 0 if it has none, and null if it cannot give one, as Apache's. */
  readonly backupTimestamp: number | null
}

/** A topic in a list. */
export interface TopicRow {
  readonly topic: string
  readonly stats: TopicStats | Failed
}

/** The size and rate of a topic. */
export interface TopicStats {
  readonly queues: number
  /** Messages that are stored. */
  readonly messages: number
  /** Messages per second, over the last minute. */
  readonly putTps: number
  /** When the last message was stored; 0 when there is none. */
  readonly lastTimestamp: number
  /** Null on Apache's broker. */
  readonly storage: TopicStorage | null
}

/** What a topic holds, and for how long. */
export interface TopicStorage {
  /** The different retentions on its brokers, the shortest first. */
  readonly retentionsMs: readonly number[]
  /** When the oldest message was stored; 0 when there is none. */
  readonly oldestTimestamp: number
  readonly bytes: number
}

/** A topic with its queues. */
export interface TopicDetails {
  readonly stats: TopicStats
  readonly queues: readonly TopicQueue[]
  /** The groups that read it. */
  readonly groups: readonly string[]
  /** Whether it has lite topics. */
  readonly isParent: boolean
}

/** A lite topic on one broker. */
export interface LiteTopicRow {
  readonly name: string
  readonly brokerName: string
  readonly minOffset: number
  readonly maxOffset: number
  readonly lastTimestamp: number
  /** By group. */
  readonly lag: Readonly<Record<string, number>>
}

/** A queue, as its broker has it. */
export interface TopicQueue {
  readonly brokerName: string
  readonly queueId: number
  /** That of its messages, on a priority topic. */
  readonly priority?: number | undefined
  readonly minOffset: number
  readonly maxOffset: number
  readonly lastTimestamp: number
}

/** The lag figures of a group. */
export interface GroupState {
  /** Messages that wait; null for a broadcasting group, whose offsets brokers do not have. */
  readonly lag: number | null
  /** The part of the lag that members have fetched; null if it is unknown. */
  readonly inflight: number | null
  /** Messages that it has finished per second, over the last minute. */
  readonly consumeTps: number
  /** Age of the oldest waiting message; 0 when nothing waits, null when it is unknown. */
  readonly behindMs: number | null
  /** Messages that retention deleted before the group consumed them. */
  readonly expired: number
  /** Messages that its filter has passed over since the start of their broker. Null on Apache's. */
  readonly skipped: number | null
}

/** What the checks of a group found. */
export interface GroupHealth {
  readonly level: Finding['level']
  /** Null for a lite group whose members the broker does not list. */
  readonly members: number | null
  /** Failed deliveries per second, over the last minute. */
  readonly failedTps: number
  /** Not replayed; null if they cannot be counted. */
  readonly deadLetters: number | null
}

/** A group in a list. */
export interface GroupRow {
  readonly group: string
  /** Undefined while it is unknown. */
  readonly state?: GroupState
  readonly health?: GroupHealth
  /** How the lag grew in the last five minutes; undefined when that is not known. */
  readonly growth?: number
}

/** Groups, with the figures of the monitor's last round. */
export interface GroupPage extends Page<GroupRow> {
  /** Why figures are missing. */
  readonly error?: string
}

/** Samples of a figure; a value is null where it is not known. */
export interface Curve {
  readonly times: readonly number[]
  readonly values: readonly (number | null)[]
}

/** Messages per second over time, each averaged over a minute. A message counts as finished once in each group. */
export interface Traffic {
  readonly times: readonly number[]
  readonly sent: Curve['values']
  readonly finished: Curve['values']
}

/** A curve; a lag is null where it is not known. */
export interface LagCurve {
  readonly times: readonly number[]
  readonly lags: readonly (number | null)[]
}

/** A group with its queues and members. */
export interface GroupDetails {
  readonly state: GroupState
  /** Absent if it has none. */
  readonly limits?: GroupLimitState
  readonly problems: readonly Problem[]
  readonly curve: LagCurve
  /** The topics that it consumes, without retry topics. */
  readonly topics: readonly string[]
  /** The furthest behind first. */
  readonly queues: Page<GroupQueue>
  readonly members: Page<GroupMember>
  readonly failedTps: number
  /** Not replayed; null if they cannot be counted. */
  readonly deadLetters: number | null
  /** Retries in their back-off, which `state.lag` leaves out. */
  readonly delayedRetries: { readonly count: number; readonly isComplete: boolean } | Failed
  readonly blocking: Page<BlockingRow>
  /** The oldest message that it has not consumed, if there is one. */
  readonly oldest: readonly MessageRow[] | Failed
  /** Retries and dead letters, newest first. */
  readonly failures: readonly MessageRow[] | Failed
}

/** A group's lag in one queue. */
export interface GroupQueue {
  /** Set if the row has the sums over the lite topics of a lite group. */
  readonly lite?: true
  readonly topic: string
  readonly brokerName: string
  readonly queueId: number
  readonly consumerOffset: number
  readonly brokerOffset: number
  readonly lag: number
  readonly lastTimestamp: number
  readonly behindMs: GroupState['behindMs']
}

/** A client in a group. */
export interface GroupMember {
  readonly clientId: string
  readonly address: string
  readonly language: string
  /** Absent if the member does not report it. Rates are per second, over the last minute. */
  readonly activity?: {
    readonly queues: number
    readonly okTps: number
    readonly failedTps: number
    readonly failedLastHour: number
  }
}

/** What an offset reset does. */
export interface ResetPlan extends ResetTotals {
  readonly queues: readonly {
    readonly brokerName: string
    readonly queueId: number
    readonly from: number
    readonly to: number
    readonly skipped: number
    readonly redelivered: number
  }[]
}

/** A message that an orderly group retries, while later ones wait behind it. */
export interface BlockingRow extends MessagePosition {
  readonly msgId: string
  readonly keys: string
  /** What waits behind it. */
  readonly blocks: string
  readonly attempts: number
  readonly failure?: MessageFailure
}

/** The position of a stored message. */
export interface MessagePosition {
  readonly topic: string
  readonly brokerName: string
  readonly queueId: number
  readonly queueOffset: number
}

/** A message in a list. */
export interface MessageRow extends MessagePosition {
  readonly msgId: string
  readonly storeTimestamp: number
  readonly tags: string
  readonly keys: string
  readonly liteTopic?: string
  /** The topic that a dead letter came from. */
  readonly origin?: string
  /** Failed delivery attempts so far. */
  readonly attempts: number
  readonly failure?: MessageFailure
  /** The beginning of the body, in one line. */
  readonly preview: string
}

/** Messages, the newest first. */
export type MessagePage = ListPage<MessageRow>

/** One poll of the live tail. */
export interface TailStep extends Coverage {
  /** Newest first. */
  readonly rows: readonly MessageRow[]
  /** Messages that arrived but were not read. */
  readonly skipped: number
  readonly cursor: string
  /** Set while the topic does not exist. */
  readonly isMissing?: true
}

/** One step of a search in bodies. */
export interface SearchStep extends Coverage {
  /** The matches; `preview` is the text around the match. */
  readonly rows: readonly MessageRow[]
  readonly scanned: number
  /** Older messages that are not scanned yet. */
  readonly remaining: number
  readonly cursor: string
}

/** A message that the page published. */
export interface Published {
  readonly msgId: string
}

/** A body formatted for display. */
export interface ReadableBody {
  readonly kind: 'JSON' | 'text' | 'hex'
  readonly text: string
  /** Whether it is truncated. */
  readonly isCut: boolean
}

/** The details of a message. */
export interface MessageDetails extends MessageRow {
  readonly body: ReadableBody
  readonly bodyLength: number
  readonly bornTimestamp: number
  readonly bornHost: string
  readonly storeHost: string
  readonly reconsumeTimes: number
  /** For a replayed or resent message, the id of the first one. */
  readonly originalMsgId: string | undefined
  readonly properties: readonly (readonly [name: string, value: string])[]
}

/** A group with dead letters. */
export interface DeadLetterRow {
  readonly group: string
  readonly count: { readonly waiting: number; readonly all: number } | Failed
  /** The most frequent reason among the newest pending letters. */
  readonly topReason: string | undefined
}

/** The dead letters of one group. */
export interface DeadLetterDetails {
  readonly count: { readonly waiting: number; readonly all: number }
  /** How many of the pending letters `reasons` and `letters` cover. */
  readonly sampled: number
  readonly reasons: Page<FailureReason>
  /** Newest first. */
  readonly letters: Page<MessageRow>
}

/** The progress of a replay. */
export interface ReplayProgress {
  readonly sent: number
  readonly total: number
  /** Set if the one dead letter was not sent, because it had been replayed before. */
  readonly wasReplayed?: true
}

/** A pending delayed message. */
export interface DelayedRow extends MessageRow {
  /** When consumers get it. */
  readonly due: number
  /** The topic that it goes to. */
  readonly target: string
  /** Whether its broker recalls messages. Absent for a retry and for a delay level, which no broker recalls. */
  readonly canCancel?: boolean
}

/** Pending delayed messages and their counts. */
export interface DelayedPage extends ListPage<DelayedRow> {
  readonly counts: readonly DelayedCount[]
  /** Whether timer messages may be missing from all pages. */
  readonly isPartial: boolean
  /** The errors of brokers that could not be read. */
  readonly errors: readonly string[]
}

/** The number of pending messages of one delay level or timer topic on a broker. */
export interface DelayedCount {
  readonly brokerName: string
  /** The delay of their level, such as `10s`, or the topic that timers go to. */
  readonly what: string
  readonly count: number
}

/** A schedule in the list. */
export interface ScheduleRow {
  readonly name: string
  readonly cluster: string
  readonly topic: string
  readonly cron: string | undefined
  readonly timeZone: string | undefined
  readonly everyMs: number | undefined
  readonly catchUp: string
  readonly waitFor?: string
  readonly paused: boolean
  readonly nextDueAt: number | undefined
  readonly lastDueAt: number | undefined
  readonly missed: number
  readonly problem: string | undefined
}

/** Some schedules. */
export interface SchedulePage extends Page<ScheduleRow> {
  readonly clusters: readonly string[]
  /** The errors of clusters that could not be read. */
  readonly errors: readonly string[]
}

/** A schedule with its message as text. */
export interface ScheduleForm extends Omit<ScheduleRow, 'cluster'> {
  readonly body: string
  readonly tags: string | undefined
  readonly keys: string | undefined
  readonly priority: number | undefined
  readonly liteTopic: string | undefined
  /** One `name=value` a line. */
  readonly properties: string
  /** Whether a form would keep the message as it is. */
  readonly isEditable: boolean
}

/** The result of saving a schedule's form. */
export interface ScheduleSaved {
  /** Set if nothing was saved, because the schedule that the form edits has been deleted. */
  readonly wasDeleted?: true
}

/** The use of one limit on one broker. */
export interface QuotaRow {
  /** Such as `user shop`. */
  readonly subject: string
  readonly quota: string
  readonly brokerName: string
  readonly limit: number
  readonly used: number
  readonly slowed: number
  readonly refused: number
  readonly dropped: number
  /** `ok`, `slowing`, `refusing` or `dropping`. */
  readonly state: string
}
