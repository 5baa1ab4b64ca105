/** Fixed rates with live consumers, in the manner of the OpenMessaging Benchmark. */
import { checkRoom } from '../e2e/disk.js'
import type { Run } from '../runner/run.js'
import type { Measurement, Results, Scenario } from '../runner/scenario.js'
import { valuesOf } from '../runner/tables.js'
import { warmMemory } from '../warm-memory.js'
import { chart } from './chart.js'
import { type Measured, measureDrain, measureSweep, measureWorkload, warmUp } from './measure.js'
import { WORKLOAD_OPTIONS, type WorkloadOptions } from './options.js'
import { type SystemResults, report } from './report.js'
import { type System, type SystemName, TITLES, installNats, pidsOf, startSystem } from './systems.js'
import { WORKLOADS } from './workloads.js'

/** Disk space for one system: its backlog and preallocated files, and what a round adds at most. */
const GIB_AT_START = 3
const GIB_A_ROUND = 2
const NAMES = Object.keys(TITLES) as SystemName[]

/** Of a drain, of a workload, or of a sweep. */
type Value = number | Measured | Measured[]

function measurementsOf(options: WorkloadOptions): Measurement<System, Value>[] {
  const drain = async (system: System) =>
    system.server.logDirectory === undefined ? undefined : measureDrain(system, options)
  const sweep = (system: System) => {
    warmMemory()
    return measureSweep(system, options)
  }
  return [
    { name: 'drain', measure: drain },
    ...WORKLOADS.map(each => ({
      name: each.name,
      measure: (system: System) => measureWorkload(system, each, options)
    })),
    { name: 'sweep', measure: sweep }
  ]
}

async function chosenSystems(run: Run<Value>): Promise<SystemName[]> {
  const names = run.options.list('systems', NAMES)
  if (!names.includes('nats')) return names
  const nats = await installNats()
  run.note(typeof nats === 'string' ? nats : nats.version)
  return names.filter(name => name !== 'nats' || typeof nats !== 'string')
}

async function compare(run: Run<Value>): Promise<void> {
  const options = { seconds: run.options.number('seconds'), backlog: run.options.count('backlog') }
  const names = await chosenSystems(run)
  checkRoom(names.length * (GIB_AT_START + run.options.number('rounds') * GIB_A_ROUND))
  await run.measure({
    systems: names.map(name => ({
      title: TITLES[name],
      async start(owned) {
        const system = await startSystem(name, owned)
        await warmUp(run, system, options)
        return system
      },
      pausedPids: pidsOf
    })),
    measurements: measurementsOf(options).filter(({ name }) => name.includes(run.options.text('only')))
  })
}

function bySystem(results: Results<Value>): SystemResults[] {
  return results.systems.map(title => {
    const measured = WORKLOADS.map(({ name }) => [name, valuesOf(results, name, title) as Measured[]] as const)
    return {
      name: NAMES.find(name => TITLES[name] === title)!,
      workloads: Object.fromEntries(measured.filter(([, rounds]) => rounds.length > 0)),
      drainPerSecond: valuesOf(results, 'drain', title) as number[],
      sweeps: valuesOf(results, 'sweep', title) as Measured[][]
    }
  })
}

export const workloads: Scenario<Value> = {
  summary: 'Latency at fixed rates with live consumers, beside Apache and NATS JetStream',
  options: WORKLOAD_OPTIONS,
  run: compare,
  report: results => report(bySystem(results)),
  chart: results => chart(bySystem(results))
}
