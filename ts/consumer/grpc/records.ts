/** Turns the messages of a receive into stored records, so that `MessageExt` has one form. */
import { isIP } from 'node:net'
import { ProtocolError } from '../../errors.js'
import { KEY_SEPARATOR, MessageConst, encodeProperty } from '../../message/properties.js'
import { encodeRecord } from '../../message/record.js'
import { COMPRESSION_TYPE_FLAGS, MessageSysFlag } from '../../message/sys-flag.js'
import { Decoded } from './protobuf.js'

/** The fields of `Message` and `SystemProperties` in `apache/rocketmq/v2/definition.proto`. */
const MESSAGE = { userProperties: 2, system: 3, body: 4 }
const SYSTEM = {
  tag: 1,
  keys: 2,
  messageId: 3,
  encoding: 5,
  bornTime: 7,
  bornHost: 8,
  storeTime: 9,
  storeHost: 10,
  deliveryTime: 11,
  handle: 12,
  queueId: 13,
  queueOffset: 14,
  attempt: 16,
  messageGroup: 17,
  traceContext: 18,
  liteTopic: 21,
  priority: 22
}
const GZIP = 2
const LZ4_MAGIC = 0x04224d18
const ZSTD_MAGIC = 0x28b52ffd

/** The texts among the system properties, by the name that each has in a record. */
const TEXTS: readonly (readonly [string, number])[] = [
  [MessageConst.UNIQ_KEY, SYSTEM.messageId],
  [MessageConst.TAGS, SYSTEM.tag],
  [MessageConst.SHARDING_KEY, SYSTEM.messageGroup],
  [MessageConst.LITE_TOPIC, SYSTEM.liteTopic],
  ['TRACE_CONTEXT', SYSTEM.traceContext]
]

/**
 * What the proxy needs to settle a delivery. The handle is never parsed, because a cloud's may differ from Apache's.
 */
export interface Receipt {
  readonly handle: string
  readonly messageId: string
}

export interface Received {
  readonly record: Buffer
  readonly queueId: number
  readonly offset: number
  readonly receipt: Receipt
}

/** @throws ProtocolError if the message is malformed, or has no receipt handle */
export function receivedOf(topic: string, message: Decoded): Received {
  const system = message.message(MESSAGE.system)
  const receipt = { handle: system.text(SYSTEM.handle), messageId: system.text(SYSTEM.messageId) }
  if (receipt.handle === '') throw new ProtocolError(`the proxy sent message ${receipt.messageId} without a handle`)
  const body = message.bytes(MESSAGE.body)
  const queueId = system.number(SYSTEM.queueId)
  const offset = system.number(SYSTEM.queueOffset)
  const [bornHost, bornPort] = hostOf(system.text(SYSTEM.bornHost))
  const [storeHost, storePort] = hostOf(system.text(SYSTEM.storeHost))
  const record = encodeRecord({
    topic,
    queueId,
    queueOffset: offset,
    // gRPC carries neither of these.
    flag: 0,
    physicalOffset: -1,
    sysFlag: system.number(SYSTEM.encoding) === GZIP ? compressionFlagsOf(body) : 0,
    bornTimestamp: millisecondsOf(system.message(SYSTEM.bornTime)),
    bornHost,
    bornPort,
    storeTimestamp: millisecondsOf(system.message(SYSTEM.storeTime)),
    storeHost,
    storePort,
    reconsumeTimes: Math.max(0, system.number(SYSTEM.attempt) - 1),
    preparedTransactionOffset: 0,
    body,
    properties: propertiesOf(message, system)
  })
  return { record, queueId, offset, receipt }
}

/** The proxy calls every compressed body GZIP. */
function compressionFlagsOf(body: Buffer): number {
  const magic = body.length < 4 ? 0 : body.readUInt32BE(0)
  if (magic === LZ4_MAGIC) return MessageSysFlag.COMPRESSED | COMPRESSION_TYPE_FLAGS.LZ4
  if (magic === ZSTD_MAGIC) return MessageSysFlag.COMPRESSED | COMPRESSION_TYPE_FLAGS.ZSTD
  return MessageSysFlag.COMPRESSED | COMPRESSION_TYPE_FLAGS.ZLIB
}

function propertiesOf(message: Decoded, system: Decoded): string {
  // The proxy repeats some system properties among those of the user.
  const properties = new Map<string, string>()
  for (const bytes of message.all(MESSAGE.userProperties)) {
    const entry = new Decoded(bytes)
    properties.set(entry.text(1), entry.text(2))
  }
  for (const [name, field] of TEXTS) if (system.has(field)) properties.set(name, system.text(field))
  if (system.has(SYSTEM.keys)) properties.set(MessageConst.KEYS, system.all(SYSTEM.keys).join(KEY_SEPARATOR))
  if (system.has(SYSTEM.priority)) properties.set(MessageConst.PRIORITY, String(system.number(SYSTEM.priority)))
  if (system.has(SYSTEM.deliveryTime)) {
    properties.set(MessageConst.TIMER_DELIVER_MS, String(millisecondsOf(system.message(SYSTEM.deliveryTime))))
  }
  let encoded = ''
  for (const [name, value] of properties) encoded += encodeProperty(name, value)
  return encoded
}

function millisecondsOf(timestamp: Decoded): number {
  return timestamp.number(1) * 1_000 + Math.floor(timestamp.number(2) / 1_000_000)
}

/** A record needs an IP address. The proxy may leave the port out, and Apache's SDKs send their host's name. */
function hostOf(text: string): [host: string, port: number] {
  if (isIP(text) !== 0) return [text, 0]
  const [, host = '', port] = /^\[?(.*?)\]?:(\d{1,5})$/.exec(text) ?? []
  return isIP(host) === 0 ? ['0.0.0.0', 0] : [host, Number(port)]
}
