/** Real messages on each system in turn, row by row. */
import { setTimeout as pause } from 'node:timers/promises'
import { reasonOf } from '../../install-programs.js'
import { warmMemory } from '../../warm-memory.js'
import { checkRoom, gibOfMeasure } from '../disk.js'
import type { BenchOptions } from '../options.js'
import { whilePaused } from '../paused.js'
import { cpuSecondsOfAll } from '../process-usage.js'
import { progress } from '../progress.js'
import { requestFor } from './messages.js'
import { type Row, isReadLater, rowsWith } from './rows.js'
import type { Saturation } from './saturate.js'
import { INSTALL, type Server, type System, type SystemName, TITLES } from './systems.js'

/** Unmeasured sends before each row, in which V8 compiles the client and a JVM the code that is special to the row. */
const LEAD_IN_SECONDS = { native: 1, jvm: 2 }
/** The page cache that a second of sends takes at most. */
const WARM_GIB_A_SECOND = 0.3
/** The files of a system, and what it keeps of each second: the rows that are not freed, on up to three nodes. */
const GIB_AT_START = 2
const GIB_A_SECOND = 0.5
/** A server is at rest when it uses less than this share of a core. */
const AT_REST = 0.3

/** One row on one system in one round. */
export interface Measured extends Saturation {
  readonly clientCpuUs: number
  readonly serverCpuUs: number
}

/** What was measured on one system: for each row, an entry for each round. */
export interface Column {
  readonly name: SystemName
  readonly versions: string
  readonly rows: Record<string, Measured[]>
}

/** All that a comparison measured. */
export interface Comparison {
  readonly columns: Column[]
  /** The systems that could not be installed. */
  readonly leftOut: { readonly name: SystemName; readonly reason: string }[]
}

interface Contender {
  readonly system: System
  readonly column: Column
}

function measure({ hasJvm }: System, server: Server, row: Row, { seconds, quick }: BenchOptions): Promise<Measured> {
  const leadIn = Math.min(LEAD_IN_SECONDS[hasJvm ? 'jvm' : 'native'], seconds)
  return server.withLoad(async load => {
    await load.prepare(requestFor(row))
    if (!quick) warmMemory((leadIn + seconds) * WARM_GIB_A_SECOND)
    await load.saturate(leadIn)
    const before = { client: cpuSecondsOfAll(load.pids), server: cpuSecondsOfAll(server.pids) }
    const sent = await load.saturate(seconds)
    return {
      ...sent,
      clientCpuUs: ((cpuSecondsOfAll(load.pids) - before.client) / sent.acked) * 1e6,
      serverCpuUs: ((cpuSecondsOfAll(server.pids) - before.server) / sent.acked) * 1e6
    }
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

/** Lets the JVMs compile what single and batched sends need. */
async function warmUp(server: Server, seconds: number): Promise<void> {
  const rows = [...rowsWith('key, tags'), ...rowsWith('with autoBatch')]
  await server.withLoad(async load => {
    for (const row of rows) {
      await load.prepare(requestFor(row))
      await load.saturate(seconds / rows.length)
    }
  })
  await server.free?.()
}

/** Each round has new servers, so that it does not inherit the timers of the one before, nor its files. */
async function measureRound(contenders: readonly Contender[], rows: readonly Row[], options: BenchOptions) {
  checkRoom(gibOfMeasure(options) + contenders.length * (GIB_AT_START + options.seconds * GIB_A_SECOND))
  const servers: Server[] = []
  const alone = <T>(server: Server, work: () => Promise<T>) =>
    whilePaused(
      servers.filter(other => other !== server).flatMap(other => other.pausedPids),
      work
    )
  try {
    for (const { system, column } of contenders) {
      progress(`start and warm-up: ${TITLES[column.name]}`)
      const server = await system.start()
      servers.push(server)
      if (system.hasJvm) await alone(server, () => warmUp(server, options.warmupSeconds))
    }
    for (const row of rows) {
      for (const [index, { system, column }] of contenders.entries()) {
        if (!system.has(row)) continue
        const server = servers[index]!
        checkRoom(gibOfMeasure(options))
        await alone(server, async () => {
          const measured = await measure(system, server, row, options)
          ;(column.rows[row.name] ??= []).push(measured)
          progress(`${row.name}: ${TITLES[column.name]}, ${(measured.acked / measured.seconds).toFixed(0)} msg/s`)
          await (isReadLater(row) ? settle(server) : server.free?.())
        })
      }
    }
  } finally {
    for (const server of servers) await server[Symbol.asyncDispose]()
  }
}

/** Measures the chosen rows on the chosen systems. */
export async function compare(options: BenchOptions): Promise<Comparison> {
  const contenders: Contender[] = []
  const leftOut: Comparison['leftOut'] = []
  for (const name of options.systems) {
    try {
      const system = await INSTALL[name]()
      contenders.push({ system, column: { name, versions: system.versions, rows: {} } })
    } catch (error) {
      leftOut.push({ name, reason: reasonOf(error) })
      progress(`${TITLES[name]} is left out: ${reasonOf(error)}`)
    }
  }
  for (let round = 1; round <= options.rounds; round++) {
    progress(`real messages, round ${round} of ${options.rounds}`)
    await measureRound(contenders, options.rows, options)
  }
  return { columns: contenders.map(({ column }) => column), leftOut }
}
