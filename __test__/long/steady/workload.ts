/** Messages of every kind, while topics, groups and clients come and go. It keeps nothing for a finished message. */
import { Admin, LiteTopicConsumer, type MessageExt, PushConsumer, TransactionProducer } from '../../../ts/index.js'
import { until } from '../../support/until.js'

const FROM_FIRST = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const
const RETRY = { retry: { attempts: 2, backoff: 1_000 } }
/** Each tenant has a lite topic for this many rounds, and then never returns. */
const TENANT_ROUNDS = 20
const ROUNDS_PER_DEAD_LETTER = 200
const YEAR_MS = 365 * 86_400_000
const GROUPS = ['billing', 'workers', 'tenants']
const PADDING = 'x'.repeat(200)

/** What the handlers throw. */
export const PLANNED_FAILURE = /planned failure/

export class Workload {
  sent = 0
  finished = 0
  readonly #common: { namesrvAddr: string; mqClientApiTimeout: number }
  readonly #admin: Admin
  readonly #producer: TransactionProducer
  readonly #consumers: { start(): Promise<void>; shutdown(): Promise<void> }[]
  #rounds = 0
  #visits = 0

  constructor(namesrvAddr: string) {
    this.#common = { namesrvAddr, mqClientApiTimeout: 30_000 }
    this.#admin = new Admin(this.#common)
    this.#producer = new TransactionProducer({
      ...this.#common,
      producerGroup: 'site',
      sendMsgTimeout: 30_000,
      transactionListener: { checkLocalTransaction: () => 'COMMIT_MESSAGE' }
    })
    const options = { ...this.#common, ...FROM_FIRST, ...RETRY }
    const billing = new PushConsumer({ ...options, consumerGroup: 'billing' })
    billing.subscribe('Orders', '*', this.#handle)
    const ledger = new PushConsumer({ ...options, consumerGroup: 'ledger' })
    ledger.subscribe('Entries', '*', this.#handle, { orderly: true })
    const workers = new PushConsumer({ ...options, consumerGroup: 'workers', consumeMode: 'POP' })
    workers.subscribe('Jobs', '*', this.#handle)
    const tenants = new LiteTopicConsumer({ ...this.#common, ...RETRY, consumerGroup: 'tenants', topic: 'TenantJobs' })
    tenants.eachMessage(this.#handle)
    this.#consumers = [billing, ledger, workers, tenants]
  }

  async start(): Promise<void> {
    await Promise.all([this.#admin.start(), this.#producer.start()])
    await this.#admin.apply({
      topics: {
        Orders: { queues: 4, attributes: { 'deduplication.window.ms': '60000' } },
        Entries: { queues: 4 },
        Jobs: { queues: 4, attributes: { 'message.type': 'PRIORITY' } },
        TenantJobs: { attributes: { 'message.type': 'LITE' }, liteExpirationMs: 60_000 },
        Ticks: { queues: 1, retentionMs: 60_000 },
        Audit: { queues: 1, retentionMs: YEAR_MS },
        ...Object.fromEntries(GROUPS.map(group => [`%DLQ%${group}`, { queues: 1, retentionMs: 60_000 }]))
      },
      groups: { tenants: { liteParent: 'TenantJobs', liteMode: 'wildcard' } }
    })
    await this.#admin.schedules.set('tick', { everyMs: 10_000, message: { topic: 'Ticks', body: 'tick' } })
    await Promise.all(this.#consumers.map(consumer => consumer.start()))
    // It goes to the archive, and outlives every file of the log.
    await this.#producer.send({ topic: 'Audit', body: 'opened' })
  }

  /** Sends one message of each kind. */
  async round(): Promise<void> {
    const [producer, round] = [this.#producer, this.#rounds++]
    const order = { topic: 'Orders', body: PADDING }
    const tags = round % ROUNDS_PER_DEAD_LETTER === 0 ? 'fails' : round % 10 === 0 ? 'fails-once' : 'works'
    const sends = [
      producer.send({ ...order, tags, keys: `order-${round}` }),
      producer.send({ ...order, delayMs: 1_000 + (round % 5) * 1_000 }),
      producer.send({ ...order, delayTimeLevel: 1 }),
      producer.send({ ...order, deduplicationId: `paid-${round}` }),
      producer.sendMessageInTransaction(order, () => (round % 20 === 0 ? 'UNKNOW' : 'COMMIT_MESSAGE')),
      producer.sendOneway(order),
      producer.send({ topic: 'Entries', body: PADDING, orderingKey: `account-${round}` }),
      producer.send({ topic: 'Jobs', body: PADDING, tags, keys: `job-${round}` }),
      producer.send({ topic: 'Jobs', body: PADDING, priority: 3 }),
      producer.send({ topic: 'TenantJobs', body: PADDING, tags, liteTopic: `t${Math.floor(round / TENANT_ROUNDS)}` })
    ]
    this.sent += sends.length
    await Promise.all(sends)
  }

  /** A new topic and a new group are used by a new client, and deleted. The long-lived producer sends to the topic. */
  async visit(): Promise<void> {
    const visit = this.#visits++
    const [topic, consumerGroup] = [`Passing${visit}`, `passing${visit}`]
    await this.#admin.topics.create(topic, { readQueueNums: 2, writeQueueNums: 2 })
    const consumeMode = visit % 2 === 0 ? 'POP' : 'PULL'
    const consumer = new PushConsumer({ ...this.#common, ...FROM_FIRST, ...RETRY, consumerGroup, consumeMode })
    let seen = 0
    consumer.subscribe(topic, '*', message => {
      failAsTagged(message)
      seen++
    })
    await consumer.start()
    await this.#producer.send({ topic, body: 'retried', tags: 'fails-once' })
    await this.#producer.send({ topic, body: 'delayed', delayMs: 1_000 })
    await this.#producer.sendMessageInTransaction({ topic, body: 'committed' }, () => 'COMMIT_MESSAGE')
    await until(`${consumerGroup} has finished`, () => seen >= 3)
    await consumer.shutdown()
    await this.#admin.topics.purge(topic, { before: new Date(8e15) })
    await this.#admin.groups.delete(consumerGroup)
    await this.#admin.topics.delete(topic)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#admin, this.#producer, ...this.#consumers].map(client => client.shutdown()))
  }

  readonly #handle = (message: MessageExt): void => {
    const isLastAttempt = message.reconsumeTimes > 0
    if (message.tags === 'fails' && isLastAttempt) this.finished++
    failAsTagged(message)
    this.finished++
  }
}

function failAsTagged({ tags, reconsumeTimes }: MessageExt): void {
  if (tags === 'fails' || (tags === 'fails-once' && reconsumeTimes === 0)) throw new Error('planned failure')
}
