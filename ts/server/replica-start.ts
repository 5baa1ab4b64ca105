/**
 * A replica must not lose its protection with a forgotten flag. The broker keeps one out that checks less than its
 * cluster, but only once it knows that cluster's checks, and only while it is started as a slave or under a controller.
 * Nor can it close the name server beside it.
 */
import { type Role, readRecord } from '../data-directory/record.js'
import { hasFollowed, hasHadSlave, knownSecurity } from '../data-directory/replica.js'
import { ConfigError } from '../errors.js'
import { readBrokerConf, readSetting } from '../native.js'
import { allowsUnsecured, findLack, securityOf } from './inherited-security.js'

/** The role that the settings `conf` give a broker. */
export function roleOf(conf: string): Role {
  const { isReplica, isReplicated } = readBrokerConf(conf)
  if (isReplica || readSetting(conf, 'brokerRole')?.toUpperCase() === 'SYNC_MASTER') return 'replica'
  return isReplicated ? 'asyncMaster' : 'single'
}

/** @throws ConfigError if a replica with the settings `conf` would check less than it or its cluster has so far */
export function checkLastStart(root: string, conf: string): void {
  if (allowsUnsecured(conf)) return
  const record = readRecord(root)
  // One that still follows is left to run, because its broker keeps it out and tells `ready` and `doctor` why.
  const before = readBrokerConf(conf).isReplica ? (record?.security ?? {}) : knownSecurity(root)
  if (Object.keys(before).length === 0) return
  // 0.6.0 records no role.
  const lastRole = record?.role ?? (hasFollowed(root) ? 'replica' : 'asyncMaster')
  const roles = new Set([lastRole, roleOf(conf)])
  const isReplica = roles.has('replica') || (roles.has('asyncMaster') && hasHadSlave(root))
  const lack = isReplica ? findLack(before, securityOf(conf)) : undefined
  if (lack !== undefined) throw new ConfigError(`the node in ${root} has required ${lack.names} so far: ${lack.remedy}`)
}
