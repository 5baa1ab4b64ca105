/** How long a retry waits in pull mode. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admin, type MessageInit, type Server, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'
import { RetryClock } from '../helpers/retry-clock.js'

/** The whole seconds between the deliveries of a message that always fails. */
async function pausesOf(server: Server, backoffs: number[], expected: number[], more: Partial<MessageInit> = {}) {
  await using producer = await startProducer(server)
  await producer.send({ topic: 'Jobs', body: 'first' })
  const storedMs: number[] = []
  const retries = new RetryClock()
  await using _ = await TestConsumer.start(server, {
    topic: 'Jobs',
    retry: { attempts: backoffs.length + 1, backoff: attempt => backoffs[attempt - 1] ?? 0 },
    rpcHook: retries.rpcHook,
    listener: ([message]) => {
      if (message!.tags !== 'bad') return
      storedMs.push(message!.storeTimestamp)
      throw new Error('no')
    },
    onError: allow(LISTENER_FAILURE)
  })
  await producer.send({ topic: 'Jobs', tags: 'bad', body: 'x', ...more })
  if (more.delayMs !== undefined) server.clock.advance(more.delayMs + 200)
  await retries.pass(server, expected, () => storedMs.length)
  return storedMs.slice(1).map((ms, index) => Math.floor((ms - storedMs[index]!) / 1_000))
}

function assertAbout(pauses: number[], expected: number[]) {
  // The test's clock moves in steps of a second, and takes one more before it sees a delivery.
  assert.ok(
    pauses.length === expected.length &&
      pauses.every((pause, at) => pause >= expected[at]! && pause <= expected[at]! + 2),
    `${pauses} is not ${expected}`
  )
}

describe('a back-off in pull mode', () => {
  it('is as long as it was asked to be', async () => {
    await using server = await startServer({ clock: 'virtual' })
    assertAbout(await pausesOf(server, [2_000, 16_000, 6_000], [2, 16, 6]), [2, 16, 6])
  })

  it('does not depend on the delay with which the message was sent', async () => {
    await using server = await startServer({ clock: 'virtual' })
    assertAbout(await pausesOf(server, [12_000, 2_000], [12, 2], { delayMs: 60_000 }), [12, 2])
  })

  it('is rounded up to a delay level on a broker without timers', async () => {
    await using server = await startServer({ clock: 'virtual', config: { timerWheelEnable: false } })
    assertAbout(await pausesOf(server, [2_000, 16_000], [5, 30]), [5, 30])
  })

  it("is a delay level if that comes closer than the broker's longest timer", async () => {
    await using server = await startServer({ clock: 'virtual', config: { timerMaxDelaySec: 3 } })
    assertAbout(await pausesOf(server, [2_000, 8_000], [2, 10]), [2, 10])
  })

  it("ends with the broker's longest timer, and shows as the next attempt", async () => {
    await using server = await startServer({ config: { timerMaxDelaySec: 20_000 } })
    await using producer = await startProducer(server)
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
    const { msgId } = await producer.send({ topic: 'Jobs', body: 'x' })
    await using _ = await TestConsumer.start(server, {
      topic: 'Jobs',
      retry: { backoff: 86_400_000 },
      listener: () => Promise.reject(new Error('no')),
      onError: allow(LISTENER_FAILURE)
    })
    const { nextAttemptAt } = await until('it waits for its retry', async () => {
      const [status] = await admin.messages.status('Jobs', { id: msgId }, { group: 'consumers' })
      return status?.state === 'retrying' && status
    })
    assert.equal(Math.round((nextAttemptAt! - Date.now()) / 1_000_000), 20)
  })
})
