import type { MessageQueue } from '../../message/message-queue.js'
import { afterMicrotasks, timers } from '../../timers.js'
import type { Attempt } from './batch.js'
import type { BrokerBatcher } from './broker-batcher.js'
import { turnKeysOf } from './content.js'
import { ListBatch, type ListOrder } from './list-batch.js'
import { ListRequests } from './list-requests.js'
import type { SendQueue } from './send-queue.js'
import type { Sender } from './sender.js'

/** With many queues no list fills up, and the broker should work while the rest of a large burst is written. */
const MAX_DUE_BYTES = 4 * 1024 * 1024
/** A send looks at so many open lists for one that it fits. */
const MAX_CANDIDATES = 16
/** With this many requests in flight, `autoBatch` holds the lists open until one of them has ended. */
const LINGER_FROM_IN_FLIGHT = 4

/** Sorts the sends to one broker into lists, and lets those leave when they are full or the tick ends. */
export class OpenLists {
  /** How many lists are open, wait or are in flight. */
  unfinished = 0
  readonly #sender: Sender
  readonly #batcher: BrokerBatcher
  /** Those that leave next, in that order. A list that waits for its keys joins them when its turn has come. */
  #due: ListBatch[] = []
  #dueBytes = 0
  /** The same lists by their queues, or by their topics if any queue will do. */
  readonly #candidates = new Map<SendQueue | string, ListBatch[]>()
  /** Those that the current send has found full. They leave once it has its place, since that runs other code. */
  readonly #full: ListBatch[] = []
  /** Those that are closed to further sends, and have not been given to the connection. */
  readonly #leaving: ListBatch[] = []
  #isSubmitting = false
  #isScheduled = false
  /** Set while the lists are held beyond their tick. */
  #linger: { readonly timer: NodeJS.Timeout; readonly maxMs: number } | undefined = undefined

  constructor(sender: Sender, batcher: BrokerBatcher) {
    this.#sender = sender
    this.#batcher = batcher
  }

  get isEmpty(): boolean {
    return this.#due.length === 0
  }

  write(attempt: Attempt): void {
    const { content, destination } = attempt
    const { address, window } = this.#batcher.master
    const takesTurn = this.#batcher.takesTurn(destination.queue, content)
    const list = takesTurn ? this.#addInTurn(attempt, address!) : this.#add(attempt, address!)
    if (!list.isBlocked) this.#dueBytes += content.bodyBytes
    if (!list.isBlocked && !list.isFilling) this.#full.push(list)
    while (this.#full.length > 0) this.#submitOne(this.#full.shift()!)
    if (list.isBlocked) return
    // The next list of a key has to wait for this one, so only a whole window keeps the link busy.
    const windowBytes = takesTurn ? window.bytes : window.batchBytes
    const fillsWindow = (list.hasBulk || window.isBusy) && this.#dueBytes >= windowBytes
    const cannotLinger = this.#linger !== undefined && attempt.requestMs < 2 * this.#linger.maxMs
    if (fillsWindow || cannotLinger || this.#dueBytes >= MAX_DUE_BYTES) this.submitAll()
  }

  /** The earlier requests of its keys have ended. The callers of those may add to it until the tick ends. */
  unblocked(list: ListBatch): void {
    this.#dueBytes += list.bytes
    this.#makeDue(list, list.queue)
  }

  /** A single entry for this queue follows, and must not overtake its list. */
  submitBefore(queue: SendQueue): void {
    const list = this.isEmpty ? undefined : this.#candidates.get(queue)?.find(({ order }) => order === 'queue')
    if (list !== undefined) this.#submitOne(list)
  }

  /** A request to this broker has ended. */
  requestEnded(): void {
    if (this.#linger !== undefined) this.#schedule()
  }

  submitAll(): void {
    timers.clearTimeout(this.#linger?.timer)
    this.#linger = undefined
    for (const list of this.#due) this.#leave(list)
    this.#due = []
    this.#dueBytes = 0
    this.#candidates.clear()
    this.#submitLeaving()
  }

  #add(attempt: Attempt, address: string): ListBatch {
    const { content, destination } = attempt
    if (!destination.mayMove || content.priority !== undefined) return this.#addInOrder(attempt, address)
    const { fillsOneQueue } = this.#sender.lists!
    const home = fillsOneQueue ? content.topic : destination.queue
    const list = this.#addToAny(home, 'none', attempt, address)
    if (list !== undefined) return list
    return this.#makeDue(
      this.#begin(fillsOneQueue ? this.#nextQueueBeside(destination.mq!) : destination.mq!, 'none', attempt),
      home
    )
  }

  /** A queue has one such list open, or its sends would overtake each other. */
  #addInOrder(attempt: Attempt, address: string): ListBatch {
    const { queue, mq } = attempt.destination
    const list = this.#addToAny(queue, 'queue', attempt, address)
    if (list !== undefined) return list
    const former = this.#candidates.get(queue)?.find(({ order }) => order === 'queue')
    if (former?.isFilling === true) this.#full.push(former)
    return this.#makeDue(this.#begin(mq!, 'queue', attempt), queue)
  }

  /**
   * A send joins the last list of its key until that leaves. After that it goes into a list with only such keys as that
   * request has, so it never waits for the request of another key.
   */
  #addInTurn(attempt: Attempt, address: string): ListBatch {
    const { queue, mq } = attempt.destination
    const { turns } = queue
    // Only a list of the caller has several keys, and that is in no automatic one.
    const key = turnKeysOf(attempt.content) as string
    const last = turns.lastOf(key)
    if (last?.holder instanceof ListBatch && this.#tryAdd(last.holder, attempt, address)) return last.holder
    if (last === undefined) {
      const free =
        this.#addToAny(queue, 'keys', attempt, address) ?? this.#makeDue(this.#begin(mq!, 'keys', attempt), queue)
      turns.add(free.turn!, key)
      return free
    }
    const waiting = last.next?.holder as ListBatch | undefined
    const next =
      waiting?.isBlocked === true && waiting.add(attempt, address) ? waiting : this.#begin(mq!, 'keys', attempt)
    if (next !== waiting) next.block()
    last.next = next.turn
    turns.add(next.turn!, key)
    return next
  }

  #addToAny(home: SendQueue | string, order: ListOrder, attempt: Attempt, address: string): ListBatch | undefined {
    const lists = this.#candidates.get(home)
    if (lists === undefined) return undefined
    for (let index = lists.length - 1; index >= Math.max(0, lists.length - MAX_CANDIDATES); index--) {
      const list = lists[index]!
      if (list.order === order && this.#tryAdd(list, attempt, address)) return list
    }
    return undefined
  }

  #tryAdd(list: ListBatch, attempt: Attempt, address: string): boolean {
    if (!list.isFilling) return false
    if (list.add(attempt, address)) return true
    if (!list.isFilling && !list.isBlocked) this.#full.push(list)
    return false
  }

  #begin(mq: MessageQueue, order: ListOrder, attempt: Attempt): ListBatch {
    const { master, listSupport } = this.#batcher
    const { maxBytes, maxKeyedBytes } = this.#sender.lists!
    const { window } = master
    const ownBytes = turnKeysOf(attempt.content) === undefined ? maxBytes : maxKeyedBytes
    const windowBytes = attempt.plan.bulk !== undefined || window.isBusy ? window.bytes : Infinity
    const limit = Math.min(ownBytes, listSupport.maxBytes, windowBytes)
    const list = new ListBatch(this.#sender, this.#batcher, mq, order, attempt, limit)
    list.add(attempt, master.address!)
    return list
  }

  /** Lists take their own turns over the queues. By their first messages, lists of equal length could all go to one. */
  #nextQueueBeside(mq: MessageQueue): MessageQueue {
    const { table } = this.#sender
    const info = table.get(mq.topic)
    return info?.lowestOn(info.selectOn(table.brokerNameOf(mq))) ?? mq
  }

