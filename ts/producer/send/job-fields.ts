import { abortable } from '../../abort-listeners.js'
import { IdleMap } from '../../client/idle-map.js'
import { unknownTypeError } from '../../client/send/model/errors.js'
import { PriorityTopics, type TopicKind } from '../../client/send/route/topic-types.js'
import { InvalidArgumentError } from '../../errors.js'
import { asArgument } from '../../format.js'
import { MAX_PRIORITY, adviceFor } from '../../message/job-fields.js'
import {
  type Message,
  jobFieldsOf,
  liteTopicOf,
  priorityOf,
  specialOf,
  withoutPriorityField
} from '../../message/message.js'
import { MessageConst } from '../../message/properties.js'
import { timers } from '../../timers.js'
import type { SendCall } from './arguments.js'
import type { ProducerContext } from './context.js'

/** Whether a message needs {@link JobFields}. Nearly none does. */
export function hasJobFields(message: Message): boolean {
  return jobFieldsOf(message) !== undefined || priorityOf(message) !== undefined
}

/**
 * Decides whether a message is sent with its priority, and reports each kind of field that has no effect once. Such a
 * field may be the application's own, so it never fails a send or overrides a chosen queue or an ordering key.
 */
export class JobFields {
  readonly #context: ProducerContext
  readonly #topics: PriorityTopics
  readonly #reported = new IdleMap<true>()
  /** By topic, the lookup of its type that sends wait for. */
  readonly #awaited = new Map<string, Promise<void>>()

  constructor(context: ProducerContext) {
    this.#context = context
    this.#topics = new PriorityTopics(context.sender)
  }

  /** The message as it is to be sent. */
  forMessage(message: Message, args: SendCall): Message {
    return this.#admit(message, chosenQueue(args))
  }

  /** The messages of one request, which goes to one queue. */
  forList(messages: readonly Message[], args: SendCall): readonly Message[] {
    const isKeyed = messages.some(({ orderingKey }) => orderingKey !== undefined)
    const rival = chosenQueue(args) ?? (isKeyed ? 'an orderingKey' : undefined)
    const admitted = messages.map(message => this.#admit(message, rival))
    const first = priorityOf(admitted[0]!)
    if (rival === undefined && admitted.some(message => priorityOf(message) !== first)) {
      const text =
        'send() stores a list in one queue, so a priority topic delivers all its messages at the highest of their priorities'
      this.#report(admitted[0]!.topic, 'priority', `${text}: use sendBatch(), which splits messages by priority`)
    }
    return admitted
  }

  /**
   * Reports a list with the hosts' property for a delay. Apache's broker ignores that, and ours decides by the topic.
   */
  checkStartTimes(messages: readonly Message[]): void {
    const name = MessageConst.START_DELIVER_TIME
    const delayed = messages.find(message => specialOf(message, name) !== undefined)
    if (delayed === undefined || this.#context.sender.hasOnlyOwnBrokers(delayed.topic)) return
    const text = `no broker delays a message with ${name} in the list of send(): use sendBatch(), which sends it singly`
    this.#report(delayed.topic, name, text)
  }

  /**
   * The messages of `sendBatch()`. It waits for the topic's type, because splitting them by priority changes their
   * order.
   */
  async forBatches(messages: readonly Message[], args: SendCall): Promise<readonly Message[]> {
    const admitted = messages.map(message => this.forMessage(message, args))
    const keeps = this.undecided(admitted)
    if (keeps === undefined) return admitted
    const [{ topic }, timeoutMs] = [admitted[0]!, args.timeoutMs ?? this.#context.config.sendMsgTimeout]
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<never>((_, reject) => {
      timer = timers.setTimeout(() => reject(unknownTypeError(topic, timeoutMs)), timeoutMs)
    })
    try {
      const isKept = await abortable(`the send to topic ${topic}`, Promise.race([keeps, late]), args.signal)
      return isKept ? admitted : admitted.map(withoutPriorityField)
    } finally {
      timers.clearTimeout(timer)
    }
  }

  /**
   * For admitted messages whose topic's type is not known yet: resolves to whether they keep their priorities, and
   * never rejects. They must wait for it, because a broker would put them all into one queue of any topic, and Apache's
   * proxy would reject them.
   */
  undecided(messages: readonly Message[]): Promise<boolean> | undefined {
    const topic = messages.find(hasPriorityField)?.topic
    if (topic === undefined) return undefined
    const check = this.#topics.check(topic)
    if (check.kind === undefined && check.pending !== undefined && !this.#awaited.has(topic)) {
      this.#awaited.set(topic, check.pending)
      // Only when the sends that waited have started.
      void check.pending.then(() => timers.setImmediate(() => this.#awaited.delete(topic)))
    }
    return this.#awaited.get(topic)?.then(() => this.#takesPriorities(topic, check.kind))
  }

  /** As {@link undecided} for any other message, which must not overtake those. */
  behindUndecided(topic: string): Promise<boolean> | undefined {
    return this.#awaited.size === 0 ? undefined : this.#awaited.get(topic)?.then(() => true)
  }

  /** @param rival what else decides the queue of the send */
  #admit(message: Message, rival: string | undefined): Message {
    const { topic } = message
    const fields = jobFieldsOf(message) ?? []
    for (const name of fields) {
      const advice = adviceFor(name)
      if (advice !== undefined) this.#report(topic, name, `a message has no field ${name}, so it is ignored: ${advice}`)
    }
    if (!fields.includes('priority')) return message
    if (priorityOf(message) === undefined) {
      this.#report(topic, 'priority', `priority is ignored unless it is an integer from 0 to ${MAX_PRIORITY}`)
      return message
    }
    const decider = keyOf(message) ?? rival
    if (decider !== undefined) {
      this.#report(
        topic,
        'priority',
        `priority is ignored together with ${decider}, which decides the queue: use only one of them`
      )
    }
    const stays = decider === undefined && this.#takesPriorities(topic, this.#topics.check(topic).kind)
    return stays ? message : withoutPriorityField(message)
  }

  /** Reports a topic that does not. One whose brokers could not be asked gets the benefit of the doubt. */
  #takesPriorities(topic: string, kind: TopicKind | undefined): boolean {
    if (kind === undefined || kind === 'priority') return true
    const name = this.#context.table.wireTopic(topic)
    const cause =
      kind === 'ordinary'
        ? `topic ${name} is not a priority topic: set its attribute message.type to PRIORITY ` +
          `(rocketmq-native topics update ${asArgument(name)} --type PRIORITY), which needs RocketMQ 5.4 or this package's broker`
        : `the type of topic ${name} cannot be read: grant this user Get on it, or, as behind a proxy, assign message.priority of a Message`
    this.#report(topic, 'priority', `priority is ignored, because ${cause}`)
    return false
  }

  #report(topic: string, field: string, text: string): void {
    if (this.#reported.get(text)) return
    this.#reported.set(text, true)
    // Process warnings are rate-limited by this text, so it names the field.
    const doing = `sending the field ${field} to topic ${topic}`
    this.#context.table.status?.report(new InvalidArgumentError(text), doing)
  }
}

function hasPriorityField(message: Message): boolean {
  return priorityOf(message) !== undefined && jobFieldsOf(message)?.includes('priority') === true
}

function chosenQueue({ mq, selector }: SendCall): string | undefined {
  if (selector !== undefined) return 'a queue selector'
  return mq === undefined ? undefined : 'a MessageQueue'
}

function keyOf(message: Message): string | undefined {
  if (liteTopicOf(message) !== undefined) return 'a liteTopic'
  return message.orderingKey === undefined ? undefined : 'an orderingKey'
}
