/** What a service waits for: the end of its earlier sends, and room for the next. */
import assert from 'node:assert/strict'
import { type TestContext, describe, it } from 'node:test'
import { AbortedError } from '../../../ts/errors.js'
import type { ProducerOptions } from '../../../ts/producer/options.js'
import { warmProducer } from '../../support/fakes/apache-producer.js'
import { settle } from '../../support/fakes/fake-remoting.js'
import { refused, stored } from '../../support/fakes/lists.js'

const MESSAGE = { topic: 'T', body: 'b' }

async function setUp(t: TestContext, options: Partial<ProducerOptions> = {}) {
  const at = await warmProducer({ autoBatch: false, ...options })
  t.after(() => at.producer.shutdown({ signal: AbortSignal.abort() }))
  const ended: string[] = []
  const follow = (name: string, work: Promise<unknown>): void => {
    const note = (): void => void ended.push(name)
    work.then(note, note)
  }
  return { ...at, ended, follow }
}

describe('flush()', () => {
  it('resolves after all earlier sends and lists, stored or failed, and before later ones', async t => {
    const { remoting, producer, hold, ended, follow } = await setUp(t)
    hold()
    follow('send', producer.send(MESSAGE))
    follow('list', producer.sendBatch([MESSAGE, MESSAGE]))
    follow('first flush', producer.flush())
    follow('later', producer.send(MESSAGE))
    follow('second flush', producer.flush())
    follow('last', producer.send(MESSAGE))
    await settle()
    const [send, list, later] = remoting.sends
    for (const end of [() => stored(later!), () => refused(send!, 13, 'illegal'), () => stored(list!)]) {
      end()
      await settle()
    }
    assert.deepEqual(ended, ['later', 'send', 'list', 'first flush', 'second flush'])
  })

  it('resolves at once without sends, and stops waiting when its signal fires', async t => {
    const { producer, hold, follow } = await setUp(t)
    await producer.flush()
    hold()
    follow('send', producer.send(MESSAGE))
    await assert.rejects(producer.flush({ signal: AbortSignal.abort() }), AbortedError)
  })

  it('does not let a batch linger', async t => {
    const { remoting, producer, hold, follow } = await setUp(t, { autoBatch: true, batchMaxDelayMs: 1_000 })
    hold()
    for (let count = 0; count < 5; count++) {
      follow('send', producer.send(MESSAGE))
      await settle()
    }
    assert.equal(remoting.sends.length, 4)
    follow('flush', producer.flush())
    assert.equal(remoting.sends.length, 5)
  })
})

describe('waitForRoom()', () => {
  it('lets several loops fill a producer without a BusyError', async t => {
    const { remoting, producer } = await setUp(t, { onBackPressure: 'fail', backPressureForAsyncSendNum: 10 })
    remoting.onSend = send => void setImmediate(() => stored(send))
    const sends: Promise<unknown>[] = []
    const loop = async (): Promise<void> => {
      for (let count = 0; count < 20; count++) {
        await producer.waitForRoom()
        sends.push(producer.send(MESSAGE))
      }
    }
    await Promise.all(Array.from({ length: 25 }, loop))
    assert.equal((await Promise.all(sends)).length, 500)
  })

  it('waits while the producer is full, or until its signal fires', async t => {
    const { remoting, producer, hold, ended, follow } = await setUp(t, { backPressureForAsyncSendNum: 10 })
    hold()
    for (let count = 0; count < 10; count++) follow('send', producer.send(MESSAGE))
    const abort = new AbortController()
    const aborted = producer.waitForRoom({ signal: abort.signal })
    follow('room', producer.waitForRoom())
    abort.abort()
    await assert.rejects(aborted, AbortedError)
    await settle()
    assert.deepEqual(ended, [])
    stored(remoting.sends[0]!)
    await settle()
    assert.deepEqual(ended, ['send', 'room'])
  })
})
