/** The gateway inside `broker`, whose connections share the process's file descriptors with the store. */
import type { ConnectionOptions } from '../http/options.js'
import type { GatewayFlags, ServedGateway } from './gateway.js'
import { serveGateway } from './gateway.js'
import type { Terminal } from './terminal.js'

/** Starts the gateway of a broker. */
export function serveBrokerGateway(
  terminal: Terminal,
  flags: GatewayFlags,
  connection: ConnectionOptions,
  warn: (text: string) => void
): Promise<ServedGateway> {
  const spare = spareDescriptors()
  const { gatewayMaxConnections = spare } = flags
  if (gatewayMaxConnections > spare) {
    warn(
      `with more than ${spare} connections, the gateway may take file descriptors that are kept for the store; ` +
        'run `rocketmq-native gateway` as a process of its own instead'
    )
  }
  return serveGateway(terminal, { ...flags, gatewayMaxConnections }, connection, warn)
}

/**
 * A quarter of the descriptors that are kept for the store (`crates/env/src/open_files.rs`). Unlike the broker's own
 * connections, those of Node.js get such a descriptor when no other is free.
 */
function spareDescriptors(): number {
  // Its type is only `object`. Windows has no limits, and elsewhere one may be "unlimited".
  const { userLimits } = process.report.getReport() as { userLimits?: { open_files?: { soft: number | string } } }
  const limit = Number(userLimits?.open_files?.soft) || Infinity
  return Math.min(Math.floor(limit / 16), 256)
}
