/** What `restore` leaves in a data directory besides the store. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { RESTORED_SETTINGS, UNFINISHED_RESTORE } from '../data-directory/files.js'
import { lastBrokerName } from '../data-directory/record.js'
import { ServerError } from '../errors.js'
import { brokerConf } from './broker-conf.js'

/**
 * The settings saved in a restored directory, which the user's settings override. A name that it was given since
 * stays, because under the backup's it would replace the original at shared name servers.
 *
 * @throws ServerError if its restore has not finished
 */
export function restoredDefaults(directory: string): string {
  if (existsSync(join(directory, UNFINISHED_RESTORE)))
    throw new ServerError(`the restore into ${directory} has not finished: let it end, or run it again`)
  const path = join(directory, RESTORED_SETTINGS)
  return existsSync(path) ? readFileSync(path, 'utf8') + brokerConf({ brokerName: lastBrokerName(directory) }) : ''
}
