import { join } from 'node:path'
import { ConfigError } from '../errors.js'
import { type NativeNameServer, startNameServer } from '../native.js'
import { readOptions } from '../options.js'
import { brokerConf } from './broker.js'
import { timers } from '../timers.js'
import { holdProcess } from './hold-process.js'
import { NAME_SERVER_OPTIONS, type NameServerOptions } from './options.js'
import { findSelf } from './peers.js'
import { serverError } from './server-error.js'
import { stopOnPanic } from './stop-on-panic.js'

/** A name server in this process. */
export class NameServer {
  /** Resolves if a panic stops it. @internal */
  readonly panicked: Promise<void>
  readonly #native: NativeNameServer
  readonly #running = holdProcess(this)
  #stopped: Promise<number> | undefined

  private constructor(native: NativeNameServer, onEvent: NameServerOptions['onEvent']) {
    this.#native = native
    this.panicked = stopOnPanic(this, onEvent)
  }

  /**
   * Starts a name server. Resolves once it is listening.
   * @throws ConfigError if an option is unknown or invalid
   * @throws ServerError if the address cannot be bound, or the directory, a setting or a certificate is unusable
   */
  static start(options: NameServerOptions = {}): Promise<NameServer> {
    return NameServer.startWith(options, 0)
  }

  /** `brokers` is the number of brokers in this process. If there are any, `configText` is the first broker's. @internal */
  static async startWith(options: NameServerOptions, brokers: number): Promise<NameServer> {
    const isEmbedded = brokers > 0
    const own = readOptions('NameServer', NAME_SERVER_OPTIONS, options)
    const { tls, credentials, configText, host, port, dataDir, peers, advertise, onEvent, clock } = own
    // The default must not replace the setting in `configText`.
    const allowTunnels = own.allowTunnels || undefined
    const conf = configText + brokerConf({ ...tls, namesrvCredentials: credentials, allowTunnels })
    let controller
    if (peers.length > 0) {
      if (dataDir === undefined || clock !== undefined)
        throw new ConfigError('option peers needs a dataDir (--data) and the system clock')
      const { index } = await findSelf(peers, [advertise, host], port)
      controller = { peers: [...peers], index, directory: join(dataDir, 'controller'), brokers }
    }
    try {
      return new NameServer(
        await startNameServer(
          host,
          port,
          dataDir,
          line => onEvent?.(line),
          clock?.native,
          conf,
          isEmbedded,
          controller,
          own.outsidePort
        ),
        onEvent
      )
    } catch (error) {
      throw serverError(error)
    }
  }

  /** @internal */
  get native(): NativeNameServer {
    return this.#native
  }

  /** Warnings about ineffective settings and missing protection. */
  get warnings(): readonly string[] {
    return this.#native.warnings
  }

  /** `host:port` of the name server, with the actual port if 0 was requested. */
  get address(): string {
    return this.#native.address
  }

  /** The port for clients in another network; `undefined` without the option `outsidePort`. */
  get outsidePort(): number | undefined {
    return this.#native.outsidePort ?? undefined
  }

  /** Sends pending responses and closes all connections. Resolves with the number of connections closed. Idempotent. */
  shutdown(): Promise<number> {
    this.#stopped ??= this.#native
      .shutdown()
      .catch((error: unknown) => {
        throw serverError(error)
      })
      .finally(() => timers.clearInterval(this.#running))
    return this.#stopped
  }

  /** The same as {@link shutdown}, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.shutdown()
  }
}
