/** The timer messages that are due next, and their recall by an administrator. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, InvalidArgumentError, type NextTimersOptions, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'

const [MINUTE, HOUR] = [60_000, 3_600_000]

async function start() {
  const server = await startServer({ clock: 'virtual', config: { brokerName: 'broker-a', recallMessageEnable: true } })
  const producer = await startProducer(server)
  const admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  const next = async (options: NextTimersOptions = {}) => (await admin.messages.nextTimers('broker-a', options)).timers
  return {
    server,
    producer,
    admin,
    next,
    untilInWheel: (topic: string, count: number) =>
      until(`${count} are in the wheel`, async () => {
        server.clock.advance(100)
        return (await admin.brokers.timers('broker-a')).some(each => each.topic === topic && each.count === count)
      }),
    bodies: async (options?: NextTimersOptions) => (await next(options)).map(({ message }) => String(message.body)),
    async [Symbol.asyncDispose]() {
      await Promise.all([admin.shutdown(), producer.shutdown()])
      await server.shutdown()
    }
  }
}

describe('the next timer messages', () => {
  it('begin with the one that is due first, however many were sent after it', async () => {
    await using site = await start()
    await site.producer.send({ topic: 'Reminders', body: 'next', delayMs: 2 * MINUTE })
    await Promise.all(numbered('late', 600).map(body => site.producer.send({ topic: 'Timeouts', body, delayMs: HOUR })))
    assert.deepEqual(await site.bodies({ max: 1 }), ['next'])
    await site.untilInWheel('Timeouts', 600)
    const timers = await site.next({ max: 3 })
    assert.deepEqual(
      timers.map(({ topic, dueAt }) => [topic, Math.round((dueAt - site.server.clock.now.getTime()) / MINUTE)]),
      [
        ['Reminders', 2],
        ['Timeouts', 60],
        ['Timeouts', 60]
      ]
    )
    assert.deepEqual(await site.bodies({ search: 'REMIND' }), ['next'])
    await assert.rejects(site.next({ max: 1_001 }), InvalidArgumentError)
  })

  it('are in order beyond the two days that the wheel holds, and each is there once after it was stored again', async () => {
    await using site = await start()
    for (const hours of [70, 50, 60, 1])
      await site.producer.send({ topic: 'Far', body: `${hours}`, delayMs: hours * HOUR })
    await site.untilInWheel('Far', 4)
    assert.deepEqual(await site.bodies(), ['1', '50', '60', '70'])
    assert.deepEqual(await site.bodies({ max: 2 }), ['1', '50'])
    // The slot in which they are stored again is still open then.
    site.server.clock.advance(48 * HOUR)
    await until('they are stored again', async () =>
      (await site.admin.topics.stats('rmq_sys_wheel_timer')).queues[0]!.maxOffset.gte(7)
    )
    assert.deepEqual(await site.bodies(), ['50', '60', '70'])
    site.server.clock.advance(HOUR)
    await until('their old slot has passed', async () => (await site.bodies()).join() === '50,60,70')
  })

  it('leave out what was recalled, purged or sent to a topic that is gone', async () => {
    await using site = await start()
    const send = (topic: string, body: string) => site.producer.send({ topic, body, delayMs: HOUR })
    const { recallHandle } = await send('Kept', 'recalled')
    for (const topic of ['Kept', 'Purged', 'Deleted']) await send(topic, topic)
    await site.producer.recallMessage('Kept', recallHandle!)
    await site.admin.topics.purge('Purged', { before: site.server.clock.now.getTime() + 1, includeWaiting: true })
    await site.admin.topics.delete('Deleted')
    assert.deepEqual(await site.bodies(), ['Kept'])
    await site.untilInWheel('Kept', 1)
    assert.deepEqual(await site.bodies(), ['Kept'])
  })

  it('are paged to their end, within one second and beyond the wheel, before and after they are in it', async () => {
    await using site = await start()
    const bodies = numbered('m', 90)
    for (const [at, body] of bodies.entries()) {
      // Within the first second, those that are sent later are due earlier.
      const delayMs = at < 40 ? MINUTE - at : at < 80 ? HOUR : (at - 20) * HOUR
      await site.producer.send({ topic: 'Paged', keys: at % 2 === 0 ? 'even' : 'odd', body, delayMs })
    }
    const all = async (options: NextTimersOptions) => {
      const found: string[] = []
      for (let after: string | undefined; ;) {
        const { timers, next } = await site.admin.messages.nextTimers('broker-a', { ...options, max: 7, after })
        found.push(...timers.map(({ message }) => String(message.body)))
        if (next === undefined) return found.sort()
        after = next
      }
    }
    assert.deepEqual(await all({}), bodies)
    await site.untilInWheel('Paged', 90)
    assert.deepEqual(await all({}), bodies)
    await site.admin.messages.recall((await site.next({ key: 'odd' })).at(-1)!.message)
    assert.deepEqual(
      await all({ key: 'odd' }),
      bodies.slice(0, -1).filter((_, at) => at % 2 === 1)
    )
    assert.equal((await site.admin.messages.nextTimers('broker-a', { max: 89 })).next, undefined)
    await assert.rejects(site.next({ after: 'x' }), InvalidArgumentError)
  })

  it('count one less after a message was recalled several times, also at once', async () => {
    await using site = await start()
    const send = (topic: string) => site.producer.send({ topic, body: 'x', delayMs: HOUR })
    const [{ recallHandle, msgId }] = await Promise.all([send('Twice'), send('Twice'), send('Twice')])
    const { message } = (await site.next({ key: msgId }))[0]!
    await Promise.all([site.admin.messages.recall(message), site.producer.recallMessage('Twice', recallHandle!)])
    await site.admin.messages.recall(message)
    // The wheel takes records in their order, so it has all recalls once it has this one.
    await send('Last')
    await site.untilInWheel('Last', 1)
    assert.equal((await site.admin.brokers.timers('broker-a')).find(({ topic }) => topic === 'Twice')?.count, 2)
  })

  it('can be recalled, but a retry cannot', async () => {
    await using site = await start()
    for (const body of ['cancelled', 'kept']) await site.producer.send({ topic: 'Jobs', body, delayMs: MINUTE })
    await site.admin.messages.recall((await site.next())[0]!.message)
    assert.deepEqual(await site.bodies(), ['kept'])

    const seen: string[] = []
    await using _ = await TestConsumer.start(site.server, {
      topic: 'Jobs',
      retry: { backoff: HOUR },
      listener: ([message]) => Promise.reject(new Error(`${seen.push(String(message!.body))}`)),
      onError: allow(LISTENER_FAILURE)
    })
    site.server.clock.advance(2 * MINUTE)
    const retry = await until('a retry waits', async () => (await site.next({ search: '%RETRY%' }))[0])
    await assert.rejects(site.admin.messages.recall(retry.message), InvalidArgumentError)
    assert.deepEqual(seen, ['kept'])
  })
})
