import type { ClientConfig } from '../../../ts/client/client-config.js'
import { ClientRegistry } from '../../../ts/client/client-registry.js'
import type { Remoting } from '../../../ts/client/remoting.js'
import { emptyBatch } from '../../../ts/remoting/pending-pull.js'
import type { HealthHandler, RequestHandler } from '../../../ts/remoting/remoting-client.js'
import type {
  ExtField,
  Flushable,
  InvokeOptions,
  PullListener,
  PullRequest,
  PulledBatch,
  RemotingCommand,
  RemotingRequest,
  RequestWaiter,
  SendTemplate,
  SendTemplateFields
} from '../../../ts/remoting/types.js'
import { ALL_ENTRIES } from '../../../ts/remoting/types.js'
import type { Compressor } from '../../../ts/message/compressor.js'
import { compressBody } from '../../../ts/message/compression.js'
import { COMPRESSION_FLAGS, compressionTypeOf } from '../../../ts/message/sys-flag.js'
import { type Entry, readEntry } from '../../../ts/remoting/send-entries.js'
import { CLIENT_INNER_PRODUCER_GROUP } from '../../../ts/client/inner-producer.js'
import { EntryBatch } from '../../../ts/client/send/transport/entries.js'
import { ClientStateError, type RocketMQError } from '../../../ts/errors.js'
import { invariants } from '../../../ts/invariants.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'

invariants.isStrict = true

/** What a fake peer answers; an Error is a failure of the transport. */
export type FakeAnswer = Partial<RemotingCommand> | Error

/** A request that was made. */
export interface FakeRequest {
  readonly address: string
  readonly code: number
  readonly remark: string | undefined
  readonly extFields: Readonly<Record<string, ExtField>>
  readonly body: Buffer
}

/** The ways in which a test ends a send. */
export interface FakeOutcome {
  onSent(
    code: number,
    queueId: number,
    queueOffsetLow: number,
    queueOffsetHigh: number,
    offsetMsgId: string,
    traceOn: boolean,
    regionId: string | undefined,
    recallHandle?: string
  ): void
  onResponse(response: RemotingCommand): void
  onFailed(error: RocketMQError): void
}

/** A send that was made, in a batch or alone; its end is up to the test. */
export interface FakeSend {
  readonly address: string
  readonly template: SendTemplateFields & {
    topic: string
    queueId: number
    batch: boolean
    reply: boolean
    once: boolean
  }
  readonly fields: {
    sysFlag: number
    flag: number
    bornTimestampMs: number
    properties: string
    body: Buffer
    series?: number
  }
  readonly timeoutMs: number
  readonly pending: FakeOutcome
}

/** A batch of sends that was submitted. */
export interface FakeBatch {
  readonly count: number
  readonly mayShare: boolean
  readonly waiter: RequestWaiter
}

/** A pull that waits for the test. */
export interface FakePull {
  readonly address: string
  readonly extFields: Readonly<Record<string, ExtField>>
  readonly tags: readonly string[] | undefined
  answer(batch: Partial<PulledBatch>): void
  /** A response that more will follow. */
  stream(batch: Partial<PulledBatch>): void
  fail(error: Error): void
}

