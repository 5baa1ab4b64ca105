/** What a store's files say about its replica group and its cluster. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { REPLICA_IDENTITY } from './files.js'
import { readRecord } from './record.js'
import { type SecuritySettings, settingsOfChecks } from './security.js'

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

/** Whether a slave or a backup has copied its log. The first of them makes a master give its log an id. */
export function wasCopied(root: string): boolean {
  return Boolean(readTable<{ logId?: string | null }>(root, 'changeLog.json').logId)
}

export function wasBackedUp(root: string): boolean {
  return Boolean(readTable<{ timeMs?: number | null }>(root, 'lastBackup.json').timeMs)
}

/** Falls back to the `.bak`, as the broker does. If both are damaged, the broker reports that when it opens the store. */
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
