import { ProtocolError } from '../errors.js'

/**
 * Reads JSON as fastjson writes it: map keys may be unquoted numbers (`{0:"10.0.0.1:10911"}`), or objects
 * (`{{"brokerName":"b","queueId":0,"topic":"T"}:10}`), which are returned as their JSON text.
 *
 * @throws ProtocolError if it is malformed
 */
export function parseFastJson(body: Buffer, what: string): unknown {
  const text = body.toString()
  try {
    return JSON.parse(text)
  } catch (strict) {
    try {
      return JSON.parse(text.replace(QUEUE_KEY, QUOTED_QUEUE_KEY))
    } catch {
      // It has other kinds of unquoted keys.
    }
    try {
      return JSON.parse(quoteKeys(text))
    } catch {
      throw new ProtocolError(`${what} is not readable: ${(strict as Error).message}`, { cause: strict })
    }
  }
}

/**
 * Reads a body whose type is generated from the Rust source (`remoting/bodies.ts`).
 *
 * @throws ProtocolError if it is not JSON
 */
export function parseBody<Body>(body: Buffer, what: string): Body {
  // Only this package's servers send it, from the struct that the type was generated from.
  return parseFastJson(body, what) as Body
}

/**
 * A queue used as a map key, as brokers write it. Such maps are long, and this takes a tenth of the time of
 * {@link quoteKeys}. It cannot match inside a string, where quotes are escaped.
 */
const QUEUE_KEY = /(?<=[{,])\{"brokerName":"([^"\\]*)","queueId":(\d+),"topic":"([^"\\]*)"\}(?=:)/g
const QUOTED_QUEUE_KEY = String.raw`"{\"brokerName\":\"$1\",\"queueId\":$2,\"topic\":\"$3\"}"`

/** Matches a whole string (left unchanged), or an unquoted number or object used as a key. */
const STRING_OR_BARE_KEY = /"(?:[^"\\]|\\.)*"|([{,]\s*)(-?\d+|\{(?:[^{}"]|"(?:[^"\\]|\\.)*")*\})(\s*:)/g

function quoteKeys(text: string): string {
  return text.replace(
    STRING_OR_BARE_KEY,
    (whole: string, before: string | undefined, key: string | undefined, after: string | undefined) =>
      key === undefined ? whole : `${before}${JSON.stringify(key)}${after}`
  )
}
