/** How one system is measured. */
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { cpuSeconds } from '../e2e/process-usage.js'
import type { Run } from '../runner/run.js'
import type { Offered } from './load.js'
import type { WorkloadOptions } from './options.js'
import { type System, TITLES } from './systems.js'
import { BASE, P99_LIMIT_MS, RANDOM_BODY, SWEEP_RATES, type Workload } from './workloads.js'

/** One workload on one system. */
export interface Measured extends Offered {
  readonly rate: number
  /** CPU time for each delivery, its send included. */
  readonly clientUs: number
  readonly serverUs: number
  /** The longest that an idle process waited for a timer meanwhile: a stall of this length is the machine's. */
  readonly machinePauseMs: number
  /** Messages a second of the cold backlog that was read meanwhile. */
  readonly backlogPerSecond?: number
  /** The share of the log that could not be evicted from the page cache before that. */
  readonly cachedShare?: number
}

const BACKLOG_TOPIC = 'Backlog'
/** Every system sustains it. */
const FILL_RATE = 50_000

let names = 0

/** Creates new topics with new groups for a workload, and runs it until every consumer receives. */
async function prepare({ server, load }: System, workload: Workload, warmUpSeconds: number): Promise<string[]> {
  const id = ++names
  const topics = Array.from({ length: workload.topics }, (_, index) => `Topic${id}_${index}`)
  const groups = Array.from({ length: workload.groups }, (_, index) => `group${id}_${index}`)
  await server.createTopics(topics, workload.queues, load)
  await load.subscribe(topics, groups)
  await load.offer(topics, workload.body, workload.rate, workload.rate * warmUpSeconds)
  return topics
}

async function offer({ server, load }: System, topics: string[], { body, rate }: Workload, seconds: number) {
  const serverPid = server.pids[0]!
  const pauses = monitorEventLoopDelay({ resolution: 5 })
  const [clientBefore, serverBefore] = [cpuSeconds(load.pid), cpuSeconds(serverPid)]
  pauses.enable()
  const offered = await load.offer(topics, body, rate, Math.round(rate * seconds))
  pauses.disable()
  return {
    ...offered,
    rate,
    clientUs: ((cpuSeconds(load.pid) - clientBefore) / offered.received) * 1e6,
    serverUs: ((cpuSeconds(serverPid) - serverBefore) / offered.received) * 1e6,
    machinePauseMs: pauses.max / 1e6
  }
}

/** Warms up the JIT compilers, and leaves the backlog. */
export async function warmUp(run: Run<unknown>, system: System, options: WorkloadOptions): Promise<void> {
  const { server, load } = system
  const workload = { ...BASE, rate: 5_000 }
  const topics = await prepare(system, workload, 1)
  // The offered rate is fixed, so what must settle is the number of deliveries for a second of CPU time.
  const window = async (seconds: number) => {
    const { clientUs, serverUs } = await offer(system, topics, workload, seconds)
    return 1e6 / (clientUs + serverUs)
  }
  const hasJvm = system.name === 'apache' || system.name === 'mixed'
  await (hasJvm ? run.warmUp(`${TITLES[system.name]}, by CPU time`, window) : window(2))
  await load.subscribe([], [])
  if (server.logDirectory === undefined) return
  await server.createTopics([BACKLOG_TOPIC], BASE.queues, load)
  for (let missing = options.backlog; missing > 0;) {
    const { failed } = await load.offer([BACKLOG_TOPIC], RANDOM_BODY, FILL_RATE, missing)
    if (failed === missing) throw new Error(`${system.name} accepts no messages`)
    missing = failed
  }
  await measureDrain(system, options)
}

/** Messages a second at which a new group reads the backlog. */
export async function measureDrain({ reader }: System, { backlog }: WorkloadOptions): Promise<number> {
  return (await reader.drain(BACKLOG_TOPIC, `reader${++names}`, backlog)).perSecond
}

/** Evicts files from the page cache, and returns the share that stays: the kernel keeps pages that a process has mapped. */
function evict(directory: string): number {
  const entries = readdirSync(directory, { recursive: true, withFileTypes: true })
  const files = entries.filter(entry => entry.isFile()).map(entry => join(entry.parentPath, entry.name))
  const cachedBytes = () =>
    execFileSync('fincore', ['--bytes', '--noheadings', '--output=RES', ...files], { encoding: 'utf8' })
      .split('\n')
      .reduce((sum, bytes) => sum + Number(bytes), 0)
  const before = cachedBytes()
  execFileSync('sync')
  for (const file of files) execFileSync('dd', [`if=${file}`, 'iflag=nocache', 'count=0', 'status=none'])
  return cachedBytes() / before
}

/** Runs a workload; undefined if the system cannot. */
export async function measureWorkload(
  system: System,
  workload: Workload,
  options: WorkloadOptions
): Promise<Measured | undefined> {
  const { logDirectory } = system.server
  if (workload.backlog && logDirectory === undefined) return undefined
  // The kernel may have evicted some of it since the last read.
  if (workload.backlog === 'cached') await measureDrain(system, options)
  const seconds = options.seconds * (workload.durationFactor ?? 1)
  const topics = await prepare(system, workload, seconds / 2)
  try {
    if (!workload.backlog) return await offer(system, topics, workload, seconds)
    const cachedShare = workload.backlog === 'cold' ? evict(logDirectory!) : undefined
    const [measured, backlogPerSecond] = await Promise.all([
      offer(system, topics, workload, seconds),
      measureDrain(system, options)
    ])
    return cachedShare === undefined ? measured : { ...measured, backlogPerSecond, cachedShare }
  } finally {
    await system.load.subscribe([], [])
  }
}

/** Whether a system kept up with a rate. */
export function isSustained({ p99Ms, failed, missing }: Measured): boolean {
  return p99Ms < P99_LIMIT_MS && failed === 0 && missing <= 0
}

/** Raises the rate until the p99 is far beyond the limit. */
export async function measureSweep(system: System, options: WorkloadOptions): Promise<Measured[]> {
  const topics = await prepare(system, BASE, 1)
  const points: Measured[] = []
  for (const rate of SWEEP_RATES) {
    const point = await offer(system, topics, { ...BASE, rate }, options.seconds / 2)
    points.push(point)
    if (point.p50Ms > P99_LIMIT_MS) break
  }
  await system.load.subscribe([], [])
  return points
}
