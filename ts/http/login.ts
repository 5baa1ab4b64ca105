/** Asks a broker about a caller, before the caller may hold anything at the gateway. */
import { isUnauthenticated } from '../causes.js'
import type { ClientInstance } from '../client/client-instance.js'
import { encodeHeartbeat } from '../client/heartbeat.js'
import { wrapNamespace } from '../client/namespace.js'
import { BrokerError } from '../errors.js'
import { RequestCode } from '../remoting/request-code.js'
import type { BrokerData } from '../route/topic-route-data.js'
import { parseClusterInfo } from '../route/topic-route-data.js'
import { Brokers } from './brokers.js'
import type { Caller } from './callers.js'
import { deniedAccess, problemOf } from './problem.js'

/**
 * Sets `isAccepted` if a broker accepts the caller. While none can be asked, the request goes on and meets that
 * failure itself.
 *
 * @throws Problem if a broker refuses the user or the password, or needs them
 */
export async function logIn(caller: Caller, topic: string): Promise<void> {
  try {
    const { instance, config } = await caller.client(Brokers.KIND)
    const address = await anyBroker(instance, wrapNamespace(config.namespace, topic))
    if (address === undefined) return
    // Without a group it needs no permission.
    const heartbeat = encodeHeartbeat(instance.clientId, [], [])
    await instance.brokerApi.heartbeat(address, heartbeat, instance.waitOptions()).catch(async (error: unknown) => {
      const mayBeWhitelisted = caller.options.credentials === undefined && needsUser(error)
      if (!mayBeWhitelisted || !(await takesSendsWithoutUser(instance, address))) throw error
    })
    caller.isAccepted = true
  } catch (error) {
    if (needsUser(error)) throw problemOf(error, `topic ${topic}`)
  }
}

function needsUser(error: unknown): boolean {
  const denial = deniedAccess(error)
  return denial !== undefined && isUnauthenticated(denial.remark)
}

/** A broker's `authenticationWhitelist` may list sends alone. It refuses this empty one later, for another reason. */
function takesSendsWithoutUser(instance: ClientInstance, address: string): Promise<boolean> {
  return instance.brokerApi.invoke(address, RequestCode.SEND_MESSAGE_V2, {}, instance.waitOptions()).then(
    () => true,
    (error: unknown) => error instanceof BrokerError && !needsUser(error)
  )
}

/** One of the topic if that exists, because a proxy does not list the cluster. */
async function anyBroker(instance: ClientInstance, topic: string): Promise<string | undefined> {
  const { nameServerApi } = instance
  const route = await nameServerApi.getTopicRoute(topic, instance.waitOptions())
  if (route !== undefined) return firstAddress(route.brokerDatas)
  const { body } = await nameServerApi.invoke(RequestCode.GET_BROKER_CLUSTER_INFO, {}, instance.waitOptions())
  return firstAddress(parseClusterInfo(body))
}

function firstAddress(brokers: readonly BrokerData[]): string | undefined {
  return brokers.flatMap(({ brokerAddrs }) => [...brokerAddrs.values()])[0]
}