/** A remoting client without sockets: requests are answered by functions of the test, sends and pulls wait for it. */
export class FakeRemoting implements Remoting {
  readonly requests: FakeRequest[] = []
  readonly oneways: FakeRequest[] = []
  readonly batches: FakeBatch[] = []
  readonly hasHooks = false
  /** Called for each batch of one-way sends. By default the socket takes it at once. */
  onOneways: (waiter: RequestWaiter) => void = waiter => waiter.onWritten!()
  readonly pulls: FakePull[] = []
  /** Answers by request code; a code without one is answered with success. */
  readonly answers = new Map<number, (request: FakeRequest) => FakeAnswer | Promise<FakeAnswer>>()
  /** Called for each send. */
  onSend: (send: FakeSend) => void = () => undefined
  /** Called for each pull. */
  onPull: (pull: FakePull) => void = () => undefined
  /** Called for each probe, which is not listed in `pulls`. The default response proves nothing. */
  onProbe: (probe: FakePull) => void = probe => probe.answer({ code: 19 })
  requestHandler: RequestHandler = () => undefined
  closeHandler: (address: string, reason: string) => void = () => undefined
  healthHandler: HealthHandler = () => undefined
  closed = false
  /** Addresses whose connections were given up. */
  readonly left: string[] = []
  readonly #templates: SendTemplateFields[] = []
  opens = 0
  #closes = 0
  readonly #levels: number[] = []
  readonly #sends: FakeSend[] = []
  /** Of all sends, also of those that a test has removed from `sends`. */
  readonly #outcomes: [RequestWaiter, FakeOutcome][] = []
  readonly #onewaySends: Omit<FakeSend, 'timeoutMs' | 'pending'>[] = []
  readonly #collecting = new Set<Flushable>()

  /** Reading it ends the open batches, as the end of the tick would. */
  get sends(): FakeSend[] {
    this.#flush()
    return this.#sends
  }

  get onewaySends(): Omit<FakeSend, 'timeoutMs' | 'pending'>[] {
    this.#flush()
    return this.#onewaySends
  }

  sendTemplate(fields: SendTemplateFields, compressor: Compressor): SendTemplate {
    this.#levels.push(compressor.level)
    return (this.#templates.push(fields) - 1) as SendTemplate
  }

  get templateCount(): number {
    return this.#templates.length
  }

  flushSoon(_address: string, sends: Flushable): void {
    this.#collecting.add(sends)
    queueMicrotask(() => this.#flush())
  }

  send(
    address: string,
    template: SendTemplate,
    entries: Buffer,
    timeoutMs: number,
    mayShare: boolean,
    waiter: RequestWaiter
  ): number {
    if (this.#isUnused) throw new ClientStateError('the client is closed')
    const sends = this.#read(address, template, entries)
    this.batches.push({ count: sends.length, mayShare, waiter })
    for (const [entry, send] of sends.entries())
      this.#record(waiter, { ...send, timeoutMs, pending: outcomeOf(waiter, entry, send.fields.body.length) })
    return 0
  }

  withdraw(): void {
    // Its requests leave at once.
  }

  sendOneway(address: string, template: SendTemplate, entries: Buffer, waiter: RequestWaiter): void {
    this.#onewaySends.push(...this.#read(address, template, entries))
    this.onOneways(waiter)
  }

  /** Those of the inner producer are answered like other requests. */
  request(address: string, request: RemotingRequest, timeoutMs: number, waiter: RequestWaiter): number {
    this.#flush()
    const pending = outcomeOf(waiter, ALL_ENTRIES)
    if (request.extFields!['a'] !== CLIENT_INNER_PRODUCER_GROUP) {
      this.#record(waiter, { address, ...partsOf(request), timeoutMs, pending })
      return 0
    }
    const stored = { msgId: 'ID', queueId: '0', queueOffset: '0' }
    this.invoke(address, request, { timeoutMs }).then(
      response => pending.onResponse(response.code === 0 ? { ...response, extFields: stored } : response),
      pending.onFailed
    )
    return 0
  }

  #flush(): void {
    for (const sends of this.#collecting) {
      this.#collecting.delete(sends)
      sends.flush()
    }
  }

  #record(waiter: RequestWaiter, send: FakeSend): void {
    this.#sends.push(send)
    this.#outcomes.push([waiter, send.pending])
    queueMicrotask(() => this.onSend(send))
  }

  #read(address: string, template: SendTemplate, entries: Buffer): Omit<FakeSend, 'timeoutMs' | 'pending'>[] {
    const starts = []
    for (let at = 0; at < entries.length; at += entries.readUInt32BE(at)) starts.push(at)
    return starts.map(start => {
      const { topic, queueId, batch, once, reply, series, ...fields } = onTheWire(
        readEntry(entries, start),
        this.#levels[template]!
      )
      const header = { ...this.#templates[template]!, topic, queueId, batch, reply, once }
      return { address, template: header, fields: { ...fields, ...(series && { series }) } }
    })
  }

  async invoke(address: string, request: RemotingRequest, _options: InvokeOptions): Promise<RemotingCommand> {
    const made = toRequest(address, request)
    this.requests.push(made)
    const answer = (await this.answers.get(request.code)?.(made)) ?? {}
    if (answer instanceof Error) throw answer
    return { code: 0, version: 513, remark: undefined, extFields: {}, body: Buffer.alloc(0), ...answer }
  }

  invokeOneway(address: string, request: RemotingRequest, waiter?: RequestWaiter): void {
    if (waiter === undefined) return void this.oneways.push(toRequest(address, request))
    this.#onewaySends.push({ address, ...partsOf(request) })
    this.onOneways(waiter)
  }

  pull({ address, extFields, tags }: PullRequest, listener: PullListener): void {
    new Promise<PulledBatch>((resolve, reject) => {
      const pull: FakePull = {
        address,
        extFields,
        tags,
        answer: batch => resolve({ ...EMPTY_BATCH, ...batch }),
        stream: batch => listener.onPart?.({ ...EMPTY_BATCH, ...batch }),
        fail: reject
      }
      if (extFields['maxMsgBytes'] === 1) {
        this.onProbe(pull)
        return
      }
      this.pulls.push(pull)
      this.onPull(pull)
    }).then(
      batch => listener.onPulled(batch),
      (error: Error) => listener.onFailed(error)
    )
  }

  setRequestHandler(handler: RequestHandler): void {
    this.requestHandler = handler
  }

  isForeign(): boolean {
    return false
  }

  setTunnelEntries(): void {}

  setBrokerNames(): void {}

  setCloseHandler(handler: (address: string, reason: string) => void): void {
    this.closeHandler = handler
  }

  setHealthHandler(handler: HealthHandler): void {
    this.healthHandler = handler
  }

  setFaultHandler(): void {
    // It has no certificates that could fail to load.
  }

  disconnect(address: string): void {
    this.leave(address)
  }

  leave(address: string): void {
    this.left.push(address)
  }

  /** Whether all clients of {@link registryOf} have closed it. That of a message trace is a second one. */
  get #isUnused(): boolean {
    return this.opens > 0 && this.#closes >= this.opens
  }

