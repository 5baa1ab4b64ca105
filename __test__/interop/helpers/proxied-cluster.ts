/** Apache's name server and brokers behind Apache's proxy, which is all that the clients under test can see. */
import { Admin } from '../../../ts/index.js'
import type { Access } from '../../support/checks/pop-consumers.js'
import { LONG_MS } from '../../support/clients/pulling.js'
import type { BrokerProperties } from '../../support/servers/server-process.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'
import { ApacheProxy, checkingUsers } from './apache-proxy.js'
import { ApacheBroker, ApacheNameServer } from './apache-server.js'

/** The namespace of a secured cluster's clients. */
export const NAMESPACE = 'ns'
const ROOT = { accessKey: 'root', secretKey: 'the-secret-of-root' }
/** May publish and subscribe in {@link NAMESPACE}, and nothing else. */
export const APP = { accessKey: 'app', secretKey: 'the-secret-of-app' }

const AUTH = 'org.apache.rocketmq.auth'
const WITH_USERS: BrokerProperties = {
  authenticationEnabled: true,
  authenticationMetadataProvider: `${AUTH}.authentication.provider.LocalAuthenticationMetadataProvider`,
  authorizationEnabled: true,
  authorizationMetadataProvider: `${AUTH}.authorization.provider.LocalAuthorizationMetadataProvider`,
  innerClientAuthenticationCredentials: JSON.stringify(ROOT)
}

export interface ProxiedClusterOptions {
  /** Further lines of broker.conf, for each broker. One broker by default. */
  readonly brokers?: readonly BrokerProperties[]
  /** Whether the proxy demands TLS and a user, and its clients use a namespace. */
  readonly secured?: boolean
}

export class ProxiedCluster implements AsyncDisposable {
  nameServer!: ApacheNameServer
  proxy!: ApacheProxy
  /** Connected to the brokers themselves, with all permissions and without a namespace. */
  admin!: Admin
  /** Named `broker-0`, `broker-1` and so on. */
  readonly brokers: ApacheBroker[] = []

  private constructor(private readonly isSecured: boolean) {}

  static async start({ brokers = [{}], secured = false }: ProxiedClusterOptions = {}): Promise<ProxiedCluster> {
    const cluster = new ProxiedCluster(secured)
    try {
      await cluster.#start(brokers)
      return cluster
    } catch (error) {
      await cluster[Symbol.asyncDispose]()
      throw error
    }
  }

  async #start(brokers: readonly BrokerProperties[]): Promise<void> {
    this.nameServer = await ApacheNameServer.start()
    for (const [index, own] of brokers.entries()) {
      const properties = { brokerName: `broker-${index}`, ...(this.isSecured && WITH_USERS), ...own }
      this.brokers.push(await ApacheBroker.launch({ nameServerPort: this.nameServer.port, properties }))
    }
    this.admin = new Admin(this.direct)
    await this.admin.start()
    await until('the brokers are registered', async () => (await this.admin.brokers.list()).length === brokers.length)
    if (this.isSecured) await this.#createApp()
    // The proxy would create this topic itself, but gives up if a busy broker has not registered it within seconds.
    await this.#createTopic('DefaultHeartBeatSyncerTopic')
    this.proxy = await ApacheProxy.start({
      nameServerAddress: this.nameServer.address,
      requiresTls: this.isSecured,
      settings: this.isSecured ? checkingUsers(ROOT) : {}
    })
  }

  async #createApp(): Promise<void> {
    const resources = [`Topic:${NAMESPACE}%*`, `Group:${NAMESPACE}%*`]
    await this.admin.access.createUser(APP.accessKey, { password: APP.secretKey })
    await this.admin.access.allow(
      `User:${APP.accessKey}`,
      resources.map(resource => ({ resource, actions: ['Pub', 'Sub'], decision: 'Allow' }))
    )
  }

  /** The options of a client that bypasses the proxy. */
  get direct(): Access {
    const plain = { namesrvAddr: this.nameServer.address, mqClientApiTimeout: LONG_MS }
    return this.isSecured ? { ...plain, credentials: ROOT } : plain
  }

  /** The options of a client behind the proxy. */
  get proxied(): Access {
    const plain = { namesrvAddr: this.proxy.address, mqClientApiTimeout: LONG_MS }
    if (!this.isSecured) return plain
    return { ...plain, credentials: APP, namespace: NAMESPACE, tls: { ca: tlsFixture('ca.pem') } }
  }

  /** Creates a topic with one queue on each broker, and a group of the same name. */
  async createJobs(topic: string): Promise<void> {
    const name = this.isSecured ? `${NAMESPACE}%${topic}` : topic
    await this.admin.groups.create(name)
    await this.#createTopic(name)
  }

  async #createTopic(name: string): Promise<void> {
    const attributes = { 'message.type': 'NORMAL' }
    await this.admin.topics.create(name, { readQueueNums: 1, writeQueueNums: 1, attributes })
    const isOnAllBrokers = async () => (await this.admin.topics.route(name))?.queueDatas.length === this.brokers.length
    await until(`${name} has its route`, isOnAllBrokers)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const each of [this.admin, this.proxy, ...this.brokers, this.nameServer]) await each?.[Symbol.asyncDispose]()
  }
}
