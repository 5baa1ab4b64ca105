/** What a caller is told about a send. */
import type { SendResult } from '../../client/send/model/result.js'
import { SendStatus } from '../../client/send/model/result.js'
import { RocketMQError } from '../../errors.js'
import { Problem, problemOf } from '../problem.js'

/** A message that is stored. */
export interface Stored {
  readonly status: 200 | 201 | 202
  readonly msgId: string
  readonly sendStatus: SendStatus
  readonly duplicate: boolean
  readonly brokerName: string
  readonly queueId: number
  readonly queueOffset: string
}

export const STORED_SCHEMA = {
  type: 'object',
  required: ['status', 'msgId', 'sendStatus', 'duplicate', 'brokerName', 'queueId', 'queueOffset'],
  additionalProperties: false,
  properties: {
    status: { enum: [200, 201, 202] },
    msgId: { type: 'string', description: 'For a duplicate, the id of the first copy.' },
    sendStatus: { enum: Object.values(SendStatus) },
    duplicate: { type: 'boolean' },
    brokerName: { type: 'string' },
    queueId: { type: 'integer' },
    queueOffset: { type: 'string', description: 'A 64-bit integer.' }
  }
}

export function storedOf({ msgId, sendStatus, duplicate = false, messageQueue, queueOffset }: SendResult): Stored {
  const { brokerName, queueId } = messageQueue
  const confirmed = duplicate ? 200 : 201
  const status = sendStatus === SendStatus.SEND_OK ? confirmed : 202
  // No queue reaches 2^53, and `Long#toString()` takes as long as a send.
  return { status, msgId, sendStatus, duplicate, brokerName, queueId, queueOffset: String(queueOffset.toNumber()) }
}

export function sendProblem(error: unknown, topic: string): Problem {
  const mayBeStored = error instanceof RocketMQError && error.mayBeStored === true
  if (!mayBeStored) return problemOf(error, `topic ${topic}`)
  const detail = `the message to topic ${topic} may have been stored; with an Idempotency-Key it is safe to send it again`
  return new Problem('outcome-unknown', detail, { cause: error })
}
