/** Whom a replay reaches, and how often. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { NonRetryableError, SimpleConsumer, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allowInFile } from '../../support/background-errors.js'
import { TestConsumer, startAdmin, startProducer } from '../../support/clients/clients.js'
import { bodiesIn } from '../../support/clients/stored.js'
import { next, setUp } from '../../support/servers/group-setup.js'
import { keyOf, setUpSecured } from '../../support/servers/secured-setup.js'
import { until } from '../../support/until.js'

allowInFile(LISTENER_FAILURE)

const fail = (): Promise<never> => Promise.reject(new NonRetryableError('no template'))

describe('a replay', () => {
  it('reaches only its group, also while that is stopped, unless the caller asks for the topic', async () => {
    await using scene = await setUp(['Orders'])
    const { server, admin, producer } = scene
    await producer.send({ topic: 'Orders', body: 'order' })
    {
      await using _ = await TestConsumer.start(server, { topic: 'Orders', consumerGroup: 'mail', listener: fail })
      await until('it is a dead letter', () => admin.messages.countDeadLetters('mail'))
    }
    assert.equal(await admin.messages.replay('mail'), 1)
    await using fixed = await TestConsumer.start(server, { topic: 'Orders', consumerGroup: 'mail' })
    await fixed.untilReceived(1)
    assert.deepEqual(await bodiesIn(admin, 'Orders'), ['order'])
    await admin.messages.replay('mail', { all: true, onlyGroup: false })
    await until('the topic has a copy', async () => (await bodiesIn(admin, 'Orders')).length === 2)
  })

  it('leaves the dead letters that arrive on another master meanwhile', async () => {
    await using first = await startServer({ config: { brokerName: 'a' } })
    await using _ = await startServer({ nameServers: [first.nameServerAddress], config: { brokerName: 'b' } })
    await using admin = await startAdmin(first)
    await using producer = await startProducer(first)
    await until('both are registered', async () => (await admin.brokers.list()).length === 2)
    await admin.apply({ topics: { Orders: { queues: 1 } } })
    const queues = await producer.fetchPublishMessageQueues('Orders')
    await using failing = await TestConsumer.start(first, { topic: 'Orders', consumerGroup: 'g', listener: fail })
    const untilDead = (count: number) =>
      until(`${count} are dead`, async () => (await admin.messages.countDeadLetters('g', { all: true })) >= count)
    for (const queue of queues) for (let n = 0; n < 30; n++) await producer.send({ topic: 'Orders', body: 'x' }, queue)
    await untilDead(60)
    // A `filter` with `onSent` sends them one by one, so the first copies fail before the second master has its turn.
    assert.equal(await admin.messages.replay('g', { onlyGroup: false, filter: () => true, onSent() {} }), 60)
    await untilDead(120)
    assert.equal(failing.received.length, 0)
  })

  it('gives a job its attempts anew although the user may not inspect the group', async () => {
    await using scene = await setUpSecured(['Jobs'])
    const { server, admin, namesrvAddr } = scene
    await scene.addUser('operator', 'Allow Pub,Sub,Get Topic:*', 'Allow Pub,Sub Group:*')
    const credentials = keyOf('root')
    await using producer = await startProducer(server, { credentials })
    await using worker = new SimpleConsumer({
      namesrvAddr,
      credentials,
      consumerGroup: 'workers',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      retry: { attempts: 1 }
    })
    worker.subscribe('Jobs', '*')
    await worker.start()
    await producer.send({ topic: 'Jobs', body: 'job' })
    await worker.nack(await next(worker))
    await until('it is a dead letter', () => admin.messages.countDeadLetters('workers'))
    await using operator = await startAdmin(server, { credentials: keyOf('operator') })
    assert.equal(await operator.messages.replay('workers'), 1)
    assert.equal((await next(worker)).reconsumeTimes, 0)
  })
})
