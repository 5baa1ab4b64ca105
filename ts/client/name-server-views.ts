import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import type { RemotingCommand } from '../remoting/types.js'
import { parseFastJson } from '../route/fast-json.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import { timers, waitAtMost } from '../timers.js'
import type { Remoting } from './remoting.js'

/** How long the list of a server is used, so that lookups of many topics cost one more request to each server. */
const FRESH_MS = 1_000
/** A server that hangs is asked this rarely. */
const LATE_FRESH_MS = 10_000
/** A response is at hand already, so a server that hangs must not hold it up for long. */
const PATIENCE_MS = 500
const REQUEST = { code: RequestCode.GET_BROKER_CLUSTER_INFO, extFields: { withDepartures: 'true' } }

/** What one name server has said last. */
interface View {
  /** Undefined if the server has given no list. */
  facts?: ReadonlySet<string> | undefined
  askedAtMs: number
  /** The request in flight. It never rejects. */
  asking?: Promise<void> | undefined
  /** It has outlasted a comparison, and not responded since. */
  isLate?: boolean
}

/**
 * Compares the brokers that the name servers know. After a restart, a name server knows only those that have
 * registered since, which takes Apache's up to 30 seconds. Its routes then lack brokers, and it denies that some topics
 * exist.
 */
export class NameServerViews {
  readonly #remoting: Remoting
  readonly #views = new Map<string, View>()

  constructor(remoting: Remoting) {
    this.#remoting = remoting
  }

  /** Call it before the request that is to be checked, or a server could have filled up between that and its list. */
  refresh(all: readonly string[], timeoutMs: number): void {
    for (const address of this.#views.keys()) if (!all.includes(address)) this.#views.delete(address)
    if (all.length < 2) return
    for (const address of all) {
      const view = this.#views.getOrInsert(address, { askedAtMs: -Infinity })
      // A broker may register with an empty one at any moment.
      const isFresh = timers.now() - view.askedAtMs < (view.isLate ? LATE_FRESH_MS : FRESH_MS) && view.facts?.size !== 0
      if (isFresh || view.asking !== undefined) continue
      view.askedAtMs = timers.now()
      view.asking = this.#ask(address, view, timeoutMs)
    }
  }

  /** The server that knows most among those that know all that `address` knows, and more. Never rejects. */
  async findFuller(address: string, timeoutMs: number): Promise<string | undefined> {
    const awaited = [...this.#views].filter(([other, view]) => view.asking && (other === address || !view.isLate))
    if (awaited.length > 0)
      await waitAtMost(Math.min(PATIENCE_MS, timeoutMs), Promise.all(awaited.map(([, view]) => view.asking)))
    for (const [, view] of awaited) if (view.asking !== undefined) view.isLate = true
    let known = this.#views.get(address)?.facts
    let fullest: string | undefined
    for (const [other, { facts, isLate }] of this.#views) {
      if (isLate || !known || !facts || facts.size <= known.size || !facts.isSupersetOf(known)) continue
      known = facts
      fullest = other
    }
    return fullest
  }

  async #ask(address: string, view: View, timeoutMs: number): Promise<void> {
    try {
      view.facts = brokersIn(await this.#remoting.invoke(address, REQUEST, { timeoutMs }))?.facts
      view.isLate = false
    } catch {
      // A lookup reports a server that fails once it needs that one.
      view.facts = undefined
      view.isLate = timers.now() - view.askedAtMs >= PATIENCE_MS
    }
    view.asking = undefined
  }
}

/** What a name server knows of the brokers. */
export interface RegisteredBrokers {
  readonly count: number
  /** That a broker exists, which ours also knows of one that has left, and that it is registered. */
  readonly facts: ReadonlySet<string>
  /** The brokers whose topics it knows: those with a master, and on ours also those whose master has just left. */
  readonly withTopics: ReadonlySet<string>
}

interface ClusterInfo {
  readonly brokerAddrTable?: Record<string, { readonly brokerAddrs?: object } | null>
  readonly absentMasters?: readonly string[]
  readonly departedMasters?: readonly { readonly brokerName: string; readonly isRetired: boolean }[]
}

/** The brokers in a response to GET_BROKER_CLUSTER_INFO; undefined if it has no table of them. */
export function brokersIn({ code, body }: RemotingCommand): RegisteredBrokers | undefined {
  if (code !== ResponseCode.SUCCESS) return undefined
  const info = parseFastJson(body, 'the cluster info') as ClusterInfo | null
  if (!info?.brokerAddrTable) return undefined
  const brokers = Object.entries(info.brokerAddrTable)
  const masters = brokers.filter(([, broker]) => broker?.brokerAddrs === undefined || MASTER_ID in broker.brokerAddrs)
  const departed = (info.departedMasters ?? []).filter(({ isRetired }) => !isRetired)
  return {
    count: brokers.length,
    facts: new Set([
      ...brokers.flatMap(([name]) => [`exists ${name}`, `registered ${name}`]),
      ...departed.map(({ brokerName }) => `exists ${brokerName}`)
    ]),
    withTopics: new Set([...masters.map(([name]) => name), ...(info.absentMasters ?? [])])
  }
}
