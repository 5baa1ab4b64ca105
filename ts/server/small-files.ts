import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { NativeBrokerConf } from '../native.js'
import { brokerConf } from './broker.js'
import { serverError } from './server-error.js'
import { isInTemporaryDirectory } from './temporary-directory.js'

/** What made the temporary directory. */
type Owner = 'server' | 'cluster'

const MIB = 2 ** 20
const APACHE = { commitLogFileBytes: 1024 * MIB, maxMessageBytes: 4 * MIB }

/** Holds the largest frame, so that `maxMessageSize` can also be raised while the broker runs. */
const SERVER_LOG_FILE_BYTES = 32 * MIB
/** Three nodes stay below 50 MiB together. */
const CLUSTER_LOG_FILE_BYTES = 12 * MIB

const OTHER_FILES = {
  mappedFileSizeConsumeQueue: 120_000,
  mappedFileSizeConsumeQueueExt: 200_000,
  maxHashSlotNum: 12_500,
  maxIndexNum: 50_000,
  mappedFileSizeTimerLog: MIB,
  // Its length is part of its format.
  timerWheelFileEnable: false
}

/**
 * The defaults of a data directory, to precede the user's settings. A new temporary one gets small files, because Apache's
 * sizes add up to 1.5 GiB, which a file system without sparse files allocates at once. They are noted in the directory, so
 * that a copy of it can be opened too.
 *
 * @throws ServerError if the note cannot be read or written
 */
export async function directoryDefaults(conf: NativeBrokerConf, owner: Owner): Promise<string> {
  const directory = conf.storePathRootDir
  const note = join(directory, 'small-files.conf')
  try {
    if (existsSync(note)) return `${await readFile(note, 'utf8')}\n\n`
    if (!isInTemporaryDirectory(directory) || existsSync(join(directory, 'commitlog'))) return ''
    const defaults = smallFiles(conf, owner)
    await mkdir(directory, { recursive: true })
    await writeFile(note, defaults.trimStart())
    return defaults
  } catch (error) {
    throw serverError(error)
  }
}

function smallFiles(conf: NativeBrokerConf, owner: Owner): string {
  const { commitLogFileBytes, maxMessageBytes, isReplicated, hasLogInRoot } = conf
  // A log must have the size of its replicas, and of its existing files.
  const isLogShared = owner === 'server' && (isReplicated || !hasLogInRoot)
  if (isLogShared || commitLogFileBytes !== APACHE.commitLogFileBytes) return brokerConf(OTHER_FILES)
  // The records of a batch share a file, and those of small messages are several times as large as the request.
  const factor = Math.max(1, Math.ceil(maxMessageBytes / APACHE.maxMessageBytes))
  const fileBytes = factor * (owner === 'server' ? SERVER_LOG_FILE_BYTES : CLUSTER_LOG_FILE_BYTES)
  return brokerConf({
    ...OTHER_FILES,
    mappedFileSizeCommitLog: Math.min(fileBytes, APACHE.commitLogFileBytes),
    // Retention never deletes the last file, so with Apache's size it spares this much: on a nearly full disk, and
    // when a test advances the clock by days.
    commitLogMinBytes: APACHE.commitLogFileBytes
  })
}
