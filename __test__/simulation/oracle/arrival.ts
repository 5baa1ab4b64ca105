import type { MessageExt } from '../../../ts/index.js'
import { idOfBody } from '../model/body.js'
import type { SentMessage } from '../model/message.js'
import type { Model } from '../model/model.js'
import type { Entry } from '../model/topic.js'
import { Violation } from './violation.js'

/** Identifies a message that a consumer or the audit got, and checks that it may be there. */
export function checkBody(model: Model, bytes: Buffer): SentMessage {
  const message = model.messages.get(idOfBody(bytes))
  if (!message?.bytes.equals(bytes))
    throw new Violation('intact', `nobody sent ${JSON.stringify(bytes.toString('utf8', 0, 40))}`)
  if (message.fate === 'cancelled') throw new Violation('cancelled', `${message} arrived`)
  if (message.isReportedUnstored) throw new Violation('unstored', `${message} arrived after: ${message.failure}`)
  if (message.earliestIn > 0) throw new Violation('early', `${message} arrived ${message.earliestIn} ms early`)
  return message
}

export function checkArrival(model: Model, received: MessageExt): Entry {
  const message = checkBody(model, received.body)
  const [id, hooked] = [received.properties.get('id'), received.properties.get('hooked')]
  if (id !== undefined && id !== `${message.id}`)
    throw new Violation('intact', `message ${id} has the body of ${message}`)
  if (hooked !== (message.isHooked ? id : undefined)) {
    throw new Violation('observed', `${message} arrived with the property hooked=${hooked}`)
  }
  return {
    message,
    msgId: received.msgId,
    brokerName: received.brokerName,
    queueId: received.queueId,
    offset: received.queueOffset.toNumber(),
    storedAt: received.storeTimestamp
  }
}
