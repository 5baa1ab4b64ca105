import type { RemotingClient } from '../remoting/remoting-client.js'

/** What clients need of a {@link RemotingClient}; tests substitute their own. */
export type Remoting = Pick<
  RemotingClient,
  | 'invoke'
  | 'invokeOneway'
  | 'withdraw'
  | 'request'
  | 'hasHooks'
  | 'isForeign'
  | 'sendTemplate'
  | 'flushSoon'
  | 'send'
  | 'sendOneway'
  | 'pull'
  | 'setRequestHandler'
  | 'setCloseHandler'
  | 'setHealthHandler'
  | 'setFaultHandler'
  | 'setTunnelEntries'
  | 'setBrokerNames'
  | 'leave'
  | 'disconnect'
  | 'close'
>
