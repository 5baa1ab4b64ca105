/**
 * `npm run bench`: our client and Apache's on our broker and on Apache's, interleaved in one run, and Apache's client for Node.js.
 * Then real messages, which are in real/, and clusters, which are in production/.
 */
import '../optimized-addon.js'
import { mkdirSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { join } from 'node:path'
import { repositoryRoot } from '../../__test__/interop/helpers/repository.js'
import { warmMemory } from '../warm-memory.js'
import { checkBacklog, checkRoom, freeLog, gibOfMeasure, gibOfRun } from './disk.js'
import { Load } from './load.js'
import {
  BACKLOG_TOPIC,
  drains,
  measureDrain,
  measureIdle,
  measureSend,
  measuresOf,
  sendMeasures,
  type Numbers,
  type Pair
} from './measures.js'
import { type BenchOptions, type Part, readBenchOptions } from './options.js'
import { alone } from './paused.js'
import { memoryOf } from './process-usage.js'
import { compareClusters } from './production/compare.js'
import { productionReport } from './production/report.js'
import { progress } from './progress.js'
import { compare } from './real/compare.js'
import { comparisonReport, sustainedReport } from './real/report.js'
import { sustain } from './real/sustained.js'
import { report } from './report.js'
import type { Results } from './results.js'
import { benchSecure } from './secure.js'
import {
  apacheStartUpMs,
  type BenchServer,
  createTopic,
  nativeStartUpMs,
  type Side,
  startApache,
  startNative
} from './servers.js'
import { median } from './statistics.js'

const LOAD_TOPIC = 'Load'
const NATIVE_WARMUP_SECONDS = 2

async function measureStartUp(side: Side, options: BenchOptions): Promise<number> {
  const times: number[] = []
  for (let round = 0; round < options.rounds; round++) {
    times.push(await (side === 'ours' ? nativeStartUpMs() : apacheStartUpMs()))
  }
  progress(`start-up of ${side}: ${times.map(ms => ms.toFixed(0)).join(', ')} ms`)
  return median(times)
}

/** Starts the clients of a server, with the topics they use and the backlog they drain. */
async function startPairs(server: BenchServer, options: BenchOptions, owned: AsyncDisposable[]): Promise<Pair[]> {
  await createTopic(server, LOAD_TOPIC)
  const nameServer = `127.0.0.1:${server.nameServerPort}`
  const pairs: Pair[] = []
  for (const client of options.clients) {
    // The rival of a program in Node.js needs Apache's proxy, which belongs to Apache's brokers.
    if (client === 'nodejs' && server.side === 'ours') continue
    const load = await Load.start(client, nameServer, LOAD_TOPIC, options.bodyBytes)
    owned.push(load)
    pairs.push({ client, server, load })
  }
  await fillBacklog(pairs, options)
  return pairs
}

/** Fills the backlog of the server that these pairs share. */
async function fillBacklog(pairs: readonly Pair[], options: BenchOptions): Promise<void> {
  const pair = pairs.find(drains)
  if (pair === undefined) return
  progress(`backlog of ${options.backlog} messages for the broker of ${pair.server.side}`)
  await createTopic(pair.server, BACKLOG_TOPIC)
  await pair.load.fill(BACKLOG_TOPIC, options.backlog)
}

const isReplaced = ({ server }: Pair) => server.replace !== undefined

function nameOf({ client, server }: Pair): string {
  return `client of ${client}, broker of ${server.side}`
}

let groups = 0

/** Runs everything that will be measured until it runs hot: half the time sending, one drain at the least. */
async function warmUp(pair: Pair, options: BenchOptions): Promise<void> {
  const native = pair.client === 'ours' && pair.server.side === 'ours'
  const seconds = native ? Math.min(NATIVE_WARMUP_SECONDS, options.warmupSeconds) : options.warmupSeconds
  progress(`warm-up, ${nameOf(pair)}: ${seconds} s`)
  const end = performance.now() + seconds * 1_000
  const sends = measuresOf(pair, options)
  for (const measure of sends) await pair.load.send(measure, seconds / 2 / sends.length)
  await freeLog(pair.server, LOAD_TOPIC, options)
  if (!drains(pair)) return
  if (isReplaced(pair)) await fillBacklog([pair], options)
  do await pair.load.drain({ topic: BACKLOG_TOPIC, group: `warm_up_${++groups}`, count: options.backlog })
  while (performance.now() < end)
}

async function measureRound(pairs: readonly Pair[], options: BenchOptions): Promise<Numbers[]> {
  const rows: Numbers[] = pairs.map(() => ({}))
  for (const measure of sendMeasures(options)) {
    for (const [i, pair] of pairs.entries()) {
      if (!measuresOf(pair, options).includes(measure)) continue
      checkRoom(gibOfMeasure(options))
      warmMemory()
      const numbers = await alone(pair, pairs, () => measureSend(pair, measure, options.seconds))
      progress(`${nameOf(pair)}: ${measure.name}, ${numbers[`${measure.name} per s`]?.toFixed(0)} msg/s`)
      Object.assign(rows[i]!, numbers)
      await freeLog(pair.server, LOAD_TOPIC, options)
    }
  }
  await fillBacklog(pairs.filter(isReplaced), options)
  for (const [i, pair] of pairs.entries()) {
    if (!drains(pair)) continue
    await checkBacklog(pair.server, BACKLOG_TOPIC, options)
    warmMemory()
    const numbers = await alone(pair, pairs, () => measureDrain(pair, `measured_${++groups}`, options))
    progress(`${nameOf(pair)}: drain, ${numbers['drain per s']?.toFixed(0)} msg/s`)
    Object.assign(rows[i]!, numbers)
  }
  return rows
}

async function measureServers(options: BenchOptions, owned: AsyncDisposable[]) {
  const measured: Partial<Record<Side, Numbers>> = {}
  const servers: BenchServer[] = []
  for (const side of options.brokers) {
    const startUp = await measureStartUp(side, options)
    const server = await (side === 'ours' ? startNative() : startApache())
    owned.push(server)
    progress(`idle broker of ${side}: ${options.idleSeconds} s`)
    measured[side] = { 'start-up ms': startUp, ...(await measureIdle(server, options.idleSeconds)) }
    servers.push(server)
  }
  return { servers, measured }
}

function runOf(options: BenchOptions) {
  const machine = { cpus: cpus().length, cpu: cpus()[0]?.model ?? '', node: process.version }
  return { startedAt: new Date().toISOString(), machine, options }
}

async function bench(options: BenchOptions, owned: AsyncDisposable[]): Promise<Results> {
  const run = runOf(options)
  // A mistyped --sends, or a disk that is too full, is told before the servers have been measured.
  sendMeasures(options)
  checkRoom(gibOfRun(options))
  const { servers, measured } = await measureServers(options, owned)
  const pairs: Pair[] = []
  for (const server of servers) pairs.push(...(await startPairs(server, options, owned)))
  for (const pair of pairs) await warmUp(pair, options)
  const rows: Numbers[][] = pairs.map(() => [])
  for (let round = 1; round <= options.rounds; round++) {
    progress(`round ${round} of ${options.rounds}`)
    const numbers = await measureRound(pairs, options)
    for (const [i, row] of numbers.entries()) rows[i]!.push(row)
  }
  for (const server of servers) {
    const { residentMb, anonymousMb } = memoryOf(server.pid)
    Object.assign(measured[server.side]!, { 'loaded resident mb': residentMb, 'loaded anonymous mb': anonymousMb })
  }
  return {
    ...run,
    pairs: pairs.map(({ client, server }, i) => ({ client, server: server.side, rounds: rows[i]! })),
    servers: measured
  }
}

function write(name: string, results: { readonly startedAt: string }, text: string): void {
  const directory = join(repositoryRoot, 'results')
  mkdirSync(directory, { recursive: true })
  const file = join(directory, `${name}-${results.startedAt.replaceAll(':', '-')}.json`)
  writeFileSync(file, `${JSON.stringify(results, null, 2)}\n`)
  process.stdout.write(`${text}\nWritten to ${file}\n`)
}

const PARTS: Record<Part, (options: BenchOptions, owned: AsyncDisposable[]) => Promise<void>> = {
  async pairs(options, owned) {
    const results = await bench(options, owned)
    write('e2e', results, report(results))
  },
  async secure(options, owned) {
    process.stdout.write(await benchSecure(options, owned))
  },
  async real(options) {
    const results = { ...runOf(options), ...(await compare(options)) }
    write('real', results, comparisonReport(results))
  },
  async production(options) {
    const results = { ...runOf(options), ...(await compareClusters(options)) }
    write('production', results, productionReport(results))
  },
  async sustained(options) {
    const results = { ...runOf(options), ...(await sustain(options.minutes)) }
    write('sustained', results, sustainedReport(results))
  }
}

async function main(): Promise<void> {
  const options = readBenchOptions()
  for (const part of options.parts) {
    const owned: AsyncDisposable[] = []
    try {
      await PARTS[part](options, owned)
    } finally {
      for (const each of owned.toReversed()) await each[Symbol.asyncDispose]()
    }
  }
}

void main()
