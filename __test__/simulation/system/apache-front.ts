import { createHash } from 'node:crypto'
import { type NativeFrame, encodeFrame } from '../../../ts/native.js'
import { RequestCode, ResponseCode } from '../../../ts/remoting/request-code.js'
import { frameReader } from '../../support/frames.js'
import type { Connection } from '../../support/tcp-proxy.js'
import type { Trace } from '../trace.js'

const SEND_CODES = new Set<number>([RequestCode.SEND_MESSAGE_V2, RequestCode.SEND_BATCH_MESSAGE])
/** By these a client recognizes our broker in the response to a heartbeat, and in a list of members. */
const FEATURE_FIELDS = [
  'sharedSends',
  'checksOrder',
  'wireCompression',
  'keepsClaims',
  'checksHandles',
  'maxRetryDelayMs',
  'agreement',
  'membersDigest',
  'retryReader',
  'mayLackMembers'
]
/** Apache's broker ignores these. With them, ours would check the order of sends and recognize their retries. */
const SEND_FIELDS = ['series', 'producerId', 'retryAge']
/** Apache's broker ignores these too. With them, ours would keep claims and generations, and free locks early. */
const CONSUMER_FIELDS = ['claim', 'endsOnClose', 'take', 'withoutMembers', 'notifiesOnce', 'anyOrder']
const RESPONSE_FLAG = 1
const ONEWAY_FLAG = 2

/** Longer than a few ticks of a client, so that the requests of a burst overtake each other. */
const MAX_DELAY_MS = 10
const BUSY_SHARE = 0.2
const NO_LISTS_SHARE = 0.25
/** About three of the service's messages. */
const BUSY_MAX_LIST_BYTES = 700

const BUSY = {
  code: ResponseCode.SYSTEM_BUSY,
  remark: '[TIMEOUT_CLEAN_QUEUE]broker busy, start flow control for a while'
}
const TOO_LARGE = { code: ResponseCode.SYSTEM_ERROR, remark: 'java.lang.RuntimeException: message body size exceeded' }
const NO_LISTS = { code: ResponseCode.ILLEGAL_OPERATION, remark: 'this instance takes no batches' }

const V4_8_0 = 373

/** Makes one of our masters look like Apache's broker, by changing the frames on its link. */
export class ApacheFront {
  /** While it is true, some sends are refused, and so are all large lists and some small ones. */
  isBusy = false
  /** While it is true, sends get no response and are not stored, as while the slave of a `SYNC_MASTER` hangs. */
  swallowsSends = false
  /** While it is true, the first member is listed three times, as after a hang in which it opened new connections. */
  listsGhosts = false
  #draws = 0

  /** @param isOld whether it is like 4.8.0 with DLedger, which acknowledges lists that it never delivers */
  constructor(
    readonly name: string,
    private readonly isOld: boolean,
    private readonly seed: number,
    private readonly trace: Trace
  ) {}

  intercept({ up, down }: Connection): void {
    const [toBroker, toClient] = [up.onBytes, down.onBytes]
    // The simulation's admin sends no message and no heartbeat, and has to go on creating topics with attributes.
    let isOfClient = false
    down.onBytes = frameReader((original, bytes) => {
      const frame = this.listsGhosts ? withGhosts(original) : original
      if (this.isOld && isOfClient) return toClient(encodeWithout({ ...frame, version: V4_8_0 }, FEATURE_FIELDS))
      toClient(frame !== original || hasAny(frame, FEATURE_FIELDS) ? encodeWithout(frame, FEATURE_FIELDS) : bytes)
    })
    up.onBytes = frameReader((frame, bytes) => {
      // Apache's broker drops this greeting. Ours may agree in it to compression, which would hide the frames.
      if ('dialedHost' in frame.extFields) return
      isOfClient ||= frame.code === RequestCode.HEART_BEAT || SEND_CODES.has(frame.code)
      if (hasAny(frame, CONSUMER_FIELDS)) return toBroker(encodeWithout(frame, CONSUMER_FIELDS))
      if (!SEND_CODES.has(frame.code)) return toBroker(bytes)
      // Apache's broker serves each send on any of its threads, so a later one may be stored first.
      setTimeout(() => this.#serve(frame, toBroker, toClient), this.#random() * MAX_DELAY_MS)
    })
  }

  #serve(send: NativeFrame, toBroker: (bytes: Buffer) => void, toClient: (bytes: Buffer) => void): void {
    if (this.swallowsSends) return this.trace.count('send swallowed', `by ${this.name}`)
    if (this.isOld && send.code === RequestCode.SEND_BATCH_MESSAGE) return toClient(acknowledgementOf(send))
    const refusal = this.#refusalOf(send)
    if (refusal === undefined) {
      this.#countList(send)
      return toBroker(encodeWithout(send, SEND_FIELDS))
    }
    this.trace.count(`refused with code ${refusal.code}`, `by ${this.name}`)
    if ((send.flag & ONEWAY_FLAG) !== 0) return
    toClient(encodeFrame({ ...send, ...refusal, flag: RESPONSE_FLAG, extFields: {}, body: Buffer.alloc(0) }))
  }

  #refusalOf({ code, body }: NativeFrame): { code: number; remark: string } | undefined {
    if (!this.isBusy) return undefined
    if (this.#random() < BUSY_SHARE) return BUSY
    if (code !== RequestCode.SEND_BATCH_MESSAGE) return undefined
    if (body.length > BUSY_MAX_LIST_BYTES) return TOO_LARGE
    return this.#random() < NO_LISTS_SHARE ? NO_LISTS : undefined
  }

  #countList({ code, body: list }: NativeFrame): void {
    // Each message of a list begins with its size.
    if (code !== RequestCode.SEND_BATCH_MESSAGE || list.readInt32BE() === list.length) return
    // A producer adds the region only to the lists that it has made of single sends.
    const kind = list.includes('MSG_REGION') ? 'automatic list' : 'explicit list'
    this.trace.count(kind, `of ${list.length} bytes to ${this.name}`)
  }

  /** From 0 to 1. */
  #random(): number {
    return createHash('sha256').update(`${this.seed} ${this.name} ${this.#draws++}`).digest().readUInt32BE() / 2 ** 32
  }
}

function acknowledgementOf(send: NativeFrame): Buffer {
  const extFields = { msgId: '7F00000100002A9F0000000000000000', queueId: send.extFields['e']!, queueOffset: '0' }
  return encodeFrame({ ...send, code: 0, flag: RESPONSE_FLAG, extFields, body: Buffer.alloc(0) })
}

function withGhosts(frame: NativeFrame): NativeFrame {
  if (!frame.body.includes('consumerIdList')) return frame
  const ids = (JSON.parse(frame.body.toString()) as { consumerIdList: string[] }).consumerIdList.sort()
  const ghosts = ids.slice(0, 1).flatMap(id => [id, id])
  return { ...frame, body: Buffer.from(JSON.stringify({ consumerIdList: [...ghosts, ...ids] })) }
}

function hasAny({ extFields }: NativeFrame, names: readonly string[]): boolean {
  return names.some(name => name in extFields)
}

function encodeWithout(frame: NativeFrame, names: readonly string[]): Buffer {
  const kept = Object.entries(frame.extFields).filter(([name]) => !names.includes(name))
  return encodeFrame({ ...frame, extFields: Object.fromEntries(kept) })
}
