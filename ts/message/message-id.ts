import { randomBytes } from 'node:crypto'
import Long from 'long'
import { InvalidArgumentError, quoted } from '../errors.js'
import { ipBytes, ipText, localAddress } from './local-address.js'

/**
 * The two kinds of message ids. The sender assigns the unique id, which is sent as the property `UNIQ_KEY`. The broker
 * assigns the offset id, which encodes where the message is stored.
 *
 * @packageDocumentation
 */

const HEX_DIGITS = Buffer.from('0123456789ABCDEF')
const HEX_BYTES = Array.from({ length: 256 }, (_, byte) => byte.toString(16).toUpperCase().padStart(2, '0'))

const ADDRESS = ipBytes(localAddress())
const PREFIX_TAIL_BYTES = 6

/** Address, process id, four random bytes where Java has the hash of its class loader. */
function uniqueIdPrefix(): string {
  const tail = Buffer.alloc(PREFIX_TAIL_BYTES)
  tail.writeUInt16BE(process.pid & 0xffff)
  randomBytes(4).copy(tail, 2)
  return Buffer.concat([ADDRESS, tail]).toString('hex').toUpperCase()
}

/** Created with the first id, so that a process that sends nothing does not load `node:crypto` for it. */
let prefix: string | undefined
let monthStartMs = 0
let nextMonthStartMs = 0
/** The millisecond that `currentHead` was computed for. */
let currentMs = -1
/** Prefix and time part, computed once per millisecond. */
let currentHead = ''
let counter = 0

function newHead(nowMs: number): string {
  if (nowMs >= nextMonthStartMs || nowMs < monthStartMs) {
    const now = new Date(nowMs)
    monthStartMs = new Date(now.getFullYear(), now.getMonth(), 1).getTime()
    nextMonthStartMs = new Date(now.getFullYear(), now.getMonth() + 1, 1).getTime()
  }
  const elapsedMs = (nowMs - monthStartMs) | 0
  prefix ??= uniqueIdPrefix()
  return prefix + (elapsedMs >>> 0).toString(16).toUpperCase().padStart(8, '0')
}

/**
 * A new unique message id, upper-case hexadecimal: address (4 or 16 bytes), process id (2), a constant of this process
 * (4), milliseconds since the start of the month in local time (4), a counter (2)
 * (`common/message/MessageClientIDSetter.java#createUniqID`).
 *
 * @param nowMs the wall clock, in epoch milliseconds
 */
export function createUniqueId(nowMs: number): string {
  return uniqueId(uniqueIdHead(nowMs), nextUniqueCount())
}

/** A unique id without its counter; the same string for all ids of a millisecond. */
export function uniqueIdHead(nowMs: number): string {
  if (nowMs !== currentMs) {
    currentHead = newHead(nowMs)
    currentMs = nowMs
  }
  return currentHead
}

/** The counter of the next unique id, 16 bits. */
export function nextUniqueCount(): number {
  const count = counter
  counter = (count + 1) & 0xffff
  return count
}

/** Returns a test whether this process had sent a message before now. It tells apart what one millisecond cannot. */
export function sentSoFar(): (message: { readonly msgId: string; readonly bornTimestamp: number }) => boolean {
  const [nowMs, nextCount] = [Date.now(), counter]
  return ({ msgId, bornTimestamp }) => {
    if (prefix === undefined || !msgId.startsWith(prefix) || bornTimestamp > nowMs) return false
    const idsSince = (Number.parseInt(msgId.slice(-UNIQUE_ID_TAIL_LENGTH), 16) - nextCount) & 0xffff
    return idsSince >= 0x8000
  }
}

/** All of the last id but its last byte. An id is then one small object that refers to two strings that exist. */
const lastStart = { head: '', highByte: -1, text: '' }

/** The unique id of this head and counter. */
export function uniqueId(head: string, count: number): string {
  const highByte = count >> 8
  if (highByte !== lastStart.highByte || head !== lastStart.head) {
    lastStart.head = head
    lastStart.highByte = highByte
    lastStart.text = head + HEX_BYTES[highByte]!
  }
  return lastStart.text + HEX_BYTES[count & 0xff]!
}

/** Writes the counter of a unique id: {@link UNIQUE_ID_TAIL_LENGTH} digits. */
export function writeUniqueIdTail(bytes: Uint8Array, at: number, count: number): void {
  bytes[at] = HEX_DIGITS[count >>> 12]!
  bytes[at + 1] = HEX_DIGITS[(count >>> 8) & 15]!
  bytes[at + 2] = HEX_DIGITS[(count >>> 4) & 15]!
  bytes[at + 3] = HEX_DIGITS[count & 15]!
}

/** Length of the part of a unique id that differs within a millisecond. */
export const UNIQUE_ID_TAIL_LENGTH = 4
/** A placeholder with the length of this process's unique ids. */
export const SOME_UNIQUE_ID = '0'.repeat(2 * (ADDRESS.length + PREFIX_TAIL_BYTES) + 8 + UNIQUE_ID_TAIL_LENGTH)

/** Where a message is stored. */
export interface OffsetMessageId {
  /** IP address of the broker that stored it. */
  host: string
  /** Its port. */
  port: number
  /** Position in its commit log. */
  commitLogOffset: Long
}

/** Encodes an offset id: address (4 or 16 bytes), port (4), commit-log offset (8), in upper-case hexadecimal. */
export function encodeOffsetMessageId(host: Uint8Array, port: number, commitLogOffset: Long): string {
  const tail = Buffer.allocUnsafe(12)
  tail.writeInt32BE(port, 0)
  tail.writeInt32BE(commitLogOffset.high, 4)
  tail.writeInt32BE(commitLogOffset.low, 8)
  return Buffer.concat([host, tail]).toString('hex').toUpperCase()
}

/**
 * Decodes an offset id (`common/message/MessageDecoder.java#decodeMessageId`).
 *
 * @throws InvalidArgumentError when it is not 32 or 56 hexadecimal digits
 */
export function decodeOffsetMessageId(id: string): OffsetMessageId {
  if (!/^(?:[0-9A-Fa-f]{32}|[0-9A-Fa-f]{56})$/.test(id)) {
    throw new InvalidArgumentError(`an offset message id has 32 or 56 hexadecimal digits, not ${quoted(id)}`)
  }
  const bytes = Buffer.from(id, 'hex')
  const tail = bytes.length - 12
  return {
    host: ipText(bytes.subarray(0, tail)),
    port: bytes.readInt32BE(tail),
    commitLogOffset: new Long(bytes.readInt32BE(tail + 8), bytes.readInt32BE(tail + 4))
  }
}

/** The commit log offset in an offset id; as a number where that is exact, which is much cheaper. */
export function commitLogOffsetOf(id: string): number | Long {
  const offset = Number(`0x${id.slice(-16)}`)
  const isWhole = id.length === 32 || id.length === 56
  return isWhole && Number.isSafeInteger(offset) ? offset : decodeOffsetMessageId(id).commitLogOffset
}
