/** A queue passes from one member to the next without a duplicate, on any broker. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { type TestContext, it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  Admin,
  LitePullConsumer,
  type MessageExt,
  MessageQueue,
  Producer,
  PushConsumer,
  type PushConsumerOptions,
  type SessionCredentialsInit
} from '../../../ts/index.js'
import { retryTopicOf } from '../../../ts/message/topics.js'
import { KILLED, NOT_FOUND, OUTAGE, allow } from '../background-errors.js'
import { KillableRegistry } from '../clients/killable.js'
import { until } from '../until.js'

/** Far less than the minute after which Apache's broker frees a lock, or the 35 seconds that a next owner waits. */
const PROMPTLY = { timeoutMs: 20_000 }
/** Longer than the time after which our broker takes a queue from a member that shows no sign of life. */
const LONG_CALL_MS = 6_500

type Options = Partial<PushConsumerOptions> & { orderly?: true | 'orderingKey' }

/** A group with its own topic. The first queues go to the member whose name sorts first. */
export class Stage {
  readonly name = `HandOver${randomUUID().slice(0, 8)}`
  /** `member body`, in the order in which the calls began. */
  readonly calls: string[] = []
  readonly admin: Admin
  readonly #producer: Producer
  readonly #gates = new Map<string, () => void>()
  readonly #clients: { shutdown(): Promise<void> }[] = []
  #brokerName = ''

