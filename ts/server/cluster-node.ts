import { ConfigError } from '../errors.js'
import type { OptionsOf } from '../options.js'
import { brokerConf } from './broker.js'
import type { Position } from './node-brokers.js'
import type { SERVER_OPTIONS } from './options.js'
import { FAILOVER_DEFAULTS, FIRST_GROUP, MIN_NODES, findSelf, listenAddressOf } from './peers.js'

type Options = OptionsOf<typeof SERVER_OPTIONS>

/** Expands the option `peers`, if it is given, into the other options. @throws ConfigError */
export async function asClusterNode(options: Options): Promise<Options & { position: Position }> {
  const { peers, nameServerCredentials } = options
  if (peers.length === 0) {
    if (options.replicaGroups > 1)
      throw new ConfigError('option replicaGroups (--replica-groups) needs peers (--peers)')
    return { ...options, position: { index: 0, of: 1 } }
  }
  check(options)
  const self = await findSelf(peers, [options.advertise, options.host], options.nameServerPort)
  const defaults = {
    ...FAILOVER_DEFAULTS,
    brokerName: FIRST_GROUP,
    bindAddress: listenAddressOf(self),
    brokerIP1: self.host,
    innerClientAuthenticationCredentials: nameServerCredentials
  }
  return {
    ...options,
    position: { index: self.index, of: peers.length },
    nameServerPort: self.port,
    nameServers: peers,
    configText: brokerConf(defaults) + options.configText,
    config: { ...options.config, enableControllerMode: true, controllerAddr: peers.join(';') }
  }
}

function check({ peers, nameServers, clock, auth, tls, nameServerCredentials }: Options): void {
  if (peers.length < MIN_NODES) {
    throw new ConfigError(`option peers needs at least ${MIN_NODES} nodes, so that one may fail`)
  }
  if (nameServers.length > 0 || clock !== undefined) {
    throw new ConfigError('option peers cannot be combined with nameServers or a virtual clock')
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
