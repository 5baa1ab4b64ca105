import { abortable } from '../../abort-listeners.js'
import type { InnerProducer } from '../../client/inner-producer.js'
import { createUniqueId } from '../../message/message-id.js'
import { MessageConst, encodeProperty } from '../../message/properties.js'
import type { TraceDispatcherOptions, TraceSender } from '../../trace/async-trace-dispatcher.js'
import { AsyncTraceDispatcher } from '../../trace/async-trace-dispatcher.js'
import type { SubBeforeTraceContext } from '../../trace/trace-context.js'
import { CONSUME_RETURN_TYPES, TRACE_GROUP_PREFIX } from '../../trace/trace-context.js'
import type { GroupMember } from './group-member.js'
import type { ConsumeMessageContext, ConsumeMessageHook, ConsumerHooks } from './hooks.js'

/** @group Supporting types, not for direct use */
export type TraceConfig = TraceDispatcherOptions & { readonly enableTrace: boolean }

/** By this group the broker knows not to count the records against the application's quota. */
const TRACE_GROUP = `${TRACE_GROUP_PREFIX}-CONSUME`

/** Sends trace records through the client instance's producer; Java creates one per consumer. */
class InnerTraceSender implements TraceSender {
  readonly #producer: InnerProducer
  readonly #sending = new Set<Promise<void>>()

  constructor(producer: InnerProducer) {
    this.#producer = producer
  }

  async start(): Promise<void> {
    // The producer shares the lifecycle of the client instance.
  }

  send(topic: string, body: Buffer, keys: readonly string[]): Promise<void> {
    const nowMs = Date.now()
    const properties =
      encodeProperty(MessageConst.KEYS, keys.join(' ')) +
      encodeProperty(MessageConst.UNIQ_KEY, createUniqueId(nowMs)) +
      encodeProperty(MessageConst.WAIT, 'true')
    const fields = { sysFlag: 0, flag: 0, bornTimestampMs: nowMs, properties, body, maxReconsumeTimes: 0 }
    const sent = this.#producer.send(topic, fields, { producerGroup: TRACE_GROUP }).then(() => undefined)
    this.#sending.add(sent)
    void Promise.allSettled([sent]).then(() => this.#sending.delete(sent))
    return sent
  }

  async shutdown(signal: AbortSignal | undefined): Promise<void> {
    await abortable('sending trace records', Promise.allSettled(this.#sending), signal)
  }
}

/** Enables message trace for a member if its options ask for it. Closing the hooks stops it. */
export async function traceConsumed(hooks: ConsumerHooks, options: TraceConfig, member: GroupMember): Promise<void> {
  if (!options.enableTrace) return
  const dispatcher = new AsyncTraceDispatcher(
    options,
    new InnerTraceSender(member.instance.innerProducer),
    member.report
  )
  await hooks.addTrace(dispatcher, new ConsumeMessageTraceHook(dispatcher, options.accessChannel))
}

/** Traces listener calls (`client/trace/hook/ConsumeMessageTraceHookImpl.java`). */
class ConsumeMessageTraceHook implements ConsumeMessageHook {
  readonly hookName = 'ConsumeMessageTraceHook'
  readonly #dispatcher: AsyncTraceDispatcher
  readonly #accessChannel: 'LOCAL' | 'CLOUD'

  constructor(dispatcher: AsyncTraceDispatcher, accessChannel: 'LOCAL' | 'CLOUD') {
    this.#dispatcher = dispatcher
    this.#accessChannel = accessChannel
  }

  consumeMessageBefore(context: ConsumeMessageContext): void {
    const traced = context.msgList.filter(message => message.getProperty(MessageConst.TRACE_SWITCH) !== 'false')
    // Tracing the consumption of trace records would loop forever.
    if (traced.length === 0 || traced[0]!.topic.startsWith(this.#dispatcher.traceTopicName)) return
    const begun: SubBeforeTraceContext = {
      traceType: 'SubBefore',
      timeStamp: Date.now(),
      regionId: traced.at(-1)!.getProperty(MessageConst.MSG_REGION),
      groupName: context.consumerGroup,
      topic: traced[0]!.topic,
      requestId: createUniqueId(Date.now()),
      messages: traced.map(({ msgId, keys, reconsumeTimes }) => ({ msgId, keys, retryTimes: reconsumeTimes }))
    }
    context.mqTraceContext = begun
    this.#dispatcher.append(begun)
  }

  consumeMessageAfter(context: ConsumeMessageContext): void {
    const begun = context.mqTraceContext as SubBeforeTraceContext | undefined
    if (begun?.traceType !== 'SubBefore') return
    const timeStamp = Date.now()
    this.#dispatcher.append({
      ...begun,
      traceType: 'SubAfter',
      timeStamp,
      costTime: Math.floor((timeStamp - begun.timeStamp) / context.msgList.length),
      success: context.success,
      contextCode: CONSUME_RETURN_TYPES.indexOf(context.returnType!),
      accessChannel: this.#accessChannel
    })
  }
}
