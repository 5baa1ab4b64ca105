/** A backlog behind a link, and what a receiver must make of it. */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { startAdmin, startProducer } from '../clients/clients.js'
import { MEMBERS, RECEIVERS, type ReceiverKind } from '../clients/receivers.js'
import type { LinkShape } from '../network-link.js'
import { TemporaryDirectory } from '../owned.js'
import { type LinkedServer, startBehindLink } from '../servers/linked-server.js'
import { until } from '../until.js'

const TOPIC = 'Backlog'
const QUEUES = 8
const PREPARATION_TIMEOUT_MS = 60_000
/** Less than the two minutes for which a broker lists a dead connection as a member. */
const RECEIVING_TIMEOUT_MS = 100_000

export interface BacklogSize {
  readonly count: number
  readonly bodyBytes: number
}

/** Backlogs are stored one at a time, because that work would otherwise stall the links of this process. */
let prepared: Promise<unknown> = Promise.resolve()

export class Backlog {
  readonly #directory = new TemporaryDirectory()
  readonly #instanceName = randomUUID()
  readonly #received = new Set<string>()
  readonly #faults = { errors: [] as string[], duplicates: 0, usedAttempts: 0 }
  #stop: (() => Promise<void>) | undefined

  private constructor(
    readonly server: LinkedServer,
    private readonly kind: ReceiverKind,
    private readonly size: BacklogSize
  ) {}

  static async behind(shape: LinkShape, kind: ReceiverKind, size: BacklogSize): Promise<Backlog> {
    const stored = prepared.then(() => store(shape, kind === 'liteGroup', size))
    prepared = Promise.allSettled([stored])
    const server = await stored
    return new Backlog(server, kind, size)
  }

  /** What the link has carried to the receivers, as a part of the backlog. */
  get carriedPart(): number {
    return this.server.link.down.carriedBytes / (this.size.count * this.size.bodyBytes)
  }

  async untilCarried(part: number): Promise<void> {
    await until('the link carries the messages', () => this.carriedPart >= part, { timeoutMs: RECEIVING_TIMEOUT_MS })
  }

  /** Runs a receiver until this part of the backlog has arrived, and shuts it down. */
  async receive(part = 1): Promise<void> {
    const { errors } = this.#faults
    const onError = (error: Error, doing: string): void => void errors.push(`${doing}: ${error.message}`)
    this.#stop = await RECEIVERS[this.kind]({
      topic: TOPIC,
      client: { namesrvAddr: this.server.nameServerAddress, instanceName: this.#instanceName, onError },
      directory: this.#directory.path,
      onMessage: ({ msgId, reconsumeTimes }) => this.#record(msgId, reconsumeTimes)
    })
    const hasArrived = (): true => {
      assert.ok(this.#received.size >= this.size.count * part, `only ${this.#received.size}: ${errors.join('; ')}`)
      return true
    }
    await until('the messages arrive', hasArrived, { timeoutMs: RECEIVING_TIMEOUT_MS })
    await this.#stop()
  }

  assertNoFault(): void {
    assert.deepEqual(this.#faults, { errors: [], duplicates: 0, usedAttempts: 0 })
  }

  async assertCommitted(): Promise<void> {
    if (!(this.kind in MEMBERS) || this.kind === 'broadcasting') return
    await using admin = await startAdmin(this.server.direct, { mqClientApiTimeout: PREPARATION_TIMEOUT_MS })
    assert.equal((await admin.groups.lag(TOPIC)).lag.toNumber(), 0)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stop?.()
    await this.server[Symbol.asyncDispose]()
    this.#directory[Symbol.dispose]()
  }

  #record(msgId: string, reconsumeTimes: number): void {
    if (reconsumeTimes > 0) this.#faults.usedAttempts++
    if (this.#received.has(msgId)) this.#faults.duplicates++
    this.#received.add(msgId)
  }
}

async function store(shape: LinkShape, isLite: boolean, { count, bodyBytes }: BacklogSize): Promise<LinkedServer> {
  const server = await startBehindLink(shape)
  await using admin = await startAdmin(server.direct, { mqClientApiTimeout: PREPARATION_TIMEOUT_MS })
  const queues = { readQueueNums: QUEUES, writeQueueNums: QUEUES }
  await admin.topics.create(TOPIC, { ...queues, ...(isLite && { attributes: { 'message.type': 'LITE' } }) })
  if (isLite) await admin.groups.create(TOPIC, { liteParent: TOPIC, liteMode: 'wildcard' })
  const options = { sendMsgTimeout: PREPARATION_TIMEOUT_MS, compressMsgBodyOverHowmuch: 2 * bodyBytes }
  await using producer = await startProducer(server.direct, options)
  const send = (at: number) =>
    producer.send({ topic: TOPIC, body: randomBytes(bodyBytes), ...(isLite && { liteTopic: `name${at % QUEUES}` }) })
  await Promise.all(Array.from({ length: count }, (_, at) => send(at)))
  return server
}
