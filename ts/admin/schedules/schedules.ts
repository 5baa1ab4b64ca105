import { InvalidArgumentError, NotSupportedError, RouteError, excerpt, quoted } from '../../errors.js'
import { compareText } from '../../message/message-queue.js'
import type { AnyTopic, ByTopic } from '../../message/typed-topic.js'
import { nameOf } from '../../message/typed-topic.js'
import type { ScheduleDefinition, ScheduleView, Schedules } from '../../remoting/bodies.js'
import { RequestCode } from '../../remoting/request-code.js'
import { TopicPublishInfo } from '../../route/topic-publish-info.js'
import type { TopicRouteData } from '../../route/topic-route-data.js'
import type { AdminCallOptions, AdminRequests, BrokerAt, RequestParts, Sent } from '../requests/requests.js'
import { orIfUnsupported } from '../requests/requests.js'
import { isRegistered, requireAll } from '../requests/roster.js'
import { findConfig } from '../topics/broker-topics.js'
import type { Schedule, ScheduleInfo, ScheduleSettings, TopicScheduleSettings } from './schedule-settings.js'
import { decodeInfo, decodeMessage, encodeSettings } from './schedule-settings.js'

/** Options of a call about schedules. */
export interface ScheduleCallOptions extends AdminCallOptions {
  /** Each cluster has its own schedules. @default the only cluster */
  readonly cluster?: string | undefined
}

type Query = typeof RequestCode.GET_SCHEDULE | typeof RequestCode.LIST_SCHEDULES

/** What one broker knows of a schedule. Every broker has an entry, which names the one that fires it. */
interface Entry {
  readonly broker: BrokerAt
  readonly info: ScheduleInfo
  readonly body: ScheduleView
}

/** The masters that support schedules, and their entries, both sorted by broker name. */
interface Survey {
  readonly brokers: readonly BrokerAt[]
  readonly entries: readonly Entry[]
}

/**
 * Recurring messages, which the broker sends once for each due time; `admin.schedules`.
 *
 * ```ts
 * const message = { topic: 'Jobs', tags: 'report', body: '{}' }
 * await admin.schedules.set('daily-report', { cron: '0 6 * * *', timeZone: 'Europe/Berlin', message })
 * ```
 *
 * Every call rejects with NotSupportedError on Apache's brokers, and with RouteError while a broker of the cluster has no master.
 */
export class ScheduleAdmin {
  readonly #requests: AdminRequests

  constructor(requests: AdminRequests) {
    this.#requests = requests
  }

