import type { RocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { isLogical } from '../../route/logical-queues.js'
import { IdleMap } from '../idle-map.js'
import { type SendContent, turnKeysOf } from './model/content.js'
import { type Objection, objectionOf } from './model/errors.js'
import type { Binding, SendPlan } from './model/plan.js'
import { isAway } from './route/choose-queue.js'
import type { PublishTable } from './route/publish-table.js'
import { SendQueue } from './route/send-queue.js'
import type { HeldKeys } from './route/turns.js'
import { Entries } from './transport/entries.js'
import { Lists, takesTurnAt } from './transport/lists/lists.js'
import { Link, type Master, type SendContext, type Target, type Transport } from './transport/transport.js'

/** A power of two. */
const RECENT_LANES = 64

/** The way of one producer to one broker. */
export class Broker {
  readonly link: Link
  readonly entries: Entries
  readonly lists: Lists

  constructor(context: SendContext, name: string) {
    this.link = new Link(context, name)
    this.entries = new Entries(this.link)
    this.lists = new Lists(this.link, this.entries)
  }

  /** Requests may be left from before the broker was known to be ours, and an entry must not overtake them. */
  transportTo({ sharesFrames }: Master): Transport {
    return sharesFrames && this.lists.isIdle ? this.entries : this.lists
  }

  submitAll(): void {
    this.lists.submitAll()
  }

  /** Whether it has no batch, open or in flight, and holds no memory for one. */
  get isIdle(): boolean {
    return this.link.inFlight === 0 && this.entries.isIdle && this.lists.isIdle
  }

  /** An attempt has failed, which may change how later ones leave. */
  noteFailure(content: SendContent, error: RocketMQError): void {
    this.lists.support.noteFailure(content, error)
  }
}

/** The way of one producer to one queue. Every send gets one. */
export class Lane implements Target {
  readonly wireTopic: string
  readonly #lanes: Lanes
  readonly #table: PublishTable
  /** Undefined for a logical queue, which moves between brokers. */
  readonly #broker: Broker | undefined

  constructor(
    lanes: Lanes,
    table: PublishTable,
    public mq: MessageQueue,
    readonly queue: SendQueue
  ) {
    this.wireTopic = table.wireTopic(mq.topic)
    this.#lanes = lanes
    this.#table = table
    this.#broker = isLogical(mq.brokerName) ? undefined : lanes.brokerOf(mq.brokerName)
  }

  get broker(): Broker {
    return this.#broker ?? this.#lanes.brokerOf(this.#table.brokerNameOf(this.mq))
  }

  get brokerName(): string {
    return this.broker.link.brokerName
  }

  get master(): Master {
    return this.broker.link.master
  }

  /** Whether an attempt that is cut short could only be repeated at a broker that would store it again. */
  needsWholeTimeout(binding: Binding): boolean {
    return binding === 'queue' && this.master.mayReorder
  }

  /**
   * Whether a one-way send asks for a response to keep the order of its key. Nothing else could end its turn, and
   * without a number it would be stored before an earlier send that has to be repeated. One that is held needs
   * a response too, because it may be the trial. So does one that a broker with other data may refuse.
   */
  acknowledgesOneway(content: SendContent): boolean {
    const { master } = this
    if (master.mayBeReplaced || master.health.isInTrouble(master.address)) return true
    return takesTurnAt(master, this, content) || (this.queue.mayRepeat && turnKeysOf(content) !== undefined)
  }

  /** Why the broker must not get a send. */
  objectionTo(content: SendContent, { bulk }: SendPlan): Objection | undefined {
    if (!content.timer && !content.batch && (content.deduplicationIds ?? content.liteTopic) === undefined)
      return undefined
    const { link, lists } = this.broker
    const objection = objectionOf(content, link.brokerName, link.master.features)
    return objection ?? (content.batch && bulk !== undefined ? lists.support.objectionTo(content, bulk) : undefined)
  }
}

/** The lanes, brokers and send queues of a producer. */
export class Lanes {
  readonly #context: SendContext
  readonly #brokers = new Map<string, Broker>()
  /** A broker may still know the last number of a lane that was forgotten, so new ones begin above it. */
  #firstNumber = 1
  readonly #lanes = new IdleMap<Lane>({
    keeps: ({ queue }) => !queue.isIdle,
    forgotten: ({ queue }) => {
      this.#firstNumber = Math.max(this.#firstNumber, queue.sequence.number)
      this.#recent.fill(undefined)
    }
  })
  /** By queue id, which saves the consecutive sends to a topic their lookup. */
  readonly #recent = Array.from<Lane | undefined>({ length: RECENT_LANES })
  /**
   * By topic, for the sends that wait for its route, and for the sends that have found none of its brokers available.
   */
  readonly #forRoutes = new IdleMap<SendQueue>({ keeps: queue => !queue.isIdle })
  #hasRouteQueues = false
  readonly #forBrokers = new IdleMap<SendQueue>({ keeps: queue => !queue.isIdle })

  constructor(context: SendContext) {
    this.#context = context
  }

  get brokers(): Broker[] {
    return [...this.#brokers.values()]
  }

  get all(): Lane[] {
    return this.#lanes.values()
  }

  get sendQueues(): SendQueue[] {
    return [...this.#forRoutes.values(), ...this.#forBrokers.values(), ...this.all.map(({ queue }) => queue)]
  }

  of(mq: MessageQueue): Lane {
    const recent = this.#recent[mq.queueId & (RECENT_LANES - 1)]
    return recent?.mq === mq ? recent : this.#find(mq)
  }

  brokerOf(name: string): Broker {
    return this.#brokers.getOrInsertComputed(name, () => new Broker(this.#context, name))
  }

  forRoute(topic: string): SendQueue {
    this.#hasRouteQueues = true
    return this.#queueIn(this.#forRoutes, topic)
  }

  forAnyBroker(topic: string): SendQueue {
    return this.#queueIn(this.#forBrokers, topic)
  }

  /** Whether sends wait for the route of a topic. A new one must not overtake them when the route arrives. */
  awaitsRoute(topic: string): boolean {
    if (!this.#hasRouteQueues) return false
    const queue = this.#forRoutes.get(topic)
    if (queue?.isIdle === false) return true
    if (queue !== undefined) this.#forRoutes.delete(topic)
    this.#hasRouteQueues = this.#forRoutes.size > 0
    return false
  }

  /** The sends for a master that takes none get only half of back-pressure's room, or they would stop all others. */
  crowdsOutOthers(lane: Lane, binding: Binding, { bulk }: SendPlan): boolean {
    const context = this.#context
    if (!context.backPressure.isHalfFull || bulk !== undefined) return false
    if (!this.#isFailing(lane) || context.instance.masters.failsOver(lane.brokerName)) return false
    if (this.#topicWorksElsewhere(lane)) return binding !== 'none'
    const ofTopic = context.table.brokersOf(lane.mq.topic)
    return this.#brokers.keys().some(name => !ofTopic.includes(name) && !isAway(context, name))
  }

  /** Whether another master that works could take a send after an attempt without a response. */
  hasAlternative(lane: Lane, binding: Binding): boolean {
    const failsOver = this.#context.instance.masters.failsOver(lane.brokerName)
    return binding === 'none' && !failsOver && this.#topicWorksElsewhere(lane)
  }

  /** Whether its master is away, or keeps refusing the sends to it. */
  #isFailing({ brokerName, queue }: Lane): boolean {
    return queue.outage !== undefined || isAway(this.#context, brokerName)
  }

  #topicWorksElsewhere({ mq, brokerName }: Lane): boolean {
    const lanes = this.#context.table.get(mq.topic)?.messageQueues.map(each => this.of(each)) ?? []
    return lanes.some(lane => lane.brokerName !== brokerName && !this.#isFailing(lane))
  }

  #find(mq: MessageQueue): Lane {
    const lane = this.#lanes.get(mq.key) ?? this.#add(mq)
    // A result has the very queue that its caller or the current route has given.
    lane.mq = mq
    return (this.#recent[mq.queueId & (RECENT_LANES - 1)] = lane)
  }

  #add(mq: MessageQueue): Lane {
    // Before the new queue gets its first number.
    this.#lanes.forgetIdle()
    const lane = new Lane(this, this.#context.table, mq, this.#newQueue())
    this.#lanes.set(mq.key, lane)
    return lane
  }

  #queueIn(queues: IdleMap<SendQueue>, topic: string): SendQueue {
    const queue = queues.get(topic) ?? this.#newQueue()
    queues.set(topic, queue)
    return queue
  }

  #newQueue(): SendQueue {
    return new SendQueue(this.#context.retryTimer, this.#firstNumber)
  }
}

/** What the sends of a producer share, with their lanes. */
export interface LaneContext extends SendContext {
  readonly lanes: Lanes
  readonly heldKeys: HeldKeys
}

/** A send with state of its own, as its parts see it. */
export interface SendView {
  readonly context: LaneContext
  readonly plan: SendPlan
  content: SendContent
  /** The lane of its current attempt; undefined until the first is chosen. */
  readonly lane: Lane | undefined
  binding: Binding
}
