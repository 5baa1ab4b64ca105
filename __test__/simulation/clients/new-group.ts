import { MessageQueue, type Producer, PushConsumer } from '../../../ts/index.js'
import { Violation } from '../oracle/violation.js'
import type { World } from '../world.js'
import type { Service } from './service.js'

/** More than the clocks of a client and a broker may differ without notice. */
const HISTORY_AGE_MS = 1_100

/** A group that starts at the end of a topic with a history, while a master is away. Neither is part of the model. */
export class NewGroup {
  readonly #topic: string
  readonly #got = new Set<string>()
  #producer!: Producer
  #consumer: Promise<PushConsumer> | undefined

  constructor(
    private readonly world: World,
    private readonly service: Service
  ) {
    this.#topic = `History${world.model.next()}`
  }

  /** A group reads a queue from its beginning if that has not lost a message yet, so the first ones are purged. */
  async writeHistory(): Promise<void> {
    const { admin, cluster, model, wait } = this.world
    await wait.retry('creating a topic', () =>
      admin.topics.create(this.#topic, { readQueueNums: 1, writeQueueNums: 1 })
    )
    await wait.until('routed', 0, async () => {
      const { brokerDatas } = await admin.topics.route(this.#topic)
      return brokerDatas.length === cluster.brokers.length ? '' : `${this.#topic} lacks a master`
    })
    this.#producer = await this.service.startProducer()
    await this.#send('purged', cluster.brokers)
    await this.#letPass(HISTORY_AGE_MS)
    await wait.retry('a purge', () => admin.topics.purge(this.#topic, { before: model.time.reached.wall }))
    await this.#send('old', cluster.brokers)
    await this.#letPass(HISTORY_AGE_MS)
  }

  /** Resolves when the group has started, and the masters that are there have a new message. */
  async startWithout(away: string): Promise<void> {
    const { cluster } = this.world
    this.#consumer = this.world.start(() => {
      const consumer = new PushConsumer({ ...this.service.optionsOf('new'), consumerGroup: `new-${this.#topic}` })
      consumer.subscribe(this.#topic, '*', ({ body }) => void this.#got.add(String(body)))
      return consumer
    })
    await this.#consumer
    await this.#send(
      'early',
      cluster.brokers.filter(name => name !== away)
    )
  }

  /** After the master has returned, the group has all that was sent since its start, and nothing else. */
  async check(away: string): Promise<void> {
    const { cluster, wait } = this.world
    await this.#send('late', cluster.brokers)
    const wanted = cluster.brokers.flatMap(name => [`late ${name}`, ...(name === away ? [] : [`early ${name}`])])
    await wait.until('begun', 0, () => {
      const unwanted = [...this.#got].find(body => !wanted.includes(body))
      if (unwanted !== undefined) throw new Violation('begun', `the new group has read "${unwanted}"`)
      const missing = wanted.find(body => !this.#got.has(body))
      return missing === undefined ? '' : `the new group lacks "${missing}"`
    })
    await wait.during(
      'a shutdown',
      Promise.all([this.#producer.shutdown(), this.#consumer!.then(consumer => consumer.shutdown())])
    )
  }

  async #send(kind: string, brokers: readonly string[]): Promise<void> {
    const sendTo = (name: string) =>
      this.#producer.send({ topic: this.#topic, body: `${kind} ${name}` }, new MessageQueue(this.#topic, name, 0))
    await Promise.all(brokers.map(name => this.world.wait.retry('a send', () => sendTo(name))))
  }

  #letPass(ms: number): Promise<void> {
    const { model, wait } = this.world
    const untilMs = model.time.reached.wall + ms
    return wait.until('available', 0, () => (model.time.reached.wall >= untilMs ? '' : 'the clocks stand still'))
  }
}
