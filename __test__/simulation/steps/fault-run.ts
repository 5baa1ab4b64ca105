/** A service sends and consumes through one fault of the mode `masters`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { RECENT_JOIN_MS } from '../../../ts/consumer/rebalance/common-view.js'
import type { MessageQueue, Producer } from '../../../ts/index.js'
import { queueOfOrderingKey } from '../../../ts/route/topic-publish-info.js'
import { MAX_ABSENCE_MS } from '../../../ts/route/topic-route-data.js'
import { NewGroup } from '../clients/new-group.js'
import { KEYED_WAYS, SendLoop, UNKEYED_WAYS, type Way } from '../clients/send-loop.js'
import type { QueueEvent } from '../clients/service-group.js'
import { SERVICE_TOPIC } from '../clients/service.js'
import { dueMessagesAreStored } from '../oracle/convergence.js'
import { checkStoredInOrder } from '../oracle/links.js'
import {
  type Allowance,
  checkHeldInClient,
  checkKeysStayed,
  checkUndisturbed,
  queuesAreDivided,
  routesAreWhole,
  sendsFlow,
  serviceReceives
} from '../oracle/masters.js'
import type { Machine } from '../system/machine.js'
import type { World } from '../world.js'

/** Enough for sends without a key to get to every master, unless they avoid one. */
const ROUNDS_IN_FAULT = 6
/** Each lasts nearly a timeout if the master hangs, and finding its silence may take two of those. */
const SETBACKS_UNTIL_AVOIDED = 3
/** Refusals are quick, so these are a few seconds, far less than the 30 between two periodic lookups. */
const SETBACKS_UNTIL_REFRESHED = 25
/** The first outlasts a timeout. In the second a silence is long known, and in the last keys move. */
const ABSENCE_MS = { short: 4_500, medium: 14_000, long: MAX_ABSENCE_MS + 6_000 }
/** Two timeouts find a silence, and by a third all sends that were written before have ended. */
const SILENCE_KNOWN_MS = 9_000

export interface Fault {
  /** The master that serves nobody meanwhile. */
  readonly away?: Machine
  /** The name of a master that responds to everything but sends. */
  readonly deaf?: string
  /** Whether the name servers drop a master. */
  readonly leavesRoute?: boolean
  /** The name of a master whose connections end. */
  readonly reset?: string
  /** An operator changes the writable queues, which moves keys by design. */
  readonly movesKeys?: boolean
  begin(): Promise<unknown> | void
  end?(): Promise<unknown> | void
}

function allowanceOf({ away, deaf, movesKeys }: Fault): Allowance {
  const sick = away?.name ?? deaf
  return ({ key }) => {
    if (key === undefined) return sick === undefined ? 0 : SETBACKS_UNTIL_AVOIDED
    if (key.queue.brokerName === sick) return Infinity
    return movesKeys ? SETBACKS_UNTIL_REFRESHED : 0
  }
}

/** What else a step chooses. */
interface Circumstances {
  readonly absence: keyof typeof ABSENCE_MS
  /** Who starts while a master is away. */
  readonly newcomer: 'nobody' | 'producer' | 'group'
}

function wholeQueues({ cluster, service, wait }: World): Promise<MessageQueue[]> {
  return wait.retry('a lookup', async () => {
    const found = await service.producer.fetchPublishMessageQueues(SERVICE_TOPIC)
    if (cluster.brokers.every(name => found.some(({ brokerName }) => brokerName === name))) return found
    throw new Error('the route lacks a master')
  })
}

function newKeyOf({ model }: World, queues: readonly MessageQueue[], broker: string) {
  for (;;) {
    const name = `key-${model.next()}`
    const queue = queueOfOrderingKey(queues, name)
    if (queue.brokerName === broker) return { name, queue }
  }
}

/** One fault, with the loops that send through it and the checks afterwards. */
export class FaultRun {
  readonly #loops: SendLoop[] = []
  readonly #allowed: Allowance
  /** The master that takes no sends. */
  readonly #sick: string | undefined
  #queues: MessageQueue[] = []
  #newGroup: NewGroup | undefined
  /** Ends when the newcomer has started. */
  #starting: Promise<unknown> | undefined
  readonly #newProducers: Producer[] = []
  #beganMs = 0

  constructor(
    private readonly world: World,
    private readonly fault: Fault,
    private readonly circumstances: Circumstances
  ) {
    this.#allowed = allowanceOf(fault)
    this.#sick = fault.away?.name ?? fault.deaf
  }