  private constructor(
    readonly namesrvAddr: string,
    credentials: SessionCredentialsInit | undefined
  ) {
    this.admin = new Admin({ namesrvAddr, credentials, onError: allow(OUTAGE) })
    this.#producer = new Producer({
      namesrvAddr,
      credentials,
      producerGroup: this.name,
      sendMsgTimeout: 30_000,
      onError: allow(OUTAGE)
    })
  }

  static async open(
    t: TestContext,
    namesrvAddr: string,
    queues = 1,
    credentials?: SessionCredentialsInit
  ): Promise<Stage> {
    const stage = new Stage(namesrvAddr, credentials)
    t.after(() => stage.#close())
    await Promise.all([stage.admin.start(), stage.#producer.start()])
    await stage.admin.topics.create(stage.name, { readQueueNums: queues, writeQueueNums: queues })
    const [first] = await until('it has a route', () => stage.#producer.fetchPublishMessageQueues(stage.name))
    stage.#brokerName = first!.brokerName
    return stage
  }

  /** The first call for a body that begins with `slow` lasts until {@link finish}. */
  readonly handle = (member: string) => async (message: MessageExt) => {
    const body = String(message.body)
    this.calls.push(`${member} ${body}`)
    if (body.startsWith('slow') && !this.#gates.has(body)) await new Promise<void>(end => this.#gates.set(body, end))
  }

  finish(body: string): void {
    this.#gates.get(body)!()
  }

  async send(bodies: readonly string[], queueId = 0, keys?: string): Promise<void> {
    const queue = new MessageQueue(this.name, this.#brokerName, queueId)
    for (const body of bodies) await this.#producer.send({ topic: this.name, body, ...(keys && { keys }) }, queue)
  }

  /** Sends a message that is due in two hours to the retry topic, and returns the topic that has stored it. */
  async sendToRetryTopic(): Promise<string> {
    const topic = retryTopicOf(this.name)
    const { offsetMsgId } = await this.#producer.send({ topic, body: 'copy', delayTimeLevel: 18 })
    return (await until('it is stored', () => this.admin.messages.find(topic, offsetMsgId))).storedTopic
  }

  optionsOf(member: string) {
    const { namesrvAddr, name } = this
    const consumeFromWhere = 'CONSUME_FROM_FIRST_OFFSET' as const
    return { namesrvAddr, consumerGroup: name, instanceName: `${member}-${name}`, consumeFromWhere }
  }

  async join(member: string, { orderly, ...options }: Options = {}) {
    const registry = new KillableRegistry()
    const consumer = new PushConsumer(
      { ...this.optionsOf(member), onError: allow(KILLED, NOT_FOUND), ...options },
      registry
    )
    if (orderly === undefined) consumer.subscribe(this.name, '*', this.handle(member))
    else consumer.subscribe(this.name, '*', this.handle(member), { orderly: orderly === true || (({ keys }) => keys) })
    await this.start(consumer)
    return Object.assign(consumer, { kill: () => void registry.kill(consumer) })
  }

  async start(consumer: PushConsumer | LitePullConsumer): Promise<void> {
    this.#clients.push(consumer)
    await consumer.start()
  }

  called(call: string): Promise<unknown> {
    return until(`the call "${call}" begins`, () => this.calls.includes(call), PROMPTLY)
  }

  revokedFrom(consumer: PushConsumer): Promise<unknown> {
    return until('the queue is revoked', () => !consumer.assignedMessageQueues.some(({ topic }) => topic === this.name))
  }

  waitsForLock(consumer: PushConsumer): Promise<unknown> {
    return until('the next owner waits', async () => {
      const { queues } = await consumer.health()
      return queues.some(({ messageQueue, waitsFor }) => messageQueue.topic === this.name && waitsFor === 'lock')
    })
  }

  async #close(): Promise<void> {
    for (const end of this.#gates.values()) end()
    await Promise.all([...this.#clients, this.admin, this.#producer].map(client => client.shutdown()))
  }
}

export function handOverChecks(nameServer: () => string): void {
  it('the next owner waits for a long call, and repeats nothing', async t => {
    const stage = await Stage.open(t, nameServer())
    const former = await stage.join('b')
    await stage.send(['slow', 'quick'])
    await stage.called('b quick')
    const next = await stage.join('a')
    await stage.revokedFrom(former)
    await stage.waitsForLock(next)
    await stage.send(['later'])
    await sleep(LONG_CALL_MS)
    assert.equal((await next.health()).healthy, true)
    stage.finish('slow')
    await stage.called('a later')
    assert.deepEqual(stage.calls, ['b slow', 'b quick', 'a later'])
  })

  for (const event of ['joins', 'shuts down'] as const) {
    it(`no message of a key that was ahead of another is repeated when a member ${event}`, async t => {
      const stage = await Stage.open(t, nameServer())
      const options = { orderly: 'orderingKey' } as const
      await stage.send(['slow', 'gap'], 0, 'late')
      await stage.send(['ahead'], 0, 'early')
      await stage.send(['behind'], 0, 'late')
      const former = await stage.join('b', options)
      await stage.called('b ahead')
      if (event === 'shuts down') void former.shutdown()
      await stage.join('a', options)
      await stage.revokedFrom(former)
      await stage.send(['last'], 0, 'early')
      stage.finish('slow')
      await Promise.all([stage.called('a behind'), stage.called('a last')])
      assert.deepEqual(stage.calls.map(call => call.slice(2)).sort(), ['ahead', 'behind', 'gap', 'last', 'slow'])
    })
  }

  it('a copy for the retry topic does not become a dead letter while the next owner waits', async t => {
    const stage = await Stage.open(t, nameServer())
    await stage.join('b')
    await stage.send(['slow'])
    await stage.called('b slow')
    await stage.waitsForLock(await stage.join('a'))
    // Members send such a copy for a static topic, and after a failed send-back.
    assert.equal(await stage.sendToRetryTopic(), 'SCHEDULE_TOPIC_XXXX')
  })

  it('the next owner waits for the body of a loop', async t => {
    const stage = await Stage.open(t, nameServer())
    const former = new LitePullConsumer({ ...stage.optionsOf('b'), onError: allow(NOT_FOUND) })
    former.subscribe(stage.name)
    await stage.start(former)
    void (async () => {
      for await (const message of former.messages()) await stage.handle('b')(message)
    })()
    await stage.send(['slow', 'waiting'])
    await stage.called('b slow')
    const next = await stage.join('a')
    await until('the queue is revoked', () => former.assignment().length === 0)
    await stage.waitsForLock(next)
    stage.finish('slow')
    await stage.called('a waiting')
    assert.deepEqual(stage.calls, ['b slow', 'a waiting'])
  })

  it('a member that dies during its last call does not hold up the next owner', async t => {
    const stage = await Stage.open(t, nameServer())
    const former = await stage.join('b')
    await stage.send(['slow'])
    await stage.called('b slow')
    await stage.waitsForLock(await stage.join('a'))
    former.kill()
    await stage.called('a slow')
  })

  it('a group that dies as a whole does not hold up its successors', async t => {
    const stage = await Stage.open(t, nameServer(), 2)
    const former = await stage.join('x')
    await Promise.all([stage.send(['slow0'], 0), stage.send(['slow1'], 1)])
    await Promise.all([stage.called('x slow0'), stage.called('x slow1')])
    former.kill()
    await Promise.all([stage.join('a'), stage.join('b')])
    await until('both are repeated', () => stage.calls.length >= 4, PROMPTLY)
  })

  it('a call that hangs keeps its queue for a limited time, and is reported', async t => {
    const stage = await Stage.open(t, nameServer())
    const reports: string[] = []
    const onError = ({ message }: Error, doing: string): void => void reports.push(`${doing}: ${message}`)
    await stage.join('b', { awaitTerminationMillisWhenShutdown: 1_000, onError })
    await stage.send(['slow'])
    await stage.called('b slow')
    await stage.join('a')
    await stage.called('a slow')
    assert.match(reports.join(), /handing over .*: messages from offset 0 on were still being handled after 1000 ms/)
  })
}