  async close(): Promise<void> {
    this.closed = true
    this.#closes++
    if (!this.#isUnused) return
    for (const [waiter, { onFailed }] of this.#outcomes.splice(0)) {
      // A test may have responded to a whole batch at once.
      if (!(waiter instanceof EntryBatch && waiter.isEnded)) onFailed(new ClientStateError('the client is closed'))
    }
  }

  /** Offsets that were stored (UPDATE_CONSUMER_OFFSET): those without an answer, then those with one. */
  get offsetUpdates(): FakeRequest[] {
    return [...this.oneways, ...this.requests].filter(({ code }) => code === RequestCode.UPDATE_CONSUMER_OFFSET)
  }

  /** Requests of one code. */
  requestsOf(code: number): FakeRequest[] {
    return this.requests.filter(request => request.code === code)
  }

  /** Makes name servers know a topic: `{ 'broker-a': 4 }` has four queues on broker-a, whose master is `broker-a:10911`. */
  route(topics: Readonly<Record<string, Readonly<Record<string, number>>>>): void {
    this.answers.set(RequestCode.GET_ROUTEINFO_BY_TOPIC, ({ extFields }) => {
      const brokers = topics[String(extFields['topic'])]
      return brokers === undefined ? { code: 17, remark: 'No topic route info' } : { body: routeBody(brokers) }
    })
  }
}

/** Compresses an entry that asks for it, as the addon does. */
function onTheWire({ compress, ...entry }: Entry, level: number): Omit<Entry, 'compress'> {
  if (!compress) return entry
  const body = compressBody(compressionTypeOf(entry.sysFlag), entry.body, level)
  return body.length < entry.body.length
    ? { ...entry, body }
    : { ...entry, sysFlag: entry.sysFlag & ~COMPRESSION_FLAGS }
}

const EMPTY_BATCH = emptyBatch(0, undefined)

function toRequest(
  address: string,
  { code, remark, extFields = {}, body = Buffer.alloc(0) }: RemotingRequest
): FakeRequest {
  return { address, code, remark, extFields, body: Buffer.from(body) }
}

/** The body of a route answer. */
export function routeBody(brokers: Readonly<Record<string, number>>, perm = 6): Buffer {
  return Buffer.from(
    JSON.stringify({
      brokerDatas: Object.keys(brokers).map(brokerName => ({
        brokerAddrs: { 0: `${brokerName}:10911` },
        brokerName,
        cluster: 'C'
      })),
      queueDatas: Object.entries(brokers).map(([brokerName, queues]) => ({
        brokerName,
        perm,
        readQueueNums: queues,
        writeQueueNums: queues
      }))
    })
  )
}

/** A registry whose instances use this remoting. */
export function registryOf(remoting: FakeRemoting): ClientRegistry {
  return new ClientRegistry((_config: ClientConfig) => {
    remoting.opens++
    return remoting
  })
}

/** Lets everything run that waits for nothing but its turn. */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 5; turn++) await new Promise<void>(resolve => setImmediate(resolve))
}

