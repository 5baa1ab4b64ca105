/** Receives messages by a long poll. */
import { MAX_INVISIBLE_TIME_MS } from '../../consumer/config/options.js'
import { MAX_POP_MESSAGES } from '../../consumer/pop/requests.js'
import { SUB_ALL } from '../../consumer/subscription/subscription.js'
import { AbortedError, toError } from '../../errors.js'
import type { Call, Route } from '../call.js'
import { respond } from '../call.js'
import { objectOfBody } from '../json-body.js'
import { messageJson } from '../message-json.js'
import { readQuery, text, whole } from '../parameters.js'
import { Problem, invalid } from '../problem.js'
import { Brokers } from '../brokers.js'
import type { Place } from './handle.js'
import { HANDLE_SCHEMA, handleOf } from './handle.js'
import type { Delivered } from './members.js'
import { Members } from './members.js'
import { Settlement } from './settlement.js'

/** Proxies cut a connection that is silent for 30 s or more. */
const MAX_WAIT_MS = 20_000
const INVISIBLE_TIME_MS = 30_000
const MAX_BODY_BYTES = 1_024
/** A single message may exceed it. */
const MAX_RESPONSE_BYTES = 16 * 1024 * 1024

const PARAMETERS = {
  max: whole('The most messages to return. The default is 1.', 1, MAX_POP_MESSAGES),
  waitMs: whole(`How long to wait if there are no messages. The default is ${MAX_WAIT_MS}.`, 0, MAX_WAIT_MS),
  invisibleTimeMs: whole(
    `How long the messages are hidden from the group. The default is ${INVISIBLE_TIME_MS}.`,
    1_000,
    MAX_INVISIBLE_TIME_MS
  ),
  tags: text(
    'Only these tags, as in `paid || cancelled`. The group skips for good what none of its recent receives selects.'
  )
}

const DELIVERY_SCHEMA = {
  type: 'object',
  required: ['handle', 'attempt'],
  properties: { handle: HANDLE_SCHEMA, attempt: { type: 'integer', description: '1 for the first delivery.' } }
}
const RESULT_SCHEMA = {
  type: 'object',
  required: ['messages'],
  additionalProperties: false,
  properties: {
    messages: { type: 'array', items: { allOf: [{ $ref: '#/components/schemas/Message' }, DELIVERY_SCHEMA] } }
  }
}

export const RECEIVE: Route = {
  method: 'POST',
  path: '/groups/{group}/receive',
  parameters: PARAMETERS,
  operation: {
    operationId: 'receive',
    summary: 'Receive messages',
    description:
      'Responds as soon as there are messages. Each is delivered again unless its handle is acknowledged within the ' +
      'invisible time. A new group starts at the first message.',
    responses: {
      200: {
        description: 'The messages; none after the wait.',
        content: { 'application/json': { schema: RESULT_SCHEMA } }
      }
    }
  },
  async serve(call) {
    const { shared } = call
    const { maxPolls } = shared.config
    if (shared.polls >= maxPolls) throw new Problem('busy', `it has ${maxPolls} polls (maxPolls); try again`)
    shared.polls++
    try {
      await receive(call)
    } catch (error) {
      if (!(error instanceof AbortedError)) throw error
      // Not by `call.respond()`, because no broker may have seen the caller yet.
      respond(call.response, 200, 'application/json', '{"messages":[]}')
    } finally {
      shared.polls--
    }
  }
}

async function receive(call: Call): Promise<void> {
  const { caller, target, signal } = call
  const query = readQuery(PARAMETERS, target.query)
  const { max: maxMessages = 1, waitMs = MAX_WAIT_MS, invisibleTimeMs = INVISIBLE_TIME_MS, tags = SUB_ALL } = query
  const { 'content-length': length = '0', 'transfer-encoding': encoding } = call.request.headers
  if (length !== '0' || encoding !== undefined) await checkBody(call)
  const brokers = await caller.client(Brokers.KIND)
  const place = await brokers.locate(target)
  const members = await caller.client(Members.KIND)
  const received = await members.receive(place, { maxMessages, waitMs, invisibleTimeMs, tags, signal })
  let isDelivered = false
  try {
    const fitting = thoseThatFit(place, received)
    // Before the response, so that the caller's next receive finds them.
    await handBack(call, brokers, place, received.splice(fitting.length))
    isDelivered = await call.deliver(200, `{"messages":[${fitting.join(',')}]}`)
  } finally {
    if (!isDelivered) await handBack(call, brokers, place, received)
  }
}

/** The first messages as JSON, in which a body can take six times its size. */
function thoseThatFit(place: Place, received: readonly Delivered[]): string[] {
  const texts: string[] = []
  let bytes = '{"messages":[]}'.length
  for (const { message, delivery } of received) {
    const handle = handleOf(place, delivery)
    const json = JSON.stringify(Object.assign(messageJson(message), { handle, attempt: delivery.retries + 1 }))
    bytes += Buffer.byteLength(json) + ','.length
    if (bytes > MAX_RESPONSE_BYTES && texts.length > 0) break
    texts.push(json)
  }
  return texts
}

/** It costs them no attempt, except on Apache's broker before 5.5. Never rejects. */
async function handBack(call: Call, brokers: Brokers, place: Place, unsent: readonly Delivered[]): Promise<void> {
  if (unsent.length === 0) return
  const { receipts } = new Settlement(brokers, place)
  const report = (error: unknown): void => call.shared.report(toError(error), 'handing messages back')
  await Promise.all(unsent.map(({ delivery }) => receipts.release(delivery).catch(report)))
}

/** Some clients cannot post without a body. */
async function checkBody(call: Call): Promise<void> {
  const expected = 'a receive has no body; put its parameters into the query'
  if (Object.keys(objectOfBody(await call.body(MAX_BODY_BYTES), expected)).length > 0) throw invalid(expected)
}
