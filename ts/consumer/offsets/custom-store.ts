import { queueWithoutNamespace } from '../../client/namespace.js'
import type { ErrorReporter } from '../../diagnostics.js'
import type { MessageQueue } from '../../message/message-queue.js'
import { toLong } from '../../message/record.js'
import type { OffsetEntry } from './store.js'
import { OffsetStore } from './store.js'
import type { OffsetStorage } from '../config/offset-storage.js'

/**
 * A group's offsets, cached in memory and persisted by the application. The brokers get a copy, because they keep the
 * messages that a group has not finished.
 */
export class CustomOffsetStore extends OffsetStore {
  readonly #storage: OffsetStorage
  readonly #namespace: string | undefined
  #writes: Promise<unknown> = Promise.resolve()

  constructor(storage: OffsetStorage, namespace: string | undefined, report: ErrorReporter, pinStore?: OffsetStore) {
    super(report, pinStore)
    this.#storage = storage
    this.#namespace = namespace
  }

  async read(mq: MessageQueue): Promise<number> {
    const found = await this.#storage.readOffset(queueWithoutNamespace(this.#namespace, mq))
    if (found === undefined || found === null) return -1
    return toLong('an offset that was stored', found).toNumber()
  }

  async commit(queueKeys: ReadonlySet<string>): Promise<MessageQueue[]> {
    const snapshot = this.entriesOf(queueKeys).map(entry => ({ entry, offset: this.noteSent(entry) }))
    const write = this.#writes.then(() => this.#write(snapshot))
    this.#writes = Promise.allSettled([write])
    await write
    return []
  }

  override persistAll(queueKeys: ReadonlySet<string>): void {
    super.persistAll(queueKeys)
    if (this.pinStore === this) return
    for (const { mq, stored } of this.entriesOf(queueKeys)) if (stored >= 0) this.pinStore.update(mq, stored, false)
    this.pinStore.persistAll(queueKeys)
  }

  override forget(mq: MessageQueue): void {
    super.forget(mq)
    if (this.pinStore !== this) this.pinStore.forget(mq)
  }

  protected describe({ size }: ReadonlySet<string>): string {
    return `storing ${size} offsets with the option offsetStore`
  }

  async #write(snapshot: readonly { entry: OffsetEntry; offset: number }[]): Promise<void> {
    const changed = snapshot.filter(({ entry, offset }) => entry.stored !== offset)
    if (changed.length === 0) return
    await this.#storage.persist(
      changed.map(({ entry, offset }) => ({
        messageQueue: queueWithoutNamespace(this.#namespace, entry.mq),
        offset: toLong('offset', offset)
      }))
    )
    for (const { entry, offset } of changed) entry.stored = offset
  }
}
