import { BLOCKING_PROPERTY } from '../../client/blocking.js'
import type { ConsumerInner } from '../../client/client-instance.js'
import type { ProcessQueueInfo } from '../../client/consumer-info.js'
import { LONGEST_CALL_PROPERTY, SLOW_CALLS_PROPERTY } from '../../client/consumer-info.js'
import { decompressBody } from '../../message/compression.js'
import { NotSupportedError } from '../../errors.js'
import { MessageExt } from '../../message/message-ext.js'
import { decodeRecord, encodeRecord } from '../../message/record.js'
import { MessageSysFlag, compressionTypeOf } from '../../message/sys-flag.js'
import type { QueueReader } from '../queues/reader.js'
import type { GroupMember } from './group-member.js'
import { IDLE_MS } from './held-up.js'
import type { OffsetStore } from '../offsets/store.js'
import { messageWithoutNamespace } from '../queues/pull-task.js'

const BYTES_PER_MIB = 1024 * 1024

/** The handlers for requests from a broker, or from an administrator through it. */
export function brokerRequests(
  member: GroupMember
): Pick<ConsumerInner, 'resetOffset' | 'offsetsOf' | 'runningInfo' | 'consumeMessageDirectly' | 'giveUp'> {
  const { config, offsets, subscriptions, assignment, arrivals, retryTopic } = member
  const startTimestampMs = Date.now()
  return {
    resetOffset: async (topic, given) => {
      for (const { mq, offset } of given) if (mq.topic === topic) assignment.reset(mq, offset)
    },
    offsetsOf: topic => offsets.offsetsOf(topic),
    runningInfo: async () => ({
      properties: { ...propertiesOf(member), ...slowCallsOf(member), ...blockingOf(member) },
      consumeType: member.consumeType,
      consumeOrderly: member.orderly,
      threadPoolCoreSize: arrivals.concurrency,
      startTimestampMs,
      subscriptions: [...subscriptions.current.values()],
      status: Object.fromEntries([...subscriptions.current.keys()].map(topic => [topic, member.stats(topic).status()])),
      queues: await Promise.all(
        assignment.readers.map(async reader => [reader.messageQueue, await infoOf(reader, offsets)] as const)
      )
    }),
    consumeMessageDirectly: async (record, brokerName) => {
      const message = new MessageExt(inflated(record), 0, {
        brokerName,
        offsetDelta: 0,
        minOffset: undefined,
        maxOffset: undefined,
        retryTopic
      })
      if (arrivals.consumeDirectly === undefined)
        throw new NotSupportedError(`cannot consume ${message.toString()} directly: only a PushConsumer's listener can`)
      return arrivals.consumeDirectly(
        member.deserializing.withValue(messageWithoutNamespace(message, config.namespace))
      )
    },
    giveUp: async offsetMsgId => arrivals.giveUp?.(offsetMsgId)
  }
}

function blockingOf({ arrivals }: GroupMember): Record<string, string> {
  const report = arrivals.blocking?.()
  return report === undefined ? {} : { [BLOCKING_PROPERTY]: JSON.stringify(report) }
}

/** `impl/consumer/DefaultMQPushConsumerImpl.java#consumerRunningInfo`, `ProcessQueue.java#fillProcessQueueInfo` */
async function infoOf({ messageQueue, processQueue }: QueueReader, offsets: OffsetStore): Promise<ProcessQueueInfo> {
  const known = offsets.readFromMemory(messageQueue)
  return {
    commitOffset: known >= 0 ? known : await offsets.read(messageQueue).catch(() => -1),
    cachedMsgMinOffset: processQueue.minOffset,
    cachedMsgMaxOffset: processQueue.maxOffset,
    cachedMsgCount: processQueue.messageCount,
    cachedMsgSizeInMiB: Math.floor(processQueue.heldBytes / BYTES_PER_MIB),
    transactionMsgMinOffset: 0,
    transactionMsgMaxOffset: 0,
    transactionMsgCount: 0,
    locked: processQueue.lock?.holds === true,
    tryUnlockTimes: 0,
    lastLockTimestamp: processQueue.lock?.confirmedMs ?? 0,
    droped: processQueue.dropped,
    lastPullTimestamp: processQueue.lastPullTimestamp,
    lastConsumeTimestamp: processQueue.lastConsumeTimestamp
  }
}

/** The record as a pull would return it, with its body decompressed. */
function inflated(bytes: Buffer): Buffer {
  const record = decodeRecord(bytes)
  if ((record.sysFlag & MessageSysFlag.COMPRESSED) === 0) return bytes
  const body = decompressBody(compressionTypeOf(record.sysFlag), record.body)
  return encodeRecord({ ...record, sysFlag: record.sysFlag & ~MessageSysFlag.COMPRESSED, body })
}

/** In pull mode such a call holds back the offset, which tools see. */
function slowCallsOf({ arrivals, popping }: GroupMember): Record<string, string> {
  if (popping === undefined) return {}
  const limitMs = Math.max(IDLE_MS, popping.invisibleTimeMs)
  const slow = (arrivals.listenerState?.()?.calls ?? []).map(({ runningMs }) => runningMs).filter(ms => ms >= limitMs)
  if (slow.length === 0) return {}
  return { [SLOW_CALLS_PROPERTY]: String(slow.length), [LONGEST_CALL_PROPERTY]: String(Math.max(...slow)) }
}

/** Primitive options as strings, plus values derived from others, under the Java names that consoles expect. */
function propertiesOf({ config, instance, arrivals, assignment }: GroupMember): Record<string, string> {
  const plain = Object.entries(config).filter(([, value]) => ['string', 'number', 'boolean'].includes(typeof value))
  const pullError = [...assignment.readers, ...assignment.pending].find(({ error }) => error !== undefined)?.error
  const [clientIP, instanceName] = instance.clientId.split('@')
  return {
    ...Object.fromEntries(plain.map(([name, value]) => [name, String(value)])),
    allocateMessageQueueStrategy: String(config.allocateMessageQueueStrategy.name),
    ...(pullError && { PROP_PULL_ERROR: pullError.message }),
    clientIP: clientIP!,
    consumeThreadMin: String(arrivals.concurrency),
    instanceName: instanceName!,
    language: 'NODE_JS',
    namesrvAddr: instance.nameServerApi.nameServers.addresses.join(';')
  }
}
