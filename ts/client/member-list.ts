import { ProtocolError } from '../errors.js'
import { RequestCode } from '../remoting/request-code.js'
import type { RemotingCommand } from '../remoting/types.js'
import { parseFastJson } from '../route/fast-json.js'

/** The members of a group. */
export interface MemberList {
  readonly clientIds: readonly string[]
  /**
   * How far they agree, which only this package's broker says. With `handOver` all keep a claim or a lock on their
   * queues, with `strategy` they also have the same allocation strategy, and with `queues` they also know the same
   * queues.
   */
  readonly agreement: 'nothing' | 'handOver' | 'strategy' | 'queues' | undefined
  /** This package's broker names each list, and then sends only the difference from it. */
  readonly digest?: string | undefined
  /** While their filters differ, this package's broker names the member that is to read the group's retry queues. */
  readonly retryReader?: string | undefined
  /** Set if each broker names its own `retryReader`, because the members take turns where none wants all retries. */
  readonly hasRetryTurns?: boolean
  /** For each topic that only some members subscribe to, the client ids of the others. */
  readonly withoutTopic?: ReadonlyMap<string, readonly string[]> | undefined
  /** Set by this package's broker if it is stopping or not the master, so that members may have moved on from it. */
  readonly mayLackMembers?: boolean
}

/** What a member adds to its request for the list. Apache's broker ignores it. */
export interface ListRequest {
  /** An earlier list, from any broker. */
  readonly known?: MemberList | undefined
  /** Asks the broker to notify of the next change only, and of further ones after the next request. */
  readonly notifiesOnce?: boolean
}

/**
 * Reads the response to GET_CONSUMER_LIST_BY_GROUP.
 *
 * @param known the list whose digest was in the request
 * @throws ProtocolError if it has neither a list nor a difference that fits `known`
 */
export function readMemberList(address: string, response: RemotingCommand, known: MemberList | undefined): MemberList {
  const { agreement, membersDigest, retryReader, hasRetryTurns, mayLackMembers } = response.extFields
  const body = (parseFastJson(response.body, 'the consumer list') ?? {}) as Record<string, unknown>
  const clientIds = body['consumerIdList'] ?? (known && changed(known.clientIds, body['joined'], body['left']))
  if (!areIds(clientIds)) {
    const code = RequestCode.GET_CONSUMER_LIST_BY_GROUP
    throw new ProtocolError(`${address} responded to request ${code} without a consumerIdList`)
  }
  return {
    clientIds,
    agreement: agreement as MemberList['agreement'],
    digest: membersDigest,
    retryReader,
    hasRetryTurns: hasRetryTurns === 'true',
    withoutTopic: idsByTopic(body['withoutTopic']),
    mayLackMembers: mayLackMembers === 'true'
  }
}

function idsByTopic(given: unknown): MemberList['withoutTopic'] {
  if (typeof given !== 'object' || given === null) return undefined
  return new Map(Object.entries(given).filter((entry): entry is [string, string[]] => areIds(entry[1])))
}

/** An id is listed once for each process that has it, so each of `left` removes only one entry. */
function changed(before: readonly string[], joined: unknown, left: unknown): string[] | undefined {
  if (!areIds(joined) || !areIds(left)) return undefined
  const clientIds = [...before, ...joined]
  for (const id of left) {
    const at = clientIds.indexOf(id)
    if (at < 0) return undefined
    clientIds.splice(at, 1)
  }
  return clientIds
}

function areIds(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(id => typeof id === 'string')
}
