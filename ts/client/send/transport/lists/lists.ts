import { afterMicrotasks, timers } from '../../../../timers.js'
import { type SendContent, turnKeysOf } from '../../model/content.js'
import type { SendResult } from '../../model/result.js'
import type { SendQueue } from '../../route/send-queue.js'
import type { Entries } from '../entries.js'
import type { Attempt, Link, LinkListener, Master, SendContext, Target, Transport } from '../transport.js'
import { ListBatch, type ListHost, type ListOrder } from './batch.js'
import { ListRequests, MAX_SHARED_WRITE_BYTES, OWN_WRITE_BYTES } from './requests.js'
import { Single, type SingleHost, isOverdue } from './single.js'
import { ListSupport } from './support.js'

/** With many queues no list fills up, and the broker should work while the rest of a large burst is written. */
const MAX_DUE_BYTES = 4 * 1024 * 1024
/** A send looks at so many open lists for one that it fits. */
const MAX_CANDIDATES = 16
/** With this many requests in flight, `autoBatch` holds the lists open until one of them has ended. */
const LINGER_FROM_IN_FLIGHT = 4
/** So many lists of a broker start at the size of the last one. Further ones start small, and grow. */
const MAX_PRESIZED_LISTS = 48
const NO_SIZE = { count: 0, bytes: 0 }

/**
 * The transport for a broker that takes no shared frames. It sorts attempts into Apache's lists, which leave when they
 * are full or the tick ends. An attempt that cannot be in a list becomes an entry, so it does not force the lists to
 * leave half full.
 *
 * Apache's broker stores the requests of a connection on several threads, so each key has one request in flight.
 */
export class Lists implements Transport, ListHost, SingleHost, LinkListener {
  readonly support: ListSupport
  readonly #context: SendContext
  readonly #entries: Entries
  /** How many lists and single attempts are open, wait or are in flight. */
  #unfinished = 0
  /** The size of the larger recent lists. A list that outgrows its memory has to be copied. */
  #lastSize = NO_SIZE
  /** The lists that leave next, in that order. A list that waits for its keys joins them when its turn has come. */
  #due: ListBatch[] = []
  #dueBytes = 0
  /** The same lists by their queues, or by their topics if any queue will do. */
  readonly #candidates = new Map<SendQueue | string, ListBatch[]>()
  /** The lists that the current send has found full. They leave once it has its place, since that runs other code. */
  readonly #full: ListBatch[] = []
  /** The lists that are closed to further sends, and have not been given to the connection. */
  readonly #leaving: ListBatch[] = []
  #leavingBytes = 0
  #isSubmitting = false
  #isScheduled = false
  /** Set while the lists are held beyond their tick. */
  #linger: { readonly timer: NodeJS.Timeout; readonly maxMs: number } | undefined = undefined

  constructor(
    readonly link: Link,
    entries: Entries
  ) {
    this.support = new ListSupport(link)
    this.#context = link.context
    this.#entries = entries
    link.listener = this
  }

  get isIdle(): boolean {
    return this.#unfinished === 0
  }

