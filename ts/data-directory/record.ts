/**
 * `directory.json`: what a data directory is. Each replica group's store has its own. A directory of Apache's broker or
 * of an earlier release has none until its first start.
 */
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { isAbsolute, join, relative, resolve, sep } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { replaceFile } from '../durable-files.js'
import { ServerError, toError } from '../errors.js'
import { OWN_LOG, RECORD } from './files.js'
import {
  type Protection,
  type SecuritySettings,
  asProtection,
  asSettings,
  isProtection,
  isSettings
} from './security.js'

const FORMAT = 1

/**
 * A `replica` runs under a controller, as a slave or as a SYNC_MASTER. An `asyncMaster` need not have a slave, because
 * Apache's sample file for a single broker has that role too.
 */
export type Role = 'single' | 'asyncMaster' | 'replica'

/** The content of the file. */
export interface DirectoryRecord {
  /** Random. It stays when the directory is moved or copied. A restored or emptied directory gets a new one. */
  readonly storeId: string
  /** The directory of the commit log: relative if it is inside this one, so that it moves along. */
  readonly log: string
  /** Where this directory was at its last start. It tells a copy from the original, which owns a log outside it. */
  readonly root?: string
  /** The name of its broker at its last start. */
  readonly brokerName?: string
  /** The broker names of its node's replica groups, the first one first. */
  readonly replicaGroups?: readonly string[]
  /** At its last start. Absent if that was one of 0.6.0. */
  readonly role?: Role | undefined
  /** What has made the directory from the data of another server. */
  readonly madeBy?: 'restore' | 'takeOver'
  /** At its last start. Absent if it has not run since the record was made. */
  readonly security?: SecuritySettings
  /** The settings of that other server, which protect every start. */
  readonly inherits?: SecuritySettings
}

/** The file, in which 0.6.0 has these in place of `security` and `inherits`. */
interface StoredRecord extends DirectoryRecord {
  readonly ranWith?: Protection
  readonly requires?: Protection
}

/** `undefined` if the directory has none. @throws ServerError if it is damaged, or from a later release */
export function readRecord(root: string): DirectoryRecord | undefined {
  const path = join(root, RECORD)
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch (error) {
    // Whoever opens the store reports a path that is no directory.
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw new ServerError(`cannot read ${path}: ${toError(error).message}`, { cause: error })
  }
  const { format, ...record } = parsed(text)
  if (typeof format === 'number' && format > FORMAT)
    throw new ServerError(`${path} was written by a later release; use that`)
  if (format === FORMAT && isRecord(record)) return upgraded(record)
  // Going on without it could open a secured server, or miss a log on another disk.
  throw new ServerError(
    `${path} is damaged. Delete it, and start the broker once with all its settings for users, TLS and storePathCommitLog`
  )
}

function parsed(text: string): Record<string, unknown> {
  try {
    return { ...(JSON.parse(text) as object) }
  } catch {
    return {}
  }
}

function isRecord(fields: object): fields is StoredRecord {
  const { storeId, log, root = '', brokerName = '', replicaGroups = [], ...rest } = fields as Record<string, unknown>
  const { security = {}, inherits = {}, ranWith, requires } = rest
  if (log === '' || !Array.isArray(replicaGroups)) return false
  const hasTexts = [storeId, log, root, brokerName, ...replicaGroups].every(text => typeof text === 'string')
  const hasSettings = [security, inherits].every(isSettings)
  return hasTexts && hasSettings && [ranWith, requires].every(each => each === undefined || isProtection(each))
}

/** `ranWith` says that 0.6.0 has run last, which leaves the fields of this release outdated. */
function upgraded({ ranWith, ...record }: StoredRecord): DirectoryRecord {
  return {
    ...record,
    ...(ranWith && { security: asSettings(ranWith), role: undefined }),
    ...(record.requires && { inherits: { ...asSettings(record.requires), ...record.inherits } })
  }
}

/** The name that the broker of a directory had at its last start, or else in the backup that it was restored from. */
export function lastBrokerName(root: string): string | undefined {
  const { brokerName, replicaGroups = [] } = readRecord(root) ?? {}
  // A start of 0.6.0 records only the groups.
  return replicaGroups.length === 1 ? replicaGroups[0] : brokerName
}

/** Durably changes the record, or creates it. No other process may be using the directory. */
export async function updateRecord(root: string, changes: Partial<Omit<DirectoryRecord, 'storeId'>>): Promise<void> {
  const before = readRecord(root)
  const changed = { storeId: randomUUID(), log: OWN_LOG, ...before, ...changes }
  // `requires` guards the directory if 0.6.0 starts it.
  const after: StoredRecord = { ...changed, ...(changed.inherits && { requires: asProtection(changed.inherits) }) }
  if (isDeepStrictEqual(before, after)) return
  await replaceFile(join(root, RECORD), `${JSON.stringify({ format: FORMAT, ...after }, undefined, 2)}\n`)
}

/** The fields of a record that say where a store is. */
export function recordedPaths(root: string, log: string): Pick<DirectoryRecord, 'root' | 'log'> {
  const fromRoot = relative(root, log)
  const isInside = !isAbsolute(fromRoot) && fromRoot.split(sep)[0] !== '..'
  return { root: resolve(root), log: isInside ? fromRoot || '.' : resolve(log) }
}
