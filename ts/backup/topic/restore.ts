/**
 * Brings one topic of a snapshot back into a running cluster. The target alone says what is still missing, so a restore
 * keeps no state, and can be repeated at any time.
 */
import { randomUUID } from 'node:crypto'
import type { Admin } from '../../admin/admin.js'
import { isOfFailover } from '../../admin/requests/failover.js'
import { FIRST_CONTACT_MS, waitOut } from '../../client/wait-out.js'
import { toError } from '../../errors.js'
import { counted } from '../../format.js'
import { pause, timers } from '../../timers.js'
import { LockLapsed, RestoreLock } from './lock.js'
import { PresentMessages } from './present.js'
import { LeftOut, type SourceTopic } from './source.js'
import { type QueueRange, TargetTopic } from './target.js'
import { TopicWriter, Written } from './writer.js'

/** How long it waits for a broker that has gone away during the restore. */
const MAX_BROKER_WAIT_MS = 60_000
const RETRY_MS = 500

/** Shows what a restore is doing. */
export interface TopicProgress {
  /** A step begins, whose progress counts messages of the target or bytes of the backup. */
  begin(text: string, unit?: 'messages' | 'bytes'): void
  readonly update: (done: number, total: number) => void
}

/** The outcome of a restore. */
export interface RestoredTopic extends Written {
  /** Messages that the target had already. */
  readonly skipped: number
  readonly leftOut: LeftOut
}

/** Stores the messages of `source` that an existing topic lacks. @throws Error that says how many were stored before */
export async function restoreTopic(
  admin: Admin,
  source: SourceTopic,
  topic: string,
  progress: TopicProgress
): Promise<RestoredTopic> {
  const restore = new TopicRestore(admin, source, topic, progress)
  try {
    return await restore.run()
  } catch (error) {
    const { stored } = restore.written
    if (stored === 0) throw error
    throw new Error(
      `${toError(error).message}; ${counted(stored, 'message')} reached topic ${topic}, and the same command continues with the others`,
      { cause: error }
    )
  }
}

class TopicRestore {
  readonly written = new Written()
  /** Every attempt has the same id, so none waits for the lock of the one before. */
  readonly #lockOwner = `restore@${randomUUID()}`
  /** Whether all brokers were up at some time. Until then it waits for none, because they may be down for good. */
  #hasBegun = false

  constructor(
    private readonly admin: Admin,
    private readonly source: SourceTopic,
    private readonly topic: string,
    private readonly progress: TopicProgress
  ) {}

  async run(): Promise<RestoredTopic> {
    let deadlineMs = 0
    let storedAtFailure: number | undefined
    for (;;) {
      try {
        return await this.#attempt()
      } catch (error) {
        const isTemporary = error instanceof LockLapsed || isOfFailover(error)
        if (!this.#hasBegun || !isTemporary) throw error
        if (storedAtFailure !== this.written.stored) {
          storedAtFailure = this.written.stored
          deadlineMs = timers.now() + MAX_BROKER_WAIT_MS
          this.progress.begin(`${toError(error).message}; trying again`)
        }
        if (timers.now() > deadlineMs) throw error
      }
      await pause(RETRY_MS)
    }
  }

  async #attempt(): Promise<RestoredTopic> {
    const { admin, source, topic, progress, written } = this
    const target = await waitOut(FIRST_CONTACT_MS, () => TargetTopic.open(admin, topic))
    this.#hasBegun = true
    await using lock = new RestoreLock(admin.requests, topic, this.#lockOwner)
    await lock.take(target.masters, () =>
      progress.begin(
        `waiting for another restore of topic ${topic}; one that was killed can block it for up to a minute`
      )
    )
    const ranges = await target.ranges()
    const present = await this.#findPresent(target, ranges)
    await using writer = new TopicWriter(admin.requests.instance, {
      target,
      ranges,
      configs: source.configs,
      lock,
      written
    })
    await writer.start()
    progress.begin(`restoring into topic ${topic}`)
    const leftOut = new LeftOut()
    let total = 0
    for await (const messages of source.read(leftOut, progress.update)) {
      for (const message of messages) {
        if (!present.take(total++, message)) writer.add(message)
        if (writer.isFull) await writer.send()
      }
    }
    await writer.finish()
    return { ...written, skipped: Math.max(0, total - written.stored), leftOut }
  }

  async #findPresent(target: TargetTopic, ranges: readonly QueueRange[]): Promise<PresentMessages> {
    const total = ranges.reduce((sum, { min, max }) => sum + max.sub(min).toNumber(), 0)
    const present = new PresentMessages(total, () => this.source.read(new LeftOut(), () => undefined))
    if (total === 0) return present
    this.progress.begin(`comparing with the ${counted(total, 'message')} that topic ${this.topic} has`, 'messages')
    let done = 0
    await present.load(target.read(ranges, () => this.progress.update(++done, total)))
    return present
  }
}
