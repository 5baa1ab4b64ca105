/** Packs trace records into messages whose body and keys a broker accepts. */
import { MAX_PROPERTIES_BYTES } from '../message/properties.js'
import type { PubTraceContext, TraceContext } from './trace-context.js'
import type { TraceTransferBean } from './trace-data-encoder.js'
import { encodeTraceContext } from './trace-data-encoder.js'

/** The maximum bytes of one trace message (`maxMsgSize`). */
export const MAX_TRACE_BYTES = 128_000
/** The keys are a property, and leave room for those that the client and the broker add. */
const MAX_KEYS_BYTES = MAX_PROPERTIES_BYTES - 1024

export class TraceMessage {
  data = ''
  readonly keys = new Set<string>()
  /** How many keys of its record had no room. The record has them, but a search by one of them does not find it. */
  omittedKeys = 0
  #dataBytes = 0
  #keysBytes = 0

  fits({ transData, transKey }: TraceTransferBean): boolean {
    let keysBytes = this.#keysBytes
    for (const key of transKey) if (!this.keys.has(key)) keysBytes += bytesOfKey(key)
    return keysBytes <= MAX_KEYS_BYTES && this.#dataBytes + Buffer.byteLength(transData) <= MAX_TRACE_BYTES
  }

  add({ transData, transKey }: TraceTransferBean): void {
    this.data += transData
    this.#dataBytes += Buffer.byteLength(transData)
    for (const key of transKey) if (!this.keys.has(key)) this.#addKey(key)
  }

  #addKey(key: string): void {
    const keysBytes = this.#keysBytes + bytesOfKey(key)
    if (keysBytes > MAX_KEYS_BYTES) {
      this.omittedKeys++
      return
    }
    this.keys.add(key)
    this.#keysBytes = keysBytes
  }
}

/** With its separator. */
function bytesOfKey(key: string): number {
  return Buffer.byteLength(key) + 1
}

/** `AsyncTraceDispatcher.java#flushData`. Java sends a message after it exceeds the limit; this ends it before. */
export function traceMessagesOf(contexts: readonly TraceContext[]): TraceMessage[] {
  const messages: TraceMessage[] = []
  const pack = (context: TraceContext): void => {
    const record = encodeTraceContext(context)
    const last = messages.at(-1)
    if (last?.fits(record) === true) return last.add(record)
    const next = new TraceMessage()
    const halves = next.fits(record) ? undefined : halvesOf(context)
    if (halves !== undefined) return halves.forEach(pack)
    next.add(record)
    messages.push(next)
  }
  contexts.forEach(pack)
  return messages
}

/** Divides the record of a list or of a listener's batch. Undefined for that of a single message. */
function halvesOf(context: TraceContext): TraceContext[] | undefined {
  if (context.traceType === 'EndTransaction') return undefined
  if (context.traceType === 'Pub') return halvesOfList(context)
  if (context.messages.length === 1) return undefined
  return halved(context.messages).map(messages => ({ ...context, messages }))
}

function halvesOfList(list: PubTraceContext): PubTraceContext[] | undefined {
  const ids = list.msgId.split(',')
  if (ids.length === 1) return undefined
  const offsetIds = list.offsetMsgId?.split(',') ?? []
  // Only the size of the whole list is known, so the halves add up to it.
  const lengths = [Math.ceil(list.bodyLength / 2), Math.floor(list.bodyLength / 2)]
  return halved(ids).map((half, at) => ({
    ...list,
    msgId: half.join(','),
    offsetMsgId: offsetIds.length === ids.length ? halved(offsetIds)[at]!.join(',') : list.offsetMsgId,
    bodyLength: lengths[at]!
  }))
}

function halved<T>(items: readonly T[]): T[][] {
  const middle = Math.ceil(items.length / 2)
  return [items.slice(0, middle), items.slice(middle)]
}
