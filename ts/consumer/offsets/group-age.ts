import type { RouteTable } from '../../client/route-table.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { BrokerError, RouteError, toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { ResponseCode } from '../../remoting/request-code.js'
import { subscribeQueues } from '../../route/topic-route-data.js'
import { timers, waitAtMost } from '../../timers.js'
import type { Pins } from './pins.js'

/** How long the masters that have responded wait for the others, before they get a note. */
const PATIENCE_MS = 500

/** What the group's age in a topic is found with. */
export interface AgeContext {
  readonly routes: RouteTable
  readonly pins: Pins
  readonly report: ErrorReporter
  /** The time at which a new group starts, in epoch milliseconds. Undefined for the time of the subscription. */
  readonly startsAtMs: number | undefined
}

/** What a master has told. A request is made once, and again if it has failed. */
class Master {
  readonly name: string
  readonly queues: readonly MessageQueue[]
  hadOffsets: Promise<boolean> | undefined
  hadNote: Promise<boolean> | undefined
  noting: Promise<void> | undefined
  error: Error | undefined

  constructor(name: string, queues: readonly MessageQueue[]) {
    this.name = name
    this.queues = queues
  }

  /** Forgets a request if it fails. */
  remember<T>(request: Promise<T>, field: 'hadOffsets' | 'hadNote' | 'noting'): Promise<T> {
    return request.catch((error: unknown) => {
      this[field] = undefined
      throw (this.error = toError(error))
    })
  }
}

/**
 * Whether a group is new to a topic, for one subscription. It is old as soon as one master has an offset, and new once
 * all have told that they have none. A master that does not respond leaves the question open.
 *
 * The others then get a **note** of the time at which the group starts, before they get any offset. So the offsets of
 * a master with a note do not make the group old, and a member that joins later starts at the same time.
 */
export class GroupAge {
  /** When this member has subscribed, in `timers.now()`. */
  readonly sinceMs = timers.now()
  /** When this member first found offsets, in `timers.now()`. */
  foundMs: number | undefined
  /** The earliest time in the notes that this member has read or written, in epoch milliseconds. */
  notedMs: number | undefined
  /** By queue key, the ends that the masters with a note had before this member's `start()` resolved. */
  readonly endsAtStart = new Map<string, number>()
  readonly #context: AgeContext
  readonly #topic: string
  readonly #masters = new Map<string, Master>()
  #isNew: boolean | undefined
  #needsNotes = false

  constructor(context: AgeContext, topic: string) {
    this.#context = context
    this.#topic = topic
  }

  /**
   * Whether the master of this queue had an offset. It has to be asked before this member stores one there.
   *
   * @throws the error of the broker, the connection or the store
   */
  hadOffsetsBeside(mq: MessageQueue): Promise<boolean> {
    return this.#hadOffsets(this.#masterOf(mq))
  }

  /** The same of the first master that responds. @throws if none does */
  async hadOffsetsAtFirst(): Promise<boolean> {
    const responses = this.#allMasters().map(master => this.#hadOffsets(master))
    return Promise.any(responses).catch(() => responses[0] ?? false)
  }

  /** Undefined if a master that may have offsets does not respond soon. */
  async isNewSoFar(mq: MessageQueue): Promise<boolean | undefined> {
    // Without notes nothing may be stored before the question is decided.
    return this.#context.pins.keepsNotesBeside(mq) ? this.#decide(PATIENCE_MS) : this.isNew()
  }

  /** @throws RouteError if a master that may have offsets does not respond */
  async isNew(): Promise<boolean> {
    const isNew = await this.#decide(undefined)
    if (isNew !== undefined) return isNew
    const silent = this.#allMasters().filter(master => master.error !== undefined && !this.#isOverdue(master))
    const text =
      `broker ${namesOf(silent)} has not told whether the group has offsets in topic ${this.#topic}, and no other ` +
      'has any, so it is unknown whether the older messages of this queue are to be read; bring that broker back, ' +
      "or set the group's offsets"
    throw new RouteError(text, { cause: silent[0]?.error, outage: true })
  }

