import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CLIENT_OPTIONS } from '../../../ts/client/client-config.js'
import { ConnectionError } from '../../../ts/errors.js'
import { readOptions } from '../../../ts/options.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { FakeRemoting, registryOf } from '../../support/fakes/fake-remoting.js'

it('what consumers send themselves waits for a broker that is gone, and counts only what may be stored', async () => {
  const remoting = new FakeRemoting()
  remoting.route({ '%RETRY%g': { a: 1 } })
  const config = readOptions('X', CLIENT_OPTIONS, { namesrvAddr: '127.0.0.1:9876' })
  const instance = registryOf(remoting).getOrCreate(config, true)
  await instance.start()
  const refused = new ConnectionError('refused', 'a:10911', { outage: true })
  const answers = [refused, refused, refused, { code: 2 }, {}]
  remoting.answers.set(RequestCode.SEND_MESSAGE_V2, () => answers.shift() ?? {})
  const fields = { sysFlag: 0, flag: 0, bornTimestampMs: 0, properties: '', body: Buffer.from('b'), reconsumeTimes: 1 }
  await instance.innerProducer.send('%RETRY%g', fields)
  assert.equal(answers.length, 0)
  remoting.answers.set(RequestCode.SEND_MESSAGE_V2, () => ({ code: 1 }))
  const sent = remoting.requestsOf(RequestCode.SEND_MESSAGE_V2).length
  await assert.rejects(instance.innerProducer.send('%RETRY%g', fields), { responseCode: 1 })
  assert.equal(remoting.requestsOf(RequestCode.SEND_MESSAGE_V2).length, sent + 3)
  await instance.shutdownIfUnused()
})

it('a retry topic whose route has not arrived yet gets copies only in its first queue', async () => {
  const remoting = new FakeRemoting()
  remoting.route({ TBW102: { a: 8 } })
  const config = readOptions('X', CLIENT_OPTIONS, { namesrvAddr: '127.0.0.1:9876' })
  const instance = registryOf(remoting).getOrCreate(config, true)
  await instance.start()
  const fields = { sysFlag: 0, flag: 0, bornTimestampMs: 0, properties: '', body: Buffer.from('b'), reconsumeTimes: 1 }
  for (let sent = 0; sent < 4; sent++) await instance.innerProducer.send('%RETRY%g', fields)
  await instance.shutdownIfUnused()
  const queueIds = remoting.requestsOf(RequestCode.SEND_MESSAGE_V2).map(({ extFields }) => Number(extFields['e']))
  assert.deepEqual(queueIds, [0, 0, 0, 0])
})
