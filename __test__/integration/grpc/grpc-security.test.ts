/** Users, permissions, TLS and the limits before authentication on the gRPC port. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { describe, it } from 'node:test'
import { credentials, status } from '@grpc/grpc-js'
import { Admin, startServer } from '../../../ts/index.js'
import '../../support/background-errors.js'
import { GrpcClient, message } from '../../support/clients/grpc.js'
import { tlsFixture } from '../../support/tls.js'
import { until } from '../../support/until.js'

const ROOT = { accessKey: 'root', secretKey: 'root-secret' }
const SHOP = { accessKey: 'shop', secretKey: 'shop-secret' }
const pem = (name: string) => readFileSync(tlsFixture(name))

describe('the gRPC port of a secured broker', () => {
  it('denies by default, and a revocation ends a waiting receive', async () => {
    const log: string[] = []
    await using server = await startServer({ grpcPort: 0, auth: { admin: ROOT }, onEvent: line => log.push(line) })
    await using admin = new Admin({ namesrvAddr: server.nameServerAddress, credentials: ROOT })
    await admin.start()
    await admin.topics.create('Orders')
    await admin.access.createUser('shop', { password: SHOP.secretKey })
    for (const options of [{}, { ...ROOT, secretKey: 'wrong' }, SHOP]) {
      using client = new GrpcClient(server.grpcAddress!, options)
      const target = { topic: { name: 'Orders' }, group: { name: 'billing' } }
      for (const method of [
        'QueryRoute',
        'QueryAssignment',
        'Heartbeat',
        'AckMessage',
        'ChangeInvisibleDuration',
        'ForwardMessageToDeadLetterQueue',
        'EndTransaction',
        'RecallMessage'
      ]) {
        assert.equal(await client.code(method, target), 'UNAUTHORIZED', method)
      }
      assert.equal((await client.send(message('Orders', 'x'))).status.code, 'UNAUTHORIZED')
      assert.equal((await client.receive('Orders', 'billing')).code, 'UNAUTHORIZED')
      assert.equal((await client.telemetry({ publishing: { topics: [target.topic] } })()).status.code, 'UNAUTHORIZED')
    }
    await until('the refusals are logged', () => log.some(line => line.includes('refused QueryRoute')))

    await admin.access.allow('User:shop', [
      { resource: 'Topic:Orders*', actions: ['Sub'], decision: 'Allow' },
      { resource: 'Group:billing', actions: ['Sub'], decision: 'Allow' }
    ])
    using shop = new GrpcClient(server.grpcAddress!, SHOP)
    assert.equal((await shop.send(message('Orders', 'x'))).status.code, 'UNAUTHORIZED')
    assert.equal((await shop.receive('Orders', 'other')).code, 'UNAUTHORIZED')
    assert.equal((await shop.route('OrdersNew')).status.code, 'TOPIC_NOT_FOUND', 'Sub creates no topic')
    const waiting = shop.receive('Orders', 'billing', { longPollingTimeout: { seconds: 20 } })
    await until('it has joined', () => admin.groups.members('billing'))
    await admin.access.revoke('User:shop', { resource: 'Group:billing' })
    assert.equal((await waiting).code, 'UNAUTHORIZED')
    assert.equal(await admin.groups.members('billing'), undefined)
  })

  for (const [mode, plain, tls] of [
    ['disabled', true, false],
    ['permissive', true, true],
    ['enforcing', false, true]
  ] as const) {
    it(`follows the TLS mode ${mode}`, async () => {
      const files = mode === 'disabled' ? {} : { cert: tlsFixture('server.pem'), key: tlsFixture('server.key') }
      await using server = await startServer({ grpcPort: 0, tls: { mode, ...files } })
      for (const [options, isAccepted] of [
        [{}, plain],
        [{ tls: credentials.createSsl(pem('ca.pem')) }, tls]
      ] as const) {
        using client = new GrpcClient(server.grpcAddress!, options)
        if (isAccepted) assert.equal((await client.route('T')).status.code, 'OK')
        else await assert.rejects(client.route('T'), { code: status.UNAVAILABLE })
      }
    })
  }

  it('requires a client certificate if the broker does', async () => {
    const files = { cert: tlsFixture('server.pem'), key: tlsFixture('server.key'), ca: tlsFixture('ca.pem') }
    await using server = await startServer({ grpcPort: 0, tls: { mode: 'enforcing', clientAuth: 'require', ...files } })
    using stranger = new GrpcClient(server.grpcAddress!, { tls: credentials.createSsl(pem('ca.pem')) })
    await assert.rejects(stranger.route('T'), { code: status.UNAVAILABLE })
    const tls = credentials.createSsl(pem('ca.pem'), pem('client.key'), pem('client.pem'))
    using known = new GrpcClient(server.grpcAddress!, { tls })
    assert.equal((await known.route('T')).status.code, 'OK')
  })

  it('limits how many connections stay unauthenticated, and for how long', async () => {
    const log: string[] = []
    await using server = await startServer({
      grpcPort: 0,
      clock: 'virtual',
      auth: { admin: ROOT },
      config: { maxUnauthenticatedConnectionsPerAddress: 1 },
      onEvent: line => log.push(line)
    })
    using root = new GrpcClient(server.grpcAddress!, ROOT)
    await root.route('T')
    const sockets = [0, 1].map(() => connect(Number(server.grpcAddress!.split(':')[1]), '127.0.0.1').resume())
    await Promise.race(sockets.map(socket => once(socket, 'close')))
    await until('the limit is logged', () => log.some(line => line.includes('maxUnauthenticatedConnectionsPerAddress')))
    assert.equal(sockets.filter(socket => socket.closed).length, 1)
    await until('the other one is closed', async () => {
      server.clock.advance('31s')
      return sockets.every(socket => socket.closed)
    })
    assert.equal((await root.route('T')).status.code, 'OK')
  })
})
