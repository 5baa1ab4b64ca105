/** Copies what a repository lacks of one master, and finds the series that it belongs to. */
import { randomUUID } from 'node:crypto'
import { strictest } from '../data-directory/record.js'
import { unsealUsers } from '../native.js'
import { copyArchive } from './archive-copy.js'
import { copyLog } from './log-copy.js'
import { agrees } from './log-match.js'
import type { Repository } from './repository.js'
import { type Copy, type Series, inferredStore, isInferred } from './series.js'
import { type BrokerBackup, folderOf } from './snapshot.js'
import type { ArchivedObject, Source } from './source.js'
import type { Uploads } from './uploads.js'

/** What one attempt at the backup of a master works with. */
export interface CopyContext {
  readonly source: Source
  readonly repository: Repository
  readonly uploads: Uploads
  /** Receives further bytes that are done, and how many of them no earlier backup had. */
  readonly onProgress: (bytes: number, newBytes: number) => void
  readonly onWarning: (text: string) => void
}

/** The id of a store, and the last copy of each store in its series, its own included. */
interface Lineage {
  readonly store: string
  readonly ancestry: readonly Copy[]
}

/**
 * @param series of the snapshots that this broker has so far
 * @param password of the user that signs the requests
 */
export async function copyBroker(
  context: CopyContext,
  objects: readonly ArchivedObject[],
  series: Series,
  password: string | undefined
): Promise<Omit<BrokerBackup, 'time'>> {
  const { source, uploads, onWarning } = context
  const { brokerName, groups, settings, hasUsers, protection, requires, timeMs, messages } = source.summary
  // Anybody may take this backup, so the broker gives it no passwords.
  if (requires?.users === true && protection?.users !== true)
    onWarning(
      `broker ${brokerName} runs without the users that its data requires, so this backup lacks them, and still ` +
        'starts only with --auth. To keep the users, back it up while it runs with --auth'
    )
  const users = hasUsers ? unsealUsers(password ?? '', await source.users()) : undefined
  if (users === null) throw new Error(`the users of broker ${brokerName} cannot be decrypted; try again`)
  const { store, ancestry } = await findLineage(context, series)
  const knownEnd = Math.max(0, ...ancestry.map(({ lastFile }) => lastFile?.end ?? 0))
  // The log first, because retention may soon delete its oldest file.
  const log = await copyLog(context, knownEnd)
  const archive = await copyArchive(context, objects)
  const folder = folderOf(brokerName, 'state')
  return {
    brokerName,
    store,
    continues: ancestry.filter(copy => copy.store !== store).map(({ snapshot }) => snapshot),
    stateMs: timeMs,
    messages,
    groups: groups.length > 0 ? groups : [brokerName],
    settings,
    protection: protection && strictest([protection, requires]),
    state: await uploads.add(folder, 'state', [source.state]),
    users: users === undefined ? undefined : await uploads.add(folder, 'users', [Buffer.from(users)]),
    log,
    archive
  }
}

async function findLineage(context: CopyContext, series: Series): Promise<Lineage> {
  const named = context.source.summary.store
  const continued: string[] = []
  for (const head of series.heads)
    if (head.store !== named && (await isContinued(context, head))) continued.push(head.store)
  const store = named ?? continued.findLast(isInferred) ?? inferredStore(randomUUID())
  return { store, ancestry: [...new Set([...continued, store])].flatMap(each => series.ancestry(each)) }
}

/** Whether the master's log continues the last copy of a store with another id. */
async function isContinued({ source, repository }: CopyContext, { store, lastFile, stateMs }: Copy): Promise<boolean> {
  const { summary } = source
  if (lastFile !== undefined && lastFile.start >= summary.logStart) return agrees(source, repository, lastFile)
  // No record can be compared: the copy has none, or this log has grown so far beyond it that retention has deleted them.
  if (isInferred(store) || summary.store === undefined) return true
  return summary.lastBackupMs === stateMs
}
