/** Copies what a repository lacks of one master. */
import { asProtection, asSettings } from '../data-directory/security.js'
import { unsealUsers } from '../native.js'
import { copyArchive } from './archive-copy.js'
import { findLineage } from './lineage.js'
import { copyLog } from './log-copy.js'
import type { Repository } from './repository.js'
import type { Series } from './series.js'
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
  const { summary } = source
  const { brokerName, groups, settings, hasUsers, timeMs, messages } = summary
  const running = summary.security ?? asSettings(summary.protection)
  const inherited = { ...asSettings(summary.requires), ...summary.inherits }
  const security = { ...inherited, ...running }
  // Anybody may take this backup, so the broker gives it no passwords.
  if ('authenticationEnabled' in inherited && !('authenticationEnabled' in running))
    onWarning(
      `broker ${brokerName} runs without the users that its data requires, so this backup lacks them, and still ` +
        'starts only with --auth. To keep the users, back it up while it runs with --auth'
    )
  const users = hasUsers ? await readSecrets(source, 'users', password) : undefined
  // A broker of an earlier release gives none.
  const keys = hasUsers && summary.security !== undefined ? await readSecrets(source, 'keys', password) : undefined
  const { store, ancestry } = await findLineage(source, context.repository, series)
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
    // Left out for a broker of an earlier release, so that a restore can say what this backup does not tell.
    security: summary.security && security,
    protection: asProtection(security),
    keys: keys === undefined ? undefined : (JSON.parse(keys) as Record<string, string>),
    state: await uploads.add(folder, 'state', [source.state]),
    users: users === undefined ? undefined : await uploads.add(folder, 'users', [Buffer.from(users)]),
    log,
    archive
  }
}

async function readSecrets(source: Source, part: 'users' | 'keys', password = ''): Promise<string> {
  const text = unsealUsers(password, await source.secrets(part))
  if (text !== null) return text
  throw new Error(`the ${part} of broker ${source.summary.brokerName} cannot be decrypted; try again`)
}
