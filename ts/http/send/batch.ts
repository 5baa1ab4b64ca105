/** Sends a message for each line of a request. */
import { toError } from '../../errors.js'
import { PartialBatchError } from '../../producer/batch/send-batch.js'
import type { Producer } from '../../producer/producer.js'
import type { Call, Route } from '../call.js'
import { PRODUCER } from '../callers.js'
import { readQuery } from '../parameters.js'
import { Problem, invalid } from '../problem.js'
import { EVENT_HEADER } from './cloud-events.js'
import { IDEMPOTENCY_KEY, idempotencyKey } from './fields.js'
import type { Line } from './lines.js'
import { LINE_FIELDS, MAX_LINES, readLines } from './lines.js'
import type { Stored } from './outcome.js'
import { scopeToUser } from './scope.js'
import { traceOf } from './trace.js'
import { STORED_SCHEMA, sendProblem, storedOf } from './outcome.js'

/** A batch may have this many times the bytes of the largest message. */
const SIZE_FACTOR = 4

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
    if (Object.keys(call.request.headers).some(name => name.startsWith(EVENT_HEADER))) {
      throw invalid('a batch cannot be a CloudEvent; give each line the properties CE_id, CE_source and so on')
    }
    const key = idempotencyKey(call.request)
    const { maxMessageSize } = call.shared.config
    const lines = readLines(await call.body(SIZE_FACTOR * maxMessageSize), { topic, key, maxMessageSize })
    addTrace(lines, call)
    for (const { message } of lines) scopeToUser(message, call.caller)
    const producer = await call.caller.client(PRODUCER)
    const [delayed, atOnce] = [lines.filter(({ isDelayed }) => isDelayed), lines.filter(({ isDelayed }) => !isDelayed)]
    // A broker takes no delay in a list.
    const sendAlone = async (line: Line): Promise<void> => {
      line.result = await producer.send(line.message).then(storedOf, error => sendProblem(error, topic))
    }
    await Promise.all([sendInOrder(producer, atOnce, call), ...delayed.map(sendAlone)])
    await respondWith(
      call,
      lines.map(({ result }) => result!)
    )
  }
}

/** A message that has a trace keeps it, as under `instrument()`. */
function addTrace(lines: readonly Line[], { request }: Call): void {
  const trace = traceOf(request.headers)
  if (trace === undefined) return
  for (const { message } of lines) {
    if (message.getProperty('traceparent') !== undefined) continue
    for (const [name, value] of Object.entries(trace)) message.putUserProperty(name, value)
  }
}

/** `sendBatch()` stores nothing behind a message that has failed, so a repeat of the rest keeps the order of a key. */
async function sendInOrder(producer: Producer, lines: readonly Line[], call: Call): Promise<void> {
  if (lines.length === 0) return
  try {
    const results = await producer.sendBatch(
      lines.map(({ message }) => message),
      { signal: call.gone }
    )
    for (const [at, line] of lines.entries()) line.result = storedOf(results[at]!)
  } catch (error) {
    const isPartial = error instanceof PartialBatchError
    if (isPartial) for (const [at, index] of error.stored.entries()) lines[index]!.result = storedOf(error.results[at]!)
    const problem = sendProblem(isPartial ? error.cause : error, call.target.topic)
    for (const line of lines) line.result ??= problem
  }
}

async function respondWith(call: Call, results: readonly (Stored | Problem)[]): Promise<void> {
  const problems = results.filter(result => result instanceof Problem)
  const [first] = problems
  if (problems.length === results.length && problems.every(({ code }) => code === first!.code)) throw first
  const cause = problems.find(({ status }) => status >= 500)?.cause
  if (cause !== undefined) call.shared.report(toError(cause), 'sending a batch')
  const status = results.every(result => result.status <= 201) ? 200 : 207
  const failed = problems.length
  await call.deliver(status, JSON.stringify({ stored: results.length - failed, failed, results }))
}
