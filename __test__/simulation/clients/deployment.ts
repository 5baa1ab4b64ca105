import { setTimeout as sleep } from 'node:timers/promises'
import {
  type BatchContext,
  LitePullConsumer,
  LiteTopicConsumer,
  type MessageExt,
  PushConsumer,
  allocateMessageQueueBalanced
} from '../../../ts/index.js'
import type { World } from '../world.js'
import { DeploymentSender } from './deployment-sender.js'
import { clientOptions } from './options.js'

export const HANDLER_KINDS = ['concurrent', 'batch', 'orderly', 'keyed', 'loop', 'poll', 'pop', 'lite'] as const
export type HandlerKind = (typeof HANDLER_KINDS)[number]

/** What the new version does differently. */
export type Change = 'nothing' | 'strategy' | 'filter'

type Consumer = PushConsumer | LitePullConsumer | LiteTopicConsumer

/** Longer than the head start that a former owner without a claim gets. */
const SLOW_CALL_MS = 900
/** A loop takes one message at a time, so only a few of its calls can be slow. */
const SLOW_EVERY: Record<HandlerKind, number> = {
  concurrent: 2,
  batch: 2,
  orderly: 7,
  keyed: 7,
  loop: 23,
  poll: 23,
  pop: 2,
  lite: 2
}
/** A failure in a batch or a loop would repeat other messages too. */
const FAILING_KINDS = new Set<HandlerKind>(['concurrent', 'orderly', 'keyed', 'pop', 'lite'])
const FAIL_EVERY = 13
const RETRY = { backoff: 1_000 }

/** A service with slow handlers that fail now and then, and default options. It has its own topic and sender. */
export class Deployment {
  /** By the id of a message, the members that were called with it. */
  readonly calls = new Map<number, string[]>()
  readonly #consumers: Consumer[] = []
  #runningSlowCalls = 0
  #members = 0

  private constructor(
    private readonly world: World,
    readonly kind: HandlerKind,
    readonly name: string,
    readonly sender: DeploymentSender
  ) {}

  static async open(world: World, wanted: HandlerKind): Promise<Deployment> {
    const { admin, cluster, model, wait } = world
    const name = `deployed-${model.next()}`
    const isMissing = wanted === 'lite' ? cluster.likeApache.length > 0 : wanted === 'pop' && cluster.hasOldMaster
    const kind = isMissing ? 'concurrent' : wanted
    const topic = { queues: 2, ...(kind === 'lite' && { attributes: { 'message.type': 'LITE' } }) }
    const group = kind === 'lite' ? { liteParent: name, liteMode: 'wildcard' as const } : {}
    await wait.retry('creating a topic', async () => {
      await admin.apply({ topics: { [name]: topic }, groups: { [name]: group } })
    })
    return new Deployment(world, kind, name, await DeploymentSender.open(world, name, kind === 'lite'))
  }

  /** How often a message is to be handled. */
  callsDue(id: number): number {
    // Apache's broker keeps only an offset, so a key that has failed before a shutdown repeats the keys after it.
    const isExempt = this.kind === 'keyed' && this.world.cluster.likeApache.length > 0
    return FAILING_KINDS.has(this.kind) && !isExempt && id % FAIL_EVERY === 0 ? 2 : 1
  }

