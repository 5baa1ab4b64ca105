import { ConfigError, quoted } from '../errors.js'
import {
  type NativeBroker,
  type NativeLock,
  type NativeNameServer,
  type NativePlacement,
  type NativeShutdownSummary,
  readBrokerConf,
  startBroker
} from '../native.js'
import { readOptions } from '../options.js'
import { timers } from '../timers.js'
import { holdProcess } from './hold-process.js'
import { BROKER_OPTIONS, type BrokerOptions, type ConfigValue } from './options.js'
import { serverError } from './server-error.js'
import { sizeByContainer } from './container.js'
import { directoryDefaults } from './small-files.js'
import { stopOnPanic } from './stop-on-panic.js'

/** Statistics of a broker's run, returned by `shutdown()`. */
export type ShutdownSummary = NativeShutdownSummary

/** The effective security settings of a broker. */
export interface ServerSecurity {
  /** Whether TLS is disabled, optional or required. */
  readonly tlsMode: 'disabled' | 'permissive' | 'enforcing'
  /** Whether requests must be signed by a known user. */
  readonly requiresCredentials: boolean
}

/** A broker with its message store, in this process. */
export class Broker {
  /** Resolves if a panic stops it. @internal */
  readonly panicked: Promise<void>
  readonly #native: NativeBroker
  readonly #logLock: NativeLock | undefined
  readonly #running = holdProcess(this)
  readonly #directoryWarnings: string[] = []
  #stopped: Promise<ShutdownSummary> | undefined

  private constructor(native: NativeBroker, logLock: NativeLock | undefined, onEvent: BrokerOptions['onEvent']) {
    this.#logLock = logLock
    this.#native = native
    this.panicked = stopOnPanic(this, onEvent)
  }

  /**
   * Opens and recovers the store. Resolves once the broker is listening and has tried to register with its name
   * servers.
   * @throws ConfigError if an option is unknown or invalid, or the settings contain PEM data or a name server URL with
   *   a password, or a secured node or a directory that comes from one would start unsecured or lacks its certificate
   * @throws ServerError if a setting is invalid, the directory is locked or not writable, or the port is in use
   */
  static start(options: BrokerOptions = {}): Promise<Broker> {
    return Broker.startWith(options, undefined)
  }

  /** `group` places the broker among the replica groups of this process. @internal */
  static async startWith(
    options: BrokerOptions,
    ownNameServer: NativeNameServer | undefined,
    group?: {
      readonly placement: NativePlacement
      readonly first: NativeBroker | undefined
      /** The data directory of the first group. */
      readonly nodeDir?: string
    }
  ): Promise<Broker> {
    const own = readOptions('Broker', BROKER_OPTIONS, options)
    const { config, configText, grpcPort, tls, auth, nameServerCredentials, onEvent, onRecovery, clock } = own
    const { locateStore } = await import('../data-directory/locate.js')
    const { checkLog, withLogLock } = await import('../data-directory/log.js')
    const { checkStart, recordStart } = await import('./recorded-start.js')
    const { restoredDefaults } = await import('./restored.js')
    try {
      const givenText =
        configText +
        brokerConf({ ...tls, ...auth, namesrvCredentials: nameServerCredentials, grpcPort }) +
        brokerConf({ allowUnsecured: own.allowUnsecured || undefined, ...config })
      checkSecrets(givenText)
      sizeByContainer()
      const store = locateStore({ configText: givenText }, readBrokerConf(givenText).storePathRootDir)
      const located = givenText + brokerConf(store.settings)
      const inherited = checkStart(store, located)
      // A group that was added after a restore has no settings of its own, and takes those of the first.
      const restored = restoredDefaults(store.root) || restoredDefaults(group?.nodeDir ?? store.root)
      const conf = restored + inherited.defaults + (await directoryDefaults(readBrokerConf(located))) + located
      checkLog(store, readBrokerConf(conf))
      const { opened: native, lock } = await withLogLock(store, () =>
        startBroker(
          conf,
          line => onEvent?.(line),
          progress => onRecovery?.(progress),
          clock?.native,
          ownNameServer,
          group?.placement,
          group?.first
        )
      )
      const broker = new Broker(native, lock, onEvent)
      const recorded = await recordStart(store, conf, group?.placement.groups ?? [])
      broker.#directoryWarnings.push(...inherited.warnings, ...recorded)
      return broker
    } catch (error) {
      throw error instanceof ConfigError ? error : serverError(error)
    }
  }

  /** @internal */
  get native(): NativeBroker {
    return this.#native
  }

  /** `host:port` of the broker, with the actual port if 0 was requested. */
  get address(): string {
    return this.#native.address
  }

  /** `host:port` of the gRPC port; `undefined` without `grpcPort`. */
  get grpcAddress(): string | undefined {
    return this.#native.grpcAddress ?? undefined
  }

  /** `host:port` of the Prometheus endpoint `/metrics`, or `undefined` if it is disabled. */
  get metricsAddress(): string | undefined {
    return this.#native.metricsAddress ?? undefined
  }

  /** The effective security settings. */
  get security(): ServerSecurity {
    return { tlsMode: this.#native.tlsMode, requiresCredentials: this.#native.requiresCredentials }
  }

  /** Warnings about unknown or ineffective settings, and about missing protection. */
  get warnings(): readonly string[] {
    return [...this.#native.warnings, ...this.#directoryWarnings]
  }

  /** Completes pending pulls, unregisters from the name servers, and flushes and closes the store. Idempotent. */
  shutdown(): Promise<ShutdownSummary> {
    this.#stopped ??= this.#native
      .shutdown()
      .catch((error: unknown) => {
        throw serverError(error)
      })
      .finally(() => {
        this.#logLock?.release()
        timers.clearInterval(this.#running)
      })
    return this.#stopped
  }

  /** The same as {@link shutdown}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.shutdown()
  }
}

/**
 * Rejects secrets that would be logged: warnings quote lines that are not settings, and events quote name server
 * addresses.
 */
function checkSecrets(conf: string): void {
  if (conf.includes('-----BEGIN ')) throw new ConfigError('the configuration of a broker must be settings, not PEM')
  const wrong = readBrokerConf(conf).namesrvAddrs.find(address => address.includes('@'))
  if (wrong === undefined) return
  throw new ConfigError(`the setting namesrvAddr must name servers as host:port, not ${quoted(wrong)}`)
}

/** Settings as lines of a broker.conf; those that are undefined are left out. */
export function brokerConf(config: Readonly<Record<string, ConfigValue | undefined>>): string {
  const given = Object.entries(config).filter(([, value]) => value !== undefined)
  // Starts with two newlines: a last line that ends with a backslash would continue on the next.
  return `\n\n${given.map(([key, value]) => `${key}=${escape(String(value))}\n`).join('')}`
}

/** A value in Java's properties syntax: backslashes, as in Windows paths, would be taken for escapes. */
function escape(value: string): string {
  return value.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll('\r', '\\r')
}
