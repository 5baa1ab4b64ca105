import { brokerConf, readConf } from './broker.js'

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
 * Defaults for a temporary directory, to precede the settings in `configText`. Apache's sizes add up to 1.5 GiB, which a
 * file system without sparse files allocates at once.
 */
export function smallFiles(configText: string, owner: 'server' | 'cluster'): string {
  const { commitLogFileBytes, maxMessageBytes, isReplicated, hasLogInRoot } = readConf(configText)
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