  append(attempt: Attempt): void {
    const { master } = attempt
    if (attempt.content.batch) attempt.content = this.support.fitted(attempt.content)
    const takesTurn = takesTurnAt(master, attempt.target, attempt.content)
    const goesAlone = this.support.goesAlone(attempt.owner)
    if (!goesAlone && !master.sharesFrames && this.#isListed(attempt)) return this.#appendListed(attempt, takesTurn)
    if (attempt.requestMs === 0 || !(takesTurn || goesAlone)) return this.appendSingle(attempt)
    this.#unfinished++
    new Single(this, attempt).begin(takesTurn ? turnKeysOf(attempt.content) : undefined)
  }

  appendSingle(attempt: Attempt): void {
    const { queue, mq } = attempt.target
    // It must not overtake the list of its queue.
    const list = this.#candidates.get(queue)?.find(({ order }) => order === 'queue')
    if (list !== undefined) this.#submitOne(list)
    if (attempt.requestMs > 0) this.support.noteSingle(mq.topic)
    this.#entries.append(attempt)
  }

  /** The callers of the earlier requests may add to the list until the tick ends. */
  unblocked(list: ListBatch): void {
    this.#dueBytes += list.bytes
    this.#makeDue(list, list.target.queue)
  }

  finished(): void {
    this.#unfinished--
  }

  onStoredSingle(result: SendResult, wasKeyless: boolean): void {
    this.support.noteStored(result, wasKeyless)
  }

  onRequestEnded(): void {
    if (this.#linger !== undefined) this.#schedule()
  }

  /** Gives the connection all that could still wait for further attempts, also the open entries. */
  submitAll(): void {
    timers.clearTimeout(this.#linger?.timer)
    this.#linger = undefined
    for (const list of this.#due) this.#leave(list)
    this.#due = []
    this.#dueBytes = 0
    this.#candidates.clear()
    this.#submitLeaving()
  }

  /** The retry of a message that may be stored has unusual fields, and so is a request of its own. */
  #isListed(attempt: Attempt): boolean {
    const { content, unusualFields, requestMs } = attempt
    if (!content.mayCombine || content.compress || unusualFields !== undefined || requestMs === 0) return false
    return (content.sysFlag === 0 || isOverdue(this.link, attempt)) && this.support.takes(content, attempt.master)
  }

  #appendListed(attempt: Attempt, takesTurn: boolean): void {
    const { content } = attempt
    const { address, window } = attempt.master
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

  #add(attempt: Attempt, address: string): ListBatch {
    const { content, target } = attempt
    if (attempt.binding !== 'none' || content.priority !== undefined) return this.#addInOrder(attempt, address)
    const fillsOneQueue = this.#context.lists!.fillsOneQueue()
    const home = fillsOneQueue ? content.topic : target.queue
    const list = this.#addToAny(home, 'none', attempt, address)
    if (list !== undefined) return list
    return this.#makeDue(this.#begin(fillsOneQueue ? this.#nextBeside(target) : target, 'none', attempt), home)
  }

  /** A queue has one such list open, or its sends would overtake each other. */
  #addInOrder(attempt: Attempt, address: string): ListBatch {
    const { target } = attempt
    const { queue } = target
    const list = this.#addToAny(queue, 'queue', attempt, address)
    if (list !== undefined) return list
    const former = this.#candidates.get(queue)?.find(({ order }) => order === 'queue')
    if (former?.isFilling === true) this.#full.push(former)
    return this.#makeDue(this.#begin(target, 'queue', attempt), queue)
  }

  /**
   * A send joins the last list of its key until that leaves. After that it goes into a list with only such keys as that
   * request has, so it never waits for the request of another key.
   */
  #addInTurn(attempt: Attempt, address: string): ListBatch {
    const { target } = attempt
    const { queue } = target
    const { turns } = queue
    // Only a list of the caller has several keys, and that is in no automatic one.
    const key = turnKeysOf(attempt.content) as string
    const last = turns.lastOf(key)
    if (last?.holder instanceof ListBatch && this.#tryAdd(last.holder, attempt, address)) return last.holder
    if (last === undefined) {
      const free =
        this.#addToAny(queue, 'keys', attempt, address) ?? this.#makeDue(this.#begin(target, 'keys', attempt), queue)
      turns.add(free.turn!, key)
      return free
    }
    const waiting = last.next?.holder as ListBatch | undefined
    const next =
      waiting?.isBlocked === true && waiting.add(attempt, address) ? waiting : this.#begin(target, 'keys', attempt)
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

  #begin(target: Target, order: ListOrder, attempt: Attempt): ListBatch {
    const { master } = this.link
    const { maxBytes, maxKeyedBytes } = this.#context.lists!
    const { window } = master
    const ownBytes = turnKeysOf(attempt.content) === undefined ? maxBytes : maxKeyedBytes
    const windowBytes = attempt.plan.bulk !== undefined || window.isBusy ? window.bytes : Infinity
    const limit = Math.min(ownBytes, this.support.maxBytes, windowBytes)
    const expected = ++this.#unfinished > MAX_PRESIZED_LISTS ? NO_SIZE : this.#lastSize
    const list = new ListBatch(this, target, order, attempt, expected, limit)
    try {
      list.add(attempt, master.address!)
    } catch (error) {
      list.finish()
      throw error
    }
    return list
  }

  /** Lists take their own turns over the queues. By their first messages, lists of equal length could all go to one. */
  #nextBeside(target: Target): Target {
    const info = this.#context.table.get(target.mq.topic)
    return info === undefined ? target : this.#context.targetOf(info.lowestOn(info.selectOn(this.link.brokerName)))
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
    if (this.#leaving.length > 0) this.#submitLeaving()
    const { lists: settings, isClosing, backPressure } = this.#context
    const mayGrow = !isClosing && !backPressure.isFullFor(false)
    const mayLinger =
      settings!.isAutoBatch && mayGrow && this.#due.length > 0 && this.#due.every(list => list.isFilling)
    if (!mayLinger || this.link.inFlight < LINGER_FROM_IN_FLIGHT) return this.submitAll()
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
    for (const home of [list.target.queue, list.target.mq.topic]) {
      const others = this.#candidates.get(home)?.filter(each => each !== list)
      if (others !== undefined) this.#candidates.set(home, others)
    }
    this.#leave(list)
    // A write costs more than a copy of a small list. While the broker has work, several such lists share one.
    const mayWait = list.order === 'none' && list.bytes < OWN_WRITE_BYTES && !list.hasBulk && this.link.inFlight > 0
    if (mayWait && this.#leavingBytes < MAX_SHARED_WRITE_BYTES - OWN_WRITE_BYTES && !this.link.master.window.isBusy)
      this.#schedule()
    else this.#submitLeaving()
  }

  #leave(list: ListBatch): void {
    list.isFilling = false
    this.#leaving.push(list)
    this.#leavingBytes += list.bytes
  }

  /** An RPC hook or the callback of an expired send may send meanwhile, so this is a loop. */
  #submitLeaving(): void {
    if (this.#isSubmitting) return
    this.#isSubmitting = true
    // The single entries are older than any list for their queue.
    this.#entries.flush()
    while (this.#leaving.length > 0) this.#submit(this.#leaving.splice(0))
    this.#leavingBytes = 0
    this.#isSubmitting = false
  }

  #submit(lists: readonly ListBatch[]): void {
    let requests: ListRequests | undefined
    for (const list of lists) {
      const requestMs = list.close()
      const { count, bytes } = this.#lastSize
      this.#lastSize = { count: Math.max(list.count, count >> 1), bytes: Math.max(list.bytes, bytes - (bytes >> 3)) }
      if (requestMs === 0) {
        list.finish()
        continue
      }
      if (requests !== undefined && !requests.takes(list, requestMs)) {
        requests.submit()
        requests = undefined
      }
      requests ??= new ListRequests(this.link, list)
      requests.add(list, requestMs)
    }
    requests?.submit()
  }
}

/** Whether a send has to keep behind the earlier requests of its key, also from before its broker was known. */
export function takesTurnAt({ mayReorder }: Master, { queue }: Target, content: SendContent): boolean {
  const keys = turnKeysOf(content)
  return keys !== undefined && (mayReorder || queue.turns.has(keys))
}
