/** The order of keys and lite topics while bodies are compressed, connections break and masters change, by seeds. */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { ConnectionError } from '../../../ts/errors.js'
import { compressBody } from '../../../ts/message/compression.js'
import { Producer } from '../../../ts/producer/producer.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import type { FakeSend } from '../../support/fakes/fake-remoting.js'
import { FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'
import { mockTimers } from '../helpers/mock-timers.js'

const binding = createRequire(__filename)('#binding') as {
  compressAsync(type: string, level: number, bodies: Buffer[]): Promise<Buffer[]>
}
const LARGE = Buffer.alloc(40_000, 'large ')
const COMPRESSED = compressBody('ZLIB', LARGE)
const json = (value: object): Buffer => Buffer.from(JSON.stringify(value))

/** One replica group. Apache's broker stores the requests of a connection in any order, and ours in order. */
class Brokers {
  readonly remoting = new FakeRemoting()
  /** The flags of the stored messages. A retry finds its earlier attempt. */
  readonly stored = new Set<number>()
  epoch = 1
  /** Stored, and not acknowledged yet. */
  readonly #unanswered: FakeSend[] = []

  constructor(readonly isApache: boolean) {
    const { answers } = this.remoting
    const broker = () => ({ cluster: 'C', brokerName: 'a', brokerAddrs: { 0: this.#master, 9: 'slave:1' } })
    const queueDatas = [{ brokerName: 'a', perm: 6, readQueueNums: 2, writeQueueNums: 2 }]
    answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => ({ body: json({ brokerDatas: [broker()], queueDatas }) }))
    answers.set(RequestCode.GET_BROKER_MEMBER_GROUP, () => ({
      extFields: { masterEpoch: String(this.epoch) },
      body: json({ brokerMemberGroup: broker() })
    }))
    answers.set(RequestCode.GET_BROKER_READINESS, () => (isApache ? { code: 3 } : {}))
  }

  get #master(): string {
    return `master:${this.epoch}`
  }

  serve(choice: number): void {
    const { sends } = this.remoting
    const [send] = sends.splice(this.isApache ? choice % (sends.length || 1) : 0, 1)
    if (send === undefined) return
    if (send.address === this.#master) {
      this.stored.add(send.fields.flag)
      this.#unanswered.push(send)
      return
    }
    const code = ResponseCode.SERVICE_NOT_AVAILABLE
    send.pending.onResponse({ code, version: 0, remark: 'a slave', extFields: {}, body: Buffer.alloc(0) })
  }

  answer(): void {
    const send = this.#unanswered.shift()
    send?.pending.onSent(0, send.template.queueId, 0, 0, '0A00000100002A9F0000000000000001', true, undefined)
  }

  /** The requests in flight fail in any order. */
  disconnect(choice: number): void {
    const lost = [...this.#unanswered.splice(0), ...this.remoting.sends.splice(0)]
    this.remoting.closeHandler(this.#master, 'reset')
    for (const { pending, address } of choice % 2 === 0 ? lost : lost.toReversed()) {
      pending.onFailed(new ConnectionError(`connection to ${address} lost`, address))
    }
  }
}

const KINDS = { send: 10, serve: 8, answer: 6, compress: 3, wait: 3, turn: 6, disconnect: 1, elect: 1 }
const kinds = Object.entries(KINDS).map(([kind, weight]) => ({ arbitrary: fc.constant(kind), weight }))
const steps = fc.array(fc.tuple(fc.oneof(...kinds), fc.nat(719)), { minLength: 30, maxLength: 150, size: 'max' })

async function play(t: TestContext, compressions: (() => void)[], isApache: boolean, plan: [string, number][]) {
  const brokers = new Brokers(isApache)
  const options = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', sendMsgTimeout: 600_000, onError() {} }
  const producer = new Producer({ ...options, topics: ['T'] }, registryOf(brokers.remoting))
  await producer.start()
  await nextTurn()
  const names: string[] = []
  const outcomes: unknown[] = []
  const note = (error?: unknown): void => void outcomes.push(error)
  const send = (choice: number): void => {
    const name = `name${choice % 3}`
    // Only lite topics keep their order on Apache's broker.
    const order = isApache || choice % 3 === 0 ? { liteTopic: name } : { orderingKey: name }
    const message = { topic: 'T', flag: names.push(name) - 1, body: choice % 4 === 0 ? LARGE : 'small', ...order }
    if (choice % 5 === 0) producer.send(message, error => note(error))
    else producer.send(message).then(() => note(), note)
  }
  const actions: Record<string, (choice: number) => unknown> = {
    send,
    serve: choice => brokers.serve(choice),
    answer: () => brokers.answer(),
    compress: choice => compressions.splice(choice % (compressions.length || 1), 1)[0]?.(),
    wait: choice => t.mock.timers.tick(choice % 120),
    turn: () => undefined,
    disconnect: choice => brokers.disconnect(choice),
    elect: () => brokers.epoch++
  }
  for (const [kind, choice] of plan) {
    actions[kind]!(choice)
    if (kind !== 'send') await nextTurn()
  }
  for (let round = 0; outcomes.length < names.length; round++) {
    assert.ok(round < 2_000, `${names.length - outcomes.length} sends never end`)
    for (const kind of ['serve', 'answer', 'compress', 'wait']) actions[kind]!(50)
    await nextTurn()
  }
  await producer.shutdown()

  assert.deepEqual(outcomes.filter(Boolean), [])
  for (const name of new Set(names)) {
    const sent = [...names.keys()].filter(flag => names[flag] === name)
    assert.deepEqual(
      [...brokers.stored].filter(flag => names[flag] === name),
      sent
    )
  }
}

describe('sends under compression, lost connections and failovers', () => {
  for (const isApache of [false, true]) {
    it(`are all stored, in the order of their key or lite topic, on ${isApache ? "Apache's" : 'our'} broker`, async t => {
      mockTimers(t)
      const compressions: (() => void)[] = []
      t.mock.method(binding, 'compressAsync', (_type: string, _level: number, bodies: Buffer[]) => {
        return new Promise(resolve => compressions.push(() => resolve(bodies.map(() => COMPRESSED))))
      })
      const property = fc.asyncProperty(steps, plan => play(t, compressions, isApache, plan))
      await fc.assert(property, { seed: 78, numRuns: Number(process.env['ORDER_RUNS'] ?? 150), endOnFailure: true })
    })
  }
})
