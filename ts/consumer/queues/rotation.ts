import { Fifo } from './fifo.js'
import { IdleMap } from '../../client/idle-map.js'

/** The longest time for which a topic leaves its turns to the others because of one call. */
const MAX_REST_MS = 5_000

/** Members that take turns, in a circular list. A turn allocates nothing. */
class Ring<Member extends { next: Member }> {
  size = 0
  #last: Member | undefined

  get first(): Member | undefined {
    return this.#last?.next
  }

  /** The member gets its turn after all others. */
  add(member: Member): void {
    this.addFirst(member)
    this.#last = member
  }

  addFirst(member: Member): void {
    member.next = this.#last?.next ?? member
    this.#last ??= member
    this.#last.next = member
    this.size++
  }

  /** The first member goes to the end if it stays, and leaves otherwise. */
  endTurn(stays: boolean): void {
    const last = this.#last!
    if (stays) this.#last = last.next
    else if (--this.size === 0) this.#last = undefined
    else last.next = last.next.next
  }

  toArray(): Member[] {
    if (this.#last === undefined) return []
    const members = [this.#last.next]
    while (members.at(-1) !== this.#last) members.push(members.at(-1)!.next)
    return members
  }
}

/** What a topic takes of the workers that it shares with other topics. Times are in `timers.now()`. */
export class Load {
  /** The workers that it has now. */
  running = 0
  /** Of its last call. */
  startedMs = 0
  endedMs = 0
  workerMs = 0

  /**
   * From when on it may have another worker. A topic that has its share of the workers waits for one of its own calls
   * to end. A share of less than one worker is a share of the time, so the topic rests after each call. Only the last
   * call counts, so that a topic neither saves up while it is idle, nor pays later for having been alone.
   *
   * @param share the workers, divided by the topics that wait for one
   */
  dueMs(share: number): number {
    if (this.running >= share) return Infinity
    return Math.min(this.startedMs + this.workerMs / share, this.endedMs + MAX_REST_MS)
  }
}

class Topic extends Load {
  next: Topic = this
  readonly lanes = new Map<string, Lane>()
  /** Those of its lanes that have items. */
  readonly waiting = new Ring<Lane>()
}

/** The place of one queue in a {@link Rotation}. Items keep theirs, so that a turn needs no lookup. */
export class Lane {
  next: Lane = this
  readonly items = new Fifo<unknown>()
  readonly topic: Topic

  constructor(topic: Topic) {
    this.topic = topic
  }
}

/**
 * Work that waits for its turn. The topics take turns, the queues of a topic share its turns, and the items of a queue
 * stay in order. So a backlog delays another topic by one turn, however many queues it has.
 *
 * Equal turns would give nearly all workers to the topic with the longest calls. So if the calls are reported, a topic
 * misses its turns while it is not {@link Load.dueMs | due}, and another one is due earlier.
 */
export class Rotation<Item extends { readonly lane: Lane }> {
  readonly #topics = new IdleMap<Topic>({ keeps: ({ running, waiting }) => running > 0 || waiting.size > 0 })
  /** The topics that have items. */
  readonly #waiting = new Ring<Topic>()
  readonly #workers: number
  /** The workers that topics without items have. The others share the rest. */
  #runningElsewhere = 0
  /** When the last call ended. That is recent enough to see who is due, and saves reading the clock for each turn. */
  #nowMs = 0
  #length = 0
  /** Whether the first of the waiting topics has got the turn. */
  #isChosen = false
  #isServing = false

  /** @param workers how many calls run at a time */
  constructor(workers = Infinity) {
    this.#workers = workers
  }

  get length(): number {
    return this.#length
  }

  /** The item whose turn it is. A {@link push} does not change it. */
  get first(): Item | undefined {
    if (this.#length === 0) return undefined
    if (!this.#isChosen && this.#waiting.size > 1) this.#skipToDueTopic()
    this.#isChosen = true
    return this.#waiting.first!.waiting.first!.items.first as Item
  }

  /** Undefined if the topic has had no item for long. */
  loadOf(topic: string): Load | undefined {
    return this.#topics.get(topic)
  }

  /** The lane for the items of a queue. It belongs to this rotation alone. */
  laneOf({ topic: name, key }: { readonly topic: string; readonly key: string }): Lane {
    let topic = this.#topics.get(name)
    if (topic === undefined) this.#topics.set(name, (topic = new Topic()))
    let lane = topic.lanes.get(key)
    if (lane === undefined) topic.lanes.set(key, (lane = new Lane(topic)))
    return lane
  }

  push(item: Item): void {
    const { lane } = item
    if (lane.topic.waiting.size === 0) {
      this.#waiting.add(lane.topic)
      this.#runningElsewhere -= lane.topic.running
    }
    if (lane.items.length === 0) lane.topic.waiting.add(lane)
    lane.items.push(item)
    this.#length++
  }

  /** Puts items in front of the others of their queues. */
  putBack(items: readonly Item[]): void {
    if (items.length > 0) this.endTurn()
    for (const item of items.toReversed()) {
      const { lane } = item
      if (lane.topic.waiting.size === 0) {
        this.#waiting.addFirst(lane.topic)
        this.#runningElsewhere -= lane.topic.running
        this.#isChosen = false
      }
      if (lane.items.length === 0) lane.topic.waiting.addFirst(lane)
      lane.items.unshift(item)
      this.#length++
    }
  }

  /** Whether {@link first} has given this topic the turn, and it still has items. */
  hasTurn(topic: Load): boolean {
    return this.#isChosen && this.#waiting.first === topic
  }

  /** Removes the first item. Its topic keeps the turn until {@link passTurn}, or until it is empty. */
  takeInTurn(): void {
    const { waiting: lanes } = this.#waiting.first!
    const { items } = lanes.first!
    if (lanes.size === 1 && items.length === 1) return this.serve(true)
    this.#isServing = false
    items.shift()
    this.#length--
    if (items.length === 0) lanes.endTurn(false)
  }

  /** Lets the other queues and topics go before this one, as far as it is still first. */
  passTurn(lane: Lane): void {
    const { topic } = lane
    if (topic.waiting.first === lane) topic.waiting.endTurn(true)
    if (this.#waiting.first === topic) this.#waiting.endTurn(true)
    this.#isServing = false
    this.#isChosen = false
  }

  /**
   * Uses the first item, and removes it if it is done. Its queue keeps the turn until {@link endTurn}, or until it is
   * empty. It must have been read from {@link first}.
   */
  serve(isDone: boolean): void {
    this.#isServing = true
    if (!isDone) return
    const { items } = this.#waiting.first!.waiting.first!
    items.shift()
    this.#length--
    if (items.length === 0) this.endTurn()
  }

  /** Does nothing unless the queue whose turn it is has been served. */
  endTurn(): void {
    if (!this.#isServing) return
    this.#isServing = false
    this.#isChosen = false
    const { waiting: lanes, running } = this.#waiting.first!
    lanes.endTurn(lanes.first!.items.length > 0)
    this.#waiting.endTurn(lanes.size > 0)
    if (lanes.size === 0) this.#runningElsewhere += running
  }

  /** A call for an item of this lane keeps a worker, until {@link callEnded}. */
  callBegan({ topic }: Lane): void {
    topic.running++
    if (topic.waiting.size === 0) this.#runningElsewhere++
  }

  callEnded({ topic }: Lane, startedMs: number, nowMs: number): void {
    topic.running--
    if (topic.waiting.size === 0) this.#runningElsewhere--
    this.#charge(topic, startedMs, nowMs, 1)
  }

  /** Synchronous calls have ended. No other call could start meanwhile, so they count as having had all workers. */
  blocked({ topic }: Lane, startedMs: number, nowMs: number): void {
    this.#charge(topic, startedMs, nowMs, this.#workers)
  }

  /** Removes the first item, and ends its turn. There must be one. */
  shift(): Item {
    const item = this.first!
    this.serve(true)
    this.endTurn()
    return item
  }

  /** Removes all items, and returns them in the order of their turns, as if all topics were due. */
  clear(): Item[] {
    return Array.from({ length: this.#length }, () => {
      this.#isChosen = true
      return this.shift()
    })
  }

  /** All items, queue by queue. */
  toArray(): Item[] {
    const lanes = this.#waiting.toArray().flatMap(topic => topic.waiting.toArray())
    return lanes.flatMap(lane => lane.items.toArray() as Item[])
  }

  #charge(load: Load, startedMs: number, nowMs: number, workers: number): void {
    load.startedMs = startedMs
    load.endedMs = this.#nowMs = nowMs
    load.workerMs = (nowMs - startedMs) * workers
  }

  /** If none is due, the turn goes to the one that is due first, because no worker may be idle while items wait. */
  #skipToDueTopic(): void {
    const topics = this.#waiting
    const share = (this.#workers - this.#runningElsewhere) / topics.size
    let earliest = topics.first!
    let earliestMs = Infinity
    for (let left = topics.size; left > 0; left--) {
      const dueMs = topics.first!.dueMs(share)
      if (dueMs <= this.#nowMs) return
      if (dueMs < earliestMs) {
        earliest = topics.first!
        earliestMs = dueMs
      }
      topics.endTurn(true)
    }
    while (topics.first !== earliest) topics.endTurn(true)
  }
}
