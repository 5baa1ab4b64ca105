import type { Cluster } from '../system/cluster.js'
import type { Trace } from '../trace.js'

let instances = 0

/**
 * Clients run on real time, so their intervals are short. Each has connections of its own, and every third asks for
 * compression.
 */
export function clientOptions(cluster: Cluster, trace: Trace, name: string) {
  return {
    namesrvAddr: cluster.namesrvAddr,
    clientIP: '127.0.0.1',
    instanceName: `${name}-${instances++}`,
    wireCompression: instances % 3 === 0,
    pollNameServerInterval: 300,
    heartbeatBrokerInterval: 500,
    persistConsumerOffsetInterval: 200,
    mqClientApiTimeout: 1000,
    onError: (error: Error) => trace.log(`${name} reports: ${error.message}`)
  }
}
