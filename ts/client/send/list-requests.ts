import { BrokerError, ProtocolError, type RocketMQError, asRocketMQError, isOverRate } from '../../errors.js'
import { emptyEncoder } from '../../message/batch.js'
import { nextUniqueCount, uniqueId, uniqueIdHead } from '../../message/message-id.js'
import { KEY_SEPARATOR, MessageConst, encodeProperty } from '../../message/properties.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { EntryBuffer, entryBytesAtMost } from '../../remoting/send-entries.js'
import { sendCodeOf, sendRequest } from '../../remoting/send-header.js'
import { ALL_ENTRIES, type RemotingCommand, type RequestWaiter, type Sent } from '../../remoting/types.js'
import { SOON } from '../../timers.js'
import type { AutoList, AutoLists } from './auto-lists.js'
import type { Batch } from './batch.js'
import { isListRefusal } from './list-support.js'
import type { Outcome } from './outcome.js'
import type { BrokerBatcher } from './broker-batcher.js'
import { partOf, readSendResult, resultOf } from './response.js'
import { type SendResult, sendStatusOf } from './result.js'
import type { Sender } from './sender.js'
import { Spares } from './spares.js'
import type { SendContent } from './types.js'

const spares = new Spares<EntryBuffer>()

/** Sends a batch as its automatic lists, and gives each of its entries its part of their outcomes. */
export class ListRequests implements RequestWaiter {
  readonly #sender: Sender
  readonly #batcher: BrokerBatcher
  readonly #batch: Batch
  readonly #lists: readonly AutoList[]
  readonly #addedProperties: Buffer
  /** Those that were taken back from the connection, if they had not left, because one of their sends has ended. */
  #withdrawn: Set<AutoList> | undefined

  constructor(sender: Sender, batcher: BrokerBatcher, batch: Batch, lists: AutoLists) {
    this.#sender = sender
    this.#batcher = batcher
    this.#batch = batch
    this.#lists = lists.all
    this.#addedProperties = lists.rules.addedProperties
  }

  get isEnded(): boolean {
    return this.#batch.isEnded
  }

  get hasIdleTimeout(): boolean {
    return this.#batch.hasIdleTimeout
  }

  /** Returns the token of the requests, unless RPC hooks see them. */
  submit(slab: EntryBuffer, requestMs: number): number | undefined {
    const { instance, table } = this.#sender
    if (instance.remoting.hasHooks) {
      this.#submitToHooks(slab, instance.sendAddress(this.#batch.address), requestMs)
      return undefined
    }
    let out = spares.take() ?? new EntryBuffer(slab.bytes.length)
    let end = 0
    for (const list of this.#lists) {
      if (this.#isSingle(list)) {
        const { start } = this.#batch.slotOf(list.entries[0]!)
        out = withRoom(out, end, slab.entryBytes(start))
        end += slab.copyTo(out.bytes, end, start)
        continue
      }
      const topic = table.wireTopic(list.mq.topic)
      const content = this.#contentOf(list, this.#bodyOf(list, slab))
      out = withRoom(out, end, entryBytesAtMost(topic, content))
      end = out.write(end, topic, list.mq.queueId, content, list.series)
    }
    const token = this.#batch.submitEntries(out.bytes.subarray(0, end), requestMs, this)
    spares.add(out)
    return token
  }

  /** Returns the entry of the request that has to be withdrawn for a send of this list. */
  withdraw(list: AutoList): number {
    this.#withdrawn ??= new Set()
    this.#withdrawn.add(list)
    return list.index
  }

