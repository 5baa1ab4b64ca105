/** Our clients on Apache RocketMQ 4.8.0, and on both tested releases of 4.x with DLedger and with ACL. */
import assert from 'node:assert/strict'
import { pipeline } from 'node:stream/promises'
import { after, before, describe, it } from 'node:test'
import { Admin, NotSupportedError } from '../../../ts/index.js'
import { NOT_FOUND, allow, allowInFile } from '../../support/background-errors.js'
import { cli } from '../../support/cli.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { until } from '../../support/until.js'
import { type Apache4, DENIED_TOPIC, startApache4 } from './apache-4.js'
import { itDeliversEverySend } from './every-send.js'
import { itRefusesPop } from './jobs.js'
import { PATIENT, createTopic, itSendsAndConsumes, prepareTopic } from './messaging.js'

// Some tests send lists of their own to 4.8.0.
allowInFile(NOT_FOUND, /is older than 4\.9\.0/)

const messages = (topic: string) => numbered('m', 50).map(body => ({ topic, body, keys: body }))

function itKeepsPermissions(deployment: () => Apache4): void {
  it('stores nothing in a topic that the user may not write, and says why', async () => {
    const { at, topic, sending } = await prepareTopic(deployment(), 'Allowed')
    await createTopic(at, DENIED_TOPIC)
    await using producer = await startProducer(at, sending)
    await Promise.all(messages(topic).map(message => producer.send(message)))
    const denied = messages(DENIED_TOPIC)
    const sends = [...denied.map(message => producer.send(message)), producer.sendBatch(denied)]
    const denial = { responseCode: 16, mayBeStored: false, message: /signed with access key "app-user"/ }
    await Promise.all(sends.map(send => assert.rejects(send, denial)))
    await assert.rejects(pipeline(denied, producer.asWritable()), denial.message)
    const [queue] = (await at.admin.topics.stats(DENIED_TOPIC)).queues
    assert.equal(queue!.maxOffset.toNumber(), 0)
  })

  it('finds a message by its id and by its key', async () => {
    const { at, topic, sending } = await prepareTopic(deployment(), 'Found')
    await using producer = await startProducer(at, sending)
    const { msgId } = await producer.send({ topic, body: 'b', keys: 'order-1' })
    assert.equal((await until('it is indexed', () => at.admin.messages.find(topic, msgId))).msgId, msgId)
    assert.equal((await at.admin.messages.findByKey(topic, 'order-1'))[0]?.msgId, msgId)
  })
}

describe('Apache RocketMQ 4.8.0', { concurrency: true }, () => {
  let at: Apache4
  before(async () => void (at = await startApache4('4.8.0')))
  after(() => at?.[Symbol.asyncDispose]())

  itSendsAndConsumes('Old', () => at)
  itDeliversEverySend('Old', () => at)
  itRefusesPop('Old', () => at, /does not support POP.*upgrade it to RocketMQ 5/)

  it('waits for no request that the servers would ignore', async () => {
    const { topic, sending } = await prepareTopic(at, 'Ignored')
    await using producer = await startProducer(at, { ...sending, onError: allow(/priority is ignored/) })
    await Promise.all([producer.send({ topic, body: 'urgent', priority: 1 }), producer.send({ topic, body: 'plain' })])
    await assert.rejects(producer.send({ topic, body: 'once', deduplicationId: 'id' }), NotSupportedError)
    assert.equal((await at.admin.topics.config(topic, at.broker.address)).writeQueueNums, 1)
    await assert.rejects(at.admin.brokers.timers(at.broker.address), NotSupportedError)
    await assert.rejects(at.admin.peers.list(), NotSupportedError)
    await using doctor = cli('doctor', '-t', topic, '-n', at.nameServerAddress)
    await doctor.exited()
    assert.doesNotMatch(doctor.stdout + doctor.stderr, /no response|timed out/)
  })

  it("does not take the version in a consumer's response for the broker's", async () => {
    const { topic, consuming } = await prepareTopic(at, 'Asked')
    await using _ = await TestConsumer.start(at, { ...consuming, topic })
    // No other test's response may correct the version in between.
    await using admin = new Admin({ ...PATIENT, namesrvAddr: at.nameServerAddress, instanceName: topic })
    await admin.start()
    const member = await until('it is a member', async () => (await admin.groups.members(topic))?.connections[0])
    await admin.clients.consumer(topic, member.clientId)
    await assert.rejects(admin.brokers.timers(at.broker.address), NotSupportedError)
  })
})

for (const release of ['4.8.0', '4.9.7'] as const) {
  for (const variant of ['DLedger', 'ACL'] as const) {
    describe(`Apache RocketMQ ${release} with ${variant}`, { concurrency: true }, () => {
      let at: Apache4
      before(async () => void (at = await startApache4(release, variant)))
      after(() => at?.[Symbol.asyncDispose]())

      itDeliversEverySend(variant, () => at, release !== '4.8.0' || variant !== 'DLedger')
      if (variant !== 'ACL') return
      itSendsAndConsumes(variant, () => at)
      itKeepsPermissions(() => at)
    })
  }
}
