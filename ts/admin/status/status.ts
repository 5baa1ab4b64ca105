import { InvalidArgumentError, NotSupportedError, hasCause, quoted, toError } from '../../errors.js'
import { grouped } from '../../format.js'
import { MessageExt } from '../../message/message-ext.js'
import { KEY_SEPARATOR } from '../../message/properties.js'
import { deadLetterTopicOf, popRetryTopics, retryTopicOf } from '../../message/topics.js'
import type { FindByKeyOptions } from '../messages/by-key.js'
import { REPLAY_OF, letterName } from '../messages/message-content.js'
import { queueOf } from '../requests/read-queue.js'
import type { AdminCallOptions, AdminRequests, BrokerAt } from '../requests/requests.js'
import { unlessRefused } from '../requests/requests.js'
import type { CopyQuery, StoredCopy } from './copies.js'
import { findCopies, newestOf, storedIn } from './copies.js'
import { GroupView } from './group-view.js'
import { liteGroupsOf } from './lite.js'
import type { MessageStatus, Progress } from './types.js'

/** Selects the messages of `status()`. */
export type MessageLookup =
  /** A `msgId` or an `offsetMsgId`. */
  | { readonly id: string }
  /** One of their `keys`. */
  | { readonly key: string }
  /** A message that `Admin` has read, or one of its retries or dead letters. */
  | { readonly message: MessageExt }

/** The options of `status()`. */
export interface StatusOptions extends AdminCallOptions {
  /** Only this group. @default all groups of the topic */
  readonly group?: string | undefined
  /** Only the newest this many of the messages with a key. @default all, or an error if there are more than 1,000 */
  readonly max?: number | undefined
}

/** The calls of `Admin` that find messages. */
export interface StatusSources {
  groups(topic: string, options: AdminCallOptions): Promise<string[]>
  find(topic: string, id: string, options: AdminCallOptions): Promise<MessageExt | undefined>
  findByKey(topic: string, key: string, options: FindByKeyOptions): Promise<MessageExt[]>
  read(topic: string, options: AdminCallOptions & { readonly begin: number }): AsyncIterable<MessageExt>
}

/** No index has the id that a replay came from, so one without a key is searched among this many messages after its dead letter. */
const REPLAY_SEARCH_MESSAGES = 10_000
/** A replay is first looked for among this many of the newest with its key, which any broker returns at once. */
const REPLAYS_BY_KEY = 64
/** A lookup by key without `max` fails beyond this many messages, because its result cannot say that it is cut. */
const MAX_WITHOUT_LIMIT = 1_000
/** Each message takes several requests for each group, and a broker refuses more than its lanes can hold. */
const MESSAGES_AT_ONCE = 32

/** One call of `status()`. */
export class StatusQuery {
  readonly #requests: AdminRequests
  readonly #sources: StatusSources
  readonly #topic: string
  readonly #group: string | undefined
  readonly #max: number | undefined
  readonly #options: AdminCallOptions
  readonly #views = new Map<string, Promise<GroupView>>()
  #masters: readonly BrokerAt[] = []

  constructor(requests: AdminRequests, sources: StatusSources, topic: string, { group, max, signal }: StatusOptions) {
    this.#requests = requests
    this.#sources = sources
    this.#topic = topic
    this.#group = group
    this.#max = max
    this.#options = { signal }
  }

