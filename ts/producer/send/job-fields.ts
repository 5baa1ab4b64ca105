import { InvalidArgumentError } from '../../errors.js'
import { MAX_PRIORITY, UNSUPPORTED_FIELDS } from '../../message/job-fields.js'
import type { Message } from '../../message/message.js'
import { jobFieldsOf, liteTopicOf, priorityOf, withoutPriorityField } from '../../message/message.js'
import type { SendArguments } from './arguments.js'
import type { Sender } from './pending-send.js'
import { PriorityTopics } from './priority-topics.js'

/** Whether a message needs {@link JobFields}. Nearly none does. */
export function hasJobFields(message: Message): boolean {
  return jobFieldsOf(message) !== undefined || priorityOf(message) !== undefined
}

/**
 * Decides whether a message is sent with its priority, and reports each kind of field that has no effect once. Such a field may be the
 * application's own, so it never fails a send or changes the order of messages.
 */
export class JobFields {
  readonly #context: Sender
  readonly #topics: PriorityTopics
  readonly #keepOpen: (work: Promise<void>) => void
  readonly #reported = new Set<string>()
  readonly #watched = new WeakSet<Promise<void>>()

  /** @param keepOpen makes the shutdown wait, so that a producer that sends one message gets its report too */
  constructor(context: Sender, keepOpen: (work: Promise<void>) => void) {
    this.#context = context
    this.#topics = new PriorityTopics(context)
    this.#keepOpen = keepOpen
  }

  /** The message as it is to be sent. */
  forMessage(message: Message, args: SendArguments): Message {
    return this.#admit(message, chosenQueue(args))
  }

  /** The messages of one request, which goes to one queue. */
  forList(messages: readonly Message[], args: SendArguments): readonly Message[] {
    const isKeyed = messages.some(({ orderingKey }) => orderingKey !== undefined)
    const rival = chosenQueue(args) ?? (isKeyed ? 'an orderingKey' : undefined)
    const admitted = messages.map(message => this.#admit(message, rival))
    const first = priorityOf(admitted[0]!)
    if (rival === undefined && admitted.some(message => priorityOf(message) !== first)) {
      const text =
        'send() stores a list in one queue, so all its messages are delivered at the highest of their priorities'
      this.#report(admitted[0]!.topic, 'priority', `${text}: use sendBatch(), which splits messages by priority`)
    }
    return admitted
  }

  /** The messages of `sendBatch()`. It waits for the topic's type, because splitting them by priority changes their order. */
  async forBatches(messages: readonly Message[], args: SendArguments): Promise<readonly Message[]> {
    const admit = (list: readonly Message[]): Message[] => list.map(message => this.forMessage(message, args))
    const admitted = admit(messages)
    if (admitted.every(message => priorityOf(message) === undefined)) return admitted
    await this.#topics.check(admitted[0]!.topic).pending
    return admit(admitted)
  }

  /** @param rival what else decides the queue of the send */
  #admit(message: Message, rival: string | undefined): Message {
    const { topic } = message
    const fields = jobFieldsOf(message) ?? []
    for (const name of fields) {
      const advice = UNSUPPORTED_FIELDS.get(name)
      if (advice !== undefined) this.#report(topic, name, `a message has no field ${name}, so it is ignored: ${advice}`)
    }
    const isField = fields.includes('priority')
    if (priorityOf(message) === undefined) {
      if (isField)
        this.#report(topic, 'priority', `priority is ignored unless it is an integer from 0 to ${MAX_PRIORITY}`)
      return message
    }
    const decider = isField ? (keyOf(message) ?? rival) : undefined
    if (decider !== undefined) {
      this.#report(
        topic,
        'priority',
        `priority is ignored together with ${decider}, which decides the queue: use only one of them`
      )
    }
    return decider !== undefined || this.#isOrdinary(topic) ? withoutPriorityField(message) : message
  }

  /** Sends do not wait for the lookup, so the first ones to such a topic have their priority. */
  #isOrdinary(topic: string): boolean {
    const check = this.#topics.check(topic)
    const { pending } = check
    if (pending !== undefined && !this.#watched.has(pending)) {
      this.#watched.add(pending)
      this.#keepOpen(pending.then(() => void (check.isOrdinary && this.#reportOrdinary(topic))))
    }
    return check.isOrdinary
  }

  #reportOrdinary(topic: string): void {
    this.#report(
      topic,
      'priority',
      `priority is ignored, because topic ${topic} is not a priority topic: set its attribute message.type to PRIORITY ` +
        `(rocketmq-native topics update ${topic} --type PRIORITY), which needs RocketMQ 5.4 or this package's broker`
    )
  }

  #report(topic: string, field: string, text: string): void {
    if (this.#reported.has(text)) return
    this.#reported.add(text)
    // Process warnings are rate-limited by this text, so it names the field.
    const doing = `sending the field ${field} to topic ${topic}`
    this.#context.table.status?.report(new InvalidArgumentError(text), doing)
  }
}

function chosenQueue({ mq, selector }: SendArguments): string | undefined {
  if (selector !== undefined) return 'a queue selector'
  return mq === undefined ? undefined : 'a MessageQueue'
}

function keyOf(message: Message): string | undefined {
  if (liteTopicOf(message) !== undefined) return 'a liteTopic'
  return message.orderingKey === undefined ? undefined : 'an orderingKey'
}
