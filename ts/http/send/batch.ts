/** Sends a message for each line of a request. */
import { isUtf8 } from 'node:buffer'
import { checkMessage } from '../../client/validators.js'
import { quotedName, toError } from '../../errors.js'
import type { MessageInit } from '../../message/message.js'
import { Message } from '../../message/message.js'
import { bodyOf, parseObject } from '../../message/message-json.js'
import { suggestion } from '../../options.js'
import type { Call, Route } from '../call.js'
import { PRODUCER } from '../callers.js'
import { readQuery } from '../parameters.js'
import { Problem, invalid } from '../problem.js'
import { FIELDS, IDEMPOTENCY_KEY, checkPriority, idempotencyKey } from './fields.js'
import type { Stored } from './outcome.js'
import { STORED_SCHEMA, sendProblem, storedOf } from './outcome.js'

const MAX_LINES = 10_000
/** A batch may have this many times the bytes of the largest message. */
const SIZE_FACTOR = 4

const LINE_FIELDS = {
  body: { type: 'string', minLength: 1 },
  bodyBase64: { type: 'string', minLength: 1 },
  deduplicationId: { type: 'string', minLength: 1 },
  ...Object.fromEntries(Object.entries(FIELDS).map(([name, { schema }]) => [name, schema]))
}
const FIELD_NAMES = new Set(Object.keys(LINE_FIELDS))

const RESULTS_SCHEMA = {
  type: 'object',
  required: ['stored', 'failed', 'results'],
  additionalProperties: false,
  properties: {
    stored: { type: 'integer' },
    failed: { type: 'integer' },
    results: {
      type: 'array',
      description: 'One for each message, in their order.',
      items: { oneOf: [STORED_SCHEMA, { $ref: '#/components/schemas/Problem' }] }
    }
  }
}
const content = { 'application/json': { schema: RESULTS_SCHEMA } }

export const SEND_BATCH: Route = {
  method: 'POST',
  path: '/batches',
  parameters: {},
  operation: {
    operationId: 'sendBatch',
    summary: 'Send many messages',
    description:
      `Up to ${MAX_LINES} JSON lines. If one is invalid, none is sent. If all fail alike, the response is that ` +
      'problem. With an Idempotency-Key, the deduplication id of the first message is `<key>:0`, and so on.',
    parameters: [IDEMPOTENCY_KEY],
    requestBody: {
      required: true,
      content: {
        'application/x-ndjson': { schema: { type: 'string', description: 'Several such lines.' } },
        'application/json': {
          schema: {
            type: 'object',
            description: 'One line. It needs either `body` or `bodyBase64`.',
            additionalProperties: false,
            properties: LINE_FIELDS
          },
          example: { body: 'one' }
        }
      }
    },
    responses: {
      200: { description: 'All are stored.', content },
      207: { description: 'Some have failed, or are not flushed or replicated.', content }
    }
  },
  async serve(call) {
    const { topic, query } = call.target
    readQuery({}, query)
    const key = idempotencyKey(call.request)
    const messages = readMessages(call, await call.body(SIZE_FACTOR * call.shared.config.maxMessageSize), key)
    const producer = await call.caller.client(PRODUCER)
    // The messages of a failed request share its error.
    const problems = new Map<unknown, Problem>()
    const failed = (error: unknown): Problem => {
      if (!problems.has(error)) problems.set(error, sendProblem(error, topic))
      return problems.get(error)!
    }
    respondWith(call, await Promise.all(messages.map(message => producer.send(message).then(storedOf, failed))))
  }
}

function respondWith(call: Call, results: readonly (Stored | Problem)[]): void {
  const problems = results.filter(result => result instanceof Problem)
  const [first] = problems
  if (problems.length === results.length && problems.every(({ code }) => code === first!.code)) throw first
  const cause = problems.find(({ status }) => status >= 500)?.cause
  if (cause !== undefined) call.shared.report(toError(cause), 'sending a batch')
  const status = results.every(result => result.status <= 201) ? 200 : 207
  call.respond(status, { stored: results.length - problems.length, failed: problems.length, results })
}

/** All are checked first, so that a mistake in one line leaves no part of the batch behind. */
function readMessages({ target, shared }: Call, body: Buffer, key: string | undefined): Message[] {
  if (!isUtf8(body)) throw invalid('the body is not UTF-8')
  const messages: Message[] = []
  const text = body.toString().replace(/^\ufeff/, '')
  for (let start = 0, number = 1; start < text.length; number++) {
    const next = text.indexOf('\n', start) + 1 || text.length
    const line = text.slice(start, next)
    start = next
    if (line.trim() === '') continue
    if (messages.length === MAX_LINES) throw new Problem('too-large', `a batch may have ${MAX_LINES} messages`)
    try {
      const message = readLine(target.topic, line, key && `${key}:${messages.length}`)
      checkMessage(message, shared.config.maxMessageSize)
      messages.push(message)
    } catch (error) {
      throw invalid(`line ${number}: ${toError(error).message}; nothing was sent`)
    }
  }
  if (messages.length === 0)
    throw invalid('the batch is empty; each line must be a JSON object such as {"body":"hello"}')
  return messages
}

/** @param id from the Idempotency-Key */
function readLine(topic: string, line: string, id: string | undefined): Message {
  const fields = parseObject(line)
  for (const name in fields) {
    if (!FIELD_NAMES.has(name))
      throw new Error(`unknown field ${quotedName(name)}${suggestion(name, [...FIELD_NAMES])}`)
  }
  const { deduplicationId = id, priority } = fields
  // `send()` leaves these two alone if they have another type, because they may be a program's own fields.
  if (deduplicationId !== undefined && typeof deduplicationId !== 'string')
    throw new Error('deduplicationId must be text')
  if (priority !== undefined && !(Number.isInteger(priority) && Number(priority) >= 0)) {
    throw new Error('priority must be a whole number from 0')
  }
  if (id !== undefined && deduplicationId !== id) throw new Error('it has a deduplicationId beside the Idempotency-Key')
  const body = bodyOf(fields)
  if ('bodyBase64' in fields) delete fields['bodyBase64']
  if (id !== undefined) fields['deduplicationId'] = id
  fields['topic'] = topic
  // `Message` checks the type of each field.
  const init = fields as unknown as MessageInit
  checkPriority(init)
  return new Message(init, body)
}
