/** What `restore` leaves in a data directory besides the store. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ServerError } from '../errors.js'

/** A marker file that exists while a restore is incomplete. */
export const UNFINISHED_RESTORE = 'restoreUnfinished'
/** The settings of the broker that the backup was taken from. */
export const RESTORED_SETTINGS = 'restored.conf'

/** The settings saved in a restored directory, which the user's settings override. @throws ServerError if its restore has not finished */
export function restoredDefaults(directory: string): string {
  if (existsSync(join(directory, UNFINISHED_RESTORE)))
    throw new ServerError(`the restore into ${directory} has not finished: let it end, or run it again`)
  const path = join(directory, RESTORED_SETTINGS)
  return existsSync(path) ? `${readFileSync(path, 'utf8')}\n\n` : ''
}
