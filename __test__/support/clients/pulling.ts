/** Pull consumers as the integration tests use them. */
import {
  LitePullConsumer,
  type LitePullConsumerOptions,
  type MessageExt,
  type MessageQueue,
  type Producer,
  type Server
} from '../../../ts/index.js'
import { UNACKNOWLEDGED, allow } from '../background-errors.js'
import { until } from '../until.js'

/** Long enough that nothing is given only because time is over. */
export const LONG_MS = 60_000

/** Makes a topic with these messages, one queue after the other. */
export async function topicWith(
  producer: Producer,
  topic: string,
  queueCount: number,
  texts: readonly string[]
): Promise<MessageQueue[]> {
  await producer.createTopic('TBW102', topic, queueCount)
  const queues = await producer.fetchPublishMessageQueues(topic)
  for (const [i, body] of texts.entries()) await producer.send({ topic, body }, queues[i % queueCount]!)
  return queues
}

/** One that is not started. It reads new groups from the first message. */
export function newPullConsumer(
  server: Pick<Server, 'nameServerAddress'>,
  consumerGroup: string,
  options: Partial<LitePullConsumerOptions> = {}
): LitePullConsumer {
  return new LitePullConsumer({
    namesrvAddr: server.nameServerAddress,
    consumerGroup,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    // Most tests end right after a poll.
    onError: allow(UNACKNOWLEDGED),
    ...options
  })
}

/** One that is started and reads a topic; its group has the same name. */
export async function startPullConsumer(
  server: Pick<Server, 'nameServerAddress'>,
  topic: string,
  options: Partial<LitePullConsumerOptions> = {}
): Promise<LitePullConsumer> {
  const consumer = newPullConsumer(server, topic, options)
  consumer.subscribe(topic)
  await consumer.start()
  return consumer
}

/** The bodies of messages, as texts. */
export function textsOf(messages: readonly MessageExt[]): string[] {
  return messages.map(message => message.body.toString())
}

/** Polls until there are so many messages. */
export async function poll(consumer: LitePullConsumer, count: number): Promise<string[]> {
  const texts: string[] = []
  while (texts.length < count) texts.push(...textsOf(await consumer.poll(LONG_MS)))
  return texts
}

/** Waits until the consumer has fetched so many messages of a queue ahead. */
export async function untilHeld(consumer: LitePullConsumer, count: number): Promise<void> {
  const isHeld = async () => (await consumer.health()).queues.some(({ heldMessages }) => heldMessages >= count)
  await until(`${count} messages are held`, isHeld, { everyMs: 5 })
}

/** The next messages of a loop, which is left with the last of them. */
export async function take(messages: AsyncIterable<MessageExt>, count: number): Promise<MessageExt[]> {
  const taken: MessageExt[] = []
  for await (const message of messages) if (taken.push(message) === count) break
  return taken
}
