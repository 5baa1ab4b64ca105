import type { Message } from '../../message/message.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { Pace } from '../pace.js'
import type { SendArguments } from '../send/arguments.js'
import { hasLiteTopic } from '../send/content.js'
import { hasJobFields } from '../send/job-fields.js'
import type { Sending } from '../send/sending.js'
import type { SendResult } from '../../client/send/result.js'
import { hasDestination, sendByKey } from './keyed-batch.js'
import { sendByLiteTopic } from './lite-list.js'
import { sendInParts } from './send-batch.js'

/** The requests of `sendBatch()`, for messages that were checked. */
export async function sendList<Body>(
  sending: Sending<Body>,
  given: readonly Message[],
  args: SendArguments,
  maxBytes: number
): Promise<SendResult[]> {
  const list = given.some(hasJobFields) ? await sending.jobFields.forBatches(given, args) : given
  if (list.some(hasLiteTopic)) return sendByLiteTopic(list, async each => (await sending.send(each, args))!)
  const pace = new Pace(args.timeoutMs ?? sending.context.config.sendMsgTimeout)
  const send = (part: readonly Message[], mq: MessageQueue | undefined): Promise<SendResult[]> =>
    sendInParts(
      part,
      maxBytes,
      pace,
      async (each, firstQueue) =>
        (await sending.send(each, {
          ...args,
          ...(mq && { mq }),
          ...(firstQueue && { chooseFirst: () => firstQueue })
        }))!
    )
  if (args.mq !== undefined || !list.some(hasDestination)) return send(list, undefined)
  const { table } = sending.context
  const { topic } = list[0]!
  return sendByKey(list, table.get(topic) ?? (await table.find(topic)), send)
}