  /**
   * Creates or changes a schedule. Any number of processes may call it at each start: while the timing is the same, no due time
   * shifts, repeats or is skipped. A new timing counts from now. A paused schedule stays paused. A missing topic is created if a
   * send would create it.
   *
   * @param name 1 to 127 letters, digits, `-`, `_`, `.` or `:`
   * @throws InvalidArgumentError for an unknown field or an invalid message
   * @throws BrokerError for an invalid name, expression or time zone, a missing topic, or above a limit
   * @throws NotSupportedError if the topic or lite topic is not on the broker that fires it, or that broker lacks
   *   `waitFor`
   * @throws RouteError while the broker that fires it is down, or for a `liteTopic` of a missing topic if there are
   *   several brokers
   */
  async set<Topic extends AnyTopic = AnyTopic>(
    name: string,
    settings: ScheduleSettings | ByTopic<Topic, ScheduleSettings, TopicScheduleSettings<Topic>>,
    options: ScheduleCallOptions = {}
  ): Promise<Schedule> {
    // `encodeSettings()` handles a topic's definition.
    const definition = encodeSettings(settings as ScheduleSettings)
    const topic = nameOf(settings.message.topic)
    const put = async (broker: BrokerAt, firesOn: string, keepBroker = false): Promise<void> => {
      const body: Sent<ScheduleDefinition> = { ...definition, firesOn }
      const request = { fields: { name, topic, keepBroker }, body }
      await this.#requests.invokeMaster(broker, RequestCode.SET_SCHEDULE, request, options)
    }
    const { brokers, entries } = await this.#find(name, options)
    const route = await this.#requests.instance.nameServerApi.getTopicRoute(topic, this.#requests.limits(options))
    const { liteTopic } = settings.message
    // The broker that creates a parent cannot know on which broker producers will then look for the lite topic.
    if (liteTopic !== undefined && route === undefined && brokers.length > 1) {
      throw new RouteError(
        `schedule ${name} cannot be set: topic ${topic} does not exist, so lite topic ${liteTopic} has no broker yet; create the topic first`,
        { reason: 'notFound' }
      )
    }
    const existing = entries.find(isFiring) ?? entries[0]
    // A lite topic moves when a broker is added or away. That must not fail the call that every process makes at its
    // start.
    const before = existing && decodeMessage(existing.body)
    const isSameLiteTopic = before?.topic === topic && before.liteTopic === liteTopic
    const newLiteTopic = isSameLiteTopic ? undefined : liteTopic
    const having = route && brokersHaving(topic, newLiteTopic, route)
    const destination = liteTopic === undefined ? `topic ${topic}` : `lite topic ${liteTopic} of ${topic}`
    let firesOn = existing?.info.brokerName
    if (firesOn === undefined) {
      // The first broker keeps the first proposal, so callers that race agree.
      await put(brokers[0]!, this.#propose(destination, having, brokers), true)
      firesOn = (await this.#read(name, brokers[0]!, options)).info.brokerName
    }
    const owner = brokers.find(({ brokerName }) => brokerName === firesOn)
    if (owner === undefined) throw new RouteError(`schedule ${name} cannot be set: ${brokerIsDown(firesOn)}`)
    // A new topic enters its route broker by broker, also when a caller that races with this one has just created it.
    const isRouteBehind = async (): Promise<boolean> =>
      newLiteTopic === undefined &&
      !route?.brokerDatas.some(({ brokerName }) => brokerName === owner.brokerName) &&
      (await findConfig(this.#requests, topic, owner.address, options)) !== undefined
    // The broker would create the topic, and the added queues would move its ordering keys.
    if (having !== undefined && !having.includes(firesOn) && !(await isRouteBehind())) {
      throw new NotSupportedError(
        `schedule ${name} fires on broker ${firesOn}, but ${destination} is only on ${having.join(', ')}; delete the schedule and set it again`
      )
    }
    await put(owner, firesOn)
    for (const other of brokers) if (other !== owner) await put(other, firesOn)
    const { info, body } = await this.#read(name, owner, options)
    if (settings.waitFor !== undefined && info.waitFor === undefined) {
      throw new NotSupportedError(
        `broker ${firesOn} is an earlier release, and has set schedule ${name} without waitFor; upgrade it, and set the schedule again`
      )
    }
    return { ...info, message: decodeMessage(body) }
  }

  /** A schedule with its message; undefined if there is none of this name. */
  async get(name: string, options: ScheduleCallOptions = {}): Promise<Schedule | undefined> {
    const entry = decisive(await this.#find(name, options))
    return entry && { ...entry.info, message: decodeMessage(entry.body) }
  }

  /** All schedules, sorted by name. */
  async list(options: ScheduleCallOptions = {}): Promise<ScheduleInfo[]> {
    const { brokers, entries } = await this.#survey(RequestCode.LIST_SCHEDULES, {}, options)
    const byName = new Map<string, Entry[]>()
    for (const entry of entries) byName.set(entry.info.name, [...(byName.get(entry.info.name) ?? []), entry])
    const infos = [...byName.values()].flatMap(each => decisive({ brokers, entries: each })?.info ?? [])
    return infos.sort((a, b) => compareText(a.name, b.name))
  }

  /** Stops a schedule until {@link resume}. @throws RouteError if it does not exist, or the broker that fires it is down */
  pause(name: string, options: ScheduleCallOptions = {}): Promise<void> {
    return this.#setPaused(name, true, options)
  }

  /** Continues with the next due time. The times during the pause do not count as missed. @throws as {@link pause} */
  resume(name: string, options: ScheduleCallOptions = {}): Promise<void> {
    return this.#setPaused(name, false, options)
  }

  /**
   * Deletes a schedule. The messages that it has sent stay.
   *
   * @param options `force` forgets a schedule whose broker is gone for good; it would fire again if that broker returned
   * @returns whether it existed
   * @throws RouteError while the broker that fires it is down
   */
  async delete(
    name: string,
    options: ScheduleCallOptions & { readonly force?: boolean | undefined } = {}
  ): Promise<boolean> {
    const survey = await this.#find(name, options)
    const entry = decisive(survey)
    if (entry !== undefined && !isFiring(entry) && options.force !== true)
      throw new RouteError(`schedule ${name} cannot be deleted: ${entry.info.problem}`)
    // Also where it is absent: an earlier deletion may not be confirmed yet.
    const request = { fields: { name, topic: entry?.info.topic } }
    for (const broker of survey.brokers)
      await this.#requests.invokeMaster(broker, RequestCode.DELETE_SCHEDULE, request, options)
    return entry !== undefined
  }

  async #setPaused(name: string, paused: boolean, options: ScheduleCallOptions): Promise<void> {
    const survey = await this.#find(name, options)
    const entry = decisive(survey)
    if (entry === undefined) throw new RouteError(`schedule ${excerpt(name)} does not exist`, { reason: 'notFound' })
    if (!isFiring(entry)) throw new RouteError(`schedule ${name} cannot be changed: ${entry.info.problem}`)
    for (const { broker } of survey.entries)
      await this.#requests.invokeMaster(broker, RequestCode.PAUSE_SCHEDULE, { fields: { name, paused } }, options)
  }

  /** The broker for a new schedule: the first that has its topic or lite topic. */
  #propose(destination: string, having: readonly string[] | undefined, brokers: readonly BrokerAt[]): string {
    const found = brokers.find(({ brokerName }) => having?.includes(brokerName) ?? true)
    if (found !== undefined) return found.brokerName
    throw new NotSupportedError(
      `${destination} is only on ${having?.join(', ')}; create it on a broker of this cluster that supports schedules, such as ${brokers[0]!.brokerName}`
    )
  }

  async #find(name: string, options: ScheduleCallOptions): Promise<Survey> {
    if (typeof name !== 'string' || name === '')
      throw new InvalidArgumentError(`the name of a schedule must be a non-empty string, not ${quoted(name)}`)
    return this.#survey(RequestCode.GET_SCHEDULE, { fields: { name } }, options)
  }

  async #read(name: string, broker: BrokerAt, options: AdminCallOptions): Promise<Entry> {
    const [entry] = await this.#query(broker, RequestCode.GET_SCHEDULE, { fields: { name } }, options)
    if (entry !== undefined) return entry
    throw new RouteError(`schedule ${name} was deleted on broker ${broker.brokerName} while it was set; set it again`)
  }

  async #survey(code: Query, request: RequestParts, { cluster, signal }: ScheduleCallOptions): Promise<Survey> {
    const needed = await this.#requests.cluster({ cluster, signal })
    const running = needed.some(isRegistered) ? needed.filter(isRegistered) : needed
    const masters = await this.#requests.mastersAmong(running, 'each', { signal })
    masters.sort((a, b) => compareText(a.brokerName, b.brokerName))
    const found = await Promise.all(
      masters.map(broker =>
        orIfUnsupported<Entry[] | undefined>(this.#query(broker, code, request, { signal }), async () => undefined)
      )
    )
    const brokers = masters.filter((_broker, at) => found[at] !== undefined)
    const entries = found.flatMap(each => each ?? [])
    // One entry tells all about its schedule. But a broker that was added later has none, so a list may lack some.
    if (code === RequestCode.LIST_SCHEDULES || entries.length === 0) requireAll(needed, isRegistered)
    if (brokers.length > 0) return { brokers, entries }
    throw new NotSupportedError(
      `broker ${masters[0]?.brokerName} is Apache's or an earlier release, and has no schedules; send delayed messages instead`
    )
  }

  async #query(broker: BrokerAt, code: Query, request: RequestParts, options: AdminCallOptions): Promise<Entry[]> {
    const ask = ({ address }: BrokerAt): Promise<Schedules> => this.#requests.call(address, code, request, options)
    const { schedules } = await this.#requests.onMaster(broker, options, ask)
    return schedules.map(body => ({ broker, body, info: decodeInfo(body, broker.brokerName) }))
  }
}

