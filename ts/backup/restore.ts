/** Verifies a backup, and makes the data directory of a node from it. */
import { existsSync } from 'node:fs'
import { readFile, readdir, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { RESTORED_SETTINGS, UNFINISHED_RESTORE } from '../data-directory/files.js'
import { groupDirectory } from '../data-directory/groups.js'
import { type Protection, strictest, updateRecord } from '../data-directory/record.js'
import { makePrivateDirectory, syncDirectory, writePrivateFile } from '../durable-files.js'
import { counted } from '../format.js'
import { restoreStore, tryLock } from '../native.js'
import { brokerConf } from '../server/broker.js'
import {
  type BackupDirectory,
  type BackupFile,
  type BrokerBackup,
  DAMAGED,
  type Snapshot,
  bytesOf,
  filesOf,
  isCalled,
  stemOf
} from './directory.js'

type Progress = (done: number, total: number) => void

/** The snapshot whose name or time starts with `wanted`, or the latest. @throws Error if there is none */
export async function findSnapshot(directory: BackupDirectory, wanted = ''): Promise<Snapshot> {
  const names = await directory.snapshots()
  const name = names.findLast(each => isCalled(each, wanted))
  if (name !== undefined) return directory.readSnapshot(name)
  if (names.length === 0) throw new Error(`${directory.root} has no complete backup: run "backup" until it ends`)
  throw new Error(`${directory.root} has no snapshot ${wanted}; the latest is ${stemOf(names.at(-1)!)}`)
}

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
 * What the node of these brokers asked of its clients. A backup of an earlier release tells only whether it had users.
 */
export function protectionOf(brokers: readonly BrokerBackup[]): Protection {
  const hasUsers = brokers.some(({ users }) => users !== undefined)
  return strictest([{ users: hasUsers, tls: false }, ...brokers.map(({ protection }) => protection)])
}

/** The files of all snapshots, each once, or only those of some brokers. A damaged snapshot stands for its files. */
export async function filesOfAllSnapshots(
  directory: BackupDirectory,
  brokerNames: readonly string[] | undefined
): Promise<BackupFile[]> {
  const files = new Map<string, BackupFile>()
  for (const name of await directory.snapshots()) {
    if ((await directory.check(name)) !== undefined) {
      files.set(name, { name, bytes: 0 })
      continue
    }
    const { brokers } = await directory.readSnapshot(name)
    const wanted = brokers.filter(({ brokerName }) => brokerNames?.includes(brokerName) ?? true)
    for (const file of filesOf(wanted)) files.set(file.name, file)
  }
  return [...files.values()]
}

/** Whether an object of this broker's archive was damaged when it was copied. */
export function hasDamagedArchive({ archive }: BrokerBackup): boolean {
  return archive.some(({ name }) => stemOf(name).endsWith(DAMAGED))
}

/** Reads each of these files. @throws Error if one is missing or damaged */
export async function verifyBackup(
  directory: BackupDirectory,
  files: readonly BackupFile[],
  onProgress: Progress,
  onFault: (fault: string) => void
): Promise<void> {
  const faults: string[] = []
  const total = bytesOf(files)
  let done = 0
  for (const { name } of files) {
    const fault = await directory.check(name, count => onProgress((done += count), total))
    if (fault !== undefined) faults.push(fault)
  }
  if (faults.length === 0) return
  for (const fault of faults) onFault(fault)
  throw new Error(
    `the backup lacks ${counted(faults.length, 'intact file')}. Get another copy, or choose another --snapshot; while the cluster runs, delete what is damaged and take a new backup`
  )
}

/** @throws Error if it has anything but the remains of a restore */
export async function checkEmpty(dataDir: string): Promise<void> {
  const entries = await contentOf(dataDir)
  if (entries.length > 0 && !entries.includes(UNFINISHED_RESTORE))
    throw new Error(
      `${dataDir} is not empty, so nothing was restored; move its content away, or choose another directory`
    )
}

/** No broker starts on the directory before this has ended. After an interruption it starts over. @throws as {@link checkEmpty} */
export async function restoreNode(
  directory: BackupDirectory,
  { brokers, nameServer }: Omit<Snapshot, 'time'>,
  dataDir: string,
  onProgress: Progress
): Promise<void> {
  await checkEmpty(dataDir)
  await makePrivateDirectory(dataDir)
  const lock = tryLock(join(dataDir, UNFINISHED_RESTORE))
  if (lock === null) throw new Error(`another restore is writing to ${dataDir}`)
  try {
    await syncDirectory(dataDir)
    for (const entry of await contentOf(dataDir))
      if (entry !== UNFINISHED_RESTORE) await rm(join(dataDir, entry), { recursive: true })
    const total = bytesOf(filesOf(brokers))
    let done = 0
    const replicaGroups = brokers.map(({ brokerName }) => brokerName)
    for (const [index, broker] of brokers.entries()) {
      const root = groupDirectory(dataDir, index)
      await restoreBroker(directory, broker, root, count => onProgress((done += count), total))
      await updateRecord(root, { madeBy: 'restore', replicaGroups, requires: protectionOf(brokers) })
    }
    if (nameServer !== undefined)
      await writePrivateFile(join(dataDir, 'namesrv', 'kvConfig.json'), JSON.stringify(nameServer))
  } finally {
    lock.release()
  }
  await rm(join(dataDir, UNFINISHED_RESTORE))
  await syncDirectory(dataDir)
}

async function restoreBroker(
  directory: BackupDirectory,
  { state, users, log, archive, settings }: BrokerBackup,
  root: string,
  onBytes: (count: number) => void
): Promise<void> {
  await restoreStore(
    root,
    directory.path(state.name),
    log.map(({ name, start, end }) => ({ path: directory.path(name), start, end })),
    archive.map(({ name }) => directory.path(name)),
    onBytes
  )
  if (users !== undefined)
    await writePrivateFile(join(root, 'config', 'users.json'), [await readFile(directory.path(users.name))])
  const comment = '# The settings of the broker that was backed up. They are the defaults of this directory.'
  await writePrivateFile(join(root, RESTORED_SETTINGS), comment + brokerConf(settings))
}

async function contentOf(dataDir: string): Promise<string[]> {
  // Its files are named by `join`, which takes `absent/..` for a directory that exists.
  const path = resolve(dataDir)
  return existsSync(path) ? (await readdir(path)).filter(name => name !== 'lost+found') : []
}
