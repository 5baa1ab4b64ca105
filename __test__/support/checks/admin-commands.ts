/** The commands of administration as users run them, the same at Apache's servers and at ours. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Producer, PushConsumer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../background-errors.js'
import { cli } from '../cli.js'
import type { Cluster } from './administration.js'
import { until } from '../until.js'

const TOPIC = 'CommandOrders'
const GROUP = 'CommandGroup'

/** Defines the tests. `ask` is called when they start. */
export function describeAdminCommands(name: string, ask: () => Cluster): void {
  /** What a command prints; it must succeed. */
  async function run(...words: string[]): Promise<string> {
    await using command = cli(...words, '-n', ask().nameServer)
    assert.equal(await command.exited(), 0, command.stderr + command.stdout)
    return command.stdout
  }

  const json = async (...words: string[]): Promise<unknown> => JSON.parse(await run(...words, '--json'))

  /** A member of the group that consumes so many messages, and refuses those of this body. */
  async function consume(count: number, refused?: string): Promise<void> {
    let seen = 0
    const consumer = new PushConsumer({
      namesrvAddr: ask().nameServer,
      consumerGroup: GROUP,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      maxReconsumeTimes: 0,
      onError: allow(LISTENER_FAILURE)
    })
    consumer.subscribe(TOPIC)
    consumer.registerMessageListener(([message]) => {
      seen++
      if (message!.body.toString() === refused) throw new Error('refused')
    })
    await consumer.start()
    await until('all is consumed', () => seen === count)
    await consumer.shutdown()
  }

  describe(name, () => {
    let producer: Producer

    before(async () => {
      producer = new Producer({ namesrvAddr: ask().nameServer, producerGroup: 'CommandProducers' })
      await producer.start()
    })

    after(() => producer.shutdown())

    it('topics: creates, lists, changes, shows', async () => {
      await run('topics', 'create', TOPIC, '--queues', '2', '--type', 'normal')
      assert.match(
        await run('topics'),
        new RegExp(`^TOPIC +QUEUES  PERM  TYPE +BROKERS\n(?:.*\n)*${TOPIC} +2  RW    NORMAL `)
      )
      await run('topics', 'update', TOPIC, '--perm', 'r')
      const shown = (await json('topics', 'show', TOPIC)) as { configs: { perm: number }[]; queues: unknown[] }
      assert.deepEqual([shown.configs[0]!.perm, shown.queues.length], [4, 2])
      await run('topics', 'update', TOPIC, '--perm', 'rw')
      await using twice = cli('topics', 'create', TOPIC, '-n', ask().nameServer)
      await twice.failsWith(/already has a topic CommandOrders; use topics update/)
      await using misspelt = cli('topics', 'craete', TOPIC, '-n', ask().nameServer)
      await misspelt.failsWith(/unknown command 'craete' \(Did you mean create\?\)/)
    })

    it('lag, groups and offsets: how far a group is, and how to move it', async () => {
      for (let i = 0; i < 4; i++) await producer.send({ topic: TOPIC, body: `order ${i}`, keys: `key-${i}` })
      await consume(4, 'order 3')
      const { messageQueue, queueOffset } = await producer.send({ topic: TOPIC, body: 'one more' })
      await until('it is in its queue', async () => (await producer.maxOffset(messageQueue)).gt(queueOffset))
      const lag = (await json('lag', '-g', GROUP, '-t', TOPIC)) as { lag: string; queues: { consumerOffset: string }[] }
      assert.equal(lag.lag, '1')
      assert.match(await run('lag'), new RegExp(`${GROUP} +${TOPIC} +1 `))
      assert.match(await run('groups', 'ls'), new RegExp(`${GROUP} +yes      no +16`))
      assert.match(await run('groups', 'show', GROUP), /^no members are connected\n/)
      const reset = ['offsets', 'reset', '-g', GROUP, '-t', TOPIC]
      await using unsure = cli(...reset, '--to', 'begin', '-n', ask().nameServer)
      await unsure.failsWith(/This skips 0 messages and redelivers 4\. Not a terminal: confirm with --yes/)
      assert.match(await run(...reset, '--to', 'begin', '--yes'), /^BROKER +ID  FROM  TO\n\S+ +0     2   0\n/)
      assert.match(await run('lag', '-g', GROUP, '-t', TOPIC), /\nlag 5, /)
      await run(...reset, '--to', 'end', '-y')
      assert.match(await run('lag', '-g', GROUP, '-t', TOPIC), /\nlag 0, /)
    })

    it('messages: finds, shows, and sends again', async () => {
      const found = (await json('messages', 'find', '-t', TOPIC, '-k', 'key-1')) as { msgId: string; body: string }
      assert.equal(found.body, 'order 1')
      assert.equal((await run('messages', 'find', '-t', TOPIC, '--max', '2')).split('\n').length, 4)
      assert.match(
        await run('messages', 'show', '-t', TOPIC, found.msgId),
        /\norder 1\n\nGROUP +STATE\nCommandGroup  NOT_ONLINE\n$/
      )
      const sent = (await json('messages', 'resend', '-t', TOPIC, found.msgId)) as { msgId: string }
      assert.match(
        await until('the copy is indexed', () => run('messages', 'show', '-t', TOPIC, sent.msgId)),
        /KEYS +key-1\n/
      )
    })

    it('messages: finds the last ones before a time, and shows bodies that are no text', async () => {
      await run('topics', 'create', 'CommandBodies', '--queues', '1')
      const bodies = ['first', 'second', Buffer.from([0, 255])]
      for (const body of bodies) await producer.send({ topic: 'CommandBodies', body })
      const find = (...words: string[]) => run('messages', 'find', '-t', 'CommandBodies', ...words)
      await until('all are in their queues', async () => (await find('--max', '3')).split('\n').length === 5)
      assert.match(await find('--end', String(Date.now() + 60_000), '--max', '1'), / 00 ff\n$/)
      assert.match(await find('--begin', '1h', '--max', '1'), / first\n$/)
      assert.equal(await find('--end', '1h'), 'no messages\n')
      await run('topics', 'delete', 'CommandBodies', '--yes')
    })

    it('dlq: lists dead letters, and sends them back once', async () => {
      assert.match(await run('dlq', 'ls'), new RegExp(`${GROUP} +1 +1  Error: refused\n`))
      assert.match(await run('dlq', 'ls', '-g', GROUP), /order 3\n$/)
      assert.doesNotMatch(await run('dlq', 'ls', '-g', GROUP, '--all'), /already replayed/)
      assert.deepEqual(await json('dlq', 'replay', '-g', GROUP, '--key', 'other'), { group: GROUP, sent: 0 })
      assert.deepEqual(await json('dlq', 'replay', '-g', GROUP, '--to-topic'), { group: GROUP, sent: 1 })
      assert.match(await run('dlq', 'ls', '-g', GROUP, '--all'), /refused \(already replayed\)/)
      assert.match(await run('dlq', 'ls', '-g', GROUP, '--all', '--json'), /"replayed":true/)
      assert.deepEqual(await json('dlq', 'replay', '-g', GROUP), { group: GROUP, sent: 0 })
      assert.match(await run('messages', 'find', '-t', TOPIC, '--max', '1'), /order 3\n$/)
      await using misspelt = cli('dlq', 'ls', '-g', 'CommandGruop', '-n', ask().nameServer)
      await misspelt.failsWith(/group CommandGruop does not exist/)
    })

    it('cluster and config: brokers and their settings', async () => {
      const [broker] = (await json('cluster')) as { version: string; brokerName: string }[]
      assert.equal(broker!.version, ask().version)
      assert.match(
        await run('config', 'brokername'),
        new RegExp(`^SETTING +VALUE( +FROM)?\nbrokerName +${broker!.brokerName}( +(default|start))?\n$`)
      )
    })

    it('doctor: tells what is wrong, and what to do', async () => {
      assert.match(
        await run('doctor', '-t', TOPIC),
        /ok +topic CommandOrders has 2 queues .*\n\n0 faults, 0 warnings\n$/
      )
      assert.match(
        await run('doctor', '-t', 'CommandOrder'),
        /topic CommandOrder does not exist; did you mean CommandOrders\?\n/
      )
      await run('topics', 'update', TOPIC, '--perm', 'r')
      await using doctor = cli('doctor', '-t', TOPIC, '-g', GROUP, '--seconds', '1', '-n', ask().nameServer)
      assert.equal(await doctor.exited(), 1)
      assert.match(doctor.stdout, /FAULT +topic CommandOrders has no writable queues\n/)
      assert.match(doctor.stdout, /FAULT +group CommandGroup has no connected members, and 2 messages waiting\n/)
    })

    it('deletes what is confirmed', async () => {
      await using unsure = cli('topics', 'delete', TOPIC, '-n', ask().nameServer)
      await unsure.failsWith(/Delete topic CommandOrders with 7 messages\? Not a terminal: confirm with --yes/)
      await run('groups', 'delete', GROUP, '--yes')
      await run('topics', 'delete', TOPIC, '--yes')
      assert.doesNotMatch(await run('topics', 'ls'), /CommandOrders/)
      assert.doesNotMatch(await run('groups', 'ls'), /CommandGroup/)
    })
  })
}
