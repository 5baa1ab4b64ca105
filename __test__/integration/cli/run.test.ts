import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { run } from '../../../ts/cli/run.js'
import { clientRegistry } from '../../../ts/client/client-registry.js'
import { Producer, startServer } from '../../../ts/index.js'
import { spawnCli, succeeds } from '../../support/cli.js'
import { MemoryIo } from '../../support/memory-io.js'
import { until } from '../../support/until.js'

const credentials = { accessKey: 'admin', secretKey: 'a long password' }
const KEYS = { ROCKETMQ_ACCESS_KEY: credentials.accessKey, ROCKETMQ_SECRET_KEY: credentials.secretKey }
const SEND = ['send', '-t', 'Orders', 'order 1']

describe('the command line as a function', () => {
  it('shares no output, exit code or credentials with other runs and clients', async () => {
    await using server = await startServer({ auth: { admin: credentials } })
    await using producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'shop', credentials })
    await producer.start()
    await producer.send({ topic: 'Orders', body: 'order 0' })
    const unsigned = new MemoryIo({ NAMESRV_ADDR: server.nameServerAddress })
    const signed = new MemoryIo({ ...unsigned.env, ...KEYS })

    assert.deepEqual(await Promise.all([run(SEND, signed), run(SEND, unsigned)]), [0, 1])
    assert.match(signed.stdout.text, /^SEND_OK .*\n$/)
    assert.match(unsigned.stderr.text, /^rocketmq-native: .*the request is not signed/m)
    assert.deepEqual([signed.stderr.text, unsigned.stdout.text], ['', ''])
  })

  it('stops on request, and leaves no client or signal listener behind', async () => {
    await using server = await startServer()
    const io = new MemoryIo({ NAMESRV_ADDR: server.nameServerAddress })
    const listeners = process.listeners('SIGINT')
    await succeeds(SEND, io.env)
    const consuming = run(['consume', '-t', 'Orders', '--from-first'], io)
    await until('the message is printed', () => io.stdout.text.includes('order 1')).finally(() => io.stop())

    assert.equal(await consuming, 0)
    assert.equal(io.stderr.text, 'consumed 1 message\n')
    assert.equal(clientRegistry.size, 0)
    assert.deepEqual(process.listeners('SIGINT'), listeners)
  })
})

describe('the command line as a process', () => {
  it('exits with 1 after the help if no command is given', async () => {
    await using bare = spawnCli([])
    assert.deepEqual([await bare.exited(), bare.stdout], [1, ''])
    assert.match(bare.stderr, /^Usage: rocketmq-native /)
  })

  it('exits at a failure, whatever is still pending', async () => {
    const endlessTimer = '--import data:text/javascript,setInterval(()=>{},1000)'
    await using failing = spawnCli(['nope'], { NODE_OPTIONS: endlessTimer })
    await until('it has exited', () => !failing.isRunning)
    await failing.failsWith(/unknown command 'nope'/)
  })

  it('exits when the reader of `consume` has left, and does not commit what it could not print', async () => {
    await using server = await startServer()
    const env = { NAMESRV_ADDR: server.nameServerAddress }
    await succeeds(SEND, env)
    const consume = ['consume', '-t', 'Orders', '--from-first']
    await using unread = spawnCli(consume, env)
    unread.stopReading()
    await until('it has exited', () => !unread.isRunning)
    assert.deepEqual([await unread.exited(), unread.stderr], [0, ''])
    await using next = spawnCli(consume, env)
    await next.untilPrinted(/order 1/)
    assert.equal(await next.interrupt(), 0)
  })
})
