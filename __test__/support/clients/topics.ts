/** Topics of a broker, by the request of mqadmin's updateTopic. */
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { rawCommand } from './raw-command.js'
import { until } from '../until.js'

/** What a topic is to be like. */
export interface TopicSettings {
  readonly topic: string
  /** Bits: 4 to read, 2 to write. */
  readonly perm: number
  readonly queues: number
}

/** mqadmin updateTopic, at the broker on this port of 127.0.0.1; it tells its name servers before it answers. */
export async function updateTopic(brokerPort: number, { topic, perm, queues }: TopicSettings): Promise<void> {
  const { code, remark } = await rawCommand(brokerPort, RequestCode.UPDATE_AND_CREATE_TOPIC, {
    topic,
    defaultTopic: 'TBW102',
    readQueueNums: String(queues),
    writeQueueNums: String(queues),
    perm: String(perm),
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: '0',
    order: 'false'
  })
  if (code !== 0) throw new Error(`topic ${topic} cannot be changed: ${code} ${remark}`)
}

/** mqadmin deleteTopic, at the broker and the name server on these ports of 127.0.0.1. */
export async function deleteTopic(brokerPort: number, nameServerPort: number, topic: string): Promise<void> {
  for (const [port, request] of [
    [brokerPort, RequestCode.DELETE_TOPIC_IN_BROKER],
    [nameServerPort, RequestCode.DELETE_TOPIC_IN_NAMESRV]
  ] as const) {
    const { code, remark } = await rawCommand(port, request, { topic })
    if (code !== 0) throw new Error(`topic ${topic} cannot be deleted: ${code} ${remark}`)
  }
}

/** A topic at the broker on this port of 127.0.0.1. */
export interface TopicAt {
  readonly brokerPort: number
  readonly topic: string
  readonly queues: number
}

/** Adds up the offsets that a request returns for each queue. A queue without one counts as 0. */
async function sumOfOffsets({ brokerPort, topic, queues }: TopicAt, code: number, fields = {}): Promise<number> {
  let sum = 0
  for (let queueId = 0; queueId < queues; queueId++) {
    const { extFields } = await rawCommand(brokerPort, code, { ...fields, topic, queueId: String(queueId) })
    sum += Number(extFields?.['offset'] ?? 0)
  }
  return sum
}

/** Waits until the broker has the group's offsets for `count` messages. Java's client commits one-way, even at shutdown. */
export async function untilCommitted(at: TopicAt, consumerGroup: string, count: number): Promise<void> {
  const committed = () => sumOfOffsets(at, RequestCode.QUERY_CONSUMER_OFFSET, { consumerGroup })
  await until(`${consumerGroup} has committed ${count} messages`, async () => (await committed()) === count)
}

/** Waits until the consume queues have `count` messages. Apache's broker fills them after it has responded to a send. */
export async function untilDispatched(at: TopicAt, count: number): Promise<void> {
  const dispatched = () => sumOfOffsets(at, RequestCode.GET_MAX_OFFSET)
  await until(`${at.topic} has ${count} messages`, async () => (await dispatched()) === count)
}