  /** Stores the note on the master of this queue, if the group needs notes. @throws as {@link hadOffsetsBeside} */
  async noteBeside(mq: MessageQueue): Promise<void> {
    if (this.#needsNotes && this.#isNew !== false) await this.#note(this.#masterOf(mq))
  }

  isNotedBeside(mq: MessageQueue): boolean {
    return this.#masterOf(mq).noting !== undefined
  }

  /** A master may not get the group's first offsets, although the others do. */
  requireNotes(): void {
    this.#needsNotes ||= this.#masters.size > 1
  }

  /** Waits for the group's first offsets to be stored, and stores notes if that fails or takes long. */
  async noteUnlessPrompt(pinning: Promise<void>): Promise<void> {
    let isPinned = false
    await waitAtMost(PATIENCE_MS, Promise.allSettled([pinning.then(() => (isPinned = true))]))
    if (isPinned) return
    this.requireNotes()
    await this.noteAll().finally(() => pinning)
  }

  /** Stores the note on all masters that have responded, if the group needs notes. */
  async noteAll(): Promise<void> {
    if (!this.#needsNotes || this.#isNew === false) return
    const responding = [...this.#masters.values()].filter(({ hadNote }) => hadNote !== undefined)
    await Promise.all(responding.map(master => this.#note(master)))
  }

  async #decide(patienceMs: number | undefined): Promise<boolean | undefined> {
    if (this.#isNew !== undefined) return this.#isNew
    const masters = this.#allMasters()
    const withoutProof = await this.#ask(masters, patienceMs, master => this.#lookForProof(master))
    if (this.#isNew !== undefined) return this.#isNew
    // Only now, because another member may have written one while this one waited for a slow master.
    const told = await this.#ask(withoutProof, patienceMs, master => this.#hadNote(master))
    if (this.#isNew !== undefined) return this.#isNew
    const silent = masters.filter(master => !told.includes(master))
    this.#needsNotes ||= silent.length > 0 || this.notedMs !== undefined
    if (!silent.every(master => this.#isOverdue(master))) return undefined
    if (silent.length > 0 && this.foundMs === undefined) this.#reportOverdue(silent)
    return (this.#isNew = true)
  }

  /** Returns the masters that have responded. It waits for none that is overdue, and not once the group is old. */
  async #ask(
    masters: readonly Master[],
    patienceMs: number | undefined,
    request: (master: Master) => Promise<unknown>
  ): Promise<Master[]> {
    const responded: Master[] = []
    const ended = new Promise<unknown>(resolve => {
      const requests = masters.map(async master => {
        await request(master)
        responded.push(master)
        if (this.#isNew !== undefined) resolve(undefined)
      })
      // Each master keeps its error.
      void Promise.allSettled(requests)
      void Promise.allSettled(requests.filter((_, at) => !this.#isOverdue(masters[at]!))).then(resolve)
    })
    await (patienceMs === undefined ? ended : waitAtMost(patienceMs, ended))
    return [...responded]
  }

  async #lookForProof(master: Master): Promise<void> {
    try {
      if ((await this.#hadOffsets(master)) && !(await this.#hadNote(master))) this.#isNew ??= false
    } catch (error) {
      if (!isRefusal(error) || this.#isNew !== undefined) throw error
      // Waiting would not end, and reading old messages is better than skipping new ones.
      this.#isNew = false
      const question = `asking broker ${master.name} whether the group is new to ${this.#topic}`
      this.#context.report(error, `${question}; queues without an offset are read from their beginning`)
    }
  }

  #hadOffsets(master: Master): Promise<boolean> {
    const ask = async (): Promise<boolean> => {
      const hasAny = await this.#context.pins.hasAny(master.queues)
      master.error = undefined
      if (hasAny) this.foundMs ??= timers.now()
      return hasAny
    }
    return (master.hadOffsets ??= master.remember(ask(), 'hadOffsets'))
  }

  #hadNote(master: Master): Promise<boolean> {
    const ask = async (): Promise<boolean> => {
      const notedMs = await this.#context.pins.readNote(master.queues[0]!)
      if (notedMs !== undefined) this.#noted(notedMs)
      return notedMs !== undefined
    }
    return (master.hadNote ??= master.remember(ask(), 'hadNote'))
  }

  #note(master: Master): Promise<void> {
    const { pins, startsAtMs = Date.now() - (timers.now() - this.sinceMs) } = this.#context
    const write = async (): Promise<void> => {
      if ((await this.#hadOffsets(master)) || (await this.#hadNote(master))) return
      const startMs = Math.min(startsAtMs, this.notedMs ?? Infinity)
      if (await pins.writeNote(master.queues[0]!, startMs)) this.#noted(startMs)
    }
    return (master.noting ??= master.remember(write(), 'noting'))
  }

  #noted(startMs: number): void {
    this.notedMs = Math.min(startMs, this.notedMs ?? Infinity)
  }

  /** It may have been retired. */
  #isOverdue({ name }: Master): boolean {
    const absent = this.#context.routes.get(this.#topic)?.absent
    return absent?.some(({ queues, isOverdue }) => isOverdue && queues.brokerName === name) === true
  }

  #reportOverdue(masters: readonly Master[]): void {
    const text =
      `broker ${namesOf(masters)} has been away for too long to wait for, so the group starts as a new one; if it ` +
      "has offsets there, reset it to read the other brokers' older messages"
    this.#context.report(new RouteError(text, { outage: true }), `asking whether the group is new to ${this.#topic}`)
  }

  /** An application may assign a queue that is not in the known route. */
  #masterOf(mq: MessageQueue): Master {
    const name = this.#context.routes.brokerNameOf(mq)
    if (!this.#masters.has(name)) this.#allMasters()
    if (!this.#masters.has(name)) this.#masters.set(name, new Master(name, [mq]))
    return this.#masters.get(name)!
  }

  /** Those of the route, and those that have just left it. */
  #allMasters(): Master[] {
    const { routes } = this.#context
    const route = routes.get(this.#topic)
    if (route === undefined) return [...this.#masters.values()]
    const queueDatas = [...route.queueDatas, ...(route.absent ?? []).map(({ queues }) => queues)]
    const names = new Set(queueDatas.map(({ brokerName }) => brokerName))
    const unknown = [...names].filter(name => !this.#masters.has(name))
    const all = unknown.length === 0 ? [] : subscribeQueues(this.#topic, { ...route, queueDatas })
    for (const name of unknown) {
      const queues = all.filter(mq => routes.brokerNameOf(mq) === name)
      if (queues.length > 0) this.#masters.set(name, new Master(name, queues))
    }
    return [...names].flatMap(name => this.#masters.get(name) ?? [])
  }
}

/** A system error may be anything, and so may pass. */
function isRefusal(error: unknown): error is BrokerError {
  return error instanceof BrokerError && !error.retryable && error.responseCode !== ResponseCode.SYSTEM_ERROR
}

function namesOf(masters: readonly Master[]): string {
  return masters.map(({ name }) => name).join(', ')
}
