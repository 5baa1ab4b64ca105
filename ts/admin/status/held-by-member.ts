/** The state of a pulled message that only its member knows, because an orderly one retries without the broker. */
import type { MessageExt } from '../../message/message-ext.js'
import type { BlockingMessages } from '../groups/blocking.js'
import { blockedText } from '../groups/blocking.js'
import type { Progress } from './types.js'

/** @param known the state that the broker reports */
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
  if (known.state !== 'running') return known
  const withDetail = (detail: string): Progress => ({
    ...known,
    detail: [known.detail, detail].filter(Boolean).join('; ')
  })
  const unlisted =
    blocking.total > blocking.messages.length ? ['its member lists only some of its failed messages'] : []
  const [doubt] = [...blocking.unknown, ...unlisted]
  if (doubt !== undefined) return withDetail(`it may have failed: ${doubt}`)
  // The messages of other keys pass a stuck one, but the committed offset does not.
  const stuck = inQueue.find(({ offset }) => offset.lt(queueOffset))
  return stuck === undefined ? known : withDetail(`it may be done: its group's offset waits at ${stuck.offset}`)
}
