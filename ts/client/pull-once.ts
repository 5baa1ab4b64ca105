import type { InvokeOptions, PullRequest, PulledBatch } from '../remoting/types.js'
import { abortable } from '../abort-listeners.js'
import type { Remoting } from './remoting.js'

/** One pull as a promise. @throws the errors of `RemotingClient.pull`, and AbortedError */
export function pullOnce(
  remoting: Remoting,
  address: string,
  extFields: PullRequest['extFields'],
  { timeoutMs, signal }: InvokeOptions,
  roomBytes?: number
): Promise<PulledBatch> {
  const pulled = new Promise<PulledBatch>((onPulled, onFailed) =>
    remoting.pull({ address, extFields, timeoutMs, roomBytes }, { onPulled, onFailed })
  )
  return abortable(`pull from ${address}`, pulled, signal)
}
