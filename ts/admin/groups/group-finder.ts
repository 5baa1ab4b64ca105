/** Reads single groups. The request for one (352) would create it (`subscription/SubscriptionGroupManager.java`). */
import { RequestCode } from '../../remoting/request-code.js'
import { type PagedTable, readPages } from '../requests/pages.js'
import { type AdminCallOptions, type AdminRequests, unlessRefused } from '../requests/requests.js'
import { ResponseBody } from '../requests/response-body.js'

/** The groups of a broker. */
export const GROUP_TABLE: PagedTable = {
  code: RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
  table: 'subscriptionGroupTable',
  names: { from: 'groupSeq', most: 'maxGroupNum', total: 'totalGroupNum' }
}

/** The key of an internal option, by which the calls for many groups share a {@link GroupFinder}. */
export const GROUP_FINDER = Symbol('groupFinder')

/** Options that may have {@link GROUP_FINDER}. */
export type FindOptions = AdminCallOptions & { readonly [GROUP_FINDER]?: GroupFinder | undefined }

/** The groups in one broker's response, by name. */
export type FoundGroups = ReadonlyMap<string, ResponseBody>

/** Asks a broker for one group. Apache's brokers and earlier releases ignore `onlyGroup`, and return all groups. */
export async function readGroupOrAll(
  requests: AdminRequests,
  address: string,
  group: string,
  options: AdminCallOptions
): Promise<FoundGroups> {
  const found = new Map<string, ResponseBody>()
  for await (const config of readPages(requests, address, { ...GROUP_TABLE, fields: { onlyGroup: group } }, options))
    found.set(config.text('groupName'), config)
  return found
}

/** Looks up many groups for one task. A broker that returns all groups is asked for them only once. */
export class GroupFinder {
  readonly #requests: AdminRequests
  readonly #firstResponses = new Map<string, Promise<FoundGroups>>()

  constructor(requests: AdminRequests) {
    this.#requests = requests
  }

  /** Undefined if the broker does not have the group. The settings may be as old as this finder. */
  async find(group: string, address: string, options: AdminCallOptions): Promise<ResponseBody | undefined> {
    const first = this.#firstResponses.get(address)
    if (first !== undefined && isWholeTable(await first)) return (await first).get(group)
    const response = readGroupOrAll(this.#requests, address, group, options)
    if (first === undefined) this.#firstResponses.set(address, response)
    return (await response).get(group)
  }

  /** As {@link find}, with the settings of this moment. An update writes them all back. */
  async findCurrent(group: string, address: string, options: AdminCallOptions): Promise<ResponseBody | undefined> {
    const first = this.#firstResponses.get(address)
    if (first === undefined || !isWholeTable(await first)) return this.find(group, address, options)
    if (!(await first).has(group)) return undefined
    // The group exists, so this request creates nothing. Apache's 4.x does not have it.
    const code = RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG
    const response = await unlessRefused(this.#requests.invoke(address, code, { fields: { group } }, options))
    if (response !== undefined) return ResponseBody.parse('the group settings', response.body)
    return (await readGroupOrAll(this.#requests, address, group, options)).get(group)
  }
}

/** A whole table has at least the system groups. */
function isWholeTable(groups: FoundGroups): boolean {
  return groups.size > 1
}
