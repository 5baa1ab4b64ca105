/** The data directory of a server that was given none: it is small, and goes with the process. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { cpSync, existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { Broker, type Server, startCluster, startServer } from '../../../ts/index.js'
import { TestConsumer, numbered, startProducer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'

const MIB = 2 ** 20
const FIRST_LOG_FILE = join('commitlog', '0'.repeat(20))

/** The lengths of all files, which is their space on a file system without sparse files. */
function bytesIn(directory: string): number {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  // A file that is being replaced may be gone.
  return names.reduce((sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0), 0)
}

/** Messages with keys in every queue of three topics, and a delay level and a timer, all delivered. */
async function useEveryKindOfFile(server: Pick<Server, 'nameServerAddress'>): Promise<void> {
  await using producer = await startProducer(server)
  for (const topic of ['A', 'B', 'C']) {
    for (const key of numbered('key', 4)) await producer.send({ topic, body: key, keys: [key] })
  }
  await producer.send({ topic: 'A', body: 'level', delayTimeLevel: 1 })
  await producer.send({ topic: 'A', body: 'timer', delayMs: 1_000 })
  await using consumer = await TestConsumer.start(server, { topic: 'A' })
  await consumer.untilReceived(6)
}

function inWorker(source: string): string {
  return `new (require('node:worker_threads').Worker)(${JSON.stringify(source)}, { eval: true })`
}

describe('a temporary directory', () => {
  it('of a server is below 50 MiB', async () => {
    await using server = await startServer()
    await useEveryKindOfFile(server)
    const bytes = bytesIn(server.dataDir)
    assert.ok(bytes < 50 * MIB, `${bytes} bytes`)
  })

  it('of a cluster is below 50 MiB for each node', async () => {
    await using cluster = await startCluster()
    await useEveryKindOfFile(cluster)
    for (const { dataDir } of cluster.nodes) assert.ok(bytesIn(dataDir) < 50 * MIB, `${bytesIn(dataDir)} bytes`)
  })

  it('of a cluster takes the largest batch of small messages', async () => {
    await using cluster = await startCluster()
    // With assertions the batch takes seconds, and a heartbeat that timed out behind it would close its connection.
    await using producer = await startProducer(cluster, { mqClientApiTimeout: 60_000 })
    const topic = 'T'.repeat(127)
    await producer.send({ topic, body: 'creates the topic' })
    const batch = Array.from({ length: 50_000 }, () => ({ topic, body: 'x' }))
    assert.equal((await producer.send(batch, 60_000)).sendStatus, 'SEND_OK')
  })

  it('can be copied, and opened by a Broker', async () => {
    using copy = new TemporaryDirectory()
    await using server = await startServer()
    await using producer = await startProducer(server)
    await producer.send({ topic: 'A', body: 'a' })
    for (const name of ['commitlog', 'small-files.conf'])
      cpSync(join(server.dataDir, name), join(copy.path, name), { recursive: true })
    const broker = await Broker.start({
      config: { storePathRootDir: copy.path, listenPort: 0, bindAddress: '127.0.0.1' }
    })
    assert.ok(Number((await broker.shutdown()).commitLogEnd) > 0)
  })

  it('has the file sizes that the user sets', async () => {
    await using server = await startServer({ configText: 'mappedFileSizeCommitLog=65536' })
    await using producer = await startProducer(server)
    await producer.send({ topic: 'A', body: 'a' })
    assert.equal(statSync(join(server.dataDir, FIRST_LOG_FILE)).size, 65_536)
  })

  it("of a master has Apache's size of log files, as its slaves do", async () => {
    await using server = await startServer({ config: { brokerRole: 'ASYNC_MASTER', haListenPort: 0 } })
    await using producer = await startProducer(server)
    await producer.send({ topic: 'A', body: 'a' })
    assert.equal(statSync(join(server.dataDir, FIRST_LOG_FILE)).size, 1024 * MIB)
  })

  it('takes messages of a raised maximum size', async () => {
    const maxMessageSize = 15 * MIB
    await using cluster = await startCluster({ config: { maxMessageSize } })
    const limits = { maxMessageSize, compressMsgBodyOverHowmuch: maxMessageSize + 1, sendMsgTimeout: 30_000 }
    await using producer = await startProducer(cluster, limits)
    const body = randomBytes(maxMessageSize)
    await producer.send({ topic: 'Large', body })
    await using consumer = await TestConsumer.start(cluster, { topic: 'Large' })
    const [message] = await consumer.untilReceived(1)
    assert.ok(message!.body.equals(body))
  })
})

describe('an exit without shutdown', () => {
  const entry = JSON.stringify(join(repositoryRoot(), 'dist', 'index.js'))
  /** Prints the directory and exits during sends. On Linux, it also prints the files in it that are still open. */
  const program = (start: string): string => `
    const fs = require('node:fs')
    const { Producer, startCluster, startServer } = require(${entry})
    ;(async () => {
      const server = await ${start}
      const directory = server.dataDir ?? require('node:path').dirname(server.nodes[0].dataDir)
      const producer = new Producer({ namesrvAddr: server.nameServerAddress, producerGroup: 'g' })
      await producer.start()
      await producer.send({ topic: 'A', body: 'a', keys: ['k'], delayMs: 60000 })
      for (let i = 0; i < 100; i++) producer.send({ topic: 'A', body: 'a', keys: ['k'] })
      await producer.send({ topic: 'B', body: 'b', delayTimeLevel: 3 })
      process.on('exit', () => {
        const open = process.platform === 'linux' ? fs.readdirSync('/proc/self/fd') : []
        const targets = open.map(fd => { try { return fs.readlinkSync('/proc/self/fd/' + fd) } catch { return '' } })
        fs.writeSync(1, JSON.stringify([directory, ...targets.filter(target => target.includes(directory))]))
      })
      process.exit()
    })()`

  for (const [name, source] of Object.entries({
    'a server': program('startServer()'),
    'a server with a virtual clock': program("startServer({ clock: 'virtual' })"),
    'a server in a worker thread': inWorker(program('startServer()')),
    'a cluster': program('startCluster()')
  })) {
    it(`closes the files of ${name}, and removes them`, async () => {
      const { stdout, stderr } = await promisify(execFile)(process.execPath, ['-e', source], { timeout: 60_000 })
      const [directory, ...open] = JSON.parse(stdout) as [string, ...string[]]
      assert.deepEqual({ stderr, open, exists: existsSync(directory) }, { stderr: '', open: [], exists: false })
    })
  }
})