  async startMember(change: Change): Promise<Consumer> {
    const { world, kind, name } = this
    const { likeApache, brokers } = world.cluster
    // A new process has a new address, and so any place in the order of the members.
    const member = `m${(world.model.next() * 7919) % 1009}`
    // Apache's broker cannot tell when all members have the new strategy, and skips what an old member does not want.
    const isBalanced = change === 'strategy' && likeApache.length < brokers.length
    const hasNewTag = change === 'filter' && likeApache.length === 0 && kind !== 'lite'
    const consumer = await world.start(() => this.#create(member, hasNewTag ? 'old || new' : 'old', isBalanced))
    world.trace.count('deployed', `${member} of ${name}`)
    this.#consumers.push(consumer)
    this.sender.sendsNewTag ||= hasNewTag
    if (consumer instanceof LitePullConsumer) this.#read(consumer, (...messages) => this.#handle(member, messages))
    return consumer
  }

  untilBusy(): Promise<void> {
    return this.world.wait.until('delivered', 0, () => (this.#runningSlowCalls > 0 ? '' : 'no slow call runs'))
  }

  async close(): Promise<void> {
    const clients = [...this.#consumers, this.sender.producer]
    await this.world.wait.during('a shutdown', Promise.all(clients.map(client => client.shutdown())))
  }

  #create(member: string, expression: string, isBalanced: boolean): Consumer {
    const { world, kind, name } = this
    const { namesrvAddr, clientIP, instanceName, onError } = clientOptions(world.cluster, world.trace, member)
    const common = { namesrvAddr, clientIP, instanceName, onError, consumerGroup: name }
    const handle = (message: MessageExt): Promise<void> => this.#handle(member, [message])
    if (kind === 'lite') {
      const worker = new LiteTopicConsumer({ ...common, topic: name, retry: RETRY })
      worker.eachMessage(handle)
      return worker
    }
    const options = {
      ...common,
      ...(isBalanced && kind !== 'pop' && { allocateMessageQueueStrategy: allocateMessageQueueBalanced }),
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' as const
    }
    if (kind === 'loop' || kind === 'poll') {
      const reader = new LitePullConsumer(options)
      reader.subscribe(name, expression)
      return reader
    }
    const consumeMode = kind === 'pop' ? 'POP' : 'PULL'
    // Each deployment changes between single messages and batches that fail in part.
    const hasBatchHandler = this.#members++ % 2 === 1
    const consumeMessageBatchMaxSize = kind === 'batch' && !hasBatchHandler ? 3 : 1
    const consumer = new PushConsumer({ ...options, consumeMode, consumeMessageBatchMaxSize, retry: RETRY })
    if (hasBatchHandler) {
      const orderly = { orderly: { orderly: true }, keyed: { orderly: 'orderingKey' } } as const
      consumer.subscribeBatches(name, expression, (messages, { fail }) => this.#handle(member, messages, fail), {
        maxMessages: 4,
        maxWaitMs: 30,
        ...((kind === 'orderly' || kind === 'keyed') && orderly[kind])
      })
      return consumer
    }
    consumer.subscribe(name, expression)
    if (kind === 'batch') consumer.registerMessageListener(messages => this.#handle(member, messages))
    else if (kind === 'concurrent' || kind === 'pop') consumer.eachMessage(handle)
    else consumer.eachMessage(handle, { orderly: kind === 'orderly' || 'orderingKey' })
    return consumer
  }

  #read(consumer: LitePullConsumer, handle: (...messages: MessageExt[]) => Promise<void>): void {
    const shutDown = consumer.shutdown.bind(consumer)
    let isPolling = true
    const read = async (): Promise<void> => {
      if (this.kind === 'loop') for await (const message of consumer.messages()) await handle(message)
      // oxlint-disable-next-line no-unmodified-loop-condition -- the shutdown ends it
      else while (isPolling) await handle(...(await consumer.poll(100)))
    }
    const reading = read().catch((error: unknown) => this.world.wait.fail(error))
    if (this.kind === 'loop') return
    // As the manual says, a program that polls commits its last batch before the shutdown.
    consumer.shutdown = async () => {
      isPolling = false
      await reading
      if (consumer.state === 'RUNNING') await consumer.commit(undefined, false)
      await shutDown()
    }
  }

  async #handle(member: string, messages: readonly MessageExt[], fail?: BatchContext['fail']): Promise<void> {
    const ids = messages.map(({ body }) => Number(String(body)))
    const failed = messages.filter((_, at) => !this.calls.has(ids[at]!) && this.callsDue(ids[at]!) > 1)
    for (const [at, id] of ids.entries()) {
      const { queueId, queueOffset } = messages[at]!
      this.calls.set(id, [...(this.calls.get(id) ?? []), member])
      this.world.trace.count('consumed', `${id} of ${this.name} by ${member}, at ${queueId}:${queueOffset}`)
    }
    if (ids.some(id => id % SLOW_EVERY[this.kind] === 0)) {
      this.#runningSlowCalls++
      await sleep(SLOW_CALL_MS)
      this.#runningSlowCalls--
    }
    for (const message of failed) {
      const error = new Error(`message ${message.body} fails once`)
      if (fail === undefined) throw error
      fail(message, error)
    }
  }
}
