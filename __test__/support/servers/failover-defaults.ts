import { parseProperties } from '../../../ts/admin/requests/properties.js'
import { nodeSettings } from '../../../ts/native.js'

/** These say where a node is, and who its controllers are. */
const OF_ONE_NODE = new Set([
  'brokerName',
  'bindAddress',
  'brokerIP1',
  'namesrvAddr',
  'enableControllerMode',
  'controllerAddr'
])

const ofPeer = parseProperties(nodeSettings({ peers: ['127.0.0.1:1'], index: 0, join: [] }, '', ''))

/** The settings that `--peers` gives a node, for brokers that a test puts under a controller by hand. */
export const FAILOVER_DEFAULTS = Object.fromEntries(Object.entries(ofPeer).filter(([key]) => !OF_ONE_NODE.has(key)))
