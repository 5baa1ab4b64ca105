import type { TestContext } from 'node:test'
import Long from 'long'
import type { MessageExt, PushConsumerOptions } from '../../../ts/index.js'
import { PushConsumer } from '../../../ts/index.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import type { PulledBatch } from '../../../ts/remoting/types.js'
import { recordsIn } from '../../../ts/remoting/completion-reader.js'
import type { FakeAnswer, FakePull } from '../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { recordsAt } from '../../support/fakes/records.js'
import { mockTimers } from './mock-timers.js'

export const MASTER = 'master:1'
export const SLAVE = 'slave:1'

/** A listener that never finishes. */
export const hang = (): Promise<void> => new Promise(() => undefined)

export const jsonResponse = (value: unknown): FakeAnswer => ({ body: Buffer.from(JSON.stringify(value)) })

/** The response to a pull without messages. */
export function emptyPull(code: number, remark: string, next: number): Partial<PulledBatch> {
  return { code, remark, nextBeginOffset: Long.fromNumber(next) }
}

/** A push consumer of one queue on a master with a slave. The test answers its pulls and moves its time. */
export class ScriptedQueue {
  readonly remoting = new FakeRemoting()
  readonly consumer: PushConsumer
  readonly errors: Error[] = []
  /** The offsets that the listener got. */
  readonly received: number[] = []
  brokerAddrs: Record<number, string> = { 0: MASTER, 1: SLAVE }
  /** The group's offset on the broker. */
  stored: number | undefined = 10
  grantsLock = true
  readonly #t: TestContext

  constructor(t: TestContext, options: Partial<PushConsumerOptions> = {}) {
    mockTimers(t)
    this.#t = t
    const onError = (error: Error): void => void this.errors.push(error)
    this.consumer = new PushConsumer(
      { namesrvAddr: '127.0.0.1:9876', consumerGroup: 'cg', onError, ...options },
      registryOf(this.remoting)
    )
    const { answers } = this.remoting
    answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, ({ extFields: { topic } }) =>
      jsonResponse({
        brokerDatas: [{ brokerAddrs: this.brokerAddrs, brokerName: 'a', cluster: 'C' }],
        queueDatas: [{ brokerName: 'a', perm: 6, readQueueNums: topic === 'T' ? 1 : 0, writeQueueNums: 1 }]
      })
    )
    answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () =>
      jsonResponse({ consumerIdList: [this.consumer.clientId] })
    )
    answers.set(RequestCode.GET_MAX_OFFSET, () => ({ extFields: { offset: '50' } }))
    answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () =>
      this.stored === undefined ? { code: 22 } : { extFields: { offset: String(this.stored) } }
    )
    answers.set(RequestCode.UPDATE_CONSUMER_OFFSET, ({ extFields }) => {
      this.stored = Number(extFields['commitOffset'])
      return {}
    })
    answers.set(RequestCode.LOCK_BATCH_MQ, () =>
      jsonResponse({ lockOKMQSet: this.grantsLock ? [{ topic: 'T', brokerName: 'a', queueId: 0 }] : [] })
    )
  }

  async start(
    listener: (message: MessageExt, signal: AbortSignal) => unknown = () => undefined,
    orderly = false
  ): Promise<this> {
    const recording = (message: MessageExt, { signal }: { signal: AbortSignal }): unknown => {
      this.received.push(message.queueOffsetNumber)
      return listener(message, signal)
    }
    this.consumer.subscribe('T')
    if (orderly) this.consumer.eachMessage(recording, { orderly })
    else this.consumer.eachMessage(recording)
    await this.consumer.start()
    await this.pass(1)
    return this
  }

  get lastPull(): FakePull {
    return this.remoting.pulls.at(-1)!
  }

  get pulledOffset(): unknown {
    return this.lastPull.extFields['queueOffset']
  }

  async respond(batch: Partial<PulledBatch>): Promise<void> {
    this.lastPull.answer(batch)
    await settle()
  }

  deliver(offsets: number[], more: Partial<PulledBatch> = {}): Promise<void> {
    return this.respond({
      ...emptyPull(0, 'FOUND', offsets.at(-1)! + 1),
      records: recordsIn(recordsAt(offsets)),
      ...more
    })
  }

  async pass(ms: number): Promise<void> {
    this.#t.mock.timers.tick(ms)
    await settle()
  }

  /** Shuts down without waiting for the listener. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.consumer.shutdown({ signal: AbortSignal.abort() })
  }
}
