/**
 * Sends to our broker in a process of its own, and shows after each tenth what the client holds once its garbage is
 * collected. Fails if that grew from the second tenth to the last.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { NativeServer } from '../../__test__/support/servers/native-server.js'
import { Producer } from '../../ts/index.js'
import type { Run } from '../runner/run.js'
import type { Scenario } from '../runner/scenario.js'
import { tablesByFigure } from '../runner/tables.js'

const IN_FLIGHT = 1_024
const BODY = Buffer.alloc(16, 'm')
const TOPIC = 'Memory'
/** What a heap may differ by after equal work, for compiled code that comes and goes. */
const HEAP_NOISE_MB = 4
const RESIDENT_NOISE_MB = 24

interface Held {
  readonly heapMb: number
  readonly externalMb: number
  readonly residentMb: number
}

async function heldNow(): Promise<Held> {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc') as () => void
  for (let round = 0; round < 3; round++) {
    collectGarbage()
    await new Promise(resolve => setImmediate(resolve))
  }
  const { heapUsed, external, rss } = process.memoryUsage()
  return { heapMb: heapUsed / 2 ** 20, externalMb: external / 2 ** 20, residentMb: rss / 2 ** 20 }
}

async function sendMany(producer: Producer, count: number, batchSize: number): Promise<void> {
  const message = { topic: TOPIC, tags: 'TagA', body: BODY }
  const given = batchSize === 1 ? message : Array.from({ length: batchSize }, () => message)
  let left = count
  const sender = async () => {
    for (left -= batchSize; left >= 0; left -= batchSize) await producer.send(given)
  }
  await Promise.all(Array.from({ length: IN_FLIGHT / batchSize }, sender))
}

async function watch(run: Run): Promise<void> {
  const total = run.options.count('messages')
  const [grouping] = run.options.list('grouping', ['single', 'auto', 'batch'])
  await using server = await NativeServer.start()
  await using producer = new Producer({
    namesrvAddr: `127.0.0.1:${server.nameServerPort}`,
    producerGroup: 'memory',
    autoBatch: grouping === 'auto'
  })
  await producer.start()
  const part = total / 10
  const held: Held[] = []
  const measure = async () => {
    await sendMany(producer, part, grouping === 'batch' ? 32 : 1)
    const now = await heldNow()
    held.push(now)
    return { 'Heap, MB': now.heapMb, 'External, MB': now.externalMb, 'Resident, MB': now.residentMb }
  }
  await run.measure({
    systems: [{ title: 'producer', start: () => undefined }],
    measurements: Array.from({ length: 10 }, (_, done) => ({
      name: `${((done + 1) * part).toLocaleString('en')} sent`,
      measure
    })),
    rounds: 1
  })
  const [early, late] = [held[1]!, held.at(-1)!]
  if (late.heapMb - early.heapMb > HEAP_NOISE_MB) throw new Error('the heap grew')
  if (late.residentMb - early.residentMb > RESIDENT_NOISE_MB) throw new Error('the resident memory grew')
}

export const memory: Scenario = {
  summary: "A producer's memory over millions of sends; fails if it grows",
  options: {
    messages: { help: 'to send', default: 10_000_000, quick: 200_000 },
    grouping: { help: 'single, auto or batch', default: 'single' }
  },
  run: watch,
  report: tablesByFigure
}
