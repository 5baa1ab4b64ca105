/** The lag that an autoscaler sees. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { Admin, MessageSelector, type Server, startServer } from '../../../ts/index.js'
import { TestConsumer, numbered, sendTexts, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'
import { promtool } from '../helpers/promtool.js'

const [topic, consumerGroup] = ['Jobs', 'workers']

async function setUp(config: Record<string, string | boolean> = {}) {
  const server = await startServer({ metricsPort: 0, config: { enablePropertyFilter: true, ...config } })
  const admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  await admin.apply({ topics: { [topic]: { queues: 1 } } })
  const producer = await startProducer(server)
  return {
    server,
    admin,
    producer,
    async [Symbol.asyncDispose]() {
      for (const each of [producer, admin, server]) await each.shutdown()
    }
  }
}

async function samples(server: Server): Promise<string[]> {
  const page = await (await fetch(`http://${server.metricsAddress}/metrics`)).text()
  return page.match(/^rocketmq_(consumer_lag_messages|broker_id)\{.*/gm) ?? []
}

async function lagMetric(server: Server): Promise<number | undefined> {
  const sample = (await samples(server)).find(line => line.includes(`"${consumerGroup}",topic="${topic}"`))
  return sample === undefined ? undefined : Number(sample.split(' ').at(-1))
}

/** Samples as input for promtool, with the label that Prometheus adds. */
function seriesOf(lines: readonly string[], instance: string): object[] {
  return lines.map(line => ({
    series: line.replace(/\}.*/, `,instance="${instance}"}`),
    values: line.split(' ').at(-1)
  }))
}

describe('messages that the filter rejects', { concurrency: true }, () => {
  for (const [kind, expression] of [
    ['tags', 'wanted'],
    ['properties', MessageSelector.bySql("TAGS = 'wanted'")]
  ] as const) {
    it(`by ${kind} leave the lag long before the pull would end`, async () => {
      await using t = await setUp()
      await t.producer.send({ topic, tags: 'wanted', body: 'x' })
      await using consumer = await TestConsumer.start(t.server, { topic, consumerGroup, expression })
      await consumer.untilReceived(1)
      const isDone = async () => (await t.admin.groups.lag(consumerGroup, { topic })).lag.isZero()
      // The first round may arrive before the pull is held.
      for (let round = 0; round < 3; round++) {
        await sendTexts(t.producer, topic, numbered('rejected', 5))
        // A pull is held for 15 seconds.
        await until('the offset has passed them', isDone, { timeoutMs: 12_000 })
        assert.equal(await lagMetric(t.server), 0)
      }
      assert.equal(consumer.received.length, 1)
    })
  }

  it('are not in the metric even before the group has committed past them', async () => {
    // Its clock stands still, so no pull is ended early.
    await using server = await startServer({ metricsPort: 0, clock: 'virtual' })
    await using producer = await startProducer(server)
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    await admin.apply({ topics: { [topic]: { queues: 1 } } })
    await using consumer = await TestConsumer.start(server, { topic, consumerGroup, expression: 'wanted' })
    await until('the metric leaves out what the offset has not passed', async () => {
      await producer.send({ topic, body: 'rejected' })
      return (await lagMetric(server)) === 0 && (await admin.groups.lag(consumerGroup, { topic })).lag.gt(3)
    })
    assert.deepEqual(consumer.received, [])
  })
})

describe('a group that declares its topics', { concurrency: true }, () => {
  it('has a lag metric before its first member has run, until the setting is removed', async () => {
    await using t = await setUp()
    const declared = { groups: { [consumerGroup]: { topics: [topic, 'NotYet'] } } }
    await t.admin.apply(declared)
    assert.equal(await lagMetric(t.server), 0)
    await sendTexts(t.producer, topic, numbered('job', 3))
    assert.equal(await lagMetric(t.server), 3)
    assert.deepEqual(await t.admin.apply(declared), [])
    assert.deepEqual((await t.admin.describe()).groups, declared.groups)

    const emptied = { groups: { [consumerGroup]: { topics: [] } } }
    await t.admin.apply(emptied)
    assert.equal(await lagMetric(t.server), undefined)
    assert.deepEqual(await t.admin.apply(emptied), [])
  })

  it('is refused with an invalid name, and as a lite group', async () => {
    await using t = await setUp()
    await assert.rejects(t.admin.apply({ groups: { g: { topics: ['a b'] } } }), /groups\.g\.topics/)
    await assert.rejects(t.admin.groups.create('g', { topics: topic as never }), /must be a list/)
    await t.admin.topics.create('Chats', { attributes: { 'message.type': 'LITE' } })
    await assert.rejects(t.admin.groups.create('g', { liteParent: 'Chats', topics: [topic] }), /lite group cannot/)
  })

  for (const [kind, config] of [
    ['a single broker', {}],
    ['a master with a slave', { brokerRole: 'ASYNC_MASTER', haListenPort: '0' }]
  ] as const) {
    it(`is counted once by the manual's query for KEDA, on ${kind}`, async test => {
      await using t = await setUp(config)
      await t.admin.apply({ groups: { [consumerGroup]: { topics: [topic] } } })
      await sendTexts(t.producer, topic, numbered('job', 3))
      const scraped = await samples(t.server)
      const ofSlave = scraped.map(line => line.replace(/^(rocketmq_broker_id.*) 0$/, '$1 1'))
      const input_series = [...seriesOf(scraped, 'mq-0'), ...('brokerRole' in config ? seriesOf(ofSlave, 'mq-1') : [])]
      const expr = /^ +query: >-\n((?: {10}.*\n)+)/m.exec(
        readFileSync(join(repositoryRoot(), 'docs/operate/autoscaling.md'), 'utf8')
      )![1]
      using directory = new TemporaryDirectory()
      const file = join(directory.path, 'query.yaml')
      const promql_expr_test = [{ expr, eval_time: '0m', exp_samples: [{ labels: '{}', value: 3 }] }]
      writeFileSync(file, JSON.stringify({ tests: [{ interval: '1m', input_series, promql_expr_test }] }))
      promtool(test, 'test', 'rules', file)
    })
  }
})
