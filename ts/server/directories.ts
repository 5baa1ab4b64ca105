/** What the data directories of a node's brokers add to its start, and what the start adds to them. */
import { type StorePaths, locateStore } from '../data-directory/locate.js'
import { checkLog, withLogLock } from '../data-directory/log.js'
import { ConfigError, quoted } from '../errors.js'
import { type NativeLock, readBrokerConf } from '../native.js'
import { brokerConf } from './broker-conf.js'
import { checkStart, recordStart } from './recorded-start.js'
import { restoredDefaults } from './restored.js'
import { directoryDefaults } from './small-files.js'
import { mayWeaken } from './unsecured.js'

/** The directory of one broker, checked for a start. */
interface Directory {
  readonly store: StorePaths
  /** The broker's settings, with the defaults of the directory. */
  readonly conf: string
  readonly warnings: readonly string[]
}

interface Opened<T> {
  readonly opened: T
  /** To release once the stores are closed. */
  readonly logLocks: readonly NativeLock[]
}

/**
 * Checks and locks the directories of brokers with the settings `given`, and calls `open` with their complete settings.
 * `open` reports each broker that has started, because that one serves while the next may still recover or fail.
 *
 * @returns also the warnings of each directory
 */
export async function withDirectories<T>(
  given: readonly string[],
  open: (confs: string[], onStarted: (index: number) => void) => Promise<T>
): Promise<Opened<T> & { readonly warnings: readonly string[][] }> {
  const directories: Directory[] = []
  for (const text of given) directories.push(await checkDirectory(text, directories[0]))
  const confs = directories.map(({ conf }) => conf)
  const groups = confs.map(conf => readBrokerConf(conf).brokerName)
  const records: Promise<string[]>[] = []
  const record = (index: number): Promise<string[]> =>
    (records[index] ??= recordStart(directories[index]!.store, confs[index]!, groups))

  const locked = await withLogLocks(directories, async () => {
    let hasFailed = false
    try {
      return await open(confs, index => void (hasFailed || record(index)))
    } catch (error) {
      // The caller may remove the directories now, so nothing may write to them later.
      hasFailed = true
      await Promise.all(records)
      throw error
    }
  })
  const warnings = directories.map(async (directory, index) => [...directory.warnings, ...(await record(index))])
  return { ...locked, warnings: await Promise.all(warnings) }
}

async function checkDirectory(given: string, first: Directory | undefined): Promise<Directory> {
  checkSecrets(given)
  const store = locateStore({ configText: given }, readBrokerConf(given).storePathRootDir)
  const located = given + brokerConf(store.settings)
  const inherited = checkStart(store, located)
  // A group that was added after a restore has no settings of its own, and takes those of the first.
  const restored = restoredDefaults(store.root) || restoredDefaults(first?.store.root ?? store.root)
  const defaults = restored + inherited.defaults + (await directoryDefaults(readBrokerConf(located)))
  // To the broker, the setting means only that it may be weaker than its cluster.
  const conf = defaults + located + brokerConf({ allowUnsecured: mayWeaken(store.root, located) })
  checkLog(store, readBrokerConf(conf))
  return { store, conf, warnings: inherited.warnings }
}

/**
 * Rejects secrets that would be logged: warnings quote lines that are not settings, and events quote name server
 * addresses.
 */
function checkSecrets(conf: string): void {
  if (conf.includes('-----BEGIN ')) throw new ConfigError('the configuration of a broker must be settings, not PEM')
  const wrong = readBrokerConf(conf).namesrvAddrs.find(address => address.includes('@'))
  if (wrong === undefined) return
  throw new ConfigError(`the setting namesrvAddr must name servers as host:port, not ${quoted(wrong)}`)
}

async function withLogLocks<T>([first, ...others]: readonly Directory[], open: () => Promise<T>): Promise<Opened<T>> {
  if (first === undefined) return { opened: await open(), logLocks: [] }
  const { opened: inner, lock } = await withLogLock(first.store, () => withLogLocks(others, open))
  return lock === undefined ? inner : { ...inner, logLocks: [lock, ...inner.logLocks] }
}
