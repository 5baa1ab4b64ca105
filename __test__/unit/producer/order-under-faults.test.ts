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
import { messagesOf, refused } from '../../support/fakes/lists.js'
import { mockTimers } from '../helpers/mock-timers.js'

const binding = createRequire(__filename)('#binding') as {
  compressAsync(type: string, level: number, bodies: Buffer[]): Promise<Buffer[]>
}
const LARGE = Buffer.alloc(40_000, 'large ')
const COMPRESSED = compressBody('ZLIB', LARGE)
const json = (value: object): Buffer => Buffer.from(JSON.stringify(value))

type Kind = 'our' | 'a released' | "Apache's"

/**
 * One replica group. Apache's broker stores the requests of a connection in any order, and a released one in order.
 * Ours checks their numbers, so its client may learn of a loss late, and lost requests may still arrive.
 */
class Brokers {
  readonly remoting = new FakeRemoting()
  /** The flags of the stored messages. A retry finds its earlier attempt. */
  readonly stored = new Set<number>()
  epoch = 1
  /** Stored, and not acknowledged yet. */
  readonly #unanswered: FakeSend[] = []
  readonly #numbers = new Map<string, number>()
  readonly #unreported: FakeSend[] = []
  readonly #late: FakeSend[] = []

  constructor(readonly kind: Kind) {
    const isApache = kind === "Apache's"
    const { answers } = this.remoting
    const broker = () => ({ cluster: 'C', brokerName: 'a', brokerAddrs: { 0: this.#master, 9: 'slave:1' } })
    const queueDatas = [{ brokerName: 'a', perm: 6, readQueueNums: 2, writeQueueNums: 2 }]
    answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => ({ body: json({ brokerDatas: [broker()], queueDatas }) }))
    answers.set(RequestCode.GET_BROKER_MEMBER_GROUP, () => ({
      extFields: { masterEpoch: String(this.epoch) },
      body: json({ brokerMemberGroup: broker() })
    }))
    answers.set(RequestCode.GET_BROKER_READINESS, () => (isApache ? { code: 3 } : {}))
    const extFields = { sharedSends: 'true', checksOrder: 'true' }
    if (kind === 'our') answers.set(RequestCode.HEART_BEAT, () => ({ extFields }))
  }

  get #master(): string {
    return `master:${this.epoch}`
  }

  serve(choice: number): void {
    const { sends } = this.remoting
    const [send] = sends.splice(this.kind === "Apache's" ? choice % (sends.length || 1) : 0, 1)
    if (send === undefined) return
    if (this.#store(send)) return void this.#unanswered.push(send)
    const isMaster = send.address === this.#master
    const code = isMaster ? ResponseCode.SYSTEM_BUSY : ResponseCode.SERVICE_NOT_AVAILABLE
    const extFields = isMaster ? { cause: 'outOfSequence' } : {}
    send.pending.onResponse({ code, version: 0, remark: 'refused', extFields, body: Buffer.alloc(0) })
  }

  deliverLate(): void {
    for (const send of this.#late.splice(0, 2)) this.#store(send)
  }

  /** Apache's broker refuses a request that has waited too long for a thread. */
  refuseAsBusy(choice: number): void {
    if (this.kind !== "Apache's") return
    const { sends } = this.remoting
    const [send] = sends.splice(choice % (sends.length || 1), 1)
    if (send !== undefined) refused(send, 2, '[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while')
  }

  #store(send: FakeSend): boolean {
    const { address, template, fields } = send
    if (address !== this.#master) return false
    if (this.kind === 'our' && fields.series! < 0) {
      const queue = `${address} ${template.queueId}`
      const [last, number] = [this.#numbers.get(queue) ?? -1, fields.series! & 0x3fff_ffff]
      if (fields.series! & 0x4000_0000 ? number !== last + 1 : number <= last) return false
      this.#numbers.set(queue, number)
    }
    for (const { flag } of messagesOf(send)) this.stored.add(flag)
    return true
  }

  answer(): void {
    const send = this.#unanswered.shift()
    send?.pending.onSent(0, send.template.queueId, 0, 0, '0A00000100002A9F0000000000000001', true, undefined)
  }

  /** The requests in flight fail in any order. */
  disconnect(choice: number): void {
    if (this.kind === 'our') this.#late.push(...this.remoting.sends)
    this.#unreported.push(...this.#unanswered.splice(0), ...this.remoting.sends.splice(0))
    this.remoting.closeHandler(this.#master, 'reset')
    if (this.kind !== 'our') this.report(choice)
  }

  report(choice: number): void {
    const lost = this.#unreported.splice(0)
    for (const { pending, address } of choice % 2 === 0 ? lost : lost.toReversed()) {
      pending.onFailed(new ConnectionError(`connection to ${address} lost`, address))
    }
  }
}

const KINDS = {
  send: 10,
  serve: 8,
  answer: 6,
  compress: 3,
  wait: 3,
  turn: 6,
  disconnect: 1,
  busy: 1,
  report: 2,
  late: 2,
  elect: 1
}
const kinds = Object.entries(KINDS).map(([kind, weight]) => ({ arbitrary: fc.constant(kind), weight }))
const steps = fc.array(fc.tuple(fc.oneof(...kinds), fc.nat(719)), { minLength: 30, maxLength: 150, size: 'max' })

async function play(t: TestContext, compressions: (() => void)[], broker: Kind, plan: [string, number][]) {
  const brokers = new Brokers(broker)
  const options = { namesrvAddr: '127.0.0.1:9876', producerGroup: 'pg', sendMsgTimeout: 600_000, onError() {} }
  const producer = new Producer({ ...options, topics: ['T'] }, registryOf(brokers.remoting))
  await producer.start()
  await nextTurn()
  const names: string[] = []
  const outcomes: unknown[] = []
  const note = (error?: unknown): void => void outcomes.push(error)
  const send = (choice: number): void => {
    const name = `name${choice % 3}`
    const order = choice % 3 === 0 ? { liteTopic: name } : { orderingKey: name }
    const message = { topic: 'T', flag: names.push(name) - 1, body: choice % 4 === 0 ? LARGE : 'small', ...order }
    if (choice % 5 === 0) producer.send(message, error => note(error))
    else if (choice % 7 === 0 && order.orderingKey !== undefined) producer.send([message]).then(() => note(), note)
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
    busy: choice => brokers.refuseAsBusy(choice),
    report: choice => brokers.report(choice),
    late: () => brokers.deliverLate(),
    elect: () => brokers.epoch++
  }
  for (const [kind, choice] of plan) {
    actions[kind]!(choice)
    if (kind !== 'send') await nextTurn()
  }
  for (let round = 0; outcomes.length < names.length; round++) {
    assert.ok(round < 2_000, `${names.length - outcomes.length} sends never end`)
    for (const kind of ['serve', 'answer', 'compress', 'report', 'wait']) actions[kind]!(50)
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
  for (const broker of ['our', 'a released', "Apache's"] as const) {
    it(`are all stored, in the order of their key or lite topic, on ${broker} broker`, async t => {
      mockTimers(t)
      const compressions: (() => void)[] = []
      t.mock.method(binding, 'compressAsync', (_type: string, _level: number, bodies: Buffer[]) => {
        return new Promise(resolve => compressions.push(() => resolve(bodies.map(() => COMPRESSED))))
      })
      const property = fc.property(steps, plan => play(t, compressions, broker, plan))
      await fc.assert(property, { seed: 78, numRuns: Number(process.env['ORDER_RUNS'] ?? 150), endOnFailure: true })
    })
  }
})
