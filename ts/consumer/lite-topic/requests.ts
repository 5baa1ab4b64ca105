import { idleTimeout } from '../../client/idle-timeout.js'
import { BrokerError, NotSupportedError, asRocketMQError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import type { RemotingCommand, RemotingRequest } from '../../remoting/types.js'
import type { GroupMember } from '../member/group-member.js'

/** Sends a request about the lite topics of a parent to one broker's master. */
export async function invokeLite(
  { instance, config }: GroupMember,
  { topic, brokerName }: Pick<MessageQueue, 'topic' | 'brokerName'>,
  request: RemotingRequest,
  timeoutMs = config.mqClientApiTimeout
): Promise<RemotingCommand> {
  const address = instance.requireMaster(brokerName)
  const response = await instance.remoting.invoke(address, request, idleTimeout(timeoutMs))
  const { code, remark } = response
  if (code === ResponseCode.SUCCESS || code === ResponseCode.POLLING_TIMEOUT) return response
  if (code !== ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
    throw new BrokerError(code, remark, address, request.code, response.extFields)
  const remedy = instance.features.latest(address)?.isProxy
    ? "the address is that of Apache's proxy, so connect to the name server behind it"
    : 'upgrade it (RocketMQ 5.5)'
  throw new NotSupportedError(`broker ${brokerName} (${address}) does not serve the lite topics of ${topic}; ${remedy}`)
}

/** Whether the broker is unavailable or busy, as opposed to refusing the request. */
export function isTransient(thrown: unknown): boolean {
  const { retryable, outage } = asRocketMQError(thrown)
  return retryable || outage
}
