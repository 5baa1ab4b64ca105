/** What `backup`, `snapshots` and `restore` must do wherever the backups are. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import type { SnapshotRow } from '../../../ts/cli/backup/snapshots.js'
import { Admin, type ServerOptions, startServer } from '../../../ts/index.js'
import { Cli, spawnCli, succeeds } from '../cli.js'
import { sendTexts, startProducer } from '../clients/clients.js'
import { TemporaryDirectory } from '../owned.js'
import { SMALL_FILES, createTopic, filesIn } from '../servers/retention.js'
import { until } from '../until.js'

const topic = 'Orders'
/** With its dot, the names of its files have `%2E`. */
const brokerName = 'shop.a'
const LOG_FILE = /^brokers\/[^/]+\/log\//

/** An empty place for backups, and ways to its files that do not use the code under test. */
export interface Place extends Disposable {
  readonly location: string
  readonly env: NodeJS.ProcessEnv
  names(): Promise<string[]>
  read(name: string): Promise<Buffer>
  write(name: string, bytes: Buffer): Promise<void>
  remove(name: string): Promise<void>
}

/** A broker whose topic has one queue. */
export async function startSource(options: ServerOptions = {}) {
  const server = await startServer({ ...options, config: { ...SMALL_FILES, brokerName, ...options.config } })
  const admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  await createTopic(admin, topic)
  const producer = await startProducer(server, { sendMsgTimeout: 30_000 })
  return {
    flags: ['-n', server.nameServerAddress],
    send: (...texts: string[]) => sendTexts(producer, topic, texts),
    /** Fills a log file with every two messages, and each of those becomes a file of a backup. */
    async sendMany(count: number): Promise<void> {
      for (let sent = 0; sent < count; sent++) await producer.send({ topic, body: randomBytes(30_000) })
    },
    async [Symbol.asyncDispose]() {
      for (const each of [producer, admin, server]) await each.shutdown()
    }
  }
}

/** The bodies that a broker on this directory serves. */
export async function bodiesInDirectory(dataDir: string): Promise<string[]> {
  await using server = await startServer({ dataDir })
  await using admin = new Admin({ namesrvAddr: server.nameServerAddress })
  await admin.start()
  const bodies = []
  for await (const { body } of admin.messages.read(topic)) bodies.push(body.toString('latin1'))
  return bodies
}

/** The commands for one place. */
export class Commands implements Disposable {
  readonly #directory = new TemporaryDirectory()
  #paths = 0

  constructor(readonly place: Place) {}

