/** A topic grows under a group whose members look up their routes at different times. */
import { it } from 'node:test'
import { LitePullConsumer, PushConsumer } from '../../../ts/index.js'
import { startAdmin } from '../clients/clients.js'
import { until } from '../until.js'

const idsOf = (queues: readonly { topic: string; queueId: number }[], topic: string): string =>
  queues.flatMap(mq => (mq.topic === topic ? mq.queueId : [])).join('')

/** @param nameServerAddress of one broker */
export function checkGrownTopic(nameServerAddress: () => string): void {
  it('a member that finds more queues makes the others look up their routes', async () => {
    const [topic, namesrvAddr] = ['GrownUnderGroup', nameServerAddress()]
    await using admin = await startAdmin({ nameServerAddress: namesrvAddr })
    await admin.topics.create(topic, { readQueueNums: 3, writeQueueNums: 3 })
    const optionsOf = (instanceName: string, pollNameServerInterval: number) => ({
      namesrvAddr,
      consumerGroup: topic,
      instanceName,
      pollNameServerInterval
    })
    await using pushed = new PushConsumer(optionsOf('m1', 600_000))
    await using pulling = new LitePullConsumer(optionsOf('m2', 600_000))
    await using early = new PushConsumer(optionsOf('m3', 100))
    for (const consumer of [pushed, early]) consumer.subscribe(topic, '*', () => undefined)
    pulling.subscribe(topic)
    await Promise.all([pushed.start(), pulling.start(), early.start()])
    const shares = (): string[] =>
      [pushed.assignedMessageQueues, pulling.assignment(), early.assignedMessageQueues].map(own => idsOf(own, topic))
    await until('each has a queue', () => shares().join() === '0,1,2')
    // After a start, the members look up their routes once more by themselves. So only the second step needs the sign.
    for (const [count, expected] of [
      [6, ['01', '23', '45']],
      [9, ['012', '345', '678']]
    ] as const) {
      await admin.topics.update(topic, { readQueueNums: count, writeQueueNums: count })
      await until(`they divide ${count} queues`, () => shares().join() === expected.join())
    }
  })
}
