/** The JSON lines of a batch. All are checked first, so that a mistake in one leaves no part of the batch behind. */
import { checkMessage } from '../../client/validators.js'
import { quotedName, toError } from '../../errors.js'
import type { MessageInit } from '../../message/message.js'
import { Message } from '../../message/message.js'
import { endOfValue, isObject, parseChecked } from '../../message/json-input.js'
import { ONE_OBJECT_A_LINE, bodyOf } from '../../message/message-json.js'
import { MAX_PROPERTIES_BYTES } from '../../message/properties.js'
import { suggestion } from '../../options.js'
import { textOfBody } from '../json-body.js'
import { Problem, invalid } from '../problem.js'
import { FIELDS, MAX_INT, checkPriority } from './fields.js'
import type { Stored } from './outcome.js'

export const MAX_LINES = 10_000
/** Of all lines together. A short property takes many times its size once it is parsed. */
const MAX_PROPERTIES = 500_000
/** The client and the broker add properties of their own. */
const MAX_FIELD_BYTES = MAX_PROPERTIES_BYTES - 1_024
/** A character has at most three bytes, so a shorter line cannot exceed a limit in bytes. */
const BYTES_PER_CHARACTER = 3
const NOT_BLANK = /\S/g

export const LINE_FIELDS = {
  body: { type: 'string', minLength: 1 },
  bodyBase64: { type: 'string', minLength: 1 },
  deduplicationId: { type: 'string', minLength: 1 },
  ...Object.fromEntries(Object.entries(FIELDS).map(([name, { schema }]) => [name, schema]))
}
const FIELD_NAMES = new Set(Object.keys(LINE_FIELDS))

export interface Line {
  readonly message: Message
  readonly isDelayed: boolean
  /** Set when its send has ended. */
  result: Stored | Problem | undefined
}

interface Batch {
  readonly topic: string
  /** Its Idempotency-Key. */
  readonly key: string | undefined
  readonly maxMessageSize: number
}

/** @throws Problem */
export function readLines(body: Buffer, batch: Batch): Line[] {
  const lines: Line[] = []
  const text = textOfBody(body)
  let properties = 0
  for (let start = nextValue(text, 0); start < text.length;) {
    if (lines.length === MAX_LINES) throw new Problem('too-large', `a batch may have ${MAX_LINES} messages`)
    try {
      const end = endOfValue(text, start)
      const json = text.slice(start, end)
      const fields = parseChecked(json, ONE_OBJECT_A_LINE)
      if (isObject(fields['properties'])) properties += Object.keys(fields['properties']).length
      if (properties > MAX_PROPERTIES) throw new Problem('too-large', `a batch may have ${MAX_PROPERTIES} properties`)
      lines.push(readLine(fields, json.length, batch, lines.length))
      start = nextValue(text, end)
    } catch (error) {
      const code = error instanceof Problem ? error.code : 'invalid-request'
      throw new Problem(code, `line ${lineNumberAt(text, start)}: ${toError(error).message}; nothing was sent`)
    }
  }
  if (lines.length === 0) throw invalid('the batch is empty; each line must be a JSON object such as {"body":"hello"}')
  return lines
}

/** Skips blank lines. */
function nextValue(text: string, start: number): number {
  if (text[start] === '{') return start
  NOT_BLANK.lastIndex = start
  return NOT_BLANK.exec(text)?.index ?? text.length
}

function lineNumberAt(text: string, index: number): number {
  let number = 1
  for (let at = 0; at < index; at++) if (text[at] === '\n') number++
  return number
}

/** @param length of its JSON, in characters */
function readLine(
  fields: Record<string, unknown>,
  length: number,
  { topic, key, maxMessageSize }: Batch,
  index: number
): Line {
  checkFields(fields)
  const body = bodyOf(fields)
  if ('bodyBase64' in fields) delete fields['bodyBase64']
  if (key !== undefined && 'deduplicationId' in fields)
    throw invalid('it has a deduplicationId beside the Idempotency-Key')
  if (key !== undefined) fields['deduplicationId'] = `${key}:${index}`
  fields['topic'] = topic
  const init = fields as unknown as MessageInit // Safe because `Message` checks the type of each field.
  checkPriority(init)
  const message = new Message(init, body)
  const maxBytes = length * BYTES_PER_CHARACTER
  if (maxBytes > maxMessageSize && Buffer.byteLength(body) > maxMessageSize) {
    throw new Problem('too-large', `a body may have ${maxMessageSize} bytes`)
  }
  if (maxBytes > MAX_FIELD_BYTES && Buffer.byteLength([...message.properties].flat().join(' ')) > MAX_FIELD_BYTES) {
    throw new Problem('too-large', `its tag, keys and properties may have ${MAX_FIELD_BYTES} bytes`)
  }
  checkMessage(message, maxMessageSize)
  return { message, isDelayed: Boolean(init.delayMs || init.deliverAt || init.delayTimeLevel), result: undefined }
}

/** Refuses what `send()` would pass over, because for a program those may be fields of its own. */
function checkFields(fields: Readonly<Record<string, unknown>>): void {
  for (const name in fields) {
    if (!FIELD_NAMES.has(name)) throw invalid(`unknown field ${quotedName(name)}${suggestion(name, [...FIELD_NAMES])}`)
    if (fields[name] === '') throw invalid(`${name} is empty`)
  }
  const { deduplicationId = '', priority = 0 } = fields
  if (typeof deduplicationId !== 'string') throw invalid('deduplicationId must be text')
  if (typeof priority !== 'number' || !Number.isInteger(priority) || priority < 0 || priority > MAX_INT) {
    throw invalid(`priority must be a whole number from 0 to ${MAX_INT}`)
  }
}