  /** One that does not exist yet. */
  newPath(): string {
    return join(this.#directory.path, String(this.#paths++))
  }

  /** Starts a process, which can be killed. */
  start(command: string, flags: readonly string[] = [], env: NodeJS.ProcessEnv = {}): Cli {
    return spawnCli([command, this.place.location, ...flags], { ...this.place.env, ...env })
  }

  run(command: string, flags: readonly string[] = [], env: NodeJS.ProcessEnv = {}): Promise<Cli> {
    return succeeds([command, this.place.location, ...flags], { ...this.place.env, ...env })
  }

  /** Expects exit code 1, and returns what was printed on standard error. */
  async fails(command: string, flags: readonly string[], message: RegExp, env: NodeJS.ProcessEnv = {}) {
    const failing = new Cli([command, this.place.location, ...flags], { ...this.place.env, ...env })
    assert.equal(await failing.exited(), 1, failing.stderr)
    assert.match(failing.stderr, message)
    return failing.stderr
  }

  async snapshots(): Promise<SnapshotRow[]> {
    return JSON.parse((await this.run('snapshots', ['--json'])).stdout) as SnapshotRow[]
  }

  /** Restores into a new directory, and returns its messages. */
  async restored(flags: readonly string[] = [], env: NodeJS.ProcessEnv = {}): Promise<string[]> {
    const data = this.newPath()
    await this.run('restore', ['--data', data, ...flags], env)
    return bodiesInDirectory(data)
  }

  async logFiles(): Promise<string[]> {
    return (await this.place.names()).filter(name => LOG_FILE.test(name)).toSorted()
  }

  [Symbol.dispose](): void {
    this.place[Symbol.dispose]()
    this.#directory[Symbol.dispose]()
  }
}

async function flipByte(place: Place, name: string): Promise<void> {
  const bytes = await place.read(name)
  bytes[bytes.length - 20]! ^= 1
  await place.write(name, bytes)
}

async function newKey(): Promise<string> {
  return (await succeeds(['backup-key'])).stdout
}

/** Declares the tests. Each gets a place of its own. */
export function testBackupsIn(newPlace: () => Promise<Place>): void {
  // This one comes first, because on S3 it waits for a lock to expire.
  it('continues a backup that was killed, and repeats a restore that was killed', async () => {
    using at = new Commands(await newPlace())
    await using source = await startSource()
    await source.send('first')
    await at.run('backup', source.flags)
    const [firstFile] = await at.logFiles()
    await source.sendMany(200)
    const killed = at.start('backup', source.flags)
    await until('a new file is stored', async () => (await at.logFiles()).length > 1, { everyMs: 5 })
    assert.equal(await killed.interrupt('SIGKILL'), 'SIGKILL')
    const stored = (await at.logFiles()).filter(name => name !== firstFile)
    assert.deepEqual(await at.restored(['--snapshot', '1']), ['first'])

    await at.run('backup', [...source.flags, '--keep', '0s'])
    const kept = await at.logFiles()
    for (const name of stored) assert.ok(kept.includes(name), name)
    const data = at.newPath()
    const halved = at.start('restore', ['--data', data])
    await until('a log file is restored', () => filesIn(data, 'commitlog').length > 0, { everyMs: 1 })
    assert.equal(await halved.interrupt('SIGKILL'), 'SIGKILL')
    await at.run('restore', ['--data', data])
    assert.equal((await bodiesInDirectory(data)).length, 201)
  })

  it('adds only what is new, lists and verifies the snapshots, restores each, and prunes them', async () => {
    using at = new Commands(await newPlace())
    await at.fails('restore', ['--verify'], /has no complete backup/)
    await using source = await startSource()
    await source.send('a', 'b')
    await at.run('backup', source.flags)
    const [firstFile] = await at.logFiles()
    await source.send('c')
    assert.match((await at.run('backup', source.flags)).stderr, /with \d+ B of new messages/)
    assert.equal((await at.logFiles())[0], firstFile)

    const [first, second] = (await at.snapshots()) as [SnapshotRow, SnapshotRow]
    assert.deepEqual([first.brokerName, first.store], [brokerName, second.store])
    assert.equal(second.messages! - first.messages!, 1)
    assert.match((await at.run('restore', ['--verify'])).stdout, /all files of the backup are intact/)
    assert.deepEqual(await at.restored(['--snapshot', first.snapshot]), ['a', 'b'])

    assert.match((await at.run('backup', [...source.flags, '--keep', '0s'])).stderr, /removed 2 older snapshots/)
    assert.equal((await at.snapshots()).length, 1)
    assert.deepEqual(await at.restored(), ['a', 'b', 'c'])
  })

  it('keeps the snapshots of a lost store when the broker starts empty, and makes the user choose', async () => {
    using at = new Commands(await newPlace())
    {
      await using lost = await startSource()
      await lost.send('precious')
      await at.run('backup', lost.flags)
    }
    await using empty = await startSource()
    assert.match((await at.run('backup', [...empty.flags, '--keep', '0s'])).stderr, /warning: .* another store/)
    await at.fails('restore', ['--data', at.newPath()], /several stores.*--snapshot/)
    assert.deepEqual(await at.restored(['--snapshot', '1']), ['precious'])
  })

  it('finds a damaged file, and passes over a snapshot that lacks one', async () => {
    using at = new Commands(await newPlace())
    await using source = await startSource()
    for (const text of ['a', 'b']) {
      await source.send(text)
      await at.run('backup', source.flags)
    }
    const last = (await at.logFiles()).at(-1)!
    await flipByte(at.place, last)
    await at.fails('restore', ['--verify'], /is damaged[^]*newest intact snapshot is 0000001/)
    await at.place.remove(last)
    assert.deepEqual(await at.restored(), ['a'])
    await at.run('backup', source.flags)
    assert.deepEqual(await at.restored(), ['a', 'b'])
  })

  it('encrypts every file, and restores only with the right key and unaltered data', async () => {
    using at = new Commands(await newPlace())
    const [key, otherKey] = await Promise.all([newKey(), newKey()])
    const withKey = { ROCKETMQ_BACKUP_KEY: key }
    const keyFile = at.newPath()
    writeFileSync(keyFile, key)
    await using source = await startSource()
    await source.send('confidential')
    await at.run('backup', [...source.flags, '--key-file', keyFile])
    for (const name of await at.place.names())
      assert.doesNotMatch((await at.place.read(name)).toString('latin1'), /confidential|Orders/, name)
    assert.deepEqual(await at.restored([], withKey), ['confidential'])

    const data = at.newPath()
    await at.fails('restore', ['--data', data], /is encrypted; name its key/)
    await at.fails('restore', ['--data', data], /does not open/, { ROCKETMQ_BACKUP_KEY: otherKey })
    await flipByte(at.place, (await at.logFiles())[0]!)
    await at.fails('restore', ['--data', data], /is damaged/, withKey)
    assert.equal(existsSync(data), false)
  })

  it('is not damaged by runs that start together and prune', async () => {
    using at = new Commands(await newPlace())
    await using source = await startSource()
    await source.sendMany(40)
    const runs = [1, 2, 3].map(() => at.start('backup', [...source.flags, '--keep', '0s']))
    const codes = await Promise.all(runs.map(run => run.exited()))
    assert.ok(codes.includes(0), runs[0]!.stderr)
    for (const { stderr } of runs.filter((_, index) => codes[index] !== 0))
      assert.match(stderr, /another backup is being written to/)
    assert.equal((await at.snapshots()).length, 1)
    assert.equal((await at.restored()).length, 40)
  })
}
