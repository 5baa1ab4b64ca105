/** The descriptors of a broker in its own process: who gets them when they run short, and that closed connections keep none. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { type Socket, connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { LiteTopicConsumer, Producer, PushConsumer } from '../../../ts/index.js'
import { cli, spawnCli } from '../../support/cli.js'
import { GrpcClient, framed, message } from '../../support/clients/grpc.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { freePort } from '../../support/ports.js'
import { until } from '../../support/until.js'
import { onLinux } from '../helpers/held-files.js'

async function startBroker(...flags: string[]) {
  const data = mkdtempSync(join(tmpdir(), 'rocketmq-pool-'))
  const child = cli('broker', '--port', '0', '--name-server-port', '0', '--grpc-port', '0', '--data', data, ...flags)
  const addresses = await child.untilServing()
  const target = (name: string): string => {
    try {
      return readlinkSync(`/proc/${child.pid}/fd/${name}`)
    } catch {
      return 'closed meanwhile'
    }
  }
  return {
    ...addresses,
    child,
    grpc: /^ {2}gRPC +(\S+)/m.exec(child.stdout)![1]!,
    sockets: () => readdirSync(`/proc/${child.pid}/fd`).filter(name => target(name).startsWith('socket:')).length,
    async [Symbol.asyncDispose]() {
      await child[Symbol.asyncDispose]()
      rmSync(data, { recursive: true, force: true })
    }
  }
}

const portOf = (address: string): number => Number(address.split(':')[1])

it('a machine that has taken all descriptors yields to clients of both protocols', onLinux, async () => {
  await using broker = await startBroker()
  execFileSync('prlimit', ['--pid', String(broker.child.pid), '--nofile=256:256'])
  const hoard: Socket[] = []
  const refill = async (): Promise<void> => {
    const closed = Array.from({ length: 300 }, (_, at) => {
      const port = portOf([broker.broker, broker.grpc, broker.nameServer][at % 3]!)
      hoard.push(connect({ port, host: '127.0.0.1', localAddress: '127.0.0.2' }).on('error', () => undefined))
      return once(hoard.at(-1)!.resume(), 'close')
    })
    await Promise.any(closed)
  }
  const clients: GrpcClient[] = []
  try {
    // More newcomers than descriptors are reserved, so that they must not use those up.
    for (let round = 0; round < 2; round++) {
      await refill()
      for (let at = 0; at < 35; at++) {
        clients.push(new GrpcClient(broker.grpc))
        await until('it is served', () =>
          clients
            .at(-1)!
            .send(message('T', 'x'))
            .then(
              ({ status }) => status.code === 'OK',
              () => false
            )
        )
      }
    }
    await using producer = new Producer({ namesrvAddr: broker.nameServer, producerGroup: 'p' })
    await producer.start()
    for (let topic = 0; topic < 10; topic++) await producer.send({ topic: `T${topic}`, body: 'x' })
    assert.ok(broker.sockets() <= 192, `${broker.sockets()} sockets leave the store too few descriptors`)
    assert.match(broker.child.stderr, /256 files open.*ulimit -n.*the address 127\.0\.0\.2 has \d+ connections/)

    let refusal = ''
    while (refusal === '') {
      clients.push(new GrpcClient(broker.grpc))
      const { status } = await clients.at(-1)!.send(message('T', 'x'))
      if (status.code !== 'OK') refusal = `${status.code} ${status.message}`
    }
    assert.match(refusal, /^TOO_MANY_REQUESTS .* no more connections of the address 127\.0\.0\.1, .*256 files open/)
  } finally {
    for (const socket of hoard) socket.destroy()
    for (const client of clients) client[Symbol.dispose]()
  }
})

it('clients of every kind leave no socket behind when they die or shut down', onLinux, async () => {
  await using broker = await startBroker()
  await using producer = new Producer({ namesrvAddr: broker.nameServer, producerGroup: 'p' })
  await producer.start()
  await producer.send({ topic: 'Chats', liteTopic: 'first', body: 'x' })
  await producer.send({ topic: 'T', body: 'x' })
  const before = broker.sockets()

  const consume = ['consume', '-n', broker.nameServer, '-t', 'T', '--from-first']
  {
    await using reader = spawnCli(consume)
    await using member = spawnCli([...consume, '--group', 'dying'])
    const options = (consumerGroup: string) => ({
      namesrvAddr: broker.nameServer,
      consumerGroup,
      instanceName: consumerGroup
    })
    await using pulling = new PushConsumer({ ...options('pulling'), consumeMode: 'PULL' })
    await using popping = new PushConsumer({ ...options('popping'), consumeMode: 'POP' })
    await using lite = new LiteTopicConsumer({ ...options('agents'), topic: 'Chats' })
    const served = new Set<object>()
    for (const consumer of [pulling, popping]) consumer.subscribe('T', '*', () => void served.add(consumer))
    lite.eachMessage(() => undefined)
    await Promise.all([pulling.start(), popping.start(), lite.start()])
    await lite.subscribe('first')
    using grpc = new GrpcClient(broker.grpc)
    // An SDK would keep its connection for as long as this stream is open.
    const session = connectHttp2(`http://${broker.grpc}`).on('error', () => undefined)
    using _ = { [Symbol.dispose]: () => session.destroy() }
    const path = '/apache.rocketmq.v2.MessagingService/Telemetry'
    const telemetry = session.request({ ':method': 'POST', ':path': path, 'x-mq-client-id': 'dying' })
    const settings = { clientType: 'PRODUCER', publishing: { topics: [{ name: 'T' }] } }
    telemetry.on('error', () => undefined).write(framed('Telemetry', { settings }))
    await once(telemetry, 'data')
    await until('all have messages', async () => {
      await producer.send({ topic: 'T', body: 'x' })
      return served.size === 2 && (await grpc.receive('T', 'leasing')).messages.length > 0
    })
    await Promise.all([reader, member].map(command => command.untilPrinted(/x/)))
    assert.ok(broker.sockets() > before + 4)
  }
  await until('they are closed', () => broker.sockets() <= before)
})

it('idle connections to the replication port and the console leave the store its descriptors', onLinux, async () => {
  using directory = new TemporaryDirectory()
  const [conf, replicationPort, consolePort] = [join(directory.path, 'broker.conf'), await freePort(), await freePort()]
  writeFileSync(conf, `brokerRole=ASYNC_MASTER\nhaListenPort=${replicationPort}\n`)
  await using broker = await startBroker('--config', conf, '--console-port', String(consolePort))
  execFileSync('prlimit', ['--pid', String(broker.child.pid), '--nofile=1024:1024'])
  const idle = Array.from({ length: 400 }, (_, at) =>
    connect(at % 2 === 0 ? replicationPort : consolePort, '127.0.0.1')
  )
  try {
    idle.forEach(socket => socket.on('error', () => undefined).resume())
    // Far sooner than a silent link times out.
    await until('most are closed', () => idle.filter(({ closed }) => !closed).length <= 16 + 48, { timeoutMs: 9_000 })
  } finally {
    idle.forEach(socket => socket.destroy())
  }
})
