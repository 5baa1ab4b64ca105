/**
 * What a log must be before a store opens it: the one that its queues point into, and nobody else's. Recovery would
 * otherwise drop the queues, and hide their messages.
 */
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { makePrivateDirectory, replaceFile } from '../durable-files.js'
import { ServerError } from '../errors.js'
import { type NativeLock, tryLock } from '../native.js'
import { LOG_OWNER, OWN_LOG, SUPERSEDED } from './files.js'
import { type StorePaths, hasLogFiles, isCopy, isSameDirectory, isSuperseded, lacksLog, storeIn } from './locate.js'
import { readRecord, recordedPaths, updateRecord } from './record.js'

const ownerFile = (log: string): string => join(log, LOG_OWNER, 'directory')

/** The store in a directory, for a command that has no settings. @throws as {@link checkLog} */
export function checkedStoreIn(root: string): StorePaths {
  const store = storeIn(root)
  checkLog(store, { isReplica: false })
  return store
}

/** It changes nothing. @throws ServerError if the log is outdated, missing, or that of another directory */
export function checkLog(store: StorePaths, { isReplica }: { readonly isReplica: boolean }): void {
  const { root, log } = store
  if (isSuperseded(log)) {
    throw new ServerError(
      `the log in ${log} is outdated, because the broker has run with another one since. ${lastLogOf(store)}` +
        `Name the current log in storePathCommitLog; if you have copied it here, delete ${join(log, SUPERSEDED)}`
    )
  }
  // A replica gets its log from the master again.
  if (!isReplica && lacksLog(store) && !hasDLedgerLog(root)) {
    throw new ServerError(
      `${root} has queues, but their log ${log} is missing or empty. ${lastLogOf(store)}Mount its disk or set ` +
        `storePathCommitLog; to start without the messages, move ${join(root, 'consumequeue')} away`
    )
  }
  const owner = otherOwnerOf(store)
  if (owner === undefined) return
  throw new ServerError(
    `the log in ${log} belongs to the data directory ${owner}, which has used it last. Use that directory, or give ` +
      `${root} a copy of the log in its ${OWN_LOG}; if that directory is given up, delete ${join(log, LOG_OWNER)}`
  )
}

/** The broker refuses such a directory with a better explanation. */
function hasDLedgerLog(root: string): boolean {
  return readdirSync(root).some(name => name.startsWith('dledger-'))
}

/** A sentence about the recorded log, unless that is the one being opened. */
function lastLogOf({ root, log }: StorePaths): string {
  const record = readRecord(root)
  if (record === undefined) return ''
  const recorded = resolve(root, record.log)
  if (isSameDirectory(recorded, log)) return ''
  if (!isOutside({ root, log: recorded }) || !isCopy(root, record)) return `Its last start had the log in ${recorded}. `
  return (
    `It counts as a copy, because ${record.root} still exists, so it does not use that directory's log ${recorded}: ` +
    `copy the log into ${join(root, OWN_LOG)}, or move the original away. `
  )
}

/** A log inside the directory is covered by the directory's lock, and is moved and copied with it. */
function isOutside({ root, log }: StorePaths): boolean {
  return recordedPaths(root, log).log === resolve(log) && !isSameDirectory(log, join(root, OWN_LOG))
}

/**
 * A log names where its directory was at the last start, and so does that directory's record. Of two copies that have
 * moved, the first to start changes both, so the other no longer matches.
 */
function otherOwnerOf(store: StorePaths): string | undefined {
  const { root, log } = store
  if (!isOutside(store) || !hasLogFiles(log) || !existsSync(ownerFile(log))) return undefined
  const owner = readFileSync(ownerFile(log), 'utf8')
  const formerRoot = readRecord(root)?.root
  if (owner === formerRoot || isSameDirectory(owner, root)) return undefined
  // A directory that was restored, or has lost its record, succeeds one that is gone.
  return formerRoot === undefined && !existsSync(owner) ? undefined : owner
}

/**
 * Calls `open` while no other store can open the log. The caller releases the lock once it has closed its store.
 *
 * @throws ServerError if the log is in use
 */
export async function withLogLock<T>(
  store: StorePaths,
  open: () => Promise<T>
): Promise<{ readonly opened: T; readonly lock: NativeLock | undefined }> {
  if (!isOutside(store)) return { opened: await open(), lock: undefined }
  const folder = join(store.log, LOG_OWNER)
  const isNew = !existsSync(folder)
  const lock = await lockIn(folder)
  if (lock === null)
    throw new ServerError(`${store.log} is in use: another broker holds the lock on ${join(folder, 'lock')}`)
  try {
    return { opened: await open(), lock }
  } catch (error) {
    lock?.release()
    // A log that was refused, such as one of Apache's broker, stays as it was.
    if (isNew && lock !== undefined) await rm(folder, { recursive: true, force: true })
    throw error
  }
}

/** `null` if another store has the lock. */
async function lockIn(folder: string): Promise<NativeLock | null | undefined> {
  try {
    await makePrivateDirectory(dirname(folder))
    await mkdir(folder, { recursive: true })
    return tryLock(join(folder, 'lock'))
  } catch {
    // A store opens on a full disk too, and itself reports a log that it cannot use.
    return undefined
  }
}

/** Notes in the log and in the directory that they belong together. The store must be open for writing. */
export async function claimLog(store: StorePaths): Promise<void> {
  const { root, log } = store
  const own = join(root, OWN_LOG)
  if (hasLogFiles(own) && !isSameDirectory(own, log) && !isSuperseded(own))
    await replaceFile(join(own, SUPERSEDED), `The broker has since run with the log in ${resolve(log)}.\n`)
  if (!isOutside(store)) return
  // The log first: it then names this directory itself, whatever the record says.
  const isNamed = existsSync(ownerFile(log)) && readFileSync(ownerFile(log), 'utf8') === resolve(root)
  if (!isNamed) await replaceFile(ownerFile(log), resolve(root))
  await updateRecord(root, recordedPaths(root, log))
}
