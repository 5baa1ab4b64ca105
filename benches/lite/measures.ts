/** Each measure takes a server that was just started, and has it paused between its measured turns. */
import { setMaxListeners } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { until } from '../../__test__/support/until.js'
import { memoryOf } from '../e2e/process-usage.js'
import type { Turns } from '../runner/turns.js'
import type { Contender } from './contender.js'

/** By the label of their row. */
export type Figures = Readonly<Record<string, number>>

const IN_FLIGHT = 1_024
const BODY = Buffer.alloc(128, 'x')
/** Readers that start at once. */
const JOINING = 100
const PATIENCE_MS = 120_000

const nameOf = (at: number): string => `session-${at}`

/** How long a measure lasts, and into how many turns that is cut. */
export interface Duration {
  readonly ms: number
  readonly turns: number
}

/** Sends with a fixed number in flight, and adds up its turns. */
class Sender {
  readonly #send: (at: number) => Promise<unknown>
  #sent = 0
  #ms = 0

  constructor(send: (at: number) => Promise<unknown>) {
    this.#send = send
  }

  /** Messages a second. */
  get rate(): number {
    return (this.#sent / this.#ms) * 1_000
  }

  /** Sends until it has sent `total` in all its turns, or `ms` have passed. */
  async takeTurn(total: number, ms = Infinity): Promise<void> {
    const startedAt = performance.now()
    const loop = async (): Promise<void> => {
      while (this.#sent < total && performance.now() - startedAt < ms) await this.#send(this.#sent++)
    }
    await Promise.all(Array.from({ length: IN_FLIGHT }, loop))
    this.#ms += performance.now() - startedAt
  }
}

const senderOfNewNames = (server: Contender) => new Sender(at => server.send(nameOf(at), BODY))

/** The memory for many names of one message, and the time from a start after kill -9 until the last name is read. */
export async function* capacity(server: Contender, names: number, turns: number): Turns<Figures> {
  const sender = senderOfNewNames(server)
  yield
  for (let turn = 1; turn <= turns; turn++) {
    await sender.takeTurn((names * turn) / turns)
    yield [server.pid]
  }
  const { residentMb, anonymousMb } = memoryOf(server.pid)
  await server.kill()
  const startedAt = performance.now()
  await server.restart()
  const stop = new AbortController()
  const timeout = setTimeout(() => stop.abort(), PATIENCE_MS)
  let restartMs = NaN
  for await (const _ of server.read(nameOf(names - 1), stop.signal)) {
    restartMs = performance.now() - startedAt
    break
  }
  clearTimeout(timeout)
  stop.abort()
  if (Number.isNaN(restartMs)) throw new Error(`${nameOf(names - 1)} has no message after the restart`)
  return {
    'names held': names,
    'new names a second': sender.rate,
    'resident MB': residentMb,
    'of them anonymous': anonymousMb,
    'kill -9 to first read, ms': restartMs
  }
}

/** Sends to names that exist, against sends to one ordinary topic. */
export async function* spread(server: Contender, names: number, { ms, turns }: Duration): Turns<Figures> {
  await senderOfNewNames(server).takeTurn(names)
  const sendToOne = () => server.send(undefined, BODY)
  // A warm-up, for the JVM above all.
  await new Sender(sendToOne).takeTurn(Infinity, ms)
  yield
  const one = new Sender(sendToOne)
  // A prime step, so that the names are not visited in the order in which they were made.
  const many = new Sender(at => server.send(nameOf((at * 7_919) % names), BODY))
  for (let turn = 0; turn < turns; turn++) {
    for (const sender of [one, many]) {
      await sender.takeTurn(Infinity, ms / turns)
      yield [server.pid]
    }
  }
  return {
    'names sent to': names,
    'sends a second to one topic': one.rate,
    'sends a second to the names': many.rate,
    'names against one topic, %': (100 * many.rate) / one.rate
  }
}

/** From send to reader, with one reader for each name. It counts from when a send was due, so a stall is not hidden. */
export async function* latency(
  server: Contender,
  readers: number,
  rate: number,
  { ms, turns }: Duration
): Turns<Figures> {
  const stop = new AbortController()
  setMaxListeners(0, stop.signal)
  const latencies: number[] = []
  let ready = 0
  let failure: unknown
  const fail = (error: unknown): void => void (failure ??= error)
  const waitFor = (what: string, holds: () => boolean): Promise<unknown> =>
    until(what, () => failure !== undefined || holds(), { timeoutMs: PATIENCE_MS })
  const read = async (name: string): Promise<void> => {
    for await (const body of server.read(name, stop.signal)) {
      const dueAt = Buffer.from(body).readDoubleBE()
      if (dueAt === 0) ready++
      else latencies.push(performance.now() - dueAt)
    }
  }
  const send = (at: number, dueAt: number): Promise<unknown> => {
    const body = Buffer.from(BODY)
    body.writeDoubleBE(dueAt)
    return server.send(nameOf(at % readers), body)
  }

  const sendAtRate = async (first: number, count: number): Promise<void> => {
    const startedAt = performance.now()
    for (let at = 0; at < count; at++) {
      const dueAt = startedAt + (at * 1_000) / rate
      // A timer's own delay is not the server's, so a send that had to wait counts from now.
      const isEarly = dueAt > performance.now()
      if (isEarly) await pause(dueAt - performance.now())
      send(first + at, isEarly ? performance.now() : dueAt).catch(fail)
    }
  }

  await new Sender(at => send(at, 0)).takeTurn(readers)
  const reading: Promise<void>[] = []
  try {
    while (reading.length < readers) {
      reading.push(read(nameOf(reading.length)).catch(fail))
      if (reading.length % JOINING === 0) await waitFor('the readers read', () => ready >= reading.length)
    }
    await waitFor('all readers read', () => ready >= readers)
    // A pause for as long as the other systems need to get this far would let the readers' requests time out.
    yield
    const count = Math.ceil((rate * ms) / 1_000 / turns)
    for (let turn = 0; turn < turns; turn++) {
      await sendAtRate(turn * count, count)
      await waitFor('all messages have arrived', () => latencies.length >= (turn + 1) * count)
      yield [server.pid]
    }
    if (failure !== undefined) throw failure
  } finally {
    stop.abort()
    await Promise.all(reading)
  }
  latencies.sort((a, b) => a - b)
  const at = (share: number): number => latencies[Math.floor(latencies.length * share)]!
  return { readers, 'send to reader p50, ms': at(0.5), 'send to reader p99, ms': at(0.99) }
}
