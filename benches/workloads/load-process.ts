/**
 * A load in Node.js, for every driver; java/WorkloadClient.java is the same for Apache's client. It serves the requests of
 * load.ts, one JSON object a line. Arguments: DRIVER ADDRESS [PACKAGE_DIRECTORY].
 */
import { createHistogram } from 'node:perf_hooks'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { bareDriver } from './clients/bare.js'
import type { Driver } from './clients/driver.js'
import { natsDriver } from './clients/nats.js'
import { rocketmqDriver } from './clients/rocketmq.js'
import type { Drained, Offered } from './load.js'

/** The sender waits beyond this; the wait counts as latency. */
const MAX_IN_FLIGHT = 10_000
/** How long deliveries may pause before the rest counts as missing. */
const PATIENCE_MS = 10_000

interface Request {
  readonly topics: string[]
  readonly groups: string[]
  readonly rate: number
  readonly count: number
  /** In base64. */
  readonly body: string
}

class LoadProcess {
  readonly #driver: Driver
  readonly #latencyUs = createHistogram()
  #stops: (() => Promise<void>)[] = []
  #received = 0

  constructor(driver: Driver) {
    this.#driver = driver
  }

  async createTopics({ topics }: Request): Promise<void> {
    await this.#driver.createTopics?.(topics)
  }

  async subscribe({ topics, groups }: Request): Promise<void> {
    await Promise.all(this.#stops.map(stop => stop()))
    const onMessage = (body: Uint8Array): void => {
      const intendedMs = Buffer.prototype.readDoubleBE.call(body, 0) as number
      this.#latencyUs.record(Math.max(1, Math.round((performance.now() - intendedMs) * 1_000)))
      this.#received++
    }
    this.#stops = []
    for (const group of groups) this.#stops.push(await this.#driver.consume(group, topics, onMessage))
  }

  async offer({ topics, rate, count, body }: Request): Promise<Offered> {
    const template = Buffer.from(body, 'base64')
    this.#latencyUs.reset()
    this.#received = 0
    const sends = { finished: 0, failed: 0 }
    const onAcknowledged = () => sends.finished++
    const onFailed = () => [sends.finished++, sends.failed++]
    const startMs = performance.now()
    for (let sent = 0; sends.finished < count; await sleep(1)) {
      const due = Math.min(count, ((performance.now() - startMs) * rate) / 1_000, sends.finished + MAX_IN_FLIGHT)
      for (; sent < due; sent++) {
        const stamped = Buffer.from(template)
        stamped.writeDoubleBE(startMs + (sent * 1_000) / rate)
        this.#driver.send(topics[sent % topics.length]!, stamped).then(onAcknowledged, onFailed)
      }
    }
    const { failed } = sends
    const expected = (count - failed) * this.#stops.length
    await whileProgressing(() => expected - this.#received)
    const ms = (percentile: number) => this.#latencyUs.percentile(percentile) / 1_000
    const received = this.#received
    return { received, failed, missing: expected - received, p50Ms: ms(50), p99Ms: ms(99), maxMs: ms(100) }
  }

  async drain({ topics, groups: [group = ''], count }: Request): Promise<Drained> {
    let received = 0
    let firstMs = 0
    let lastMs = 0
    const stop = await this.#driver.consume(group, topics, () => {
      if (++received === 1) firstMs = performance.now()
      else if (received === count) lastMs = performance.now()
    })
    await whileProgressing(() => count - received)
    await stop()
    if (received < count) throw new Error(`received ${received} of ${count} messages of the backlog`)
    return { perSecond: (count / (lastMs - firstMs)) * 1_000 }
  }
}

async function whileProgressing(remaining: () => number): Promise<void> {
  for (let last = remaining(), sinceMs = performance.now(); last > 0; await sleep(10)) {
    if (remaining() < last) [last, sinceMs] = [remaining(), performance.now()]
    else if (performance.now() - sinceMs > PATIENCE_MS) return
  }
}

async function main(): Promise<void> {
  const [name, address = '', packageDirectory = ''] = process.argv.slice(2)
  const drivers = { rocketmq: rocketmqDriver, nats: natsDriver, bare: bareDriver }
  const load = new LoadProcess(await drivers[name as keyof typeof drivers](address, packageDirectory))
  for await (const line of createInterface({ input: process.stdin })) {
    const request = JSON.parse(line) as Request & { id: number; op: keyof LoadProcess }
    const response = await load[request.op](request).then(
      result => ({ result }),
      (error: unknown) => ({ error: String(error) })
    )
    process.stdout.write(`${JSON.stringify({ id: request.id, ...response })}\n`)
  }
  process.exit(0)
}

void main()
