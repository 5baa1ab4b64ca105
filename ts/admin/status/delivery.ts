/** Asks a broker how far a group has come with one record. */
import type { MessageFailure } from '../../message/failure.js'
import { decodeFailure } from '../../message/failure.js'
import { RequestCode } from '../../remoting/request-code.js'
import { queueOf } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'
import type { StoredCopy } from './copies.js'

/** `crates/broker-core/src/metrics/delivery_state.rs` documents the members. */
export interface Delivery {
  /** Apache's broker has only the offset: at `offsetBehind` the message may have been pulled, at `offsetPassed` popped and in flight. */
  readonly stage:
    | 'noGroup'
    | 'noOffset'
    | 'waiting'
    | 'pulled'
    | 'held'
    | 'failed'
    | 'handedBack'
    | 'passed'
    | 'offsetBehind'
    | 'offsetPassed'
  readonly redeliveries: number
  readonly visibleAt?: number
  readonly failure?: MessageFailure | undefined
}

export function readDelivery(
  requests: AdminRequests,
  group: string,
  { message, address }: StoredCopy,
  options: AdminCallOptions
): Promise<Delivery> {
  const { topic, queueId, queueOffset } = message
  const fields = { consumerGroup: group, topic, queueId, offset: queueOffset }
  const reported = requests.invoke(address, RequestCode.GET_DELIVERY_STATE, { fields }, options).then(({ body }) => {
    const state = ResponseBody.parse('the delivery state', body)
    return {
      stage: state.text('stage') as Delivery['stage'],
      ...state.numbers(['redeliveries', 'visibleAt']),
      failure: decodeFailure(state.text('failure') || undefined)
    }
  })
  return orIfUnsupported<Delivery>(reported, async () => {
    const { brokerApi } = requests.instance
    const offset = await brokerApi.queryConsumerOffset(address, group, queueOf(message), requests.limits(options))
    const stage = offset === undefined ? 'noOffset' : offset.gt(queueOffset) ? 'offsetPassed' : 'offsetBehind'
    return { stage, redeliveries: 0 }
  })
}
