import { isIPv6 } from 'node:net'
import { join, resolve } from 'node:path'
import { OWN_LOG } from '../data-directory/files.js'
import { groupDirectory, letterOf, restoredGroupCount, storedGroups } from '../data-directory/groups.js'
import { ConfigError } from '../errors.js'
import type { NativeBrokerConf } from '../native.js'

/** The distance between the ports of one group and those of the next. */
export const PORT_STRIDE = 10
const MAX_PORT = 65_535

/** This node's replica of one group. */
export interface GroupPlan {
  readonly brokerName: string
  readonly dataDir: string
  /** The settings in which it differs from the first group. */
  readonly config: Readonly<Record<string, string | number>>
}

/** The broker name of the group at `index`: `broker-a` is followed by `broker-b`, and `orders` by `orders-b`. */
export function groupName(first: string, index: number): string {
  return index === 0 ? first : `${first.replace(/-a$/, '')}-${letterOf(index)}`
}

/**
 * Plans the `wanted` replica groups of a node. `first` has the settings of the first group. Without replication, a
 * restored directory runs all of its groups, each as a single broker.
 *
 * @throws ConfigError if the node has the data of more groups, or their ports do not fit
 */
export function planGroups(first: NativeBrokerConf, wanted: number): GroupPlan[] {
  const count = first.isReplicated ? wanted : restoredGroupCount(first.storePathRootDir)
  checkNoneIsLeftOut(first, count)
  checkPorts(first, count)
  return Array.from({ length: count }, (_, index) => {
    const [brokerName, dataDir] = [groupName(first.brokerName, index), groupDirectory(first.storePathRootDir, index)]
    if (index === 0) return { brokerName, dataDir, config: {} }
    const log = resolve(first.commitLogDir)
    const isDefaultLog = log === resolve(first.storePathRootDir, OWN_LOG)
    const config = {
      ...Object.fromEntries(Object.entries(first.ports).map(([key, port]) => [key, port + index * PORT_STRIDE])),
      ...shiftedOutsideAddress(first, index * PORT_STRIDE),
      brokerName,
      storePathRootDir: dataDir,
      storePathCommitLog: isDefaultLog ? join(dataDir, OWN_LOG) : `${log}-${letterOf(index)}`
    }
    return { brokerName, dataDir, config }
  })
}

/**
 * The setting `outsideAddress` with a port that is `distance` higher. One without a port follows the listening port by
 * itself.
 */
function shiftedOutsideAddress(
  { outsideHost: host, outsidePort: port }: NativeBrokerConf,
  distance: number
): { outsideAddress?: string } {
  if (host === undefined || port === undefined) return {}
  return { outsideAddress: `${isIPv6(host) ? `[${host}]` : host}:${port + distance}` }
}

function checkNoneIsLeftOut({ storePathRootDir }: NativeBrokerConf, count: number): void {
  const last = storedGroups(storePathRootDir).at(-1) ?? 0
  if (last < count) return
  throw new ConfigError(
    `${groupDirectory(storePathRootDir, last)} has a replica of a group that would not run: start the node ` +
      `with peers and replicaGroups ${last + 1} (--replica-groups ${last + 1}), or move that directory away if its messages are not needed`
  )
}

function checkPorts({ ports, outsidePort = 0 }: NativeBrokerConf, count: number): void {
  for (const [key, port] of Object.entries({ ...ports, 'the outside port': outsidePort })) {
    if (port + (count - 1) * PORT_STRIDE <= MAX_PORT) continue
    throw new ConfigError(
      `${key} ${port} is too high for ${count} replica groups, whose ports are ${PORT_STRIDE} apart: choose a lower one`
    )
  }
}
