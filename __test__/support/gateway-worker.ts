/** The requests of a worker that has nothing but HTTP. */
import assert from 'node:assert/strict'
import { type Answer, call } from './gateway.js'
import { until } from './until.js'

interface Reachable {
  readonly url: string
}

export interface Received {
  readonly topic: string
  readonly body: string
  readonly handle: string
  readonly attempt: number
  readonly liteTopic?: string
  readonly failure?: { readonly name: string; readonly message: string }
}

export function worker(gateway: Reachable, topic: string, group: string, headers: Record<string, string> = {}) {
  const path = `/v1/topics/${encodeURIComponent(topic)}/groups/${group}`
  const poll = (query = '', signal: AbortSignal | null = null): Promise<Answer> =>
    call(gateway, `${path}/receive?${query}`, { method: 'POST', headers, signal })
  async function receive(query = ''): Promise<Received[]> {
    const { status, body } = await poll(query)
    assert.equal(status, 200, JSON.stringify(body))
    return body.messages
  }
  return {
    poll,
    receive,
    next: (query = '') => until('a message arrives', async () => (await receive(query))[0], { retryOn: () => false }),
    settle: (body: unknown) => call(gateway, `${path}/settle`, { body: JSON.stringify(body), headers })
  }
}
