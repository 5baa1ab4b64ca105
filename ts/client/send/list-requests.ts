import { BrokerError, ProtocolError, type RocketMQError, asRocketMQError } from '../../errors.js'
import { emptyEncoder } from '../../message/batch.js'
import { Message, putUnchecked } from '../../message/message.js'
import { uniqueId } from '../../message/message-id.js'
import { KEY_SEPARATOR, MessageConst } from '../../message/properties.js'
import { RequestCode, ResponseCode } from '../../remoting/request-code.js'
import { EntryBuffer, entryBytesAtMost } from '../../remoting/send-entries.js'
import { sendRequest } from '../../remoting/send-header.js'
import { ALL_ENTRIES, type RemotingCommand, type RequestWaiter, type Sent } from '../../remoting/types.js'
import { SOON } from '../../timers.js'
import type { AutoList } from './auto-lists.js'
import type { Batch } from './batch.js'
import { contentOfList, listFor } from './content.js'
import type { Outcome } from './outcome.js'
import type { Outlet } from './outlet.js'
import { partOf, readSendResult, resultOf } from './response.js'
import { type SendResult, sendStatusOf } from './result.js'
import type { Sender } from './sender.js'
import { Spares } from './spares.js'
import type { SendContent } from './types.js'

const spares = new Spares<EntryBuffer>()

/** Sends a batch as the lists of `autoBatch`, and gives each of its entries its part of their outcomes. */
export class ListRequests implements RequestWaiter {
  readonly #sender: Sender
  readonly #outlet: Outlet
  readonly #batch: Batch
  readonly #lists: readonly AutoList[]
  /** The unique id of each list. */
  readonly #ids: string[] = []

  constructor(sender: Sender, outlet: Outlet, batch: Batch, lists: readonly AutoList[]) {
    this.#sender = sender
    this.#outlet = outlet
    this.#batch = batch
    this.#lists = lists
  }

  get isEnded(): boolean {
    return this.#batch.isEnded
  }

  get isPatient(): boolean {
    return this.#batch.isPatient
  }

