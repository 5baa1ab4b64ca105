import { BrokerError, ProtocolError, isOverRate } from '../errors.js'
import type { MessageQueue } from '../message/message-queue.js'
import { inflateRecords } from '../message/view-record.js'
import { PULL_RESULTS } from '../remoting/pending-pull.js'
import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import type { ExtField, RemotingCommand } from '../remoting/types.js'
import { MESSAGE_DAMAGED } from './damaged-error.js'
import type { SubscriptionData } from './heartbeat.js'
import type { WaitOptions } from './name-server-api.js'
import { idleTimeout } from './idle-timeout.js'
import type { Remoting } from './remoting.js'

/** The group that Apache's tools read as; every broker has it (`common/MixAll.java#TOOLS_CONSUMER_GROUP`). */
export const TOOLS_GROUP = 'TOOLS_CONSUMER'
/** The most messages that a broker usually returns for one read. */
export const USUAL_COUNT = 32
const HOLD_MS = 15_000
/** Apache's broker looks at its held pulls only every 5 s. */
const HOLD_MARGIN_MS = 10_000
const MAX_BYTES = 256 * 1024
/** A reader holds a response for each queue, so its bodies are inflated only up to this size. */
const MAX_INFLATED_BYTES = 1024 * 1024
const SUSPEND = 0x2
/** The read carries its subscription, because no heartbeat registered one (`common/sysflag/PullSysFlag.java`). */
const SUBSCRIPTION = 0x4
/** Lets our broker exceed its usual count of messages. Apache's ignores it. */
const CATCH_UP = 0x100

/** A queue, or a lite topic on one broker. */
export interface Source {
  readonly address: string
  readonly brokerName: string
  readonly mq: MessageQueue
  readonly liteTopic: string | undefined
}

export interface ReadRequest {
  readonly offset: number
  readonly count: number
  /** Whether the broker may wait for a message. */
  readonly holds?: boolean
  readonly filter?: Pick<SubscriptionData, 'expressionType' | 'subString'> | undefined
  /** The commit log offset of the last message read. This package's broker notices by it that the offsets have begun again. */
  readonly after?: number | undefined
  /** The caller's own timeout and signal, for a read that is not held. */
  readonly limits?: WaitOptions
}

export interface ReadResult {
  readonly code: number
  readonly next: number
  /** The messages before `next` are damaged, and were passed. */
  readonly isDamaged: boolean
  readonly min: number
  readonly max: number
  readonly offsetDelta: number
  readonly records: Buffer
  /** Whether messages between the last record and `next` may have been left out. */
  readonly isCut: boolean
}

/** Reads without a group. Readers that wait at the same place share one request. */
export class Reads {
  readonly #remoting: Remoting
  readonly #timeoutMs: number
  readonly #held = new Map<string, Promise<ReadResult>>()
  /** Apache's brokers, and this package's before it had lite topics. */
  readonly #pullOnly = new Set<string>()

  constructor(remoting: Remoting, timeoutMs: number) {
    this.#remoting = remoting
    this.#timeoutMs = timeoutMs
  }

  /** Whether the broker neither wakes a held read of a lite topic nor checks `after`. */
  isPullOnly(address: string): boolean {
    return this.#pullOnly.has(address)
  }

  /** Another broker may come up at this address. */
  closed(address: string): void {
    this.#pullOnly.delete(address)
  }

  read(source: Source, request: ReadRequest): Promise<ReadResult> {
    if (request.holds !== true) return this.#read(source, request)
    const { offset, after, filter } = request
    const key = [
      source.address,
      source.mq.key,
      source.liteTopic,
      offset,
      after,
      filter?.expressionType,
      filter?.subString
    ].join()
    let result = this.#held.get(key)
    if (result === undefined) {
      result = this.#read(source, request).finally(() => this.#held.delete(key))
      this.#held.set(key, result)
    }
    return result
  }

  /** The offset of the first message stored at or after a time. */
  async search(source: Source, timestamp: number): Promise<number> {
    const code = RequestCode.SEARCH_OFFSET_BY_TIMESTAMP
    const extFields = { ...fieldsOf(source), timestamp }
    const response = await this.#remoting.invoke(source.address, { code, extFields }, idleTimeout(this.#timeoutMs))
    if (response.code !== ResponseCode.SUCCESS)
      throw new BrokerError(response.code, response.remark, source.address, code, response.extFields)
    return Math.max(0, numberOf(response, 'offset', source))
  }

  async #read(source: Source, request: ReadRequest): Promise<ReadResult> {
    const { address, liteTopic } = source
    const isPull = this.#pullOnly.has(address)
    const code = isPull ? RequestCode.PULL_MESSAGE : RequestCode.READ_MESSAGES
    const holds = request.holds === true && !(isPull && liteTopic !== undefined)
    const extFields = {
      ...fieldsOf(source),
      // READ_MESSAGES ignores the group, but needs the field, and a binary header has no empty ones.
      consumerGroup: TOOLS_GROUP,
      queueOffset: request.offset,
      maxMsgNums: request.count,
      maxMsgBytes: MAX_BYTES,
      sysFlag: SUBSCRIPTION | (holds ? SUSPEND : 0) | (request.count > USUAL_COUNT ? CATCH_UP : 0),
      commitOffset: 0,
      suspendTimeoutMillis: holds ? HOLD_MS : 0,
      subscription: request.filter?.subString ?? '*',
      expressionType: request.filter?.expressionType ?? 'TAG',
      subVersion: 0,
      after: request.after
    }
    const limits = request.limits ?? idleTimeout(holds ? HOLD_MS + HOLD_MARGIN_MS : this.#timeoutMs)
    const response = await this.#remoting.invoke(address, { code, extFields }, limits)
    if (response.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED && !isPull) {
      this.#pullOnly.add(address)
      return this.#read(source, request)
    }
    if (!PULL_RESULTS.has(response.code)) {
      const error = new BrokerError(response.code, response.remark, address, code, response.extFields)
      if (isOverRate(error)) return this.#read(source, request)
      throw error
    }
    const records = response.body.length === 0 ? response.body : inflateRecords(response.body, MAX_INFLATED_BYTES)
    return {
      code: response.code,
      next: numberOf(response, 'nextBeginOffset', source),
      isDamaged: response.remark === MESSAGE_DAMAGED,
      min: numberOf(response, 'minOffset', source),
      max: numberOf(response, 'maxOffset', source),
      offsetDelta: Number(response.extFields['offsetDelta'] ?? 0),
      records,
      isCut: records.length >= MAX_INFLATED_BYTES
    }
  }
}

function fieldsOf({ mq: { topic, queueId }, brokerName, liteTopic }: Source): Record<string, ExtField> {
  return { topic, queueId, bname: brokerName, liteTopic }
}

function numberOf({ extFields }: RemotingCommand, name: string, { address, mq }: Source): number {
  const value = Number(extFields[name])
  if (Number.isSafeInteger(value)) return value
  throw new ProtocolError(`${address} responded to a read of topic ${mq.topic} without ${name}`)
}
