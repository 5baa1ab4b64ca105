import { MessageQueue } from '../message/message-queue.js'

/**
 * An entry of a map keyed by queue, which fastjson writes with object keys:
 * `{"brokerName":"b","queueId":0,"topic":"T"}:10`. Other versions quote the object; some settings omit the quotes
 * around names, and add a suffix to longs.
 */
const ENTRY = /(?:"((?:[^"\\]|\\.)*)"|(\{[^{}]*\}))\s*:\s*(-?\d+)L?/g
/** A key as brokers write it. */
const USUAL_KEY = /^\{"brokerName":"([^"\\]*)","queueId":(\d+),"topic":"([^"\\]*)"\}$/
const NAME_WITHOUT_QUOTES = /([{,]\s*)(\w+)(?=\s*:)/g
/** An offset table with an @ for each entry. */
const WHOLE_TABLE = /^\s*\{\s*"?offsetTable"?\s*:\s*\{\s*(?:@\s*(?:,\s*@\s*)*)?\}\s*[,}]/

type Entry = [mq: MessageQueue, value: number]

/** The entries of `{"offsetTable":{...}}`, possibly none; `undefined` if the text is not such a table or is truncated. */
export function parseOffsetTable(text: string): Entry[] | undefined {
  const { entries, rest } = readEntries(text)
  return WHOLE_TABLE.test(rest) ? entries : undefined
}

/** The entries, and the text with each replaced by an @. */
function readEntries(text: string): { entries: Entry[]; rest: string } {
  const entries: Entry[] = []
  const rest = text.replace(ENTRY, (whole, quoted: string | undefined, raw: string | undefined, value: string) => {
    const mq = parseQueue(quoted, raw)
    if (mq === undefined) return whole
    entries.push([mq, Number(value)])
    return '@'
  })
  return { entries, rest }
}

function parseQueue(quoted: string | undefined, raw: string | undefined): MessageQueue | undefined {
  try {
    return queueOfKey(raw ?? (JSON.parse(`"${quoted!}"`) as string))
  } catch {
    return undefined
  }
}

/** Parses a map key, as `parseFastJson` returns it, into a queue; undefined if it is not a queue. */
export function queueOfKey(key: string): MessageQueue | undefined {
  const [, usualBroker, usualId, usualTopic] = USUAL_KEY.exec(key) ?? []
  if (usualBroker !== undefined) return new MessageQueue(usualTopic!, usualBroker, Number(usualId))
  try {
    const { topic, brokerName, queueId } = JSON.parse(key.replace(NAME_WITHOUT_QUOTES, '$1"$2"')) as MessageQueue
    const fits = typeof topic === 'string' && typeof brokerName === 'string' && Number.isInteger(queueId)
    return fits ? new MessageQueue(topic, brokerName, queueId) : undefined
  } catch {
    return undefined
  }
}

/** Encodes a map keyed by queue, with values of any type. */
export function encodeQueueTable(entries: readonly (readonly [mq: MessageQueue, value: unknown])[]): string {
  return `{${entries.map(([mq, value]) => `${JSON.stringify(mq)}:${JSON.stringify(value)}`).join(',')}}`
}
