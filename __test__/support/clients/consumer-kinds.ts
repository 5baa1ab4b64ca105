/** Every kind of consumer behind one interface, for the tests of where a group starts. */
import type { MessageExt, MessageQueue, PushConsumerInit } from '../../../ts/index.js'
import { LitePullConsumer, PushConsumer, SimpleConsumer } from '../../../ts/index.js'
import { until } from '../until.js'
import type { KillableRegistry } from './killable.js'

/** A consumer that is not started. */
export interface Subject {
  readonly consumer: { start(): Promise<void>; shutdown(): Promise<void> }
  subscribe(topic: string, queues: MessageQueue[]): void
  /** The messages that it has got since the last call. */
  receive(): Promise<MessageExt[]> | MessageExt[]
}

type Kind = (options: PushConsumerInit, registry: KillableRegistry) => Subject

export function push(own: Partial<PushConsumerInit>, orderly = false): Kind {
  return (options, registry) => {
    const consumer = new PushConsumer({ ...options, ...own }, registry)
    const got: MessageExt[] = []
    if (orderly) consumer.eachMessage(message => void got.push(message), { orderly })
    else consumer.eachMessage(message => void got.push(message))
    return { consumer, subscribe: topic => consumer.subscribe(topic), receive: () => got.splice(0) }
  }
}

function pull(assigns: boolean): Kind {
  return (options, registry) => {
    const consumer = new LitePullConsumer({ ...options, autoCommit: false }, registry)
    return {
      consumer,
      subscribe: (topic, queues) => (assigns ? consumer.assign(queues) : consumer.subscribe(topic)),
      receive: () => consumer.poll(100)
    }
  }
}

/** The default of the kinds that pull. */
const FROM_LAST = { consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET' } as const

export const KINDS: Record<string, Kind> = {
  concurrent: push({}),
  orderly: push({}, true),
  broadcasting: push({ messageModel: 'BROADCASTING' }),
  ownStore: push({ offsetStore: { readOffset: () => undefined, persist: () => undefined } }),
  pop: (options, registry) => push({ consumeMode: 'POP' })({ ...FROM_LAST, ...options }, registry),
  litePull: pull(false),
  assigned: pull(true),
  simple({ localOffsetStoreDir: _directory, ...options }, registry) {
    const consumer = new SimpleConsumer({ ...options, ...FROM_LAST }, registry)
    return {
      consumer,
      subscribe: topic => consumer.subscribe(topic),
      receive: () => consumer.receive({ maxMessages: 16, waitMs: 100 })
    }
  }
}

/** Returns the bodies of all messages that have arrived until then, sorted. */
export async function untilArrived(subject: Pick<Subject, 'receive'>, wanted: readonly string[]): Promise<string[]> {
  const got = new Set<string>()
  await until('all that was sent arrives', async () => {
    for (const { body } of await subject.receive()) got.add(body.toString())
    return wanted.every(body => got.has(body))
  })
  return [...got].toSorted()
}
