import { type Capabilities, capabilitiesOf } from './capabilities.js'
import { RequestCode, ResponseCode } from './request-code.js'
import type { RemotingCommand, RemotingRequest } from './types.js'

/** Without a group it has no effect. Every broker responds to it, if only with a refusal. */
export const BROKER_PROBE: RemotingRequest = { code: RequestCode.UNREGISTER_CLIENT, extFields: { clientID: 'probe' } }
const NAME_SERVER_PROBE: RemotingRequest = { code: RequestCode.GET_ROUTEINFO_BY_TOPIC, extFields: { topic: 'TBW102' } }

/** The highest request code of 4.8.0, and the lower ones that later releases have added. */
const LAST_OLD_CODE = RequestCode.PUSH_REPLY_MESSAGE_TO_CLIENT
const LOW_NEW_CODES: ReadonlySet<number> = new Set([
  RequestCode.UPDATE_AND_CREATE_TOPIC_LIST,
  RequestCode.GET_TIMER_CHECK_POINT,
  RequestCode.GET_TIMER_METRICS,
  RequestCode.REGISTER_TOPIC_IN_NAMESRV,
  RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST
])

/** The newer requests that go to a name server, or to the controller on its port. */
const FOR_NAME_SERVERS: ReadonlySet<number> = new Set([
  ...Object.entries(RequestCode).flatMap(([name, code]) => (name.includes('CONTROLLER') ? [code] : [])),
  RequestCode.CLEAN_BROKER_DATA,
  RequestCode.REGISTER_TOPIC_IN_NAMESRV,
  RequestCode.ADD_WRITE_PERM_OF_BROKER,
  RequestCode.GET_BROKER_MEMBER_GROUP
])

/** Whether a broker passes on a consumer's response to this request. Apache's leaves the consumer's version in it. */
export function isAnsweredByConsumer(code: number): boolean {
  return code === RequestCode.GET_CONSUMER_RUNNING_INFO || code === RequestCode.CONSUME_MESSAGE_DIRECTLY
}

/**
 * Fits requests to the servers of 4.x, so that no other code has to know of them. A request that such a server would
 * never respond to is not sent, and its caller gets the refusal of a newer one.
 */
export class OldServers {
  /** By address, the version in the server's last response of its own. */
  readonly #versions = new Map<string, number>()

  note(address: string, requestCode: number, version: number): void {
    if (!isAnsweredByConsumer(requestCode)) this.#versions.set(address, version)
  }

  /** An old server may come back upgraded. If a new one comes back as an old one, its next response shows that. */
  closed(address: string): void {
    const version = this.#versions.get(address)
    if (version !== undefined && capabilitiesOf(version).nameServerIgnoresUnknown) this.#versions.delete(address)
  }

  /** The request that has to tell the server's version first, if there is one. */
  probeBefore(address: string, code: number): RemotingRequest | undefined {
    const dependsOnVersion = !isOld(code) || code === RequestCode.QUERY_MESSAGE
    if (!dependsOnVersion || this.#versions.has(address)) return undefined
    return FOR_NAME_SERVERS.has(code) ? NAME_SERVER_PROBE : BROKER_PROBE
  }

  /** The request as its server can verify it. Without the flag, a broker before 5.1.0 finds the same messages. */
  fit(address: string, request: RemotingRequest): RemotingRequest {
    if (request.code !== RequestCode.QUERY_MESSAGE) return request
    if (capabilitiesOf(this.#versions.get(address) ?? 0).signsQueryFlag) return request
    return { ...request, extFields: { ...request.extFields, _UNIQUE_KEY_QUERY: undefined } }
  }

  /** The response to a request that must not be sent. */
  refusalOf(address: string, code: number): RemotingCommand | undefined {
    const version = isOld(code) ? undefined : this.#versions.get(address)
    if (version === undefined || !ignores(capabilitiesOf(version), code)) return undefined
    const remark = `request type ${code} not supported`
    return { code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED, version, remark, extFields: {}, body: Buffer.alloc(0) }
  }
}

/** @param code of a request that 4.8.0 lacks */
function ignores(server: Capabilities, code: number): boolean {
  if (code === RequestCode.ADD_WRITE_PERM_OF_BROKER) return !server.knowsAddWritePerm
  return FOR_NAME_SERVERS.has(code) ? server.nameServerIgnoresUnknown : server.brokerIgnoresUnknown
}

function isOld(code: number): boolean {
  return code <= LAST_OLD_CODE && !LOW_NEW_CODES.has(code)
}
