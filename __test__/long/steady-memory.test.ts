/**
 * A broker and its clients stop growing under a steady workload. The broker's clock is virtual, and runs an hour in a
 * minute. With STEADY_MINUTES the test runs for that long on the real clock.
 */
import assert from 'node:assert/strict'
import { readFileSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { DELIVERY_LIMIT, NOT_FOUND, allowInFile } from '../support/background-errors.js'
import { OwnedProcess, TemporaryDirectory } from '../support/owned.js'
import { repositoryRoot } from '../support/repository.js'
import { until } from '../support/until.js'
import { PLANNED_FAILURE, Workload } from './steady/workload.js'

allowInFile(PLANNED_FAILURE, DELIVERY_LIMIT, NOT_FOUND)

const MB = 1_000_000
const realMinutes = process.env['STEADY_MINUTES']
const DURATION_MS = Number(realMinutes ?? 8) * 60_000
const SAMPLES = 24
/** The first quarter is the warm-up. */
const FIRST_STEADY_SAMPLE = SAMPLES / 4
const ROUND_PAUSE_MS = 25
const VISIT_PAUSE_MS = 1_000

const SERVER = `
const [dataDir, clock] = process.argv.slice(1)
const config = { mappedFileSizeCommitLog: 4 << 20, commitLogMaxBytes: 16 << 20 }
require('rocketmq-native').startServer({ dataDir, clock, config, metricsPort: 0 }).then(server => {
  if (clock === 'virtual') setInterval(() => server.clock.advance('6s'), 100)
  console.log(server.nameServerAddress, server.metricsAddress)
})`

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc')

async function measure(pid: number, dataDir: string, metricsAddress: string) {
  const page = await (await fetch(`http://${metricsAddress}/metrics`)).text()
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const config = join(dataDir, 'config')
  // A file that is being replaced may be gone by now.
  const sizes = readdirSync(config).map(name => statSync(join(config, name), { throwIfNoEntry: false })?.size ?? 0)
  collectGarbage()
  return {
    brokerBytes: Number(/RssAnon:\s*(\d+)/.exec(status)![1]) * 1024,
    clientBytes: process.memoryUsage().heapUsed,
    metricLines: page.split('\n').length,
    configBytes: sizes.reduce((sum, size) => sum + size, 0)
  }
}

it(
  'memory, metrics and tables level off while topics come and go',
  { skip: process.platform !== 'linux' },
  async () => {
    using directory = new TemporaryDirectory()
    const lines: string[] = []
    const clock = realMinutes === undefined ? 'virtual' : 'system'
    const options = { cwd: repositoryRoot(), onLine: (line: string) => void lines.push(line) }
    const server = new OwnedProcess(process.execPath, ['-e', SERVER, directory.path, clock], options)
    // The server has to end before its directory is removed.
    await using _ = { [Symbol.asyncDispose]: () => server.kill() }
    const [namesrvAddr, metricsAddress] = (await until('the server has started', () => lines[0])).split(' ')
    await using workload = new Workload(namesrvAddr!)
    await workload.start()

    const samples: Awaited<ReturnType<typeof measure>>[] = []
    const repeat = async (step: () => Promise<unknown>, pauseMs: number): Promise<void> => {
      while (samples.length <= SAMPLES) await step().then(() => pause(pauseMs))
    }
    const sample = async (): Promise<void> => {
      samples.push(await measure(server.pid, directory.path, metricsAddress!))
      console.log(`${samples.length - 1} of ${SAMPLES}: ${workload.sent} sent, ${JSON.stringify(samples.at(-1))}`)
    }
    await Promise.all([
      repeat(() => workload.round(), ROUND_PAUSE_MS),
      repeat(() => workload.visit(), VISIT_PAUSE_MS),
      repeat(sample, DURATION_MS / SAMPLES)
    ])
    await until('every message is finished', () => workload.finished >= workload.sent)

    const [first, last] = [samples[FIRST_STEADY_SAMPLE]!, samples.at(-1)!]
    // A client keeps its idle topics for up to 40 minutes, so its heap rises for longer than the warm-up lasts.
    const limits = { brokerBytes: 5 * MB, clientBytes: 5 * MB, metricLines: 150, configBytes: 20_000 }
    for (const [name, limit] of Object.entries(limits) as [keyof typeof limits, number][]) {
      assert.ok(last[name] - first[name] < limit, `${name} has grown from ${first[name]} to ${last[name]}`)
    }
  }
)
