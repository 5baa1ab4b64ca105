/** Brokers of both sides that can be stopped and started again on their directory, each with a name server that stays. */
import { ApacheBroker, ApacheNameServer } from '../../__test__/interop/helpers/apache-server.js'
import { TemporaryDirectory } from '../../__test__/support/owned.js'
import { NativeNameServer, NativeServer } from '../../__test__/support/servers/native-server.js'
import type { BrokerProperties } from '../../__test__/support/servers/server-process.js'
import { APACHE_BROKER_HEAP, type Side, UNSYNCED } from '../e2e/servers.js'

/** A broker that is measured. */
export class MeasuredBroker implements AsyncDisposable {
  readonly #directory = new TemporaryDirectory()
  #broker: NativeServer | ApacheBroker | undefined

  private constructor(
    readonly side: Side,
    private readonly names: NativeNameServer | ApacheNameServer,
    private readonly properties: BrokerProperties,
    private readonly main: string | undefined
  ) {}

  /**
   * Starts name server and broker.
   *
   * @param properties lines of broker.conf
   * @param main the command line of another checkout, for our broker
   */
  static async start(side: Side, properties: BrokerProperties, main?: string): Promise<MeasuredBroker> {
    const names = await (side === 'ours' ? NativeNameServer : ApacheNameServer).start()
    const broker = new MeasuredBroker(side, names, properties, main)
    await broker.start()
    return broker
  }

  /** `host:port` of the name server. */
  get nameServer(): string {
    return this.names.address
  }

  /** Process id of the broker. */
  get pid(): number {
    return this.#running.process.pid
  }

  /** Port of the broker. */
  get port(): number {
    return this.#running.port
  }

  get #running(): NativeServer | ApacheBroker {
    if (this.#broker === undefined) throw new Error(`the broker of ${this.side} does not run`)
    return this.#broker
  }

  /** Starts the broker on its directory, and resolves once clients can find it. @returns milliseconds it took */
  async start(): Promise<number> {
    const options = {
      storeDirectory: this.#directory.path,
      nameServerPort: this.names.port,
      properties: { ...UNSYNCED, ...this.properties }
    }
    const startedAt = performance.now()
    this.#broker =
      this.side === 'ours'
        ? await NativeServer.start({ ...options, main: this.main })
        : await ApacheBroker.start({ ...options, heap: APACHE_BROKER_HEAP, benchmark: true })
    return performance.now() - startedAt
  }

  /** Stops the broker in order. */
  async stop(): Promise<void> {
    await this.#broker?.stop()
    await this.#broker?.[Symbol.asyncDispose]()
    this.#broker = undefined
  }

  /** Kills the broker with SIGKILL. */
  async kill(): Promise<void> {
    await this.#broker?.process.kill()
    await this.#broker?.[Symbol.asyncDispose]()
    this.#broker = undefined
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#broker?.[Symbol.asyncDispose]()
    await this.names[Symbol.asyncDispose]()
    this.#directory[Symbol.dispose]()
  }
}
