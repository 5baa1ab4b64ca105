/** The files in a store's directory that say what it is. */

/** See `record.ts`. */
export const RECORD = 'directory.json'
/** Where the commit log is, unless a setting names another place. */
export const OWN_LOG = 'commitlog'
/** A marker file that exists while a restore is incomplete. */
export const UNFINISHED_RESTORE = 'restoreUnfinished'
/** The settings of the broker that the backup was taken from. */
export const RESTORED_SETTINGS = 'restored.conf'
/** The name servers of the cluster that a standby copies. */
export const STANDBY_OF = 'standbyOf'
/** The file that the addon writes when a standby takes over. */
export const TAKE_OVER = 'takeOver.json'
