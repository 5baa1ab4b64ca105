/** What a backlog costs that has left the page cache, when many topics share a broker. Linux only. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { LineProcess } from '../../../__test__/support/line-process.js'
import { TemporaryDirectory } from '../../../__test__/support/owned.js'
import { NativeServer } from '../../../__test__/support/servers/native-server.js'
import { dropFromCache } from '../../page-cache.js'
import { roundsOption, secondsOption } from '../../runner/options.js'
import { ROWS_OPTION, chooseRows } from '../../runner/rows.js'
import type { Run } from '../../runner/run.js'
import type { Figures, Scenario, System } from '../../runner/scenario.js'
import { tablesByFigure } from '../../runner/tables.js'
import { checkRoom } from '../disk.js'
import { cpuSeconds } from '../process-usage.js'
import { installKafka, installNodeClient, startKafka } from '../real/kafka.js'
import { RATE, SERVER_CPU } from '../real/measure.js'
import { type Drained, TOPICS, topicOf } from './workload.js'
import { UNSYNCED } from '../servers.js'

const SYSTEMS = ['ours', 'kafka'] as const
const GIB_A_MESSAGE = 1_500 / 1024 ** 3
/** The live clients warm up for this long, and then give their usual latency for as long again. */
const LIVE_MS = 2_000

const ROWS = [
  { name: 'a topic with 0.1 % of the messages', topics: TOPICS.slice(0, 1) },
  { name: 'a topic with 1 %', topics: TOPICS.slice(1, 2) },
  { name: 'a topic with 10 %', topics: TOPICS.slice(2, 3) },
  { name: 'all 92 topics', topics: TOPICS }
]

/** A server that has the backlog. */
interface Filled {
  readonly pid: number
  startClient(): LineProcess
  evict(): Promise<void>
}

function diskBytes(pid: number): number {
  return Number(/^read_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))![1])
}

async function takeLiveP99(live: LineProcess): Promise<number> {
  const latencies = await live.ask<number[]>('takeLive', {})
  return latencies.sort((a, b) => a - b)[Math.floor(latencies.length * 0.99)] ?? NaN
}

async function drainOnce({ options }: Run, server: Filled, topics: string[]): Promise<Figures> {
  let stored = 0
  for (let n = 0; n < options.count('messages'); n++) if (topics.includes(topicOf(n))) stored++
  await server.evict()
  await using live = server.startClient()
  await using reader = server.startClient()
  await live.ask('startLive', {})
  await sleep(LIVE_MS)
  await takeLiveP99(live)
  await sleep(LIVE_MS)
  const usualP99 = await takeLiveP99(live)
  const [diskBefore, cpuBefore] = [diskBytes(server.pid), cpuSeconds(server.pid)]
  const request = { topics, messages: stored, seconds: options.number('seconds') }
  const { messages, bodyBytes, seconds } = await reader.ask<Drained>('drain', request)
  return {
    [RATE]: messages / seconds,
    'Disk bytes for a byte of a body': (diskBytes(server.pid) - diskBefore) / bodyBytes,
    [SERVER_CPU]: ((cpuSeconds(server.pid) - cpuBefore) * 1e6) / messages,
    'Live messages meanwhile, p99 in ms': await takeLiveP99(live),
    'Live messages before, p99 in ms': usualP99
  }
}

async function startOurs(owned: AsyncDisposable[]): Promise<Filled> {
  const home = new TemporaryDirectory()
  const storeDirectory = join(home.path, 'store')
  let server = await NativeServer.start({ storeDirectory, properties: UNSYNCED })
  owned.push({ [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]().then(() => home[Symbol.dispose]()) })
  const clientArguments = [join(__dirname, 'our-client.js'), `127.0.0.1:${server.nameServerPort}`]
  return {
    get pid() {
      return server.process.pid
    },
    startClient: () => new LineProcess('our client', process.execPath, clientArguments),
    // The kernel keeps mapped pages, so it takes a restart. The background check of the log then rests at first.
    async evict() {
      await server.stop()
      await server[Symbol.asyncDispose]()
      dropFromCache(storeDirectory)
      server = await NativeServer.start({ storeDirectory, properties: UNSYNCED, replaces: server })
    }
  }
}

async function installKafkaSystem(run: Run): Promise<(owned: AsyncDisposable[]) => Promise<Filled>> {
  const [{ classPath, version }, client] = [await installKafka(), await installNodeClient()]
  run.note(`Kafka: ${version}, ${client.version}.`)
  return async owned => {
    const server = await startKafka(classPath)
    owned.push(server)
    const clientArguments = [join(__dirname, 'kafka-client.js'), client.directory, server.address]
    return {
      pid: server.pids[0]!,
      startClient: () => new LineProcess('the client of Kafka', process.execPath, clientArguments),
      evict: async () => dropFromCache(server.logDirectory, '.log')
    }
  }
}

async function compare(run: Run): Promise<void> {
  const [names, messages] = [run.options.list('systems', SYSTEMS), run.options.count('messages')]
  checkRoom(names.length * messages * GIB_A_MESSAGE)
  const systems: System<Filled>[] = []
  for (const title of names) {
    const startServer = title === 'ours' ? startOurs : await run.install(title, () => installKafkaSystem(run))
    if (startServer === undefined) continue
    async function start(owned: AsyncDisposable[]): Promise<Filled> {
      const server = await startServer!(owned)
      await using client = server.startClient()
      await client.ask('fill', { messages })
      return server
    }
    systems.push({ title, start, pausedPids: ({ pid }) => [pid] })
  }
  const measurements = chooseRows(ROWS, run.options.text('rows')).map(({ name, topics }) => ({
    name,
    measure: (server: Filled) => drainOnce(run, server, topics)
  }))
  await run.measure({ systems, measurements })
}

export const cold: Scenario = {
  summary: 'A new group reads a backlog from the disk, while live messages pass through the same broker',
  options: {
    rounds: roundsOption(),
    seconds: secondsOption(5),
    messages: { help: 'of 1 KiB, in 92 topics of 8 queues', default: 2_300_000, quick: 50_000 },
    systems: { help: 'the systems', default: SYSTEMS.join() },
    rows: ROWS_OPTION
  },
  run: compare,
  report: tablesByFigure
}
