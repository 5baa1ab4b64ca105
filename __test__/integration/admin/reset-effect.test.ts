/** What a reset does to retries and jobs in flight, and what its preview says. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Admin, type Server, SimpleConsumer, startServer } from '../../../ts/index.js'
import { PickyConsumer, checkPreviewOfRunningGroup, fillQueue } from '../../support/checks/stuck-groups.js'
import { cli } from '../../support/cli.js'
import { until } from '../../support/until.js'
import '../../support/background-errors.js'

const BACKS_OFF = { retry: { attempts: 5, backoff: 3_600_000 } }

describe('the effect of a reset', () => {
  let server: Server
  let admin: Admin

  before(async () => {
    server = await startServer()
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
  })

  after(async () => {
    await admin?.shutdown()
    await server?.shutdown()
  })

  const countsOf = async (group: string, to: 'begin' | 'end', topic = group) => {
    const { skipped, redelivered, dropped, running, staying } = await admin.offsets.resetEffect(group, topic, to)
    return { skipped, redelivered, dropped, running, staying }
  }

  it('drops the failed and the held jobs of POP workers at the end, and keeps them otherwise', async () => {
    const group = 'Popped'
    await fillQueue(admin, group, ['good', 'bad 1', 'bad 2'])
    {
      await using picky = await PickyConsumer.start(server.nameServerAddress, group, {
        consumeMode: 'POP',
        ...BACKS_OFF
      })
      await until('all have run', () => picky.done.length + picky.failed.length === 3)
    }
    await admin.messages.publish({ topic: group, body: 'held' })
    await using worker = new SimpleConsumer({ namesrvAddr: server.nameServerAddress, consumerGroup: group })
    worker.subscribe(group)
    await worker.start()
    const [held] = await until('a job is held', async () => {
      const jobs = await worker.receive({ maxMessages: 1, waitMs: 0 })
      return jobs.length > 0 && jobs
    })
    await admin.messages.publish({ topic: group, body: 'waiting' })
    assert.deepEqual(await countsOf(group, 'begin'), { skipped: 0, redelivered: 4, dropped: 0, running: 0, staying: 3 })
    assert.deepEqual(await countsOf(group, 'end'), { skipped: 4, redelivered: 0, dropped: 3, running: 1, staying: 0 })

    await admin.offsets.reset(group, group, 'end')
    await worker.changeInvisibleTime(held!, 60_000)
    await worker.nack(held!)
    assert.equal((await admin.groups.lag(group)).lag.toNumber(), 0)
    assert.deepEqual(await countsOf(group, 'end'), { skipped: 0, redelivered: 0, dropped: 0, running: 0, staying: 0 })
  })

  it('counts the retries of pulled messages as staying, which no lag includes', async () => {
    const group = 'Pulled'
    await fillQueue(admin, group, ['good', 'bad 1', 'bad 2'])
    await fillQueue(admin, 'PulledOther', [])
    {
      await using _ = await PickyConsumer.start(server.nameServerAddress, group, BACKS_OFF)
      await until('two retries wait', async () => (await admin.groups.delayedRetries(group)).count === 2)
    }
    assert.deepEqual(await countsOf(group, 'end'), { skipped: 0, redelivered: 0, dropped: 0, running: 0, staying: 2 })
    assert.equal((await countsOf(group, 'end', 'PulledOther')).staying, 0)
    await using reset = cli('offsets', 'reset', '-g', group, '-t', group, '--to', 'end', '-n', server.nameServerAddress)
    await reset.failsWith(/stay, and will still run: 2\. .*This skips 0 messages and redelivers 0\./)
    await using lag = cli('lag', '-g', group, '-n', server.nameServerAddress)
    await lag.exited()
    assert.match(lag.stdout, /\nlag 0, .*\n2 failed messages in back-off, not part of the lag\n/)
  })

  it('allows for the filter and the progress of a running member', () =>
    checkPreviewOfRunningGroup(admin, server.nameServerAddress, 'Running'))

  it('says that it cannot know the filter of a group without members', async () => {
    await admin.groups.create('Stopped')
    await fillQueue(admin, 'Stopped', ['one'])
    const { skipped, caveats } = await admin.offsets.resetEffect('Stopped', 'Stopped', 'end')
    assert.equal(skipped, 1)
    assert.match(caveats.join(), /only a connected member tells its filter/)
  })
})
