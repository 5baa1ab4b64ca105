import { ConfigError } from '../errors.js'
import { readBrokerConf } from '../native.js'
import type { OptionsOf } from '../options.js'
import { brokerConf } from './broker.js'
import type { Position } from './node-brokers.js'
import type { SERVER_OPTIONS } from './options.js'
import { FAILOVER_DEFAULTS, FIRST_GROUP, MIN_NODES, findSelf, listenAddressOf, parsePeer } from './peers.js'

type Options = OptionsOf<typeof SERVER_OPTIONS>

/** The default names of the replica groups on a cluster's first set of nodes. */
const DEFAULT_GROUP_NAME = /^broker-[a-h]$/

/** Expands the options `peers` and `join`, if they are given, into the other options. @throws ConfigError */
export async function asClusterNode(options: Options): Promise<Options & { position: Position }> {
  const { peers, join, standby, nameServerCredentials } = options
  if (standby && (join.length === 0 || peers.length > 0))
    throw new ConfigError('option standby (--standby) needs join (--join), and no peers (--peers)')
  if (peers.length === 0 && join.length === 0) {
    if (options.replicaGroups > 1)
      throw new ConfigError('option replicaGroups (--replica-groups) needs peers (--peers)')
    return { ...options, position: { index: 0, of: 1 } }
  }
  check(options)
  const isFirstSet = join.length === 0
  const controllers = isFirstSet ? peers : join
  const port = isFirstSet ? options.nameServerPort : (options.port ?? 0)
  const self = standby ? undefined : await findSelf(peers, [options.advertise, options.host], port)
  const defaults = {
    ...FAILOVER_DEFAULTS,
    brokerName: FIRST_GROUP,
    bindAddress: listenAddressOf(self ?? parsePeer(join[0]!, 0)),
    brokerIP1: self?.host,
    innerClientAuthenticationCredentials: nameServerCredentials
  }
  const configText = brokerConf(defaults) + options.configText
  if (!isFirstSet && !standby) checkOwnName(configText + brokerConf(options.config))
  return {
    ...options,
    // The index -1 keeps a standby from being the preferred master of any group.
    position: { index: self?.index ?? -1, of: peers.length || 1, isFurtherSet: !isFirstSet && !standby },
    peers: isFirstSet ? peers : [],
    nameServerPort: isFirstSet ? self!.port : options.nameServerPort,
    nameServers: controllers,
    configText,
    config: {
      ...options.config,
      ...(standby && { asyncLearner: true }),
      enableControllerMode: true,
      controllerAddr: controllers.join(';')
    }
  }
}

/** With the name of an existing replica group, the new nodes would only become additional replicas of that group. */
function checkOwnName(configText: string): void {
  if (!DEFAULT_GROUP_NAME.test(readBrokerConf(configText).brokerName)) return
  throw new ConfigError(
    'a further set of nodes needs a brokerName (--broker-name) of its own, such as set2-a; broker-a to broker-h are those of the first'
  )
}

function check({ peers, join, standby, nameServers, clock, auth, tls, nameServerCredentials }: Options): void {
  if (peers.length === 0 && !standby)
    throw new ConfigError(
      'option join (--join) needs peers (--peers) for a further set of nodes, or standby (--standby)'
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
  if (tls['tls.server.mode'] === 'enforcing' && tls['tls.enable'] !== true) {
    throw new ConfigError(
      'with TLS enforced, the peers need a CA to verify each other: set tls.nameServerCa (--name-server-ca)'
    )
  }
}
