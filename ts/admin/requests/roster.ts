/** Which brokers an answer has to cover, and what happens if one of them is missing. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { RETIRED_AFTER_MS } from '../../client/absent-masters.js'
import { ClientErrorCode, RouteError } from '../../errors.js'
import { asArgument } from '../../format.js'
import { isError } from '../../realm.js'
import type { BrokerData } from '../../route/topic-route-data.js'
import { byBrokerName, parseClusterInfo } from '../../route/topic-route-data.js'
import { timers } from '../../timers.js'
import { ResponseBody } from './response-body.js'

/** A broker that was registered, and of which no replica is registered now. */
export interface AbsentBroker {
  readonly brokerName: string
  readonly cluster: string
  /** For how many milliseconds it is known to have been away. */
  readonly absentMs: number
}

/** The brokers at one moment, each list sorted by name. */
export interface Attendance {
  readonly registered: BrokerData[]
  /** Without those that are retired, or known to lack the topic that was asked about. */
  readonly absent: AbsentBroker[]
  readonly retired: ReadonlySet<string>
  /** The absent brokers that only this client remembers. Their topics are unknown. */
  readonly onlySeen: ReadonlySet<string>
}

/** A call needs a broker that is absent. Unlike a refusal, this is never taken for a detail that may stay unknown. */
export class AbsentBrokerError extends RouteError {
  /** Users know only the class that is exported. */
  override get name(): string {
    return RouteError.name
  }
}

/** A broker that this client has seen. */
interface Sighting {
  readonly cluster: string
  /** When this client first missed it. */
  missedAtMs?: number
}

/**
 * Remembers the brokers. Our name server reports the ones that left. Apache's cannot, and neither can ours after a
 * restart, so a broker that this client has seen counts as absent for as long as producers keep its place.
 */
export class Roster {
  readonly #seen = new Map<string, Sighting>()

  /** @param body the response to GET_BROKER_CLUSTER_INFO with `withDepartures` */
  take(body: Buffer): Attendance {
    const registered = parseClusterInfo(body)
    const accounted = new Set(registered.map(({ brokerName }) => brokerName))
    const absent: AbsentBroker[] = []
    const retired = new Set<string>()
    for (const { brokerName, cluster } of registered) this.#seen.set(brokerName, { cluster })
    for (const departed of ResponseBody.parse('the cluster info', body).objects('departedMasters')) {
      const brokerName = departed.text('brokerName')
      const cluster = departed.text('cluster')
      // A slave of it is registered.
      if (accounted.has(brokerName)) continue
      accounted.add(brokerName)
      if (departed.flag('isRetired')) {
        this.forget(brokerName)
        retired.add(brokerName)
        continue
      }
      this.#seen.set(brokerName, { cluster })
      if (!departed.flag('lacksTopic')) absent.push({ brokerName, cluster, absentMs: departed.number('absentMs') })
    }
    const onlySeen = new Set(this.#seen.keys()).difference(accounted)
    for (const brokerName of onlySeen) {
      const sighting = this.#seen.get(brokerName)!
      const absentMs = Math.round(timers.now() - (sighting.missedAtMs ??= timers.now()))
      if (absentMs < RETIRED_AFTER_MS) absent.push({ brokerName, cluster: sighting.cluster, absentMs })
      else this.forget(brokerName)
    }
    return { registered, absent: absent.sort(byBrokerName), retired, onlySeen }
  }

  forget(brokerName: string): void {
    this.#seen.delete(brokerName)
  }
}

/** An absent broker as one without replicas, so that one list has all brokers that a call needs. */
export function withoutReplicas({ brokerName, cluster }: Omit<AbsentBroker, 'absentMs'>): BrokerData {
  return { brokerName, cluster, brokerAddrs: new Map() }
}

export function isRegistered({ brokerAddrs }: BrokerData): boolean {
  return brokerAddrs.size > 0
}

/** The names of the brokers that the calls within {@link inPart} have left out. */
const leftOut = new AsyncLocalStorage<Set<string>>()

/**
 * Runs calls that leave out the brokers that they cannot ask, as long as they can ask one. The caller has to mark the
 * result as partial, unless it depends only on a broker that is there. An error is marked already.
 *
 * @returns also the sorted names of the brokers that were left out
 */
export async function inPart<T>(read: () => Promise<T>): Promise<{ result: T; absent: string[] }> {
  const names = new Set<string>()
  try {
    const result = await leftOut.run(names, read)
    return { result, absent: [...names].sort() }
  } catch (error) {
    if (names.size === 0 || !isError(error) || error instanceof AbsentBrokerError) throw error
    const text = `${error.message} (without ${[...names].sort().join(', ')}, which could not be asked)`
    // What is missing may be there.
    if (error instanceof RouteError && error.reason === 'notFound') throw new RouteError(text, { cause: error })
    // Unlike an assignment, this does not throw for the read-only message of a DOMException.
    Reflect.set(error, 'message', text)
    throw error
  }
}

/** Tells {@link inPart} of a broker that was asked in vain. */
export function leaveOut(brokerName: string): void {
  leftOut.getStore()?.add(brokerName)
}

/**
 * The brokers that a call asks: all of `needed`, or within {@link inPart} those that can be asked. Every call that
 * covers several brokers passes them through here.
 *
 * @param canServe whether a broker has the replica that the call needs
 * @param isSick whether that replica has stopped responding. Only a partial read does not wait for it
 * @throws RouteError that names the brokers that cannot serve
 */
export function requireAll(
  needed: readonly BrokerData[],
  canServe: (broker: BrokerData) => boolean,
  isSick: (broker: BrokerData) => boolean = () => false
): readonly BrokerData[] {
  const names = leftOut.getStore()
  const usable = needed.filter(broker => canServe(broker) && !(names && isSick(broker)))
  if (names !== undefined && usable.length > 0) {
    for (const broker of needed) if (!usable.includes(broker)) names.add(broker.brokerName)
    return usable
  }
  const missing = needed.filter(broker => !canServe(broker))
  if (missing.length > 0) throw errorFor(missing)
  return needed
}

/** Why these brokers, which have no master, cannot be asked. */
export function errorFor(missing: readonly BrokerData[]): RouteError {
  const details = { clientErrorCode: ClientErrorCode.BROKER_NOT_EXIST_EXCEPTION }
  const absent = missing.filter(broker => !isRegistered(broker)).map(({ brokerName }) => brokerName)
  const causes = missing
    .filter(isRegistered)
    .map(({ brokerName }) => `broker ${brokerName} has no master, and its slave may be out of date`)
  if (absent.length === 0)
    return new RouteError(`${causes.join('; ')}: start the master, or choose other brokers`, details)
  causes.push(...absent.map(name => `broker ${name} is absent, and the other brokers cannot stand in for it`))
  return new AbsentBrokerError(`${causes.join('; ')}: ${remedyFor(absent[0]!)}`, details)
}

/** What to do about an absent broker. */
export function remedyFor(brokerName: string): string {
  return `start ${brokerName}, or if it is gone for good, run rocketmq-native retire ${asArgument(brokerName)}`
}
