/** A namespace with a bar, as Tencent's, in the clients and the commands. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { Admin, type Server, startServer } from '../../../ts/index.js'
import { LISTENER_FAILURE, allow } from '../../support/background-errors.js'
import { Cli, spawnCli } from '../../support/cli.js'
import { TestConsumer, startProducer } from '../../support/clients/clients.js'
import { onFrames } from '../../support/frames.js'
import { until } from '../../support/until.js'

const namespace = 'rocketmq-abc123|shop'

describe('a namespace with a bar', () => {
  let server: Server
  let admin: Admin
  before(async () => {
    server = await startServer({ config: { messageDelayLevel: '1s' } })
    admin = new Admin({ namesrvAddr: server.nameServerAddress })
    await admin.start()
  })
  after(async () => {
    await admin.shutdown()
    await server.shutdown()
  })

  const start = (line: string): Cli =>
    new Cli(line.split(' '), { NAMESRV_ADDR: server.nameServerAddress, ROCKETMQ_NAMESPACE: namespace })

  async function run(line: string): Promise<string> {
    await using command = start(line)
    assert.equal(await command.exited(), 0, command.stderr)
    return command.stdout
  }

  for (const consumeMode of ['PULL', 'POP'] as const) {
    it(`is hidden from a ${consumeMode} consumer, also in a retry`, async () => {
      const topic = `Orders${consumeMode}`
      await using producer = await startProducer(server, { namespace })
      await producer.send({ topic, body: 'paid' })
      const seen: string[] = []
      await using _ = await TestConsumer.start(server, {
        namespace,
        topic,
        consumerGroup: consumeMode,
        consumeMode,
        retry: { backoff: () => 1_000 },
        listener: ([message]) => {
          if (seen.push(message!.topic) === 1) throw new Error('once')
        },
        onError: allow(LISTENER_FAILURE)
      })
      await until('it is retried', () => seen.length === 2)
      assert.deepEqual(seen, [topic, topic])
      await admin.topics.route(`${namespace}%${topic}`)
    })
  }

  it('prefixes the topics and groups in the flags and arguments of commands', async () => {
    await run('topics create Jobs')
    await run('send -t Jobs first')
    await run('send --namespace other -t Jobs elsewhere')
    assert.match(await run('consume -t Jobs -g workers --from-first --count 1'), / first\n$/)
    await run('groups create spare')
    await run('offsets clone workers spare -t Jobs --yes')
    const { queues, lag } = await admin.groups.lag(`${namespace}%spare`)
    assert.deepEqual([queues[0]?.queue.topic, lag.toNumber()], [`${namespace}%Jobs`, 0])
    assert.match(await run(`messages export -t ${namespace}%Jobs`), /^[^\n]*"body":"first"}\n$/)
    assert.match(await run('messages export -t Jobs --namespace other'), /^[^\n]*"body":"elsewhere"}\n$/)
  })

  it('does not replace the schedule of another namespace', async () => {
    await run('topics create Reports')
    await run('topics create Reports --namespace other')
    for (const every of ['1h', '2h']) await run(`schedules set nightly x -t Reports --every ${every}`)
    await using other = start('schedules set nightly x -t Reports --every 1h --namespace other')
    await other.failsWith(/exists for topic rocketmq-abc123\|shop%Reports, outside the namespace other/)
  })

  it('is quoted in a command that is advised', async () => {
    await run('topics create Closed --perm w')
    await using doctor = start('doctor -t Closed --json')
    await doctor.exited()
    assert.match(doctor.stdout, /topics update \\"rocketmq-abc123\|shop%Closed\\" --perm rw/)
  })

  it('is refused if it is invalid, or the command would not apply it', async () => {
    await using invalid = start('send --namespace a%b -t Jobs x')
    await invalid.failsWith(/--namespace \(or ROCKETMQ_NAMESPACE\) must be made of/)
    await using whole = start('describe --namespace shop')
    await whole.failsWith(/unknown option '--namespace'/)
  })
})

it('the commands send namespaceV2 from the flag, or else from the variable', async t => {
  const seen: unknown[] = []
  const endpoint = createServer(socket => {
    socket.on('error', () => socket.destroy())
    onFrames(socket, ({ extFields }) => seen.push(extFields?.['ns']))
  })
  await once(endpoint.listen(0, '127.0.0.1'), 'listening')
  t.after(() => endpoint.close())
  const env = { NAMESRV_ADDR: `127.0.0.1:${(endpoint.address() as AddressInfo).port}`, ROCKETMQ_NAMESPACE_V2: 'rmq-1' }
  await using send = spawnCli(['send', '-t', 'Jobs', 'x'], env)
  await using exporting = spawnCli(['messages', 'export', '-t', 'Jobs', '--namespace-v2', 'rmq-2'], env)
  await until('both have sent a request', () => new Set(seen).size >= 2)
  assert.deepEqual(new Set(seen), new Set(['rmq-1', 'rmq-2']), send.stderr + exporting.stderr)
})
