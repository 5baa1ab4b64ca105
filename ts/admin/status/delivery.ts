/** Asks a broker how far a group has come with one record. */
import type { MessageFailure } from '../../message/failure.js'
import { decodeFailure } from '../../message/failure.js'
import type { DeliveryStage } from '../../remoting/bodies.js'
import { RequestCode } from '../../remoting/request-code.js'
import { queueOf } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'
import type { StoredCopy } from './copies.js'

/** A broker's `DeliveryState`, or what its offsets say. */
export interface Delivery {
  /** Apache's broker has only the offset: at `offsetBehind` the message may have been pulled, at `offsetPassed` popped and in flight. */
  readonly stage: DeliveryStage | 'offsetBehind' | 'offsetPassed'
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
  const reported = requests
    .call(address, RequestCode.GET_DELIVERY_STATE, { fields }, options)
    .then(({ stage, redeliveries, visibleAt = 0, failure }) => ({
      stage,
      redeliveries,
      visibleAt,
      failure: decodeFailure(failure)
    }))
  return orIfUnsupported<Delivery>(reported, async () => {
    const { brokerApi } = requests.instance
    const offset = await brokerApi.queryConsumerOffset(address, group, queueOf(message), requests.limits(options))
    const stage = offset === undefined ? 'noOffset' : offset.gt(queueOffset) ? 'offsetPassed' : 'offsetBehind'
    return { stage, redeliveries: 0 }
  })
}