  #makeDue(list: ListBatch, home: SendQueue | string): ListBatch {
    this.#due.push(list)
    if (this.#candidates.get(home)?.push(list) === undefined) this.#candidates.set(home, [list])
    if (this.#linger === undefined) this.#schedule()
    else list.hold()
    return list
  }

  #schedule(): void {
    if (!this.#isScheduled) afterMicrotasks(this.#submitOrLinger)
    this.#isScheduled = true
  }

  readonly #submitOrLinger = (): void => {
    this.#isScheduled = false
    const { lists: settings, isClosing, backPressure } = this.#sender
    const mayGrow = !isClosing && !backPressure.isFullFor('promise')
    const mayLinger = settings!.isAutoBatch && mayGrow && !this.isEmpty && this.#due.every(list => list.isFilling)
    if (!mayLinger || this.#batcher.inFlight < LINGER_FROM_IN_FLIGHT) return this.submitAll()
    if (this.#linger !== undefined) return
    const shortestMs = this.#due.reduce((least, list) => Math.min(least, list.shortestMs), Infinity)
    const maxMs = Math.min(settings!.maxDelayMs, Math.floor(shortestMs / 2))
    for (const list of this.#due) list.hold()
    this.#linger = { timer: timers.setTimeout(() => this.submitAll(), maxMs), maxMs }
  }

  #submitOne(list: ListBatch): void {
    const index = this.#due.lastIndexOf(list)
    // Code of the application may have sent meanwhile, and made it leave.
    if (index < 0) return
    this.#due.splice(index, 1)
    this.#dueBytes = Math.max(0, this.#dueBytes - list.bytes)
    for (const home of [list.queue, list.mq.topic]) {
      const others = this.#candidates.get(home)?.filter(each => each !== list)
      if (others !== undefined) this.#candidates.set(home, others)
    }
    this.#leave(list)
    this.#submitLeaving()
  }

  #leave(list: ListBatch): void {
    list.isFilling = false
    this.#leaving.push(list)
  }

  /** An RPC hook or the callback of an expired send may send meanwhile, so this is a loop. */
  #submitLeaving(): void {
    if (this.#isSubmitting) return
    this.#isSubmitting = true
    // The single entries are older than any list for their queue.
    this.#batcher.flush()
    while (this.#leaving.length > 0) this.#submit(this.#leaving.splice(0))
    this.#isSubmitting = false
  }

  #submit(lists: readonly ListBatch[]): void {
    let requests: ListRequests | undefined
    for (const list of lists) {
      const requestMs = list.close()
      if (requestMs === 0) {
        list.finish()
        continue
      }
      if (requests !== undefined && !requests.takes(list, requestMs)) {
        this.#batcher.submitLists(requests)
        requests = undefined
      }
      requests ??= new ListRequests(this.#sender, this.#batcher, list)
      requests.add(list, requestMs)
    }
    if (requests !== undefined) this.#batcher.submitLists(requests)
  }
}
