/** Acknowledges, fails and extends messages by their handles. */
import type { Delivery } from '../../consumer/pop/receipts.js'
import { toError } from '../../errors.js'
import type { Call, Route } from '../call.js'
import { respond } from '../call.js'
import { readQuery } from '../parameters.js'
import { Problem } from '../problem.js'
import { Brokers } from '../brokers.js'
import { HANDLE_SCHEMA, HandleReader, handleOf } from './handle.js'
import { Members } from './members.js'
import { BODY_SCHEMA, MAX_BODY_BYTES, MAX_HANDLES, readBody } from './settle-body.js'
import { Settlement } from './settlement.js'

type Result = Problem | { readonly status: 200 }

function resultsSchema(more: object): object {
  const properties = { status: { const: 200 }, ...more }
  const done = { type: 'object', required: Object.keys(properties), additionalProperties: false, properties }
  return { type: 'array', items: { oneOf: [done, { $ref: '#/components/schemas/Problem' }] } }
}

const RESULTS_SCHEMA = {
  type: 'object',
  description: 'A result for each handle, in their order.',
  required: ['ack', 'fail', 'extend'],
  additionalProperties: false,
  properties: {
    ack: resultsSchema({}),
    fail: resultsSchema({ state: { enum: ['retrying', 'dead'] } }),
    extend: resultsSchema({ handle: { ...HANDLE_SCHEMA, description: 'It replaces the old one.' } })
  }
}
const content = { 'application/json': { schema: RESULTS_SCHEMA } }

export const SETTLE: Route = {
  method: 'POST',
  path: '/groups/{group}/settle',
  parameters: {},
  operation: {
    operationId: 'settle',
    summary: 'Acknowledge, fail or extend messages',
    description: `From 1 to ${MAX_HANDLES} handles, from any gateway. If all fail alike, the response is that problem.`,
    requestBody: { required: true, content: { 'application/json': { schema: BODY_SCHEMA } } },
    responses: {
      200: { description: 'All have succeeded.', content },
      207: { description: 'Some have failed.', content }
    }
  },
  async serve(call) {
    const { caller, target } = call
    readQuery({}, target.query)
    const body = readBody(await call.body(MAX_BODY_BYTES))
    const brokers = await caller.client(Brokers.KIND)
    const place = await brokers.locate(target)
    const members = await caller.client(Members.KIND)
    const settlement = new Settlement(brokers, place)
    const handles = new HandleReader(place)
    async function settle(handle: string, act: (delivery: Delivery) => Promise<object | void>): Promise<Result> {
      try {
        return { status: 200, ...(await act(handles.read(handle))) }
      } catch (error) {
        return settlement.problemOf(error, `topic ${target.topic}`)
      }
    }
    const acks = body.ack.map(handle => settle(handle, delivery => settlement.receipts.ack(delivery)))
    const fails = body.fail.map(failure =>
      settle(failure.handle, async delivery => {
        const state = await settlement.fail(delivery, failure)
        members.countFailure(place, delivery)
        return { state }
      })
    )
    const extensions = body.extend.map(({ handle, invisibleTimeMs }) =>
      settle(handle, async delivery => ({
        handle: handleOf(place, await settlement.receipts.extend(delivery, invisibleTimeMs))
      }))
    )
    const [ack, fail, extend] = await Promise.all([Promise.all(acks), Promise.all(fails), Promise.all(extensions)])
    respondWith(call, { ack, fail, extend })
  }
}

function respondWith(call: Call, lists: Record<'ack' | 'fail' | 'extend', Result[]>): void {
  const results = Object.values(lists).flat()
  const problems = results.filter(result => result instanceof Problem)
  const hasSuccess = problems.length < results.length
  if (!hasSuccess) {
    // An invalid handle beside a valid one must not get a guessed password past the throttle.
    const refusal = problems.find(({ code }) => code === 'unauthenticated')
    if (refusal !== undefined) throw refusal
    if (problems.every(({ code }) => code === problems[0]!.code)) throw problems[0]
  }
  const cause = problems.find(({ status }) => status >= 500)?.cause
  if (cause !== undefined) call.shared.report(toError(cause), 'settling messages')
  if (hasSuccess) call.respond(problems.length === 0 ? 200 : 207, lists)
  // No broker may have seen the caller.
  else respond(call.response, 207, 'application/json', JSON.stringify(lists))
}
