/** Makes the data directory of a node from a backup. */
import { existsSync } from 'node:fs'
import { readdir, rm, rmdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { GENERATED_KEYS, RESTORED_SETTINGS, SECURITY, UNFINISHED_RESTORE } from '../data-directory/files.js'
import { updateRecord } from '../data-directory/record.js'
import { type SecuritySettings, asSettings } from '../data-directory/security.js'
import { makePrivateDirectory, syncDirectory, writePrivateFile } from '../durable-files.js'
import { toError } from '../errors.js'
import { NativeRestore, readRestoredSettings, tryLock, groupDirectory } from '../native.js'
import { brokerConf } from '../server/broker-conf.js'
import { type Repository, isFileFault } from './repository.js'
import { type BrokerBackup, type Snapshot, bytesOf } from './snapshot.js'
import { paddedLog } from './verify.js'

/** The addon gets at least this much at once, because each call passes two threads. */
const WRITE_BYTES = 1024 * 1024

type Progress = (done: number, total: number) => void

/** What a node gets from a backup. With only the `settings`, it copies the rest from its peers. */
export type Extent = 'all' | 'settings'

/**
 * The brokers of one node: all replica groups of the node whose first group is `name`, or else that broker alone.
 *
 * @throws Error unless that is clear
 */
export function chooseNode({ brokers }: Snapshot, name: string | undefined): BrokerBackup[] {
  const byName = new Map(brokers.map(broker => [broker.brokerName, broker]))
  const nodeOf = (broker: BrokerBackup): BrokerBackup[] =>
    broker.groups[0] === broker.brokerName && broker.groups.every(each => byName.has(each))
      ? broker.groups.map(each => byName.get(each)!)
      : // The users of a node are in its first group.
        [{ ...broker, users: byName.get(broker.groups[0]!)?.users }]
  const nodes = brokers.map(nodeOf)
  const chosen = nodes.find(node =>
    name === undefined ? node.length === brokers.length : node[0]!.brokerName === name
  )
  if (chosen !== undefined) return chosen
  const firsts = brokers.filter(broker => !nodes.some(node => node.indexOf(broker) > 0)).map(each => each.brokerName)
  const cause =
    name === undefined ? 'the brokers of this backup do not make up one node' : `this backup has no broker ${name}`
  throw new Error(`${cause}; restore each of ${firsts.join(', ')} into a directory of its own, with --broker`)
}

/**
 * The security settings of the node of these brokers. Their masters may have been on different nodes, and then the
 * files of the first count. A backup of 0.5.0 tells only whether there were users.
 */
export function securityOf(brokers: readonly BrokerBackup[]): SecuritySettings {
  const all = brokers.flatMap(({ users, protection, security }) => [
    security ?? asSettings(protection),
    asSettings({ users: users !== undefined, tls: false })
  ])
  return Object.assign({}, ...all.toReversed()) as SecuritySettings
}

/** @throws Error if it has anything but the remains of a restore */
export async function checkEmpty(dataDir: string): Promise<void> {
  const entries = await contentOf(dataDir)
  if (entries.length > 0 && !entries.includes(UNFINISHED_RESTORE))
    throw new Error(
      `${dataDir} is not empty, so nothing was restored; move its content away, or choose another directory`
    )
}

/**
 * No broker starts on the directory before this has ended. After an interruption it starts over. The files are checked
 * as they arrive, and if one is damaged, the directory is left empty or absent, as it was found.
 *
 * @throws as {@link checkEmpty}
 */
export async function restoreNode(
  repository: Repository,
  snapshot: Omit<Snapshot, 'time'>,
  dataDir: string,
  onProgress: Progress,
  extent: Extent = 'all'
): Promise<void> {
  await checkEmpty(dataDir)
  const isNew = !existsSync(dataDir)
  await makePrivateDirectory(dataDir)
  const marker = join(dataDir, UNFINISHED_RESTORE)
  const lock = tryLock(marker)
  if (lock === null) throw new Error(`another restore is writing to ${dataDir}`)
  try {
    await syncDirectory(dataDir)
    await removeRemains(dataDir)
    await fillNode(repository, snapshot, dataDir, onProgress, extent).finally(() => lock.release())
  } catch (cause) {
    if (!isFileFault(cause)) throw cause
    await removeRemains(dataDir)
    await rm(marker)
    if (isNew) await rmdir(dataDir)
    const advice = 'Get another copy of that file, or choose another --snapshot; --verify says which ones are intact'
    throw new Error(`${cause.message}, so nothing was restored. ${advice}`, { cause })
  }
  await rm(marker)
  await syncDirectory(dataDir)
}

async function removeRemains(dataDir: string): Promise<void> {
  for (const entry of await contentOf(dataDir))
    if (entry !== UNFINISHED_RESTORE) await rm(join(dataDir, entry), { recursive: true })
}

async function fillNode(
  repository: Repository,
  { brokers, nameServer }: Omit<Snapshot, 'time'>,
  dataDir: string,
  onProgress: Progress,
  extent: Extent
): Promise<void> {
  const total = bytesOf(brokers.flatMap(({ log, archive }) => [...log, ...archive]))
  let done = 0
  const comment = '# The settings of the broker that was backed up. They are the defaults of this directory.'
  const replicaGroups = brokers.map(({ brokerName }) => brokerName)
  for (const [index, broker] of brokers.entries()) {
    const root = groupDirectory(dataDir, index)
    const state = await repository.readWhole(broker.state)
    if (extent === 'all')
      await restoreBroker(repository, broker, state, root, bytes => onProgress((done += bytes), total))
    await writePrivateFile(join(root, RESTORED_SETTINGS), comment + brokerConf(readRestoredSettings(state)))
    await updateRecord(root, { madeBy: 'restore', replicaGroups, inherits: securityOf(brokers) })
  }
  if (nameServer !== undefined)
    await writePrivateFile(join(dataDir, 'namesrv', 'kvConfig.json'), JSON.stringify(nameServer))
}

async function restoreBroker(
  repository: Repository,
  broker: BrokerBackup,
  state: Buffer,
  root: string,
  onBytes: (count: number) => void
): Promise<void> {
  const { brokerName, users, keys = {} } = broker
  const usersFile = users === undefined ? undefined : await repository.readWhole(users)
  const store = new NativeRestore(root, state)
  const [input] = await Promise.allSettled([feed(store, messagesOf(repository, broker, onBytes))])
  // The store is closed in any case. If the input has failed, the store's complaint about its early end says less.
  const [output] = await Promise.allSettled([store.finish()])
  if (input.status === 'rejected') throw input.reason
  if (output.status === 'rejected') {
    const cause: unknown = output.reason
    throw new Error(`broker ${brokerName} cannot be restored into ${root}: ${toError(cause).message}`, { cause })
  }
  if (usersFile !== undefined) await writePrivateFile(join(root, 'config', 'users.json'), [usersFile])
  for (const name of GENERATED_KEYS.filter(each => each in keys))
    await writePrivateFile(join(root, SECURITY, name), keys[name]!)
}

/** The log and the archive as the addon takes them, file by file. */
async function* messagesOf(
  repository: Repository,
  { log, archive }: BrokerBackup,
  onBytes: (count: number) => void
): AsyncGenerator<AsyncIterable<Buffer>, void, void> {
  for await (const { file, chunks } of repository.readAll(log)) {
    yield paddedLog(file, chunks)
    onBytes(file.bytes)
  }
  for await (const { file, chunks } of repository.readAll(archive)) {
    yield chunks
    onBytes(file.bytes)
  }
}

/** If the store fails, the current file is still read to its end, because its damage may be the cause. */
async function feed(store: NativeRestore, files: AsyncIterable<AsyncIterable<Buffer>>): Promise<void> {
  for await (const chunks of files) {
    let parts: Buffer[] = []
    let bytes = 0
    for await (const chunk of chunks) {
      parts.push(chunk)
      bytes += chunk.length
      if (bytes < WRITE_BYTES) continue
      await store.write(parts)
      parts = []
      bytes = 0
    }
    const isTaken = await store.write(parts)
    if (!isTaken) return
  }
}

/** The names in a data directory, without what a new file system has. */
export async function contentOf(dataDir: string): Promise<string[]> {
  // Its files are named by `join`, which takes `absent/..` for a directory that exists.
  const path = resolve(dataDir)
  return existsSync(path) ? (await readdir(path)).filter(name => name !== 'lost+found') : []
}