  onSent(index: number, sent: Sent): void {
    const list = this.#lists[index]!
    if (this.#isSingle(list)) return this.#batch.onSent(list.entries[0]!, sent)
    this.#batcher.quotas.note(list.mq.topic, sent.userWaitMs, sent.topicWaitMs)
    this.#stored(list, resultOf(sent, list.mq, '', ''))
  }

  onResponse(index: number, response: RemotingCommand): void {
    const batch = this.#batch
    const list = this.#lists[index]!
    if (this.#isSingle(list)) return batch.onResponse(list.entries[0]!, response)
    const { code, remark, extFields } = response
    const sendStatus = sendStatusOf(code)
    if (sendStatus !== undefined) {
      this.#batcher.quotas.noteResponse(list.mq.topic, response)
      const result = readSendResult(extFields, sendStatus, list.mq, '')
      return result instanceof ProtocolError ? this.onFailed(index, result) : this.#stored(list, result)
    }
    const error = new BrokerError(code, remark, batch.address, sendCodeOf({ ...list.first, batch: true }), extFields)
    const { listSupport } = this.#batcher
    if (isListRefusal(error)) {
      listSupport.noteRefusal(error, list.bytes)
      return this.#repeat(list, error)
    }
    const refused = isAboutTiming(error) ? undefined : listSupport.refusedList(list.entries.length)
    for (const entry of list.entries) batch.onResponse(entry, response, refused)
  }

  onFailed(index: number, error: RocketMQError): void {
    if (index === ALL_ENTRIES) return this.#batch.onFailed(index, error)
    const list = this.#lists[index]!
    if (error.outage && this.#withdrawn?.has(list) === true) return this.#repeat(list, error)
    for (const entry of list.entries) this.#batch.onFailed(entry, error)
  }

  /** Whether it is sent as the message that it has. A topic with queues of type BatchCQ needs Java's batches. */
  #isSingle({ entries, isJavaBatch }: AutoList): boolean {
    return entries.length === 1 && !isJavaBatch && !this.#sender.instance.remoting.hasHooks
  }

  #submitToHooks(slab: EntryBuffer, to: string, timeoutMs: number): void {
    const { instance, table } = this.#sender
    const { header, template } = this.#batcher
    const lists = this.#lists
    // All are copied first, because a hook may keep its request, or send.
    const contents = lists.map(list => this.#contentOf(list, Buffer.from(this.#bodyOf(list, slab))))
    for (const [index, list] of lists.entries()) {
      const more = { series: list.series || undefined, timeoutMs }
      const request = sendRequest(header, table.wireQueue(list.mq), contents[index]!, more)
      const waiter: RequestWaiter = {
        isEnded: true,
        hasIdleTimeout: this.hasIdleTimeout,
        onResponse: (_entry, response) => this.onResponse(index, response),
        onFailed: (_entry, error) => this.onFailed(index, error)
      }
      try {
        instance.remoting.request(to, request, timeoutMs, waiter, template)
      } catch (error) {
        void SOON.then(() => this.#fail(list, asRocketMQError(error), 'notSent'))
      }
    }
  }

  /** It is valid until the next list is encoded. */
  #bodyOf({ entries }: AutoList, slab: EntryBuffer): Buffer {
    const encoder = emptyEncoder()
    for (const entry of entries) slab.appendTo(encoder, this.#batch.slotOf(entry).start, this.#addedProperties)
    return encoder.written()
  }

  #contentOf(list: AutoList, body: Buffer): SendContent {
    const { first, bornTimestampMs } = list
    const properties = this.#headerOf(list)
    const content = { ...first, flag: 0, bornTimestampMs, properties, body, bodyBytes: body.length, batch: true }
    return this.#sender.listHeaders.fit(this.#batch.address, content)
  }

  /**
   * The encoded properties of the request (`ProduceAccumulator.java#MessageAccumulation.batch`). Apache's proxy checks
   * the type of a topic against them. Only a list with an id of its own can be stored as one message.
   */
  #headerOf({ first, isJavaBatch, isLabelled, keys, bornTimestampMs }: AutoList): string {
    const { labels, orderingKey, priority } = first
    const id = isJavaBatch ? uniqueId(uniqueIdHead(bornTimestampMs), nextUniqueCount()) : undefined
    const distinctKeys = keys === '' ? [] : [...new Set(keys.split(KEY_SEPARATOR))].filter(key => key !== '')
    return (
      optional(MessageConst.UNIQ_KEY, id) +
      optional(MessageConst.WAIT, String(labels!.waitStoreMsgOK)) +
      optional(MessageConst.PRIORITY, priority?.toString()) +
      optional(MessageConst.SHARDING_KEY, orderingKey) +
      optional(MessageConst.TAGS, isLabelled ? labels!.tags : undefined) +
      optional(MessageConst.KEYS, distinctKeys.length > 0 ? distinctKeys.join(KEY_SEPARATOR) : undefined)
    )
  }

  /**
   * Gives each message its part of the result (`ProduceAccumulator.java#splitSendResults`). A topic with queues of type
   * BatchCQ stores the list as one message, so its messages share an offset id. Java then returns one result for all.
   * Here each has its own msgId and queueOffset, as a consumer sees them.
   *
   * @param result it has a msgId only if the broker returned one, as it does for BatchCQ
   */
  #stored(list: AutoList, result: SendResult): void {
    const { entries, mq } = list
    const isSplit = result.msgId === ''
    this.#batcher.listSupport.noteStoredList()
    if (list.isJavaBatch) this.#sender.table.get(mq.topic)?.noteBatch(mq, isSplit)
    if (!isSplit && !list.isLabelled) {
      const text = `topic ${mq.topic} was recreated with queues of type BatchCQ on broker ${mq.brokerName}, where no filter or query finds this message: send it again`
      return this.#fail(list, new ProtocolError(text), 'stored')
    }
    const offsetMsgIds = result.offsetMsgId.split(',')
    if (offsetMsgIds.length !== entries.length && offsetMsgIds.length !== 1) {
      const text = `broker ${mq.brokerName} returned ${offsetMsgIds.length} ids for a batch of ${entries.length} messages`
      return this.#fail(list, new ProtocolError(text), 'stored')
    }
    for (let index = 0; index < entries.length; index++) {
      const { idHead, idCount, bodyBytes } = this.#batch.slotOf(entries[index]!)
      const id = uniqueId(idHead, idCount)
      const own = partOf(result, index, id, offsetMsgIds[index] ?? result.offsetMsgId, id)
      this.#batch.onStored(entries[index]!, own, bodyBytes)
    }
  }

  #repeat({ entries }: AutoList, error: RocketMQError): void {
    for (const entry of entries) this.#batch.takeOut(entry).repeat(error)
  }

  #fail({ entries }: AutoList, error: RocketMQError, outcome: Outcome): void {
    for (const entry of entries) this.#batch.takeOut(entry).endAttemptWith(error, outcome)
  }
}

/** Whether a refusal only says when or where to try again. Single requests would add to the broker's load. */
function isAboutTiming(error: BrokerError): boolean {
  const { responseCode, refusalCause } = error
  if (responseCode === ResponseCode.SYSTEM_BUSY || responseCode === ResponseCode.GO_AWAY) return true
  return refusalCause === 'overloaded' || refusalCause === 'outOfSequence' || isOverRate(error)
}

function optional(name: string, value: string | undefined): string {
  return value === undefined ? '' : encodeProperty(name, value)
}

function withRoom(buffer: EntryBuffer, used: number, bytes: number): EntryBuffer {
  if (used + bytes <= buffer.bytes.length) return buffer
  const larger = new EntryBuffer(2 * used + bytes)
  buffer.bytes.copy(larger.bytes, 0, 0, used)
  return larger
}
