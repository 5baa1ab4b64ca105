/** Commands that send, replay and move messages, on our servers. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { after, before, describe, it } from 'node:test'
import { Admin, type Producer, type Server, VirtualClock, startServer } from '../../../ts/index.js'
import { describeMessageCommands } from '../../support/checks/message-commands.js'
import { cli, main } from '../../support/cli.js'
import { TestConsumer, sendTexts, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

/** `script` of util-linux runs a command on a terminal. */
const hasScript = process.platform === 'linux' && spawnSync('script', ['--version']).status === 0

describe('message commands', () => {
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

  describeMessageCommands('on our broker', () => server.nameServerAddress)

  async function makeDeadLetters(group: string, count: number): Promise<void> {
    await sendTexts(producer, group, Array<string>(count).fill('x'))
    await using _ = await TestConsumer.start(server, {
      topic: group,
      consumerGroup: group,
      maxReconsumeTimes: 0,
      listener: () => 'RECONSUME_LATER'
    })
    await until('all have failed', async () => (await admin.messages.countDeadLetters(group, { all: true })) === count)
  }

  it('send takes a delay, properties and an ordering key', async () => {
    const flags = '--delay 1h -p region=eu -p query=a=b --ordering-key c7 --count 3'.split(' ')
    await using send = cli('send', '-n', server.nameServerAddress, '-t', 'Later', ...flags, 'hello')
    assert.equal(await send.exited(), 0, send.stderr)
    await using consumer = await TestConsumer.start(server, { topic: 'Later' })
    clock.advance('61m')
    const messages = await consumer.untilReceived(3)
    assert.ok(messages.every(each => each.storeTimestamp - each.bornTimestamp > 30 * 60_000))
    assert.equal(new Set(messages.map(({ queueId }) => queueId)).size, 1)
    const [{ orderingKey, properties }] = messages as [(typeof messages)[0]]
    assert.deepEqual([orderingKey, properties.get('region'), properties.get('query')], ['c7', 'eu', 'a=b'])
    await using unitless = cli('send', '-t', 'Later', '-n', server.nameServerAddress, '--delay', '10', 'hello')
    await unitless.failsWith(/with a unit/)
  })

  it('dlq replay asks on a terminal before it republishes to every group', { skip: !hasScript }, async () => {
    await makeDeadLetters('Asked', 2)
    for (const [answer, pending] of [
      ['n', 2],
      ['y', 0]
    ] as const) {
      const command = `"${process.execPath}" "${main}" dlq replay -g Asked --to-topic -n ${server.nameServerAddress}`
      const child = spawn('script', ['-qec', command, '/dev/null'])
      const closed = once(child, 'close')
      let screen = ''
      child.stdout.on('data', text => (screen += text))
      await until('it asks', () =>
        /Every group that subscribes to Asked[^]*Republish 2 dead letters\? \[y\/N\]/.test(screen)
      )
      child.stdin.write(`${answer}\n`)
      await closed
      assert.equal(await admin.messages.countDeadLetters('Asked'), pending, screen)
    }
  })

  it('a record of replayed letters does not hide those of a recreated dead-letter topic', async () => {
    await makeDeadLetters('Recreated', 3)
    assert.equal(
      await admin.messages.replay('Recreated', { onlyGroup: true, filter: letter => letter.queueOffset.eq(1) }),
      1
    )
    assert.equal(await admin.messages.countDeadLetters('Recreated'), 2)
    for (const topic of ['%DLQ%Recreated', '%RETRY%Recreated']) await admin.topics.delete(topic)
    await makeDeadLetters('Recreated', 3)
    assert.equal(await admin.messages.countDeadLetters('Recreated'), 3)
  })
})
