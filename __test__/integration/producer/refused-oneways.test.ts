/** What a producer learns of the one-way sends that our broker refuses. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { SendError, startServer } from '../../../ts/index.js'
import { startProducer } from '../../support/clients/clients.js'
import { setUpTeams } from '../../support/servers/quotas.js'
import { until } from '../../support/until.js'

const TOO_LARGE = { topic: 'Logs', body: 'x'.repeat(2_000) }
const SMALL_MESSAGES = { config: { maxMessageSize: 1_000 } }

function recorder(): { errors: Error[]; onError: (error: Error) => void } {
  const errors: Error[] = []
  return { errors, onError: error => void errors.push(error) }
}

function sendsIn(errors: readonly Error[]): number {
  return errors.reduce((sum, { message }) => sum + Number(/dropped (\d+) one-way sends/.exec(message)?.[1] ?? 1), 0)
}

describe('a one-way send that the broker refuses', () => {
  it('is reported with its broker, topic, cause and remedy while its producer runs', async () => {
    await using teams = await setUpTeams(['Secret'])
    const { errors, onError } = recorder()
    await using shop = await teams.producer('shop', { onError })
    await teams.admin.access.allow('User:shop', [{ resource: 'Topic:Secret', actions: ['Pub'], decision: 'Deny' }])
    await shop.sendOneway({ topic: 'Secret', body: 'x' })
    await until('it is reported', () => errors.length > 0)
    const [error] = errors
    assert.ok(error instanceof SendError)
    assert.deepEqual([error.topic, error.responseCode], ['Secret', 16])
    assert.match(error.message, /^broker \S+ has dropped a one-way send to topic Secret: .*grant it action Pub on/)
  })

  it('is counted before shutdown() resolves, in few reports, and only for its own producer', async () => {
    await using server = await startServer(SMALL_MESSAGES)
    const [own, other] = [recorder(), recorder()]
    const shared = { instanceName: 'shared' }
    await using bystander = await startProducer(server, { ...shared, producerGroup: 'other', onError: other.onError })
    await using producer = await startProducer(server, { ...shared, producerGroup: 'own', onError: own.onError })
    await producer.send({ topic: 'Logs', body: 'fits' })
    for (let count = 0; count < 200; count++) await producer.sendOneway(TOO_LARGE)
    await producer.shutdown()
    assert.equal(sendsIn(own.errors), 200)
    assert.ok(own.errors.length < 50, `${own.errors.length} reports`)
    await bystander.shutdown()
    assert.deepEqual(other.errors, [])
  })

  it('is reported to a program that sends one message and shuts down', async () => {
    await using server = await startServer(SMALL_MESSAGES)
    const { errors, onError } = recorder()
    await using producer = await startProducer(server, { onError })
    await producer.sendOneway(TOO_LARGE)
    await producer.shutdown()
    assert.deepEqual(
      errors.map(error => error instanceof SendError && error.responseCode),
      [13]
    )
  })
})
