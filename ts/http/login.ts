/** Asks a broker about a caller, before the caller may hold anything at the gateway. */
import { isUnauthenticated } from '../causes.js'
import type { ClientInstance } from '../client/client-instance.js'
import { encodeHeartbeat } from '../client/heartbeat.js'
import { wrapNamespace } from '../client/namespace.js'
import { BrokerError } from '../errors.js'
import { checkClosed } from '../exposure.js'
import { RequestCode } from '../remoting/request-code.js'
import type { BrokerData } from '../route/topic-route-data.js'
import { parseClusterInfo } from '../route/topic-route-data.js'
import { Brokers } from './brokers.js'
import { Caller } from './callers.js'
import type { GatewayConfig } from './options.js'
import { Problem, deniedAccess, problemOf } from './problem.js'

const REMEDY = 'make the brokers require users, as with --secure or --auth'

/**
 * Refuses the start of a gateway in front of a broker that serves clients without a user. A cluster that cannot be
 * asked does not hold the start up, because {@link logIn} asks again for each caller.
 *
 * @throws ConfigError
 */
export async function checkBrokersClosed(config: GatewayConfig): Promise<void> {
  const isOpen = await withoutUser(config, async instance => {
    const addresses = await allBrokers(instance)
    await Promise.any(addresses.map(address => checkServesWithoutUser(instance, address)))
  }).then(
    () => true,
    () => false
  )
  const { host, allowUnsecured } = config
  checkClosed({ name: 'the gateway', host, hasUsers: !isOpen, allowUnsecured, remedy: REMEDY })
}

/**
 * Sets `isAccepted` if a broker accepts the caller. While none can be asked, the request goes on and meets that
 * failure itself, unless the gateway needs users.
 *
 * @throws Problem if a broker refuses the user or the password, or needs them; or if the gateway needs users, and no
 *   broker has checked this one
 */
export async function logIn(caller: Caller, topic: string): Promise<void> {
  try {
    const { instance, config } = await caller.client(Brokers.KIND)
    const addresses = await brokersOf(instance, wrapNamespace(config.namespace, topic))
    const [first] = addresses
    if (first === undefined) throw new Error('the name servers know no broker')
    if (caller.config.needsUsers) await checkPassword(caller.config, instance, addresses)
    else if (caller.options.credentials === undefined) await checkServesWithoutUser(instance, first)
    else await sendHeartbeat(instance, first)
    caller.isAccepted = true
  } catch (cause) {
    if (needsUser(cause)) throw problemOf(cause, `topic ${topic}`)
    if (caller.config.needsUsers)
      throw new Problem('unavailable', 'no broker has checked the user and password; try again', { cause })
  }
}

/**
 * Asks one broker after another, until one has accepted this user and refused a client without any. A broker without
 * users accepts every password, and may have lost its users since the gateway has started.
 */
async function checkPassword(config: GatewayConfig, user: ClientInstance, addresses: readonly string[]): Promise<void> {
  let failure: unknown
  for (const address of addresses) {
    try {
      await sendHeartbeat(user, address)
      const hasUsers = await withoutUser(config, nobody => refusesHeartbeat(nobody, address))
      if (hasUsers) return
      throw new Error(`broker ${address} has no users, so the gateway serves no new caller; ${REMEDY}`)
    } catch (error) {
      if (needsUser(error)) throw error
      failure = error
    }
  }
  throw failure
}

async function withoutUser<T>(config: GatewayConfig, ask: (instance: ClientInstance) => Promise<T>): Promise<T> {
  const nobody = new Caller(config, undefined)
  try {
    return await ask((await nobody.client(Brokers.KIND)).instance)
  } finally {
    await nobody.close()
  }
}

/** Without a group it needs no permission. */
async function sendHeartbeat(instance: ClientInstance, address: string): Promise<void> {
  await instance.brokerApi.heartbeat(address, encodeHeartbeat(instance.clientId, [], []), instance.waitOptions())
}

/** Whether the broker refuses it for its lack of a user. @throws any other failure */
async function refusesHeartbeat(nobody: ClientInstance, address: string): Promise<boolean> {
  try {
    await sendHeartbeat(nobody, address)
    return false
  } catch (error) {
    if (needsUser(error)) return true
    throw error
  }
}

/** @throws the broker's refusal, or any other failure */
async function checkServesWithoutUser(nobody: ClientInstance, address: string): Promise<void> {
  try {
    await sendHeartbeat(nobody, address)
  } catch (error) {
    if (!needsUser(error) || !(await takesSendsWithoutUser(nobody, address))) throw error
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

/** The brokers of the topic, or all if it does not exist. */
async function brokersOf(instance: ClientInstance, topic: string): Promise<readonly string[]> {
  const route = await instance.nameServerApi.getTopicRoute(topic, instance.waitOptions())
  return route === undefined ? allBrokers(instance) : addressesOf(route.brokerDatas)
}

async function allBrokers(instance: ClientInstance): Promise<readonly string[]> {
  const { nameServerApi } = instance
  try {
    const { body } = await nameServerApi.invoke(RequestCode.GET_BROKER_CLUSTER_INFO, {}, instance.waitOptions())
    return addressesOf(parseClusterInfo(body))
  } catch (error) {
    // A proxy does not list the cluster, and takes the requests for its brokers itself.
    if (error instanceof BrokerError) return nameServerApi.nameServers.addresses
    throw error
  }
}

function addressesOf(brokers: readonly BrokerData[]): string[] {
  return brokers.flatMap(({ brokerAddrs }) => [...brokerAddrs.values()])
}
