/** The real Apache name server and broker, as child processes on loopback. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { ConnectionOptions } from 'node:tls'
import { answers, brokerRegistered } from '../../support/clients/raw-command.js'
import { OwnedProcess, TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import {
  type BrokerProperties,
  type ServerProcess,
  untilReady,
  writeProperties
} from '../../support/servers/server-process.js'
import { peerClassPath, PEER_JVM_FLAGS, QUICK_JVM_FLAGS } from './java-peer.js'

/**
 * JVM flags of a server in a test. With TLS enabled, half of its start goes into a self-signed certificate. Each thread that
 * stores messages takes 4 MiB of direct memory, and the timer thread stalls for good when there is none left.
 */
export const SMALL_HEAP: readonly string[] = [
  ...QUICK_JVM_FLAGS,
  '-Xms256m',
  '-XX:MaxDirectMemorySize=1g',
  '-Dtls.server.mode=disabled'
]

/** Keeps an idle broker from using the CPU that other tests need. */
const LOW_IDLE_CPU: BrokerProperties = {
  // `TransactionMetricsFlushService` spins until its first interval has passed.
  transactionMetricFlushInterval: 500,
  // Each flush compares the 37 MB timer wheel byte by byte. A clean stop flushes it regardless.
  timerFlushIntervalMs: 60_000
}

/** The settings of a broker with ACL 2.0 and this super user. */
export function withAuthorization(admin: { readonly accessKey: string; readonly secretKey: string }): BrokerProperties {
  const auth = 'org.apache.rocketmq.auth'
  return {
    authenticationEnabled: true,
    authenticationProvider: `${auth}.authentication.provider.DefaultAuthenticationProvider`,
    authenticationMetadataProvider: `${auth}.authentication.provider.LocalAuthenticationMetadataProvider`,
    initAuthenticationUser: JSON.stringify({ username: admin.accessKey, password: admin.secretKey }),
    innerClientAuthenticationCredentials: JSON.stringify(admin),
    authorizationEnabled: true,
    authorizationProvider: `${auth}.authorization.provider.DefaultAuthorizationProvider`,
    authorizationMetadataProvider: `${auth}.authorization.provider.LocalAuthorizationMetadataProvider`
  }
}

async function startJava(home: string, flags: readonly string[], main: string, config: string): Promise<OwnedProcess> {
  // The last `-cp` wins, so `flags` can name another distribution.
  const java = [`-Duser.home=${home}`, '-cp', await peerClassPath(), ...flags, ...PEER_JVM_FLAGS]
  return new OwnedProcess('java', [...java, 'PeerServer', main, '-c', config], {
    env: { ...process.env, ROCKETMQ_HOME: home }
  })
}

/** Apache's name server in a process of its own. */
export class ApacheNameServer implements ServerProcess {
  private constructor(
    readonly port: number,
    readonly process: OwnedProcess,
    private readonly home: TemporaryDirectory
  ) {}

  /** `host:port`, as clients want it. */
  get address(): string {
    return `127.0.0.1:${this.port}`
  }

  /** Starts it on a free port and resolves once it answers, over TLS if told how. */
  static async start(
    heap: readonly string[] = SMALL_HEAP,
    tls?: ConnectionOptions,
    properties: BrokerProperties = {}
  ): Promise<ApacheNameServer> {
    const home = new TemporaryDirectory()
    const port = await freePort()
    const config = writeProperties(join(home.path, 'namesrv.conf'), {
      listenPort: port,
      bindAddress: '127.0.0.1',
      ...properties
    })
    const main = 'org.apache.rocketmq.namesrv.NamesrvStartup'
    const server = new ApacheNameServer(port, await startJava(home.path, heap, main, config), home)
    return untilReady(server, () => answers(port, tls))
  }

  /** Kills it: leaving in order takes Apache's servers seconds. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.process.kill()
    this.home[Symbol.dispose]()
  }
}

/** How Apache's broker is started. */
export interface ApacheBrokerOptions {
  /** The port of the name server, on 127.0.0.1, at which it registers. */
  readonly nameServerPort: number
  /** Directory of the store; a temporary one by default. */
  readonly storeDirectory?: string
  /** The port it had before, to start it there again; a free one by default. */
  readonly port?: number
  /** Further lines of broker.conf. */
  readonly properties?: BrokerProperties
  /** JVM flags for memory; a small heap by default. */
  readonly heap?: readonly string[]
  /** Set for a broker of 4.x, whose DLedger binds the same wildcard as its other ports. */
  readonly isVersion4?: boolean
  /** Keeps Apache's default flush intervals, which tests change to save CPU time. */
  readonly benchmark?: boolean
  /** How to talk to the name server over TLS; plain TCP by default. */
  readonly nameServerTls?: ConnectionOptions
}

/** Apache's broker in a process of its own. */
export class ApacheBroker implements ServerProcess {
  private constructor(
    readonly port: number,
    readonly process: OwnedProcess,
    readonly storeDirectory: string,
    private readonly home: TemporaryDirectory
  ) {}

  /** `host:port`. */
  get address(): string {
    return `127.0.0.1:${this.port}`
  }

  /** Starts it on free ports and resolves once its name server gives out its routes. */
  static async start(options: ApacheBrokerOptions): Promise<ApacheBroker> {
    return untilReady(await ApacheBroker.launch(options), () =>
      brokerRegistered(options.nameServerPort, options.nameServerTls)
    )
  }

  /** Starts the process and does not wait for it. */
  static async launch(options: ApacheBrokerOptions): Promise<ApacheBroker> {
    const home = new TemporaryDirectory()
    const storeDirectory = options.storeDirectory ?? join(home.path, 'store')
    mkdirSync(storeDirectory, { recursive: true })
    const port = options.port ?? (await freePort())
    const config = writeProperties(join(home.path, 'broker.conf'), {
      brokerClusterName: 'DefaultCluster',
      brokerName: 'broker-apache',
      brokerId: 0,
      namesrvAddr: `127.0.0.1:${options.nameServerPort}`,
      brokerIP1: '127.0.0.1',
      brokerIP2: '127.0.0.1',
      bindAddress: '127.0.0.1',
      listenPort: port,
      haListenPort: port + 1,
      storePathRootDir: storeDirectory,
      storePathCommitLog: join(storeDirectory, 'commitlog'),
      flushDiskType: 'ASYNC_FLUSH',
      brokerRole: 'ASYNC_MASTER',
      autoCreateTopicEnable: true,
      // It refuses sends that waited longer than this: by default 200 ms, which pass quickly beside many other processes.
      waitTimeMillsInSendQueue: 10_000,
      // It also refuses them while one append takes longer than this: by default 1 s.
      osPageCacheBusyTimeOutMills: 10_000,
      ...(options.benchmark === true ? {} : LOW_IDLE_CPU),
      ...options.properties
    })
    const hasDLedger = String(options.properties?.['enableDLegerCommitLog']) === 'true'
    const main =
      hasDLedger && options.isVersion4 !== true ? 'DLedgerBroker' : 'org.apache.rocketmq.broker.BrokerStartup'
    const server = await startJava(home.path, options.heap ?? SMALL_HEAP, main, config)
    return new ApacheBroker(port, server, storeDirectory, home)
  }

  /** Stops it in order: the store is flushed, its abort file removed. */
  async stop(): Promise<void> {
    await this.process.stop()
  }

  /** Kills it. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.process.kill()
    this.home[Symbol.dispose]()
  }
}