/** The brokers that can store a schedule's message. A lite topic is on the one to which producers send it. */
function brokersHaving(topic: string, liteTopic: string | undefined, route: TopicRouteData): string[] {
  if (liteTopic !== undefined) {
    const info = new TopicPublishInfo(topic, route)
    if (info.ok) return [info.queueOfLiteTopic(liteTopic).brokerName]
  }
  // Every broker knows a static topic, also those without a queue of it.
  const hosts = route.logicalQueues?.flatMap(each => [...new Set(each.brokers.values())]) ?? []
  return hosts.length > 0 ? hosts : route.brokerDatas.map(({ brokerName }) => brokerName)
}

function isFiring({ broker, info }: Entry): boolean {
  return info.brokerName === broker.brokerName
}

function brokerIsDown(brokerName: string): string {
  return `broker ${brokerName}, which fires it, is down; start it, or if it is gone for good, delete the schedule with force and retire the broker`
}

/** The entry that describes one schedule. Those that name a broker which does not have it are left from a failed call. */
function decisive({ brokers, entries }: Survey): Entry | undefined {
  const withProblem = (entry: Entry, problem: string): Entry => ({ ...entry, info: { ...entry.info, problem } })
  const [firing, second] = entries.filter(isFiring)
  if (firing !== undefined) {
    return second ? withProblem(firing, `it also fires on broker ${second.broker.brokerName}; set it again`) : firing
  }
  const orphan = entries.find(({ info }) => !brokers.some(({ brokerName }) => brokerName === info.brokerName))
  return orphan && withProblem(orphan, brokerIsDown(orphan.info.brokerName))
}
