/** What is told of a broker or a name server that is gone. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { describe, it } from 'node:test'
import { ClientStatus } from '../../../ts/client/client-status.js'
import { ONEWAY_LOSS } from '../../../ts/client/outages.js'
import { PushConsumer } from '../../../ts/consumer/push-consumer.js'
import type { Logger } from '../../../ts/diagnostics.js'
import type { RocketMQError } from '../../../ts/errors.js'
import { BrokerError, ConnectionError, RouteError, SendError, TimeoutError } from '../../../ts/errors.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { mockTimers, withEndlessSlices } from '../helpers/mock-timers.js'

withEndlessSlices()

const BROKER = 'a:10911'
const NAME_SERVER = '127.0.0.1:9876'

function recorder(): { logger: Logger; lines: string[] } {
  const lines: string[] = []
  const log = (_fields: object, text: string): void => void lines.push(text)
  return { logger: { debug: log, info: log, warn: log, error: log }, lines }
}

function refused(address: string): ConnectionError {
  return new ConnectionError(`cannot connect to ${address}: refused`, address, { outage: true })
}

async function pass(t: TestContext, ms: number): Promise<void> {
  for (let at = 0; at < ms; at += 100) {
    t.mock.timers.tick(100)
    await settle()
  }
}

it('an outage hides no report of lost one-way sends', () => {
  const { logger, lines } = recorder()
  const told: string[] = []
  const status = new ClientStatus({ logger, onError: (_, doing) => told.push(doing) })
  for (let count = 0; count < 4; count++) status.report(refused(BROKER), `heartbeat to ${BROKER}`)
  const losses = Object.values(ONEWAY_LOSS)
  for (const doing of losses) status.report(new ConnectionError('500 one-way sends are lost', BROKER), doing)
  assert.deepEqual(told.slice(3), losses)
  assert.equal(lines.filter(line => line.includes('are lost')).length, 2)
})

it('a consumer whose broker and name server are gone for ten seconds logs that once, and once that they are back', async t => {
  mockTimers(t)
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 16 } })
  const { logger, lines } = recorder()
  const told: string[] = []
  const options = {
    namesrvAddr: NAME_SERVER,
    consumerGroup: 'cg',
    logger,
    onError: (_: Error, doing: string) => told.push(doing)
  }
  const consumer = new PushConsumer(options, registryOf(remoting))
  remoting.answers.set(RequestCode.GET_CONSUMER_LIST_BY_GROUP, () => ({
    body: Buffer.from(JSON.stringify({ consumerIdList: [consumer.clientId] }))
  }))
  remoting.answers.set(RequestCode.QUERY_CONSUMER_OFFSET, () => ({ extFields: { offset: '0' } }))
  consumer.subscribe('T')
  consumer.registerMessageListener(() => undefined)
  await consumer.start()
  await pass(t, 1_000)
  assert.equal(remoting.pulls.length, 16)
  lines.length = 0

  const answers = new Map(remoting.answers)
  for (const code of [
    RequestCode.QUERY_CONSUMER_OFFSET,
    RequestCode.HEART_BEAT,
    RequestCode.GET_CONSUMER_LIST_BY_GROUP,
    RequestCode.GET_ROUTEINFO_BY_TOPIC
  ])
    remoting.answers.set(code, ({ address }) => refused(address))
  remoting.onPull = pull => pull.fail(refused(pull.address))
  remoting.closeHandler(BROKER, 'reset')
  remoting.closeHandler(NAME_SERVER, 'reset')
  for (const pull of remoting.pulls) pull.fail(new ConnectionError(`connection to ${BROKER} lost: reset`, BROKER))
  await pass(t, 10_000)
  assert.deepEqual(lines, [`connection to ${BROKER} ended: reset`, `connection to ${NAME_SERVER} ended: reset`])
  assert.ok(told.length > 3 && told.length < 16, `onError was told ${told.length} times`)

  remoting.answers.delete(RequestCode.HEART_BEAT)
  for (const [code, answer] of answers) remoting.answers.set(code, answer)
  remoting.onPull = () => undefined
  await pass(t, 2_000)
  const back = lines
    .slice(2)
    .map(line => line.replace(/after \d+ ms and (\d+)/, (_, count) => (Number(count) > 1 ? 'N' : count)))
  assert.deepEqual(back.toSorted(), [`reconnected to ${NAME_SERVER} N failures`, `reconnected to ${BROKER} N failures`])
  await consumer.shutdown()
})

describe('a failure', () => {
  const cases: [string, RocketMQError, string, number][] = [
    ['of a broker that was never reached is told once', refused(BROKER), `heartbeat to ${BROKER}`, 1],
    [
      'of a broker in no route is told once',
      new RouteError('the broker b has no master', { outage: true }),
      'pulling',
      1
    ],
    [
      'for want of a name server is told once',
      new RouteError('no name server responds', { outage: true, cause: refused(NAME_SERVER) }),
      'refreshing topic routes',
      1
    ],
    [
      'of an answer that is late is told each time',
      new TimeoutError(`no response from ${BROKER} within 9 ms`, 9, { address: BROKER }),
      `heartbeat to ${BROKER}`,
      3
    ],
    ['that a broker answers is told each time', new BrokerError(16, 'no', BROKER, 34), `heartbeat to ${BROKER}`, 3],
    [
      "of the user's own code at somebody else's broker is told each time",
      new SendError('failed', 'T', [{ brokerName: 'x', queueId: 0, durationMs: 0, error: refused('x:1') }]),
      'the message listener',
      3
    ]
  ]
  for (const [name, error, doing, times] of cases) {
    it(name, () => {
      const { logger, lines } = recorder()
      const status = new ClientStatus({ logger, onError: undefined })
      for (let n = 0; n < 3; n++) status.report(error, doing)
      assert.equal(lines.length, times)
    })
  }

  it('belongs to the outage while the broker has not heard of us again, and shortly after', () => {
    const { logger, lines } = recorder()
    const status = new ClientStatus({ logger, onError: undefined })
    status.emit({ type: 'disconnect', peer: 'broker', address: BROKER, reason: 'reset' })
    status.report(new BrokerError(1, 'no consumer for this group', BROKER, 38), 'rebalancing topic T')
    status.emit({ type: 'connect', peer: 'broker', address: BROKER })
    status.report(new BrokerError(24, "the consumer's group info not exist", 'a', 11), 'pulling')
    assert.equal(lines.length, 2)
  })

  it('of a broker that goes again is told again', () => {
    const { logger, lines } = recorder()
    const status = new ClientStatus({ logger, onError: undefined })
    for (let n = 0; n < 2; n++) {
      status.report(refused(BROKER), `heartbeat to ${BROKER}`)
      status.emit({ type: 'connect', peer: 'broker', address: BROKER })
    }
    assert.deepEqual(
      lines.map(line => line.split(' ')[0]),
      ['heartbeat', 'reconnected', 'heartbeat', 'reconnected']
    )
  })
})
