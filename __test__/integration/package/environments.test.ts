/** The built package in processes that lack something, or that have replaced it before the import. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { startServer } from '../../../ts/index.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { repositoryRoot } from '../../support/repository.js'

const directory = new TemporaryDirectory()
after(() => directory[Symbol.dispose]())

/** A server, and each kind of consumer with a message. It has to end by itself. */
const PROGRAM = `
const rocketmq = require(${JSON.stringify(repositoryRoot())})
rocketmq.startServer().then(async server => {
  const namesrvAddr = server.nameServerAddress
  const producer = new rocketmq.Producer({ namesrvAddr, producerGroup: 'g', sendMsgTimeout: 30_000 })
  await producer.start()
  await producer.send({ topic: 'T', body: 'x' })
  for (const options of [{}, { consumeMode: 'POP' }, { messageModel: 'BROADCASTING' }]) {
    const consumerGroup = 'g' + Object.keys(options)
    const consumer = new rocketmq.PushConsumer({ namesrvAddr, consumerGroup, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', ...options })
    const received = new Promise(resolve => consumer.subscribe('T', '*', message => resolve(message.body)))
    await consumer.start()
    process.stdout.write(await received)
    await consumer[Symbol.asyncDispose]()
  }
  await producer.shutdown()
  await server.shutdown()
})`

/** Runs Node.js, with this code before all other. */
async function node(preload: string, ...args: string[]): Promise<string> {
  const file = join(directory.path, 'preload.cjs')
  writeFileSync(file, preload)
  const options = { cwd: directory.path, env: { ...process.env, HOME: directory.path }, timeout: 60_000 }
  return (await promisify(execFile)(process.execPath, ['--require', file, ...args], options)).stdout
}

it('runs without a home directory, and keeps the offsets of a broadcast in the working directory', async () => {
  const homeless = `const os = require('node:os'); os.homedir = os.userInfo = () => { throw new Error('ENOENT') }`
  const printDirectory = `console.log(new rocketmq.PushConsumer({ consumerGroup: 'g' }).options.localOffsetStoreDir)`
  assert.equal(await node(homeless, '-e', `${PROGRAM}; ${printDirectory}`), '.rocketmq_offsets\nxxx')
})

it('runs on real time although fake timers were installed before the import', async () => {
  const fakes = `
    require('node:test').mock.timers.enable()
    require('node:perf_hooks').performance.now = () => 0`
  assert.match(await node('', '-e', `${fakes}; ${PROGRAM}`), /^xxx/)
})

describe('under the permission model', () => {
  const readable = [repositoryRoot(), directory.path, process.env['ROCKETMQ_TEST_ADDON'] ?? repositoryRoot()]
  const flags = ['--permission', ...readable.map(path => `--allow-fs-read=${path}`)]
  const entry = JSON.stringify(pathToFileURL(join(repositoryRoot(), 'loader', 'index.mjs')))

  it('sends a message without a permission for /sys', async () => {
    await using server = await startServer()
    const program = `
      import { Producer } from ${entry}
      await using producer = new Producer({ namesrvAddr: '${server.nameServerAddress}', producerGroup: 'g' })
      await producer.start()
      console.log((await producer.send({ topic: 'T', body: 'x' }, 30_000)).sendStatus)`
    const allowed = [...flags, '--allow-addons', '--allow-net']
    assert.equal(await node('', ...allowed, '--input-type=module', '-e', program), 'SEND_OK\n')
  })

  it('names the flag that allows the addon', async () => {
    const importing = node('', ...flags, '--input-type=module', '-e', `import ${entry}`)
    await assert.rejects(importing, /Error: rocketmq-native needs its native addon.* add --allow-addons/)
  })
})
