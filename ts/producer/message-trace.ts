import { CLIENT_OPTIONS } from '../client/client-config.js'
import type { ErrorReporter } from '../diagnostics.js'
import type { TraceSender } from '../trace/async-trace-dispatcher.js'
import { AsyncTraceDispatcher } from '../trace/async-trace-dispatcher.js'
import { TRACE_GROUP_PREFIX } from '../trace/trace-context.js'
import { MAX_TRACE_BYTES } from '../trace/trace-messages.js'
import { MessageType } from '../message/message-type.js'
import { MessageConst } from '../message/properties.js'
import type { TopicDefinition } from '../message/typed-topic.js'
import type { EndTransactionContext, EndTransactionHook } from './hooks.js'
import type { ProducerConfig, ProducerOptions } from './options.js'
import type { Producer } from './producer.js'
import { plainName } from './send/tracer.js'

/** The send timeout of a trace message (`AsyncTraceDispatcher.java#getAndCreateTraceProducer`). */
const SEND_TIMEOUT_MS = 5000
const DEFAULT_REGION = 'DefaultRegion'

/** Counts the trace producers of this process (`AsyncTraceDispatcher.java#COUNTER`). */
let traceProducers = 0

/**
 * The options of a producer's trace producer: the same cluster and account, with its own group and a client instance
 * shared by all traced producers of these name servers. So the records use a connection of their own. As in Java, a batch has one
 * record, whose id lists the ids of its messages.
 *
 * @param given the options of the traced producer, as the user gave them
 */
export function traceProducerOptions<Body>(
  given: ProducerOptions<Body, string | TopicDefinition>,
  nameServers: readonly string[]
): ProducerOptions {
  const options: Record<string, unknown> = {}
  for (const name of Object.keys(CLIENT_OPTIONS)) {
    const value = given[name as keyof ProducerOptions<Body>]
    if (value !== undefined) options[name] = value
  }
  return {
    ...options,
    producerGroup: `${TRACE_GROUP_PREFIX}-${given.producerGroup}-PRODUCE-${++traceProducers}`,
    instanceName: `PID_CLIENT_INNER_TRACE_PRODUCER_${nameServers.join(';')}`,
    vipChannelEnabled: false,
    sendMsgTimeout: SEND_TIMEOUT_MS,
    maxMessageSize: MAX_TRACE_BYTES,
    // Records repeat so much that a higher level gains little.
    compressLevel: 1
  }
}

/** Sends trace messages through a producer, as Java does: asynchronously, round robin. */
export class ProducerTraceSender implements TraceSender {
  readonly #producer: Producer

  constructor(producer: Producer) {
    this.#producer = producer
  }

  start(): Promise<void> {
    return this.#producer.start()
  }

  send(topic: string, body: Buffer, keys: readonly string[]): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#producer.send({ topic, body, keys }, error => (error === undefined ? resolve() : reject(error)))
    })
  }

  shutdown(signal: AbortSignal | undefined): Promise<void> {
    return this.#producer.shutdown(signal === undefined ? {} : { signal })
  }
}

/** The dispatcher of a producer's trace records. */
export function producerTraceDispatcher(
  config: ProducerConfig,
  sender: Producer,
  report: ErrorReporter
): AsyncTraceDispatcher {
  return new AsyncTraceDispatcher(config, new ProducerTraceSender(sender), report)
}

/** Traces the ends of transactions (`client/trace/hook/EndTransactionTraceHookImpl.java`). */
export class EndTransactionTraceHook implements EndTransactionHook {
  readonly hookName = 'EndTransactionTraceHook'
  readonly #dispatcher: AsyncTraceDispatcher
  readonly #namespace: string | undefined

  constructor(dispatcher: AsyncTraceDispatcher, namespace: string | undefined) {
    this.#dispatcher = dispatcher
    this.#namespace = namespace
  }

  endTransaction(context: EndTransactionContext): void {
    const { message } = context
    if (message.topic.startsWith(this.#dispatcher.traceTopicName)) return
    this.#dispatcher.append({
      traceType: 'EndTransaction',
      timeStamp: Date.now(),
      // Set on messages that come from a transaction check.
      regionId: message.getProperty(MessageConst.MSG_REGION) ?? DEFAULT_REGION,
      groupName: plainName(this.#namespace, context.producerGroup),
      topic: plainName(this.#namespace, message.topic),
      msgId: context.msgId,
      tags: message.tags,
      keys: message.keys,
      storeHost: context.brokerAddr,
      msgType: MessageType.Trans_msg_Commit,
      transactionId: context.transactionId,
      transactionState: context.transactionState,
      fromTransactionCheck: context.fromTransactionCheck
    })
  }
}
