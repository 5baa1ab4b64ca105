import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CLIENT_OPTIONS } from '../../../ts/client/client-config.js'
import { QueueLocks } from '../../../ts/consumer/queues/queue-locks.js'
import { MessageQueue } from '../../../ts/message/message-queue.js'
import { readOptions } from '../../../ts/options.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf, settle } from '../../support/fakes/fake-remoting.js'
import { withEndlessSlices } from '../helpers/mock-timers.js'

withEndlessSlices()

it('a member that closes while it locks a queue unlocks that too, and locks no other', async () => {
  const remoting = new FakeRemoting()
  remoting.route({ T: { a: 2 } })
  const config = readOptions('X', CLIENT_OPTIONS, { namesrvAddr: '127.0.0.1:9876' })
  const instance = registryOf(remoting).getOrCreate(config, true)
  await instance.start()
  await instance.updateTopicRoute('T')
  const mq = new MessageQueue('T', 'a', 0)
  let grant!: () => void
  const granted = { body: Buffer.from(JSON.stringify({ lockOKMQSet: [mq] })) }
  remoting.answers.set(RequestCode.LOCK_BATCH_MQ, () => new Promise(resolve => (grant = () => resolve(granted))))
  const locks = new QueueLocks(instance, 'g', () => undefined, assert.ifError)

  const locking = locks.lock(mq)
  await settle()
  const closing = locks.close()
  await settle()
  grant()
  await closing

  const unlocked = remoting.requestsOf(RequestCode.UNLOCK_BATCH_MQ).map(({ body }) => JSON.parse(`${body}`).mqSet)
  assert.deepEqual(unlocked, [[mq.toJSON()]])
  assert.deepEqual([await locking, await locks.lock(new MessageQueue('T', 'a', 1))], [false, false])
  assert.equal(remoting.requestsOf(RequestCode.LOCK_BATCH_MQ).length, 1)
  await instance.shutdownIfUnused()
})
