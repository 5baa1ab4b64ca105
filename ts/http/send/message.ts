/** Sends the body of a request as one message. */
import type { IncomingHttpHeaders } from 'node:http'
import { quotedName } from '../../errors.js'
import { Message } from '../../message/message.js'
import { MessageConst } from '../../message/properties.js'
import type { Route } from '../call.js'
import { PRODUCER } from '../callers.js'
import { readQuery } from '../parameters.js'
import { invalid } from '../problem.js'
import { NO_DATA, eventProperties } from './cloud-events.js'
import { FIELDS, IDEMPOTENCY_KEY, checkPriority, idempotencyKey } from './fields.js'
import { STORED_SCHEMA, sendProblem, storedOf } from './outcome.js'
import { scopeToUser } from './scope.js'
import { traceOf } from './trace.js'

const BYTES = 'application/octet-stream'
const content = { 'application/json': { schema: STORED_SCHEMA } }

export const SEND_MESSAGE: Route = {
  method: 'POST',
  path: '/messages',
  parameters: FIELDS,
  operation: {
    operationId: 'send',
    summary: 'Send one message',
    description:
      'The message keeps the `Content-Type`, and `traceparent` and `tracestate` become properties. The headers `ce-*` ' +
      'of a CloudEvent in binary mode become the properties `CE_*`.',
    parameters: [IDEMPOTENCY_KEY],
    requestBody: {
      description: 'The body of the message, of any type. Only that of a CloudEvent may be empty.',
      required: true,
      content: {
        [BYTES]: { schema: { type: 'string', format: 'binary', minLength: 1 } },
        // Without it, a generated client takes only a string, and encodes JSON a second time.
        'application/json': { schema: {} }
      }
    },
    responses: {
      200: { description: 'An earlier send of this user with this Idempotency-Key has stored it.', content },
      201: { description: 'It is stored.', content },
      202: { description: 'It is stored, but not flushed or replicated in time. `sendStatus` says which.', content }
    }
  },
  async serve(call) {
    const { request, target, caller } = call
    const { topic } = target
    const fields = readQuery(FIELDS, target.query)
    checkPriority(fields)
    const deduplicationId = idempotencyKey(request)
    const event = eventProperties(request)
    const { headers } = request
    const given = event === undefined ? withMediaType(fields.properties, headers) : merged(event, fields.properties)
    const properties = withTrace(given, headers)
    const data = await call.body(call.shared.config.maxMessageSize)
    const body = event !== undefined && data.length === 0 ? NO_DATA : data
    const message = new Message(Object.assign(fields, { topic, body, properties, deduplicationId }))
    scopeToUser(message, caller)
    const producer = await caller.client(PRODUCER)
    await endOfRound()
    try {
      const stored = storedOf(await producer.send(message))
      call.respond(stored.status, stored)
    } catch (error) {
      throw sendProblem(error, topic)
    }
  }
}

let round: Promise<void> | undefined

/**
 * Resolves when the event loop has read all requests that have arrived. A producer writes at the end of each tick, and
 * each connection has its own, so every message would cost a system call.
 */
function endOfRound(): Promise<void> {
  return (round ??= new Promise(resolve => {
    setImmediate(() => {
      round = undefined
      resolve()
    })
  }))
}

type Properties = Map<string, string> | undefined

function withMediaType(properties: Properties, { 'content-type': type }: IncomingHttpHeaders): Properties {
  if (!type || type === BYTES || properties?.has(MessageConst.CONTENT_TYPE)) return properties
  return (properties ?? new Map()).set(MessageConst.CONTENT_TYPE, type)
}

/** A message that has a trace keeps it, as under `instrument()`. */
function withTrace(properties: Properties, headers: IncomingHttpHeaders): Properties {
  const trace = traceOf(headers)
  if (trace === undefined || properties?.has('traceparent')) return properties
  return new Map([...Object.entries(trace), ...(properties ?? [])])
}

function merged(event: Map<string, string>, own: ReadonlyMap<string, string> = new Map()): Map<string, string> {
  const twice = [...own.keys()].find(name => event.has(name))
  if (twice !== undefined) throw invalid(`the property ${quotedName(twice)} is also an attribute of the CloudEvent`)
  return new Map([...event, ...own])
}
