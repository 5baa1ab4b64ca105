/** Selective replay, export and import as users run them, on Apache's servers and on ours. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Admin, type MessageExt, type Producer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../background-errors.js'
import { cli } from '../cli.js'
import { TestConsumer, numbered, startProducer } from '../clients/clients.js'
import { TemporaryDirectory } from '../owned.js'
import { until } from '../until.js'

const content = (each: MessageExt) => [
  each.queueId,
  each.body.toString('base64'),
  each.tags,
  each.keys,
  each.orderingKey,
  each.flag,
  each.getProperty('region')
]

const lines = (third: string) => `{"body":"a"}\r\n\r\n${third}\r\n{"body":"c"}`

/** Defines the tests. `nameServer` is called when they start. */
export function describeMessageCommands(name: string, nameServer: () => string): void {
  function start(line: string, ...more: string[]) {
    return cli(...line.split(' '), ...more, '-n', nameServer())
  }

  async function run(line: string, ...more: string[]): Promise<string> {
    await using command = start(line, ...more)
    assert.equal(await command.exited(), 0, command.stderr)
    return command.stdout
  }

  describe(name, () => {
    let admin: Admin
    let producer: Producer

    before(async () => {
      admin = new Admin({ namesrvAddr: nameServer() })
      await admin.start()
      producer = await startProducer({ nameServerAddress: nameServer() }, { sendMsgTimeout: 30_000 })
    })
    after(() => Promise.all([admin.shutdown(), producer.shutdown()]))

    async function create(topic: string, queues: number): Promise<string> {
      await admin.topics.create(topic, { readQueueNums: queues, writeQueueNums: queues })
      await until('it has a route', () => admin.topics.route(topic))
      return topic
    }

    function stored(topic: string, count: number): Promise<MessageExt[]> {
      return until(`${topic} has ${count} messages`, async () => {
        const all: MessageExt[] = []
        for await (const message of admin.messages.read(topic)) all.push(message)
        return all.length === count && all
      })
    }

    /** Makes a dead letter of each body, in order, in the group that is named like the topic. */
    async function fail(topic: string, bodies: readonly string[]): Promise<string[]> {
      await using _ = await TestConsumer.start(
        { nameServerAddress: nameServer() },
        {
          topic,
          consumerGroup: topic,
          maxReconsumeTimes: 0,
          listener: ([message]) => {
            const body = String(message!.body)
            throw body.startsWith('price') ? new TypeError(`${body} is missing`) : new Error(`${body} is down`)
          },
          onError: allow(LISTENER_FAILURE)
        }
      )
      const ids: string[] = []
      for (const body of bodies) {
        ids.push((await producer.send({ topic, body, keys: body.replace(' ', '-') })).msgId)
        await until(
          'it is a dead letter',
          async () => (await admin.messages.countDeadLetters(topic, { all: true })) === ids.length
        )
      }
      return ids
    }

    it('dlq groups letters by reason, and replays one, some and the rest, each exactly once', async () => {
      const topic = await create('Selective', 1)
      const ids = await fail(topic, ['db 1', 'price 2', 'db 3', 'price 4', 'price 5'])
      assert.match(await run('dlq ls'), /^Selective +5 +5 +TypeError: price \* is missing \(\+1 more\)$/m)
      assert.match(
        await run('dlq ls -g Selective'),
        /^3 .* TypeError: price \* is missing\n2 .* Error: db \* is down$/m
      )

      await using typo = start(`dlq replay -g Selective --id ${ids[2]} FFFF`)
      await typo.failsWith(/no matching dead letter FFFF, so nothing was replayed/)
      assert.match(await run(`dlq replay -g Selective --to-topic --id ${ids[2]}`), /^replayed 1 dead letter /)
      assert.match(await run('dlq ls -g Selective --key price-2'), new RegExp(`${ids[1]} +price-2 .*\\n$`))
      assert.match(await run('dlq replay -g Selective --to-topic --key price-2'), /^replayed 1 /)
      assert.match(await run('dlq replay -g Selective --to-topic --reason typeerror'), /^replayed 2 /)
      assert.match(await run('dlq replay -g Selective --reason typeerror'), /^replayed 0 /)
      assert.equal(JSON.parse(await run('dlq ls -g Selective --json')).failure.message, 'db 1 is down')
      assert.match(
        await run(`messages show -t Selective ${ids[1]}`),
        /DEAD_LETTER \(replayed since\) TypeError: price 2 is/
      )
      assert.equal(await admin.messages.replay(topic, { onlyGroup: false }), 1)
      assert.equal(await admin.messages.countDeadLetters(topic), 0)

      const copies = (await stored(topic, 10)).slice(5)
      assert.deepEqual(
        copies.map(copy => [copy.getProperty('__ORIGINAL_MSG_ID'), copy.failure]),
        [2, 1, 3, 4, 0].map(at => [ids[at], undefined])
      )
      assert.ok(!(await admin.topics.list()).some(each => each.startsWith('%')))
      await admin.groups.delete(topic)
      assert.ok(!(await admin.topics.list({ all: true })).includes('%REPLAY%Selective'))
    })

    it('export and import keep bodies, properties and order', async () => {
      using directory = new TemporaryDirectory()
      const file = join(directory.path, 'orders.jsonl')
      const [from, to] = [await create('Exported', 2), await create('Imported', 2)]
      const special = [Buffer.from([0, 255, 10, 13]), '\ufeffline\r\n\u2028订单', randomBytes(200_000)]
      for (const body of special) {
        await producer.send({ topic: from, body, tags: 'a', keys: 'k1 k2', flag: 7, properties: { region: 'eu' } })
      }
      await producer.sendBatch(
        numbered('order', 600).map((body, at) => ({ topic: from, body, orderingKey: `c${at % 7}` }))
      )
      const originals = await stored(from, 603)
      await run('messages export -t Exported -o', file)
      assert.deepEqual(readdirSync(directory.path), ['orders.jsonl'])
      assert.equal(await run('messages export -t Exported'), readFileSync(file, 'utf8'))
      await run('messages import -t Imported', file)
      assert.deepEqual((await stored(to, 603)).map(content), originals.map(content))
    })

    it('export to a file reports why it has failed, and leaves no file', async () => {
      using directory = new TemporaryDirectory()
      await using command = start('messages export -t NeverCreated -o', join(directory.path, 'none.jsonl'))
      await command.failsWith(/was not written: .*NeverCreated/)
      assert.deepEqual(readdirSync(directory.path), [])
    })

    it('import sends nothing of an invalid file, and says where to resume a stream', async () => {
      using directory = new TemporaryDirectory()
      const file = join(directory.path, 'bad.jsonl')
      const topic = await create('Resumed', 1)
      for (const [line, error] of [
        ['{"body":"b"', /invalid JSON/],
        ['{"body":"b","tag":"x"}', /unknown field "tag"; did you mean tags/],
        ['{"bodyBase64":"a*b"}', /not valid base64/],
        ['{"body":{"id":1}}', /"body" must be a string/]
      ] as const) {
        writeFileSync(file, lines(line))
        await using command = start('messages import -t Resumed', file)
        await command.failsWith(new RegExp(`line 3: .*${error.source}.*nothing was imported`))
      }
      await using piped = start('messages import -t Resumed')
      piped.stdin.end(lines('oops'))
      await piped.failsWith(/line 3: .*imported 1 message; resume with --from-line 2\n/)
      writeFileSync(file, lines('{"body":"b"}'))
      await run('messages import -t Resumed --from-line 2', file)
      assert.deepEqual(
        (await stored(topic, 3)).map(({ body }) => String(body)),
        ['a', 'b', 'c']
      )
    })
  })
}
