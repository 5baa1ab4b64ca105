/**
 * What the page of the console gets as JSON. Times are milliseconds since 1970, offsets and counts are numbers.
 *
 * @packageDocumentation
 */

/** A part of a long list. */
export interface Page<Row> {
  /** Rows in the whole list, as far as it fits the search. */
  readonly total: number
  readonly rows: readonly Row[]
}

/** A row whose broker did not answer. */
export interface Failed {
  readonly error: string
}

/** One process of a broker, master or slave. */
export interface BrokerRow {
  readonly cluster: string
  readonly brokerName: string
  /** 0 for the master. */
  readonly brokerId: number
  readonly address: string
  readonly runtime: BrokerRuntime | Failed
  /** Of a slave: how far it is behind its master. */
  readonly lagBytes?: number | undefined
}

/** What a broker tells of itself. */
export interface BrokerRuntime {
  readonly version: string
  readonly bootTimestamp: number
  /** Messages in a second, over the last ten. */
  readonly putTps: number
  readonly getTps: number
  readonly putToday: number
  /** Stalled background tasks and dropped messages. */
  readonly problems: readonly string[]
  /** 0 to 1; null when the broker cannot measure it. */
  readonly diskRatio: number | null
  /** As the broker writes it, such as `Total : 1.0 TiB, Free : 0.4 TiB.` */
  readonly diskCapacity: string
  /** When the oldest message was stored; 0 when there is none. */
  readonly earliestTimestamp: number
}

/** A topic in a list. */
export interface TopicRow {
  readonly topic: string
  readonly stats: TopicStats | Failed
}

/** How full a topic is. */
export interface TopicStats {
  readonly queues: number
  /** Messages that are stored. */
  readonly messages: number
  /** Messages in a second, over the last minute. */
  readonly putTps: number
  /** When the last message was stored; 0 when there is none. */
  readonly lastTimestamp: number
}

/** A topic with its queues. */
export interface TopicDetails {
  readonly stats: TopicStats
  readonly queues: readonly TopicQueue[]
  /** The groups that read it. */
  readonly groups: readonly string[]
}

/** A queue, as its broker has it. */
export interface TopicQueue {
  readonly brokerName: string
  readonly queueId: number
  readonly minOffset: number
  readonly maxOffset: number
  readonly lastTimestamp: number
}

/** How far a group is. */
export interface GroupState {
  /** Messages that wait; null for a broadcasting group, whose offsets brokers do not have. */
  readonly lag: number | null
  /** Messages handed out in a second, over the last minute. */
  readonly consumeTps: number
  /** Age of the oldest waiting message; 0 when nothing waits, null when it is unknown. */
  readonly behindMs: number | null
  /** Messages that retention deleted before the group consumed them. */
  readonly expired: number
}

/** A group in a list. */
export interface GroupRow {
  readonly group: string
  /** Undefined while it is unknown. */
  readonly state?: GroupState
  /** How the lag grew in the last five minutes; undefined when that is not known. */
  readonly growth?: number
}

/** Groups, with what the last look at the brokers found. */
export interface GroupPage extends Page<GroupRow> {
  /** Why that is old. */
  readonly error?: string
}

/** A curve; a lag is null where it is not known. */
export interface LagCurve {
  readonly times: readonly number[]
  readonly lags: readonly (number | null)[]
}

/** A group with its queues and members. */
export interface GroupDetails {
  readonly state: GroupState
  readonly curve: LagCurve
  /** The furthest behind first. */
  readonly queues: Page<GroupQueue>
  readonly members: Page<GroupMember>
  /** Dead letters that were not sent back. */
  readonly deadLetters: number
}

/** How far a group is in a queue. */
export interface GroupQueue {
  readonly topic: string
  readonly brokerName: string
  readonly queueId: number
  readonly consumerOffset: number
  readonly brokerOffset: number
  readonly lag: number
  readonly lastTimestamp: number
}

/** A client in a group. */
export interface GroupMember {
  readonly clientId: string
  readonly address: string
  readonly language: string
}

/** Where a message is. */
export interface MessagePlace {
  readonly topic: string
  readonly brokerName: string
  readonly queueId: number
  readonly queueOffset: number
}

/** A message in a list. */
export interface MessageRow extends MessagePlace {
  readonly msgId: string
  readonly storeTimestamp: number
  readonly tags: string
  readonly keys: string
  /** The topic that a dead letter came from. */
  readonly origin?: string
  /** The beginning of the body, in one line. */
  readonly preview: string
}

/** Messages, the newest first. */
export interface MessagePage {
  readonly rows: readonly MessageRow[]
  /** Given back as `cursor` it leads to older ones; undefined when there are none. */
  readonly older?: string
}

/** A body as people can read it. */
export interface ReadableBody {
  readonly kind: 'JSON' | 'text' | 'hex'
  readonly text: string
  /** Whether the text ends before the body does. */
  readonly isCut: boolean
}

/** All of a message. */
export interface MessageDetails extends MessageRow {
  readonly body: ReadableBody
  readonly bodyLength: number
  readonly bornTimestamp: number
  readonly bornHost: string
  readonly storeHost: string
  readonly reconsumeTimes: number
  readonly properties: readonly (readonly [name: string, value: string])[]
}

/** What became of a message in a group. */
export interface TrackRow {
  readonly group: string
  readonly trackType: string
  readonly exceptionDesc?: string
  readonly detail?: string
}

/** A group with dead letters. */
export interface DeadLetterRow {
  readonly group: string
  readonly count: { readonly waiting: number; readonly all: number } | Failed
}

/** How far the sending back of dead letters is. */
export interface ReplayProgress {
  readonly sent: number
  readonly total: number
}

/** A message that waits for its time. */
export interface DelayedRow extends MessageRow {
  /** When consumers get it. */
  readonly due: number
  /** The topic that it goes to. */
  readonly target: string
}

/** What brokers tell of delayed messages. */
export interface DelayedPage {
  /** Those that come next, as far as they were looked at, by their time. */
  readonly rows: readonly DelayedRow[]
  readonly counts: readonly DelayedCount[]
  /** Brokers that did not answer. */
  readonly errors: readonly string[]
}

/** How many messages wait for the same at a broker. */
export interface DelayedCount {
  readonly brokerName: string
  /** The delay of their level, such as `10s`, or the topic that timers go to. */
  readonly what: string
  readonly count: number
}
