/** Resets and blocking messages, which work on this package's broker and on Apache's. */
import assert from 'node:assert/strict'
import type { Admin, BlockingMessage, MessageExt, PushConsumerOptions } from '../../../ts/index.js'
import { PushConsumer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../background-errors.js'
import { until } from '../until.js'

export const REASON = 'the tax rate is missing'

/** A consumer of the topic with its group's name. It fails at the bodies that begin with `bad`. */
export class PickyConsumer {
  /** The bodies at which it has succeeded. */
  readonly done: string[] = []
  readonly failed: string[] = []
  readonly consumer: PushConsumer

  private constructor(consumer: PushConsumer) {
    this.consumer = consumer
  }

  static async start(
    namesrvAddr: string,
    group: string,
    {
      orderly,
      tags = '*',
      ...options
    }: Partial<PushConsumerOptions> & { orderly?: true | 'orderingKey'; tags?: string } = {}
  ): Promise<PickyConsumer> {
    const consumer = new PushConsumer({
      namesrvAddr,
      consumerGroup: group,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      suspendCurrentQueueTimeMillis: 50,
      onError: allow(LISTENER_FAILURE),
      ...options
    })
    const picky = new PickyConsumer(consumer)
    const handle = ({ body }: MessageExt): void => {
      const text = String(body)
      if (!text.startsWith('bad')) return void picky.done.push(text)
      picky.failed.push(text)
      throw new Error(REASON)
    }
    if (orderly === undefined) consumer.subscribe(group, tags, handle)
    else consumer.subscribe(group, tags, handle, { orderly })
    await consumer.start()
    return picky
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.consumer.shutdown()
  }
}

/**
 * Creates a topic with one queue, and publishes these bodies. Each is its own key, and `bad:a` has the ordering key
 * `a`.
 */
export async function fillQueue(admin: Admin, topic: string, bodies: readonly string[]): Promise<MessageExt[]> {
  await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
  await until('the topic has a route', () => admin.topics.route(topic))
  for (const body of bodies)
    await admin.messages.publish({ topic, body, keys: body, orderingKey: body.split(':')[1] ?? 'none' })
  return until('all are stored', async () => {
    const stored = await Array.fromAsync(admin.messages.read(topic))
    return stored.length === bodies.length && stored
  })
}

/** Waits until this many messages block a group, each after at least three attempts. */
export function blockedAt(admin: Admin, group: string, count = 1): Promise<readonly BlockingMessage[]> {
  return until(`${count} messages block ${group}`, async () => {
    const { messages } = await admin.groups.blocking(group)
    return messages.length === count && messages.every(({ attempts }) => attempts >= 3) && messages
  })
}

export async function deadLettersOf(admin: Admin, group: string): Promise<MessageExt[]> {
  await until(`${group} has a dead letter`, async () => (await admin.messages.countDeadLetters(group)) > 0)
  return Array.fromAsync(admin.messages.deadLetters(group))
}

/** A running member names the message that blocks an ordering key, and gives up only that one. */
export async function checkGivesUpOneKey(admin: Admin, namesrvAddr: string, group: string): Promise<void> {
  const [, second, , behind] = await fillQueue(admin, group, ['bad:a', 'bad:b', 'after:a', 'after:b', 'free:c'])
  await using picky = await PickyConsumer.start(namesrvAddr, group, { orderly: 'orderingKey' })
  const found = (await blockedAt(admin, group, 2)).find(({ msgId }) => msgId === second!.msgId)!
  assert.deepEqual(
    [found.offset.toNumber(), found.keys, found.blocks, found.orderingKey, found.failure?.message],
    [1, 'bad:b', 'key', 'b', REASON]
  )
  const statusOf = async (message: MessageExt) => (await admin.messages.status(group, { message }, { group }))[0]!
  const status = await statusOf(second!)
  assert.deepEqual(
    [status.state, status.failure?.message, status.detail],
    ['retrying', REASON, 'it blocks ordering key b']
  )
  assert.ok(status.attempts >= 3, `${status.attempts} attempts`)
  assert.match((await statusOf(behind!)).detail!, /^behind \w+ at offset 1, which blocks ordering key b$/)
  await assert.rejects(admin.messages.giveUp(behind!, group), /does not block group .* waits behind another message/)

  assert.equal(await admin.messages.giveUp(second!, group), 'dead')
  await until('its key goes on', () => picky.done.includes('after:b'))
  assert.deepEqual(picky.done, ['free:c', 'after:b'])
  const letters = await deadLettersOf(admin, group)
  assert.deepEqual(
    letters.map(({ body, failure, reconsumeTimes }) => [String(body), failure?.message, reconsumeTimes]),
    [['bad:b', REASON, picky.failed.filter(body => body === 'bad:b').length]]
  )
  assert.equal((await blockedAt(admin, group))[0]!.keys, 'bad:a')
}

/** Without members, the group's next message becomes a dead letter, and no other can. */
export async function checkGivesUpWhileStopped(admin: Admin, namesrvAddr: string, group: string): Promise<void> {
  const [first, stuck, behind] = await fillQueue(admin, group, ['first', 'bad', 'behind'])
  {
    await using _ = await PickyConsumer.start(namesrvAddr, group, { orderly: true })
    await blockedAt(admin, group)
  }
  await until('the member has left', async () => (await admin.groups.members(group)) === undefined)
  await assert.rejects(admin.messages.giveUp(behind!, group), /its next message is at offset 1/)
  await assert.rejects(admin.messages.giveUp(first!, group), /the group has passed it/)
  assert.equal(await admin.messages.giveUp(stuck!, group), 'dead')
  await assert.rejects(admin.messages.giveUp(stuck!, group), /the group has passed it/)
  await using picky = await PickyConsumer.start(namesrvAddr, group, { orderly: true })
  await until('the queue goes on', () => picky.done.length > 0)
  assert.deepEqual([picky.done, picky.failed], [['behind'], []])
  assert.deepEqual(
    (await deadLettersOf(admin, group)).map(({ body }) => String(body)),
    ['bad']
  )
}

/** A preview leaves out what the filter passes over, and what a running member has finished beyond its offset. */
export async function checkPreviewOfRunningGroup(admin: Admin, namesrvAddr: string, group: string): Promise<void> {
  await fillQueue(admin, group, [])
  const bodies = ['one:a', 'bad:b', 'after:b', 'two:c', 'three:d']
  for (const body of bodies) {
    await admin.messages.publish({ topic: group, body, tags: 'paid', orderingKey: body.split(':')[1]! })
    await admin.messages.publish({ topic: group, body: 'other', tags: 'viewed' })
  }
  const options = { orderly: 'orderingKey', tags: 'paid', persistConsumerOffsetInterval: 600_000 } as const
  await using picky = await PickyConsumer.start(namesrvAddr, group, options)
  await until('the other keys are finished', () => picky.done.length === 3)
  const countsOf = async (to: 'begin' | 'end') => {
    const { skipped, redelivered, queues } = await admin.offsets.resetEffect(group, group, to)
    return { from: queues[0]!.from.toNumber(), skipped, redelivered }
  }
  assert.deepEqual(await countsOf('end'), { from: 2, skipped: 2, redelivered: 0 })
  assert.deepEqual(await countsOf('begin'), { from: 2, skipped: 0, redelivered: 3 })
}
