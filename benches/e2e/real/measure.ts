/** One row of real messages on one system: the warm-up, and the measurement. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Run } from '../../runner/run.js'
import type { Figures } from '../../runner/scenario.js'
import { warmMemory } from '../../warm-memory.js'
import { checkRoom, gibOfMeasure } from '../disk.js'
import { cpuSecondsOfAll } from '../process-usage.js'
import { requestFor } from './messages.js'
import { REAL_TOPIC, type Row, isReadLater, topicsOf } from './rows.js'
import { type Saturation, noteFailures, rateOf } from './saturate.js'
import type { Installed, Server } from './systems.js'

export const RATE = 'Messages a second'
export const CLIENT_CPU = 'Client CPU a message, µs'
export const MAIN_THREAD_CPU = 'Main thread CPU a message, µs'
export const SERVER_CPU = 'Server CPU a message, µs'

/** Unmeasured sends before each row, in which V8 compiles the client and a JVM the code that is special to the row. */
const LEAD_IN_SECONDS = { native: 1, jvm: 2, limit: 0.2 }
/** A server is at rest when it uses less than this share of a core. */
const AT_REST = 0.3
/** The page cache that a second of sends takes at most. */
const WARM_GIB_A_SECOND = { native: 0.3, jvm: 0.3, limit: 1.2 }

export interface Started {
  readonly title: string
  readonly installed: Pick<Installed, 'kind' | 'has'>
  readonly server: Server
}

/** Reads totals that only grow, each by the label of its figure for one message. */
export type Counters = () => Readonly<Record<string, number>>

/**
 * Sends a row for `--seconds`, after a lead-in that is not measured. `perMessage` has the CPU times and the counters.
 */
export function measureRow(
  run: Run,
  { title, installed, server }: Started,
  row: Row,
  leadInSeconds: number,
  counters?: Counters
): Promise<{ sent: Saturation; perMessage: Figures }> {
  const seconds = run.options.number('seconds')
  const leadIn = run.options.quick ? Math.min(leadInSeconds, seconds) : leadInSeconds
  checkRoom(gibOfMeasure({ seconds }))
  return server.withLoad(async load => {
    const totals: Counters = () => ({
      ...counters?.(),
      [CLIENT_CPU]: cpuSecondsOfAll(load.pids) * 1e6,
      [SERVER_CPU]: cpuSecondsOfAll(server.pids) * 1e6
    })
    await load.prepare(requestFor(row))
    if (!run.options.quick) warmMemory((leadIn + seconds) * WARM_GIB_A_SECOND[installed.kind])
    await load.saturate(leadIn)
    const before = totals()
    const sent = await load.saturate(seconds)
    const shares = Object.entries(totals()).map(([label, total]) => [label, (total - before[label]!) / sent.acked])
    noteFailures(run, `${title}, ${row.name}`, sent)
    return { sent, perMessage: Object.fromEntries(shares) }
  })
}

/** Waits up to 5 s for the work that a row has left behind, such as commits. */
async function settle({ pids }: Server): Promise<void> {
  for (let tries = 0; tries < 20; tries++) {
    const before = cpuSecondsOfAll(pids)
    await pause(250)
    if (cpuSecondsOfAll(pids) - before < AT_REST * 0.25) return
  }
}

/** The figures of a row, if the system has it. Afterwards the disk space of what was sent is free again. */
export async function figuresOfRow(run: Run, started: Started, row: Row): Promise<Figures | undefined> {
  const { installed, server } = started
  if (!installed.has(row)) return undefined
  if (row.topics !== undefined) await server.createTopics?.(topicsOf(row))
  if (row.namespace !== undefined) await server.createTopics?.([`${row.namespace}%${REAL_TOPIC}`])
  const leadIn = Math.min(LEAD_IN_SECONDS[installed.kind], run.options.number('seconds'))
  const { sent, perMessage } = await measureRow(run, started, row, leadIn)
  await (isReadLater(row) ? settle(server) : server.free?.())
  return {
    [RATE]: rateOf(sent),
    [CLIENT_CPU]: perMessage[CLIENT_CPU],
    [MAIN_THREAD_CPU]: sent.mainThreadSeconds && (sent.mainThreadSeconds / sent.acked) * 1e6,
    [SERVER_CPU]: perMessage[SERVER_CPU],
    'Event loop delay, p99 in ms': sent.loopDelayP99Ms
  }
}

/** Lets the JVMs compile what these rows need. */
export async function warmUp(run: Run, { title, server }: Started, rows: readonly Row[]): Promise<void> {
  await server.withLoad(async load => {
    for (const row of rows) {
      await load.prepare(requestFor(row))
      await run.warmUp(`${title} (${row.name})`, async seconds => {
        checkRoom(gibOfMeasure({ seconds }))
        const sent = await load.saturate(seconds)
        await server.free?.()
        return rateOf(sent)
      })
    }
  })
}
