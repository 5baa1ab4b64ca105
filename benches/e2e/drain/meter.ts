/** Cuts the work of a consumer into turns, from inside its process. ReceiveMeter.java does so for Apache's client. */
import { readSync, writeSync } from 'node:fs'
import type { ReceiveRequest, Received } from './ways.js'

/** Reading the clock for each message would cost a good part of what the quickest row does. */
const CLOCK_EVERY = 512

/** Blocks the thread, so that the consumer stands still between its turns. The driver sends one line at a time. */
function nextRequest(): ReceiveRequest & { readonly id: number } {
  const line = Buffer.allocUnsafe(1_024)
  const bytes = readSync(0, line)
  if (bytes === 0) process.exit(0)
  return JSON.parse(line.toString('utf8', 0, bytes))
}

export class Meter {
  request = nextRequest()
  #messages = 0
  #startMs = 0

  /** Counts a message. @param read what the handler has read of it, which must not be empty */
  count(read: unknown): void {
    if (!read) throw new Error('a message lacks what was sent')
    const messages = ++this.#messages
    this.#startMs ||= performance.now()
    if (messages % CLOCK_EVERY !== 0 && messages < this.request.messages) return
    const seconds = (performance.now() - this.#startMs) / 1_000
    if (seconds >= this.request.seconds || messages >= this.request.messages) this.#endTurn({ messages, seconds })
  }

  #endTurn(result: Received): void {
    writeSync(1, `${JSON.stringify({ id: this.request.id, result })}\n`)
    this.request = nextRequest()
    this.#messages = 0
    this.#startMs = performance.now()
  }
}

/** An async handler with a client that does not wait for its callbacks. */
export async function awaitEach<T>(messages: AsyncIterable<T>, handle: (message: T) => void): Promise<void> {
  const handler = async (message: T) => handle(message)
  for await (const message of messages) await handler(message)
}

/** Starts the consumer of this process at the first request. The driver kills the process after the last. */
export function serveConsumer(consume: (request: ReceiveRequest, meter: Meter) => Promise<void>): Promise<void> {
  const meter = new Meter()
  return consume(meter.request, meter)
}
