/** What holds messages or offsets is private to its account when it is new. */
import assert from 'node:assert/strict'
import { chmodSync, globSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { type Server, startServer } from '../../../ts/index.js'
import { Cli, succeeds } from '../../support/cli.js'
import { TestConsumer } from '../../support/clients/clients.js'
import { TemporaryDirectory } from '../../support/owned.js'
import { until } from '../../support/until.js'

const modes = (...paths: string[]): string[] => paths.map(path => (statSync(path).mode & 0o777).toString(8))

describe('the mode of new files', { skip: process.platform === 'win32' && 'Windows has no modes' }, () => {
  let server: Server
  const run = (...words: string[]) => succeeds(words, { NAMESRV_ADDR: server.nameServerAddress })

  before(async () => {
    process.umask(0o022)
    server = await startServer()
    await run('send', '-t', 'Payroll', 'a salary')
  })
  after(() => server.shutdown())

  it('is private for an export, unless it replaces a file', async () => {
    using directory = new TemporaryDirectory()
    const file = join(directory.path, 'payroll.jsonl')
    await run('messages', 'export', '-t', 'Payroll', '-o', file)
    assert.deepEqual(modes(file), ['600'])
    chmodSync(file, 0o640)
    await run('messages', 'export', '-t', 'Payroll', '-o', file)
    assert.deepEqual(modes(file), ['640'])
  })

  it('is private for a backup and a restored directory and their new parents, but not for one that exists', async () => {
    using directory = new TemporaryDirectory()
    const [backup, restored] = [join(directory.path, 'a', 'backup'), join(directory.path, 'b', 'data')]
    await run('backup', backup)
    await run('restore', backup, '--data', restored)
    assert.deepEqual(modes(backup, restored, dirname(backup), dirname(restored)), ['700', '700', '700', '700'])
    const existing = join(directory.path, 'existing')
    mkdirSync(existing)
    await run('backup', existing)
    assert.deepEqual(modes(existing), ['755'])
  })

  it('is private for the directory of broker --secure, and for a log outside it', async () => {
    using directory = new TemporaryDirectory()
    const [data, log, conf] = ['data', 'log', 'broker.conf'].map(name => join(directory.path, name))
    writeFileSync(conf!, `storePathRootDir=${data}\nstorePathCommitLog=${log}\n`)
    const words = ['broker', '--port', '0', '--name-server-port', '0', '--secure', '-c', conf!]
    await using broker = new Cli(words)
    await broker.untilServing()
    assert.deepEqual(modes(data!, log!), ['700', '700'])
  })

  it("is private for a broadcasting member's offsets", async () => {
    using directory = new TemporaryDirectory()
    await using _ = await TestConsumer.start(server, {
      topic: 'Payroll',
      consumerGroup: 'caches',
      messageModel: 'BROADCASTING',
      localOffsetStoreDir: directory.path,
      persistConsumerOffsetInterval: 10
    })
    const file = await until('they are stored', () => globSync(join(directory.path, '*/*/offsets.json'))[0])
    assert.deepEqual(modes(file, dirname(file)), ['600', '700'])
  })
})
