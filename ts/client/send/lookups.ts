import { ConnectionError, TimeoutError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { isLiteHalf } from './content.js'
import type { Sender } from './sender.js'
import type { SendContent } from './types.js'

/** For the request that tells whether a broker keeps the order of a lite topic. No send waits for it. */
const BACKGROUND_TIMEOUT_MS = 3_000

/**
 * The lookup that has to succeed before a send can leave: of its topic's route, its broker's master, or what that can
 * do. Undefined if nothing is missing. Concurrent lookups of one thing share their request.
 *
 * @param mq undefined while it has no queue
 * @param judgesRetry whether it has to know if the broker keeps the order and recognizes a retry
 */
export function findMissing(
  sender: Sender,
  content: SendContent,
  mq: MessageQueue | undefined,
  judgesRetry: boolean,
  timeoutMs: () => number
): (() => Promise<unknown>) | undefined {
  const { table, instance, settings, listHeaders } = sender
  if (mq === undefined) return table.get(content.topic) === undefined ? () => table.find(content.topic) : undefined
  const address = instance.routes.masterAddress(table.brokerNameOf(mq))
  if (address === undefined) return () => table.useMaster(mq)
  const isJavaBatch = content.batch || sender.isAutoBatched(content)
  const needsFeatures = judgesRetry || isJavaBatch || content.timer || content.deduplicationIds !== undefined
  if (!needsFeatures && content.liteTopic === undefined) return undefined
  const { features } = instance
  const known = features.of(address)
  const needsVersion = known === undefined && needsFeatures
  const needsKind = known?.isOwn === undefined && content.liteTopic !== undefined
  if (needsVersion || (needsKind && isLiteHalf(content))) {
    return () => features.learnMore(address, settings.producerGroup, timeoutMs()).catch(throwAsOutage)
  }
  if (isJavaBatch && listHeaders.lacksQueueType(address, content.topic)) {
    return () => listHeaders.findQueueType(address, content.topic, timeoutMs()).catch(throwAsOutage)
  }
  // The send reports what is wrong with the connection, and the next one asks again.
  if (needsKind) features.learnMore(address, settings.producerGroup, BACKGROUND_TIMEOUT_MS).catch(() => undefined)
  return undefined
}

/** The lost request had no message in it. So the send was not attempted, and may wait for another connection. */
function throwAsOutage(error: unknown): never {
  const details = { cause: error, outage: true }
  if (error instanceof ConnectionError) throw new ConnectionError(error.message, error.address, details)
  if (!(error instanceof TimeoutError)) throw error
  throw new TimeoutError(error.message, error.timeoutMs, { ...details, address: error.address })
}
