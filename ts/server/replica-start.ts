/**
 * A replica must not lose its protection because of a forgotten flag. A broker with weaker security settings than its
 * cluster refuses to serve, but only once it knows the cluster's settings, and only if it is started as a slave or
 * under a controller. Nor can the broker close the name server beside it. So the start itself is refused here.
 */
import { type Role, readRecord } from '../data-directory/record.js'
import { hasFollowed, hasHadSlave, knownSecurity } from '../data-directory/replica.js'
import { ConfigError } from '../errors.js'
import { readBrokerConf, readSetting } from '../native.js'
import { findLack } from './inherited-security.js'
import { mayWeaken } from './unsecured.js'

/** The role that the settings `conf` give a broker. */
export function roleOf(conf: string): Role {
  const { isReplica, isReplicated } = readBrokerConf(conf)
  if (isReplica || readSetting(conf, 'brokerRole')?.toUpperCase() === 'SYNC_MASTER') return 'replica'
  return isReplicated ? 'asyncMaster' : 'single'
}

/** @throws ConfigError if `conf` has weaker security settings than the replica or its cluster has had so far */
export function checkLastStart(root: string, conf: string): void {
  if (mayWeaken(root, conf)) return
  const record = readRecord(root)
  // One that still follows is left to run, because its broker keeps it out and tells `ready` and `doctor` why.
  const before = readBrokerConf(conf).isReplica ? (record?.security ?? {}) : knownSecurity(root)
  if (Object.keys(before).length === 0) return
  // 0.6.0 records no role.
  const lastRole = record?.role ?? (hasFollowed(root) ? 'replica' : 'asyncMaster')
  const roles = new Set([lastRole, roleOf(conf)])
  const isReplica = roles.has('replica') || (roles.has('asyncMaster') && hasHadSlave(root))
  const lack = isReplica ? findLack(before, conf) : undefined
  if (lack !== undefined) throw new ConfigError(`the node in ${root} has required ${lack.names} so far: ${lack.remedy}`)
}
