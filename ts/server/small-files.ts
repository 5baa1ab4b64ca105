import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { NativeBrokerConf } from '../native.js'
import { isInTemporaryDirectory, isTemporaryDirectory } from './temporary-directory.js'

const MIB = 2 ** 20
const APACHE = { commitLogFileBytes: 1024 * MIB, maxMessageBytes: 4 * MIB }

/**
 * Holds the largest frame, so that `maxMessageSize` can also be raised while the broker runs, and the records of the
 * largest batch.
 */
const LOG_FILE_BYTES = 32 * MIB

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
 */
export async function directoryDefaults(conf: NativeBrokerConf): Promise<string> {
  const directory = conf.storePathRootDir
  const note = join(directory, 'small-files.conf')
  if (!existsSync(note)) {
    if (!isInTemporaryDirectory(directory) || existsSync(join(directory, 'commitlog'))) return ''
    const lines = Object.entries(smallFiles(conf)).map(([key, value]) => `${key}=${value}\n`)
    await mkdir(directory, { recursive: true })
    await writeFile(note, lines.join(''))
  }
  return `${await readFile(note, 'utf8')}\n\n`
}

function smallFiles(conf: NativeBrokerConf): Record<string, number | boolean> {
  const { storePathRootDir, commitLogFileBytes, maxMessageBytes, isReplicated, hasLogInRoot } = conf
  // A log must have the size of its replicas, and of its existing files. The nodes of a cluster share a temporary directory.
  const isLogShared = isTemporaryDirectory(storePathRootDir) && (isReplicated || !hasLogInRoot)
  if (isLogShared || commitLogFileBytes !== APACHE.commitLogFileBytes) return OTHER_FILES
  // The records of a batch share a file, and those of small messages are several times as large as the request.
  const factor = Math.max(1, Math.ceil(maxMessageBytes / APACHE.maxMessageBytes))
  return {
    ...OTHER_FILES,
    mappedFileSizeCommitLog: Math.min(factor * LOG_FILE_BYTES, APACHE.commitLogFileBytes),
    // Retention never deletes the last file, so with Apache's size it spares this much: on a nearly full disk, and
    // when a test advances the clock by days.
    commitLogMinBytes: APACHE.commitLogFileBytes
  }
}
