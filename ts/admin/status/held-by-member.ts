/** The state of a pulled message that only its member knows, because an orderly one retries without the broker. */
import type { MessageExt } from '../../message/message-ext.js'
import type { BlockingMessages } from '../groups/blocking.js'
import { blockedText } from '../groups/blocking.js'
import type { Progress } from './types.js'

/** @param known what the broker tells of the message */
export function withBlocking(known: Progress, message: MessageExt, blocking: BlockingMessages): Progress {
  const { storedTopic, brokerName, queueId, queueOffset, orderingKey, reconsumeTimes } = message
  const inQueue = blocking.messages.filter(
    ({ queue }) => queue.topic === storedTopic && queue.brokerName === brokerName && queue.queueId === queueId
  )
  const own = inQueue.find(({ offset }) => offset.eq(queueOffset))
  if (own !== undefined) {
    const { attempts, failure } = own
    return { state: 'retrying', attempts, ...(failure && { failure }), detail: `it blocks ${blockedText(own)}` }
  }
  const ahead = inQueue.find(
    each =>
      each.offset.lt(queueOffset) &&
      (each.blocks === 'queue' || (orderingKey !== undefined && each.orderingKey === orderingKey))
  )
  if (ahead !== undefined) {
    const detail = `behind ${ahead.msgId} at offset ${ahead.offset}, which blocks ${blockedText(ahead)}`
    return { state: 'waiting', attempts: reconsumeTimes, detail }
  }
  const unlisted =
    blocking.total > blocking.messages.length ? ['its member lists only some of its failed messages'] : []
  const [doubt] = [...blocking.unknown, ...unlisted]
  if (doubt === undefined || known.state !== 'running') return known
  return { ...known, detail: [known.detail, `it may have failed: ${doubt}`].filter(Boolean).join('; ') }
}
