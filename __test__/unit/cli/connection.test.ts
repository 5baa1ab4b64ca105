import assert from 'node:assert/strict'
import { it } from 'node:test'
import { connectionOf } from '../../../ts/cli/connection.js'
import { isLoopback } from '../../../ts/exposure.js'

it('flags win over the environment, and any TLS setting turns TLS on', () => {
  const env = {
    ROCKETMQ_ACCESS_KEY: 'env',
    ROCKETMQ_SECRET_KEY: 's',
    ROCKETMQ_TLS_CA: 'env.pem',
    ROCKETMQ_TLS_SERVER_NAME: 'mq'
  }
  assert.deepEqual(JSON.parse(JSON.stringify(connectionOf({ accessKey: 'flag', tlsCa: 'flag.pem' }, env))), {
    credentials: { accessKey: 'flag', secretKey: 's' },
    tls: { ca: 'flag.pem', servername: 'mq' }
  })
  assert.ok(connectionOf({}, { ROCKETMQ_TLS: 'true' }).tls)
  assert.equal(connectionOf({}, { ROCKETMQ_TLS: 'false', ROCKETMQ_TLS_CA: '' }).tls, undefined)
})

it('a mistake does not fall back to an unprotected connection', () => {
  assert.throws(() => connectionOf({}, { ROCKETMQ_TLS: 'ture' }), /must be true or false/)
  assert.throws(() => connectionOf({ accessKey: 'a' }, {}), /need both/)
})

it('only loopback addresses count as unreachable from the network', () => {
  assert.ok(['127.0.0.1', '127.1.2.3:80', 'localhost:1', '::1', '[::1]:1'].every(isLoopback))
  assert.ok(!['0.0.0.0', '::', '10.0.0.7:1', '127.example.com:1', '::1:2'].some(isLoopback))
})

it('a passphrase applies only to a key of the client', () => {
  const env = { ROCKETMQ_TLS_PASSPHRASE: 'secret' }
  assert.equal(connectionOf({}, env).tls, undefined)
  assert.match(JSON.stringify(connectionOf({ tlsKey: 'client.key' }, env).tls), /"passphrase":"secret"/)
})
