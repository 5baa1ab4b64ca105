/** The one rule by which a start and every command find a store and its commit log. */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { isAbsolute, join, resolve } from 'node:path'
import { readSetting } from '../native.js'
import { pathOf } from '../paths.js'
import { FRESH_COPY, LOG_OWNER, OWN_LOG, RECORD, REPLICA_IDENTITY, STANDBY_OF, SUPERSEDED } from './files.js'
import { hasQueuedMessages } from './queues.js'
import { type DirectoryRecord, readRecord } from './record.js'

/** The data directory of the command line, if neither `--data` nor the broker.conf names one. */
export const DEFAULT_DATA_DIR = 'rocketmq-data'

/** Where a store is. */
export interface StorePaths {
  readonly root: string
  /** The directory of its commit log. */
  readonly log: string
}

/** What a user says about a store, from the weakest to the strongest. */
export interface StoreChoice {
  readonly configText?: string | undefined
  readonly dataDir?: string | undefined
  readonly config?: Readonly<Record<string, string | number | boolean | undefined>> | undefined
}

/** A store that settings lead to. */
export interface LocatedStore extends StorePaths {
  /** The settings that lead a broker there, when they follow `configText`. */
  readonly settings: Readonly<Record<string, string | undefined>>
  /** About a `storePathCommitLog` that does not apply. */
  readonly warnings: readonly string[]
}

/** The store in a directory, for a command that has no settings. @throws ServerError if its record is damaged */
export function storeIn(root: string): StorePaths {
  const own = join(root, OWN_LOG)
  const record = readRecord(root)
  // An operator may have moved the log back since the last start.
  if (record === undefined || record.log === OWN_LOG || hasOwnLog(root)) return { root, log: own }
  if (isAbsolute(record.log) && isCopy(root, record)) return { root, log: own }
  const recorded = isAbsolute(record.log) ? record.log : join(root, record.log)
  // Without its disk, a replica copies the log again into its own directory, and a single broker refuses to start.
  return { root, log: existsSync(recorded) || isSuperseded(own) ? recorded : own }
}

/** The store that a broker with these settings opens. @throws ServerError if its record is damaged */
export function locateStore({ configText = '', dataDir, config = {} }: StoreChoice, defaultRoot: string): LocatedStore {
  const fileRoot = readSetting(configText, 'storePathRootDir') || undefined
  const fileLog = readSetting(configText, 'storePathCommitLog') || undefined
  const root = config['storePathRootDir']?.toString().trim() ?? dataDir ?? fileRoot ?? defaultRoot
  // These refuse a path that only a shell would expand.
  pathOf('storePathRootDir', root)
  const givenLog = config['storePathCommitLog']?.toString().trim()
  const takesFileLog = fileLog !== undefined && (dataDir === undefined || isLogOf(dataDir, fileLog, fileRoot))
  const log = givenLog ?? (takesFileLog ? fileLog : storeIn(dataDir ?? root).log)
  pathOf('storePathCommitLog', log)

  // The setting takes no comma, which the default may have.
  const isDefault = (givenLog ?? fileLog) === undefined && log === join(root, OWN_LOG)
  const settings = { storePathRootDir: root, storePathCommitLog: isDefault ? undefined : log }
  if (givenLog !== undefined || fileLog === undefined || isSameDirectory(log, fileLog))
    return { root, log, settings, warnings: [] }
  // Apache's files often spell the default out, and then the directory is expected to replace both.
  const isSpeltOut = fileRoot !== undefined && isSameDirectory(fileLog, join(fileRoot, OWN_LOG))
  const warning =
    `storePathCommitLog=${fileLog} is not used, because the data directory ${root} has its log in ${log}. ` +
    'To use it, move that whole directory there, and set storePathRootDir to the data directory'
  return { root, log, settings, warnings: isSpeltOut ? [] : [warning] }
}

/** Whether a broker has stored something in this directory. */
export function isDataDirectory(root: string): boolean {
  return [RECORD, OWN_LOG].some(name => existsSync(join(root, name)))
}

/** Whether a directory has a file of a commit log. */
export function hasLogFiles(directory: string): boolean {
  return (countLogFiles(directory) ?? 0) > 0
}

/** `undefined` if the directory cannot be read, which whoever opens the store reports. */
function countLogFiles(directory: string): number | undefined {
  try {
    return readdirSync(directory).filter(name => /^\d{20}$/.test(name)).length
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? 0 : undefined
  }
}

/** Whether a broker has run with another log since it last used this one. */
export function isSuperseded(log: string): boolean {
  return existsSync(join(log, SUPERSEDED)) && hasLogFiles(log)
}

function hasOwnLog(root: string): boolean {
  const own = join(root, OWN_LOG)
  return hasLogFiles(own) && !isSuperseded(own)
}

/** Whether the queues point into a log that has no files here, such as the mount point of a disk that is away. */
export function lacksLog({ root, log }: StorePaths): boolean {
  if (countLogFiles(log) !== 0) return false
  // A replica may have cut its whole log. An empty directory elsewhere that no store has used is not that log.
  const isInPlace = existsSync(log === join(root, OWN_LOG) ? log : join(log, LOG_OWNER))
  const isOfReplica = [REPLICA_IDENTITY, FRESH_COPY, STANDBY_OF].some(name => existsSync(join(root, name)))
  return !(isInPlace && isOfReplica) && hasQueuedMessages(root)
}

/** Whether two paths lead to one directory, also through links and mounts. */
export function isSameDirectory(one: string, other: string): boolean {
  if (resolve(one) === resolve(other)) return true
  if (!existsSync(one) || !existsSync(other)) return false
  const first = statSync(one, { bigint: true })
  const second = statSync(other, { bigint: true })
  return first.dev === second.dev && first.ino === second.ino
}

/**
 * Whether the log that a broker.conf names belongs to a data directory that was named beside that file. Brokers with
 * directories of their own may share the file, and must never share a log.
 */
function isLogOf(dataDir: string, fileLog: string, fileRoot: string | undefined): boolean {
  if (hasOwnLog(dataDir)) return false
  if (fileRoot !== undefined) return isSameDirectory(fileRoot, dataDir)
  const record = readRecord(dataDir)
  if (record !== undefined && isCopy(dataDir, record)) return false
  const own = join(dataDir, OWN_LOG)
  // A broker that has not stored anything yet has an empty log of its own.
  if (existsSync(own) && !isSuperseded(own) && !lacksLog({ root: dataDir, log: own })) return false
  return existsSync(join(dataDir, 'consumequeue')) && hasLogFiles(fileLog)
}

/** While there is a directory where this one last ran, a log outside them belongs to that one. */
export function isCopy(root: string, { root: former }: DirectoryRecord): boolean {
  return former !== undefined && existsSync(former) && !isSameDirectory(former, root)
}
