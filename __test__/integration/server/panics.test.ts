/** Panics injected into the addon. Each prints its message to stderr. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { MessageStore, NameServer, type ServerOptions, startCluster, startServer } from '../../../ts/index.js'
import { compressAsync } from '../../../ts/native.js'
import { RemotingClient } from '../../../ts/remoting/remoting-client.js'
import { RequestCode } from '../../../ts/remoting/request-code.js'
import { OUTAGE, allowInFile } from '../../support/background-errors.js'
import { Cli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { GrpcClient, message } from '../../support/clients/grpc.js'
import { FakeCluster, FakeServer, reply } from '../../support/fakes/fake-server.js'
import { freePort } from '../../support/ports.js'
import { repositoryRoot } from '../../support/repository.js'
import { until } from '../../support/until.js'

allowInFile(OUTAGE)

const ADDON = join(repositoryRoot(), 'loader', 'binding.js')
const REQUIRE_ADDON = `require(${JSON.stringify(ADDON)})`
const { injectPanic } = createRequire(ADDON)(ADDON) as { injectPanic?: (place: string) => void }
const skip =
  injectPanic === undefined && !process.env['ROCKETMQ_TEST_ADDON'] && 'the optimized addon has no hook to inject panics'
const PATIENT = { timeoutMs: 60_000 }

const root = mkdtempSync(join(tmpdir(), 'rocketmq-panics-'))
after(() => rmSync(root, { recursive: true, force: true }))
const newDirectory = (): string => mkdtempSync(join(root, 'data-'))

/** Makes the next thread that passes this `injection_point` panic, and returns the message to expect. */
function inject(place: string): RegExp {
  injectPanic!(place)
  return new RegExp(`injected at ${place}`)
}

function newClient(): RemotingClient & AsyncDisposable {
  const client = new RemotingClient()
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.close() })
}

/** A server whose disposal tolerates a panic. */
async function watchedServer(options: ServerOptions = {}) {
  const events: string[] = []
  const server = await startServer({ ...options, onEvent: line => events.push(line) })
  return {
    server,
    reported: (reason: RegExp) => until(`${reason} is reported`, () => events.some(line => reason.test(line))),
    [Symbol.asyncDispose]: async () => void (await Promise.allSettled([server.shutdown()]))
  }
}

/** Connects, and resolves when the server has closed the connection. */
function untilDisconnected(address: string): Promise<unknown> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1')
  return new Promise(resolve => socket.on('error', resolve).on('close', resolve).resume())
}

describe('a panic in a call', { skip }, () => {
  it('is thrown by a constructor and by a getter', async () => {
    assert.throws(() => new RemotingClient(), inject('constructor'))
    await using nameServer = await NameServer.start({ port: 0 })
    assert.throws(() => nameServer.address, inject('getter'))
  })

  for (const place of ['compute', 'resolve']) {
    it(`rejects its promise: ${place}`, async () => {
      await assert.rejects(() => compressAsync('ZLIB', 5, [Buffer.from('body')], 0), inject(place))
    })
  }

  it('is only printed by a finalizer', () => {
    const program = `const addon = ${REQUIRE_ADDON}; new addon.NativeClock(0); addon.injectPanic('drop')`
    const { status, stderr } = spawnSync(process.execPath, ['-e', program], { encoding: 'utf8' })
    assert.match(stderr, /injected at drop/)
    assert.equal(status, 0)
  })
})

describe("a panic in a client's I/O", { skip }, () => {
  for (const place of ['submit', 'connect', 'response', 'timeouts']) {
    it(`fails the requests in flight, and the next ones work: ${place}`, async () => {
      const [ANSWERED, IGNORED] = [{ code: 1 }, { code: 2 }]
      await using peer = await FakeServer.start((request, socket) => {
        if (request.code === ANSWERED.code) socket.write(reply(request))
      })
      await using client = newClient()
      // Long enough to leave the queue, which drops an expired request without the timer.
      const expiring = () => client.invoke(peer.address, IGNORED, { timeoutMs: 500 })
      const answered = () => client.invoke(peer.address, ANSWERED, PATIENT)
      const expected = { name: 'ConnectionError', message: inject(place) }
      const requests = [client.invoke(peer.address, IGNORED, PATIENT), place === 'timeouts' ? expiring() : answered()]
      await Promise.all(requests.map(request => assert.rejects(request, expected)))
      assert.equal((await answered()).code, 0)
      await assert.rejects(expiring, { name: 'TimeoutError' })
    })
  }

  it('lets a producer retry its send', async () => {
    await using cluster = await FakeCluster.start('a')
    await using producer = await startProducer(cluster)
    for (let queue = 0; queue < 8; queue++) await producer.send({ topic: 'T', body: 'before' })
    inject('response')
    assert.equal((await producer.send({ topic: 'T', body: 'retried' })).sendStatus, 'SEND_OK')
  })
})

describe("a panic in a server's connection", { skip }, () => {
  it('closes only that connection', async () => {
    const events: string[] = []
    await using nameServer = await NameServer.start({ port: 0, onEvent: line => events.push(line) })
    await using client = newClient()
    const request = () => client.invoke(nameServer.address, { code: RequestCode.GET_BROKER_CLUSTER_INFO }, PATIENT)
    const reason = inject('request')
    await assert.rejects(request, { name: 'ConnectionError' })
    await until('it is reported', () => events.some(line => reason.test(line)))
    assert.equal((await request()).code, 0)
  })

  for (const place of ['gRPC connection', 'gRPC call']) {
    it(`fails only that ${place}`, async () => {
      await using server = await startServer({ grpcPort: 0 })
      using client = new GrpcClient(server.grpcAddress!)
      inject(place)
      await assert.rejects(client.send(message('T', 'fails')))
      await until('a send succeeds', async () => (await client.send(message('T', 'works'))).status.code === 'OK')
    })
  }
})

