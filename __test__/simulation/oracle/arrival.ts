import type { MessageExt } from '../../../ts/index.js'
import type { SentMessage } from '../model/message.js'
import type { Model } from '../model/model.js'
import type { Entry } from '../model/topic.js'
import { Violation } from './violation.js'

/** Identifies a message that a consumer or the audit got, and checks that it may be there. */
export function checkBody(model: Model, bytes: Buffer): SentMessage {
  const body = bytes.toString()
  const message = model.messages.get(Number.parseInt(body))
  if (message?.body !== body) throw new Violation('intact', `nobody sent ${JSON.stringify(body.slice(0, 40))}`)
  if (message.fate === 'cancelled') throw new Violation('cancelled', `${message} arrived`)
  if (message.earliestIn > 0) throw new Violation('early', `${message} arrived ${message.earliestIn} ms early`)
  return message
}

export function checkArrival(model: Model, received: MessageExt): Entry {
  return {
    message: checkBody(model, received.body),
    msgId: received.msgId,
    brokerName: received.brokerName,
    queueId: received.queueId,
    offset: received.queueOffset.toNumber(),
    storedAt: received.storeTimestamp
  }
}
