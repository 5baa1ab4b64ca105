import type { MessageQueue } from '../../message/message-queue.js'
import type { AutoList } from './auto-lists.js'
import type { Charge } from './back-pressure.js'
import { isKeyless } from './content.js'
import type { Binding } from './destination.js'
import type { Send } from './send.js'
import type { Followers, SendContent } from './types.js'
import type { Waiter } from './waiter.js'

/**
 * All that a batch keeps of one attempt. Slots are reused, so the garbage collector need not copy them while they are
 * in flight.
 */
export class Slot implements Followers {
  /** Who gets the outcome: a send with state of its own, or else the caller. Undefined once that has happened. */
  recipient: Send | Waiter | undefined = undefined
  /** Where its entry begins. */
  start = 0
  /** The size of its entry while a retry would be read from that, and otherwise 0. */
  keptBytes = 0
  bodyBytes = 0
  idHead = ''
  idCount = 0
  msgIds: string | undefined = undefined
  hasDeduplicationId = false
  /** Whether it may go into an automatic list. */
  mayCombine = false
  isKeyless = false
  /** The time of the whole send, and of this attempt. A request with lists may have more. */
  timeoutMs = 0
  requestMs = 0
  /** The automatic list that it is in. That decides its queue and its born time. */
  list: AutoList | undefined = undefined

  // A `Send` has the rest itself.
  /** Set if a retry is made from this, and not from its entry. */
  content: SendContent | undefined = undefined
  binding: Binding = 'none'
  /** Its position if its send queue counts it, and otherwise 0. */
  serial = 0
  charge: Charge = 'single'
  signal: Followers['signal'] = undefined
  observer: Followers['observer'] = undefined
  trace: Followers['trace'] = undefined
  bulk: Followers['bulk'] = undefined

  constructor(public mq: MessageQueue) {}

  fill(mq: MessageQueue, content: SendContent, start: number): void {
    this.mq = mq
    this.start = start
    this.bodyBytes = content.bodyBytes
    this.idHead = content.idHead
    this.idCount = content.idCount
    this.msgIds = content.msgIds
    this.mayCombine = content.labels !== undefined
    this.isKeyless = isKeyless(content)
    this.hasDeduplicationId = content.deduplicationIds !== undefined
  }

  follow(waiter: Waiter, { signal, observer, trace, bulk }: Followers): void {
    this.recipient = waiter
    this.signal = signal
    this.observer = observer
    this.trace = trace
    this.bulk = bulk
  }

  clear(): void {
    this.recipient = undefined
    this.keptBytes = 0
    this.msgIds = undefined
    this.list = undefined
    this.content = undefined
    this.signal = undefined
    this.observer = undefined
    this.trace = undefined
    this.bulk = undefined
  }
}
