/** Real messages for minutes, as fast as a live consumer follows, on a broker whose retention bounds its log. */
import { execFileSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { figure, markdownTable } from '../../runner/markdown-table.js'
import { progress } from '../../runner/progress.js'
import type { Scenario } from '../../runner/scenario.js'
import { checkRoom } from '../disk.js'
import type { Load } from '../load.js'
import { memoryOf } from '../process-usage.js'
import { type BenchServer, createTopic, startNative } from '../servers.js'
import { requestFor } from './messages.js'
import { EVENT, IN_FLIGHT, REAL_TOPIC } from './rows.js'
import { ourLoad } from './systems.js'

const GIB = 1024 ** 3
/** With the index, the queues and what arrives between two checks, the store stays below `STORE_GIB`. */
const RETENTION = { commitLogMaxBytes: 2 * GIB, mappedFileSizeCommitLog: GIB / 4, cleanResourceInterval: 1_000 }
const STORE_GIB = 4
/** A broker deletes nothing in its first minute, in which a producer would write more than `STORE_GIB`. */
const FIRST_DELETION_SECONDS = 60
const SECONDS_BETWEEN_SAMPLES = 10
/** The producer waits while the consumer is further behind. Otherwise retention could delete what it has not read. */
const MAX_LAG = 200_000

/** One minute of the run. Memory, disk use, delay and lag are the highest of its samples. */
interface Minute {
  seconds: number
  /** The part of them in which the producer waited for the consumer. */
  waitedSeconds: number
  acked: number
  failed: number
  consumed: number
  /** Messages that were acknowledged and not yet consumed. */
  lag: number
  loopDelayP99Ms: number
  brokerResidentMb: number
  brokerAnonymousMb: number
  producerResidentMb: number
  consumerResidentMb: number
  diskMb: number
  /** Of the log, since the start. */
  deletedMb: number
}

/** All that a sustained run measured. */
interface Sustained {
  readonly minutes: Minute[]
  /** Acknowledged messages that never reached the consumer, as when retention overtakes it. */
  readonly missed: number
}

const SUMMED = new Set<keyof Minute>(['seconds', 'waitedSeconds', 'acked', 'failed', 'consumed'])

function merge(minute: Partial<Minute>, sample: Partial<Minute>): void {
  for (const [key, value] of Object.entries(sample) as [keyof Minute, number][]) {
    const before = minute[key] ?? 0
    minute[key] = SUMMED.has(key) ? before + value : Math.max(before, value)
  }
}

function usedMb(directory: string): number {
  // `du` fails if retention deletes a file under it, and still prints the total.
  return Number.parseInt(execFileSync('sh', ['-c', 'du -sm "$0" 2>/dev/null; true', directory], { encoding: 'utf8' }))
}

function usageOf({ pid, storeDirectory }: BenchServer, producer: Load, consumer: Load) {
  const broker = memoryOf(pid)
  // A file of the log is named after its first offset.
  const offsets = readdirSync(join(storeDirectory, 'commitlog')).map(Number).filter(Number.isFinite)
  return {
    brokerResidentMb: broker.residentMb,
    brokerAnonymousMb: broker.anonymousMb,
    producerResidentMb: memoryOf(producer.pids[0]!).residentMb,
    consumerResidentMb: memoryOf(consumer.pids[0]!).residentMb,
    diskMb: usedMb(storeDirectory),
    deletedMb: Math.min(...offsets) / 1024 ** 2
  }
}

/** The consumer's count once it has everything, or has received nothing for five seconds. */
async function finalCount(consumer: Load, acked: number): Promise<number> {
  for (let before = -1; ; await pause(5_000)) {
    const count = await consumer.followed()
    if (count >= acked || count === before) return count
    before = count
  }
}

/** Sends for so many seconds, and checks the lag every second. Adds to `total`. */
async function sendFor(seconds: number, producer: Load, consumer: Load, total: { acked: number; consumed: number }) {
  const sample = { seconds: 0, waitedSeconds: 0, acked: 0, failed: 0, consumed: 0, lag: 0, loopDelayP99Ms: 0 }
  while (sample.seconds < seconds) {
    const start = performance.now()
    const waits = total.acked - total.consumed > MAX_LAG
    if (waits) await pause(50)
    else {
      const { acked, failed, loopDelayP99Ms = 0, firstError } = await producer.saturate(1)
      if (failed > 0) progress(`FAILED: ${failed} sends. ${firstError}`)
      total.acked += acked
      merge(sample, { acked, failed, loopDelayP99Ms })
    }
    const consumed = (await consumer.followed()) - total.consumed
    total.consumed += consumed
    const took = (performance.now() - start) / 1_000
    merge(sample, { seconds: took, waitedSeconds: waits ? took : 0, consumed, lag: total.acked - total.consumed })
  }
  return sample
}

/** Runs broker, producer and consumer in three processes. */
async function sustain(minuteCount: number): Promise<Sustained> {
  checkRoom(STORE_GIB)
  await using server = await startNative(RETENTION)
  await createTopic(server, REAL_TOPIC)
  await using producer = await ourLoad(`127.0.0.1:${server.nameServerPort}`)
  await using consumer = await ourLoad(`127.0.0.1:${server.nameServerPort}`)
  await Promise.all([
    producer.prepare(requestFor(EVENT)),
    consumer.follow({ topic: REAL_TOPIC, group: 'follower', parses: false })
  ])
  progress(`waiting ${FIRST_DELETION_SECONDS} s for the broker's retention to begin`)
  await pause(FIRST_DELETION_SECONDS * 1_000)

  const minutes: Minute[] = []
  const total = { acked: 0, consumed: 0, seconds: minuteCount * 60 }
  for (let at = 0; at < total.seconds; at += SECONDS_BETWEEN_SAMPLES) {
    const length = Math.min(SECONDS_BETWEEN_SAMPLES, total.seconds - at)
    const sample = { ...(await sendFor(length, producer, consumer, total)), ...usageOf(server, producer, consumer) }
    const minute = minutes[Math.floor(at / 60)]
    if (minute === undefined) minutes.push(sample)
    else merge(minute, sample)
    progress(
      `${at + length} of ${total.seconds} s: ${(sample.acked / sample.seconds).toFixed(0)} msg/s, lag ${sample.lag}, ` +
        `broker ${sample.brokerResidentMb.toFixed(0)} MB, producer ${sample.producerResidentMb.toFixed(0)} MB, ` +
        `disk ${sample.diskMb} MB`
    )
  }
  return { minutes, missed: Math.max(0, total.acked - (await finalCount(consumer, total.acked))) }
}

const MINUTE_COLUMNS: Record<string, (minute: Minute) => number> = {
  'sent/s': ({ acked, seconds }) => acked / seconds,
  'consumed/s': ({ consumed, seconds }) => consumed / seconds,
  lag: ({ lag }) => lag,
  'producer waited, %': ({ waitedSeconds, seconds }) => (waitedSeconds / seconds) * 100,
  'worst loop p99, ms': ({ loopDelayP99Ms }) => loopDelayP99Ms,
  broker: ({ brokerResidentMb }) => brokerResidentMb,
  'of it anonymous': ({ brokerAnonymousMb }) => brokerAnonymousMb,
  producer: ({ producerResidentMb }) => producerResidentMb,
  consumer: ({ consumerResidentMb }) => consumerResidentMb,
  disk: ({ diskMb }) => diskMb,
  'log deleted': ({ deletedMb }) => deletedMb
}

/** A line for each minute. */
function sustainedReport({ minutes, missed }: Sustained): string {
  const values = Object.values(MINUTE_COLUMNS)
  const rows = minutes.map((minute, index) => [String(index + 1), ...values.map(value => figure([value(minute)]))])
  const sum = (key: keyof Minute) => minutes.reduce((all, minute) => all + minute[key], 0).toLocaleString('en')
  return [
    `${EVENT.name}, ${IN_FLIGHT} in flight. Resident memory and disk use are in MiB, the highest of each minute.\n`,
    markdownTable(['Minute', ...Object.keys(MINUTE_COLUMNS)], rows),
    `${sum('acked')} acknowledged, ${sum('failed')} failed, ${missed.toLocaleString('en')} never consumed\n`
  ].join('\n')
}

export const sustained: Scenario<Sustained> = {
  summary: 'Minutes of real messages with a live consumer and retention, in 4 GiB of disk',
  options: { minutes: { help: 'of the run', default: 10, quick: 0.5 } },
  run: run =>
    run.measure({
      systems: [{ title: 'ours', start: () => run.options.number('minutes') }],
      measurements: [{ name: 'sustained', measure: sustain }],
      rounds: 1
    }),
  report: ({ samples }) => sustainedReport(samples[0]!.value)
}