  submit(slab: EntryBuffer, requestMs: number): void {
    const { instance, table } = this.#sender
    const to = instance.sendAddress(this.#batch.address)
    if (instance.remoting.hasHooks) return this.#submitToHooks(slab, to, requestMs)
    let out = spares.take() ?? new EntryBuffer(slab.bytes.length)
    let end = 0
    for (const [index, list] of this.#lists.entries()) {
      const topic = table.wireTopic(list.mq.topic)
      const content = this.#contentOf(index, list, this.#bodyOf(list, slab))
      out = withRoom(out, end, entryBytesAtMost(topic, content))
      end = out.write(end, topic, list.mq.queueId, content, list.series)
    }
    try {
      instance.remoting.send(to, this.#outlet.template, out.bytes.subarray(0, end), requestMs, false, this)
    } catch (error) {
      // The connections were closed while the lists were open.
      void SOON.then(() => this.onFailed(ALL_ENTRIES, asRocketMQError(error)))
    }
    spares.add(out)
  }

  onSent(index: number, sent: Sent): void {
    const list = this.#lists[index]!
    this.#outlet.quotas.note(list.mq.topic, sent.userWaitMs, sent.topicWaitMs)
    this.#stored(list, resultOf(sent, list.mq, '', this.#ids[index]!))
  }

  onResponse(index: number, response: RemotingCommand): void {
    const batch = this.#batch
    const list = this.#lists[index]!
    const { code, remark, extFields } = response
    const sendStatus = sendStatusOf(code)
    if (sendStatus !== undefined) {
      this.#outlet.quotas.noteResponse(list.mq.topic, response)
      const result = readSendResult(extFields, sendStatus, list.mq, '')
      return result instanceof ProtocolError ? this.onFailed(index, result) : this.#stored(list, result)
    }
    if (code !== ResponseCode.MESSAGE_ILLEGAL || list.entries.length === 1) {
      for (const entry of list.entries) batch.onResponse(entry, response)
      return
    }
    // A broker refuses a whole list for one invalid message. The others must not fail with it.
    const error = new BrokerError(code, remark, batch.address, RequestCode.SEND_BATCH_MESSAGE, extFields)
    for (const entry of list.entries) batch.takeOut(entry).repeatAlone(error)
  }

  onFailed(index: number, error: RocketMQError): void {
    if (index === ALL_ENTRIES) return this.#batch.onFailed(index, error)
    for (const entry of this.#lists[index]!.entries) this.#batch.onFailed(entry, error)
  }

  #submitToHooks(slab: EntryBuffer, to: string, timeoutMs: number): void {
    const { instance, table } = this.#sender
    const { header, template } = this.#outlet
    const lists = this.#lists
    // All are copied first, because a hook may keep its request, or send.
    const contents = lists.map((list, index) => this.#contentOf(index, list, Buffer.from(this.#bodyOf(list, slab))))
    for (const [index, list] of lists.entries()) {
      const more = { series: list.series || undefined, timeoutMs }
      const request = sendRequest(header, table.wireQueue(list.mq), contents[index]!, more)
      const waiter: RequestWaiter = {
        isEnded: true,
        isPatient: this.isPatient,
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
    for (const entry of entries) slab.appendTo(encoder, this.#batch.slotOf(entry).start)
    return encoder.written()
  }

  /** `ProduceAccumulator.java#MessageAccumulation.batch`. */
  #contentOf(index: number, { first, isLabelled, keys }: AutoList, body: Buffer): SendContent {
    const { instance, settings } = this.#sender
    const { topic, priority, labels, bornTimestampMs } = first
    const outer = new Message({ topic, body, priority, waitStoreMsgOK: labels!.waitStoreMsgOK })
    const distinctKeys = [...new Set(keys.split(KEY_SEPARATOR))].filter(key => key !== '')
    if (first.orderingKey !== undefined) putUnchecked(outer, MessageConst.SHARDING_KEY, first.orderingKey)
    if (isLabelled && labels!.tags !== undefined) putUnchecked(outer, MessageConst.TAGS, labels!.tags)
    if (distinctKeys.length > 0) putUnchecked(outer, MessageConst.KEYS, distinctKeys.join(KEY_SEPARATOR))
    const content = contentOfList(outer, settings, '', first.deduplicationIds)
    this.#ids[index] = uniqueId(content.idHead, content.idCount)
    return listFor(instance.features.of(this.#batch.address), { ...content, bornTimestampMs })
  }

  /**
   * Gives each message its part of the result (`ProduceAccumulator.java#splitSendResults`). A topic with queues of type
   * BatchCQ stores the list as one message, so its messages share an offset id. Java then returns one result for all;
   * here
   * each has its own msgId and queueOffset, as a consumer sees them.
   *
   * @param result it has a msgId only if the broker returned one, as it does for BatchCQ
   */
  #stored(list: AutoList, result: SendResult): void {
    const { entries, mq } = list
    const offsetMsgIds = result.msgId === '' ? result.offsetMsgId.split(',') : undefined
    this.#sender.table.get(mq.topic)?.noteBatch(mq, offsetMsgIds !== undefined)
    if (offsetMsgIds === undefined && !list.isLabelled) {
      const text = `topic ${mq.topic} was recreated with queues of type BatchCQ on broker ${mq.brokerName}, where no filter or query finds this message: send it again`
      return this.#fail(list, new ProtocolError(text), 'stored')
    }
    if (offsetMsgIds !== undefined && offsetMsgIds.length !== entries.length) {
      const text = `broker ${mq.brokerName} returned ${offsetMsgIds.length} ids for a batch of ${entries.length} messages`
      return this.#fail(list, new ProtocolError(text), 'stored')
    }
    for (let index = 0; index < entries.length; index++) {
      const { idHead, idCount, bodyBytes } = this.#batch.slotOf(entries[index]!)
      const own = partOf(result, index, uniqueId(idHead, idCount), offsetMsgIds?.[index] ?? result.offsetMsgId)
      this.#batch.onStored(entries[index]!, own, bodyBytes)
    }
  }

  #fail({ entries }: AutoList, error: RocketMQError, outcome: Outcome): void {
    for (const entry of entries) this.#batch.takeOut(entry).endAttemptWith(error, outcome)
  }
}

function withRoom(buffer: EntryBuffer, used: number, bytes: number): EntryBuffer {
  if (used + bytes <= buffer.bytes.length) return buffer
  const larger = new EntryBuffer(2 * used + bytes)
  buffer.bytes.copy(larger.bytes, 0, 0, used)
  return larger
}
