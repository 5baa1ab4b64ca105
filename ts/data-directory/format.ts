/**
 * The format of a data directory, which says where to begin with the changelog's upgrade notes.
 *
 * Every format is Apache's with further files, and most of those appear only once their feature is used. So the files
 * prove that a release has written the directory, but not that no later one has.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { FRESH_COPY, RECORD, RESTORED_SETTINGS, STANDBY_OF, TAKE_OVER } from './files.js'

/** The newest format of which a directory has a file. */
export interface DirectoryFormat {
  readonly atLeast: number
  /** The first release that wrote this format. */
  readonly release: string
  /** The file that shows it. Absent if none does, as in a directory of Apache's broker. */
  readonly shownBy?: string
}

/** The newest first, each with files that neither an earlier release nor Apache's broker writes. */
const FORMATS = [
  {
    number: 6,
    release: '0.6.0',
    files: [RECORD, FRESH_COPY, 'damage.json', 'config/archivedTopics.json', 'config/clusterState.json']
  },
  {
    number: 5,
    release: '0.5.0',
    files: ['checksums.json', 'stateFiles.json', 'config/quotas.json', RESTORED_SETTINGS, STANDBY_OF, TAKE_OVER]
  },
  {
    number: 4,
    release: '0.4.0',
    files: [
      'clusterIdentity',
      'small-files.conf',
      'config/changeLog.json',
      'config/liteTopics.jsonl',
      'config/schedules.json',
      'config/topicCutoffs.json',
      'deduplication/manifest.json'
    ]
  },
  {
    number: 3,
    release: '0.3.0',
    files: ['config/users.json', 'config/queueLocks.json', 'namesrv/controller/log', 'security/credentials.json']
  },
  { number: 2, release: '0.2.0', files: ['config/updatedSettings.json'] },
  { number: 1, release: '0.1.0', files: ['config/deletedTopics.json'] }
]

/** It changes nothing in the directory. */
export function formatOf(root: string): DirectoryFormat {
  for (const { number, release, files } of FORMATS) {
    const shownBy = files.find(file => existsSync(join(root, file)))
    if (shownBy !== undefined) return { atLeast: number, release, shownBy }
  }
  return { atLeast: 1, release: '0.1.0' }
}
