/** Follows a topic as server-sent events. */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { readFollowing } from '../consumer/follow/follow.js'
import { FollowReader } from '../consumer/follow/reader.js'
import { MessagesExpiredError } from '../consumer/queues/expired-error.js'
import { MessagesDamagedError } from '../client/damaged-error.js'
import type { ErrorReporter } from '../diagnostics.js'
import { parseExactTime } from '../time.js'
import type { Call, Route } from './call.js'
import { COMMON_HEADERS, STALL_MS } from './call.js'
import { logIn } from './login.js'
import { messageJson } from './message-json.js'
import { readQuery, text } from './parameters.js'
import { Problem, invalid } from './problem.js'

const TYPE = 'text/event-stream'
/** Proxies cut a connection that is silent for 30 s or more. */
const COMMENT_MS = 15_000
/** Without an empty line, after which some readers report an empty message. */
const COMMENT = ':\n'
/** A field of the first event, because some readers report it as a message if it stands alone. */
const RETRY = 'retry: 1000\n'

const PARAMETERS = {
  liteTopic: text('Follows this lite topic of the topic.'),
  tags: text('Only these tags, as in `paid || cancelled`. Not for a lite topic.'),
  from: text('`first` (the default), `end`, a time such as `2027-01-31T12:00:00Z`, or the id of an event.')
}

export const EVENTS: Route = {
  method: 'GET',
  path: '/events',
  parameters: PARAMETERS,
  operation: {
    operationId: 'follow',
    summary: 'Follow a topic as server-sent events',
    description:
      'Reads without a consumer group. The first event is `start`. Each `message` has a Message as its data. A `gap` ' +
      'says that messages were lost before they were read, and a `problem` why the stream ends.',
    parameters: [
      { name: 'Last-Event-ID', in: 'header', description: 'Resumes after this event.', schema: { type: 'string' } }
    ],
    responses: { 200: { description: 'The events.', content: { [TYPE]: { schema: { type: 'string' } } } } }
  },
  async serve(call) {
    const { shared } = call
    const { maxStreams } = shared.config
    if (shared.streams >= maxStreams) throw new Problem('busy', `it has ${maxStreams} streams (maxStreams); try again`)
    shared.streams++
    try {
      await stream(call)
    } finally {
      shared.streams--
    }
  }
}

async function stream(call: Call): Promise<void> {
  const { request, response, caller, target, signal } = call
  const { liteTopic, tags: filter, from } = readQuery(PARAMETERS, target.query)
  const start = request.headers['last-event-id'] || startOf(from)
  // For a topic that does not exist yet, no read would tell that the broker needs a user.
  if (!caller.isAccepted && caller.options.credentials === undefined) await logIn(caller, target.topic)
  const gaps: string[] = []
  const onError: ErrorReporter = (error, doing) => {
    const isGap = error instanceof MessagesExpiredError || error instanceof MessagesDamagedError
    if (!isGap) return call.shared.report(error, doing)
    const data = { reason: error instanceof MessagesExpiredError ? 'expired' : 'damaged', count: error.count }
    gaps.push(`event: gap\ndata: ${JSON.stringify(data)}\n\n`)
    if (response.headersSent && !response.writableEnded) response.write(gaps.splice(0).join(''))
  }
  // `report` logs the errors.
  const client = { ...caller.options, onError, logger: undefined }
  const options = { ...client, topic: target.topic, liteTopic, filter, from: start, signal }
  const reader = new FollowReader(readFollowing(options))
  const comments = setInterval(
    () => response.headersSent && !response.writableNeedDrain && response.write(COMMENT),
    COMMENT_MS
  )
  try {
    // Its id lets a reader from the end resume without a gap, even if the stream breaks before the first message.
    const cursor = await reader.opened()
    if (cursor === undefined) throw new Problem('unavailable', 'the gateway is shutting down; try again')
    begin(response)
    response.write(`event: start\nid: ${cursor}\n${RETRY}data: {}\n\n${gaps.splice(0).join('')}`)
    for (let message; (message = await reader.next()) !== undefined;) {
      const hasRoom = response.write(`id: ${message.cursor}\ndata: ${JSON.stringify(messageJson(message))}\n\n`)
      if (!hasRoom && !(await drains(response, signal))) return void response.destroy()
    }
    response.end()
  } finally {
    clearInterval(comments)
    await reader.close()
  }
}

function startOf(from: string | undefined): string | Date | undefined {
  if (!from?.includes(':')) return from
  // Without a zone, two gateways could disagree.
  const time = parseExactTime(from)
  if (time === undefined) throw invalid('a time in from must be like 2027-01-31T12:00:00Z')
  return new Date(time)
}

async function drains(response: ServerResponse, signal: AbortSignal): Promise<boolean> {
  // The reader loses nothing, since it resumes by its last id.
  const stalled = setTimeout(() => response.destroy(), STALL_MS)
  try {
    await once(response, 'drain', { signal })
    return true
  } catch {
    // The connection has ended.
    return false
  } finally {
    clearTimeout(stalled)
  }
}

function begin(response: ServerResponse): void {
  response.writeHead(200, { 'content-type': `${TYPE}; charset=utf-8`, 'x-accel-buffering': 'no', ...COMMON_HEADERS })
}

/** An `EventSource` gives up for good on any status but 200, so a problem that will pass has to come as an event. */
export function isWorthReconnecting({ method, headers }: IncomingMessage, { status }: Problem): boolean {
  return method === 'GET' && headers.accept === TYPE && (status === 429 || status >= 500)
}

export function endStream(response: ServerResponse, problem: Problem): void {
  let fields = ''
  if (!response.headersSent) {
    begin(response)
    // By the standard, each response starts with an empty id, so a reader would forget its place.
    const lastId = response.req.headers['last-event-id']
    fields = lastId ? `id: ${lastId}\n${RETRY}` : RETRY
  }
  response.end(`event: problem\n${fields}data: ${JSON.stringify(problem)}\n\n`)
}
