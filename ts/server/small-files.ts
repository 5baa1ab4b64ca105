import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { makePrivateDirectory } from '../durable-files.js'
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
  // The timer wheel's file cannot be made smaller, because its length is part of its format.
  timerWheelFileEnable: false
}

/**
 * The default settings of a data directory, which the user's settings override. A new temporary directory gets small files,
 * because Apache's sizes add up to 1.5 GiB, which a file system without sparse files allocates at once. The sizes are saved
 * in the directory, so that a copy of it can be opened too.
 */
export async function directoryDefaults(conf: NativeBrokerConf): Promise<string> {
  const directory = conf.storePathRootDir
  const note = join(directory, 'small-files.conf')
  if (!existsSync(note)) {
    if (!isInTemporaryDirectory(directory) || existsSync(join(directory, 'commitlog'))) return ''
    const lines = Object.entries(smallFiles(conf)).map(([key, value]) => `${key}=${value}\n`)
    await makePrivateDirectory(directory)
    await writeFile(note, lines.join(''))
  }
  // Nothing in it outlasts a power failure. The note does not say that, because a copy may be meant to last.
  const flush = isInTemporaryDirectory(directory) ? 'flushDiskType=ASYNC_FLUSH\n' : ''
  return `${flush}${await readFile(note, 'utf8')}\n\n`
}

function smallFiles(conf: NativeBrokerConf): Record<string, number | boolean> {
  const { storePathRootDir, commitLogFileBytes, maxMessageBytes, isReplicated, hasLogInRoot } = conf
  // The log's file size must match its replicas and its existing files. The nodes of `startCluster()` all get small
  // files, because their directories are inside one temporary directory.
  const isLogShared = isTemporaryDirectory(storePathRootDir) && (isReplicated || !hasLogInRoot)
  if (isLogShared || commitLogFileBytes !== APACHE.commitLogFileBytes) return OTHER_FILES
  // The records of a batch share a file, and those of small messages are several times as large as the request.
  const factor = Math.max(1, Math.ceil(maxMessageBytes / APACHE.maxMessageBytes))
  return {
    ...OTHER_FILES,
    mappedFileSizeCommitLog: Math.min(factor * LOG_FILE_BYTES, APACHE.commitLogFileBytes),
    // Retention never deletes the last file, so with Apache's file size it keeps this much. Keep as much here, or tests
    // would lose messages on a nearly full disk, or when they advance the clock by days.
    commitLogMinBytes: APACHE.commitLogFileBytes
  }
}
