/** `npm run bench:workloads`: fixed rates with live consumers, in the manner of the OpenMessaging Benchmark. Linux only. */
import '../optimized-addon.js'
import { mkdirSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { join } from 'node:path'
import { repositoryRoot } from '../../__test__/interop/helpers/repository.js'
import { checkRoom } from '../e2e/disk.js'
import { whilePaused } from '../e2e/paused.js'
import { warmMemory } from '../warm-memory.js'
import { chart } from './chart.js'
import { measureDrain, measureSweep, measureWorkload, warmUp } from './measure.js'
import { type WorkloadOptions, readOptions } from './options.js'
import { type SystemResults, report } from './report.js'
import { type System, TITLES, installNats, pidsOf, startSystem } from './systems.js'
import { WORKLOADS } from './workloads.js'

/** Disk space for one system: its backlog and preallocated files, and what a round adds at most. */
const GIB_AT_START = 3
const GIB_A_ROUND = 2

async function bench(options: WorkloadOptions, owned: AsyncDisposable[]): Promise<SystemResults[]> {
  const systems: System[] = []
  for (const name of options.systems) systems.push(await startSystem(name, owned))
  const results: SystemResults[] = systems.map(({ name }) => ({ name, workloads: {}, drainPerSecond: [], sweeps: [] }))

  /** Runs a step on one system after the other, while all others are stopped. */
  async function interleaved(step: string, work: (system: System, results: SystemResults) => Promise<unknown>) {
    for (const [index, system] of systems.entries()) {
      process.stderr.write(`${process.uptime().toFixed(0).padStart(5)} s  ${step}: ${TITLES[system.name]}\n`)
      const others = systems.filter(other => other !== system).flatMap(pidsOf)
      await whilePaused(others, () => work(system, results[index]!))
    }
  }

  await interleaved('warm-up', system => warmUp(system, options))
  for (let round = 1; round <= options.rounds; round++) {
    if ('drain'.includes(options.only)) {
      await interleaved(`round ${round}, drain`, async (system, { drainPerSecond }) => {
        if (system.server.logDirectory !== undefined) drainPerSecond.push(await measureDrain(system, options))
      })
    }
    for (const workload of WORKLOADS.filter(({ name }) => name.includes(options.only))) {
      await interleaved(`round ${round}, ${workload.name}`, async (system, { workloads }) => {
        const measured = await measureWorkload(system, workload, options)
        if (measured !== undefined) (workloads[workload.name] ??= []).push(measured)
      })
    }
    if ('sweep'.includes(options.only)) {
      await interleaved(`round ${round}, sweep`, async (system, { sweeps }) => {
        warmMemory()
        sweeps.push(await measureSweep(system, options))
      })
    }
  }
  return results
}

async function main(): Promise<void> {
  const wanted = readOptions()
  const startedAt = new Date().toISOString()
  const installed = wanted.systems.includes('nats') ? await installNats() : undefined
  const nats = typeof installed === 'object' ? installed.version : installed
  const options = {
    ...wanted,
    systems: wanted.systems.filter(name => name !== 'nats' || typeof installed === 'object')
  }
  checkRoom(options.systems.length * (GIB_AT_START + options.rounds * GIB_A_ROUND))
  const owned: AsyncDisposable[] = []
  try {
    const results = await bench(options, owned)
    const machine = { cpus: cpus().length, cpu: cpus()[0]?.model, node: process.version, nats }
    mkdirSync(join(repositoryRoot, 'results'), { recursive: true })
    const file = join(repositoryRoot, 'results', `workloads-${startedAt.replaceAll(':', '-')}`)
    writeFileSync(`${file}.json`, `${JSON.stringify({ startedAt, machine, options, results }, null, 2)}\n`)
    writeFileSync(`${file}.svg`, chart(results))
    process.stdout.write(
      `${report(results)}\n${nats === undefined ? '' : `${nats}\n`}Written to ${file}.json and .svg\n`
    )
  } finally {
    for (const each of owned.toReversed()) await each[Symbol.asyncDispose]()
  }
}

void main()
