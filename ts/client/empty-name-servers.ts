import { RequestCode, ResponseCode } from '../remoting/request-code.js'
import type { RemotingCommand } from '../remoting/types.js'
import { parseFastJson } from '../route/fast-json.js'
import { MASTER_ID } from '../route/topic-route-data.js'
import type { Remoting } from './remoting.js'

/** How long a server that was not empty is believed, so that lookups of many unknown topics cost one more request. */
const BELIEVED_MS = 1_000

/** Finds the name servers that know no broker, as after a restart. They deny that any topic exists. */
export class EmptyNameServers {
  readonly #remoting: Remoting
  readonly #probes = new Map<string, { readonly atMs: number; readonly count: Promise<number | undefined> }>()

  constructor(remoting: Remoting) {
    this.#remoting = remoting
  }

  /** If the server at `address` is empty, one of `all` that is not. Never rejects. */
  async findReplacement(address: string, all: readonly string[], timeoutMs: number): Promise<string | undefined> {
    const others = all.filter(other => other !== address)
    if (others.length === 0 || (await this.#probe(address, timeoutMs)) !== 0) return undefined
    // All at once, so that one that hangs does not hide the next.
    const candidates = others.map(async other => {
      if (!(await this.#probe(other, timeoutMs))) throw new Error(`${other} reports no broker`)
      return other
    })
    return Promise.any(candidates).catch(() => undefined)
  }

  /** The number of brokers that a server knows; undefined if it gives no result. */
  async #probe(address: string, timeoutMs: number): Promise<number | undefined> {
    const nowMs = performance.now()
    for (const [each, { atMs }] of this.#probes) if (nowMs - atMs >= BELIEVED_MS) this.#probes.delete(each)
    const recent = this.#probes.get(address)
    if (recent !== undefined) return recent.count
    const count = this.#remoting
      .invoke(address, { code: RequestCode.GET_BROKER_CLUSTER_INFO, extFields: {} }, { timeoutMs })
      .then(response => brokersIn(response)?.count)
      .catch(() => undefined)
    this.#probes.set(address, { atMs: nowMs, count })
    // A broker may register at any moment.
    if ((await count) === 0) this.#probes.delete(address)
    return count
  }
}

/** What a name server knows of the brokers. */
export interface RegisteredBrokers {
  readonly count: number
  /** The brokers whose topics it knows: those with a master, and on ours also those whose master has just left. */
  readonly withTopics: ReadonlySet<string>
}

interface ClusterInfo {
  readonly brokerAddrTable?: Record<string, { readonly brokerAddrs?: object } | null>
  readonly absentMasters?: readonly string[]
}

/** The brokers in a response to GET_BROKER_CLUSTER_INFO; undefined if it has no table of them. */
export function brokersIn({ code, body }: RemotingCommand): RegisteredBrokers | undefined {
  if (code !== ResponseCode.SUCCESS) return undefined
  const info = parseFastJson(body, 'the cluster info') as ClusterInfo | null
  if (!info?.brokerAddrTable) return undefined
  const brokers = Object.entries(info.brokerAddrTable)
  const masters = brokers.filter(([, broker]) => broker?.brokerAddrs === undefined || MASTER_ID in broker.brokerAddrs)
  return {
    count: brokers.length,
    withTopics: new Set([...masters.map(([name]) => name), ...(info.absentMasters ?? [])])
  }
}
