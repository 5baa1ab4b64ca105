/** Checks the options that make a node part of a cluster. What follows from them is decided in `crates/server`. */
import { ConfigError } from '../errors.js'
import type { NativeMembership } from '../native.js'
import type { OptionsOf } from '../options.js'
import type { SERVER_OPTIONS } from './options.js'
import { MIN_NODES, findSelf } from './peers.js'
import { SINGLE } from './running-node.js'

type Options = OptionsOf<typeof SERVER_OPTIONS>

/** The default names of the replica groups on a cluster's first set of nodes. */
const DEFAULT_GROUP_NAME = /^broker-[a-h]$/

/** Finds the node among its peers. In the first set, its entry has the port of its name server. @throws ConfigError */
export async function findMembership(
  options: Options
): Promise<{ membership: NativeMembership; nameServerPort: number }> {
  const { peers, join, standby, nameServerPort } = options
  if (standby && (join.length === 0 || peers.length > 0))
    throw new ConfigError('option standby (--standby) needs join (--join), and no peers (--peers)')
  if (peers.length === 0 && join.length === 0) {
    if (options.replicaGroups > 1)
      throw new ConfigError('option replicaGroups (--replica-groups) needs peers (--peers)')
    return { membership: SINGLE, nameServerPort }
  }
  check(options)
  const lists = { peers: [...peers], join: [...join] }
  if (standby) return { membership: { ...lists, index: 0 }, nameServerPort }
  const port = join.length === 0 ? nameServerPort : (options.port ?? 0)
  const self = await findSelf(peers, [options.advertise, options.host], port)
  return { membership: { ...lists, index: self.index }, nameServerPort: self.port }
}

/** With the name of an existing replica group, the new nodes would only become additional replicas of that group. */
export function checkOwnName({ peers, join }: NativeMembership, brokerName: string): void {
  const isAdditionalSet = peers.length > 0 && join.length > 0
  if (!isAdditionalSet || !DEFAULT_GROUP_NAME.test(brokerName)) return
  throw new ConfigError(
    'an additional node set needs a brokerName (--broker-name) of its own, such as set2-a; broker-a to broker-h are those of the first set'
  )
}

function check({ peers, join, standby, nameServers, clock, auth, nameServerCredentials }: Options): void {
  if (peers.length === 0 && !standby)
    throw new ConfigError(
      'option join (--join) needs peers (--peers) for an additional node set, or standby (--standby)'
    )
  if (peers.length < MIN_NODES && !standby) {
    throw new ConfigError(`option peers needs at least ${MIN_NODES} nodes, so that one may fail`)
  }
  if (nameServers.length > 0 || clock !== undefined) {
    throw new ConfigError(
      `option ${join.length > 0 ? 'join' : 'peers'} cannot be combined with nameServers or a virtual clock`
    )
  }
  if (auth['authenticationEnabled'] === true && nameServerCredentials === undefined) {
    throw new ConfigError(
      'with authentication, the peers need shared credentials: set nameServerCredentials (ROCKETMQ_NAMESRV_ACCESS_KEY and ROCKETMQ_NAMESRV_SECRET_KEY)'
    )
  }
}
