import { ConfigError, quoted } from '../errors.js'
import {
  type NativeBroker,
  type NativeNameServer,
  type NativeShutdownSummary,
  readBrokerConf,
  startBroker
} from '../native.js'
import { readOptions } from '../options.js'
import { holdProcess } from './hold-process.js'
import { BROKER_OPTIONS, type BrokerOptions, type ConfigValue } from './options.js'
import { serverError } from './server-error.js'

/** What a broker did until it stopped. */
export type ShutdownSummary = NativeShutdownSummary

/** How a broker is protected. */
export interface ServerSecurity {
  /** Which connections it accepts. */
  readonly tlsMode: 'disabled' | 'permissive' | 'enforcing'
  /** Whether requests must be signed by a known user. */
  readonly requiresCredentials: boolean
}

/** A broker with its message store, in this process. */
export class Broker {
  readonly #native: NativeBroker
  readonly #running = holdProcess(this)
  #stopped: Promise<ShutdownSummary> | undefined

  private constructor(native: NativeBroker) {
    this.#native = native
  }

  /**
   * Opens the store, recovers it, and starts to serve; resolves once the broker listens and its name servers have been told.
   * @throws ConfigError for an option that is unknown or wrong, and for a name server with a password or PEM in a setting
   * @throws ServerError when a setting is wrong, the directory is in use or unwritable, or the port is taken
   */
  static start(options: BrokerOptions = {}): Promise<Broker> {
    return Broker.startWith(options, undefined)
  }

  /** @internal */
  static async startWith(options: BrokerOptions, ownNameServer: NativeNameServer | undefined): Promise<Broker> {
    const { config, configText, grpcPort, tls, auth, nameServerCredentials, onEvent, onRecovery, clock } = readOptions(
      'Broker',
      BROKER_OPTIONS,
      options
    )
    try {
      const conf =
        configText +
        brokerConf({ ...tls, ...auth, namesrvCredentials: nameServerCredentials, grpcPort }) +
        brokerConf(config)
      checkSecrets(conf)
      return new Broker(
        await startBroker(
          conf,
          line => onEvent?.(line),
          progress => onRecovery?.(progress),
          clock?.native,
          ownNameServer
        )
      )
    } catch (error) {
      throw error instanceof ConfigError ? error : serverError(error)
    }
  }

  /** `host:port` of the broker. For port 0 it has the port that was free. */
  get address(): string {
    return this.#native.address
  }

  /** `host:port` of the gRPC port; `undefined` without `grpcPort`. */
  get grpcAddress(): string | undefined {
    return this.#native.grpcAddress ?? undefined
  }

  /** `host:port` of the metrics for Prometheus, under `/metrics`; `undefined` if they are not served. */
  get metricsAddress(): string | undefined {
    return this.#native.metricsAddress ?? undefined
  }

  /** How it is protected, after all options and files were read. */
  get security(): ServerSecurity {
    return { tlsMode: this.#native.tlsMode, requiresCredentials: this.#native.requiresCredentials }
  }

  /** A line for each setting that is unknown or has no effect, and for what is left unprotected. */
  get warnings(): readonly string[] {
    return this.#native.warnings
  }

  /**
   * Answers the pulls that it holds, leaves the name servers, flushes and closes the store. Further calls do nothing.
   */
  shutdown(): Promise<ShutdownSummary> {
    this.#stopped ??= this.#native
      .shutdown()
      .catch((error: unknown) => {
        throw serverError(error)
      })
      .finally(() => clearInterval(this.#running))
    return this.#stopped
  }

  /** `shutdown()`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.shutdown()
  }
}

/** Lines that are no settings are told by warnings, and addresses of name servers with all that happens to them. */
function checkSecrets(conf: string): void {
  if (conf.includes('-----BEGIN ')) throw new ConfigError('the configuration of a broker must be settings, not PEM')
  const wrong = readBrokerConf(conf).namesrvAddrs.find(address => address.includes('@'))
  if (wrong === undefined) return
  throw new ConfigError(`the setting namesrvAddr must name servers as host:port, not ${quoted(wrong)}`)
}

/** Settings as lines of a broker.conf; those that are undefined are left out. */
export function brokerConf(config: Readonly<Record<string, ConfigValue | undefined>>): string {
  const given = Object.entries(config).filter(([, value]) => value !== undefined)
  // Two line ends first: a last line that ends with a backslash would continue on the next.
  return `\n\n${given.map(([key, value]) => `${key}=${escape(String(value))}\n`).join('')}`
}

/** A value in Java's properties syntax: backslashes, as in Windows paths, would be taken for escapes. */
function escape(value: string): string {
  return value.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll('\r', '\\r')
}
