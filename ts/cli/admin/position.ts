/** `--queue` and `--offset`, which name a place in a topic. */
import { InvalidArgumentError, Option } from 'commander'
import Long from 'long'
import type { QueuePosition } from '../../admin/groups/reset-preview.js'
import { MessageQueue } from '../../message/message-queue.js'

interface QueueName {
  readonly brokerName: string
  readonly queueId: number
}

/** The values of the two flags. */
export interface PositionFlags {
  readonly queue?: QueueName
  readonly offset?: number
}

export function queueOption(description: string): Option {
  return new Option('--queue <broker:id>', description).argParser((text): QueueName => {
    const [, brokerName, queueId] = /^(.+):(\d{1,6})$/.exec(text) ?? []
    if (brokerName === undefined) throw new InvalidArgumentError('It must be broker:number, such as broker-a:3.')
    return { brokerName, queueId: Number(queueId) }
  })
}

export function offsetOption(description: string): Option {
  return new Option('--offset <n>', description).argParser(text => {
    const value = Number(text)
    if (!/^\d+$/.test(text) || !Number.isSafeInteger(value))
      throw new InvalidArgumentError('It must be a whole number.')
    return value
  })
}

export function positionOf(topic: string, { brokerName, queueId }: QueueName, offset: number): QueuePosition {
  return { queue: new MessageQueue(topic, brokerName, queueId), offset: Long.fromNumber(offset) }
}
