/** How much of a link a producer with default options uses, and how long a small send waits beside a stream. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { type MessageInit, Producer } from '../../ts/index.js'
import { reasonOf } from '../install-programs.js'
import { roundsOption, secondsOption } from '../runner/options.js'
import { ROWS_OPTION, chooseRows } from '../runner/rows.js'
import type { Run } from '../runner/run.js'
import type { Figures, Scenario } from '../runner/scenario.js'
import { median } from '../runner/statistics.js'
import { tablesByFigure } from '../runner/tables.js'

const BYTES_PER_MBIT = 125_000
const MESSAGE = { topic: 'Links', body: randomBytes(1_024) }
const SMALL_MESSAGE = { topic: 'Links', body: 'small' }
const SMALL_SEND_PAUSE_MS = 100
/** A list and its results have to fit into memory. */
const MAX_MESSAGES = 500_000
const PATIENT = { timeoutMs: 60_000 }

interface Row {
  readonly name: string
  readonly shape: { readonly mbits: number; readonly roundTripMs?: number }
  send(producer: Producer, messages: MessageInit[]): Promise<Figures | void>
}

const stream: Row['send'] = (producer, messages) => pipeline(messages, producer.asWritable())
const list: Row['send'] = async (producer, messages) => void (await producer.sendBatch(messages))

async function besideStream(producer: Producer, messages: MessageInit[]): Promise<Figures> {
  const writable = producer.asWritable()
  const latencies: number[] = []
  async function sendSmall(): Promise<void> {
    while (!writable.destroyed) {
      const began = performance.now()
      await producer.send(SMALL_MESSAGE, PATIENT)
      latencies.push(performance.now() - began)
      if (!writable.destroyed) await sleep(SMALL_SEND_PAUSE_MS)
    }
  }
  await Promise.all([pipeline(messages, writable), sendSmall()])
  return { 'small send, median ms': median(latencies), 'small send, longest ms': Math.max(...latencies) }
}

const SHAPES: Row['shape'][] = [
  ...[2, 20, 100, 1_000].map(mbits => ({ mbits })),
  ...[2, 20, 100].map(mbits => ({ mbits, roundTripMs: 200 }))
]

const ROWS: Row[] = [
  ...SHAPES.flatMap(shape =>
    Object.entries({ stream, list }).map(([way, send]) => ({
      name: `${way}, ${shape.mbits} Mbit/s${shape.roundTripMs ? `, ${shape.roundTripMs} ms` : ''}`,
      shape,
      send
    }))
  ),
  { name: 'small sends beside a stream, 5 Mbit/s', shape: { mbits: 5 }, send: besideStream }
]

async function startFarEnd(shape: Row['shape']) {
  const worker = new Worker(join(__dirname, 'far-end.js'), { workerData: shape })
  const [namesrvAddr] = (await once(worker, 'message')) as [string]
  return {
    namesrvAddr,
    async carriedBytes(): Promise<number> {
      worker.postMessage('count', [])
      return (await once(worker, 'message'))[0]
    },
    async [Symbol.asyncDispose]() {
      worker.postMessage('stop', [])
      await once(worker, 'exit')
    }
  }
}

/** The time includes the growth of the window, and the last round trip. */
async function measureRow({ shape, send }: Row, seconds: number): Promise<Figures> {
  await using farEnd = await startFarEnd(shape)
  await using producer = new Producer({ namesrvAddr: farEnd.namesrvAddr, producerGroup: 'links' })
  await producer.start()
  await producer.send(SMALL_MESSAGE, PATIENT)
  const bytesPerSecond = shape.mbits * BYTES_PER_MBIT
  const count = Math.min(Math.ceil((bytesPerSecond * seconds) / MESSAGE.body.length), MAX_MESSAGES)
  const messages = Array.from({ length: count }, () => MESSAGE)

  const carriedBefore = await farEnd.carriedBytes()
  const began = performance.now()
  const figures = await send(producer, messages)
  const capacity = (bytesPerSecond * (performance.now() - began)) / 1_000
  return {
    'share of the link': ((await farEnd.carriedBytes()) - carriedBefore) / capacity,
    // Unlike the first figure, this one falls if messages are sent again.
    'share of the link, bodies only': (count * MESSAGE.body.length) / capacity,
    ...figures
  }
}

async function measureRows(run: Run): Promise<void> {
  const seconds = run.options.number('seconds')
  await run.measure({
    systems: [{ title: 'rocketmq-native', start: () => undefined }],
    measurements: chooseRows(ROWS, run.options.text('rows')).map(row => ({
      name: row.name,
      measure: () => measureRow(row, seconds).catch(error => void run.note(`FAILED: ${row.name}. ${reasonOf(error)}`))
    }))
  })
}

export const links: Scenario = {
  summary: 'Streams and lists of 1 KiB messages over links with a rate and a round-trip time',
  options: { rounds: roundsOption(1), seconds: secondsOption(10), rows: ROWS_OPTION },
  run: measureRows,
  report: tablesByFigure
}
