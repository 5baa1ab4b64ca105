/** The message that a command names: by its id, or by its queue and offset. */
import type { Command } from 'commander'
import type { Admin } from '../../admin/admin.js'
import type { QueuePosition } from '../../admin/groups/reset-preview.js'
import { statusText } from '../../admin/status/types.js'
import type { MessageExt } from '../../message/message-ext.js'
import type { PositionFlags } from './position.js'
import { offsetOption, positionOf, queueOption } from './position.js'

/** The flags that {@link namingMessage} adds. */
export interface MessageFlags extends PositionFlags {
  readonly topic: string
}

/** Adds the argument and the flags. */
export function namingMessage(command: Command): Command {
  return command
    .argument('[id]', 'its msgId or offsetMsgId')
    .requiredOption('-t, --topic <topic>', 'topic')
    .addOption(queueOption('its queue, with --offset instead of an id'))
    .addOption(offsetOption('its offset in that queue'))
}

export function namedMessage(admin: Admin, id: string | undefined, flags: MessageFlags): Promise<MessageExt> {
  const { topic, queue, offset } = flags
  if (id !== undefined && queue === undefined && offset === undefined) return messageById(admin, topic, id)
  if (id === undefined && queue !== undefined && offset !== undefined)
    return messageAt(admin, positionOf(topic, queue, offset))
  throw new Error('give either an id, or --queue and --offset')
}

async function messageById(admin: Admin, topic: string, id: string): Promise<MessageExt> {
  const message = await admin.messages.find(topic, id)
  if (message !== undefined) return message
  // It only explains the failure, and needs further permissions.
  const [found] = await admin.messages.status(topic, { id }).catch(() => [])
  if (found?.state === 'scheduled' || found?.state === 'recalled')
    throw new Error(`message ${id} is delayed, and has not reached topic ${topic}: ${statusText(found)}`)
  throw new Error(`topic ${topic} has no message ${id}; it may have expired`)
}

async function messageAt(admin: Admin, { queue, offset }: QueuePosition): Promise<MessageExt> {
  const { topic } = queue
  const name = `${queue.brokerName}:${queue.queueId}`
  if (!(await admin.requests.hasQueue(queue, {})))
    throw new Error(`topic ${topic} has no queue ${name}; topics show lists its queues`)
  for await (const message of admin.messages.readRange(queue, offset, offset.add(1))) return message
  const [min, max] = await Promise.all([admin.offsets.min(queue), admin.offsets.max(queue)])
  const stored = max.gt(min) ? `it has the offsets ${min} to ${max.sub(1)}` : 'it is empty'
  throw new Error(`queue ${name} of topic ${topic} has no message at offset ${offset}: ${stored}`)
}
