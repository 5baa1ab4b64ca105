/** `lag`, `groups`, `doctor` and the console on a group that consumes by POP. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { GroupDetails, MessageRow } from '../../../ts/console/types.js'
import { examineGroup } from '../../../ts/doctor/group.js'
import {
  Admin,
  type MessageExt,
  type Producer,
  type Server,
  SimpleConsumer,
  VirtualClock,
  startServer
} from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { ask, startConsole } from '../../support/checks/console.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, sendTexts, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

const HOUR_MS = 3_600_000

describe('reports on a POP group', () => {
  const clock = new VirtualClock()
  let server: Server
  let admin: Admin
  let producer: Producer

  before(async () => {
    server = await startServer({ clock })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    producer = await startProducer(server)
  })
  after(async () => {
    for (const each of [producer, admin, server]) await each.shutdown()
  })

  async function create(topic: string, bodies: string[]): Promise<string> {
    await admin.topics.create(topic, { readQueueNums: 1, writeQueueNums: 1 })
    await sendTexts(producer, topic, bodies)
    return topic
  }

  async function output(line: string): Promise<string> {
    await using command = cli(...line.split(' '), '-n', server.nameServerAddress)
    await command.exited()
    return command.stdout + command.stderr
  }

  async function page(group: string): Promise<GroupDetails> {
    const served = await startConsole(server.nameServerAddress)
    return JSON.parse((await ask(`${served.url}/api/group?group=${group}`).finally(() => served.close())).text)
  }

  const findings = async (group: string) =>
    (await examineGroup(admin, group, undefined, 1)).map(each => `${each.level} ${each.what}`)

  it('count unacknowledged messages as in flight, and do not take them for a stuck queue', async () => {
    const topic = await create('Popped', ['a', 'b', 'c'])
    await using consumer = new SimpleConsumer({
      namesrvAddr: server.nameServerAddress,
      consumerGroup: topic,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      invisibleTimeMs: HOUR_MS
    })
    consumer.subscribe(topic)
    await consumer.start()
    const received: MessageExt[] = []
    await until('all are received', async () => received.push(...(await consumer.receive({ waitMs: 0 }))) === 3)
    await consumer.ack(received[1]!)
    clock.advance('70s')
    assert.match(await output('lag'), /^Popped +Popped +2 +2 +0 s$/m)
    assert.match(await output('groups show Popped'), /CONSUME_POP[^]*lag 2, fetched 2/)
    assert.deepEqual(await findings(topic), ['ok group Popped has 1 member, and 2 messages waiting'])
    assert.deepEqual((await page(topic)).oldest, [])

    await sendTexts(producer, topic, ['d'])
    await until('it is in its queue', async () => (await admin.groups.lag(topic)).lag.eq(3))
    const { oldest, state } = await page(topic)
    assert.deepEqual([state.lag, state.inflight, (oldest as MessageRow[])[0]?.preview], [3, 2, 'd'])
  })

  it('show the reason of a dead letter, which can be replayed to the group', async () => {
    const topic = await create('PopFailing', ['a'])
    let isBroken = true
    await using consumer = await TestConsumer.start(server, {
      topic,
      consumerGroup: topic,
      consumeMode: 'POP',
      maxReconsumeTimes: 0,
      listener: () => {
        if (isBroken) throw new RangeError('too large')
      },
      onError: allow(LISTENER_FAILURE)
    })
    await until('it is a dead letter', async () => (await admin.messages.countDeadLetters(topic)) === 1)
    await until('it is acknowledged', async () => (await admin.groups.lag(topic)).lag.isZero())
    assert.deepEqual(await findings(topic), [
      'fault every delivery to group PopFailing failed in the last minute; last error: RangeError: too large',
      'warning group PopFailing has 1 dead letter; last error: RangeError: too large'
    ])
    isBroken = false
    assert.equal(await admin.messages.replay(topic, { onlyGroup: true }), 1)
    await until('it is redelivered', () => {
      clock.advance('1s')
      return consumer.received.length === 1
    })
  })
})
