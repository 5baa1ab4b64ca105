/** Apache's real proxy in cluster mode, as a child process on loopback. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { SessionCredentialsInit } from '../../../ts/index.js'
import { OwnedProcess, TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { type ServerProcess, untilReady } from '../../support/servers/server-process.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'
import { SMALL_HEAP } from './apache-server.js'
import { PEER_JVM_FLAGS, proxyClassPath } from './java-peer.js'

/** How Apache's proxy is started. */
export interface ApacheProxyOptions {
  readonly nameServerAddress: string
  /** Has `LoopbackProxy` and the jars of a release; those of the peer by default. */
  readonly classPath?: string
  /** Whether it refuses plain TCP. It accepts TLS in any case, with the certificate of __test__/fixtures/tls. */
  readonly requiresTls?: boolean
  /** Keeps Apache's default cache times, which tests shorten, and gives the JVM a large heap and its optimizer. */
  readonly benchmark?: boolean
  /** Further entries of proxy.json. */
  readonly settings?: object
}

/** The proxy gives up if its first request takes 3 seconds, which a cold JVM on a busy machine may need. */
const MAX_LAUNCHES = 3
const START_MS = 180_000

const BENCHMARK_HEAP = ['-Xms1g', '-Xmx1g']

/** Tests create topics and groups while the proxy runs. By default it would notice them after 20 seconds. */
const QUICK_REFRESH = {
  transactionHeartbeatPeriodSecond: 1,
  topicRouteServiceCacheRefreshSeconds: 1,
  subscriptionGroupConfigCacheRefreshSeconds: 1
}

const CERTIFICATE = {
  tlsTestModeEnable: false,
  tlsCertPath: tlsFixture('server.pem'),
  tlsKeyPath: tlsFixture('server.key')
}

/** The settings with which the proxy checks signatures and permissions. It reads them from the brokers, as `admin`. */
export function checkingUsers(admin: SessionCredentialsInit): object {
  return {
    enableAclRpcHookForClusterMode: true,
    innerClientAuthenticationCredentials: JSON.stringify(admin),
    authenticationEnabled: true,
    authenticationMetadataProvider: 'org.apache.rocketmq.proxy.auth.ProxyAuthenticationMetadataProvider',
    authorizationEnabled: true,
    authorizationMetadataProvider: 'org.apache.rocketmq.proxy.auth.ProxyAuthorizationMetadataProvider'
  }
}

/** Apache's proxy in a process of its own. */
export class ApacheProxy implements ServerProcess {
  #process: OwnedProcess

  private constructor(
    readonly port: number,
    private readonly javaArguments: readonly string[],
    private readonly home: TemporaryDirectory
  ) {
    this.#process = this.#launch()
  }

  /** The current process, which a restart replaces. */
  get process(): OwnedProcess {
    return this.#process
  }

  /** `host:port` for remoting and gRPC alike. Our clients take it as their name server. */
  get address(): string {
    return `127.0.0.1:${this.port}`
  }

  /** `host:port` of the gRPC server itself, to which {@link address} forwards. */
  get grpcAddress(): string {
    return `127.0.0.1:${this.port + 1}`
  }

  /** Starts it on free ports and resolves once it listens. */
  static async start(options: ApacheProxyOptions): Promise<ApacheProxy> {
    const home = new TemporaryDirectory()
    const port = await freePort()
    const config = join(home.path, 'proxy.json')
    writeFileSync(
      config,
      JSON.stringify({
        namesrvAddr: options.nameServerAddress,
        rocketMQClusterName: 'DefaultCluster',
        localServeAddr: '127.0.0.1',
        remotingListenPort: port,
        grpcServerPort: port + 1,
        // Routes would otherwise send Apache's SDKs to the gRPC server's own port.
        useEndpointPortFromRequest: true,
        ...(options.benchmark ? {} : QUICK_REFRESH),
        ...CERTIFICATE,
        ...options.settings
      })
    )
    const javaArguments = [
      ...(options.benchmark ? BENCHMARK_HEAP : SMALL_HEAP),
      ...PEER_JVM_FLAGS,
      `-Dtls.server.mode=${options.requiresTls ? 'enforcing' : 'permissive'}`,
      // A proxy that demands TLS would also use it towards the brokers.
      '-Dtls.enable=false',
      `-Duser.home=${home.path}`,
      `-Dcom.rocketmq.proxy.configPath=${config}`,
      '-cp',
      options.classPath ?? (await proxyClassPath())
    ]
    return new ApacheProxy(port, javaArguments, home).#untilListening()
  }

  /** Kills it, starts it again on the same ports, and resolves once it listens. */
  async restart(): Promise<void> {
    await this.#process.kill()
    this.#process = this.#launch()
    await this.#untilListening()
  }

  #launch(): OwnedProcess {
    return new OwnedProcess('java', [...this.javaArguments, 'PeerServer', 'LoopbackProxy'], {
      env: { ...process.env, ROCKETMQ_HOME: this.home.path }
    })
  }

  async #untilListening(): Promise<ApacheProxy> {
    const listens = () => this.#process.output.includes('the proxy listens')
    for (let launches = 1; launches < MAX_LAUNCHES; launches++) {
      await until('the proxy listens or exits', () => listens() || !this.#process.running, { timeoutMs: START_MS })
      if (listens()) break
      this.#process = this.#launch()
    }
    return untilReady(this, async () => listens())
  }

  /** Kills it. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process.kill()
    this.home[Symbol.dispose]()
  }
}
