/**
 * Records which dead letters were replayed out of order. An offset cannot express that, so each record is a message in the
 * topic `%REPLAY%<group>`, on the broker and in the queue id of the dead letters. The last record is the whole state. It is
 * stored after the dead letters that it lists, and the broker keeps this topic at least as long as `%DLQ%<group>`, so it
 * outlives them.
 *
 * @packageDocumentation
 */
import Long from 'long'
import { checkTopic } from '../../client/validators.js'
import { TimeoutError } from '../../errors.js'
import type { MessageExt } from '../../message/message-ext.js'
import { MessageQueue } from '../../message/message-queue.js'
import { DEAD_LETTER_PREFIX, DEFAULT_TOPIC } from '../../message/topics.js'
import { RequestCode } from '../../remoting/request-code.js'
import { subscribeQueues } from '../../route/topic-route-data.js'
import { timers } from '../../timers.js'
import type { QueueMaster } from '../requests/failover.js'
import { readMessage } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'

/** The prefix of the topics that hold replay logs. */
export const REPLAY_LOG_PREFIX = '%REPLAY%'

const POLL_MS = 20

/** The replay log of one dead-letter queue. Write to it only while holding the queue's replay lock. */
export class ReplayLog {
  readonly #requests: AdminRequests
  readonly #master: QueueMaster
  readonly #letters: MessageQueue
  readonly #queue: MessageQueue
  #exists = false

  /** @param master that of `letters` */
  constructor(requests: AdminRequests, master: QueueMaster, letters: MessageQueue) {
    this.#requests = requests
    this.#master = master
    this.#letters = letters
    const topic = REPLAY_LOG_PREFIX + letters.topic.slice(DEAD_LETTER_PREFIX.length)
    this.#queue = new MessageQueue(topic, letters.brokerName, letters.queueId)
  }

  /** The queue offsets in the last record. */
  async read(options: AdminCallOptions): Promise<number[]> {
    if (!(await this.#hasRoute(options))) return []
    const end = await this.#end(options)
    const last = end.isZero() ? undefined : await readMessage(this.#requests, this.#queue, end.sub(1), options)
    if (last === undefined) return []
    const record = ResponseBody.parse(`the last message of topic ${this.#queue.topic}`, last.body)
    const offsets = decodeBitmap(record.number('from'), record.text('bitmap'))
    if (offsets.length === 0) return []
    // Offsets start again at 0 when the dead-letter topic is deleted, and the record must not hide the new dead letters.
    const newest = await this.#letterAt(offsets.at(-1)!, options)
    return newest?.commitLogOffset.toString() === record.text('commitLogOffset') ? offsets : []
  }

  /** Creates the topic if necessary. Called before a dead letter is sent, so that a missing permission replays nothing. */
  async create(): Promise<void> {
    if (this.#exists || (await this.#hasRoute({}))) return
    const { topic, queueId } = this.#queue
    checkTopic(topic)
    const fields = {
      topic,
      defaultTopic: DEFAULT_TOPIC,
      readQueueNums: queueId + 1,
      writeQueueNums: queueId + 1,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false
    }
    await this.#master.call(address =>
      this.#requests.invoke(address, RequestCode.UPDATE_AND_CREATE_TOPIC, { fields }, {})
    )
    await this.#until('has no route', () => this.#hasRoute({}))
  }

  /** Appends a record, and waits until the next `read()` finds it. */
  async write(replayed: ReadonlySet<number>): Promise<void> {
    const offsets = [...replayed].sort((a, b) => a - b)
    const newest = await this.#letterAt(offsets.at(-1)!, {})
    // Retention has deleted all of these dead letters.
    if (newest === undefined) return
    const body = { from: offsets[0], bitmap: encodeBitmap(offsets), commitLogOffset: newest.commitLogOffset.toString() }
    const record = {
      sysFlag: 0,
      flag: 0,
      bornTimestampMs: Date.now(),
      properties: '',
      body: Buffer.from(JSON.stringify(body))
    }
    const before = await this.#end({})
    await this.#requests.instance.innerProducer.send(this.#queue.topic, record, { mq: this.#queue })
    await this.#until('does not show its new record', async () => (await this.#end({})).gt(before))
  }

  async #hasRoute(options: AdminCallOptions): Promise<boolean> {
    const { topic, key } = this.#queue
    const route = await this.#requests.instance.nameServerApi.getTopicRoute(topic, this.#requests.limits(options))
    this.#exists = route !== undefined && subscribeQueues(topic, route).some(queue => queue.key === key)
    return this.#exists
  }

  #end(options: AdminCallOptions): Promise<Long> {
    const { brokerApi } = this.#requests.instance
    return this.#master.call(
      address => brokerApi.maxOffset(address, this.#queue, this.#requests.limits(options)),
      options
    )
  }

  #letterAt(offset: number, options: AdminCallOptions): Promise<MessageExt | undefined> {
    return readMessage(this.#requests, this.#letters, Long.fromNumber(offset), options)
  }

  async #until(problem: string, isDone: () => Promise<boolean>): Promise<void> {
    const { timeoutMs } = this.#requests.limits({})
    for (const deadlineMs = timers.now() + timeoutMs; !(await isDone());) {
      if (timers.now() > deadlineMs) {
        const { topic, brokerName } = this.#queue
        throw new TimeoutError(`topic ${topic} on broker ${brokerName} ${problem} after ${timeoutMs} ms`, timeoutMs)
      }
      await new Promise<void>(resolve => timers.setTimeout(resolve, POLL_MS))
    }
  }
}

/** Bit n stands for the first offset plus n. */
function encodeBitmap(sorted: readonly number[]): string {
  const bytes = Buffer.alloc(((sorted.at(-1)! - sorted[0]!) >> 3) + 1)
  for (const offset of sorted) bytes[(offset - sorted[0]!) >> 3]! |= 1 << ((offset - sorted[0]!) & 7)
  return bytes.toString('base64')
}

function decodeBitmap(from: number, base64: string): number[] {
  const bytes = Buffer.from(base64, 'base64')
  const offsets: number[] = []
  for (let bit = 0; bit < bytes.length * 8; bit++) if (bytes[bit >> 3]! & (1 << (bit & 7))) offsets.push(from + bit)
  return offsets
}
