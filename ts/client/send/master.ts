import type { Features } from '../broker-features.js'
import type { ClientInstance } from '../client-instance.js'
import { Window } from './window.js'

/** What the sends to one broker have to know of its master. It holds until a route or a connection changes. */
export class Master {
  /** Undefined while the broker has no master. */
  readonly address: string | undefined
  /** Undefined until the master has responded on its current connection. */
  readonly features: Features | undefined
  /** The same, or else those of its last connection. */
  readonly latest: Features | undefined
  /** The id of its data, by the route. */
  readonly storeId: string | undefined
  /** Whether a connection has closed since the server at its address last showed that id. */
  readonly mayBeReplaced: boolean
  readonly window: Window
  /** Whether the entries of a batch leave in one frame. */
  readonly sharesFrames: boolean
  /** Whether it may store the requests of a connection in any order. */
  readonly mayReorder: boolean
  /** Whether it stores them in order, but also behind one that it has refused, as ours does before 0.7.0. */
  readonly mayLeaveGaps: boolean
  readonly #instance: ClientInstance
  readonly #version: number

  constructor(instance: ClientInstance, brokerName: string) {
    const address = instance.routes.masterAddress(brokerName)
    this.address = address
    this.features = instance.features.of(address ?? '')
    this.latest = instance.features.latest(address ?? '')
    this.storeId = instance.routes.storeId(brokerName)
    this.mayBeReplaced =
      this.storeId !== undefined && this.latest !== undefined && this.features?.storeId !== this.storeId
    this.window = address === undefined ? new Window() : instance.windows.of(address)
    this.sharesFrames = this.features?.takesSharedFrames === true && !instance.remoting.hasHooks
    this.mayReorder = this.latest?.isOwn !== true
    this.mayLeaveGaps = !this.mayReorder && this.latest?.checksOrder === false
    this.#instance = instance
    this.#version = versionOf(instance)
  }

  get isCurrent(): boolean {
    return this.#version === versionOf(this.#instance)
  }
}

/** Both only grow. */
function versionOf({ routes, features }: ClientInstance): number {
  return routes.version + features.version
}
