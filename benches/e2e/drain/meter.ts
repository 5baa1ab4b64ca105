/** Measures a consumer from inside its process. ReceiveMeter.java is the same for Apache's client. */
import { cpuSeconds, cpuSecondsOfAll, mainThreadSeconds } from '../process-usage.js'
import { serveRequests } from '../serve-requests.js'
import type { ReceiveRequest, Received } from './ways.js'

/** Reading the clock for each message would cost a good part of what the quickest row does. */
const CLOCK_EVERY = 512
/** The lead-in, in which V8 compiles the client, ends after this time or this share of the backlog. */
const LEAD_IN = { seconds: 1, share: 0.25 }
/** The last messages come from fewer queues. */
const MEASURED_SHARE = 0.95

export class Meter {
  readonly result: Promise<Received>
  #resolve!: (received: Received) => void
  #messages = 0
  #firstAt: number | undefined
  #before: Required<Received> | undefined
  isDone = false

  constructor(private readonly request: ReceiveRequest) {
    this.result = new Promise(resolve => (this.#resolve = resolve))
  }

  /** Counts a message. @param read what the handler has read of it, which must not be empty */
  count(read: unknown): void {
    if (!read) throw new Error('a message lacks what was sent')
    if (++this.#messages % CLOCK_EVERY === 0 && !this.isDone) this.#check(performance.now() / 1_000)
  }

  #check(now: number): void {
    const { backlog, seconds } = this.request
    const before = this.#before
    this.#firstAt ??= now
    if (before === undefined) {
      const isWarm = now - this.#firstAt >= LEAD_IN.seconds || this.#messages >= backlog * LEAD_IN.share
      if (isWarm) this.#before = this.#totals(now)
      return
    }
    if (now - before.seconds < seconds && this.#messages < backlog * MEASURED_SHARE) return
    const after = this.#totals(now)
    this.isDone = true
    this.#resolve({
      messages: after.messages - before.messages,
      seconds: after.seconds - before.seconds,
      clientSeconds: after.clientSeconds - before.clientSeconds,
      serverSeconds: after.serverSeconds - before.serverSeconds,
      mainThreadSeconds: after.mainThreadSeconds - before.mainThreadSeconds
    })
  }

  #totals(now: number): Required<Received> {
    return {
      messages: this.#messages,
      seconds: now,
      clientSeconds: cpuSeconds(process.pid),
      serverSeconds: cpuSecondsOfAll(this.request.serverPids),
      mainThreadSeconds: mainThreadSeconds()
    }
  }
}

/** An async handler with a client that does not wait for its callbacks. */
export async function awaitEach<T>(messages: AsyncIterable<T>, handle: (message: T) => void): Promise<void> {
  const handler = async (message: T) => handle(message)
  for await (const message of messages) await handler(message)
}

/** The whole life of a consumer's process. The driver kills it when it has the result of its one request. */
export async function serveConsumer(consume: (request: ReceiveRequest, meter: Meter) => Promise<void>): Promise<void> {
  await serveRequests((request: ReceiveRequest) => {
    const meter = new Meter(request)
    return Promise.race([meter.result, consume(request, meter).then(() => meter.result)])
  })
  process.exit(0)
}
