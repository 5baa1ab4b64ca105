import { type RocketMQError, asRocketMQError } from '../../../../errors.js'
import { bytesOfBody } from '../../../../message/batch.js'
import { entryBytesAtMost } from '../../../../remoting/send-entries.js'
import { sendRequest } from '../../../../remoting/send-header.js'
import { ALL_ENTRIES, type RemotingCommand, type RequestWaiter, type Sent } from '../../../../remoting/types.js'
import { SOON } from '../../../../timers.js'
import type { Transfer, TransferOutcome, Window } from '../../flow/window.js'
import { outcomeOf } from '../../model/result.js'
import { giveBack, takeBuffer } from '../slab.js'
import type { Link } from '../transport.js'
import type { ListBatch } from './batch.js'

/** From this size on, a list is worth a write of its own, which saves it two copies. */
export const OWN_WRITE_BYTES = 40 * 1024
export const MAX_SHARED_WRITE_BYTES = 250 * 1024

/** The requests of lists that leave in one write. A lone list leaves from its own memory, and several are copied. */
export class ListRequests implements RequestWaiter {
  readonly hasIdleTimeout: boolean
  readonly #link: Link
  /** By entry; undefined once one has finished. */
  readonly #lists: (ListBatch | undefined)[] = []
  readonly #address: string
  readonly #limitMs: number | undefined
  readonly #window: Window
  #bytes = 0
  #requestMs = 0
  #open = 0
  #transfer: Transfer | undefined = undefined
  #outcome: TransferOutcome = 'lost'

  constructor(link: Link, first: ListBatch) {
    this.hasIdleTimeout = first.hasBulk
    this.#link = link
    this.#address = first.address
    this.#limitMs = first.limitMs
    this.#window = link.context.instance.windows.of(first.address)
  }

  get isEnded(): boolean {
    return this.#open === 0
  }

  /** Whether a further list may share the write. */
  takes({ address, limitMs, hasBulk, bytes }: ListBatch, requestMs: number): boolean {
    if (Math.max(bytes, this.#lists[0]!.bytes) >= OWN_WRITE_BYTES || this.#bytes >= MAX_SHARED_WRITE_BYTES) return false
    if (address !== this.#address || limitMs !== this.#limitMs || hasBulk !== this.hasIdleTimeout) return false
    // The connection has one timeout for all. A list can end a send that has less time, but cannot retry it.
    return requestMs === this.#requestMs || (limitMs === undefined && !hasBulk)
  }

  /** @param list one that is closed */
  add(list: ListBatch, requestMs: number): void {
    this.#lists.push(list)
    this.#open++
    this.#bytes += list.bytes
    this.#requestMs = Math.max(this.#requestMs, requestMs)
  }

  submit(): void {
    const lists = [...this.#lists] as ListBatch[]
    const { instance } = this.#link.context
    this.#link.inFlight++
    const to = instance.sendAddress(this.#address)
    this.#transfer = this.#window.begin(this.#bytes)
    const token = instance.remoting.hasHooks ? this.#submitToHooks(lists, to) : this.#submitEntries(lists)
    for (const [entry, list] of lists.entries()) {
      list.left(this.#requestMs, () => token !== undefined && instance.remoting.withdraw(to, token, entry))
    }
  }

  onSent(entry: number, sent: Sent): void {
    if (this.#outcome !== 'overloaded') this.#outcome = 'stored'
    const list = this.#take(entry)
    list.onSent(sent)
    list.finish()
  }

  onResponse(entry: number, response: RemotingCommand): void {
    if (this.#outcome !== 'overloaded') this.#outcome = outcomeOf(response)
    this.#end(entry, list => list.onResponse(response))
  }

  onFailed(entry: number, error: RocketMQError): void {
    this.#end(entry, list => list.onFailed(error))
  }

  #end(entry: number, giveOutcome: (list: ListBatch) => void): void {
    for (const each of entry === ALL_ENTRIES ? this.#lists.keys() : [entry]) {
      if (this.#lists[each] === undefined) continue
      const list = this.#take(each)
      giveOutcome(list)
      list.finish()
    }
  }

  #take(entry: number): ListBatch {
    const list = this.#lists[entry]!
    this.#lists[entry] = undefined
    if (--this.#open > 0) return list
    this.#window.end(this.#transfer!, this.#outcome)
    this.#link.requestEnded()
    return list
  }

  #submitEntries(lists: readonly ListBatch[]): number | undefined {
    const submit = (entries: Buffer) => this.#link.submit(this.#address, entries, this.#requestMs, false, this)
    if (lists.length === 1 && !lists[0]!.isSingle) return submit(lists[0]!.asEntry())
    const topics = lists.map(({ target }) => target.wireTopic)
    const contents = lists.map(list => list.content())
    const out = takeBuffer(contents.reduce((sum, content, entry) => sum + entryBytesAtMost(topics[entry]!, content), 0))
    let end = 0
    for (const [entry, list] of lists.entries()) {
      end = out.write(end, topics[entry]!, list.target.mq.queueId, contents[entry]!, list.takeNumber())
    }
    const token = submit(out.bytes.subarray(0, end))
    giveBack(out)
    return token
  }

  #submitToHooks(lists: readonly ListBatch[], to: string): undefined {
    const { instance, table } = this.#link.context
    const { header, template } = this.#link.master
    const timeoutMs = this.#requestMs
    for (const [entry, list] of lists.entries()) {
      const content = list.content()
      // A hook may keep its request.
      const copy = content.with({ body: Buffer.from(bytesOfBody(content)) })
      const request = sendRequest(header, table.wireQueue(list.target.mq), copy, {
        series: list.takeNumber() || undefined,
        producerId: header.producerId
      })
      const waiter: RequestWaiter = {
        isEnded: true,
        hasIdleTimeout: this.hasIdleTimeout,
        onResponse: (_all, response) => this.onResponse(entry, response),
        onFailed: (_all, error) => this.onFailed(entry, error)
      }
      try {
        instance.remoting.request(to, request, timeoutMs, waiter, template)
      } catch (error) {
        void SOON.then(() => this.#end(entry, each => each.fail(asRocketMQError(error), 'notSent')))
      }
    }
    return undefined
  }
}
