/** What a store's files say about its replica group and its cluster. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { settingsOfChecks } from '../native.js'
import { REPLICA_IDENTITY } from './files.js'
import { readRecord } from './record.js'
import type { SecuritySettings } from './security.js'

/** `ClusterCopy` in `meta/cluster.rs`. */
interface ClusterState {
  readonly checks?: string
  readonly origin?: { readonly group?: string }
}

/**
 * The settings of a store's last start, and what it knows its cluster to demand. That is more if it was down while the
 * cluster was secured, and has been kept out since.
 */
export function knownSecurity(root: string): SecuritySettings {
  const { checks = '' } = readTable<ClusterState>(root, 'clusterState.json')
  return { ...readRecord(root)?.security, ...settingsOfChecks(checks) }
}

/** Whether it has ever run under a controller, or as a slave. */
export function hasFollowed(root: string): boolean {
  const { origin } = readTable<ClusterState>(root, 'clusterState.json')
  return existsSync(join(root, REPLICA_IDENTITY)) || Boolean(origin?.group)
}

/** Whether a slave has copied its log. Release 0.6.0 did not record that. */
export function hasHadSlave(root: string): boolean {
  return readTable<{ hasHadSlave?: boolean }>(root, 'changeLog.json').hasHadSlave === true
}

/**
 * Falls back to the `.bak`, as the broker does. If both are damaged, the broker reports that when it opens the store.
 */
function readTable<Table extends object>(root: string, name: string): Partial<Table> {
  for (const file of [name, `${name}.bak`]) {
    try {
      return { ...(JSON.parse(readFileSync(join(root, 'config', file), 'utf8')) as Table) }
    } catch {
      continue
    }
  }
  return {}
}
