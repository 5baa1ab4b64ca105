/** Our client and Apache's on our broker and on Apache's, and Apache's client for Node.js, with bare buffers. */
import { withOwned } from '../runner/owned.js'
import type { Run } from '../runner/run.js'
import type { Measurement, Scenario, System } from '../runner/scenario.js'
import { warmMemory } from '../warm-memory.js'
import { checkBacklog, checkRoom, freeLog, gibOfMeasure, gibOfRun } from './disk.js'
import { type Client, Load } from './load.js'
import {
  BACKLOG_TOPIC,
  drains,
  measureDrain,
  measureIdle,
  measureSend,
  measuresOf,
  type Numbers,
  type Pair,
  pidsOf,
  type SendMeasure,
  sendMeasures
} from './measures.js'
import { type BenchOptions, PAIRS_OPTIONS, benchOptionsOf } from './options.js'
import { memoryOf } from './process-usage.js'
import { report } from './report.js'
import { brokerTitle, pairTitle } from './results.js'
import {
  apacheStartUpMs,
  type BenchServer,
  createTopic,
  nativeStartUpMs,
  type Side,
  startApache,
  startNative
} from './servers.js'

const LOAD_TOPIC = 'Load'
const NATIVE_WARMUP_SECONDS = 2

let groups = 0

/** The servers that have their backlog. Ours loses it whenever its log is freed. */
const filled = new Set<BenchServer>()

async function fillBacklog({ server, load }: Pair, options: BenchOptions): Promise<void> {
  if (filled.has(server)) return
  await createTopic(server, BACKLOG_TOPIC)
  await load.fill(BACKLOG_TOPIC, options.backlog)
  filled.add(server)
}

async function free(server: BenchServer, options: BenchOptions): Promise<void> {
  await freeLog(server, LOAD_TOPIC, options)
  if (server.replace !== undefined) filled.delete(server)
}

async function drain(pair: Pair, options: BenchOptions): Promise<Numbers> {
  await fillBacklog(pair, options)
  await checkBacklog(pair.server, BACKLOG_TOPIC, options)
  return measureDrain(pair, `drain_${++groups}`, options)
}

/** A window goes through all ways of sending that will be measured. */
async function warmUp(run: Run<Numbers>, pair: Pair, options: BenchOptions): Promise<void> {
  const sends = measuresOf(pair, options)
  const sendAll = async (seconds: number) => {
    const start = performance.now()
    let acked = 0
    for (const measure of sends) acked += (await pair.load.send(measure, seconds / sends.length)).acked
    return (acked / (performance.now() - start)) * 1_000
  }
  const drainAll = async () => (await drain(pair, options))['drain per s']!
  const title = pairTitle(pair.client, pair.server.side)
  const hasJvm = pair.client !== 'ours' || pair.server.side !== 'ours'
  if (sends.length > 0) await (hasJvm ? run.warmUp(`${title} (sends)`, sendAll) : sendAll(NATIVE_WARMUP_SECONDS))
  await free(pair.server, options)
  if (drains(pair)) await (hasJvm ? run.warmUp(`${title} (drains)`, drainAll) : drainAll())
}

function systemOf(run: Run<Numbers>, client: Client, server: BenchServer, options: BenchOptions): System<Pair> {
  return {
    title: pairTitle(client, server.side),
    async start(owned) {
      const load = await Load.start(client, `127.0.0.1:${server.nameServerPort}`, LOAD_TOPIC, options.bodyBytes)
      owned.push(load)
      const pair = { client, server, load }
      // Freeing Apache's log spares only its beginning, so the backlog must be there.
      if (drains(pair)) await fillBacklog(pair, options)
      await warmUp(run, pair, options)
      return pair
    },
    pausedPids: pidsOf,
    sharedPids: () => server.pids
  }
}

function measurementsOf(options: BenchOptions): Measurement<Pair, Numbers>[] {
  const send = async (pair: Pair, measure: SendMeasure) => {
    if (!measuresOf(pair, options).includes(measure)) return undefined
    checkRoom(gibOfMeasure(options))
    warmMemory()
    const numbers = await measureSend(pair, measure, options.seconds)
    await free(pair.server, options)
    return numbers
  }
  const drainWarm = async (pair: Pair) => {
    if (!drains(pair)) return undefined
    await fillBacklog(pair, options)
    warmMemory()
    return drain(pair, options)
  }
  const sends = sendMeasures(options).map(each => ({ name: each.name, measure: (pair: Pair) => send(pair, each) }))
  return [...sends, { name: 'drain', measure: drainWarm }]
}

async function startUp(side: Side): Promise<Numbers> {
  return { 'start-up ms': await (side === 'ours' ? nativeStartUpMs() : apacheStartUpMs()) }
}

async function loadedMemory({ pid }: BenchServer): Promise<Numbers> {
  const { residentMb, anonymousMb } = memoryOf(pid)
  return { 'loaded resident mb': residentMb, 'loaded anonymous mb': anonymousMb }
}

async function comparePairs(run: Run<Numbers>, owned: AsyncDisposable[]): Promise<void> {
  const options = benchOptionsOf(run.options)
  const measurements = measurementsOf(options)
  checkRoom(gibOfRun(options))
  await run.measure({
    systems: options.brokers.map(side => ({ title: brokerTitle(side), start: () => side })),
    measurements: [{ name: 'start-up', measure: startUp }]
  })

  const servers: BenchServer[] = []
  for (const side of options.brokers) {
    const server = await (side === 'ours' ? startNative() : startApache())
    owned.push(server)
    servers.push(server)
  }
  const brokers = servers.map(server => ({ title: brokerTitle(server.side), start: () => server }))
  const idle = { name: 'idle', measure: (server: BenchServer) => measureIdle(server, options.idleSeconds) }
  await run.measure({ systems: brokers, measurements: [idle], rounds: 1 })

  const systems: System<Pair>[] = []
  for (const server of servers) {
    await createTopic(server, LOAD_TOPIC)
    // The rival of a program in Node.js needs Apache's proxy, which belongs to Apache's brokers.
    const clients = options.clients.filter(client => client !== 'nodejs' || server.side === 'apache')
    systems.push(...clients.map(client => systemOf(run, client, server, options)))
  }
  await run.measure({ systems, measurements })
  await run.measure({ systems: brokers, measurements: [{ name: 'memory', measure: loadedMemory }], rounds: 1 })
}

export const pairs: Scenario<Numbers> = {
  summary: "Bare buffers: our client and Apache's on both brokers, and Apache's client for Node.js",
  options: PAIRS_OPTIONS,
  run: run => withOwned(owned => comparePairs(run, owned)),
  report
}