  async run(): Promise<void> {
    const { world } = this
    const stop = () => Promise.all(this.#loops.map(loop => loop.stop()))
    // A run that has failed does not wait for the sends in flight.
    await this.#sendThrough().finally(() => void stop())
    const isOverdue = this.fault.away !== undefined && performance.now() - this.#beganMs > MAX_ABSENCE_MS
    await world.wait.during('a send', stop())
    await world.wait.during('a shutdown', Promise.all(this.#newProducers.map(producer => producer.shutdown())))
    await this.#newGroup?.check(this.#sick!)
    await this.#check(isOverdue)
  }

  async #sendThrough(): Promise<void> {
    const { world, fault } = this
    await this.#prepare()
    this.#beganMs = performance.now()
    world.trace.log('the fault begins')
    await fault.begin()
    if (fault.away !== undefined) await this.#startNewcomer(fault.away.name)
    await sendsFlow(world, this.#freeLoops, ROUNDS_IN_FAULT, this.#allowed)
    if (this.#sick !== undefined) await this.#outlast(this.#sick)
    world.trace.log('the fault ends')
    await fault.end?.()
    await routesAreWhole(world)
    await this.#starting
    await sendsFlow(world, this.#loops, 2, this.#allowed)
  }

  /** For each way to send, it starts one loop without a key, and one with a new key of each master. */
  async #prepare(): Promise<void> {
    const { world } = this
    const { cluster, service } = world
    if (this.fault.away !== undefined && this.circumstances.newcomer === 'group') {
      this.#newGroup = new NewGroup(world, service)
      await this.#newGroup.writeHistory()
    }
    await queuesAreDivided(world)
    // On Apache's broker, the members cannot tell whether one that has just joined knows a master that then leaves.
    if (this.fault.leavesRoute && cluster.likeApache.length > 0) {
      const isSettled = (): boolean => performance.now() - service.group.changedAtMs >= RECENT_JOIN_MS
      await world.wait.until('divided', 0, () => (isSettled() ? '' : 'the queues keep changing hands'))
    }
    this.#queues = await wholeQueues(world)
    const keyed = (way: Way) =>
      cluster.brokers.map(name => new SendLoop(world, way, newKeyOf(world, this.#queues, name)))
    this.#loops.push(...UNKEYED_WAYS.map(way => new SendLoop(world, way)), ...KEYED_WAYS.flatMap(keyed))
    // The first sends open connections and create files, which says nothing about the fault.
    await sendsFlow(world, this.#loops, 1, () => Infinity)
    await queuesAreDivided(world)
    for (const list of [service.group.moves, service.group.repeats, ...this.#loops.map(loop => loop.setbacks)])
      list.length = 0
  }

  get #freeLoops(): SendLoop[] {
    return this.#loops.filter(({ key }) => key === undefined || key.queue.brokerName !== this.#sick)
  }

  async #startNewcomer(away: string): Promise<void> {
    const { world } = this
    // Its start may wait for the master.
    this.#starting = this.#newGroup?.startWithout(away).catch((error: unknown) => world.wait.fail(error))
    if (this.circumstances.newcomer !== 'producer') return
    const producer = await world.service.startProducer()
    this.#newProducers.push(producer)
    const keys = world.cluster.brokers.map(name => newKeyOf(world, this.#queues, name))
    this.#loops.push(...keys.map(key => new SendLoop(world, 'plain', key, producer)))
  }

  async #outlast(sick: string): Promise<void> {
    const { world, fault } = this
    // The length of an absence is the fault itself, and the clients measure it in real time.
    const reach = (ms: number) => sleep(Math.max(0, this.#beganMs + ms - performance.now()))
    const absenceMs = ABSENCE_MS[this.circumstances.absence]
    const tied = this.#loops.filter(loop => loop.key?.queue.brokerName === sick && loop.way !== 'oneway')
    await reach(Math.min(absenceMs, SILENCE_KNOWN_MS))
    const sentBefore = new Set(tied.flatMap(({ messages }) => messages))
    await reach(Math.min(absenceMs, ABSENCE_MS.medium))
    const sentSince = tied.flatMap(({ messages }) => messages).filter(message => !sentBefore.has(message))
    // The link of a master that is down accepts a connection before it ends it, so there a send may have been written.
    const hangs = fault.away !== undefined && !fault.leavesRoute
    if (hangs && !world.masters.stoodStillSince(this.#beganMs)) checkHeldInClient(sentSince)
    this.#checkOthers(world.service.group.moves)
    await reach(absenceMs)
    const sent = this.#freeLoops.flatMap(({ messages }) => messages)
    const readable = sent.filter(({ position }) => position !== undefined && position.brokerName !== fault.away?.name)
    await serviceReceives(world, readable)
  }

  /** @param isOverdue whether a master was away for so long that its keys and the group's queues have moved */
  async #check(isOverdue: boolean): Promise<void> {
    const { world, fault } = this
    const { model, service, trace } = world
    await dueMessagesAreStored(world)
    const topic = model.topics.get(SERVICE_TOPIC)!
    checkStoredInOrder(
      topic,
      this.#loops.flatMap(({ key, messages }) => (key === undefined ? [] : messages))
    )
    if (isOverdue) trace.count('overdue master', this.#sick!)
    if (!fault.movesKeys) checkKeysStayed(topic, isOverdue ? this.#freeLoops : this.#loops)
    await serviceReceives(world, topic.messages)
    if (!fault.movesKeys && !isOverdue) this.#checkOthers(service.group.moves)
    this.#checkOthers(service.group.repeats)
    // Producers learn of added queues only by their periodic lookup, which would move the keys of a later step.
    if (fault.movesKeys) await service.stop()
  }

  #checkOthers(events: readonly QueueEvent[]): void {
    const ofOthers = events.filter(({ brokerName }) => brokerName !== (this.fault.away?.name ?? this.fault.reset))
    checkUndisturbed(this.world, ofOthers, this.#beganMs)
  }
}
