/** Listing and cancelling many delayed messages, on any broker with `recallMessageEnable=true`. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, Producer } from '../../../ts/index.js'
import { cli, succeeds } from '../cli.js'
import { numbered } from '../clients/clients.js'
import { until } from '../until.js'

const HOUR = 3_600_000

export function describeDelayedCommands(where: string, nameServer: () => string): void {
  const wordsOf = (line: string): string[] => ['delayed', ...line.split(' '), '-n', nameServer()]
  const run = (line: string) => succeeds(wordsOf(line))
  const keysOf = async (flags: string): Promise<string[]> => {
    const lines = (await run(`ls --json ${flags}`)).stdout.split('\n').filter(line => line !== '')
    return lines.map(line => (JSON.parse(line) as { properties: { KEYS: string } }).properties.KEYS).sort()
  }
  const failureOf = async (line: string): Promise<string> => {
    await using command = cli(...wordsOf(line))
    assert.equal(await command.exited(), 1, command.stdout)
    return command.stderr.replaceAll(/\s+/g, ' ')
  }

  describe(`the command delayed ${where}`, () => {
    let admin: Admin
    let producer: Producer

    before(async () => {
      admin = new Admin({ namesrvAddr: nameServer() })
      producer = new Producer({ namesrvAddr: nameServer(), producerGroup: 'delayed', sendMsgTimeout: 10_000 })
      await Promise.all([admin.start(), producer.start()])
      for (const topic of ['Remind', 'Reminders', 'Soon']) await admin.topics.create(topic)
    })
    after(() => Promise.all([admin.shutdown(), producer.shutdown()]))

    it('lists the timers and levels of a topic to their end, finds one by its key, and cancels it', async () => {
      const [timers, levels] = [numbered('timer', 120), numbered('level', 30)]
      // These come first, and the name of their topic contains the other's.
      for (const delay of [{ delayMs: HOUR / 2 }, { delayTimeLevel: 18 }])
        await Promise.all(
          numbered('other', 20).map(keys => producer.send({ topic: 'Reminders', keys, body: 'x', ...delay }))
        )
      const sent = await Promise.all([
        ...timers.map(keys => producer.send({ topic: 'Remind', keys, body: 'x', delayMs: HOUR })),
        ...levels.map(keys => producer.send({ topic: 'Remind', keys, body: 'x', delayTimeLevel: 18 }))
      ])
      await until('all are listed', async () => (await keysOf('-t Remind --max 200')).length === 150)
      assert.deepEqual(await keysOf('-t Remind --max 200'), [...levels, ...timers])
      assert.equal((await keysOf('-t Remind --max 10')).length, 10)
      assert.match((await run('ls -t Remind')).stderr, /more messages wait, and these are the next 100; raise --max/)
      assert.equal((await run('ls -t Remind --max 150')).stderr, '')
      for (const key of [timers[99]!, levels[29]!]) assert.deepEqual(await keysOf(`-k ${key}`), [key])

      const { msgId } = sent[99]!
      assert.match(await failureOf(`cancel -t Remind ${msgId}`), /confirm with --yes/)
      assert.match((await run(`cancel -t Remind ${msgId} --yes`)).stdout, /is cancelled/)
      await until('it is gone', async () => (await keysOf(`-k ${timers[99]}`)).length === 0)
      assert.match((await run(`cancel -t Remind ${msgId} --yes`)).stdout, /was cancelled already/)
      assert.match(await failureOf(`cancel -t Remind ${sent[120]!.msgId} --yes`), /has a delay level/)
      assert.match(await failureOf('cancel -t Remind nothing --yes'), /has no delayed message nothing/)
    })

    it('says why a cancel comes too late', async () => {
      const { msgId, messageQueue } = await producer.send({ topic: 'Soon', body: 'x', delayMs: 1_500 })
      const record = await until('its record is found', () => admin.messages.find('rmq_sys_wheel_timer', msgId))
      await until('it is delivered', () => admin.messages.find('Soon', msgId))
      const reason = `it is too late to cancel message ${msgId}: .*broker ${messageQueue.brokerName} has delivered it to topic Soon`
      assert.match(await failureOf(`cancel -t Soon ${msgId} --yes`), new RegExp(reason))
      await assert.rejects(admin.messages.recall(record), { name: 'BrokerError', message: new RegExp(`^${reason}`) })
    })
  })
}