  async run(lookup: MessageLookup): Promise<MessageStatus[]> {
    checkLookup(lookup)
    this.#masters = await this.#requests.mastersOf(this.#topic, this.#options)
    const groups = this.#group === undefined ? await this.#sources.groups(this.#topic, this.#options) : [this.#group]
    const found = [...(await this.#resolve(lookup, groups))]
    const statuses: MessageStatus[] = []
    while (found.length > 0) {
      const some = found.splice(0, MESSAGES_AT_ONCE).map(([msgId, stored]) => this.#statusOf(msgId, stored, groups))
      statuses.push(...(await Promise.all(some)).flat())
    }
    return statuses
  }

  /** The ids that may match, oldest first, each with its message if that is in the topic. */
  async #resolve(lookup: MessageLookup, groups: readonly string[]): Promise<Map<string, MessageExt | undefined>> {
    const { key, id, message } = lookup as { key?: string; id?: string; message?: MessageExt }
    if (key === undefined) {
      const record = message ?? (await this.#find(id!))
      return record === undefined ? new Map([[id!, undefined]]) : this.#byId([record])
    }
    const max = this.#max ?? MAX_WITHOUT_LIMIT + 1
    // In the order in which a message moves, so that none is missed. Dead letters may outlive their originals.
    const delayed = await this.#delayed({ key, max })
    const stored = await this.#sources.findByKey(this.#topic, key, { ...this.#options, max })
    const copies = await Promise.all(groups.map(group => this.#copiesIn(group, key, max)))
    const found = this.#byId([...stored, ...[...delayed, ...copies.flat()].map(copy => copy.message)])
    if (this.#max === undefined && found.size > MAX_WITHOUT_LIMIT) {
      throw new InvalidArgumentError(
        `topic ${this.#topic} has more than ${grouped(MAX_WITHOUT_LIMIT)} messages with the key ${quoted(key)}: set max to get the newest, or look up each message of readByKey()`
      )
    }
    return new Map([...found].slice(-max))
  }

  #byId(records: readonly MessageExt[]): Map<string, MessageExt | undefined> {
    const found = new Map<string, MessageExt | undefined>()
    for (const record of records.toSorted((a, b) => a.bornTimestamp - b.bornTimestamp)) {
      found.set(record.msgId, found.get(record.msgId) ?? (record.topic === this.#topic ? record : undefined))
    }
    return found
  }

  /** A group that cannot be read adds none, and is `unknown` in the result. A list that would be cut is an error. */
  async #copiesIn(group: string, key: string, max: number): Promise<StoredCopy[]> {
    const view = await unlessRefused(this.#view(group))
    if (view === undefined) return []
    return view.copies(key, max).catch(async (error: unknown) => {
      if (error instanceof NotSupportedError) throw error
      return (await unlessRefused(Promise.reject(error))) ?? []
    })
  }

  async #statusOf(msgId: string, known: MessageExt | undefined, groups: readonly string[]): Promise<MessageStatus[]> {
    // Before the topic, or a message that becomes due in between would be in neither.
    const delay = known === undefined ? delayOf(await this.#delayed({ msgId })) : undefined
    const stored = known ?? (await this.#find(msgId))
    if (stored === undefined && delay !== undefined)
      return groups.length === 0 ? [{ msgId, ...delay }] : groups.map(group => ({ msgId, group, ...delay }))
    const lite = stored && this.#group === undefined ? await liteGroupsOf(this.#requests, stored, this.#options) : []
    const all = [...new Set([...groups, ...lite])]
    if (all.length === 0) return stored === undefined ? [] : [{ msgId, state: 'waiting', attempts: 0 }]
    const statuses = await Promise.all(
      all.map(async group => {
        const progress = await this.#progressIn(group, msgId, stored).catch((error: unknown): Progress => {
          // One group, such as one that the caller may not see, must not hide the others.
          if (this.#group !== undefined || this.#options.signal?.aborted === true) throw error
          return { state: 'unknown', attempts: 0, detail: toError(error).message }
        })
        return progress === undefined ? [] : [{ msgId, group, ...progress }]
      })
    )
    return statuses.flat()
  }

  /** @param earlier the ids that this one has replayed */
  async #progressIn(
    group: string,
    msgId: string,
    stored: MessageExt | undefined,
    earlier: readonly string[] = []
  ): Promise<Progress | undefined> {
    const view = await this.#view(group)
    const address = stored && (await this.#requests.masterAddress(queueOf(stored), this.#options))
    const followed = await view.statusOf(msgId, stored && { message: stored, address: address! })
    if (followed === undefined) return undefined
    const { progress, record, isReplayed, isLetterGone } = followed
    if (!isReplayed && !isLetterGone) return progress
    const ids = [...earlier, msgId]
    const replay = await this.#findReplay(view, record, ids)
    const later =
      replay && (await this.#progressIn(group, replay.msgId, replay.topic === this.#topic ? replay : undefined, ids))
    if (later === undefined)
      return isReplayed ? { ...progress, detail: 'replayed since, as a message that was not found' } : progress
    const { attempts, failure } = progress
    return { ...(failure && { failure }), replayedAs: replay!.msgId, ...later, attempts: attempts + later.attempts }
  }

  /**
   * The first replay of the group's dead letter, in the topic or in the group's retry topic.
   *
   * @param record the dead letter, or the record before it
   */
  async #findReplay(view: GroupView, record: MessageExt, known: readonly string[]): Promise<MessageExt | undefined> {
    const letter = letterName(deadLetterTopicOf(view.group), record.msgId)
    const begin = record.storeTimestamp
    const isReplay = (each: MessageExt): boolean =>
      each.getProperty(REPLAY_OF) === letter && each.storeTimestamp >= begin && !known.includes(each.msgId)
    const key = record.keys?.split(KEY_SEPARATOR).find(each => each !== '')
    if (key !== undefined) {
      const resent = await this.#sources.findByKey(this.#topic, key, { ...this.#options, begin, max: REPLAYS_BY_KEY })
      const found = [...resent, ...(await view.copies(key, REPLAYS_BY_KEY)).map(copy => copy.message)].find(isReplay)
      if (found !== undefined) return found
    }
    const search = async (topic: string): Promise<MessageExt | undefined> => {
      let left = REPLAY_SEARCH_MESSAGES
      for await (const each of this.#sources.read(topic, { ...this.#options, begin })) {
        if (isReplay(each)) return each
        if (--left === 0) break
      }
      return undefined
    }
    // Brokers move a replay for a priority topic on to a POP retry topic.
    for (const topic of [retryTopicOf(view.group), popRetryTopics(view.group, this.#topic)[0]!, this.#topic]) {
      const found = await unlessRefused(search(topic))
      if (found !== undefined) return found
    }
    return undefined
  }

  async #find(id: string): Promise<MessageExt | undefined> {
    try {
      return await this.#sources.find(this.#topic, id, this.#options)
    } catch (error) {
      if (hasCause(error, 'noMessage')) return undefined
      throw error
    }
  }

  async #delayed(by: CopyQuery['by']): Promise<StoredCopy[]> {
    return storedIn(await findCopies(this.#requests, this.#masters, { topic: this.#topic, by }, this.#options))
  }

  #view(group: string): Promise<GroupView> {
    const view =
      this.#views.get(group) ?? GroupView.open(this.#requests, group, this.#topic, this.#masters, this.#options)
    this.#views.set(group, view)
    return view
  }
}

/** The state of a message that is not in its topic, from its delayed records. A recall is such a record too. */
function delayOf(records: readonly StoredCopy[]): Progress | undefined {
  if (records.some(({ message }) => message.getProperty('TIMER_DEL_UNIQKEY') !== undefined))
    return { state: 'recalled', attempts: 0 }
  const pending = newestOf(records)?.pending
  return pending && { state: 'scheduled', attempts: 0, ...(pending.dueAt && { nextAttemptAt: pending.dueAt }) }
}

function checkLookup(lookup: MessageLookup): void {
  const given = Object.entries(lookup ?? {}).filter(([, value]) => value !== undefined)
  const [name, value] = given.length === 1 ? given[0]! : []
  const isText = (name === 'id' || name === 'key') && typeof value === 'string' && value !== ''
  if (isText || (name === 'message' && value instanceof MessageExt)) return
  throw new InvalidArgumentError(`status() needs one of { id }, { key } and { message }, not ${quoted(lookup)}`)
}
