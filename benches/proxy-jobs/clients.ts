/** The consumers of our client and of Apache's SDK for Node.js, behind one interface. */
import { createRequire } from 'node:module'
import { PushConsumer, SimpleConsumer } from '../../ts/index.js'

/** The most messages that the proxy returns for one receive. */
export const MAX_RECEIVE = 32
const INVISIBLE_TIME_MS = 60_000
/** The proxy's shortest poll. */
const WAIT_MS = 5_000
const REQUEST_TIMEOUT_MS = 30_000

export interface Stoppable {
  shutdown(): Promise<void>
}

interface Receiving extends Stoppable {
  /** Receives once, runs the jobs, and waits for their acknowledgements. */
  runBatch(): Promise<void>
}

interface Subscription {
  readonly topic: string
  readonly group: string
  readonly concurrency: number
}

export interface Client {
  startPush(subscription: Subscription, runJob: (id: string) => void): Promise<Stoppable>
  startSimple(subscription: Subscription, runJob: (id: string) => void): Promise<Receiving>
}

export function ourClient(proxy: string): Client {
  const common = { namesrvAddr: proxy, invisibleTimeMs: INVISIBLE_TIME_MS, mqClientApiTimeout: REQUEST_TIMEOUT_MS }
  return {
    async startPush({ topic, group, concurrency }, runJob) {
      const consumer = new PushConsumer({
        ...common,
        consumerGroup: group,
        consumeMode: 'POP',
        consumeThreadMax: concurrency
      })
      consumer.subscribe(topic, '*', async message => runJob(message.msgId))
      await consumer.start()
      return consumer
    },
    async startSimple({ topic, group }, runJob) {
      const consumer = new SimpleConsumer({ ...common, consumerGroup: group })
      consumer.subscribe(topic)
      await consumer.start()
      return {
        async runBatch() {
          const messages = await consumer.receive({ maxMessages: MAX_RECEIVE, waitMs: WAIT_MS })
          for (const message of messages) runJob(message.msgId)
          await Promise.all(messages.map(message => consumer.ack(message)))
        },
        shutdown: () => consumer.shutdown()
      }
    }
  }
}

interface MessageView {
  readonly messageId: string
}

interface SdkConsumer extends Stoppable {
  startup(): Promise<void>
}

/** What is used of Apache's package. */
interface Sdk {
  readonly ConsumeResult: { readonly SUCCESS: unknown }
  readonly PushConsumer: new (options: object) => SdkConsumer
  readonly SimpleConsumer: new (options: object) => SdkConsumer & {
    receive(maxMessages: number, invisibleTimeMs: number): Promise<MessageView[]>
    ack(message: MessageView): Promise<void>
  }
}

const logger = { debug() {}, info() {}, warn() {}, error: (what: unknown) => console.error(String(what)) }

export function apacheClient(proxy: string, packageDirectory: string): Client {
  const sdk = createRequire(__filename)(packageDirectory) as Sdk
  const optionsFor = ({ topic, group }: Subscription) => ({
    endpoints: proxy,
    namespace: '',
    consumerGroup: group,
    subscriptions: new Map([[topic, '*']]),
    requestTimeout: REQUEST_TIMEOUT_MS,
    logger
  })
  return {
    async startPush(subscription, runJob) {
      const consume = async (message: MessageView) => {
        runJob(message.messageId)
        return sdk.ConsumeResult.SUCCESS
      }
      const consumer = new sdk.PushConsumer({ ...optionsFor(subscription), messageListener: { consume } })
      await consumer.startup()
      return consumer
    },
    async startSimple(subscription, runJob) {
      const consumer = new sdk.SimpleConsumer({ ...optionsFor(subscription), awaitDuration: WAIT_MS })
      await consumer.startup()
      return {
        async runBatch() {
          const messages = await consumer.receive(MAX_RECEIVE, INVISIBLE_TIME_MS)
          for (const message of messages) runJob(message.messageId)
          await Promise.all(messages.map(message => consumer.ack(message)))
        },
        shutdown: () => consumer.shutdown()
      }
    }
  }
}
