/** The credentials of the name server in a broker's process. */
import { randomBytes } from 'node:crypto'
import { readRecord } from '../data-directory/record.js'
import { ConfigError } from '../errors.js'
import { readSetting } from '../native.js'
import { brokerConf } from './broker-conf.js'
import { type Inheritance, NAME_SERVER_CREDENTIALS, NOTHING, originOf } from './inherited-security.js'
import { securityOf } from './security-settings.js'
import { howToWeaken, mayWeaken } from './unsecured.js'

const CREDENTIALS_OPTION = 'nameServerCredentials (ROCKETMQ_NAMESRV_ACCESS_KEY and ROCKETMQ_NAMESRV_SECRET_KEY)'

const NEWLY_CLOSED =
  'the name server now requires credentials, because the broker has users: if other brokers register here, give ' +
  `them and this server the same ${CREDENTIALS_OPTION}`

const OPENED =
  'this data comes from a server whose name server required credentials, and anybody can now change its routes: ' +
  `to close it, set ${CREDENTIALS_OPTION}`

/**
 * Closes the name server if the broker has users, or if the directory comes from a server whose name server was closed.
 * Peers have to share their credentials, so a node with peers cannot make any up.
 *
 * @throws ConfigError if it has peers, and `conf` lacks the credentials that the directory's original had
 */
export function closeNameServer(root: string, conf: string, hasPeers: boolean): Inheritance {
  if (readSetting(conf, NAME_SERVER_CREDENTIALS)) return NOTHING
  const record = readRecord(root)
  if (!hasPeers && 'authenticationEnabled' in securityOf(conf)) {
    const wasOpen = record?.security !== undefined && !(NAME_SERVER_CREDENTIALS in record.security)
    return { defaults: madeUpCredentials(conf), warnings: wasOpen ? [NEWLY_CLOSED] : [] }
  }
  if (record?.inherits?.[NAME_SERVER_CREDENTIALS] === undefined) return NOTHING
  if (mayWeaken(root, conf)) return { defaults: '', warnings: [OPENED] }
  if (!hasPeers) return { defaults: madeUpCredentials(conf), warnings: [] }
  throw new ConfigError(
    `${originOf(root, record)} whose name server required credentials: give all nodes the same ` +
      `${CREDENTIALS_OPTION}, ${howToWeaken(conf)}`
  )
}

/** Replicas sign their registrations with the credentials that they share, so those go on working. */
function madeUpCredentials(conf: string): string {
  // A random name too, so that no user has it.
  const random = { accessKey: `broker-${randomBytes(4).toString('hex')}`, secretKey: randomBytes(16).toString('hex') }
  const shared = readSetting(conf, 'innerClientAuthenticationCredentials')
  return brokerConf({ [NAME_SERVER_CREDENTIALS]: shared || JSON.stringify(random) })
}