function outcomeOf(waiter: RequestWaiter, entry: number, bodyBytes = 0): FakeOutcome {
  let isEnded = false
  /** As a real client does, it ignores a second outcome. */
  const once = (end: () => void): void => {
    if (isEnded) return
    isEnded = true
    end()
  }
  const onResponse = (response: RemotingCommand): void => once(() => waiter.onResponse!(entry, response))
  return {
    onSent(code, queueId, queueOffsetLow, queueOffsetHigh, offsetMsgId, traceOn, regionId, recallHandle) {
      const sent = {
        code,
        queueId,
        queueOffsetLow,
        queueOffsetHigh,
        offsetMsgId,
        traceOn,
        userWaitMs: 0,
        topicWaitMs: 0,
        regionId,
        recallHandle,
        bodyBytes
      }
      if (waiter.onSent !== undefined) return once(() => waiter.onSent!(entry, sent))
      const extFields = { msgId: offsetMsgId, queueId: `${queueId}`, queueOffset: `${queueOffsetLow}` }
      onResponse({ code, version: 0, remark: undefined, extFields, body: Buffer.alloc(0) })
    },
    onResponse,
    onFailed: error => once(() => waiter.onFailed(entry, error))
  }
}

/** A send that is a request of its own. */
function partsOf({ code, extFields, body }: RemotingRequest): Pick<FakeSend, 'template' | 'fields'> {
  const { a, b, c, d, e, f, g, h, i, k, m, n, series } = extFields as Record<
    'a' | 'b' | 'c' | 'd' | 'e' | 'f' | 'g' | 'h' | 'i' | 'k' | 'm' | 'n' | 'series',
    never
  >
  const kind = {
    batch: m,
    reply: code === RequestCode.SEND_REPLY_MESSAGE_V2,
    once: code === RequestCode.SEND_MESSAGE_ONCE
  }
  return {
    template: {
      producerGroup: a,
      producerId: extFields!['producerId'] as string,
      topic: b,
      defaultTopic: c,
      defaultTopicQueueNums: d,
      queueId: e,
      brokerName: n,
      unitMode: k,
      ...kind
    },
    fields: {
      sysFlag: f,
      flag: h,
      bornTimestampMs: g,
      properties: i,
      body: body as Buffer,
      ...((series as unknown) !== undefined && { series })
    }
  }
}
