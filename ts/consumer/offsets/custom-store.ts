import { queueWithoutNamespace } from '../../client/namespace.js'
import type { ErrorReporter } from '../../diagnostics.js'
import { toError } from '../../errors.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { toLong } from '../../message/record.js'
import type { ControllableOffset } from './store.js'
import { OffsetTable } from './store.js'
import type { OffsetStorage } from '../config/offset-storage.js'

/** Offsets of a group that are kept here and stored by the program. */
export class CustomOffsetStore extends OffsetTable {
  readonly #storage: OffsetStorage
  readonly #namespace: string | undefined
  readonly #report: ErrorReporter
  /** What the program has stored, by queue. */
  readonly #stored = new Map<string, number>()
  #writes: Promise<void> = Promise.resolve()

  constructor(storage: OffsetStorage, namespace: string | undefined, report: ErrorReporter) {
    super()
    this.#storage = storage
    this.#namespace = namespace
    this.#report = report
  }

  protected async read(mq: MessageQueue): Promise<number> {
    const found = await this.#storage.readOffset(queueWithoutNamespace(this.#namespace, mq))
    if (found === undefined || found === null) return -1
    const offset = toLong('an offset that was stored', found).toNumber()
    this.#stored.set(mq.key, offset)
    return offset
  }

  persist(mq: MessageQueue): Promise<void> {
    return this.flush(new Set([mq.key]))
  }

  persistAll(queueKeys: ReadonlySet<string>): void {
    void this.flush(queueKeys)
  }

  flush(queueKeys: ReadonlySet<string>): Promise<void> {
    const entries = [...queueKeys].flatMap(key => this.table.get(key) ?? []).map(entry => ({ ...entry }))
    this.#writes = this.#writes.then(() => this.#write(entries))
    return this.#writes
  }

  async #write(entries: readonly ControllableOffset[]): Promise<void> {
    const changed = entries.filter(({ mq, offset }) => this.#stored.get(mq.key) !== offset)
    if (changed.length === 0) return
    try {
      const offsets = changed.map(({ mq, offset }) => ({
        messageQueue: queueWithoutNamespace(this.#namespace, mq),
        offset: toLong('offset', offset)
      }))
      await this.#storage.persist(offsets)
      for (const { mq, offset } of changed) this.#stored.set(mq.key, offset)
    } catch (error) {
      this.#report(toError(error), `storing ${changed.length} offsets by the option offsetStore`)
    }
  }
}
