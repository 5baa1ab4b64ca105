/**
 * `backup` and `restore` with a directory and with SeaweedFS, beside `rclone copy` of a backup's files there and back.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BUCKET, SEAWEED_VERSION, Seaweed, WRITER, envOf } from '../__test__/s3/helpers/seaweed.js'
import { main } from '../__test__/support/cli.js'
import { condaProgram } from '../__test__/support/conda.js'
import { OwnedProcess, TemporaryDirectory } from '../__test__/support/owned.js'
import { Producer, decodeOffsetMessageId, startServer } from '../ts/index.js'
import { roundsOption } from './runner/options.js'
import type { Run } from './runner/run.js'
import type { Figures, Scenario, System } from './runner/scenario.js'
import { tablesByFigure } from './runner/tables.js'

const RCLONE_VERSION = '1.73'
const BODY_BYTES = 1024
const BATCH_MESSAGES = 500
const SAMPLE_MS = 20
/** The source, the backup and the restored copy, with their queues and indexes. */
const DISK_FACTOR = 3.2
/** The broker must keep its messages however full the disk gets. */
const config = { cleanFileForciblyEnable: false, diskFullRatio: 100 }
const PLACES = ['directory', 's3'] as const
const ENCRYPTIONS = ['plain', 'encrypted'] as const

/** The data directory of a stopped broker. */
interface Source {
  readonly dataDir: string
  readonly logBytes: number
}

/** Where one measurement works. All of it is removed afterwards. */
interface Scene {
  readonly source: Source
  readonly scratch: string
  readonly server: Seaweed | undefined
  readonly key: string | undefined
}

interface Usage {
  readonly seconds: number
  /** Until the disk has all that was written. */
  readonly durableSeconds: number
  readonly residentMb: number
  readonly anonymousMb: number
}

type Copier = (scene: Scene) => Promise<{ backup: Usage; restore: Usage }>

