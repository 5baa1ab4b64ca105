import type { NativeRunningTime } from '../native.js'
import type { Server } from '../server/server.js'
import { timers } from '../timers.js'

/** Several beats fit into the shortest timeout between nodes, the 250 ms of Raft's heartbeats. */
const BEAT_MS = 50
/** A thread that hangs only slows the time down, because it may be waiting for a timeout. */
const MAX_SKIPPED_BEATS = 20
const NEVER_MS = 2 ** 32 - 1

/**
 * Keeps a busy process from looking like failed nodes.
 *
 * Nodes judge each other by their running time, which leaves out their own pauses. In one process that is not enough:
 * their links pass through this thread, and while it is blocked or starved, each would find the others silent. So their
 * running time passes only from beat to beat, and a beat needs this thread and those of every node to have run. The
 * threads of an isolated node do run, so it times out as usual.
 */
export class RunningTime {
  readonly #nodes: NativeRunningTime[] = []
  #timer = this.#scheduleBeat()
  #skippedBeats = 0
  #elapsedMs = 0
  #stoppedAtMs: number | undefined

  /** About how much running time the nodes have had. */
  get elapsedMs(): number {
    return this.#elapsedMs + (this.#stoppedAtMs === undefined ? 0 : timers.now() - this.#stoppedAtMs)
  }

  /** A server need not be removed: once it has stopped, it holds up no beat. */
  add(server: Server): void {
    const node = server.native.runningTime()
    if (node !== null) this.#nodes.push(node)
  }

  /** Leaves the nodes to their own time, so that their requests still time out. */
  stop(): void {
    timers.clearTimeout(this.#timer)
    this.#stoppedAtMs ??= timers.now()
    for (const node of this.#nodes.splice(0)) node.beat(NEVER_MS)
  }

  /** A cluster needs a working `setTimeout` to start, but a test may have faked `setInterval` before the import. */
  #scheduleBeat(): NodeJS.Timeout {
    return timers.setTimeout(() => this.#beat(), BEAT_MS).unref()
  }

  #beat(): void {
    this.#timer = this.#scheduleBeat()
    if (this.#skippedBeats < MAX_SKIPPED_BEATS && !this.#nodes.every(node => node.hasRun)) {
      this.#skippedBeats++
      return
    }
    this.#skippedBeats = 0
    for (const node of this.#nodes) node.beat(BEAT_MS)
    this.#elapsedMs += BEAT_MS
  }
}
