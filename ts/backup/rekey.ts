/** Encrypts the repeated copy of a broker again after a change of the key, so that a snapshot needs only its own. */
import type { Catalog } from './catalog.js'
import { currentLogStem } from './log-match.js'
import { isFileFault } from './repository.js'
import {
  type ArchiveFile,
  type BackupFile,
  type BrokerBackup,
  type LogFile,
  folderOf,
  objectsOf,
  stemOf
} from './snapshot.js'
import { Uploads } from './uploads.js'

/** The same copy in files of the current key. If a file cannot be read, it warns and returns the copy as it is. */
export async function withCurrentKey(
  catalog: Catalog,
  broker: BrokerBackup,
  onWarning: (text: string) => void
): Promise<BrokerBackup> {
  try {
    // All files of a copy have one key, because a backup reuses none of another.
    return (await catalog.repository.hasCurrentKey(broker.state)) ? broker : await encryptAgain(catalog, broker)
  } catch (error) {
    if (!isFileFault(error)) throw error
    onWarning(
      `broker ${broker.brokerName} was not copied, and its last copy cannot be encrypted with the current key, so ` +
        `keep any former key for this snapshot: ${error.message}`
    )
    return broker
  }
}

/** The files get the marks of the current key, so that a broker that returns continues its series with them. */
async function encryptAgain(catalog: Catalog, broker: BrokerBackup): Promise<BrokerBackup> {
  const { repository } = catalog
  await using uploads = new Uploads(catalog)
  const states = folderOf(broker.brokerName, 'state')
  const logs = folderOf(broker.brokerName, 'log')
  const archives = folderOf(broker.brokerName, 'archive')
  // An interrupted run may have stored some already.
  const stored = new Map([logs, archives].flatMap(each => uploads.stored(each)).map(file => [stemOf(file.name), file]))
  const store = async (folder: string, stem: string, content: Buffer): Promise<BackupFile> =>
    stored.get(stem) ?? (await uploads.add(folder, stem, [content]))

  const log: LogFile[] = []
  for (const file of broker.log) {
    const content = await repository.readWhole(file)
    log.push({ ...file, ...(await store(logs, currentLogStem(repository, file, content), content)) })
  }
  const archive: ArchiveFile[] = []
  for (const parts of objectsOf(broker)) {
    let mark: string | undefined
    for (const file of parts) {
      const content = await repository.readWhole(file)
      mark ??= repository.markOf(content.subarray(0, content.indexOf('\n')))
      archive.push({ ...file, ...(await store(archives, stemOf(file.name).replace(/^[^-]+/, mark), content)) })
    }
  }
  const state = await store(states, 'state', await repository.readWhole(broker.state))
  const users = broker.users && (await store(states, 'users', await repository.readWhole(broker.users)))
  await uploads.finish()
  return { ...broker, state, users, log, archive }
}
