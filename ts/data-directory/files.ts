/** The files in a store's directory that say what it is. */

/** See `record.ts`. */
export const RECORD = 'directory.json'
/** Where the commit log is, unless a setting names another place. */
export const OWN_LOG = 'commitlog'
/** In a log outside its data directory: the folder with its lock, and with the path of that directory. */
export const LOG_OWNER = '.owner'
/** In the directory's own log: a marker file that says that a broker has run with another log since. */
export const SUPERSEDED = 'superseded'
/** The file in which the addon keeps a replica's identity in its group. */
export const REPLICA_IDENTITY = 'brokerIdentity'
/** The file that the addon keeps while a replica copies its master's log from the start. */
export const FRESH_COPY = 'freshCopy.json'
/** A marker file that exists while a restore is incomplete. */
export const UNFINISHED_RESTORE = 'restoreUnfinished'
/** The settings of the broker that the backup was taken from. */
export const RESTORED_SETTINGS = 'restored.conf'
/** The folder in which `broker --secure` keeps what it generates. */
export const SECURITY = 'security'
/** The files in that folder that a backup has. `backup/source.rs` has the same names. */
export const GENERATED_KEYS = ['credentials.json', 'server.key', 'server.pem']
/** The name servers of the cluster that a standby copies. */
export const STANDBY_OF = 'standbyOf'
/** The file that the addon writes when a standby takes over. */
export const TAKE_OVER = 'takeOver.json'
