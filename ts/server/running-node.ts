import { ConfigError } from '../errors.js'
import {
  type NativeLock,
  type NativeMembership,
  type NativeNode,
  type NativeNodePlan,
  type NativeNodeSummary,
  startNode
} from '../native.js'
import { timers } from '../timers.js'
import { sizeByContainer } from './container.js'
import { holdProcess } from './hold-process.js'
import type { BrokerOptions } from './options.js'
import { serverError } from './server-error.js'

/** The membership of a node without a cluster. */
export const SINGLE: NativeMembership = { peers: [], index: 0, join: [] }

type Options = Pick<BrokerOptions, 'onEvent' | 'onRecovery' | 'clock'>

/** The addon's node behind a `Server`, a `Broker` or a `NameServer`, with what this process holds for it. */
export class RunningNode {
  readonly native: NativeNode
  /** About the data directories, and the settings of the brokers and the name server. */
  readonly warnings: readonly string[]
  /** Resolves if a panic stops it. */
  readonly panicked: Promise<void>
  readonly #logLocks: readonly NativeLock[]
  readonly #running = holdProcess(this)
  #stopped: Promise<NativeNodeSummary> | undefined

  private constructor(
    native: NativeNode,
    logLocks: readonly NativeLock[],
    directoryWarnings: readonly (readonly string[])[],
    onEvent: Options['onEvent']
  ) {
    this.native = native
    this.#logLocks = logLocks
    const ofBrokers = native.brokers.flatMap(({ warnings }, index) => [...warnings, ...directoryWarnings[index]!])
    this.warnings = [...ofBrokers, ...(native.nameServer?.warnings ?? [])]
    this.panicked = new Promise(resolve => {
      native.onPanic(reason => {
        // The application's own call of `shutdown()` gets this rejection.
        this.shutdown().catch(() => undefined)
        resolve()
        onEvent?.(`stopping: ${reason}`)
      })
    })
  }

  /**
   * Each broker's directory adds its own defaults to the settings in `plan`.
   *
   * @throws ConfigError if the settings contain a secret that would be logged, or a directory would lose its protection
   * @throws ServerError if a setting is invalid, a directory is locked or not writable, or a port is in use
   */
  static async start(plan: NativeNodePlan, { onEvent, onRecovery, clock }: Options): Promise<RunningNode> {
    // A program that only has clients does not load this.
    const { withDirectories } = await import('./directories.js')
    try {
      sizeByContainer()
      const { opened, logLocks, warnings } = await withDirectories(plan.brokers, (brokers, onStarted) =>
        startNode(
          { ...plan, brokers },
          line => onEvent?.(line),
          progress => onRecovery?.(progress),
          onStarted,
          clock?.native
        )
      )
      return new RunningNode(opened, logLocks, warnings, onEvent)
    } catch (error) {
      throw error instanceof ConfigError ? error : serverError(error)
    }
  }

  /** Idempotent. @throws ServerError if a store could not be flushed, or a panic has stopped the node */
  shutdown(): Promise<NativeNodeSummary> {
    this.#stopped ??= this.native
      .shutdown()
      .catch((error: unknown) => {
        throw serverError(error)
      })
      .finally(() => {
        for (const lock of this.#logLocks) lock.release()
        timers.clearInterval(this.#running)
      })
    return this.#stopped
  }
}
