/** Our clients on Apache RocketMQ 4.9. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { NotSupportedError } from '../../../ts/index.js'
import { NOT_FOUND, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, sendTexts, startProducer } from '../../support/clients/clients.js'
import { untilDispatched } from '../../support/clients/topics.js'
import { until } from '../../support/until.js'
import { type Apache4, startApache4 } from './apache-4.js'
import { itDeliversEverySend } from './every-send.js'
import { itRefusesPop } from './jobs.js'
import { PATIENT, createTopic, itSendsAndConsumes } from './messaging.js'
import { consumerGuarantees } from '../../support/checks/consumer-guarantees.js'

allowInFile(NOT_FOUND)

describe('Apache RocketMQ 4.9', { concurrency: true }, () => {
  let at: Apache4
  before(async () => void (at = await startApache4('4.9.7')))
  after(() => at?.[Symbol.asyncDispose]())

  itDeliversEverySend('Old', () => at)
  itSendsAndConsumes('Old', () => at)
  itRefusesPop('Old', () => at, /does not support POP.*upgrade it to RocketMQ 5/)
  describe('consumers', () => consumerGuarantees(() => at))

  it('refuses every kind of timer, and stores nothing', async () => {
    const topic = await createTopic(at, 'Timers')
    await using producer = await startProducer(at, { sendMsgTimeout: 20_000 })
    for (const timer of [{ delayMs: 3_600_000 }, { delayTimeSec: 3_600 }, { deliverTimeMs: Date.now() + 3_600_000 }]) {
      await assert.rejects(producer.send({ topic, body: 'x', ...timer }), {
        code: 'RMQ_NOT_SUPPORTED',
        message: /use delayTimeLevel/
      })
      await assert.rejects(producer.sendOneway({ topic, body: 'x', ...timer }), NotSupportedError)
    }
    assert.equal((await producer.send({ topic, body: 'plain' })).queueOffset.toNumber(), 0)
  })

  it('changes topics and groups, and refuses settings that it would ignore', async () => {
    const { topics, groups } = at.admin
    const topic = await createTopic(at, 'Settings')
    await topics.update(topic, { readQueueNums: 3 })
    assert.equal((await topics.config(topic, at.broker.address)).readQueueNums, 3)
    await assert.rejects(topics.update(topic, { attributes: { 'message.type': 'FIFO' } }), NotSupportedError)
    await groups.create('settings')
    await groups.update('settings', { retryMaxTimes: 3 })
    assert.equal((await groups.config('settings', at.broker.address))?.retryMaxTimes, 3)
    await assert.rejects(groups.update('settings', { consumeMessageOrderly: true }), NotSupportedError)
    await groups.delete('settings')
    await topics.delete(topic)
  })

  it('finds the first message at or after a time, not the nearest', async () => {
    const topic = await createTopic(at, 'Times')
    await using producer = await startProducer(at, { producerGroup: topic, sendMsgTimeout: 20_000 })
    // The messages of a batch have one store time.
    const batch = Array.from({ length: 80 }, () => ({ topic, body: 'x' }))
    const { messageQueue } = await producer.send(batch)
    const sentMs = Date.now()
    await until('the next batch is clearly later', () => Date.now() > sentMs + 5)
    await producer.send(batch)
    await untilDispatched({ brokerPort: at.broker.port, topic, queues: 1 }, 160)
    const times: number[] = []
    for await (const { storeTimestamp } of at.admin.messages.read(topic)) times.push(storeTimestamp)
    for (const begin of [times[0]!, times[79]! + 1, times[80]!, times[159]! + 1]) {
      let count = 0
      for await (const _ of at.admin.messages.read(topic, { begin })) count++
      const earlier = times.filter(time => time < begin).length
      assert.deepEqual([Number(await at.admin.offsets.search(messageQueue, begin)), count], [earlier, 160 - earlier])
    }
  })

  it('resets a new group and a running one, and clones offsets', async () => {
    const { offsets, groups } = at.admin
    const topic = await createTopic(at, 'Resets')
    await using producer = await startProducer(at, { producerGroup: topic, sendMsgTimeout: 20_000 })
    await sendTexts(producer, topic, ['a', 'b'])
    await untilDispatched({ brokerPort: at.broker.port, topic, queues: 1 }, 2)
    await Promise.all([groups.create('reset'), groups.create('copy')])
    assert.equal((await offsets.reset('reset', topic, 'end'))[0]?.offset.toNumber(), 2)
    await offsets.clone('reset', 'copy', topic)
    assert.deepEqual([await groups.topics('copy'), (await groups.lag('copy')).lag.toNumber()], [[topic], 0])
    await using consumer = await TestConsumer.start(at, { ...PATIENT, topic, consumerGroup: 'reset' })
    await sendTexts(producer, topic, ['c'])
    await consumer.untilReceived(1)
    assert.equal((await groups.subscription('reset', topic))?.subString, '*')
    await offsets.reset('reset', topic, 'begin')
    await consumer.untilReceived(4)
    assert.deepEqual(consumer.bodies, ['a', 'b', 'c', 'c'])

    for (const [command, expected] of [
      ['doctor -t Resets -g reset --seconds 1', /^ok +group reset has 1 member/m],
      ['lag -g copy', /^lag 1, fetched \?/m],
      ['topics show Resets', /broker-apache/]
    ] as const) {
      await using run = cli(...command.split(' '), '-n', at.nameServerAddress)
      await run.untilPrinted(expected)
    }
  })
})
