/**
 * What a run leaves on the disk: tens of GB, unless what a measure wrote is freed behind it. Brokers delete their oldest files at once
 * when a disk is 85 % full, and those hold the backlog that is drained.
 */
import { execFileSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { readdirSync, statSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { rawCommand } from '../../__test__/support/clients/raw-command.js'
import { until } from '../../__test__/support/until.js'
import { decodeOffsetMessageId } from '../../ts/index.js'
import type { BenchOptions } from './options.js'
import { type BenchServer, createTopic, sendOne } from './servers.js'

const GIB = 1024 ** 3
/** `diskSpaceCleanForciblyRatio` of both brokers. */
const MAX_USED = 0.85
/** What a record has besides its body. */
const RECORD_BYTES = 250
/** What a second of sends takes at most, and what is left of it in queues and index. */
const GIB_A_SECOND = 1
const GIB_KEPT_A_SECOND = 0.1
/** What `warmMemory` writes, and the files of a log: that with the backlog, the last, and the next, which is made ahead. */
const WARM_GIB = 3
const LOG_GIB = 3

const QUERY_MESSAGE = 12
const GET_MAX_OFFSET = 30
const GET_MIN_OFFSET = 31

type Backlog = Pick<BenchOptions, 'backlog' | 'bodyBytes'>

/** Bytes that the backlog takes at most; it is at the beginning of the log. */
function backlogBytes({ backlog, bodyBytes }: Backlog): number {
  return backlog * (bodyBytes + 2 * RECORD_BYTES)
}

/** What a whole run needs. */
export function gibOfRun({ rounds, seconds, brokers }: BenchOptions): number {
  return gibOfMeasure({ seconds }) + brokers.length * (LOG_GIB + rounds * seconds * GIB_KEPT_A_SECOND)
}

/** What one measure needs, until it is freed. */
export function gibOfMeasure({ seconds }: Pick<BenchOptions, 'seconds'>): number {
  return WARM_GIB + seconds * GIB_A_SECOND
}

/**
 * Refuses to measure on a disk that brokers would clean up meanwhile.
 *
 * @throws Error that says how much is missing
 */
export function checkRoom(neededGib: number): void {
  const { bsize, blocks, bfree, bavail } = statfsSync(tmpdir())
  const used = (blocks - bfree) * bsize
  const roomGib = ((used + bavail * bsize) * MAX_USED - used) / GIB
  if (roomGib >= neededGib) return
  throw new Error(
    `the disk of ${tmpdir()} has too little room: brokers delete what is to be measured when ${MAX_USED * 100} % of it are used. Free ` +
      `${(neededGib - roomGib).toFixed(1)} GiB, name another directory by TMPDIR, or measure less (--seconds, --rounds, --brokers)`
  )
}

/**
 * Frees the disk space of what was sent to `topic`, which nobody reads. Our server is replaced and loses its backlog, because it would
 * find holes in its log and spend the next measurements on the damage.
 */
export async function freeLog(server: BenchServer, topic: string, options: Backlog): Promise<void> {
  if (server.replace === undefined) return punchHoles(server, options)
  await server.replace()
  await createTopic(server, topic)
}

/** After the backlog, and as far as the broker has its queues and its index. */
async function punchHoles({ brokerPort, storeDirectory }: BenchServer, options: Backlog): Promise<void> {
  const end = await processedTo(brokerPort)
  const directory = join(storeDirectory, 'commitlog')
  for (const name of readdirSync(directory)) {
    const start = Number(name)
    const from = Math.max(0, backlogBytes(options) - start)
    const bytes = Math.min(statSync(join(directory, name)).size, end - start) - from
    if (bytes <= 0) continue
    execFileSync('fallocate', ['--punch-hole', `--offset=${from}`, `--length=${bytes}`, join(directory, name)])
  }
}

/** The place in the log up to which the broker has done all its work: that of a new message which the index finds. */
async function processedTo(brokerPort: number): Promise<number> {
  const key = randomUUID()
  const { extFields } = await sendOne(brokerPort, key)
  const query = {
    topic: 'StartUp',
    key,
    maxNum: '1',
    beginTimestamp: '0',
    endTimestamp: String(Number.MAX_SAFE_INTEGER)
  }
  await until('the index is complete', async () => (await rawCommand(brokerPort, QUERY_MESSAGE, query)).code === 0)
  return decodeOffsetMessageId(extFields!['msgId']!).commitLogOffset.toNumber()
}

/** @throws Error when the broker has deleted a part of the backlog: a drain would wait for it in vain */
export async function checkBacklog(
  { brokerPort, side }: BenchServer,
  topic: string,
  options: Pick<BenchOptions, 'backlog'>
): Promise<void> {
  let left = 0
  for (const queueId of ['0', '1', '2', '3']) {
    const [min, max] = await Promise.all(
      [GET_MIN_OFFSET, GET_MAX_OFFSET].map(code => rawCommand(brokerPort, code, { topic, queueId }))
    )
    left += Number(max!.extFields?.['offset']) - Number(min!.extFields?.['offset'])
  }
  if (left >= options.backlog) return
  throw new Error(
    `the broker of ${side} has ${left} of ${options.backlog} messages of the backlog left: it deletes its oldest files when its disk is full`
  )
}
