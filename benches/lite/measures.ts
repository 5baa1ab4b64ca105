/** Each measure takes a server that was just started. */
import { setMaxListeners } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { until } from '../../__test__/support/until.js'
import { memoryOf } from '../e2e/process-usage.js'
import type { Contender } from './contender.js'

/** By the label of their row. */
export type Figures = Readonly<Record<string, number>>

const IN_FLIGHT = 1_024
const BODY = Buffer.alloc(128, 'x')
/** Readers that start at once. */
const JOINING = 100
const PATIENCE_MS = 120_000

const nameOf = (at: number): string => `session-${at}`

/** Sends until `count` is reached or `ms` have passed. @returns messages a second */
async function sendRate(count: number, ms: number, send: (at: number) => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  let sent = 0
  const sender = async (): Promise<void> => {
    while (sent < count && performance.now() - startedAt < ms) await send(sent++)
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, sender))
  return (sent / (performance.now() - startedAt)) * 1_000
}

function createNames(server: Contender, names: number): Promise<number> {
  return sendRate(names, Infinity, at => server.send(nameOf(at), BODY))
}

/** The memory for many names of one message, and the time from a start after kill -9 until the last name is read. */
export async function capacity(server: Contender, names: number): Promise<Figures> {
  const rate = await createNames(server, names)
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
    'new names a second': rate,
    'resident MB': residentMb,
    'of them anonymous': anonymousMb,
    'kill -9 to first read, ms': restartMs
  }
}

/** Sends to names that exist, against sends to one ordinary topic. */
export async function spread(server: Contender, names: number, ms: number): Promise<Figures> {
  await createNames(server, names)
  // A warm-up, for the JVM above all.
  await sendRate(Infinity, ms, () => server.send(undefined, BODY))
  const one = await sendRate(Infinity, ms, () => server.send(undefined, BODY))
  // A prime step, so that the names are not visited in the order in which they were made.
  const many = await sendRate(Infinity, ms, at => server.send(nameOf((at * 7_919) % names), BODY))
  return {
    'names sent to': names,
    'sends a second to one topic': one,
    'sends a second to the names': many,
    'names against one topic, %': (100 * many) / one
  }
}

/** From send to reader, with one reader for each name. It counts from when a send was due, so a stall is not hidden. */
export async function latency(server: Contender, readers: number, rate: number, ms: number): Promise<Figures> {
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

  await sendRate(readers, Infinity, at => send(at, 0))
  const reading: Promise<void>[] = []
  try {
    while (reading.length < readers) {
      reading.push(read(nameOf(reading.length)).catch(fail))
      if (reading.length % JOINING === 0) await waitFor('the readers read', () => ready >= reading.length)
    }
    await waitFor('all readers read', () => ready >= readers)
    const [count, startedAt] = [Math.ceil((rate * ms) / 1_000), performance.now()]
    for (let at = 0; at < count; at++) {
      const dueAt = startedAt + (at * 1_000) / rate
      // A timer's own delay is not the server's, so a send that had to wait counts from now.
      const isEarly = dueAt > performance.now()
      if (isEarly) await pause(dueAt - performance.now())
      send(at, isEarly ? performance.now() : dueAt).catch(fail)
    }
    await waitFor('all messages have arrived', () => latencies.length >= count)
    if (failure !== undefined) throw failure
  } finally {
    stop.abort()
    await Promise.all(reading)
  }
  latencies.sort((a, b) => a - b)
  const at = (share: number): number => latencies[Math.floor(latencies.length * share)]!
  return { readers, 'send to reader p50, ms': at(0.5), 'send to reader p99, ms': at(0.99) }
}