describe('a panic in a server', { skip }, () => {
  for (const place of ['dispatch', 'flush']) {
    it(`fails the send, and a restart recovers the whole log: ${place}`, async () => {
      const options = {
        dataDir: newDirectory(),
        config: { flushDiskType: 'SYNC_FLUSH', mappedFileSizeCommitLog: 8 << 20 }
      }
      {
        await using watched = await watchedServer(options)
        // A retry could rightly succeed, by finding its original in the log before the server has stopped.
        await using producer = await startProducer(watched.server, { retryTimesWhenSendFailed: 0 })
        await producer.send({ topic: 'T', body: 'before' })
        const reason = inject(place)
        await assert.rejects(producer.send({ topic: 'T', body: 'during' }))
        await assert.rejects(watched.server.shutdown(), { name: 'ServerError', message: reason })
      }
      assert.ok(existsSync(join(options.dataDir, 'abort')))
      await using server = await startServer(options)
      await using consumer = await TestConsumer.start(server, { topic: 'T' })
      await until('both are received', () => consumer.bodies.join() === 'before,during')
    })
  }

  for (const place of ['rocketmq-store', 'rocketmq-index', 'accept', 'broker scan']) {
    it(`stops it, and says why: ${place}`, async () => {
      await using watched = await watchedServer()
      const { server } = watched
      const reason = inject(place)
      await Promise.all([server.brokerAddress, server.nameServerAddress].map(untilDisconnected))
      await watched.reported(reason)
      await assert.rejects(server.shutdown(), { name: 'ServerError', message: new RegExp(`${reason.source}$`) })
      assert.ok(!existsSync(server.dataDir))
    })
  }

  it('stops a name server whose controller has panicked', async () => {
    const port = await freePort()
    const nameServer = await NameServer.start({ port, peers: [`127.0.0.1:${port}`], dataDir: newDirectory() })
    await using client = newClient()
    const reason = inject('controller request')
    const request = client.invoke(nameServer.address, { code: RequestCode.CONTROLLER_GET_METADATA_INFO }, PATIENT)
    await assert.rejects(request, { name: 'ConnectionError' })
    await assert.rejects(nameServer.shutdown(), { name: 'ServerError', message: reason })
  })

  it('fails a start that waits for the task, and releases the directory', async () => {
    const options = { dataDir: newDirectory(), clock: 'virtual' } as const
    await assert.rejects(() => startServer(options), { name: 'ServerError', message: inject('registration') })
    await (await startServer(options)).shutdown()
  })

  it('fails a shutdown in progress', async () => {
    const server = await startServer()
    await assert.rejects(() => server.shutdown(), { name: 'ServerError', message: inject('rocketmq-queues') })
  })

  it('leaves another server of the process running', async () => {
    await using other = await startServer()
    await using watched = await watchedServer()
    const reason = inject('accept')
    await untilDisconnected(watched.server.brokerAddress)
    await assert.rejects(watched.server.shutdown(), reason)
    await using producer = await startProducer(other)
    assert.equal((await producer.send({ topic: 'T', body: 'works' })).sendStatus, 'SEND_OK')
  })

  for (const command of [['broker', '--name-server-port', '0'], ['namesrv']]) {
    it(`ends the ${command[0]} command with exit code 1`, async () => {
      const preload = join(newDirectory(), 'inject.cjs')
      writeFileSync(
        preload,
        `process.stdin.on('data', () => { ${REQUIRE_ADDON}.injectPanic('accept'); console.log('armed') })`
      )
      const env = { NODE_OPTIONS: `--require ${JSON.stringify(preload)}` }
      await using run = new Cli([...command, '--port', '0', '--data', newDirectory()], env)
      const { nameServer } = await run.untilServing()
      run.stdin.end('now')
      await run.untilPrinted(/^armed$/m)
      await untilDisconnected(nameServer)
      assert.equal(await run.exited(), 1)
      assert.match(run.stderr, /^rocketmq-native: .*injected at accept$/m)
    })
  }
})

it('a node that a panic has stopped leaves its cluster until it is restarted', { skip }, async () => {
  await using cluster = await startCluster({ onEvent: () => undefined })
  inject('rocketmq-store')
  const node = await until('one has stopped', () => cluster.nodes.find(({ isRunning }) => !isRunning))
  await node.restart()
  await cluster.ready()
  assert.ok(node.isRunning)
})

describe('a panic in a message store', { skip }, () => {
  for (const place of ['dispatch', 'flush']) {
    it(`refuses writes until it is reopened, and loses nothing: ${place}`, async () => {
      const options = { directory: newDirectory() }
      const store = await MessageStore.open(options)
      const reason = inject(place)
      await assert.rejects(async () => {
        store.append({ topic: 'T', body: 'stored' })
        store.maxOffset('T')
        await store.flush()
      }, reason)
      assert.throws(() => store.append({ topic: 'T', body: 'refused' }), reason)
      await assert.rejects(store.close(), reason)
      await using reopened = await MessageStore.open(options)
      assert.equal(String(reopened.maxOffset('T')), '1')
    })
  }
})
