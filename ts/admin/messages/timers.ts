/** Lists and recalls the timer messages that wait on a broker. */
import Long from 'long'
import { InvalidArgumentError, quoted } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { RETRY_PREFIX, TIMER_TOPIC } from '../../message/topics.js'
import { RequestCode } from '../../remoting/request-code.js'
import { readMessage, readQueue } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'

/**
 * Apache's broker has timer messages only in send order, delivered ones among them. This many of the newest are read.
 */
const SCANNED_MESSAGES = 500
/** The broker's limit for one list. */
const MAX_TIMERS = 1_000

/** A timer message that is not due yet. */
export interface WaitingTimer {
  /** Its record in the broker's timer topic. */
  readonly message: MessageExt
  /** The topic that it was sent to. */
  readonly topic: string
  /** In milliseconds since the epoch. */
  readonly dueAt: number
}

/** The result of `messages.nextTimers()`. */
export interface NextTimers {
  /** By due time. */
  readonly timers: readonly WaitingTimer[]
  /** Whether a message that is due earlier may be missing. Apache's broker shows only its last 500 timer messages. */
  readonly isPartial: boolean
}

/** The options of `messages.nextTimers()`. */
export interface NextTimersOptions extends AdminCallOptions {
  /** The most messages to return, up to 1,000. @default 50 */
  readonly max?: number | undefined
  /** Only those for topics whose name contains this text, in any case. */
  readonly search?: string | undefined
}

export async function nextTimers(
  requests: AdminRequests,
  brokerName: string,
  { max = 50, search = '', ...options }: NextTimersOptions
): Promise<NextTimers> {
  if (!Number.isInteger(max) || max < 1 || max > MAX_TIMERS) {
    throw new InvalidArgumentError(`max must be a whole number from 1 to ${MAX_TIMERS}, not ${quoted(max)}`)
  }
  const { address } = await requests.broker(brokerName, options)
  const queue = new MessageQueue(TIMER_TOPIC, brokerName, 0)
  const listed = async (): Promise<NextTimers> => {
    const fields = { count: max, search }
    const next = await requests.call(address, RequestCode.LIST_TIMERS, { fields }, options)
    const timers = await Promise.all(
      next.timers.map(async ({ queueOffset, dueAt }) => {
        const message = await readMessage(requests, queue, Long.fromNumber(queueOffset), options)
        return message === undefined ? [] : [waiting(message, dueAt)]
      })
    )
    return { timers: timers.flat(), isPartial: next.isPartial }
  }
  return orIfUnsupported(listed(), async () => {
    const { timers, isPartial } = await scanNewest(requests, address, queue, options)
    const matches = timers.filter(({ topic }) => topic.toLowerCase().includes(search.toLowerCase()))
    return { timers: matches.sort((a, b) => a.dueAt - b.dueAt).slice(0, max), isPartial }
  })
}

/** A long timer is stored again periodically, and a recall is a message too. */
async function scanNewest(
  requests: AdminRequests,
  address: string,
  queue: MessageQueue,
  options: AdminCallOptions
): Promise<NextTimers> {
  const { brokerApi } = requests.instance
  const limits = requests.limits(options)
  const [min, end] = await Promise.all([
    brokerApi.minOffset(address, queue, limits),
    brokerApi.maxOffset(address, queue, limits)
  ])
  const isPartial = end.sub(min).gt(SCANNED_MESSAGES)
  const timers = new Map<string, WaitingTimer>()
  for await (const message of readQueue(requests, queue, isPartial ? end.sub(SCANNED_MESSAGES) : min, end, options)) {
    const recalled = message.getProperty('TIMER_DEL_UNIQKEY')
    const dueAt = slotOf(message)
    if (recalled !== undefined) timers.delete(recalled.slice(recalled.lastIndexOf('+') + 1))
    else if (dueAt > Date.now()) timers.set(message.msgId, waiting(message, dueAt))
  }
  return { timers: [...timers.values()], isPartial }
}

/** Whether a record is a timer message that `recallTimer()` takes. A retry is not. */
export function isRecallable(record: MessageExt): boolean {
  const isMarker = record.getProperty('TIMER_DEL_UNIQKEY') !== undefined
  return record.storedTopic === TIMER_TOPIC && !isMarker && !targetOf(record).startsWith(RETRY_PREFIX)
}

export async function recallTimer(
  requests: AdminRequests,
  record: MessageExt,
  options: AdminCallOptions
): Promise<void> {
  if (!isRecallable(record)) {
    throw new InvalidArgumentError(
      `${record.toString()} is not a timer message of a producer, so it cannot be recalled`
    )
  }
  const { brokerName, msgId } = record
  const topic = targetOf(record)
  // As in `SendMessageProcessor.java#attachRecallHandle`: the start of a slot would be taken for the end of another.
  const recallHandle = Buffer.from(`v1 ${topic} ${brokerName} ${slotOf(record) + 1} ${msgId}`).toString('base64url')
  const fields = { topic, recallHandle, bname: brokerName }
  const { address } = await requests.broker(brokerName, options)
  await requests.invoke(address, RequestCode.RECALL_MESSAGE, { fields }, options)
}

function waiting(message: MessageExt, dueAt: number): WaitingTimer {
  return { message, topic: targetOf(message), dueAt }
}

function targetOf(record: MessageExt): string {
  return record.getProperty('REAL_TOPIC') ?? ''
}

function slotOf(record: MessageExt): number {
  return Number(record.getProperty('TIMER_OUT_MS'))
}
