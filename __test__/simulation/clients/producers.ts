import { setTimeout as sleep } from 'node:timers/promises'
import {
  AbortedError,
  type MessageBody,
  type MessageInit,
  Producer,
  type ProducerOptions,
  type SendResult,
  TransactionProducer
} from '../../../ts/index.js'
import { idOfBody } from '../model/body.js'
import { type SentMessage, priorityOf } from '../model/message.js'
import { SendObserver } from '../oracle/send-observer.js'
import { Violation } from '../oracle/violation.js'
import { LOG_FILE_BYTES } from '../system/settings.js'
import type { World } from '../world.js'
import { clientOptions } from './options.js'

/** What the producers of a run use. */
export interface ProducerSpec {
  readonly compressType?: 'ZLIB' | 'LZ4' | 'ZSTD'
  /** `rpc` comes with `autoBatch`: together they send batches in Apache's encoding. */
  readonly hook?: 'none' | 'send' | 'rpc'
  /** A serializer that reuses its buffer. */
  readonly serializer?: boolean
  readonly signals?: boolean
  readonly tracing?: boolean
}

const APACHE_BATCHES = { autoBatch: true, rpcHook: { doBeforeRequest() {}, doAfterResponse() {} } }

/** Returns a function that copies each body over the one before. */
export function reusedBuffer(): (body: MessageBody) => Buffer {
  const buffer = Buffer.alloc(LOG_FILE_BYTES)
  return body => buffer.subarray(0, Buffer.from(body as string | Buffer).copy(buffer))
}

export function toInit(message: SentMessage): MessageInit {
  const { spec, body, key, deduplicationId } = message
  const tags = spec.filtered ? 'other' : 'wanted'
  return {
    topic: spec.topic,
    body,
    tags,
    properties: { kind: tags, id: `${message.id}` },
    deduplicationId,
    priority: priorityOf(message),
    ...(key && { orderingKey: key })
  }
}

/** The response of the local transaction, and of each check. */
export function decide({ transaction }: SentMessage): 'COMMIT_MESSAGE' | 'ROLLBACK_MESSAGE' | 'UNKNOW' {
  if (transaction!.asked++ < transaction!.undecidedFor) return 'UNKNOW'
  transaction!.decided = true
  return transaction!.commits ? 'COMMIT_MESSAGE' : 'ROLLBACK_MESSAGE'
}

/** Longer than several of the broker's intervals take, and short enough for a shutdown to wait for it. */
const HANG_MS = 2_000

async function check(message: SentMessage): Promise<ReturnType<typeof decide>> {
  const state = decide(message)
  const { checks } = message.transaction!
  if (state !== 'UNKNOW' || checks === undefined) return state
  if (checks === 'hang') await sleep(HANG_MS)
  throw new Error('the database is down')
}

/** Unmodelled messages that fill log files. The topic is never deleted. */
export const FILLER_TOPIC = 'Filler'

/** The producers of a run, started on first use. */
export class Producers {
  readonly observer: SendObserver
  readonly #neverAborted = new AbortController().signal
  #abortedSoon = AbortSignal.abort()
  #sendsWithSignal = 0
  readonly #plain = new Map<boolean, Producer>()
  #transactional: TransactionProducer | undefined

  constructor(
    private readonly world: World,
    private readonly spec: ProducerSpec
  ) {
    this.observer = new SendObserver(world)
  }

  /** The producers that last for the whole run. */
  get running(): Producer[] {
    return [...this.#plain.values(), ...(this.#transactional ? [this.#transactional] : [])]
  }

  async plain(autoBatch = false): Promise<Producer> {
    if (!this.#plain.has(autoBatch)) {
      this.#plain.set(autoBatch, await this.#start(() => new Producer({ autoBatch, ...this.#options('producer') })))
    }
    return this.#plain.get(autoBatch)!
  }

  /** A new one, with connections of its own. */
  separate(options: Partial<ProducerOptions>): Promise<Producer> {
    return this.#start(() => new Producer({ ...this.#options('separate'), ...options }))
  }

  async transactional(): Promise<TransactionProducer> {
    const { model, trace } = this.world
    return (this.#transactional ??= await this.#start(
      () =>
        new TransactionProducer({
          ...this.#options('transactions'),
          topics: [FILLER_TOPIC],
          transactionListener: {
            checkLocalTransaction: ({ body }) => {
              const message = model.messages.get(idOfBody(body))!
              trace.count('checked', `${message.id}`)
              return check(message)
            }
          }
        })
    ))
  }

  async stopTransactional(): Promise<void> {
    await this.#transactional?.shutdown()
    this.#transactional = undefined
  }

  /** Runs `work`, with a subscriber of the tracing channel if the run has one. */
  observing(work: () => Promise<void>): Promise<void> {
    return this.spec.tracing ? this.observer.tracing(work) : work()
  }

  /**
   * In a run with signals, all these sends share theirs with others, and every fourth is aborted unless it is quick.
   */
  async sendAbortably(producer: Producer, message: MessageInit): Promise<SendResult> {
    if (!this.spec.signals) return producer.send(message)
    if (this.#abortedSoon.aborted) this.#abortedSoon = AbortSignal.timeout(this.#sendsWithSignal % 3 === 0 ? 30 : 0)
    const signal = this.#sendsWithSignal++ % 4 === 1 ? this.#abortedSoon : this.#neverAborted
    try {
      return await producer.send(message, { signal })
    } catch (error) {
      if (!(error instanceof AbortedError)) throw error
      this.world.trace.count('aborted', error.message)
      if (!signal.aborted) this.world.wait.fail(new Violation('aborted', error.message))
      throw error
    }
  }

  async #start<P extends Producer>(create: () => P): Promise<P> {
    const producer = await this.world.start(create)
    if (this.spec.hook === 'send') producer.registerSendMessageHook(this.observer.hook)
    return producer
  }

  #options(producerGroup: string) {
    const { compressType, hook, serializer } = this.spec
    const common = clientOptions(this.world.cluster, this.world.trace, producerGroup)
    this.observer.instanceNames.add(common.instanceName)
    return {
      ...common,
      ...(hook === 'rpc' && APACHE_BATCHES),
      ...(serializer && { serializer: { serialize: reusedBuffer() } }),
      compressType,
      producerGroup,
      sendMsgTimeout: 1500
    }
  }
}
