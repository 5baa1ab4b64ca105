/** What `allowUnsecured` lets a server do: listen beyond loopback without users, and give up a protection. */
import { readRecord } from '../data-directory/record.js'
import { knownSecurity } from '../data-directory/replica.js'
import type { SecuritySettings } from '../data-directory/security.js'
import { checkClosed, isLoopback } from '../exposure.js'
import { readBrokerConf, readSetting } from '../native.js'
import { securityOf } from './security-settings.js'

const FOR_SINGLE_BROKER = 'pass --secure (in a program, the option auth)'
const WITH_AUTH = 'pass --auth with an administrator in ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY'
const FOR_EXTERNAL_NAME_SERVER = `${WITH_AUTH} (in a program, the option auth)`
const FOR_REPLICA =
  'with --peers or --join, run `rocketmq-native secrets` once and give every node --secrets, which is --secure for a ' +
  `cluster; without them, ${WITH_AUTH}, and give all replicas the same innerClientAuthenticationCredentials (in a ` +
  'program, the option auth)'
const FOR_NAME_SERVER =
  'set ROCKETMQ_NAMESRV_ACCESS_KEY and ROCKETMQ_NAMESRV_SECRET_KEY for it and its brokers (`broker --secure` does that for its own)'

function isOn(conf: string, key: string): boolean {
  return readSetting(conf, key)?.toLowerCase() === 'true'
}

/** Whether the settings `conf` have `allowUnsecured`. */
export function allowsUnsecured(conf: string): boolean {
  return isOn(conf, 'allowUnsecured')
}

/** @throws ConfigError if anybody on the network could use a broker with the settings `conf` */
export function checkBrokerClosed(conf: string): void {
  checkClosed({
    name: 'the broker',
    host: readBrokerConf(conf).bindAddress,
    hasUsers: 'authenticationEnabled' in securityOf(conf),
    allowUnsecured: isOn(conf, 'allowUnsecured'),
    remedy: remedyFor(conf)
  })
}

/** Name servers of others have neither the certificate nor the credentials that `--secure` and `--secrets` bring. */
function remedyFor(conf: string): string {
  if (isOn(conf, 'enableControllerMode')) return FOR_REPLICA
  return readBrokerConf(conf).namesrvAddrs.length > 0 ? FOR_EXTERNAL_NAME_SERVER : FOR_SINGLE_BROKER
}

/**
 * Its controller has the same port and the same users.
 *
 * @param users the settings that give it users of its own; a broker's do not count, because they protect no election
 * @throws ConfigError if anybody on the network could change the routes of a name server with the settings `conf`
 */
export function checkNameServerClosed(host: string, conf: string, users: readonly string[] = []): void {
  checkClosed({
    name: 'the name server',
    host,
    hasUsers: Boolean(readSetting(conf, 'namesrvCredentials')) || users.some(key => isOn(conf, key)),
    allowUnsecured: isOn(conf, 'allowUnsecured'),
    remedy: FOR_NAME_SERVER
  })
}

/**
 * Whether a start with the settings `conf` may be protected less than the directory `root` or its cluster has been.
 *
 * A node that has been open all along needs `allowUnsecured` at every start, so there it does not show that a missing
 * flag was left out on purpose. Such a node also has to turn a protection off by its name.
 */
export function mayWeaken(root: string, conf: string): boolean {
  if (!isOn(conf, 'allowUnsecured')) return false
  if (isLoopback(readBrokerConf(conf).bindAddress)) return true
  const { inherits, security } = readRecord(root) ?? {}
  const given = securityOf(conf)
  if (isClosed(given, conf) || isClosed({ ...inherits, ...security }, conf)) return true
  const required = Object.keys({ ...inherits, ...knownSecurity(root) })
  return required.some(key => !(key in given) && readSetting(conf, key) !== null)
}

/** A node of a cluster cannot make up credentials for its name server, so it needs those too. */
function isClosed(security: SecuritySettings, conf: string): boolean {
  return (
    'authenticationEnabled' in security && ('namesrvCredentials' in security || !isOn(conf, 'enableControllerMode'))
  )
}

/** Ends the refusal of a start that {@link mayWeaken} has not let through. */
export function howToWeaken(conf: string): string {
  return isOn(conf, 'allowUnsecured')
    ? 'or turn that off by name, as with --tls-mode permissive or authenticationEnabled=false'
    : 'or open it on purpose with allowUnsecured (--allow-unsecured)'
}
