import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin, startGateway } from '../../ts/index.js'
import '../support/background-errors.js'
import { call } from '../support/gateway.js'
import { worker } from '../support/gateway-worker.js'
import { until } from '../support/until.js'
import { sharedApache } from './helpers/shared-apache.js'

test("a gateway sends, receives, retries, makes dead letters and follows on Apache's broker", async t => {
  const [names, broker] = await sharedApache()
  t.after(async () => {
    for (const each of [broker, names]) await each[Symbol.asyncDispose]()
  })
  const options = { namesrvAddr: names.address }
  await using admin = new Admin(options)
  await admin.start()
  await admin.topics.create('OverHttp', { readQueueNums: 1, writeQueueNums: 1 })
  await admin.groups.create('OverHttp', { retryMaxTimes: 1 })
  await using gateway = await startGateway(options)
  const { next, settle } = worker(gateway, 'OverHttp', 'OverHttp')
  for (const body of ['good', 'bad']) {
    assert.equal((await call(gateway, '/v1/topics/OverHttp/messages', { body })).status, 201)
  }

  const good = await next()
  const extended = await settle({ extend: [{ handle: good.handle, invisibleTimeMs: 60_000 }] })
  assert.deepEqual([good.body, (await settle({ ack: [extended.body.extend[0].handle] })).status], ['good', 200])
  const retried = await settle({ fail: [{ handle: (await next()).handle, delayMs: 1_000 }] })
  assert.equal(retried.body.fail[0].state, 'retrying')
  const { topic, body, attempt, handle } = await next()
  assert.deepEqual([topic, body, attempt], ['OverHttp', 'bad', 2])
  assert.equal((await settle({ fail: [{ handle, reason: 'no stock' }] })).body.fail[0].state, 'dead')
  const letter = await until(
    'it is a dead letter',
    async () => (await admin.messages.deadLetters('OverHttp').next()).value
  )
  assert.ok(letter)
  assert.deepEqual([letter.body.toString(), letter.failure?.message], ['bad', 'no stock'])

  await admin.messages.replay('OverHttp', { onlyGroup: true })
  const replayed = await next()
  assert.deepEqual([replayed.topic, replayed.body], ['OverHttp', 'bad'])
  assert.equal((await settle({ ack: [replayed.handle] })).status, 200)

  let events = ''
  for await (const chunk of (await fetch(`${gateway.url}/v1/topics/OverHttp/events`)).body!) {
    events += Buffer.from(chunk).toString()
    if (events.includes('"body":"bad"')) break
  }
  assert.match(events, /"body":"good".*"body":"bad"/s)
})