/** Runs a command to its end, after the disk has written what earlier ones have left. */
async function timed(command: string, words: readonly string[], env: NodeJS.ProcessEnv): Promise<Usage> {
  execFileSync('sync')
  const began = performance.now()
  const child = new OwnedProcess(command, words, { env: { ...process.env, ...env } })
  let residentMb = 0
  let anonymousMb = 0
  const sampler = setInterval(() => {
    if (!child.running) return
    const status = readFileSync(`/proc/${child.pid}/status`, 'utf8')
    // A process that has just ended has no such lines.
    const mb = (key: string): number => Number(new RegExp(`^${key}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0) / 1024
    residentMb = Math.max(residentMb, mb('VmHWM'))
    anonymousMb = Math.max(anonymousMb, mb('RssAnon'))
  }, SAMPLE_MS)
  assert.equal(await child.exited().finally(() => clearInterval(sampler)), 0, child.output)
  const seconds = (performance.now() - began) / 1000
  execFileSync('sync')
  return { seconds, durableSeconds: (performance.now() - began) / 1000, residentMb, anonymousMb }
}

async function fill(dataDir: string, bytes: number): Promise<Source> {
  await using server = await startServer({ dataDir, config })
  const namesrvAddr = server.nameServerAddress
  await using producer = new Producer({ namesrvAddr, producerGroup: 'load', sendMsgTimeout: 60_000 })
  await producer.start()
  let logBytes = 0
  const sendOn = async (): Promise<void> => {
    while (logBytes < bytes) {
      // SeaweedFS would compress bodies that repeat.
      const bodies = randomBytes(BATCH_MESSAGES * BODY_BYTES)
      const sends = Array.from({ length: BATCH_MESSAGES }, (_, index) =>
        producer.send({ topic: 'Orders', body: bodies.subarray(index * BODY_BYTES, (index + 1) * BODY_BYTES) })
      )
      const { offsetMsgId } = (await Promise.all(sends)).at(-1)!
      logBytes = Math.max(logBytes, decodeOffsetMessageId(offsetMsgId!).commitLogOffset.toNumber())
    }
  }
  await Promise.all([sendOn(), sendOn()])
  return { dataDir, logBytes }
}

function ours({ server, key }: Scene, ...words: string[]): Promise<Usage> {
  return timed(process.execPath, [main, ...words], { ...(server && envOf(server.endpoint)), ROCKETMQ_BACKUP_KEY: key })
}

async function backUp(scene: Scene, location: string): Promise<Usage> {
  await using broker = await startServer({ dataDir: scene.source.dataDir, config })
  return await ours(scene, 'backup', location, '-n', broker.nameServerAddress)
}

const withCommands: Copier = async scene => {
  const location = scene.server === undefined ? join(scene.scratch, 'backup') : `s3://${BUCKET}/mq`
  const backup = await backUp(scene, location)
  return { backup, restore: await ours(scene, 'restore', location, '--data', join(scene.scratch, 'restored')) }
}

function withRclone(rclone: string): Copier {
  return async scene => {
    const { scratch, server } = scene
    const env = {
      RCLONE_CONFIG: '/dev/null',
      RCLONE_S3_PROVIDER: 'SeaweedFS',
      RCLONE_S3_ENDPOINT: server?.endpoint,
      RCLONE_S3_ACCESS_KEY_ID: WRITER.accessKeyId,
      RCLONE_S3_SECRET_ACCESS_KEY: WRITER.secretAccessKey,
      RCLONE_S3_NO_CHECK_BUCKET: 'true'
    }
    const files = join(scratch, 'files')
    const target = server === undefined ? join(scratch, 'backup') : `:s3:${BUCKET}/mq`
    // The files of an encrypted backup are only 0.03 % larger, and take longer to make.
    await backUp({ ...scene, key: undefined }, files)
    const backup = await timed(rclone, ['copy', files, target], env)
    rmSync(files, { recursive: true })
    return { backup, restore: await timed(rclone, ['copy', target, files], env) }
  }
}

async function measure(copy: Copier, source: Source, isOnS3: boolean, key: string | undefined): Promise<Figures> {
  using scratch = new TemporaryDirectory()
  // A server of its own each time, because it does not free the space of deleted objects at once.
  await using server = isOnS3 ? await Seaweed.start() : undefined
  const { backup, restore } = await copy({ source, scratch: scratch.path, server, key })
  return {
    'Backup, MB/s': source.logBytes / 1e6 / backup.seconds,
    'Restore, MB/s': source.logBytes / 1e6 / restore.seconds,
    'Backup and sync, MB/s': source.logBytes / 1e6 / backup.durableSeconds,
    'Restore and sync, MB/s': source.logBytes / 1e6 / restore.durableSeconds,
    'Backup, peak RSS in MiB': backup.residentMb,
    'Restore, peak RSS in MiB': restore.residentMb,
    'Restore, peak RSS without mapped files in MiB': restore.anonymousMb
  }
}

async function compare(run: Run): Promise<void> {
  const { options } = run
  const places = options.list('places', PLACES)
  const encryptions = options.list('encryption', ENCRYPTIONS)
  const bytes = options.number('gigabytes') * 1e9
  const { bavail, bsize } = statfsSync(tmpdir())
  if (bavail * bsize < DISK_FACTOR * bytes)
    throw new Error(
      `${tmpdir()} needs ${Math.ceil((DISK_FACTOR * bytes) / 1e9)} GB free; name another directory by TMPDIR`
    )
  const systems: System<Copier>[] = [{ title: 'rocketmq-native', start: () => withCommands }]
  const rclone = await run.install('rclone', () => condaProgram('rclone', RCLONE_VERSION))
  if (rclone !== undefined) systems.push({ title: 'rclone copy', start: () => withRclone(rclone) })

  using directory = new TemporaryDirectory()
  const source = await fill(directory.path, bytes)
  const key = execFileSync(process.execPath, [main, 'backup-key'], { encoding: 'utf8' })
  run.note(
    `${Math.round(source.logBytes / 1e6)} MB of log, in messages of 1 KiB. The broker and SeaweedFS ${SEAWEED_VERSION} run on the same ` +
      `machine. rclone ${RCLONE_VERSION} copies the files of a backup there and back; it neither encrypts nor calls fsync.`
  )
  const measurements = places.flatMap(place =>
    encryptions.map(encryption => ({
      name: `${place}, ${encryption}`,
      measure: (copy: Copier) => measure(copy, source, place === 's3', encryption === 'encrypted' ? key : undefined)
    }))
  )
  await run.measure({ systems, measurements })
}

export const backup: Scenario = {
  summary: 'Backup and restore with a directory and with S3, beside rclone',
  options: {
    rounds: roundsOption(),
    gigabytes: { help: 'of the log; the disk needs a little over three times as much', default: 1, quick: 0.05 },
    places: { help: 'where the backups go', default: PLACES.join(',') },
    encryption: { help: 'of the backups', default: ENCRYPTIONS.join(',') }
  },
  run: compare,
  report: tablesByFigure
}
